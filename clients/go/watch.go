package paxoskv

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

// The consistency is explicit, because the role's default may allow a stale node.
const watchStream = `SELECT kind, key, value, revision, seen, consistent
	FROM @paxos_watch_stream(nullif($1::bigint, 0), $2, $3, $4, 'linearizable')`

var errStopped = errors.New("the watch was stopped")

// Event is the change of one key.
type Event struct {
	Kind     string // "put" or "delete"
	Key      string
	Value    string // for a delete, the value that the key had
	Revision int64
}

// Changes is what has happened through a revision, from which a later watch can resume.
type Changes struct {
	Revision int64
	Reset    bool // if true, the events are all keys that exist
	Events   []Event
}

// Watch yields the changes after a revision, or for 0, all keys and then their changes.  Its last item is the error that has ended it.
func (c *Client) Watch(ctx context.Context, after int64, partition string, prefixes ...string) iter.Seq2[Changes, error] {
	return func(yield func(Changes, error) bool) {
		w := &watch{client: c, after: after, partition: partition, prefixes: slices.Clone(prefixes), interrupted: func() {}}
		err := w.follow(ctx, false, func(changes Changes, _ time.Time) bool {
			return !changes.Reset && len(changes.Events) == 0 || yield(changes, nil)
		})
		if err != errStopped {
			yield(Changes{}, err)
		}
	}
}

type watch struct {
	client      *Client
	after       int64
	partition   string
	prefixes    []string
	interrupted func()
	failed      *connection
	sent        time.Time // when the last statement was
	hasSlot     bool
}

// receiver gets each consistent point, even without events, and the time at which it was current, or zero.  It returns false to stop.
type receiver func(Changes, time.Time) bool

// follow has a deadline only for the first consistent point.
func (w *watch) follow(ctx context.Context, once bool, receive receiver) error {
	c, deadline := w.client, time.Now().Add(w.client.options.Timeout)
	var polled time.Time
	isConfirmed := func() bool { return time.Since(polled) < c.options.NodeTimeout/2 } // recently enough to outlast a stream
	pass := func(changes Changes, confirmed time.Time) bool {
		w.after, deadline = changes.Revision, never
		return receive(changes, confirmed)
	}
	maxWait, end := time.Duration(0), func() {}
	defer func() {
		if end(); w.hasSlot {
			c.freeSlot()
		}
	}()
	for {
		// Polls and streams alternate.  A stream's rows may have waited in a buffer, so only a poll shows that the watch has caught up.
		wait, wasConfirmed := time.Duration(0), isConfirmed()
		if wasConfirmed {
			// A watch that may wait on the server keeps its slot, so that other calls cannot delay its next statement.
			if maxWait == 0 {
				maxWait, end = c.beginWait()
				w.hasSlot = maxWait > 0 && c.takeSlot(ctx, never) == nil
			}
			wait = maxWait
		}
		mayResume, err := func() (bool, error) {
			if wait > 0 {
				return w.stream(ctx, plan{deadline: deadline}, wait, pass)
			}
			return w.poll(ctx, plan{deadline: deadline}, pass)
		}()
		if err != nil {
			polled = time.Time{}
			w.interrupted()
		} else if wait == 0 {
			polled = w.sent
		}
		switch {
		case err == errStopped || err == nil && once:
			return err
		case ctx.Err() != nil || c.open.Err() != nil:
			return errors.Join(ErrUnavailable, cmp.Or(ctx.Err(), c.open.Err()))
		case hasState(err, "22023") && w.after != 0:
			w.after = 0 // This cluster has not reached our revision.
		case err != nil && !mayResume:
			return err
		}
		if wasConfirmed && isConfirmed() || err != nil {
			c.awaitPoll(ctx)
		}
	}
}

// poll gives its connection back before a slow reader can hold it up.
func (w *watch) poll(ctx context.Context, p plan, receive receiver) (mayResume bool, err error) {
	var answer []Changes
	if mayResume, err = w.stream(ctx, p, 0, func(changes Changes, _ time.Time) bool { answer = append(answer, changes); return true }); err != nil {
		return mayResume, err
	}
	for i, changes := range answer {
		var confirmed time.Time
		if i == len(answer)-1 {
			confirmed = w.sent
		}
		if !receive(changes, confirmed) {
			return false, errStopped
		}
	}
	return false, nil
}

func (w *watch) stream(ctx context.Context, p plan, wait time.Duration, receive receiver) (mayResume bool, err error) {
	c := w.client
	if !w.hasSlot {
		if err := c.takeSlot(ctx, p.deadline); err != nil {
			return false, err
		}
		defer c.freeSlot()
	}
	var rows pgx.Rows
	p.wait, p.avoid = c.options.NodeTimeout, w.failed
	begin := "BEGIN ISOLATION LEVEL READ COMMITTED"
	if wait > 0 { // The timeout ends the stream, without an error.
		begin += "; SET LOCAL statement_timeout = '" + interval(wait) + "'"
	}
	conn, err := c.retry(ctx, p, func(conn *connection) error {
		if w.sent = time.Now(); wait > 0 || !conn.isReadCommitted {
			if _, err := conn.Exec(ctx, begin); err != nil {
				return err
			}
		}
		if rows, _ = conn.Query(ctx, conn.qualify(watchStream), w.after, w.prefixes, interval(wait), w.partition); !rows.Next() {
			return cmp.Or(rows.Err(), errSilence)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	isComplete := false
	defer func() {
		if !isComplete {
			conn.setDeadline(time.Now()) // Otherwise Close would read to the end of the stream.
		}
		rows.Close()
		c.giveBack(conn, !isComplete)
	}()
	if err = w.read(ctx, conn, rows, receive); err == nil && (wait > 0 || !conn.isReadCommitted) {
		_, err = conn.Exec(ctx, "COMMIT")
	}
	if w.failed, isComplete = conn, err == nil; isComplete {
		w.failed = nil
	}
	return conn.isOfNode(err) || hasState(err, passing...), err
}

// read begins with the current row.
func (w *watch) read(ctx context.Context, conn *connection, rows pgx.Rows, receive receiver) error {
	var changes Changes
	for {
		conn.setDeadline(time.Now().Add(2 * w.client.options.NodeTimeout))
		var kind string
		var key, value *string
		var revision, seen *int64
		var isConsistent *bool
		if err := cmp.Or(ctx.Err(), rows.Scan(&kind, &key, &value, &revision, &seen, &isConsistent)); err != nil {
			return err
		}
		if kind == "clear" {
			changes = Changes{Reset: true}
		} else if kind != "idle" {
			changes.Events = append(changes.Events, Event{kind, *key, *value, *revision})
		}
		if isConsistent != nil && *isConsistent {
			if changes.Revision = *seen; !receive(changes, time.Time{}) {
				return errStopped
			}
			changes = Changes{}
		}
		if !rows.Next() {
			return rows.Err()
		}
	}
}
