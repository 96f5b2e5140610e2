// A run in physical mode: form a cluster, strike it with one fault after another under load, and judge what is left. ./physical
// prepares the programs, and starts this as process 1 of new namespaces.

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	cloningMessage = "paxoskv is cloning the primary"
	clonedMessage  = "paxoskv has replaced the data directory"
	// A node has to clone again if the primary has copied a database's files during its clone.
	unsafeCopyMessage = "paxoskv cannot replay the copy of a database"
	// A later clone would erase a difference, so the files are also compared after every so many faults.
	comparisonInterval = 5
)

type physicalRun struct {
	*cluster
	output    string // the directory for logs and results
	checkLogs string // the path of tools/check-logs
	effects   []effect
	// These do not end the run, because the cluster can go on.
	needlessClones, alarms, differences, lostFiles []error
	comparisons, pages, changing, unreferenced     int
	passed, failed                                 int
}

// examineLogs counts the clones since the last call, and collects the alarms that the fault does not explain.
func (r *physicalRun) examineLogs(occasion string, explains *regexp.Regexp) (clones int) {
	var unexplained strings.Builder
	for _, n := range r.machines() {
		text := n.log.takeLines()
		clones += strings.Count(text, clonedMessage)
		for line := range strings.Lines(text) {
			if explains != nil && explains.MatchString(line) {
				continue
			}
			unexplained.WriteString(line)
			if isUnexpectedWarning(line) {
				r.alarms = append(r.alarms, fmt.Errorf("during %s, on %v: %s", occasion, n, strings.TrimSpace(line)))
			}
		}
	}
	command := exec.Command(r.checkLogs, "/dev/stdin")
	command.Stdin = strings.NewReader(unexplained.String())
	if err := execute(command); err != nil {
		r.alarms = append(r.alarms, fmt.Errorf("during %s: %w", occasion, err))
	}
	return clones
}

// strike runs one fault, from a whole cluster to a whole cluster. A burst of load ensures that it meets commits in flight.
func (r *physicalRun) strike(number int, f fault) effect {
	if f.needsHealthy {
		r.awaitHealthy()
	}
	victim := f.victim(r.cluster)
	occasion := fmt.Sprintf("fault %d, %s of %v (primary: %v)", number, f.name, victim, r.primary)
	r.occasion = occasion
	r.hurry.Store(true)
	r.sleep(60*time.Millisecond + r.upTo(60*time.Millisecond))
	r.note("%s", occasion)
	r.manager.awaitsClone.Store(!r.manager.hasOccurred(heldOverClone))
	since, term := r.history.now(), r.term
	f.strike(r.cluster, victim)
	r.hurry.Store(false)
	r.boundAttempts(r.awaitWhole)

	e := effect{Fault: f.name, Pause: r.history.longestPause(since), Duration: time.Duration(r.history.now() - since)}
	// Only a new timeline can leave a node with WAL that the primary lacks.
	mayDiverge := r.term != term && !f.isClean
	for _, n := range r.machines() {
		if !f.mayClone && n.log.count(clonedMessage) > n.explainedClones(mayDiverge && n != r.replica) {
			r.needlessClones = append(r.needlessClones, fmt.Errorf("%v was cloned after %s", n, occasion))
		}
		if err := n.checkForeignFiles(); err != nil {
			r.lostFiles = append(r.lostFiles, fmt.Errorf("after %s: %w", occasion, err))
		}
	}
	if e.Clones = r.examineLogs(occasion, f.explains); e.Clones > 0 {
		r.manager.countIfHeld(since, heldOverClone)
	}
	if r.term != term {
		r.manager.countIfHeld(since, heldOverFailover)
	}
	r.manager.awaitsClone.Store(false)
	r.note("%s ends: %+v", occasion, e)
	return e
}

// compareCopies needs the clients to have stopped.
func (r *physicalRun) compareCopies() {
	round, err := r.compareFiles()
	r.compareAllScans(true)
	if err != nil {
		err = fmt.Errorf("after fault %d: %w", len(r.effects), err)
		r.note("%v", err)
		r.differences = append(r.differences, err)
	}
	if round != nil {
		r.comparisons, r.pages, r.changing = r.comparisons+1, r.pages+round.pages, r.changing+round.changing
		r.unreferenced = max(r.unreferenced, round.unreferenced)
		if round.hasPrepared {
			r.manager.count(heldOverCompare)
		}
	}
}

