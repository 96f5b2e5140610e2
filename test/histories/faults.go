// The faults of a cluster in physical mode. Each begins on a whole cluster, and ends by undoing what the harness has done: it
// starts what it has stopped, and nothing else.

package main

import (
	"fmt"
	"regexp"
	"slices"
	"time"
)

type fault struct {
	name         string
	strike       func(c *cluster, victim *node)
	victim       func(c *cluster) *node
	needsHealthy bool           // whether it waits for the verdict "healthy", after which the failover must work
	mayClone     bool           // whether a node may need a clone although its WAL has not diverged
	isClean      bool           // whether the primary must change without any node diverging
	explains     *regexp.Regexp // the alarms in the servers' logs that it causes
}

var (
	killedProcess = regexp.MustCompile(`was terminated by signal 9\b`)
	// A PANIC ends in abort(). So does a failed assertion, but that has a line of its own.
	diskIsFull = regexp.MustCompile(`No space left on device|was terminated by signal 6\b`)
)

var faults = []fault{
	{name: "kill-primary", strike: kill, victim: thePrimary, needsHealthy: true},
	{name: "kill-standby", strike: kill, victim: aFollower},
	{name: "freeze-primary", strike: freeze, victim: thePrimary, needsHealthy: true},
	{name: "freeze-standby", strike: freeze, victim: aFollower},
	{name: "kill-backend", strike: killBackend, victim: anyNode, explains: killedProcess},
	{name: "stop-primary", strike: shutDown, victim: thePrimary},
	{name: "stop-standby", strike: shutDown, victim: aFollower},
	{name: "switchover", strike: switchOver, victim: aStandby, isClean: true},
	{name: "isolate-primary", strike: isolate(0), victim: thePrimary},
	{name: "isolate-standby", strike: isolate(0), victim: aFollower},
	{name: "cut-sql-port", strike: isolate(sqlPort), victim: anyNode},
	{name: "cut-peer-port", strike: isolate(peerPort), victim: anyNode},
	{name: "cut-some-links", strike: cutSomeLinks, victim: anyNode},
	{name: "abandon-commits", strike: abandonCommits, victim: thePrimary},
	{name: "power-loss", strike: losePower, victim: anyNode, mayClone: true},
	{name: "power-loss-all", strike: loseAllPower, victim: thePrimary, mayClone: true},
	{name: "full-disk", strike: fillDisk, victim: anyNode, mayClone: true, explains: diskIsFull},
	{name: "clock-jump", strike: jumpClock, victim: anyNode},
	{name: "kill-two", strike: killTwo, victim: thePrimary, mayClone: true},
	{name: "kill-winner", strike: killWinner, victim: thePrimary, needsHealthy: true, mayClone: true},
	{name: "kill-in-election", strike: killInElection, victim: thePrimary, needsHealthy: true, mayClone: true},
	{name: "interrupt-rejoin", strike: interruptRejoin, victim: thePrimary, mayClone: true},
	{name: "interrupt-clone", strike: interruptClone, victim: nextToClone, mayClone: true},
	{name: "depend-on-clone", strike: dependOnClone, victim: aStandby, mayClone: true},
	{name: "depend-on-one", strike: dependOnOne, victim: aStandby, mayClone: true},
	{name: "replace", strike: replace, victim: nextToReplace, mayClone: true},
	{name: "misconfigure", strike: misconfigure, victim: anyNode, mayClone: true},
	{name: "reset-settings", strike: resetSettings, victim: anyNode, mayClone: true},
	{name: "remove-signal", strike: removeStandbySignal, victim: thePrimary, mayClone: true},
	{name: "reset-wal", strike: resetWAL, victim: anyWithData, mayClone: true},
	{name: "promote-standby", strike: promoteStandby, victim: aFollower},
	{name: "long-outage", strike: outlastWAL, victim: aStandby, mayClone: true},
	{name: "failing-archive", strike: breakArchive, victim: thePrimary},
	{name: "login-rules", strike: lockOutRelay, victim: anyWithData},
	{name: "clone-without-room", strike: cloneWithoutRoom, victim: aStandby, mayClone: true},
}

