// The checks at the end of a run in physical mode, when the clients have stopped.

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5"
)

// readAllLists adds a last read of every list to the history, so that the judge sees each lost or unexpected append.
func (c *cluster) readAllLists(conn *pgx.Conn) error {
	called := c.history.now()
	lists := map[string][]int{}
	for _, t := range c.history.transactions {
		for name := range t.appends {
			lists[name] = nil
		}
	}
	for table := range listTables {
		var name string
		var items []int
		found, _ := conn.Query(c.ctx, fmt.Sprintf("SELECT name, items FROM lists_%d", table))
		if _, err := pgx.ForEachRow(found, []any{&name, &items}, func() error { lists[name] = slices.Clone(items); return nil }); err != nil {
			return err
		}
	}
	for name, items := range lists {
		c.history.addTransaction(&transaction{called: called, returned: c.history.now(), reads: map[string][]int{name: items}})
	}
	return nil
}

// readAllKeys does the same for the keys.
func (c *cluster) readAllKeys(conn *pgx.Conn) error {
	names := map[string]bool{}
	for _, operation := range c.history.operations {
		names[operation.Input.(request).register] = true
	}
	reader := &client{history: c.history, id: int(clients.Add(1)), conn: conn, known: names}
	for name := range names {
		if err := reader.operate(c.ctx, keys{}, name, read); err != nil {
			return fmt.Errorf("could not read %q: %w", name, err)
		}
	}
	return nil
}

func (c *cluster) readEverything() error {
	n := aStandby(c)
	return errors.Join(n.session(c.ctx, "app", "app", c.readAllLists), n.session(c.ctx, "app", "postgres", c.readAllKeys))
}

// A history with fewer than this many results for each fault would prove little.
const leastPerFault = 5

func (c *cluster) judgeTransactions(faultCount int) (string, error) {
	committed, err := judgeLists(c.history.transactions, true)
	writes := len(c.history.writesSince(0))
	if err == nil && writes < leastPerFault*faultCount {
		err = fmt.Errorf("%d acknowledged writes are too few", writes)
	}
	return fmt.Sprintf("%d of %d committed, %d acknowledged writes", committed, len(c.history.transactions), writes), err
}

func (c *cluster) judgeKeys(faultCount int, page string) (string, error) {
	summary := fmt.Sprintf("%d operations, %d with an unknown outcome", len(c.history.operations), c.history.unknown)
	if len(c.history.operations)-c.history.unknown < leastPerFault*faultCount {
		return summary, errors.New("these are too few")
	}
	if verdict := judge(c.history.operations, page); verdict != "" {
		return summary, errors.New(verdict)
	}
	return summary, nil
}

// ---------------------------------------------------------------- the copies

// A standby has no contents for unlogged relations. Depending on its version, amcheck says so when it skips one.
var unloggedNotice = regexp.MustCompile(`(?m)^NOTICE:  cannot verify unlogged \w+ "\w+" during recovery, skipping\n`)

// checkStructures runs pg_amcheck on every database of every node. A standby cannot take the locks for --parent-check.
func (c *cluster) checkStructures() error {
	amcheck := func(n *node, options ...string) error {
		command := n.clientCommand("pg_amcheck", append(options, "--all", "--exclude-database=template0", "--heapallindexed")...)
		// A database without the extension is skipped with only a warning.
		if output, err := command.CombinedOutput(); err != nil || len(unloggedNotice.ReplaceAll(output, nil)) > 0 {
			return fmt.Errorf("on %v: %v: %s", n, err, output)
		}
		return nil
	}
	problems := []error{amcheck(c.primary, "--install-missing", "--parent-check")}
	// A standby takes a transaction that a failover has ended for a running one, until a checkpoint shows that no older one is prepared.
	// Meanwhile, amcheck reports its row versions as broken HOT chains.
	problems = append(problems, c.primary.administer(c.ctx, "postgres", "CHECKPOINT"))
	c.awaitStreaming()
	for _, n := range c.followers() {
		problems = append(problems, amcheck(n))
	}
	return errors.Join(problems...)
}

