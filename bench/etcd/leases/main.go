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
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A client is one connection to one node.
type client interface {
	put(key, value string) error
	// watch tells the value of each put of a key with that prefix, for ever; it calls ready when it will miss none.
	watch(prefix string, ready func(), told func(value string)) error
	// lock returns when it has the lock, which lives with this client.
	lock(name string) error
	// keepAlive begins n leases and keeps them alive for ever; it calls ready when all have begun, and ended for each that ends.
	keepAlive(n int, ttl time.Duration, ready, ended func())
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

func ms(d time.Duration) string { return fmt.Sprintf("%.1f ms", float64(d.Microseconds())/1000) }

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
		return fmt.Sprintf("%.0f", float64(watchers*puts)/time.Since(begun).Seconds())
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

// idle: what a put takes beside 2,000 connections that do nothing, and when each of them watches a prefix that nobody writes to.
func idle(s *system) string {
	clients := make([]client, 2000)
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
	return fmt.Sprintf("%d / %d us, processors %d / %d us", latency.Microseconds(), latencyWith.Microseconds(),
		processor.Microseconds(), processorWith.Microseconds())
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
		next := s.client(1)
		locked := make(chan time.Time)
		go func() {
			check(next.lock("bench"))
			locked <- time.Now()
		}()
		time.Sleep(300 * time.Millisecond)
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

// alive: 10,000 leases of 30 s are kept alive through 200 clients; what that takes of a processor, and how long one more takes.
func alive(s *system) string {
	const leases, clients, ttl, seconds = 10_000, 200, 30 * time.Second, 40
	var wait sync.WaitGroup
	var ended atomic.Int64
	wait.Add(clients)
	for i := range clients {
		s.client(i).keepAlive(leases/clients, ttl, wait.Done, func() { ended.Add(1) })
	}
	wait.Wait()
	one := s.client(1)
	var times []time.Duration
	used := processorTime(s.pids)
	for begun := time.Now(); time.Since(begun) < seconds*time.Second; time.Sleep(time.Second) {
		asked := time.Now()
		check(one.lease(ttl))
		times = append(times, time.Since(asked))
	}
	used = processorTime(s.pids) - used
	return fmt.Sprintf("%.0f %% of a core, one more in %s, %d ended", 100*used.Seconds()/seconds, ms(median(times)), ended.Load())
}

// processorTime of these processes and all below them, also of those that have ended.
func processorTime(roots []string) time.Duration {
	files := must(os.ReadDir("/proc"))
	parent := map[string]string{}
	ticks := map[string]int{}
	for _, file := range files {
		text, err := os.ReadFile("/proc/" + file.Name() + "/stat")
		if _, isNumber := strconv.Atoi(file.Name()); isNumber != nil || err != nil {
			continue
		}
		fields := strings.Fields(string(text[strings.LastIndex(string(text), ")")+1:]))
		parent[file.Name()] = fields[1]
		for _, field := range fields[11:15] {
			ticks[file.Name()] += must(strconv.Atoi(field))
		}
	}
	total := 0
	for pid := range ticks {
		for at := pid; at != ""; at = parent[at] {
			if slices.Contains(roots, at) {
				total += ticks[pid]
				break
			}
		}
	}
	return time.Duration(total) * time.Second / 100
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
	what string
	run  func(*system) string
}{
	{"a watcher on another node has a put after", event},
	{"events a second, 1 watcher", events(1)},
	{"events a second, 100 watchers", events(100)},
	{"events a second, 1,000 watchers", events(1000)},
	{"a put without / with 2,000 idle watchers", idle},
	{"a killed holder's lock is another one's after", handover},
	{"10,000 leases kept alive", alive},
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
		return "failed"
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
	fmt.Printf("%-46s %-48s %s\n", "", "paxoskv", "etcd")
	for m, measure := range measures {
		if !strings.Contains(measure.what, *only) {
			continue
		}
		fmt.Printf("%-46s", measure.what)
		for i, s := range systems() {
			result := "-"
			if s.nodes[0] != "" {
				result = apart(m, i)
			}
			fmt.Printf(" %-48s", result)
		}
		fmt.Println()
	}
}
