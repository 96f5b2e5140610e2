// Package paxoskv provides exactly-once writes, self-renewing locks and caches for paxoskv, on pgx.
// See docs/using/libraries.md.  All types are safe for concurrent use.
package paxoskv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// After these SQLSTATEs, as after a lost connection, a write may have been applied.
	inDoubt = []string{"08006", "08P01", "40003", "57P01", "57P02", "57P03"}
	// After these it was not, but another attempt may succeed.  A standby answers 25006 to a role that it does not relay.
	refused = []string{"25006", "40001", "53000", "53100", "55000", "57014", "XX000", "XX001"}
)

// With shards, even a new request ID can have expired.  A write replaces it, unless an attempt is in doubt.
const (
	idExpired   = "72KV1"
	renewalsMax = 10
)

// poolSize is the limit on concurrent reads and writes, and on idle connections.
const poolSize = 10

// ErrUnavailable means that no node has served a call before it timed out or was canceled, or the client was closed.
// If the call was a write, it was not applied.
var ErrUnavailable = errors.New("no node is available")

// UnknownOutcomeError means that a write may have been applied, or may be later.
// Repeat it with [WriteWithID], or pass the request ID to paxos_outcome().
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
}

// Client keeps connections to one node, and moves on to the next when that fails.
type Client struct {
	options Options
	nodes   []*pgx.ConnConfig
	slots   chan struct{}
	open    context.Context
	close   context.CancelFunc

	mutex sync.Mutex // protects the following
	turn  int
	idle  []*pgx.Conn
}

// New takes a connection string for each node.  It does not connect yet.
func New(nodes []string, options Options) (*Client, error) {
	if len(nodes) == 0 {
		return nil, errors.New("the list of nodes is empty")
	}
	c := &Client{slots: make(chan struct{}, poolSize), options: Options{
		Timeout:     cmp.Or(options.Timeout, 30*time.Second),
		NodeTimeout: cmp.Or(options.NodeTimeout, 3*time.Second),
		Logger:      cmp.Or(options.Logger, slog.Default()),
	}}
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

// Close ends all calls and caches.  Leases that were not released are lost, and expire.
func (c *Client) Close() {
	c.close()
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.closeIdle()
}

// Read returns the rows of a statement that is safe to repeat, converted by a function such as [pgx.RowTo].
func Read[T any](ctx context.Context, c *Client, convert pgx.RowToFunc[T], sql string, args ...any) (result []T, err error) {
	err = c.call(ctx, func(ctx context.Context, conn *connection) error {
		rows, _ := conn.Query(ctx, sql, args...)
		result, err = pgx.CollectRows(rows, convert)
		return err
	})
	return result, err
}

// Write runs a statement with one write exactly once, and returns its value.  The request ID is passed as an
// additional, last parameter.  After any error but [UnknownOutcomeError], this call has written nothing.
func Write[T any](ctx context.Context, c *Client, sql string, args ...any) (T, error) {
	return WriteWithID[T](ctx, c, "", sql, args...)
}

// WriteWithID is [Write] with a request ID of the caller's.  Any failure of the write is then an [UnknownOutcomeError].
func WriteWithID[T any](ctx context.Context, c *Client, requestID, sql string, args ...any) (result T, err error) {
	// Otherwise the ID might land in another argument, such as the partition.
	if !strings.Contains(strings.ToLower(sql), "request_id") {
		return result, errors.New("the statement must pass its last parameter as request_id")
	}
	isInDoubt := requestID != "" // The caller may have used its ID before.
	try := func(ctx context.Context, conn *connection) error {
		if requestID == "" {
			// Unlike a UUID, this ID is refused if the cluster may have forgotten it, so no retry counts as a new write.
			if err := conn.QueryRow(ctx, "SELECT paxos_request_id(expires => true)").Scan(&requestID); err != nil {
				return err
			}
		}
		rows, _ := conn.Query(ctx, sql, append(slices.Clip(args), requestID)...)
		defer rows.Close()
		if rows.Next() {
			isInDoubt = true // The write has not failed, even if its value does not fit T.
			if err := rows.Scan(&result); err != nil {
				return err
			}
		}
		rows.Close()
		isInDoubt = isInDoubt || conn.isInDoubt(rows.Err())
		return rows.Err()
	}
	err = c.call(ctx, func(ctx context.Context, conn *connection) error {
		err := try(ctx, conn)
		for renewals := 0; renewals < renewalsMax && hasState(err, idExpired) && !isInDoubt; renewals++ {
			requestID = ""
			err = try(ctx, conn)
		}
		return err
	})
	if err != nil && isInDoubt { // An error describes only the last attempt.
		err = &UnknownOutcomeError{requestID, err}
	}
	return result, err
}

type connection struct {
	*pgx.Conn
	alarm *time.Timer // cancels the attempt, which can postpone it
}

func (conn *connection) isInDoubt(err error) bool {
	return conn.IsClosed() || hasState(err, inDoubt...)
}

func hasState(err error, states ...string) bool {
	var answer *pgconn.PgError
	return errors.As(err, &answer) && slices.Contains(states, answer.Code)
}

type attempt func(context.Context, *connection) error

func (c *Client) call(ctx context.Context, run attempt) error {
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	defer cancel()
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
		return c.retry(ctx, c.options.NodeTimeout, run)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
}

// retry tries one node after another, each for at most the limit, until the context ends.
func (c *Client) retry(ctx context.Context, limit time.Duration, run attempt) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.open, cancel)()
	var failure error
	for pause := 50 * time.Millisecond; ctx.Err() == nil && c.open.Err() == nil; pause = min(2*pause, 400*time.Millisecond) {
		turn, idle := c.borrow()
		mayRetry, err := c.try(ctx, turn, idle, limit, run)
		if !mayRetry {
			return err
		}
		if ctx.Err() == nil {
			if failure = err; errors.Is(err, context.Canceled) { // by the alarm, not by the caller
				failure = errors.New("the node has not answered in time")
			}
			c.options.Logger.Warn("paxoskv: attempt failed", "node", turn%len(c.nodes)+1, "error", failure)
		}
		// A caller whose deadlines are shorter than the limit must get away from a silent node too.
		if !errors.Is(ctx.Err(), context.Canceled) {
			c.leave(turn)
		}
		sleep(ctx, pause)
	}
	return errors.Join(ErrUnavailable, cmp.Or(ctx.Err(), c.open.Err()), failure)
}

