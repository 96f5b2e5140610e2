// Fresh reads. Each node has a client that increments two counters through the relay, a row and a key, and one that reads them on
// that node itself. A read is stale if it returns less than any client had been told before the read began.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

const readsPerWrite = 12

var counterSchema = []string{"CREATE TABLE counter (n bigint NOT NULL)", "INSERT INTO counter VALUES (0)"}

var counters = [...]struct{ database, write, read string }{
	{"app", "UPDATE counter SET n = n + 1 RETURNING n", "SELECT n FROM counter"},
	{"postgres", "SELECT paxos_increment('counter')", "SELECT coalesce(paxos_get('counter'), '0')::bigint"},
}

type freshReads struct {
	acknowledged [len(counters)]atomic.Int64
	onStandbys   atomic.Int64
	failed       atomic.Int64
	mutex        sync.Mutex
	stale        []error
}

// ask connects if necessary, and gives up its connection after any error.
func ask(ctx context.Context, conn **pgx.Conn, conninfo, query string, results ...any) (err error) {
	ctx, cancel := context.WithTimeout(ctx, clientPatience)
	defer cancel()
	if *conn == nil {
		if *conn, err = pgx.Connect(ctx, conninfo); err != nil {
			return err
		}
	}
	if err = (*conn).QueryRow(ctx, query).Scan(results...); err != nil {
		_ = (*conn).Close(ctx)
		*conn = nil
	}
	return err
}

func raise(maximum *atomic.Int64, value int64) {
	for old := maximum.Load(); value > old && !maximum.CompareAndSwap(old, value); {
		old = maximum.Load()
	}
}

// A node that is cut off must go on reading while its own writer waits, so the two have a loop each.
func (c *cluster) useCounter(ctx context.Context, all *sync.WaitGroup, n *node, which int) {
	counter, fresh := counters[which], &c.fresh
	loop := func(step func(conn **pgx.Conn) error, mean time.Duration) {
		var conn *pgx.Conn
		for ; ctx.Err() == nil; sleep(ctx, rand.N(2*mean)) {
			if step(&conn) != nil {
				sleep(ctx, pollInterval)
			}
		}
		if conn != nil {
			_ = conn.Close(c.ctx)
		}
	}
	interval := 2 * loadInterval * time.Duration(len(c.nodes))
	written := make(chan struct{}, 1)
	all.Go(func() {
		loop(func(conn **pgx.Conn) error {
			var value int64
			err := ask(c.ctx, conn, n.conninfo("app", counter.database), counter.write, &value)
			raise(&fresh.acknowledged[which], value)
			select {
			case written <- struct{}{}:
			default:
			}
			return err
		}, interval)
	})
	all.Go(func() {
		loop(func(conn **pgx.Conn) error {
			// A read is most likely to be stale right after a write.
			select {
			case <-written:
			case <-time.After(interval):
			}
			for range readsPerWrite {
				if err := c.readCounter(conn, n, which); err != nil {
					return err
				}
			}
			return nil
		}, time.Microsecond)
	})
}

func (c *cluster) readCounter(conn **pgx.Conn, n *node, which int) error {
	var value int64
	var isStandby bool
	floor := c.fresh.acknowledged[which].Load()
	conninfo := n.conninfo("app", counters[which].database) + " options=--paxoskv.standby_reads=fresh"
	if err := ask(c.ctx, conn, conninfo, "SELECT ("+counters[which].read+"), pg_is_in_recovery()", &value, &isStandby); err != nil {
		c.fresh.failed.Add(1)
		return err
	}
	if isStandby {
		c.fresh.onStandbys.Add(1)
	}
	if value < floor {
		c.fresh.mutex.Lock()
		defer c.fresh.mutex.Unlock()
		c.fresh.stale = append(c.fresh.stale, fmt.Errorf("%q on %v has returned %d after %d", counters[which].read, n, value, floor))
	}
	return nil
}

func (f *freshReads) judge() (string, error) {
	detail := fmt.Sprintf("%d on standbys, %d stale, %d failed", f.onStandbys.Load(), len(f.stale), f.failed.Load())
	if f.onStandbys.Load() == 0 || f.acknowledged[0].Load() == 0 || f.acknowledged[1].Load() == 0 {
		return detail, errors.New("the counters were not both written and read")
	}
	return detail, errors.Join(f.stale[:min(len(f.stale), 5)]...)
}
