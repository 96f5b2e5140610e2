// A cluster in physical mode: forming it, and deciding when it is whole. The first failure cancels its context, after which no
// method waits any longer, so a fault can be written as a plain list of steps.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// These limits only detect a cluster that is stuck. They leave room for several runs on a small machine.
const (
	failoverPatience = 45 * time.Second
	recoveryPatience = 2 * time.Minute
	pollInterval     = 100 * time.Millisecond
)

type cluster struct {
	ctx     context.Context
	fail    context.CancelCauseFunc
	random  *rand.Rand
	history *history
	tally   tally
	fresh   freshReads
	journal *os.File
	nodes   []*node // the voters with data
	witness *node   // or nil
	replica *node
	primary *node // as of the last time that the cluster was whole
	term    int   // likewise
	tls     bool

	replicaReads replicaReads
	departures   activity
	knownPrimary atomic.Pointer[node] // a copy of primary that the clients may read
	bulk         activity
	manager      manager

	hurry        atomic.Bool // the clients do not pause between transactions
	dropped      []string    // the router's rules
	replacements int

	occasion     string // describes the current fault
	mostAttempts attempts
	excesses     []error // of the limits on those
}

func (c *cluster) check(err error) {
	if err != nil {
		c.fail(err)
	}
}

// note writes to the journal and to every server's log, in the servers' time format.
func (c *cluster) note(format string, arguments ...any) {
	line := fmt.Sprintf("%s [harness] %s\n", time.Now().Format("2006-01-02 15:04:05.000 MST"), fmt.Sprintf(format, arguments...))
	_, _ = c.journal.WriteString(line)
	for _, n := range c.machines() {
		_, _ = n.log.file.WriteString(line)
	}
}

func (c *cluster) sleep(duration time.Duration) { sleep(c.ctx, duration) }

func sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}

// await repeats an attempt until it succeeds, and fails the run with its last error if that takes too long.
func (c *cluster) await(what string, patience time.Duration, attempt func() error) {
	for until := time.Now().Add(patience); c.ctx.Err() == nil; c.sleep(pollInterval) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Now().After(until) {
			c.fail(fmt.Errorf("waited %v for %s: %w", patience, what, err))
		}
	}
}

func without(nodes []*node, n *node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(other *node) bool { return other == n })
}

// voters are the nodes that the faults strike.
func (c *cluster) voters() []*node { return without(append(slices.Clone(c.nodes), c.witness), nil) }

func (c *cluster) machines() []*node { return append(c.voters(), c.replica) }

// members are the nodes that have data.
func (c *cluster) members() []*node { return without(c.machines(), c.witness) }

// followers are all of those but the primary.
func (c *cluster) followers() []*node { return without(c.members(), c.primary) }

// others are the other voters, and rivals are those of them that have data.
func (c *cluster) others(n *node) []*node { return without(c.voters(), n) }
func (c *cluster) rivals(n *node) []*node { return without(c.nodes, n) }

func (c *cluster) pick(nodes []*node) *node { return nodes[c.random.IntN(len(nodes))] }

func (c *cluster) start(nodes ...*node) {
	for _, n := range nodes {
		if c.ctx.Err() == nil && n.isDown() {
			c.note("starting %v", n)
			c.check(n.start(c.fail))
		}
	}
}

// ---------------------------------------------------------------- forming it

func (c *cluster) initialize(n *node, membership string, isSeed bool) {
	if c.tls {
		membership += tlsSettings
	}
	if n.isWitness {
		membership += "paxoskv.witness = on\n"
	}
	c.check(n.initialize(membership, isSeed || n.isWitness))
	c.check(n.leaveForeignFiles())
}

func (c *cluster) form() {
	var peers []string
	for _, n := range c.machines() {
		peers = append(peers, fmt.Sprintf("%d=%s", n.id, n.peerAddress()))
	}
	seed := c.pick(c.nodes)
	c.check(seed.createArchive())
	for _, n := range c.machines() {
		c.check(n.plugIn())
		c.initialize(n, fmt.Sprintf("paxoskv.peers = '%s'\n", strings.Join(peers, ",")), n == seed)
	}
	c.start(c.machines()...)
	c.await("the seed to accept writes", recoveryPatience, func() error {
		return seed.administer(c.ctx, "postgres", "CREATE EXTENSION IF NOT EXISTS paxoskv")
	})
	c.awaitStreaming()
	c.onPrimary(fmt.Sprintf("SELECT paxos_alter_node(%d, voter => false)", c.replica.id))
	if c.awaitStreaming(); c.ctx.Err() != nil {
		return
	}
	c.check(c.primary.administer(c.ctx, "postgres", serverSchema...))
	c.check(c.primary.administer(c.ctx, "app", applicationSchema()...))
}