// strikeAll deals the faults from a shuffled deck, so that every kind comes equally often.
func (r *physicalRun) strikeAll(kinds []fault, count int) {
	file, err := os.Create(r.output + "/effects.json")
	r.check(err)
	defer file.Close()
	stop := r.startLoad()
	defer func() { stop() }()
	r.awaitWhole()
	var deck []int
	for number := 1; number <= count && r.ctx.Err() == nil; number++ {
		if len(deck) == 0 {
			deck = r.random.Perm(len(kinds))
		}
		e := r.strike(number, kinds[deck[0]])
		deck = deck[1:]
		if r.ctx.Err() != nil {
			fmt.Printf("the run ends with fault %d, %s\n", number, e.Fault)
			return
		}
		r.effects = append(r.effects, e)
		r.check(json.NewEncoder(file).Encode(e))
		if number%comparisonInterval == 0 && number < count {
			stop()
			r.compareCopies()
			stop = r.startLoad()
			r.awaitWhole()
		}
	}
}

func (r *physicalRun) report(claim, detail string, err error) {
	if detail != "" {
		claim += " (" + detail + ")"
	}
	if err != nil {
		r.failed++
		fmt.Printf("not ok - %s: %v\n", claim, err)
		return
	}
	r.passed++
	fmt.Printf("ok - %s\n", claim)
}

// judgeActivities expects each case to have occurred once the run has had every kind of fault.
func (r *physicalRun) judgeActivities() {
	isLong := !slices.ContainsFunc(faults, func(f fault) bool {
		return !slices.ContainsFunc(r.effects, func(e effect) bool { return e.Fault == f.name })
	})
	detail, err := r.replicaReads.judge(isLong, listsRead)
	r.report("the replica shows no row that the cluster later lacks", detail, err)
	detail, err = r.manager.judge(isLong, preparedCommit, preparedRollback, heldOverFailover, heldOverClone, heldOverCompare)
	r.report("prepared transactions last until they are finished, and end as decided", detail, err)
	detail, err = r.bulk.judge(isLong, loadAfterTruncate, loadAfterVacuum, loadRolledBack, scansCompared)
	r.report("index-only and sequential scans agree after bulk loads", detail, err)
	detail, err = r.departures.judge(isLong, departureCases()...)
	r.report("clients leave or stall at every kind of moment", detail, err)
}

// judgeAll checks the histories even if the cluster is broken, but then without the last reads.
func (r *physicalRun) judgeAll() {
	if r.ctx.Err() == nil {
		stuck := time.AfterFunc(5*recoveryPatience, func() { r.fail(errors.New("the final checks are stuck")) })
		r.compareCopies()
		r.await("the prepared transactions to be finished", failoverPatience, func() error {
			return r.primary.session(r.ctx, "app", "app", r.finishAll)
		})
		r.onPrimary("CHECKPOINT")
		r.compareAllScans(false)
		r.report("all lists and keys can be read", "", r.readEverything())
		r.check(r.primary.session(r.ctx, "app", "app", r.checkReplicaReads))
		r.report("pg_amcheck finds nothing on any node", "", r.checkStructures())
		detail, err := r.compareTables()
		r.report("all nodes have equal tables", detail, err)
		detail, err = r.checkArchive()
		r.report("the WAL archive has no gap", detail, err)
		detail, err = r.checkSummaries()
		r.report("all nodes summarize their WAL", detail, err)
		stuck.Stop()
	}
	r.report("all nodes have equal files and pages",
		fmt.Sprintf("%d pages in %d comparisons, and %d skipped as they were changing; at most %d unreferenced files on all nodes",
			r.pages, r.comparisons, r.changing, r.unreferenced), errors.Join(r.differences...))
	r.report("the cluster recovers from every fault by itself", fmt.Sprintf("%d faults", len(r.effects)), context.Cause(r.ctx))
	r.report("each node serves again after few restarts and copies",
		fmt.Sprintf("at most %d and %d", r.mostAttempts.restarts, r.mostAttempts.copies), errors.Join(r.excesses...))
	r.kill(r.machines()...)
	r.examineLogs("the final checks", nil)
	r.report("after an ordinary fault, only a node that has diverged clones", "", errors.Join(r.needlessClones...))
	r.report("the logs have no unexplained alarm", "", errors.Join(r.alarms...))
	r.report("foreign files survive", "", errors.Join(r.lostFiles...))
	detail, err := r.tally.judge()
	r.report("maintenance, long transactions and reads on standbys succeed", detail, err)
	detail, err = r.fresh.judge()
	r.report("fresh reads see every acknowledged commit", detail, err)
	r.judgeActivities()
	detail, err = r.judgeTransactions(len(r.effects))
	r.report("transactions are strictly serializable", detail, err)
	detail, err = r.judgeKeys(len(r.effects), r.output+"/keys.html")
	r.report("keys are linearizable", detail, err)
}

