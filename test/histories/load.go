// The load on a cluster in physical mode. Each voter has one client for lists, in the application's database, and one for keys.
// The other clients have files of their own. The load is light except just before a fault.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// This is the mean time between two transactions on lists, and between two operations on keys, in the whole cluster.
	loadInterval = 40 * time.Millisecond
	// A list or a key is in use for this long, which is longer than a failover.
	physicalGeneration = 6 * time.Second
	// It exceeds paxoskv.commit_timeout, so that the server normally answers first.
	clientPatience = 12 * time.Second
)

var serverSchema = []string{
	"CREATE ROLE app LOGIN IN ROLE paxoskv_writer, pg_checkpoint",
	"CREATE TABLESPACE space OWNER app LOCATION '" + tablespace + "'",
	"CREATE DATABASE app OWNER app",
	// The comparison of files reads the catalogs of every database.
	"ALTER DATABASE template0 ALLOW_CONNECTIONS true",
	maskFunction,
	bulkyKeys,
}

func applicationSchema() []string {
	statements := append([]string{"SET ROLE app", specimenTable, decisionsTable, departuresTable}, churnSchema...)
	statements = slices.Concat(statements, counterSchema, bulkSchema)
	for table := range listTables {
		statements = append(statements, fmt.Sprintf("CREATE TABLE lists_%d (name text PRIMARY KEY, items int[] NOT NULL) TABLESPACE %s",
			table, []string{"pg_default", "space"}[table%2]))
	}
	return statements
}

// startLoad returns the function that stops the clients.
func (c *cluster) startLoad() (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var all sync.WaitGroup
	for _, n := range c.nodes {
		lists, registers := c.newClient(n, "app"), c.newClient(n, "postgres")
		all.Go(func() {
			c.repeat(ctx, lists, func(ctx context.Context) error { return c.appendToLists(ctx, lists, n) })
		})
		all.Go(func() { c.repeat(ctx, registers, func(ctx context.Context) error { return c.useKey(ctx, registers) }) })
		for which := range counters {
			c.useCounter(ctx, &all, n, which)
		}
	}
	c.startChurn(ctx, &all)
	c.startReplicaReads(ctx, &all)
	c.startBulk(ctx, &all)
	c.startDepartures(ctx, &all)
	all.Go(func() { c.keepRunning(ctx, 500*time.Millisecond, c.anyConninfo, c.manageTransactions) })
	return func() {
		cancel()
		all.Wait()
	}
}

func (c *cluster) newClient(n *node, database string) *client {
	return &client{history: c.history, id: int(clients.Add(1)), port: sqlPort, conninfo: n.conninfo("app", database),
		direct: database == "app", known: map[string]bool{}}
}

func (c *cluster) age() int { return int(time.Since(c.history.begun) / physicalGeneration) }

// repeat runs steps until the context ends. It lets the last one finish, so that its outcome is known.
func (c *cluster) repeat(until context.Context, user *client, step func(context.Context) error) {
	for until.Err() == nil {
		ctx, cancel := context.WithTimeout(c.ctx, clientPatience)
		err := user.connect(ctx)
		if err == nil {
			err = user.disturb(ctx)
		}
		if err == nil {
			err = step(ctx)
		}
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.note("a client (%s) has waited %v for an answer: %v", user.conninfo, clientPatience, err)
		}
		if user.conn != nil && !isReusable(user.conn, err) {
			_ = user.conn.Close(ctx)
		}
		cancel()
		pause := time.Now().Add(rand.N(2 * loadInterval * time.Duration(len(c.nodes))))
		for time.Now().Before(pause) && (err != nil || !c.hurry.Load()) {
			time.Sleep(min(time.Until(pause), 50*time.Millisecond))
		}
	}
}

// isReusable is false if a block is still open, and after a timeout: PostgreSQL can report that after ReadyForQuery, and each
// later answer would then be taken for the next statement's.
func isReusable(conn *pgx.Conn, err error) bool {
	return conn.PgConn().TxStatus() == 'I' && sqlState(err) != "57014"
}

func (c *cluster) appendToLists(ctx context.Context, user *client, n *node) error {
	// None of these levels may weaken a commit.
	if rand.IntN(10) == 0 {
		if _, err := user.conn.Exec(ctx, "SET synchronous_commit = "+[]string{"on", "off", "local"}[rand.IntN(3)]); err != nil {
			return err
		}
	}
	t, err := user.transact(ctx, c.age())
	if err == nil && len(t.appends) > 0 {
		n.lastWrite.Store(t.called)
	}
	return err
}

func (c *cluster) useKey(ctx context.Context, user *client) error {
	return user.operate(ctx, keys{}, fmt.Sprintf("key %d %d", c.age(), rand.IntN(registersNow)), kind(rand.IntN(3)))
}