// digests returns a hash of each table of a database, except the system's.
func (n *node) digests(ctx context.Context, database string) (map[string]string, error) {
	digests := map[string]string{}
	return digests, n.session(ctx, "postgres", database, func(conn *pgx.Conn) error {
		found, _ := conn.Query(ctx, "SELECT relid::regclass::text FROM pg_stat_user_tables JOIN pg_class ON oid = relid WHERE relpersistence = 'p'")
		tables, err := pgx.CollectRows(found, pgx.RowTo[string])
		for _, table := range tables {
			var digest string
			query := "SELECT count(*) || ' rows, ' || md5(coalesce(string_agg(t::text, ',' ORDER BY t::text), '')) FROM " + table + " AS t"
			err = errors.Join(err, conn.QueryRow(ctx, query).Scan(&digest))
			digests[table] = digest
		}
		return err
	})
}

// compareDatabase returns the number of tables that it has compared. The extension's own work goes on without clients, so a
// table of its database is left out if it changes on the primary during the comparison.
func (c *cluster) compareDatabase(database string) (int, error) {
	expected, err := c.primary.digests(c.ctx, database)
	// Apply commits asynchronously, and the standbys get only the WAL that has been flushed.
	problems := []error{err, c.primary.session(c.ctx, "postgres", database, func(conn *pgx.Conn) error {
		_, err := conn.Exec(c.ctx, "SELECT pg_logical_emit_message(true, 'flush', '')")
		return err
	})}
	c.awaitStreaming()
	copies := map[*node]map[string]string{}
	for _, n := range append(c.followers(), c.primary) {
		copies[n], err = n.digests(c.ctx, database)
		problems = append(problems, err)
	}
	compared := 0
	for _, table := range slices.Sorted(maps.Keys(expected)) {
		if database == "postgres" && copies[c.primary][table] != expected[table] {
			continue
		}
		compared++
		for n, digests := range copies {
			if digests[table] != expected[table] || len(digests) != len(expected) {
				problems = append(problems, fmt.Errorf("%s is %q among %d tables on %v, but %q among %d on the primary",
					table, digests[table], len(digests), n, expected[table], len(expected)))
			}
		}
	}
	if compared <= listTables {
		problems = append(problems, fmt.Errorf("only %d tables of database %s could be compared", compared, database))
	}
	return compared, errors.Join(problems...)
}

func (c *cluster) compareTables() (string, error) {
	application, err := c.compareDatabase("app")
	extension, otherErr := c.compareDatabase("postgres")
	return fmt.Sprintf("%d of the application, %d of the extension", application, extension), errors.Join(err, otherErr)
}

// checkSummaries requires the WAL summarizer of every member to get through the WAL that the primary has now.
func (c *cluster) checkSummaries() (string, error) {
	var version, files int
	if err := c.primary.ask(c.ctx, "SELECT current_setting('server_version_num')::int", &version); err != nil || version < 170000 {
		return "only from PostgreSQL 17 on", err
	}
	_, state, err := c.findPrimary(c.nodes)
	if err != nil {
		return "", err
	}
	// A summary ends at a checkpoint.
	c.onPrimary("CHECKPOINT")
	query := fmt.Sprintf("SELECT count(*), coalesce(max(end_lsn) - '0/0' >= %d, false) FROM pg_available_wal_summaries()", state.position)
	for _, n := range c.members() {
		count, isCurrent := 0, false
		if !c.watch(failoverPatience, func() bool { err = n.ask(c.ctx, query, &count, &isCurrent); return isCurrent }) {
			return "", errors.Join(fmt.Errorf("the %d summaries of %v end before %v", count, n, lsn(state.position)), err)
		}
		files += count
	}
	return fmt.Sprintf("%d files", files), nil
}