func (r *physicalRun) run(kinds []fault, count int) {
	r.form()
	// The first clones prove that the messages are still recognized.
	if !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.attempts().restarts > 1 && n.attempts().copies > 0 }) {
		r.fail(errors.New("the logs report no restart for a clone of the seed"))
	}
	if !r.nodes[0].log.has(startupPrefix + "LOG:") {
		r.fail(errors.New("the logs do not identify the startup process"))
	}
	if clones := r.examineLogs("the setup", nil); clones < len(r.members())-1 {
		r.fail(fmt.Errorf("the logs report %d clones of the seed", clones))
	}
	r.strikeAll(kinds, count)
	printEffects(r.effects)
	r.judgeAll()
	if r.failed > 0 {
		fmt.Printf("The logs are in %s\n", r.output)
	}
	fmt.Printf("%d passed, %d failed\n", r.passed, r.failed)
}

// selectFaults takes names that are separated by spaces, or none for all faults.
func selectFaults(names string) ([]fault, error) {
	var selected []fault
	for name := range strings.FieldsSeq(names) {
		i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown fault %q; test/histories/faults.go lists them", name)
		}
		selected = append(selected, faults[i])
	}
	if selected == nil {
		return faults, nil
	}
	return selected, nil
}

func runPhysical(arguments []string) error {
	r, place := &physicalRun{cluster: &cluster{history: &history{begun: time.Now()}, tally: tally{records: map[string]taskRecord{}}}}, &site{}
	flags := flag.NewFlagSet("physical", flag.ExitOnError)
	flags.StringVar(&place.base, "base", "", "the directory for the disks")
	flags.StringVar(&place.root, "root", "", "the servers' root directory")
	flags.IntVar(&place.uid, "uid", 0, "the servers' user")
	flags.IntVar(&place.gid, "gid", 0, "the servers' group")
	flags.StringVar(&r.output, "output", "", "the directory for logs and results")
	flags.StringVar(&r.checkLogs, "check-logs", "", "the path of tools/check-logs")
	flags.BoolVar(&r.tls, "tls", false, "encrypt all connections")
	nodes, count := flags.Int("nodes", 3, "the number of voters"), flags.Int("faults", 0, "the number of faults")
	seed, only := flags.Uint64("seed", 0, "selects the faults"), flags.String("only", "", "the kinds of faults")
	hasWitness := flags.Bool("witness", false, "make the last voter a witness")
	_ = flags.Parse(arguments)
	if os.Getpid() != 1 {
		return errors.New("this changes routes and mounts, so it runs only in the namespaces that test/histories/physical creates")
	}
	kinds, err := selectFaults(*only)
	if err = errors.Join(err, checkJudge(), checkListJudge()); err != nil {
		return err
	}
	r.ctx, r.fail = context.WithCancelCause(context.Background())
	r.random = rand.New(rand.NewPCG(*seed, 0))
	if r.journal, err = os.Create(r.output + "/faults.log"); err != nil {
		return err
	}
	for number := 1; number <= *nodes+1; number++ {
		n := &node{machine: machine{place, number}, id: number, log: &serverLog{}}
		if n.log.file, err = os.Create(fmt.Sprintf("%s/%v.log", r.output, n)); err != nil {
			return err
		}
		r.nodes = append(r.nodes, n)
	}
	r.nodes, r.replica = r.nodes[:*nodes], r.nodes[*nodes]
	if *hasWitness {
		r.nodes, r.witness = r.nodes[:*nodes-1], r.nodes[*nodes-1]
		r.witness.isWitness = true
	}
	if r.run(kinds, *count); r.failed > 0 {
		os.Exit(1)
	}
	return nil
}
