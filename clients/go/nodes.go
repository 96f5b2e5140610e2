package paxoskv

// The connections of a client: their limit, the choice of a node, and retries.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// After these SQLSTATEs, as after a lost connection, a write may have been applied.
	inDoubt = []string{"08006", "08P01", "40003", "57P01", "57P02", "57P03"}
	// After these it was not, but another node may succeed.  A standby answers 25006 to a role that it does not relay.
	refused = []string{"25006", "53000", "53100", "55000", "XX000", "XX001"}
	// These say nothing about the node.  A statement of the caller's may have asked for the last two, as with NOWAIT.
	passing = []string{"40001", "57014", "40P01", "55P03"}

	errSilence = errors.New("the node has not answered in time")
)

const (
	// One more connection is reserved for renewals.
	poolSize = 11
	// So many of the pool's connections can wait on the server.  Further watches and waiters poll, at 200 statements a second in all.
	waitsMax     = 6
	pollInterval = 5 * time.Millisecond
	// With the first setting, the server ends a statement whose connection was closed, even if no cancel request reaches it.
	setup = `SELECT set_config('client_connection_check_interval', '100', false), set_config('client_encoding', 'UTF8', false),
		coalesce((SELECT extnamespace::regnamespace::text FROM pg_extension WHERE extname = 'paxoskv'), 'public'),
		current_setting('transaction_isolation') = 'read committed'`
)

type connection struct {
	*pgx.Conn
	node            int
	schema          string
	isReadCommitted bool
}

// qualify completes one of the library's statements, in which @ stands for the extension's schema.
func (conn *connection) qualify(sql string) string {
	return strings.ReplaceAll(sql, "@", conn.schema)
}

func (conn *connection) setDeadline(deadline time.Time) {
	_ = conn.PgConn().Conn().SetDeadline(deadline) // The next statement reports a broken socket.
}

func (conn *connection) isInDoubt(err error) bool {
	return err != nil && !pgconn.SafeToRetry(err) && (conn.IsClosed() || pgconn.Timeout(err) || hasState(err, inDoubt...))
}

func (conn *connection) isOfNode(err error) bool {
	return conn.IsClosed() || pgconn.Timeout(err) || errors.Is(err, errSilence) || hasState(err, inDoubt...) || hasState(err, refused...)
}

func (conn *connection) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // The socket is closed in any case.
}

func hasState(err error, states ...string) bool {
	var answer *pgconn.PgError
	return errors.As(err, &answer) && slices.Contains(states, answer.Code)
}

type attempt func(*connection) error

// plan says how a call is retried.  Its zero value suits a short statement of the library's.
type plan struct {
	deadline  time.Time     // Options.Timeout from now by default
	wait      time.Duration // for which the statement waits on purpose
	limit     time.Duration // for each attempt, besides the wait: Options.NodeTimeout by default
	isCallers bool          // the statement is
	first     *connection
	avoid     *connection // its node is tried last
}

var never = time.Now().AddDate(200, 0, 0)

func (c *Client) call(ctx context.Context, p plan, run attempt) error {
	p.deadline = cmp.Or(p.deadline, time.Now().Add(c.options.Timeout))
	if err := c.takeSlot(ctx, p.deadline); err != nil {
		return err
	}
	defer func() { <-c.slots }()
	conn, err := c.retry(ctx, p, run)
	if err == nil {
		c.giveBack(conn, false)
	}
	return err
}

// query runs one of the library's statements, which is safe to repeat, and stores its value.
func (c *Client) query(ctx context.Context, p plan, result any, sql string, args ...any) error {
	return c.call(ctx, p, func(conn *connection) error { return conn.QueryRow(ctx, conn.qualify(sql), args...).Scan(result) })
}

func (c *Client) takeSlot(ctx context.Context, deadline time.Time) error {
	select {
	case c.slots <- struct{}{}:
		return nil
	default:
	}
	select {
	case c.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
	case <-time.After(time.Until(deadline)):
	}
	return fmt.Errorf("%w: all connections are in use: %w", ErrUnavailable, cmp.Or(ctx.Err(), context.DeadlineExceeded))
}