func thePrimary(c *cluster) *node { return c.primary }
func aStandby(c *cluster) *node   { return c.pick(c.rivals(c.primary)) }

// aFollower can also be the witness.
func aFollower(c *cluster) *node { return c.pick(c.others(c.primary)) }

// Each of these is the primary two times in three.
func anyNode(c *cluster) *node     { return c.pick([]*node{c.primary, c.primary, aFollower(c)}) }
func anyWithData(c *cluster) *node { return c.pick([]*node{c.primary, c.primary, aStandby(c)}) }

// nextToReplace takes the nodes in turn, so that none of the original ones remains.
func nextToReplace(c *cluster) *node {
	c.replacements++
	return c.voters()[c.replacements%len(c.voters())]
}

func nextToClone(c *cluster) *node {
	if n := nextToReplace(c); n != c.witness {
		return n
	}
	return nextToReplace(c)
}

// ---------------------------------------------------------------- steps

func (c *cluster) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(limit)))
}

// hold lets a fault of a minority last. Usually the others have to resume writing meanwhile, but it may also end amid the failover.
func (c *cluster) hold() {
	since := c.history.now()
	c.hurry.Store(false)
	c.sleep(c.upTo(3 * time.Second))
	if c.random.IntN(4) != 0 {
		c.awaitWrite(since)
	}
}

func (c *cluster) kill(nodes ...*node) {
	for _, n := range nodes {
		c.note("killing %v", n)
		n.kill()
	}
	c.hurry.Store(false)
}

func (c *cluster) stop(n *node) {
	c.note("stopping %v", n)
	c.check(n.beginFastShutdown())
	c.hurry.Store(false)
	if !c.watch(failoverPatience, n.isDown) {
		c.fail(fmt.Errorf("%v has not stopped after a fast shutdown", n))
	}
}

func (c *cluster) drop(rules []string) {
	c.note("dropping %q", rules)
	c.check(changeRules("add", rules))
	c.dropped = append(c.dropped, rules...)
}

// cut separates a node from others in both directions. Its clients still reach it.
func (c *cluster) cut(n *node, others []*node, port int) {
	var rules []string
	for _, other := range others {
		rules = slices.Concat(rules, dropRules(n.machine, other.machine, port), dropRules(other.machine, n.machine, port))
	}
	c.drop(rules)
}

func (c *cluster) heal() {
	c.note("healing the network")
	c.check(changeRules("delete", c.dropped))
	c.dropped = nil
}

// crash kills a node and starts it again. Half of the time, it loses its unflushed writes in between.
func (c *cluster) crash(n *node) {
	c.kill(n)
	if c.random.IntN(2) == 0 {
		c.note("%v loses its unflushed writes", n)
		c.check(n.loseUnflushedWrites())
	}
	c.sleep(c.upTo(time.Second))
	c.start(n)
}

// watch polls often enough to catch a short step, and returns false if the condition has not held in time.
func (c *cluster) watch(patience time.Duration, condition func() bool) bool {
	for until := time.Now().Add(patience); c.ctx.Err() == nil && time.Now().Before(until); c.sleep(10 * time.Millisecond) {
		if condition() {
			return true
		}
	}
	return false
}

// ---------------------------------------------------------------- single faults

func kill(c *cluster, victim *node) {
	c.kill(victim)
	c.hold()
	c.start(victim)
}

func freeze(c *cluster, victim *node) {
	c.check(victim.signal("STOP", allProcesses))
	c.hold()
	c.note("thawing %v", victim)
	c.check(victim.signal("CONT", allProcesses))
}

