// Keys that have a TTL and a history. What paxos_history() says in the end becomes part of what Porcupine judges: each write has
// to replace the version before it, and each expiry is an operation that cannot begin until the TTL of its write has passed.

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/jackc/pgx/v5"
)

const (
	expiringPrefix = "expiring "
	ttl            = time.Second
)

// expiring is a store in which a missing key counts as 0.
type expiring struct{}

func (expiring) create(context.Context, *pgx.Conn, string) error { return nil }

func (expiring) read(ctx context.Context, conn *pgx.Conn, register string) (value int, err error) {
	queries := []string{"paxos_get($1)", "(SELECT value FROM paxos_as_of(paxos_sync(), $1))"}
	err = conn.QueryRow(ctx, "SELECT coalesce("+queries[rand.IntN(len(queries))]+"::int, 0)", register).Scan(&value)
	return value, err
}

func (expiring) write(ctx context.Context, conn *pgx.Conn, register string, value int) error {
	_, err := conn.Exec(ctx, fmt.Sprintf("SELECT paxos_put($1, %d, ttl => '%d ms')", value, ttl.Milliseconds()), register)
	return err
}

func (expiring) swap(ctx context.Context, conn *pgx.Conn, register string, expected, value int) (swapped bool, err error) {
	check := fmt.Sprintf(`[{"key": %q, "value": %d}]`, register, expected)
	put := fmt.Sprintf(`[{"op": "put", "key": %q, "value": %d, "ttl": %g}]`, register, value, ttl.Seconds())
	err = conn.QueryRow(ctx, "SELECT paxos_txn($1::text::jsonb, $2::text::jsonb, '[]') ->> 'succeeded' = 'true'", check, put).Scan(&swapped)
	return swapped, err
}

// version is a row of paxos_history(). Its value is 0 for an expiry.
type version struct {
	Register string
	Value    int
}

// finalVersions waits until all keys have expired, and returns their history.
func finalVersions(ports []uint16) (versions []version, err error) {
	for until := time.Now().Add(2 * patience); time.Now().Before(until); time.Sleep(100 * time.Millisecond) {
		if versions, err = tryVersions(&client{port: ports[rand.IntN(len(ports))]}); err == nil {
			break
		}
	}
	return versions, err
}

func tryVersions(c *client) ([]version, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	defer func() { _ = c.conn.Close(ctx) }()
	rows, _ := c.conn.Query(ctx, "SELECT key, coalesce(value::int, 0) FROM paxos_history(prefix => $1)", expiringPrefix)
	versions, err := pgx.CollectRows(rows, pgx.RowToStructByPos[version])
	for i, last := range versions {
		if last.Value != 0 && (i+1 == len(versions) || versions[i+1].Register != last.Register) {
			return nil, fmt.Errorf("key %q does not expire", last.Register)
		}
	}
	return versions, err
}

// withVersions turns the writes of expiring keys into swaps in the order of their history, and adds the expiries.
func withVersions(operations []porcupine.Operation, versions []version) ([]porcupine.Operation, error) {
	var result []porcupine.Operation
	writes := map[version]porcupine.Operation{}
	for _, operation := range operations {
		if asked := operation.Input.(request); strings.HasPrefix(asked.register, expiringPrefix) && asked.kind != read {
			writes[version{asked.register, asked.value}] = operation
		} else {
			result = append(result, operation)
		}
	}
	var previous version
	var written int64 // when the previous version's write was called
	for _, next := range versions {
		operation, isKnown := writes[next]
		delete(writes, next)
		if next.Value == 0 {
			operation = porcupine.Operation{ClientId: int(clients.Add(1)), Call: written + int64(ttl), Return: math.MaxInt64}
		} else if asked, _ := operation.Input.(request); !isKnown || (asked.kind == swap && asked.expected != previous.Value) {
			return nil, fmt.Errorf("the history has %v after %v, which nobody has asked for", next, previous)
		}
		operation.Input, operation.Output = request{next.Register, swap, previous.Value, next.Value}, answer{}
		result = append(result, operation)
		previous, written = next, operation.Call
	}
	for missing, operation := range writes {
		if !operation.Output.(answer).unknown {
			return nil, fmt.Errorf("the history lacks %v", missing)
		}
	}
	return result, nil
}

// checkExpiryJudge makes sure that a key may be gone after its TTL, but not before.
func checkExpiryJudge() error {
	const register = expiringPrefix + "a"
	for _, goneAt := range []time.Duration{ttl / 2, 2 * ttl} {
		operations, err := withVersions([]porcupine.Operation{
			{ClientId: 1, Input: request{register, write, 0, 1}, Call: 1, Output: answer{}, Return: 2},
			{ClientId: 2, Input: request{register, read, 0, 0}, Call: int64(goneAt), Output: answer{}, Return: int64(goneAt) + 1},
		}, []version{{register, 1}, {register, 0}})
		if err != nil || (judge(operations, "") == "") != (goneAt > ttl) {
			return errors.New("the judge is wrong about an expiry")
		}
	}
	return nil
}
