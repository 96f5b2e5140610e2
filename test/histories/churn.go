// The clients that create, rewrite and remove files, and that read on the standbys. Their errors are ignored, because
// only the equality of the copies is checked for their tables. A tally shows that each of their tasks does succeed.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

var churnSchema = []string{
	"CREATE TABLE filler (id bigserial PRIMARY KEY, body text) TABLESPACE space",
	"ALTER TABLE filler ALTER body SET STORAGE EXTERNAL",
	"CREATE TABLE ledger AS SELECT id, 0 AS amount, repeat('l', 200) AS body FROM generate_series(1, 300) AS id",
	"CREATE UNLOGGED TABLE cache (id int PRIMARY KEY)",
}

// A task is a series of statements, one on each line. A line with several statements is one transaction.
var (
	writeTasks = []string{
		"INSERT INTO filler (body) SELECT repeat('x', 1000) FROM generate_series(1, 200)",
		"INSERT INTO filler (body) SELECT repeat('y', 5000) FROM generate_series(1, 40)",
		"UPDATE filler SET body = reverse(body) WHERE id % 16 = 0",
		"DELETE FROM filler WHERE id % 3 = 0",
		"VACUUM filler",
		"TRUNCATE filler",
		"DROP TABLE IF EXISTS scratch; CREATE TABLE scratch AS SELECT * FROM filler LIMIT 50; CREATE INDEX ON scratch (id)",
		"DROP TABLE IF EXISTS scratch; CREATE TABLE scratch TABLESPACE space AS SELECT * FROM filler LIMIT 50",
		"INSERT INTO cache SELECT generate_series(1, 100) ON CONFLICT DO NOTHING",
	}
	maintenanceTasks = []string{
		"VACUUM FULL filler",
		"VACUUM FULL lists_0",
		// This catalog's file is named in pg_filenode.map.
		"VACUUM FULL pg_class",
		"VACUUM (FREEZE, ANALYZE) lists_1, ledger",
		"REINDEX TABLE lists_1",
		"REINDEX INDEX CONCURRENTLY lists_2_pkey",
		"CLUSTER filler USING filler_pkey",
		"DROP DATABASE IF EXISTS spare\nCREATE DATABASE spare STRATEGY wal_log",
		"DROP DATABASE IF EXISTS spare\nCREATE DATABASE spare STRATEGY file_copy TABLESPACE space",
		"DROP DATABASE IF EXISTS spare",
		"ALTER TABLE filler SET TABLESPACE space\nDROP TABLESPACE IF EXISTS extra\n" +
			"CREATE TABLESPACE extra LOCATION '" + extraTablespace + "'\nALTER TABLE filler SET TABLESPACE extra",
		"ALTER TABLE filler SET TABLESPACE pg_default\nDROP TABLESPACE IF EXISTS extra",
	}
	// Such a transaction's pages reach the disks before its outcome is known, and a failover may still change that.
	longTasks = []string{
		"BEGIN\nUPDATE ledger SET amount = amount + 1 WHERE id % 7 = 0\nCHECKPOINT\nSELECT pg_sleep(random())\nCOMMIT",
		"BEGIN\nDELETE FROM ledger\nCHECKPOINT\nSELECT pg_sleep(random())\nROLLBACK",
	}
	// These set hint bits, which a standby does not log. The division fails on a primary.
	standbyTasks = []string{
		"SELECT count(*) / pg_is_in_recovery()::int FROM ledger",
		"SELECT count(*) / pg_is_in_recovery()::int FROM filler",
		"SELECT count(*) / pg_is_in_recovery()::int FROM decisions",
		"SELECT count(*) / pg_is_in_recovery()::int FROM (TABLE lists_0 UNION ALL TABLE lists_1) AS lists",
	}
)

type taskRecord struct {
	attempts, successes int
	lastError           error
}

// tally counts the tasks that have reached a server.
type tally struct {
	lock    sync.Mutex
	records map[string]taskRecord
}

func (t *tally) add(task string, err error) {
	t.lock.Lock()
	defer t.lock.Unlock()
	record := t.records[task]
	record.attempts++
	if record.lastError = err; err == nil {
		record.successes++
	}
	t.records[task] = record
}

// judge requires a success of each task that has been tried too often for the faults to explain its failures.
func (t *tally) judge() (string, error) {
	const enoughAttempts = 20
	var problems []error
	kinds, successes := 0, 0
	for task, record := range t.records {
		kinds, successes = kinds+min(record.successes, 1), successes+record.successes
		if record.successes == 0 && record.attempts >= enoughAttempts {
			problems = append(problems, fmt.Errorf("%q has failed %d times: %w", task, record.attempts, record.lastError))
		}
	}
	all := len(writeTasks) + len(maintenanceTasks) + len(longTasks) + len(standbyTasks)
	return fmt.Sprintf("%d tasks, of %d kinds out of %d", successes, kinds, all), errors.Join(problems...)
}

func runTask(ctx context.Context, conn *pgx.Conn, task string) error {
	for statement := range strings.Lines(task) {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// keepRunning runs steps until the context ends, each after a random pause up to the limit. A connection serves several of them,
// but none after an error.
func (c *cluster) keepRunning(until context.Context, pause time.Duration, conninfo func() string, step func(context.Context, *pgx.Conn) error) {
	var conn *pgx.Conn
	for sleep(until, rand.N(pause)); until.Err() == nil; sleep(until, rand.N(pause)) {
		ctx, cancel := context.WithTimeout(c.ctx, clientPatience)
		var err error
		if conn == nil {
			conn, err = pgx.Connect(ctx, conninfo())
		}
		if err == nil {
			err = step(ctx, conn)
		}
		if conn != nil && (err != nil || rand.IntN(8) == 0) {
			_ = conn.Close(ctx)
			conn = nil
		}
		cancel()
	}
	if conn != nil {
		_ = conn.Close(c.ctx)
	}
}

func (c *cluster) churn(until context.Context, tasks []string, pause time.Duration, conninfo func() string) {
	c.keepRunning(until, pause, conninfo, func(ctx context.Context, conn *pgx.Conn) error {
		task := tasks[rand.IntN(len(tasks))]
		err := runTask(ctx, conn, task)
		c.tally.add(task, err)
		return err
	})
}

// anyConninfo reaches the primary through a random voter.
func (c *cluster) anyConninfo() string {
	return c.nodes[rand.IntN(len(c.nodes))].conninfo("app", "app")
}

func (c *cluster) startChurn(until context.Context, all *sync.WaitGroup) {
	var hosts []string
	for _, n := range c.nodes {
		hosts = append(hosts, n.address())
	}
	// The last value of a keyword counts. A superuser's session is not relayed, so it has to find the primary.
	direct := func(options string) func() string {
		return func() string {
			first := rand.IntN(len(hosts))
			return fmt.Sprintf("%s host=%s,%s connect_timeout=1 %s", c.anyConninfo(), hosts[first], strings.Join(hosts, ","), options)
		}
	}
	all.Go(func() { c.churn(until, writeTasks, time.Second, c.anyConninfo) })
	all.Go(func() { c.churn(until, longTasks, 8*time.Second, c.anyConninfo) })
	all.Go(func() {
		c.churn(until, maintenanceTasks, 2*time.Second, direct("user=postgres target_session_attrs=primary"))
	})
	all.Go(func() {
		c.churn(until, standbyTasks, 300*time.Millisecond, direct("paxoskv.relay=off target_session_attrs=standby"))
	})
}
