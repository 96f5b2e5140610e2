// The faults that are an operator's mistakes. The server must either withstand one, or refuse to start until it has been put right.

package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

const (
	guardMessage   = "is a member of a cluster in physical mode, and cannot run without it"
	changedMessage = "the data of this node has been changed outside its cluster"
	readyMessage   = "database system is ready to accept"
)

// stopOrKill ends a server in either way, because the guard must not depend on a clean shutdown.
func (c *cluster) stopOrKill(n *node) {
	if c.random.IntN(2) == 0 {
		c.stop(n)
		return
	}
	c.kill(n)
	c.note("%v loses its unflushed writes", n)
	c.check(n.loseUnflushedWrites())
}

// startInVain requires the server to exit with that message before it accepts a connection.
func (c *cluster) startInVain(n *node, message string, options ...string) {
	if c.ctx.Err() != nil {
		return
	}
	c.note("starting %v %q, which must fail", n, options)
	readyBefore := n.log.count(readyMessage)
	c.check(n.start(func(error) {}, options...))
	c.watch(failoverPatience, n.isDown)
	if !n.isDown() || !n.log.has(message) || n.log.count(readyMessage) > readyBefore {
		c.fail(fmt.Errorf("%v has not refused to start with %q", n, message))
	}
}

var withoutPhysicalMode = []string{"shared_preload_libraries=pg_stat_statements", "paxoskv.physical=off"}

// misconfigure turns physical mode off with ALTER SYSTEM. The server does not start then, so only an editor can undo that.
func misconfigure(c *cluster, victim *node) {
	setting := withoutPhysicalMode[c.random.IntN(len(withoutPhysicalMode))]
	name, _, _ := strings.Cut(setting, "=")
	c.check(victim.administer(c.ctx, "postgres", "ALTER SYSTEM SET "+setting))
	c.stopOrKill(victim)
	c.startInVain(victim, guardMessage)
	c.hold()
	c.check(shell(`sed -i "/^$2 = /d" "$1"; sync -f "$1"`, victim.outside(dataPath)+"/postgresql.auto.conf", name))
	c.start(victim)
}

// checkGuard restarts a node without physical mode, and then with it.
func (c *cluster) checkGuard(n *node) {
	c.stopOrKill(n)
	c.startInVain(n, guardMessage, "-c", withoutPhysicalMode[c.random.IntN(len(withoutPhysicalMode))])
	c.hold()
	c.start(n)
}

// resetSettings empties postgresql.auto.conf, which includes the guard.
func resetSettings(c *cluster, victim *node) {
	c.check(victim.administer(c.ctx, "postgres", "ALTER SYSTEM RESET ALL", "SELECT pg_reload_conf()"))
	c.checkGuard(victim)
}

func removeStandbySignal(c *cluster, victim *node) {
	file := victim.outside(dataPath) + "/standby.signal"
	c.check(os.Remove(file))
	c.await("standby.signal to be restored", failoverPatience, func() error {
		_, err := os.Stat(file)
		return err
	})
	// The file is visible a moment before its directory is flushed.
	c.check(shell(`sync "$1"`, victim.outside(dataPath)))
	c.checkGuard(victim)
}

func resetWAL(c *cluster, victim *node) {
	c.stop(victim)
	c.check(execute(victim.command("pg_resetwal", "--force", dataPath)))
	c.startInVain(victim, changedMessage)
	c.hold()
	c.orderClone(victim)
	c.start(victim)
	if !c.watch(recoveryPatience, func() bool { return victim.log.has(clonedMessage) }) {
		c.fail(fmt.Errorf("%v has not cloned the primary after pg_resetwal", victim))
	}
}

func promoteStandby(c *cluster, victim *node) {
	err := execute(victim.commandBesideServer("pg_ctl", "promote", "--no-wait", "-D", dataPath))
	if err == nil || !strings.Contains(err.Error(), "could not create promote signal file") {
		c.fail(fmt.Errorf("pg_ctl promote was not refused on %v: %v", victim, err))
	}
}

// ---------------------------------------------------------------- foreign files

// An operator has left these among PostgreSQL's files. They have the node's name in them, so that a copy from another node shows.
func (n *node) foreignFiles() []string {
	wal := dataPath + "/pg_wal"
	if n.hasWALVolume() {
		wal = walPath
	}
	return []string{n.outside(wal + "/notes.txt"), n.outside(tablespace + "/dump.sql"), n.outside(extraTablespace + "/dump.sql")}
}

func (n *node) leaveForeignFiles() (err error) {
	for _, file := range n.foreignFiles() {
		err = errors.Join(err, os.WriteFile(file, []byte(n.String()), 0o600), os.Chown(file, n.uid, n.gid))
	}
	return errors.Join(err, shell(`sync -f "$1"`, n.disk()))
}

// checkForeignFiles puts lost files back, so that each loss is reported once.
func (n *node) checkForeignFiles() error {
	for _, file := range n.foreignFiles() {
		if content, err := os.ReadFile(file); string(content) != n.String() {
			return errors.Join(fmt.Errorf("%s has %q (%v)", file, content, err), n.leaveForeignFiles())
		}
	}
	return nil
}
