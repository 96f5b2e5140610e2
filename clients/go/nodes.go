package paxoskv

// The connections of a client: their limit, the choice of a node, and retries.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// After these SQLSTATEs, as after a lost connection, a write may have been applied.
	inDoubt = []string{"08006", "08P01", "40003", "57P01", "57P02", "57P03"}
	// After these it was not, but another node may succeed.
	refused = []string{"53000", "53100", "55000", "XX000", "XX001"}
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
	// With the first setting, the server ends a statement whose connection was closed.  A cancel request would need a node that answers.
	setup = `SELECT set_config('client_connection_check_interval', '100', false), set_config('client_encoding', 'UTF8', false),
		coalesce((SELECT extnamespace::regnamespace::text FROM pg_extension WHERE extname = 'paxoskv'), 'public'),
		current_setting('transaction_isolation') = 'read committed',
		(SELECT pg_is_in_recovery() OR setting = 'on' AND source = 'configuration file' FROM pg_settings WHERE name = 'default_transaction_read_only')`
)

type connection struct {
	*pgx.Conn
	node            int
	schema          string
	isReadCommitted bool
	isNodeReadOnly  bool
}

// qualify completes one of the library's statements, in which @ stands for the extension's schema.
func (conn *connection) qualify(sql string) string {
	return strings.ReplaceAll(sql, "@", conn.schema)
}

func (conn *connection) setDeadline(deadline time.Time) {
	_ = conn.PgConn().Conn().SetDeadline(deadline) // The next statement reports a broken socket.
}

// isInDoubt does not trust pgconn.SafeToRetry, which can be true after a lost reply.  A connection that is still usable has had its
// answer, or the driver has rejected the arguments.
func (conn *connection) isInDoubt(err error) bool {
	return err != nil && (conn.IsClosed() || conn.PgConn().IsBusy() || pgconn.Timeout(err) || hasState(err, inDoubt...))
}

func (conn *connection) isOfNode(err error) bool {
	// A standby answers 25006 to a role that it does not relay.  A read-only role gets it everywhere.
	return conn.isInDoubt(err) || errors.Is(err, errSilence) || hasState(err, refused...) || conn.isNodeReadOnly && hasState(err, "25006")
}

func (conn *connection) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx)
	_ = conn.PgConn().Conn().Close() // After an interruption, pgx would keep the socket for up to 15 s.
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
	limit     time.Duration // for each statement, besides the wait: Options.NodeTimeout by default
	isCallers bool          // the statement is
	isRenewal bool
	avoid     *connection // its node is tried last
}

var never = time.Now().AddDate(200, 0, 0)

func (c *Client) call(ctx context.Context, p plan, run attempt) error {
	p.deadline = cmp.Or(p.deadline, time.Now().Add(c.options.Timeout))
	if err := c.takeSlot(ctx, p.deadline); err != nil {
		return err
	}
	defer c.freeSlot()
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

func (c *Client) freeSlot() {
	for owed := c.owed.Load(); owed > 0; owed = c.owed.Load() {
		if c.owed.CompareAndSwap(owed, owed-1) {
			return
		}
	}
	<-c.slots
}

// retry tries one node after another.  The client follows only once this has succeeded, so it never moves to a dead node.
// The caller must have a slot, and give the connection back.
func (c *Client) retry(ctx context.Context, p plan, run attempt) (*connection, error) {
	start := c.firstNode(p)
	var failure error
	for node, pause := start, 50*time.Millisecond; ctx.Err() == nil && c.open.Err() == nil && time.Now().Before(p.deadline); {
		begun, reused := time.Now(), c.borrow(node, p.isRenewal)
		if reused != nil {
			node = reused.node
		}
		if failure == nil {
			start = node
		}
		conn, err := c.try(ctx, p, node, reused, run)
		if err == nil {
			c.noteAnswer(start, node)
			return conn, nil
		}
		isOfNode, isSilent := conn == nil || conn.isOfNode(err), pgconn.Timeout(err) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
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
	return nil, errors.Join(ErrUnavailable, cmp.Or(ctx.Err(), c.open.Err(), context.DeadlineExceeded), failure)
}

func hasAnswer(err error) bool {
	var answer *pgconn.PgError
	return errors.As(err, &answer)
}

// try returns no connection if it could not open one.
func (c *Client) try(ctx context.Context, p plan, node int, conn *connection, run attempt) (_ *connection, err error) {
	if conn == nil {
		deadline := p.deadline
		if p.isRenewal { // It does not wait long for a login, but takes its connection whenever it arrives.
			deadline = earlier(deadline, time.Now().Add(p.limit))
		}
		if conn, err = c.awaitLogin(ctx, node, deadline); err != nil {
			return nil, err
		}
	}
	conn.setDeadline(earlier(time.Now().Add(cmp.Or(p.limit, c.options.NodeTimeout)+p.wait), p.deadline))
	return conn, run(conn)
}

// awaitLogin starts a login that outlasts its caller, or those with short deadlines would never get a connection.  So it has a slot of its own.
func (c *Client) awaitLogin(ctx context.Context, node int, deadline time.Time) (*connection, error) {
	type outcome struct {
		conn *connection
		err  error
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	begun, done := time.Now(), make(chan outcome)
	c.owed.Add(1)
	go func() {
		defer c.freeSlot()
		conn, err := c.logIn(context.WithoutCancel(ctx), node)
		select {
		case done <- outcome{conn, err}:
		case <-ctx.Done():
			if err == nil {
				c.giveBack(conn, false)
			} else {
				c.noteSilence(node, begun)
			}
		}
	}()
	select {
	case login := <-done:
		return login.conn, login.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *Client) logIn(ctx context.Context, node int) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, c.options.NodeTimeout)
	defer cancel()
	defer context.AfterFunc(c.open, cancel)()
	// After the login, pgx dials only for cancel requests, which would exceed the limit on connections.
	var isOver atomic.Bool
	defer isOver.Store(true)
	config := c.nodes[node].Copy()
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if isOver.Load() {
			return nil, net.ErrClosed
		}
		return c.nodes[node].DialFunc(ctx, network, address)
	}
	driver, err := c.options.Connect(ctx, config)
	if err != nil {
		return nil, err
	}
	conn := &connection{Conn: driver, node: node}
	err = conn.QueryRow(ctx, setup, pgx.QueryExecModeExec).Scan(nil, nil, &conn.schema, &conn.isReadCommitted, &conn.isNodeReadOnly)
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

// borrow gives a renewal the reserved connection.  If there is none, the next connection that becomes free takes its place.
func (c *Client) borrow(node int, isRenewal bool) *connection {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if reserve := c.reserve; isRenewal {
		if c.reserve, c.needsReserve = nil, reserve == nil; reserve != nil {
			c.busy[reserve] = struct{}{}
			return reserve
		}
	}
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