// killBackend spares the startup process, because PostgreSQL exits on purpose if that dies.
func killBackend(c *cluster, victim *node) {
	c.await("a process to kill", failoverPatience, func() error {
		var pid, kind string
		err := victim.ask(c.ctx, "SELECT pid::text, backend_type FROM pg_stat_activity WHERE backend_type <> 'startup' ORDER BY random() LIMIT 1", &pid, &kind)
		if err != nil {
			return err
		}
		c.note("killing %s %s of %v", kind, pid, victim)
		if err := victim.signal("KILL", pid); err != nil {
			return err
		}
		if !c.watch(5*time.Second, func() bool { return victim.log.has("was terminated by signal 9") }) {
			return fmt.Errorf("process %s was already exiting", pid)
		}
		return nil
	})
}

func shutDown(c *cluster, victim *node) {
	c.stop(victim)
	c.hold()
	c.start(victim)
}

// switchOver may lose its connection if it calls the old primary, which restarts. The result must be the same.
// A stream that nobody reads must not hold it up.
func switchOver(c *cluster, successor *node) {
	endStream := c.stallStream()
	defer endStream()
	caller := c.pick(c.nodes)
	c.note("calling %v", caller)
	err := caller.administer(c.ctx, "postgres", fmt.Sprintf("SELECT paxos_transfer_primary(%d)", successor.id))
	if err != nil && (caller != c.primary || !slices.Contains([]string{"", "57P01", "57P02"}, sqlState(err))) {
		c.fail(err)
	}
	c.hurry.Store(false)
	if c.awaitWhole(); c.primary != successor {
		c.fail(fmt.Errorf("%v is the primary after a switchover to %v", c.primary, successor))
	}
}

func isolate(port int) func(*cluster, *node) {
	return func(c *cluster, victim *node) {
		c.cut(victim, c.others(victim), port)
		c.hold()
		c.heal()
	}
}

// cutSomeLinks leaves the victim at least one neighbor, and may cut the other links in one direction only.
func cutSomeLinks(c *cluster, victim *node) {
	others := c.others(victim)
	c.random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, other := range others[:1+c.random.IntN(len(others)-1)] {
		out, in := dropRules(victim.machine, other.machine, 0), dropRules(other.machine, victim.machine, 0)
		c.drop([][]string{out, in, slices.Concat(out, in)}[c.random.IntN(3)])
	}
	c.sleep(100 * time.Millisecond)
	c.hurry.Store(false)
	c.sleep(2 * time.Second)
	c.hold()
	c.heal()
}

// losePower cuts the links first, because a machine without power does not close its connections.
func losePower(c *cluster, victim *node) {
	c.cut(victim, append(c.others(victim), c.replica), 0)
	c.kill(victim)
	c.check(victim.loseUnflushedWrites())
	c.hold()
	c.heal()
	c.start(victim)
}

// fillDisk also takes the space that the server frees meanwhile.
func fillDisk(c *cluster, victim *node) {
	c.hurry.Store(false)
	for range 20 + c.random.IntN(20) {
		c.check(victim.fillDisk())
		c.sleep(pollInterval)
	}
	c.awaitWrite(c.history.now())
	c.note("freeing the disk of %v", victim)
	c.check(victim.freeDisk())
}

var clockJumps = []time.Duration{5 * time.Second, 2 * time.Minute, 25 * time.Hour}

// jumpClock moves a clock in either direction and then back. Half of the time, the primary is killed while the clocks disagree.
func jumpClock(c *cluster, victim *node) {
	jump := clockJumps[c.random.IntN(len(clockJumps))] * time.Duration(1-2*c.random.IntN(2))
	c.note("moving the clock of %v by %v", victim, jump)
	c.check(victim.setClock(jump))
	c.await("the clock to jump", failoverPatience, func() error {
		var now time.Time
		err := victim.ask(c.ctx, "SELECT clock_timestamp()", &now)
		if err == nil && (time.Until(now)-jump).Abs() > 2*time.Second {
			err = fmt.Errorf("%v has the time %v", victim, now)
		}
		return err
	})
	c.hold()
	if c.random.IntN(2) == 0 {
		c.awaitWhole()
		kill(c, c.primary)
		c.awaitWhole()
	}
	c.note("correcting the clock of %v", victim)
	c.check(victim.setClock(0))
}

// ---------------------------------------------------------------- several at once