func (c *Client) try(ctx context.Context, turn int, conn *pgx.Conn, limit time.Duration, run attempt) (mayRetry bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	alarm := time.AfterFunc(limit, cancel)
	defer alarm.Stop()
	if conn == nil {
		if conn, err = pgx.ConnectConfig(ctx, c.nodes[turn%len(c.nodes)]); err != nil {
			return true, err
		}
	}
	defer c.giveBack(turn, conn)
	borrowed := &connection{conn, alarm}
	err = run(ctx, borrowed)
	return err != nil && (borrowed.isInDoubt(err) || hasState(err, refused...) || errors.Is(err, ctx.Err())), err
}

func (c *Client) borrow() (turn int, conn *pgx.Conn) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if last := len(c.idle) - 1; last >= 0 {
		conn, c.idle = c.idle[last], c.idle[:last]
	}
	return c.turn, conn
}

func (c *Client) giveBack(turn int, conn *pgx.Conn) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	isReusable := !conn.IsClosed() && !conn.PgConn().IsBusy() && conn.PgConn().TxStatus() == 'I'
	if isReusable && turn == c.turn && len(c.idle) < poolSize && c.open.Err() == nil {
		c.idle = append(c.idle, conn)
	} else {
		disconnect(conn)
	}
}

func (c *Client) leave(turn int) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if turn == c.turn { // Otherwise another call has moved on already.
		c.turn++
		c.closeIdle()
	}
}

func (c *Client) closeIdle() {
	for _, conn := range c.idle {
		disconnect(conn)
	}
	c.idle = nil
}

func disconnect(conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // The socket is closed in any case.
}

// sleep returns false if the context has ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
	return ctx.Err() == nil
}
