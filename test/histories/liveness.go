// The liveness oracle. Once a fault has ended, each node must serve again after only a few restarts and copies, and a verdict of
// "healthy" must be followed by a failover that works.

package main

import (
	"errors"
	"fmt"
	"strings"
)

const (
	// A former primary starts as a standby, and restarts to install a clone. It may have to discard that and clone again. The limits
	// allow for one more round of that, since the primary can still change meanwhile.
	restartLimit = 8
	copyLimit    = 4
)

// attempts counts what a node has tried since its log was last examined, whether or not that has worked.
type attempts struct{ restarts, copies int }

func (n *node) attempts() attempts {
	return attempts{
		restarts: n.log.count("LOG:  starting PostgreSQL") + n.log.count("all server processes terminated; reinitializing"),
		copies:   n.log.count(cloningMessage),
	}
}

// explainedClones returns how many clones an ordinary fault may have cost the node since its log was last examined.
func (n *node) explainedClones(mayDiverge bool) int {
	diverged := 0
	if mayDiverge {
		diverged = n.log.count("DETAIL:  This node has WAL that the primary lacks.")
	}
	return diverged + n.log.count(unsafeCopyMessage)
}

// boundAttempts runs the steps of a recovery, and notes each node that exceeds a limit meanwhile.
func (c *cluster) boundAttempts(recovery func()) {
	before := map[*node]attempts{}
	for _, n := range c.machines() {
		before[n] = n.attempts()
	}
	recovery()
	for _, n := range c.machines() {
		now := n.attempts()
		made := attempts{now.restarts - before[n].restarts, now.copies - before[n].copies}
		c.mostAttempts = attempts{max(c.mostAttempts.restarts, made.restarts), max(c.mostAttempts.copies, made.copies)}
		if made.restarts > restartLimit || made.copies > copyLimit {
			c.excesses = append(c.excesses, fmt.Errorf("%v has made %d restarts and %d copies after %s", n, made.restarts, made.copies, c.occasion))
		}
	}
}

// problems returns what paxos_health() finds on the primary, which is nothing if the verdict is "healthy".
func (c *cluster) problems() (found string, err error) {
	primary, _, err := c.findPrimary(c.nodes)
	if err == nil {
		err = primary.ask(c.ctx, "SELECT coalesce(string_agg(problem, ' '), '') FROM paxos_health() WHERE verdict <> 'healthy'", &found)
	}
	return found, err
}

func (c *cluster) awaitHealthy() {
	var goal nodeState
	c.await(`the verdict "healthy"`, recoveryPatience, func() error {
		found, err := c.problems()
		if found != "" {
			return errors.New(found)
		}
		return errors.Join(err, c.checkStreaming(&goal))
	})
}

// awaitProblem waits until health reports a problem that contains this text.
func (c *cluster) awaitProblem(text string) {
	c.await(fmt.Sprintf("health to report %q", text), failoverPatience, func() error {
		found, err := c.problems()
		if err == nil && !strings.Contains(found, text) {
			return fmt.Errorf("it reports %q", found)
		}
		return err
	})
}

// proveHealth ends a fault that could have left something broken which only the next failover would need.
func (c *cluster) proveHealth() {
	c.boundAttempts(c.awaitHealthy)
	primary := c.primary
	c.kill(primary)
	c.awaitWrite(c.history.now())
	c.start(primary)
}
