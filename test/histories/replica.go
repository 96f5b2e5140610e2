// The clients of the replica, a member that does not vote. It stays connected to a primary that is cut off from the voters, and to a
// winner whose term is not established. Even so, it must never show a row that the cluster later lacks. Its queries also set hint bits,
// which the comparison of the files checks.

package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

const listsRead = "lists read"

// replicaReads belongs to one client while the load runs.
type replicaReads struct {
	activity
	latest map[string][]int // the longest read of each list
}

func isPrefix(prefix, items []int) bool {
	return len(prefix) <= len(items) && slices.Equal(prefix, items[:len(prefix)])
}

// readLists adds the lists that one table has under these names.
func readLists(ctx context.Context, conn *pgx.Conn, table int, names []string, lists map[string][]int) error {
	var name string
	var items []int
	found, _ := conn.Query(ctx, fmt.Sprintf("SELECT name, items FROM lists_%d WHERE name = ANY ($1)", table), names)
	_, err := pgx.ForEachRow(found, []any{&name, &items}, func() error { lists[name] = slices.Clone(items); return nil })
	return err
}

// readReplica includes the previous generation, whose last appends may be the ones that a failover loses.
func (c *cluster) readReplica(ctx context.Context, conn *pgx.Conn) error {
	reads, table, age, lists := &c.replicaReads, rand.IntN(listTables), c.age(), map[string][]int{}
	err := readLists(ctx, conn, table, []string{listName(age-1, table), listName(age, table)}, lists)
	for name, items := range lists {
		reads.count(listsRead)
		// A read may be stale, for example after a restart.
		if earlier := reads.latest[name]; !isPrefix(items, earlier) {
			if !isPrefix(earlier, items) {
				c.violate(&reads.activity, "the replica has shown %s as %v and then as %v", name, earlier, items)
			}
			reads.latest[name] = items
		}
	}
	return err
}

func (c *cluster) startReplicaReads(until context.Context, all *sync.WaitGroup) {
	if c.replicaReads.latest == nil {
		c.replicaReads.latest = map[string][]int{}
	}
	// The other tables can be locked for a while, so they have a client of their own.
	all.Go(func() { c.keepRunning(until, 150*time.Millisecond, c.replica.localConninfo, c.readReplica) })
	all.Go(func() { c.churn(until, standbyTasks, 600*time.Millisecond, c.replica.localConninfo) })
}

// checkReplicaReads compares what the replica has shown with the primary's final lists.
func (c *cluster) checkReplicaReads(conn *pgx.Conn) error {
	reads, final := &c.replicaReads, map[string][]int{}
	for table := range listTables {
		if err := readLists(c.ctx, conn, table, slices.Collect(maps.Keys(reads.latest)), final); err != nil {
			return err
		}
	}
	for name, items := range reads.latest {
		if !isPrefix(items, final[name]) {
			c.violate(&reads.activity, "the replica has shown %s as %v, but the cluster has %v", name, items, final[name])
		}
	}
	return nil
}
