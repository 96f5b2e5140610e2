// The faults that last long, and that the cluster has to heal from or report. Each ends with a failover, which must work once the
// verdict is "healthy" again.

package main

import (
	"fmt"
	"os"
	"regexp"
	"time"
)

// onEach repeats the statements on each node until they have worked there, since a node may be restarting.
func (c *cluster) onEach(nodes []*node, statements ...string) {
	for _, n := range nodes {
		c.await(statements[0], failoverPatience, func() error { return n.administer(c.ctx, "postgres", statements...) })
	}
}

func (c *cluster) orderClone(n *node) {
	c.check(shell(`cd "$1"; touch paxoskv_replace.signal; chown --reference=. paxoskv_replace.signal; sync -f .`, n.outside(dataPath)))
}

func (c *cluster) awaitClone(n *node) {
	if !c.watch(recoveryPatience, func() bool { return n.log.has(clonedMessage) }) {
		c.fail(fmt.Errorf("%v has not cloned the primary, after %+v", n, n.attempts()))
	}
}

// outlastWAL keeps a standby down until the primary has changed if it can, and the others have given up the WAL that it needs.
func outlastWAL(c *cluster, victim *node) {
	others := c.rivals(victim)
	successor := c.primary
	if len(others) > 1 {
		successor = c.pick(without(others, c.primary))
	}
	c.stopOrKill(victim)
	c.onEach(others, "ALTER SYSTEM SET max_slot_wal_keep_size = '32MB'", "SELECT pg_reload_conf()")
	c.writeSegments(c.random.IntN(3))
	c.onEach([]*node{successor}, fmt.Sprintf("SELECT paxos_transfer_primary(%d)", successor.id))
	for range 6 {
		c.writeSegments(8)
		c.onEach(others, "CHECKPOINT")
	}
	c.onEach(others, "ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()")
	c.boundAttempts(func() {
		c.start(victim)
		c.awaitClone(victim)
	})
	c.proveHealth()
}

// breakArchive may also crash the primary, whose successor then has to archive the backlog.
func breakArchive(c *cluster, primary *node) {
	c.check(os.WriteFile(primary.inArchive("broken"), nil, 0o600))
	c.hurry.Store(false)
	c.writeSegments(1 + c.random.IntN(24))
	c.awaitProblem("archiv")
	if c.random.IntN(3) != 0 {
		kill(c, primary)
		c.writeSegments(2)
	}
	c.note("repairing the archive")
	c.check(os.Remove(primary.inArchive("broken")))
	c.proveHealth()
}

func (c *cluster) setHostRules(nodes []*node, rules string) {
	for _, n := range nodes {
		c.check(shell(`printf %s "$2" >"$1"; sync "$1"`, n.outside(dataPath)+"/pg_hba.conf", rules))
	}
	c.onEach(nodes, "SELECT pg_reload_conf()")
}

var relayRule = regexp.MustCompile(`(?m)^.*paxoskv_relay.*\n`)

// lockOutRelay changes one node or all of them. In the second case, a comparison of the files would show nothing.
func lockOutRelay(c *cluster, victim *node) {
	nodes := [][]*node{{victim}, c.nodes}[c.random.IntN(2)]
	c.note("removing the relay role from pg_hba.conf on %v", nodes)
	c.setHostRules(nodes, relayRule.ReplaceAllString(hostRules, ""))
	c.hurry.Store(false)
	c.awaitProblem("cannot log in")
	c.sleep(c.upTo(3 * time.Second))
	c.note("restoring pg_hba.conf")
	c.setHostRules(nodes, hostRules)
	c.proveHealth()
}

// cloneWithoutRoom leaves less free space than a second copy of the data would take. The table has 100 MB, but needs little WAL.
func cloneWithoutRoom(c *cluster, victim *node) {
	c.hurry.Store(false)
	c.onPrimary("CREATE TABLE IF NOT EXISTS filler WITH (fillfactor = 10) AS SELECT repeat('x', 500) FROM generate_series(1, 12800)")
	c.awaitStreaming()
	c.onEach([]*node{victim}, "CHECKPOINT")
	c.check(victim.fillDiskBut(80 << 20))
	c.boundAttempts(func() {
		c.orderClone(victim)
		c.awaitClone(victim)
		c.awaitStreaming()
	})
	c.note("freeing the disk of %v", victim)
	c.check(victim.freeDisk())
	c.onPrimary("DROP TABLE IF EXISTS filler")
	c.proveHealth()
}
