package paxoskv

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Cache is a copy of keys as of one revision.
type Cache struct {
	client    *Client
	partition string
	prefixes  []string
	seen      *int64 // belongs to the watching goroutine
	current   atomic.Bool
	running   context.Context
	end       context.CancelCauseFunc

	mutex   sync.RWMutex // protects the following
	keys    map[string]string
	changed chan struct{} // is closed and replaced by each change
}

// Cache returns a copy of the partition's keys with these prefixes, as soon as it is complete.
// The context limits only that wait.
func (c *Client) Cache(ctx context.Context, partition string, prefixes ...string) (*Cache, error) {
	ready := make(chan struct{})
	cache := &Cache{client: c, partition: partition, prefixes: append([]string{}, prefixes...), changed: ready}
	cache.running, cache.end = context.WithCancelCause(c.open)
	go cache.run()
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	defer cancel()
	select {
	case <-ready:
		return cache, nil
	case <-cache.running.Done():
		return nil, cache.Err()
	case <-ctx.Done():
		cache.Close()
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
}

// Get returns a key's value, and whether it exists.
func (c *Cache) Get(key string) (string, bool) {
	c.mutex.RLock()
	defer c.mutex.RUnlock()
	value, exists := c.keys[key]
	return value, exists
}

// Snapshot returns a copy of all keys.
func (c *Cache) Snapshot() map[string]string {
	keys, _ := c.snapshot()
	return keys
}

// Snapshots yields a snapshot now and after each change, until the context or the cache ends.
// A slow reader skips to the latest.
func (c *Cache) Snapshots(ctx context.Context) iter.Seq[map[string]string] {
	return func(yield func(map[string]string) bool) {
		for ctx.Err() == nil && c.Err() == nil {
			keys, changed := c.snapshot()
			if !yield(keys) {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			case <-c.running.Done():
			}
		}
	}
}

// Current is false while the watch is interrupted, and once it has ended.
func (c *Cache) Current() bool { return c.current.Load() }

// Err returns why the cache has ended, or nil if it has not.
func (c *Cache) Err() error { return context.Cause(c.running) }

// Close ends the watch.
func (c *Cache) Close() { c.end(nil) }

func (c *Cache) snapshot() (map[string]string, <-chan struct{}) {
	c.mutex.RLock()
	defer c.mutex.RUnlock()
	return maps.Clone(c.keys), c.changed
}

func (c *Cache) run() {
	for ok := true; ok; ok = sleep(c.running, 50*time.Millisecond) {
		err := c.client.retry(c.running, c.client.options.NodeTimeout, c.follow)
		if hasState(err, "22023") && c.seen != nil {
			c.seen = nil // This cluster has not reached our revision.
		} else if err != nil && c.Err() == nil {
			c.client.options.Logger.Warn("paxoskv: a cache has ended", "error", err)
			c.end(err)
		}
	}
}

func (c *Cache) follow(ctx context.Context, conn *connection) error {
	defer c.current.Store(false)
	heartbeat := c.client.options.NodeTimeout
	conn.alarm.Reset(2 * heartbeat)
	sql := "SELECT kind, revision, key, value, seen FROM paxos_watch_stream($1, $2, $3, $4)"
	rows, _ := conn.Query(ctx, sql, c.seen, c.prefixes, heartbeat, c.partition)
	defer rows.Close()
	isCleared, pending := false, map[string]*string{}
	for rows.Next() {
		conn.alarm.Reset(2 * heartbeat)
		var kind string
		var key, value *string
		var revision, seen *int64
		if err := rows.Scan(&kind, &revision, &key, &value, &seen); err != nil {
			return err
		}
		switch kind {
		case "clear":
			isCleared, pending, c.seen = true, map[string]*string{}, nil
		case "put":
			pending[*key] = value
		case "delete":
			pending[*key] = nil
		}
		// Any other row is in the middle of a listing or a revision.
		if seen != nil && (revision == nil || *seen >= *revision) {
			c.seen = seen
			c.current.Store(true)
			if isCleared || len(pending) > 0 {
				c.publish(isCleared, pending)
			}
			isCleared, pending = false, map[string]*string{}
		}
	}
	return rows.Err()
}

func (c *Cache) publish(isCleared bool, changes map[string]*string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if isCleared {
		c.keys = make(map[string]string, len(changes))
	}
	for key, value := range changes {
		if value == nil {
			delete(c.keys, key)
		} else {
			c.keys[key] = *value
		}
	}
	close(c.changed)
	c.changed = make(chan struct{})
}