// loseAllPower starts a random majority first, which must have every acknowledged commit without the others.
func loseAllPower(c *cluster, _ *node) {
	voters := c.voters()
	c.cutPower(voters)
	for _, i := range c.random.Perm(len(voters))[:len(voters)/2+1] {
		c.start(voters[i])
	}
	c.hold()
	c.start(voters...)
}

func (c *cluster) cutPower(nodes []*node) {
	for _, n := range nodes {
		c.check(n.signal("STOP", allProcesses))
	}
	c.kill(nodes...)
	for _, n := range nodes {
		c.check(n.loseUnflushedWrites())
	}
}

// dependOnOne lets the others commit without a standby, and then cuts their power. The primary returns last, so with a witness, the
// standby has to fetch those commits.
func dependOnOne(c *cluster, standby *node) {
	primary := c.primary
	c.kill(standby)
	c.writeSegments(c.random.IntN(4))
	c.awaitWrite(c.history.now())
	c.hurry.Store(true)
	c.sleep(c.upTo(300 * time.Millisecond))
	c.cutPower(c.others(standby))
	c.start(c.others(primary)...)
	c.awaitWrite(c.history.now())
	c.start(primary)
}

// dependOnClone leaves no majority without a node that is being cloned, and then crashes that node or the primary, at about the time
// at which it becomes a standby.
func dependOnClone(c *cluster, victim *node) {
	primary := c.primary
	absent := without(c.others(primary), victim)[:len(c.voters())/2]
	c.kill(absent...)
	c.onEach([]*node{victim}, "ALTER SYSTEM SET paxoskv.suspend_at = 'clone_staged'", "SELECT pg_reload_conf()")
	c.orderClone(victim)
	if !c.watch(recoveryPatience, func() bool { return victim.log.has(cloningMessage) }) {
		c.fail(fmt.Errorf("%v has not begun to clone", victim))
	}
	c.awaitWrite(c.history.now())
	c.hurry.Store(true)
	c.sleep(c.upTo(2 * time.Second))
	c.onEach([]*node{victim}, "ALTER SYSTEM RESET paxoskv.suspend_at", "SELECT pg_reload_conf()")
	c.sleep(c.upTo(700 * time.Millisecond))
	c.crash(c.pick([]*node{victim, primary}))
	c.sleep(c.upTo(time.Second))
	c.start(absent...)
}

// killTwo brings the standby back first if the others are no majority.
func killTwo(c *cluster, primary *node) {
	standby := aFollower(c)
	c.kill(standby)
	c.sleep(c.upTo(300 * time.Millisecond))
	c.kill(primary)
	if len(c.voters()) == 3 {
		c.sleep(c.upTo(time.Second))
		c.start(standby)
	}
	c.hold()
	c.start(primary, standby)
}

// awaitWinner returns the first of these nodes to log that step of its promotion. After a failure it returns any of them.
func (c *cluster) awaitWinner(nodes []*node, message string) *node {
	winner := -1
	if !c.watch(failoverPatience, func() bool {
		winner = slices.IndexFunc(nodes, func(n *node) bool { return n.log.has(message) })
		return winner >= 0
	}) {
		c.fail(fmt.Errorf("none of %v has logged %q", nodes, message))
	}
	return nodes[max(winner, 0)]
}

func killWinner(c *cluster, primary *node) {
	c.kill(primary)
	winner := c.awaitWinner(c.others(primary), "received promote request")
	c.sleep(c.upTo(60 * time.Millisecond))
	if c.random.IntN(2) == 0 {
		c.start(primary)
	}
	c.crash(winner)
	c.start(primary)
}

// mostAdvanced returns the node that has replayed the most, among those that answer.
func (c *cluster) mostAdvanced(nodes []*node) *node {
	best, position := nodes[0], int64(0)
	for _, n := range nodes {
		if s, err := n.state(c.ctx); err == nil && s.position > position {
			best, position = n, s.position
		}
	}
	return best
}

