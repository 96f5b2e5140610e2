// Package paxoskv provides keys, exactly-once writes, self-renewing locks, watches and caches for paxoskv, on pgx.
// See docs/using/libraries.md.  All types are safe for concurrent use.  After any error but [UnknownOutcomeError], a call has
// written nothing.
package paxoskv

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	idExpired         = "72KV1"
	idReplacementsMax = 10
	idStemLifetime    = time.Minute // The cluster accepts an ID for at least five.
	idRandomBytes     = 16
)

// ErrUnavailable means that no node has served a call before it timed out or was canceled, or the client was closed.
// If the call was a write, it was not applied.
var ErrUnavailable = errors.New("no node is available")

// UnknownOutcomeError means that a write may have been applied, or may be later.
// Repeat it with [RequestID] or [WriteWithID], or pass the request ID to paxos_outcome().
type UnknownOutcomeError struct {
	RequestID string
	// Cause is the last attempt's error.  It is not wrapped, so that errors.Is cannot take this error for a failure.
	Cause error
}

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("the outcome of request %s is unknown: %v", e.RequestID, e.Cause)
}

// Options has a default for each field that is zero.
type Options struct {
	Timeout     time.Duration // for a call: 30 s
	NodeTimeout time.Duration // for each attempt: 3 s
	Logger      *slog.Logger  // gets a warning for each failed attempt: slog.Default()
	// Connect opens each connection, and may change the configuration first: [pgx.ConnectConfig].
	Connect func(context.Context, *pgx.ConnConfig) (*pgx.Conn, error)
}

// Client keeps up to twelve connections to one node, and moves on to the next when that fails.
type Client struct {
	options Options
	nodes   []*pgx.ConnConfig
	slots   chan struct{}
	owed    atomic.Int64 // slots that logins have taken without waiting for one
	waits   chan struct{}
	pollers atomic.Int64
	idStem  atomic.Pointer[idStem]
	open    context.Context
	close   context.CancelFunc
	keeper  keeper

	mutex          sync.Mutex // protects the following
	node           int
	silence        time.Duration
	silenceCounted time.Time
	idle           []*connection
	busy           map[*connection]struct{}
	reserve        *connection
	needsReserve   bool
}

// New takes a connection string for each node.  It does not connect yet.
func New(nodes []string, options Options) (*Client, error) {
	if len(nodes) == 0 {
		return nil, errors.New("the list of nodes is empty")
	}
	options.Timeout = cmp.Or(options.Timeout, 30*time.Second)
	options.NodeTimeout = cmp.Or(options.NodeTimeout, 3*time.Second)
	options.Logger = cmp.Or(options.Logger, slog.Default())
	if options.Connect == nil {
		options.Connect = pgx.ConnectConfig
	}
	c := &Client{options: options, slots: make(chan struct{}, poolSize), waits: make(chan struct{}, waitsMax),
		busy: map[*connection]struct{}{}, keeper: keeper{leases: map[*Lease]struct{}{}, queues: map[string]*waiter{}}}
	for _, node := range nodes {
		config, err := pgx.ParseConfig(node)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, config)
	}
	c.open, c.close = context.WithCancel(context.Background())
	return c, nil
}

// Close ends all calls, watches and caches.  Leases that were not released are lost, and expire.
func (c *Client) Close() {
	c.close()
	c.mutex.Lock()
	defer c.mutex.Unlock()
	for conn := range c.busy {
		_ = conn.PgConn().Conn().Close() // Its user gets the error.
	}
	for _, conn := range append(c.idle, c.reserve) {
		if conn != nil {
			conn.close()
		}
	}
	c.idle, c.reserve = nil, nil
}

