package paxoskv

// Leases, and waiting for locks.  Each lock belongs to a lease of its own.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	newLease   = " FROM @paxos_lease($1, $3) AS lease"
	renewedMax = 10_000
)

// Lease is a lease or lock that renews itself until it is released or lost.
type Lease struct {
	Token int64 // the number of a lease, and the fencing token of a lock

	client  *Client
	number  int64
	ttl     time.Duration
	held    context.Context
	lose    context.CancelFunc
	renewed time.Time   // protected by the keeper's mutex
	alarm   *time.Timer // likewise; it reports the loss even if every connection hangs
}

// keeper renews the leases of a client together.
type keeper struct {
	mutex      sync.Mutex // protects all of this
	leases     map[*Lease]struct{}
	queues     map[string]*waiter // the last waiter for each lock
	timer      *time.Timer
	due        time.Time // of the timer; zero if it is not set
	isRenewing bool
	isRefused  bool
}

// waiter is one of a client's callers of Lock.  Those for one lock take their places in order, so only the first has to ask the server.
type waiter struct{ joined, done chan struct{} }

// Lease creates a lease for keys that should disappear with this process.
func (c *Client) Lease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	return c.acquire(ctx, ttl, "SELECT lease, lease FROM @paxos_lease($1, $2) AS lease")
}

// TryLock takes the lock, or returns nil if it is held.
func (c *Client) TryLock(ctx context.Context, name string, ttl time.Duration) (*Lease, error) {
	lease, err := c.acquire(ctx, ttl, "SELECT lease, coalesce(@paxos_lease_try_lock(lease, $2), 0)"+newLease, name)
	if err == nil && lease.Token == 0 {
		lease.abandon()
		return nil, nil
	}
	return lease, err
}