// ---------------------------------------------------------------- its state

type nodeState struct {
	role, problem    string
	primaryID, term  int
	hasQuorum        bool
	isStandby        bool
	streamedTimeline int
	position         int64 // replayed on a standby, flushed on the primary
}

func (n *node) state(ctx context.Context) (s nodeState, err error) {
	err = n.ask(ctx, `SELECT role, coalesce(replay_error, ''), coalesce(primary_id, 0), coalesce(term, 0), coalesce(quorum, false),
			pg_is_in_recovery(), coalesce((SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming'), 0),
			(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0')::bigint
		FROM paxos_status()`,
		&s.role, &s.problem, &s.primaryID, &s.term, &s.hasQuorum, &s.isStandby, &s.streamedTimeline, &s.position)
	if err != nil {
		return s, fmt.Errorf("%v: %w", n, err)
	}
	return s, nil
}

// findPrimary returns the first of these nodes that considers itself the primary.
func (c *cluster) findPrimary(nodes []*node) (*node, nodeState, error) {
	problems := []error{errors.New("no node is the primary")}
	for _, n := range nodes {
		s, err := n.state(c.ctx)
		if err == nil && !s.isStandby && s.primaryID == n.id {
			return n, s, nil
		}
		problems = append(problems, err)
	}
	return nil, nodeState{}, errors.Join(problems...)
}

// checkStreaming succeeds if all members agree on the primary and have replayed what it had flushed at the first attempt of its term.
func (c *cluster) checkStreaming(goal *nodeState) error {
	primary, current, err := c.findPrimary(c.nodes)
	if err != nil {
		return err
	}
	if goal.term != current.term {
		*goal = current
	}
	for _, n := range c.members() {
		s, err := n.state(c.ctx)
		if err != nil {
			return err
		}
		isMember := s.hasQuorum && (s.role == "leader" || s.role == "follower") && s.problem == ""
		follows := s.isStandby && s.streamedTimeline == goal.term && s.position >= goal.position
		if !isMember || s.primaryID != primary.id || s.term != goal.term || (n != primary && !follows) {
			return fmt.Errorf("%v has %+v, and the primary %v had %+v", n, s, primary, *goal)
		}
	}
	if err := c.checkStoring(primary, goal.position); err != nil {
		return err
	}
	c.primary, c.term = primary, goal.term
	c.knownPrimary.Store(primary)
	return nil
}

// checkStoring succeeds if there is no witness, or if it votes and has acknowledged that position.
func (c *cluster) checkStoring(primary *node, position int64) error {
	if c.witness == nil {
		return nil
	}
	var stores bool
	err := primary.ask(c.ctx, fmt.Sprintf(`SELECT count(*) > 0 FROM pg_stat_replication
		WHERE application_name = 'paxoskv node %d' AND sync_state = 'quorum' AND flush_lsn - '0/0' >= %d`, c.witness.id, position), &stores)
	if err == nil && !stores {
		err = fmt.Errorf("the witness %v has not stored the WAL up to %v", c.witness, lsn(position))
	}
	return err
}

func (c *cluster) awaitStreaming() {
	var goal nodeState
	c.await("all nodes to follow one primary", recoveryPatience, func() error { return c.checkStreaming(&goal) })
}

// checkWritten succeeds if a transaction that began after that time has been acknowledged through the node.
func checkWritten(n *node, since int64) error {
	if n.lastWrite.Load() <= since {
		return fmt.Errorf("none was acknowledged through %v", n)
	}
	return nil
}

// awaitWrite waits for a new commit through any node.
func (c *cluster) awaitWrite(since int64) {
	c.await("a commit during the fault", failoverPatience, func() error {
		if !slices.ContainsFunc(c.nodes, func(n *node) bool { return checkWritten(n, since) == nil }) {
			return errors.New("none was acknowledged")
		}
		return nil
	})
}

// awaitWhole waits until every voter has served a new commit, and every member follows the primary.
func (c *cluster) awaitWhole() {
	var goal nodeState
	since := c.history.now()
	c.await("the cluster to become whole", recoveryPatience, func() error {
		for _, n := range c.nodes {
			if err := checkWritten(n, since); err != nil {
				return err
			}
		}
		return c.checkStreaming(&goal)
	})
}
