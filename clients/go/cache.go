package paxoskv

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"
)

// Cache is a copy of keys as of one revision.
type Cache struct {
	client    *Client
	partition string
	prefixes  []string
	running   context.Context
	end       context.CancelCauseFunc

	mutex     sync.RWMutex // protects the following
	keys      map[string]string
	revision  int64
	confirmed time.Time
	changed   chan struct{}                    // is closed and replaced at each consistent point
	unread    map[*map[string]*string]struct{} // what each reader of Changes has not been told yet
}

// Cache returns a copy of the partition's keys with these prefixes, as soon as it is complete.
// The context limits only that wait.
func (c *Client) Cache(ctx context.Context, partition string, prefixes ...string) (*Cache, error) {
	cache := &Cache{client: c, partition: partition, prefixes: slices.Clone(prefixes), keys: map[string]string{},
		changed: make(chan struct{}), unread: map[*map[string]*string]struct{}{}}
	cache.running, cache.end = context.WithCancelCause(c.open)
	go cache.run()
	if err := cache.WaitFor(ctx, 1); err != nil {
		cache.Close()
		return nil, err
	}
	return cache, nil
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
	c.mutex.RLock()
	defer c.mutex.RUnlock()
	return maps.Clone(c.keys)
}

// Revision returns the revision of the copy.
func (c *Cache) Revision() int64 {
	revision, _ := c.state()
	return revision
}

// Current returns whether a node with a majority has recently confirmed the copy.  It reads the clock, so it is right even after a pause.
func (c *Cache) Current() bool {
	c.mutex.RLock()
	defer c.mutex.RUnlock()
	return c.Err() == nil && time.Since(c.confirmed) < 2*c.client.options.NodeTimeout
}

// WaitFor waits until the copy has that revision.
func (c *Cache) WaitFor(ctx context.Context, revision int64) error {
	ctx, cancel := context.WithTimeout(ctx, c.client.options.Timeout)
	defer cancel()
	for reached, changed := c.state(); reached < revision; reached, changed = c.state() {
		select {
		case <-changed:
		case <-c.running.Done():
			return c.Err()
		case <-ctx.Done():
			return fmt.Errorf("%w: the cache has not reached revision %d: %w", ErrUnavailable, revision, ctx.Err())
		}
	}
	return nil
}

// Sync waits until the copy has all writes that have been acknowledged.
func (c *Cache) Sync(ctx context.Context) error {
	revision := c.Revision()
	err := c.watch(revision, func() {}).follow(ctx, true, func(changes Changes, _ time.Time) bool {
		if changes.Reset {
			revision = changes.Revision
		} else if len(changes.Events) > 0 {
			revision = changes.Events[len(changes.Events)-1].Revision
		}
		return true
	})
	if err != nil {
		return err
	}
	return c.WaitFor(ctx, revision)
}

// Changes yields all keys, and then those that have changed since, with nil for a deleted one, until the context or the cache ends.
func (c *Cache) Changes(ctx context.Context) iter.Seq[map[string]*string] {
	return func(yield func(map[string]*string) bool) {
		unread := map[string]*string{}
		c.mutex.Lock()
		for key, value := range c.keys {
			unread[key] = &value
		}
		c.unread[&unread] = struct{}{}
		c.mutex.Unlock()
		defer func() {
			c.mutex.Lock()
			defer c.mutex.Unlock()
			delete(c.unread, &unread)
		}()
		for isFirst := true; ctx.Err() == nil && c.Err() == nil; isFirst = false {
			c.mutex.Lock()
			news, changed := unread, c.changed
			unread = map[string]*string{}
			c.mutex.Unlock()
			if (isFirst || len(news) > 0) && !yield(news) {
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

// Snapshots yields a snapshot now and after each change, until the context or the cache ends.  A slow reader skips to the latest.
func (c *Cache) Snapshots(ctx context.Context) iter.Seq[map[string]string] {
	return func(yield func(map[string]string) bool) {
		for range c.Changes(ctx) {
			if !yield(c.Snapshot()) {
				return
			}
		}
	}
}

// Err returns why the cache has ended, or nil if it has not.
func (c *Cache) Err() error { return context.Cause(c.running) }

// Close ends the watch.
func (c *Cache) Close() { c.end(nil) }

func (c *Cache) state() (int64, <-chan struct{}) {
	c.mutex.RLock()
	defer c.mutex.RUnlock()
	return c.revision, c.changed
}

func (c *Cache) watch(after int64, interrupted func()) *watch {
	return &watch{client: c.client, after: after, partition: c.partition, prefixes: c.prefixes, interrupted: interrupted}
}

func (c *Cache) run() {
	err := c.watch(0, func() {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		c.confirmed = time.Time{}
	}).follow(c.running, false, c.apply)
	if c.Revision() > 0 && !errors.Is(err, ErrUnavailable) {
		c.client.options.Logger.Warn("paxoskv: a cache has ended", "error", err)
	}
	c.end(err)
}

func (c *Cache) apply(changes Changes, confirmed time.Time) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	set := func(key string, value *string) {
		if delete(c.keys, key); value != nil {
			c.keys[key] = *value
		}
		for unread := range c.unread {
			(*unread)[key] = value
		}
	}
	if changes.Reset {
		for key := range c.keys {
			set(key, nil)
		}
	}
	for _, event := range changes.Events {
		if value := event.Value; event.Kind == "put" {
			set(event.Key, &value)
		} else {
			set(event.Key, nil)
		}
	}
	if c.revision = changes.Revision; !confirmed.IsZero() {
		c.confirmed = confirmed
	}
	close(c.changed)
	c.changed = make(chan struct{})
	return true
}