// Lock waits for the lock, also through outages.  The context limits only the wait.
func (c *Client) Lock(ctx context.Context, name string, ttl time.Duration) (*Lease, error) {
	for {
		lease, err := c.queueFor(ctx, name, ttl)
		switch {
		case lease != nil:
			return lease, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case c.open.Err() != nil:
			return nil, errors.Join(ErrUnavailable, c.open.Err())
		case err != nil && !errors.Is(err, ErrUnavailable) && !hasState(err, "42704"):
			return nil, err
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
		lease.abandon()
		var unknown *UnknownOutcomeError
		if err != nil && !errors.Is(err, ErrUnavailable) && !errors.As(err, &unknown) && !hasState(err, "42704") {
			return nil, err
		}
	}
}

// queueFor returns no lease if the context has ended, or the waiter's lease was lost.
func (c *Client) queueFor(ctx context.Context, name string, ttl time.Duration) (lease *Lease, err error) {
	self := &waiter{make(chan struct{}), make(chan struct{})}
	c.keeper.mutex.Lock()
	ahead := cmp.Or(c.keeper.queues[name], &waiter{})
	c.keeper.queues[name] = self
	c.keeper.mutex.Unlock()
	defer follow(ahead.done, func() {
		c.keeper.mutex.Lock()
		defer c.keeper.mutex.Unlock()
		if close(self.done); c.keeper.queues[name] == self {
			delete(c.keeper.queues, name)
		}
	})
	if await(ctx, ahead.joined) {
		lease, err = c.acquire(ctx, ttl, "SELECT lease, coalesce(@paxos_lease_lock(lease, $2, '0'), 0)"+newLease, name)
	}
	if follow(ahead.joined, func() { close(self.joined) }); lease == nil {
		return nil, err
	}
	// The wait has rounds, because an endless one could not be told from a silent node.
	for err == nil && lease.Token == 0 && await(ctx, ahead.done) && lease.Held() {
		wait, end := c.beginWait()
		if wait == 0 {
			c.awaitPoll(ctx)
		}
		var token int64
		err = c.query(ctx, plan{wait: wait}, &token, "SELECT coalesce(@paxos_lease_lock($1, $2, $3), 0)", lease.number, name, interval(wait))
		c.keeper.mutex.Lock()
		lease.Token = token
		c.keeper.mutex.Unlock()
		end()
	}
	if err != nil || lease.Token == 0 || !lease.Held() {
		lease.abandon()
		return nil, err
	}
	return lease, nil
}

// await returns false if the context ends before the channel, which can be nil, is closed.
func await(ctx context.Context, event chan struct{}) bool {
	if event != nil {
		select {
		case <-event:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// follow calls the function once the channel, which can be nil, is closed.
func follow(event chan struct{}, then func()) {
	if event == nil {
		then()
	} else {
		go func() { <-event; then() }()
	}
}

// acquire runs a statement that creates a lease.  Its token is 0 if it has not got the lock.
func (c *Client) acquire(ctx context.Context, ttl time.Duration, sql string, args ...any) (*Lease, error) {
	lease, r := &Lease{client: c, ttl: ttl}, &request{}
	c.keeper.mutex.Lock()
	c.mutex.Lock()
	c.needsReserve = !c.keeper.isRenewing
	c.mutex.Unlock()
	c.keeper.mutex.Unlock()
	err := c.write(ctx, plan{}, r, func(conn *connection) error {
		lease.renewed = cmp.Or(lease.renewed, time.Now()) // A retry returns the lease of an earlier attempt.
		err := r.run(ctx, conn, conn.qualify(sql), append([]any{interval(ttl)}, args...), &lease.number, &lease.Token)
		for now := time.Now(); err == nil && now.Sub(lease.renewed) > ttl/3; now = time.Now() {
			if _, err = conn.Exec(ctx, conn.qualify("SELECT @paxos_keep_alive($1)"), lease.number); err == nil {
				lease.renewed = now
			}
		}
		return err
	})
	if err != nil && r.id != "" {
		c.abandon(ttl, "@paxos_lease($1, $2)", interval(ttl), r.id)
	}
	if unknown, ok := err.(*UnknownOutcomeError); ok {
		err = fmt.Errorf("%w: %w", ErrUnavailable, unknown.Cause)
	}
	if err != nil {
		return nil, err
	}
	lease.held, lease.lose = context.WithCancel(c.open)
	c.keeper.mutex.Lock()
	defer c.keeper.mutex.Unlock()
	lease.alarm, c.keeper.leases[lease] = time.AfterFunc(time.Until(lease.deadline()), lease.drop), struct{}{}
	c.scheduleRenewal(lease)
	return lease, nil
}

// Context is canceled before the lease can expire, and when it is released.
func (l *Lease) Context() context.Context { return l.held }

// Held reads the clock, so it is right even just after the process was paused.
func (l *Lease) Held() bool {
	l.client.keeper.mutex.Lock()
	defer l.client.keeper.mutex.Unlock()
	return l.isHeld()
}

// Put writes a key that is deleted when the lease ends, and returns the revision.
func (l *Lease) Put(ctx context.Context, key, value, partition string) (int64, error) {
	return l.client.Put(ctx, key, value, Partition(partition), WithLease(l))
}

// Release ends the lease.  If no node answers, it is left to expire.
func (l *Lease) Release() {
	l.drop()
	l.client.end(min(l.ttl, l.client.options.Timeout), "$1", l.number)
}

func (l *Lease) abandon() {
	l.drop()
	l.client.abandon(l.ttl, "$1", l.number)
}

// A tenth of the TTL allows for clock drift, and gives the holder time to stop.
func (l *Lease) deadline() time.Time { return l.renewed.Add(l.ttl - l.ttl/10) }

func (l *Lease) isHeld() bool {
	if time.Until(l.deadline()) <= 0 {
		l.lose()
	}
	return l.held.Err() == nil
}

func (l *Lease) drop() {
	l.lose()
	l.client.keeper.mutex.Lock()
	defer l.client.keeper.mutex.Unlock()
	l.alarm.Stop()
	delete(l.client.keeper.leases, l)
}

func (c *Client) end(limit time.Duration, lease string, args ...any) {
	_ = c.query(context.Background(), plan{deadline: time.Now().Add(limit)}, nil, "SELECT @paxos_end_lease("+lease+")", args...) // It expires anyway.
}

// abandon ends a lease that nobody wants.  The caller waits briefly for that, because its process may be about to exit.
func (c *Client) abandon(ttl time.Duration, lease string, args ...any) {
	ctx, done := context.WithCancel(context.Background())
	go func() { c.end(ttl, lease, args...); done() }()
	c.sleep(ctx, time.Second)
}

// scheduleRenewal needs the keeper's mutex.
func (c *Client) scheduleRenewal(lease *Lease) {
	k, due := &c.keeper, lease.renewed.Add(lease.ttl/3)
	if k.isRenewing || !k.due.IsZero() && k.due.Before(due) {
		return
	}
	if k.due = due; k.timer == nil {
		k.timer = time.AfterFunc(time.Until(due), c.renew)
	} else {
		k.timer.Reset(time.Until(due))
	}
}

func (c *Client) renew() {
	k, p := &c.keeper, plan{limit: c.options.NodeTimeout, isRenewal: true}
	k.mutex.Lock()
	if k.due = (time.Time{}); k.isRenewing || len(k.leases) == 0 || c.open.Err() != nil {
		k.mutex.Unlock()
		return
	}
	for lease := range k.leases { // A silent node must leave time to try the others.
		if p.limit = min(p.limit, lease.ttl/5); lease.deadline().After(p.deadline) {
			p.deadline = lease.deadline()
		}
	}
	k.isRenewing = true
	k.mutex.Unlock()

	conn, err := c.retry(context.Background(), p, c.renewDue)
	if err != nil && !errors.Is(err, ErrUnavailable) {
		c.options.Logger.Warn("paxoskv: could not renew leases", "error", err)
		c.sleep(c.open, 100*time.Millisecond)
	}
	c.mutex.Lock()
	c.needsReserve = true
	c.mutex.Unlock()
	if err == nil {
		c.giveBack(conn, false)
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.isRenewing = false
	for lease := range k.leases {
		c.scheduleRenewal(lease)
	}
}

func (c *Client) renewDue(conn *connection) error {
	k, sent := &c.keeper, time.Now()
	var due []*Lease
	k.mutex.Lock()
	for lease := range k.leases { // Leases that are due soon come along, so that those with the same TTL fall into step.
		if sent.Sub(lease.renewed) >= lease.ttl/6 {
			due = append(due, lease)
		}
	}
	// One lease can fail the call, as after a revoke, and must not cost the others theirs.  The map's order makes the half a random one.
	leases := due[:min(len(due), renewedMax)]
	if k.isRefused {
		leases = leases[:(len(leases)+1)/2]
	}
	numbers := make([]int64, len(leases))
	for i, lease := range leases { // Unlike the lease's number, a token is refused once somebody has released its lock.
		numbers[i] = cmp.Or(lease.Token, lease.number)
	}
	k.mutex.Unlock()
	var ended []int64
	err := conn.QueryRow(context.Background(),
		conn.qualify("SELECT array_agg(lease ORDER BY lease) FROM @paxos_keep_alive_many($1) WHERE remaining IS NULL"), numbers).Scan(&ended)
	if k.isRefused = err != nil || len(leases) < len(due); err != nil {
		return err
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	for i, lease := range leases {
		if _, hasEnded := slices.BinarySearch(ended, numbers[i]); hasEnded || !lease.isHeld() {
			lease.lose()
			delete(k.leases, lease)
		} else {
			lease.renewed = sent
			lease.alarm.Reset(time.Until(lease.deadline()))
		}
	}
	return nil
}
