// What bench/leases measures, by each system's own driver: -paxoskv and -etcd name the nodes, -paxoskv-pids and -etcd-pids the
// processes whose children and own processor time count.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A client is one connection to one node.
type client interface {
	put(key, value string) error
	// watch tells the value of each put of a key with that prefix, for ever; it calls ready when it will miss none.
	watch(prefix string, ready func(), told func(value string)) error
	// lock returns when it has the lock, which lives with this client.
	lock(name string) error
	// lockAndUnlock takes the lock, calls held and releases it, for ever.
	lockAndUnlock(name string, held func()) error
	// keepAlive begins n leases and keeps them alive for ever; it calls ready when all have begun, and answered for each
	// keep-alive.
	keepAlive(n int, ttl time.Duration, ready func(), answered func(alive bool))
	// keepAliveTogether is the same, with as few calls as the system allows.
	keepAliveTogether(n int, ttl time.Duration, ready func(), answered func(alive bool))
	// lease begins one more.
	lease(ttl time.Duration) error
	close()
}

type system struct {
	name    string
	connect func(node string) (client, error)
	nodes   []string
	pids    []string
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func check(err error) { must(0, err) }

func (s *system) client(i int) client { return must(s.connect(s.nodes[i%len(s.nodes)])) }

func median(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)/2]
}

// figure is a value and its unit, as arguments of record in bench/results.sh, each after a tab.
func figure[T int | int64 | float64](value T, unit string) string {
	return fmt.Sprintf("\t%v\t%s", value, unit)
}

func ms(d time.Duration) string { return figure(1000*d.Seconds(), "ms") }

// event: from the moment when a put is sent until a watcher on another node has it.
func event(s *system) string {
	const rounds = 100
	begun := make([]time.Time, rounds)
	told := make(chan time.Duration)
	ready := make(chan bool)
	go func() {
		check(s.client(1).watch("event/", func() { ready <- true }, func(value string) {
			told <- time.Since(begun[must(strconv.Atoi(value))])
		}))
	}()
	<-ready
	writer := s.client(0)
	var times []time.Duration
	for i := range rounds {
		begun[i] = time.Now()
		check(writer.put("event/key", strconv.Itoa(i)))
		times = append(times, <-told)
		time.Sleep(20 * time.Millisecond)
	}
	return ms(median(times))
}

// events: how many a second so many watchers on all nodes have, when 8 clients put as fast as they can.
func events(watchers int) func(s *system) string {
	return func(s *system) string {
		const writers = 8
		puts := min(max(100_000/watchers, 200), 5000)
		prefix := fmt.Sprintf("events %d/", watchers)
		var wait, all sync.WaitGroup
		wait.Add(watchers)
		all.Add(watchers * puts)
		for i := range watchers {
			c := s.client(i)
			go func() { check(c.watch(prefix, wait.Done, func(string) { all.Done() })) }()
		}
		wait.Wait()
		clients := make([]client, writers)
		for i := range clients {
			clients[i] = s.client(i)
		}
		var next atomic.Int64
		begun := time.Now()
		for i, c := range clients {
			go func() {
				for next.Add(1) <= int64(puts) {
					check(c.put(prefix+strconv.Itoa(i), "value"))
				}
			}()
		}
		all.Wait()
		return figure(float64(watchers*puts)/time.Since(begun).Seconds(), "/s")
	}
}

// steadyPuts puts 500 times a second, for so long that each watcher's wait ends once.
func steadyPuts(s *system) (latency, processor time.Duration) {
	writer := s.client(0)
	defer writer.close()
	var times []time.Duration
	pace := time.NewTicker(2 * time.Millisecond)
	defer pace.Stop()
	used := processorTime(s.pids)
	for begun := time.Now(); time.Since(begun) < 30*time.Second; <-pace.C {
		asked := time.Now()
		check(writer.put(fmt.Sprintf("busy/%04d/key", len(times)%1000), "value"))
		times = append(times, time.Since(asked))
	}
	return median(times), (processorTime(s.pids) - used) / time.Duration(len(times))
}

// idle: what a put takes beside so many connections that do nothing, and when each of them watches a prefix that nobody writes to.
func idle(watchers int) func(s *system) string {
	return func(s *system) string {
		clients := make([]client, watchers)
		for i := range clients {
			clients[i] = s.client(i)
		}
		latency, processor := steadyPuts(s)
		for i, c := range clients {
			ready := make(chan bool)
			go func() {
				check(c.watch(fmt.Sprintf("idle/%04d/", i), func() { close(ready) }, func(string) { log.Fatal("an idle watcher has a put") }))
			}()
			<-ready
		}
		latencyWith, processorWith := steadyPuts(s)
		return figure(latency.Microseconds(), "us without") + figure(latencyWith.Microseconds(), "us with") +
			figure(processor.Microseconds(), "us CPU without") + figure(processorWith.Microseconds(), "us CPU with")
	}
}

