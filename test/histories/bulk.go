// Bulk loads into a table that has just been truncated. COPY extends a file by pages that no WAL record names, where the visibility map
// may once have had bits. If one of those survives, an index-only scan returns rows that a sequential scan does not.

package main

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	loadAfterTruncate = "loads after TRUNCATE"
	loadAfterVacuum   = "loads after a truncation by VACUUM"
	loadRolledBack    = "loads rolled back"
	scansCompared     = "scans compared"
)

// The low fill factor gives many pages for little WAL.
var bulkSchema = []string{"CREATE TABLE bulk (id int NOT NULL) WITH (fillfactor = 10, autovacuum_enabled = off)", "CREATE INDEX ON bulk (id)"}

// emptyByVacuum first marks the empty pages as all-visible. A prepared transaction may keep the deleted rows, but not those that were
// rolled back.
func emptyByVacuum(ctx context.Context, conn *pgx.Conn) (hasShrunk bool, err error) {
	var before int64
	if err = conn.QueryRow(ctx, "SELECT pg_relation_size('bulk')").Scan(&before); err == nil {
		err = runTask(ctx, conn, "DELETE FROM bulk\nVACUUM (TRUNCATE off) bulk\nVACUUM bulk")
	}
	if err == nil {
		err = conn.QueryRow(ctx, "SELECT pg_relation_size('bulk') < $1", before).Scan(&hasShrunk)
	}
	return hasShrunk, err
}

func (c *cluster) loadBulk(ctx context.Context, conn *pgx.Conn) error {
	cases, opening, command, ending := []string{loadAfterTruncate}, "TRUNCATE bulk\nBEGIN", "COPY bulk FROM STDIN", "COMMIT"
	switch rand.IntN(4) {
	case 0:
		// This sets the bits of pages with rows, even while VACUUM is held back.
		opening, command = "BEGIN\nTRUNCATE bulk", command+" (FREEZE)"
	case 1, 2:
		hasShrunk, err := emptyByVacuum(ctx, conn)
		if err != nil {
			return err
		}
		if cases, opening = nil, "BEGIN"; hasShrunk {
			cases = []string{loadAfterVacuum}
		}
	}
	if rand.IntN(2) == 0 {
		cases, ending = append(cases, loadRolledBack), "ROLLBACK"
	}
	var data strings.Builder
	for id := range 200 + rand.IntN(600) {
		data.WriteString(strconv.Itoa(id) + "\n")
	}
	err := runTask(ctx, conn, opening)
	if err == nil {
		_, err = conn.PgConn().CopyFrom(ctx, strings.NewReader(data.String()), command)
	}
	if err == nil {
		err = runTask(ctx, conn, ending)
	}
	if err == nil {
		c.bulk.count(cases...)
	}
	return err
}

// compareScans reads the table in both ways with one snapshot. The queries differ, so that each keeps its own plan.
func (c *cluster) compareScans(ctx context.Context, conn *pgx.Conn) error {
	const query = "SELECT count(*) || ' rows with the sum ' || coalesce(sum(id), 0) FROM bulk"
	var byIndex, byTable string
	err := runTask(ctx, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off")
	if err == nil {
		err = conn.QueryRow(ctx, query+" WHERE id >= 0").Scan(&byIndex)
	}
	if err == nil {
		err = runTask(ctx, conn, "SET LOCAL enable_seqscan = on; SET LOCAL enable_indexscan = off; SET LOCAL enable_indexonlyscan = off")
	}
	if err == nil {
		err = conn.QueryRow(ctx, query).Scan(&byTable)
	}
	if err != nil {
		return err
	}
	if c.bulk.count(scansCompared); byIndex != byTable {
		c.violate(&c.bulk, "on %s, an index-only scan finds %s, and a sequential scan %s", conn.Config().Host, byIndex, byTable)
	}
	return runTask(ctx, conn, "COMMIT")
}

func (c *cluster) startBulk(until context.Context, all *sync.WaitGroup) {
	members := c.members()
	anyMember := func() string { return members[rand.IntN(len(members))].localConninfo() }
	all.Go(func() { c.keepRunning(until, 4*time.Second, c.anyConninfo, c.loadBulk) })
	all.Go(func() { c.keepRunning(until, time.Second, anyMember, c.compareScans) })
}

// compareAllScans covers the nodes that the load's client has missed. A superuser's session stays on its node. While an old
// transaction is prepared, a standby keeps the locks of those that a failover has ended (docs/known-issues.md), so its scans may have to wait
// for a later call.
func (c *cluster) compareAllScans(mayBeLocked bool) {
	for _, n := range c.members() {
		c.await("the scans of "+n.String(), failoverPatience, func() error {
			err := n.session(c.ctx, "postgres", "app", func(conn *pgx.Conn) error {
				if _, err := conn.Exec(c.ctx, "SET lock_timeout = '3s'"); err != nil {
					return err
				}
				return c.compareScans(c.ctx, conn)
			})
			if mayBeLocked && n != c.primary && sqlState(err) == "55P03" {
				c.note("the scans of %v wait for a lock", n)
				return nil
			}
			return err
		})
	}
}
