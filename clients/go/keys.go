package paxoskv

// The typed calls on keys.

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
)

const leasePut = "SELECT @paxos_lease_put($1, $2, $3::text, $4, $5)"

// Option modifies a call on keys.  A call fails if it gets an option that it has no use for.
type Option struct {
	name  string
	value any
}

// Partition selects another partition than "default".
func Partition(name string) Option { return Option{"Partition", name} }

// TTL makes the key of a put or an increment expire.  An increment keeps a TTL that is already running.
func TTL(ttl time.Duration) Option { return Option{"TTL", interval(ttl)} }

// WithLease has the key of a put deleted when the lease ends.
func WithLease(lease *Lease) Option { return Option{"WithLease", lease.number} }

// RequestID repeats a write whose outcome is unknown.
func RequestID(id string) Option { return Option{"RequestID", id} }

// Limit is the greatest number of keys that GetPrefix returns.
func Limit(keys int) Option { return Option{"Limit", keys} }

type settings struct{ partition, ttl, lease, requestID, limit any }

func read(options []Option, allowed ...string) (settings, error) {
	s := settings{partition: "default", requestID: ""}
	for _, option := range options {
		if option.name != "Partition" && !slices.Contains(allowed, option.name) {
			return s, fmt.Errorf("the option %s does not apply to this call", option.name)
		}
		*map[string]*any{"Partition": &s.partition, "TTL": &s.ttl, "WithLease": &s.lease, "RequestID": &s.requestID,
			"Limit": &s.limit}[option.name] = option.value
	}
	if s.ttl != nil && s.lease != nil {
		return s, errors.New("a key can have a TTL or a lease, but not both")
	}
	return s, nil
}

// FromBytes returns the text in which bytes are stored, for any call that takes a value.
func FromBytes(value []byte) string { return `\x` + hex.EncodeToString(value) }

// ToBytes decodes a value that was written as bytes.  Any other value gives its UTF-8.
func ToBytes(value string) []byte {
	if digits, isBinary := strings.CutPrefix(value, `\x`); isBinary {
		if decoded, err := hex.DecodeString(digits); err == nil {
			return decoded
		}
	}
	return []byte(value)
}

// Get returns a key's value, and whether it exists.
func (c *Client) Get(ctx context.Context, key string, options ...Option) (string, bool, error) {
	var value *string
	s, err := read(options)
	if err == nil {
		err = c.query(ctx, plan{}, &value, "SELECT @paxos_get($1, $2, 'linearizable')", key, s.partition)
	}
	if err != nil || value == nil {
		return "", false, err
	}
	return *value, true, nil
}

// GetBytes is [Client.Get] for a value that was written as bytes.
func (c *Client) GetBytes(ctx context.Context, key string, options ...Option) ([]byte, bool, error) {
	value, exists, err := c.Get(ctx, key, options...)
	return ToBytes(value), exists, err
}

// GetPrefix returns the keys with the prefix as of one moment.  With a [Limit], they are the first in bytewise order.
func (c *Client) GetPrefix(ctx context.Context, prefix string, options ...Option) (keys map[string]string, err error) {
	s, err := read(options, "Limit")
	if err != nil {
		return nil, err
	}
	err = c.call(ctx, plan{}, func(conn *connection) error {
		var key, value string
		keys = map[string]string{}
		rows, _ := conn.Query(ctx, conn.qualify("SELECT key, value FROM @paxos_prefix($1, $2, $3, 'linearizable')"), prefix, s.limit, s.partition)
		_, err := pgx.ForEachRow(rows, []any{&key, &value}, func() error { keys[key] = value; return nil })
		return err
	})
	if err != nil {
		return nil, err
	}
	return keys, nil
}

// Put sets a key, and returns the revision.
func (c *Client) Put(ctx context.Context, key, value string, options ...Option) (int64, error) {
	s, err := read(options, "TTL", "WithLease", "RequestID")
	if s.lease != nil {
		return writeKeys[int64](ctx, c, s, err, leasePut, s.lease, key, value, s.partition)
	}
	return writeKeys[int64](ctx, c, s, err, "SELECT @paxos_put($1, $2::text, $3::interval, $4, $5)", key, value, s.ttl, s.partition)
}

// PutBytes is [Client.Put] for any bytes.
func (c *Client) PutBytes(ctx context.Context, key string, value []byte, options ...Option) (int64, error) {
	return c.Put(ctx, key, FromBytes(value), options...)
}