// killInElection kills the primary and then its likely or elected successor. The first one returns while the second is down, so it
// may win with commits that the second one's timeline lacks.
func killInElection(c *cluster, primary *node) {
	const promoting = "paxoskv is promoting this server"
	var second *node
	c.kill(primary)
	if c.random.IntN(3) == 0 {
		second = c.mostAdvanced(c.rivals(primary))
		c.watch(c.upTo(3*time.Second), func() bool { return second.log.has(promoting) })
		c.kill(second)
	} else {
		// The cut keeps the voters from establishing the term, while the replica can still connect.
		second = c.awaitWinner(c.others(primary), promoting)
		c.cut(second, c.others(second), sqlPort)
		c.sleep(c.upTo(time.Second))
		c.kill(second)
		c.heal()
	}
	c.start(primary)
	// A witness that has some of the second one's timeline cannot elect a node that has diverged from it.
	if len(c.nodes) > 2 {
		c.hold()
	} else {
		c.sleep(c.upTo(5 * time.Second))
	}
	c.start(second)
}

// interruptCopy crashes a node or its source during a clone or just after it, when the copy is being installed.
func (c *cluster) interruptCopy(target, source *node) {
	const program = "pg_basebackup"
	if !c.watch(recoveryPatience, func() bool { return isRunning(program) }) {
		c.fail(fmt.Errorf("%v has not run %s", target, program))
	}
	c.sleep(c.upTo(time.Second))
	c.note("interrupting the copy; %s is running: %v", program, isRunning(program))
	c.crash(c.pick([]*node{target, target, source}))
}

// awaitPrimary waits until one of these nodes is the primary. After a failure it returns any of them.
func (c *cluster) awaitPrimary(nodes []*node) *node {
	primary := nodes[0]
	c.await("a primary", failoverPatience, func() error {
		found, _, err := c.findPrimary(nodes)
		if err == nil {
			primary = found
		}
		return err
	})
	return primary
}

// interruptRejoin isolates the primary under load, so that it has WAL that the others lack.
func interruptRejoin(c *cluster, primary *node) {
	c.cut(primary, c.others(primary), 0)
	c.sleep(100 * time.Millisecond)
	c.hurry.Store(false)
	successor := c.awaitPrimary(c.rivals(primary))
	c.heal()
	c.interruptCopy(primary, successor)
}

// ---------------------------------------------------------------- replacing a node

// wipe puts an empty server on the machine, under its old ID or a new one. It returns the call that admits the server.
func (c *cluster) wipe(victim *node) (call string) {
	oldID := victim.id
	if c.random.IntN(2) == 0 {
		victim.id = len(c.machines()) + c.replacements
	}
	c.kill(victim)
	c.note("replacing node %d with node %d on %v", oldID, victim.id, victim)
	c.check(victim.unmount())
	join := ""
	for _, other := range c.others(victim) {
		join += "," + other.peerAddress()
	}
	c.initialize(victim, fmt.Sprintf("paxoskv.join = '%s'\npaxoskv.listen = '%s'\n", join[1:], victim.peerAddress()), false)
	c.start(victim)
	return fmt.Sprintf("SELECT paxos_replace_node(%d, %d, '%s', request_id => 'replacement %d')", oldID, victim.id, victim.peerAddress(), c.replacements)
}

// onPrimary repeats the call on whichever node is the primary. That must be safe, as a request ID makes it for a replacement.
func (c *cluster) onPrimary(call string) {
	c.await(call, recoveryPatience, func() error {
		primary, _, err := c.findPrimary(c.nodes)
		if err == nil {
			if err = primary.administer(c.ctx, "postgres", call); err != nil {
				c.note("%v", err)
			}
		}
		return err
	})
}

func replace(c *cluster, victim *node) { c.onPrimary(c.wipe(victim)) }

func interruptClone(c *cluster, victim *node) {
	call := c.wipe(victim)
	source := c.awaitPrimary(c.rivals(victim))
	admitted := make(chan struct{})
	go func() {
		defer close(admitted)
		c.onPrimary(call)
	}()
	c.interruptCopy(victim, source)
	<-admitted
}