// watchedPuts measures the servers' CPU time per put of a key with 300 watchers, or with as many that watch other long prefixes.
func watchedPuts(areConcerned bool) func(s *system) string {
	return func(s *system) string {
		const watchers, puts, stem = 300, 300, "tenants/0123456789abcdef0123456789abcdef/services/0123456789abcdef0123456789abcdef/"
		var wait sync.WaitGroup
		wait.Add(watchers)
		for i := range watchers {
			c, prefix := s.client(i), fmt.Sprintf("%s%04d/", stem, i)
			if areConcerned {
				prefix = stem + "written/"
			}
			go func() { check(c.watch(prefix, wait.Done, func(string) { wait.Done() })) }()
		}
		wait.Wait()
		writer := s.client(0)
		put := func() {
			if areConcerned {
				wait.Add(watchers)
			}
			check(writer.put(stem+"written/key", "value"))
			wait.Wait()
		}
		// The first put also ends the sessions that an earlier measurement has left waiting.
		put()
		time.Sleep(3 * time.Second)
		used := processorTime(s.pids)
		for range puts {
			put()
		}
		return figure(((processorTime(s.pids) - used) / puts).Microseconds(), "us CPU")
	}
}

// contention measures the servers' CPU time per handover of a lock that all clients keep asking for.
func contention(contenders int) func(s *system) string {
	return func(s *system) string {
		const seconds = 5
		var handovers atomic.Int64
		for i := range contenders {
			c := s.client(i)
			go func() {
				check(c.lockAndUnlock(fmt.Sprint("contended ", os.Getpid()), func() { handovers.Add(1) }))
			}()
		}
		time.Sleep(2 * time.Second)
		used, before := processorTime(s.pids), handovers.Load()
		time.Sleep(seconds * time.Second)
		n := handovers.Load() - before
		return figure((processorTime(s.pids)-used).Microseconds()/n, "us CPU") + figure(n/seconds, "/s")
	}
}

// waitForLock returns a client of the second node, once it waits for the lock, and what tells when it has it.
func waitForLock(s *system) (client, <-chan time.Time) {
	next := s.client(1)
	locked := make(chan time.Time)
	go func() {
		check(next.lock("bench"))
		locked <- time.Now()
	}()
	time.Sleep(300 * time.Millisecond)
	return next, locked
}

// handover: from kill -9 of the process that has a lock until the next one has it.
func handover(s *system) string {
	var times []time.Duration
	for begun := time.Now(); len(times) < 20 && time.Since(begun) < 25*time.Second; {
		holder := exec.Command(os.Args[0], "-hold", s.name, s.nodes[0])
		out := must(holder.StdoutPipe())
		holder.Stderr = os.Stderr
		check(holder.Start())
		must(out.Read(make([]byte, 16)))
		next, locked := waitForLock(s)
		killed := time.Now()
		check(holder.Process.Kill())
		times = append(times, (<-locked).Sub(killed))
		holder.Wait()
		next.close() // and gives it back
	}
	return ms(median(times))
}

// hold is what the process does that is killed.
func hold(name, node string) {
	for _, s := range systems() {
		if s.name == name {
			check(must(s.connect(node)).lock("bench"))
			fmt.Println("locked")
			select {}
		}
	}
}

// serverDies: from kill -9 of the holder's server, which stays away, until the next one has the lock.
func serverDies(s *system) string {
	holder := s.client(0)
	defer runtime.KeepAlive(holder) // the collector would close its connection
	check(holder.lock("bench"))
	_, locked := waitForLock(s)
	server := processes(s.pids[:1])
	killed := time.Now()
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} { // so that none sees another one die
		for _, p := range server {
			syscall.Kill(p.pid, signal) // it may have ended by itself
		}
	}
	return ms((<-locked).Sub(killed))
}