// retry tries one node after another.  The client follows only once this has succeeded, so it never moves to a dead node.
// The caller must have a slot, and give the connection back.
func (c *Client) retry(ctx context.Context, p plan, run attempt) (*connection, error) {
	start := c.firstNode(p)
	var failure error
	for node, pause := start, 50*time.Millisecond; ctx.Err() == nil && c.open.Err() == nil && time.Now().Before(p.deadline); {
		begun, reused := time.Now(), p.first
		if p.first = nil; reused == nil {
			reused = c.borrow(node)
		}
		conn, err := c.try(ctx, p, node, reused, run)
		if err == nil {
			c.noteAnswer(start, node)
			return conn, nil
		}
		isOfNode, isSilent := conn == nil || conn.isOfNode(err), pgconn.Timeout(err) || errors.Is(err, context.Canceled)
		if conn != nil {
			c.giveBack(conn, isOfNode)
			begun = begun.Add(p.wait)
		}
		isOver := ctx.Err() != nil || !time.Now().Before(p.deadline)
		switch {
		case isSilent && isOver:
			c.noteSilence(node, begun)
			continue
		case !isOfNode && (!hasState(err, passing...) || p.isCallers && hasState(err, passing[2:]...)):
			return nil, err
		case isSilent:
			err = errSilence
		}
		if failure = err; reused != nil && isOfNode && !isSilent && (!hasAnswer(err) || hasState(err, "57P01", "57P05")) {
			c.closeIdle(node) // The server may only have closed its idle connections.
		} else if c.open.Err() == nil {
			c.options.Logger.Warn("paxoskv: attempt failed", "node", node+1, "error", err)
			if isOfNode {
				node = (node + 1) % len(c.nodes)
			}
			c.sleep(ctx, min(pause, time.Until(p.deadline)))
			pause = min(2*pause, 400*time.Millisecond)
		}
	}
	if p.first != nil {
		c.giveBack(p.first, false)
	}
	return nil, errors.Join(ErrUnavailable, cmp.Or(ctx.Err(), c.open.Err(), context.DeadlineExceeded), failure)
}

func hasAnswer(err error) bool {
	var answer *pgconn.PgError
	return errors.As(err, &answer)
}

// try returns no connection if it could not open one.
func (c *Client) try(ctx context.Context, p plan, node int, conn *connection, run attempt) (_ *connection, err error) {
	patience := time.Now().Add(cmp.Or(p.limit, c.options.NodeTimeout))
	if conn == nil {
		if conn, err = c.connect(ctx, node, earlier(patience, p.deadline)); err != nil {
			return nil, err
		}
	}
	conn.setDeadline(earlier(patience.Add(p.wait), p.deadline))
	return conn, run(conn)
}

func (c *Client) connect(ctx context.Context, node int, deadline time.Time) (*connection, error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(c.open, cancel)()
	driver, err := c.options.Connect(ctx, c.nodes[node].Copy())
	if err != nil {
		return nil, err
	}
	conn := &connection{Conn: driver, node: node}
	err = conn.QueryRow(ctx, setup, pgx.QueryExecModeExec).Scan(nil, nil, &conn.schema, &conn.isReadCommitted)
	if err == nil && conn.PgConn().TxStatus() != 'I' {
		err = errors.New("the function Connect has left a transaction open")
	}
	if conn.schema += "."; err != nil {
		conn.close()
		return nil, err
	}
	c.noteAnswer(node, node)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.busy[conn] = struct{}{}
	return conn, nil
}

func (c *Client) firstNode(p plan) int {
	if p.first != nil {
		return p.first.node
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if p.avoid != nil && p.avoid.node == c.node {
		return (c.node + 1) % len(c.nodes)
	}
	return c.node
}

func (c *Client) noteAnswer(start, node int) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.node == start || c.node == node {
		c.node, c.silence = node, 0
	}
}

// noteSilence lets callers whose deadlines are shorter than NodeTimeout get away from a silent node too.
func (c *Client) noteSilence(node int, since time.Time) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if node == c.node {
		c.silence += max(min(time.Since(since), time.Since(c.silenceCounted)), 0)
		if c.silenceCounted = time.Now(); c.silence >= c.options.NodeTimeout {
			c.node, c.silence = (node+1)%len(c.nodes), 0
		}
	}
}

func (c *Client) borrow(node int) *connection {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	for i, conn := range slices.Backward(c.idle) {
		if conn.node == node {
			c.idle, c.busy[conn] = slices.Delete(c.idle, i, i+1), struct{}{}
			return conn
		}
	}
	if len(c.idle) > 0 { // to stay within the limit
		go c.idle[0].close()
		c.idle = slices.Delete(c.idle, 0, 1)
	}
	return nil
}

func (c *Client) giveBack(conn *connection, isBroken bool) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	delete(c.busy, conn)
	switch {
	case isBroken || conn.IsClosed() || conn.PgConn().IsBusy() || conn.PgConn().TxStatus() != 'I' || c.open.Err() != nil:
		go conn.close()
	case c.needsReserve && c.reserve == nil:
		c.reserve = conn
	default:
		c.idle = append(c.idle, conn)
	}
}

func (c *Client) closeIdle(node int) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.idle = slices.DeleteFunc(c.idle, func(conn *connection) bool {
		if conn.node == node {
			conn.close()
		}
		return conn.node == node
	})
}

// beginWait returns for how long the caller may wait on the server, and a function that ends its turn.
func (c *Client) beginWait() (time.Duration, func()) {
	select {
	case c.waits <- struct{}{}:
		return c.options.NodeTimeout, func() { <-c.waits }
	default:
		return 0, func() {}
	}
}

func (c *Client) awaitPoll(ctx context.Context) {
	defer c.pollers.Add(-1)
	c.sleep(ctx, time.Duration(max(10, c.pollers.Add(1)))*pollInterval)
}

func (c *Client) sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-c.open.Done():
	case <-time.After(duration):
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func interval(duration time.Duration) string { return fmt.Sprint(duration.Milliseconds(), " ms") }
