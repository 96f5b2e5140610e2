package paxoskv

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// Lease is a lease or lock that renews itself until it is released or lost.
type Lease struct {
	Token int64 // the number of the lease, and a lock's fencing token

	client   *Client
	ttl      time.Duration
	deadline atomic.Pointer[time.Time]
	held     context.Context
	lose     context.CancelFunc
}

// Lease creates a lease for keys that should disappear with this process.
func (c *Client) Lease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	defer cancel()
	return c.acquire(ctx, ttl, 0, "SELECT paxos_lease($1)", ttl)
}

// TryLock takes the lock, or returns nil if it is held.
func (c *Client) TryLock(ctx context.Context, name string, ttl time.Duration) (*Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	defer cancel()
	return c.acquire(ctx, ttl, 0, "SELECT paxos_try_lock($1, $2)", name, ttl)
}

// Lock waits for the lock, also through outages.  The context limits only the wait.
func (c *Client) Lock(ctx context.Context, name string, ttl time.Duration) (*Lease, error) {
	// The wait has rounds, because an endless one could not be told from a silent node.
	wait := c.options.NodeTimeout
	sql := "SELECT paxos_lock($1, $2) FROM set_config('lock_timeout', $3, true)"
	for {
		lease, err := c.acquire(ctx, ttl, wait, sql, name, ttl, fmt.Sprint(wait.Milliseconds()))
		if err != nil && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if !hasState(err, "55P03", "42704") {
			return lease, err
		}
	}
}

// Elect waits for the lock, and publishes the value in the key leader/NAME for as long as it is held.
func (c *Client) Elect(ctx context.Context, name, value string, ttl time.Duration) (*Lease, error) {
	for {
		lease, err := c.Lock(ctx, name, ttl)
		if err != nil {
			return nil, err
		}
		if _, err = lease.Put(ctx, "leader/"+name, value, "default"); err == nil && lease.Held() {
			return lease, nil
		}
		lease.Release()
		var unknown *UnknownOutcomeError
		if err != nil && !errors.Is(err, ErrUnavailable) && !errors.As(err, &unknown) && !hasState(err, "42704") {
			return nil, err
		}
	}
}

// acquire needs no request ID: a lease whose reply was lost expires.
func (c *Client) acquire(ctx context.Context, ttl, wait time.Duration, sql string, args ...any) (*Lease, error) {
	var token *int64
	var sent time.Time
	err := c.retry(ctx, c.options.NodeTimeout, func(ctx context.Context, conn *connection) error {
		conn.alarm.Reset(c.options.NodeTimeout + wait)
		sent = time.Now()
		err := conn.QueryRow(ctx, sql, args...).Scan(&token)
		// The TTL may have begun at any time since the statement was sent.
		for err == nil && token != nil && time.Since(sent) > ttl/3 {
			sent, err = keepAlive(ctx, conn, *token)
		}
		return err
	})
	if err != nil || token == nil {
		return nil, err
	}
	lease := &Lease{Token: *token, client: c, ttl: ttl}
	lease.held, lease.lose = context.WithCancel(c.open)
	go lease.renew(sent, time.AfterFunc(lease.extend(sent), lease.lose))
	return lease, nil
}

// keepAlive returns the time from which the lease is certain to last another TTL.
func keepAlive(ctx context.Context, conn *connection, token int64) (time.Time, error) {
	sent := time.Now()
	_, err := conn.Exec(ctx, "SELECT paxos_keep_alive($1)", token)
	return sent, err
}

// Context is canceled before the lease can expire, and when it is released.
func (l *Lease) Context() context.Context { return l.held }

// Held reads the clock, so it is right even just after the process was paused.
func (l *Lease) Held() bool {
	if time.Until(*l.deadline.Load()) <= 0 {
		l.lose()
	}
	return l.held.Err() == nil
}

// Put writes a key that is deleted when the lease ends, and returns the revision.
func (l *Lease) Put(ctx context.Context, key, value, partition string) (int64, error) {
	return Write[int64](ctx, l.client, "SELECT paxos_lease_put($1, $2, $3::text, $4, request_id => $5)", l.Token, key, value, partition)
}

// Release ends the lease.  If no node answers, it is left to expire.
func (l *Lease) Release() {
	l.lose()
	ctx, cancel := context.WithTimeout(context.Background(), min(l.ttl, l.client.options.Timeout))
	defer cancel()
	_ = l.client.retry(ctx, l.client.options.NodeTimeout, func(ctx context.Context, conn *connection) error {
		_, err := conn.Exec(ctx, "SELECT paxos_end_lease($1)", l.Token)
		return err
	})
}

// extend returns the time that is left.  A tenth of the TTL allows for clock drift, and gives the holder time to stop.
func (l *Lease) extend(sent time.Time) time.Duration {
	deadline := sent.Add(l.ttl - l.ttl/10)
	l.deadline.Store(&deadline)
	return time.Until(deadline)
}

func (l *Lease) renew(sent time.Time, alarm *time.Timer) {
	defer l.lose()
	defer alarm.Stop()
	// A silent node must leave time to try the others.
	limit := min(l.ttl/5, l.client.options.NodeTimeout)
	for sleep(l.held, l.ttl/3-time.Since(sent)) {
		err := l.client.retry(l.held, limit, func(ctx context.Context, conn *connection) (err error) {
			sent, err = keepAlive(ctx, conn, l.Token)
			return err
		})
		if err != nil || !l.Held() {
			return
		}
		alarm.Reset(l.extend(sent))
	}
}