// Delete returns whether the key existed.
func (c *Client) Delete(ctx context.Context, key string, options ...Option) (bool, error) {
	s, err := read(options, "RequestID")
	return writeKeys[bool](ctx, c, s, err, "SELECT @paxos_delete($1, $2, $3)", key, s.partition)
}

// CAS sets the key if it has the expected value, or for nil, if it does not exist.  It returns whether it did.
func (c *Client) CAS(ctx context.Context, key string, expected *string, value string, options ...Option) (bool, error) {
	s, err := read(options, "RequestID")
	return writeKeys[bool](ctx, c, s, err, "SELECT @paxos_cas($1::text, $2::text, $3::text, $4, $5)", key, expected, value, s.partition)
}

// Increment adds to a counter, and returns the sum.
func (c *Client) Increment(ctx context.Context, key string, by int64, options ...Option) (int64, error) {
	s, err := read(options, "TTL", "RequestID")
	return writeKeys[int64](ctx, c, s, err, "SELECT @paxos_increment($1::text, $2, $3, $5, ttl => $4::interval)", key, by, s.partition, s.ttl)
}

// Batch sets the keys atomically.  It returns the revision, or 0 if there are none.
func (c *Client) Batch(ctx context.Context, pairs map[string]string, options ...Option) (int64, error) {
	s, err := read(options, "RequestID")
	// A retry must have the same order.
	keys, values := append([]string{}, slices.Sorted(maps.Keys(pairs))...), make([]string, len(pairs))
	for i, key := range keys {
		values[i] = pairs[key]
	}
	return writeKeys[int64](ctx, c, s, err, "SELECT coalesce(@paxos_batch($1, $2, $3, $4), 0)", keys, values, s.partition)
}

// Check is a condition of a transaction, as in paxos_txn(): Check{"key": "a", "exists": false}.  A *Lease stands for its token.
type Check map[string]any

// Operation is a step of a transaction, as in paxos_txn(): Operation{"op": "put", "key": "a", "value": "1"}.
// A value can be a []byte, a TTL a time.Duration, and a lease a *Lease.
type Operation map[string]any

// Outcome is the result of a transaction.
type Outcome struct {
	Succeeded bool
	Revision  int64
	Results   []Result // one for each operation that has run
}

// Result has the fields that apply to its operation.
type Result struct {
	Key            string
	Exists         bool
	Value          string
	Revision       int64
	CreateRevision int64 `json:"create_revision"`
	Deleted        any   // a bool for one key, and a float64 for a range
}

// Txn atomically runs the first operations if all checks hold, and otherwise the others.
func (c *Client) Txn(ctx context.Context, checks []Check, then, otherwise []Operation, options ...Option) (Outcome, error) {
	s, err := read(options, "RequestID")
	first, err1 := encode(checks, s.partition)
	second, err2 := encode(then, s.partition)
	third, err3 := encode(otherwise, s.partition)
	return writeKeys[Outcome](ctx, c, s, errors.Join(err, err1, err2, err3), "SELECT @paxos_txn($1, $2, $3, $4)", first, second, third)
}

func encode[E ~map[string]any](elements []E, partition any) (string, error) {
	list := make([]map[string]any, len(elements))
	for i, element := range elements {
		list[i] = map[string]any{}
		if element["lock"] == nil && (element["lease"] == nil || len(element) > 1) {
			list[i]["partition"] = partition
		}
		for name, value := range element {
			switch typed := value.(type) {
			case []byte:
				value = FromBytes(typed)
			case time.Duration:
				value = typed.Seconds()
			case *Lease:
				value = typed.Token
			case string:
				if !utf8.ValidString(typed) { // JSON would replace the bytes.
					return "", fmt.Errorf("the %s %q is not UTF-8", name, typed)
				}
			}
			list[i][name] = value
		}
	}
	text, err := json.Marshal(list)
	return string(text), err
}

// writeKeys runs one of the library's writes, unless its arguments are invalid.
func writeKeys[T any](ctx context.Context, c *Client, s settings, invalid error, sql string, args ...any) (result T, err error) {
	if invalid != nil {
		return result, invalid
	}
	r := &request{s.requestID.(string), s.requestID != ""}
	err = c.write(ctx, plan{}, r, func(conn *connection) error { return r.run(ctx, conn, conn.qualify(sql), args, &result) })
	return result, err
}