// alive: so many leases of 30 s are kept alive through 200 clients.  What that takes of a processor and of each node's memory,
// and how long one more takes.
func alive(leases int, keep func(client, int, time.Duration, func(), func(bool))) func(s *system) string {
	return func(s *system) string {
		const ttl, seconds, keeper = 30 * time.Second, 20, "paxoskv lease keeper"
		workers := []string{"paxoskv consensus", "paxoskv apply"}
		var wait sync.WaitGroup
		var kept, ended atomic.Int64
		clients := make([]client, 200)
		for i := range clients {
			clients[i] = s.client(i)
			check(clients[i].lease(ttl))
		}
		memory, memoryOfKeepers := privateMemory(s.pids), privateMemory(s.pids, keeper)
		wait.Add(len(clients))
		for _, c := range clients {
			keep(c, leases/len(clients), ttl, wait.Done, func(alive bool) {
				if alive {
					kept.Add(1)
				} else {
					ended.Add(1)
				}
			})
		}
		wait.Wait()
		one := s.client(1)
		var times []time.Duration
		used, usedByWorkers := processorTime(s.pids), processorTime(s.pids, workers...)
		kept.Store(0)
		begun := time.Now()
		for ; time.Since(begun) < seconds*time.Second; time.Sleep(time.Second) {
			asked := time.Now()
			check(one.lease(ttl))
			times = append(times, time.Since(asked))
		}
		passed := time.Since(begun).Seconds()
		used, usedByWorkers = processorTime(s.pids)-used, processorTime(s.pids, workers...)-usedByWorkers
		keepAlives := float64(kept.Load())
		figures := figure(100*used.Seconds()/passed, "% of a core") + figure(ended.Load(), "expired") +
			figure(float64(used.Microseconds())/keepAlives, "us CPU") +
			figure((privateMemory(s.pids)-memory)/len(s.pids)>>20, "MB per node")
		if s.name == "paxoskv" {
			figures += figure(float64(usedByWorkers.Microseconds())/keepAlives, "us in workers") +
				figure((privateMemory(s.pids, keeper)-memoryOfKeepers)/len(s.pids)>>20, "MB in keeper")
		}
		return figures + ms(median(times)) + " for one more"
	}
}

var (
	only  = flag.String("only", "", "measure only what has this in its name")
	nodes = map[string]*string{
		"paxoskv": flag.String("paxoskv", "", "connection strings of all nodes, with ; between them"),
		"etcd":    flag.String("etcd", "", "endpoints of all nodes, with ; between them"),
	}
	pids = map[string]*string{
		"paxoskv": flag.String("paxoskv-pids", "", "of its servers"),
		"etcd":    flag.String("etcd-pids", "", "of its servers"),
	}
)

func systems() []*system {
	all := []*system{{name: "paxoskv", connect: connectPaxoskv}, {name: "etcd", connect: connectEtcd}}
	for _, s := range all {
		s.nodes = strings.Split(*nodes[s.name], ";")
		s.pids = strings.Fields(*pids[s.name])
	}
	return all
}

var measures = []struct {
	what    string
	clients int
	run     func(*system) string
}{
	{"a watcher on another node has a put after", 1, event},
	{"events a second, 1 watcher", 8, events(1)},
	{"events a second, 100 watchers", 8, events(100)},
	{"events a second, 1,000 watchers", 8, events(1000)},
	{"a put without / with 1,000 idle watchers", 1, idle(1000)},
	{"a put without / with 2,000 idle watchers", 1, idle(2000)},
	{"CPU per put with 300 watchers of it", 1, watchedPuts(true)},
	{"CPU per put with 300 watchers of other long prefixes", 1, watchedPuts(false)},
	{"CPU per lock handover, 10 contenders", 10, contention(10)},
	{"CPU per lock handover, 100 contenders", 100, contention(100)},
	{"a killed holder's lock is another one's after", 1, handover},
	{"10,000 leases renewed 50 at a time", 200, alive(10_000, client.keepAliveTogether)},
	{"10,000 leases kept alive one by one", 200, alive(10_000, client.keepAlive)},
	{"100,000 leases kept alive one by one", 200, alive(100_000, client.keepAlive)},
	{"a lock is another one's after its server died", 1, serverDies}, // the last one: a node is missing then
}

// apart measures in a process of its own, whose connections end with it.
func apart(measure, system int) string {
	arguments := append(slices.Clone(os.Args[1:]), strconv.Itoa(measure), strconv.Itoa(system))
	result, err := exec.Command(os.Args[0], arguments...).Output()
	if err != nil {
		var failed *exec.ExitError
		if errors.As(err, &failed) {
			os.Stderr.Write(failed.Stderr)
		}
		return figure(1, "failures")
	}
	return string(result)
}

func main() {
	if len(os.Args) == 4 && os.Args[1] == "-hold" {
		hold(os.Args[2], os.Args[3])
	}
	flag.Parse()
	if flag.NArg() == 2 {
		system := systems()[must(strconv.Atoi(flag.Arg(1)))]
		fmt.Print(measures[must(strconv.Atoi(flag.Arg(0)))].run(system))
		return
	}
	for m, measure := range measures {
		if !strings.Contains(measure.what, *only) {
			continue
		}
		for i, s := range systems() {
			if s.nodes[0] != "" {
				fmt.Printf("%s\t%s\t%d%s\n", measure.what, s.name, measure.clients, apart(m, i))
			}
		}
	}
}