// Read returns the rows of a statement, converted by a function such as [pgx.RowTo].  It runs in a read-only transaction.
func Read[T any](ctx context.Context, c *Client, convert pgx.RowToFunc[T], sql string, args ...any) (result []T, err error) {
	args = slices.DeleteFunc(slices.Clone(args), isOption) // A batch takes none.
	err = c.call(ctx, plan{isCallers: true}, func(conn *connection) error {
		var batch pgx.Batch
		batch.Queue("BEGIN READ ONLY")
		// The simple protocol joins the statements, and this one may end with a comment.
		batch.Queue(sql+"\n", args...).Query(func(rows pgx.Rows) (err error) {
			result, err = pgx.CollectRows(rows, convert)
			return err
		})
		batch.Queue("COMMIT")
		err := conn.SendBatch(ctx, &batch).Close()
		if hasState(err, "25006") {
			return fmt.Errorf("a retry would repeat this statement's write; use Write or a typed call: %v", err)
		}
		return err
	})
	return result, err
}

// Write runs a statement with one write exactly once, and returns its value.  The request ID is an additional, last parameter.
func Write[T any](ctx context.Context, c *Client, sql string, args ...any) (T, error) {
	return WriteWithID[T](ctx, c, "", sql, args...)
}

// WriteWithID is [Write] with a request ID of the caller's.  Any failure of the write is then an [UnknownOutcomeError].
func WriteWithID[T any](ctx context.Context, c *Client, requestID, sql string, args ...any) (result T, err error) {
	if err := checkWrite(sql, args); err != nil {
		return result, err
	}
	r, p, hasFailed := &request{requestID, requestID != ""}, plan{isCallers: true, deadline: time.Now().Add(c.options.Timeout)}, false
	err = c.write(ctx, p, r, func(conn *connection) error {
		err := r.run(ctx, conn, sql, args, &result)
		hasFailed = hasFailed || hasAnswer(err)
		return err
	})
	// The statement may have failed after its write, which an error does not undo.
	if err != nil && hasFailed && !r.isInDoubt && r.id != "" {
		var outcome string
		refusal := c.query(ctx, p, &outcome, "SELECT outcome FROM @paxos_outcome($1, true)", r.id)
		if outcome != "not applied" && !hasState(refusal, "25006") {
			err = &UnknownOutcomeError{r.id, err}
		}
	}
	return result, err
}

// request has the ID of one write, and whether an attempt, or the caller, may have used it.
type request struct {
	id        string
	isInDoubt bool
}

func (r *request) run(ctx context.Context, conn *connection, sql string, args []any, results ...any) error {
	rows, _ := conn.Query(ctx, sql, append(slices.Clip(args), r.id)...)
	if rows.Next() {
		r.isInDoubt = true        // The write has not failed, even if its value does not fit.
		_ = rows.Scan(results...) // rows.Err() has that error.
	}
	rows.Close()
	r.isInDoubt = r.isInDoubt || conn.isInDoubt(rows.Err())
	return rows.Err()
}

func (c *Client) write(ctx context.Context, p plan, r *request, statement attempt) error {
	err := c.call(ctx, p, func(conn *connection) (err error) {
		for replacements := 0; ; replacements++ {
			if r.id == "" {
				if r.id, err = c.makeID(ctx, conn); err != nil {
					return err
				}
			}
			if err = statement(conn); !hasState(err, idExpired) {
				return err
			}
			if c.idStem.Store(nil); r.isInDoubt || replacements == idReplacementsMax {
				return err
			}
			r.id = "" // With shards, even a new ID can have expired.
		}
	})
	if err != nil && r.isInDoubt { // An error describes only the last attempt.
		return &UnknownOutcomeError{r.id, err}
	}
	return err
}

type idStem struct {
	text string
	made time.Time
}

// makeID returns an ID that, unlike a UUID, is refused if the cluster may have forgotten it.  So no retry counts as a new write.
func (c *Client) makeID(ctx context.Context, conn *connection) (string, error) {
	stem := c.idStem.Load()
	if stem == nil || time.Since(stem.made) > idStemLifetime {
		stem = &idStem{made: time.Now()}
		if err := conn.QueryRow(ctx, conn.qualify("SELECT @paxos_request_id(true)")).Scan(&stem.text); err != nil {
			return "", err
		}
		stem.text = stem.text[:len(stem.text)-2*idRandomBytes]
		c.idStem.Store(stem)
	}
	var random [idRandomBytes]byte
	rand.Read(random[:])
	return stem.text + hex.EncodeToString(random[:]), nil
}
