// The clients of bench/calls.  For each call, it prints the CPU time that the servers and this process take, as arguments of
// record in bench/results.sh.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	only      = flag.String("only", "", "measure only the groups whose name contains this")
	scale     = flag.Int("scale", 10, "10 gives the sizes in the manual")
	rounds    = flag.Int("rounds", 5, "how often the systems take turns")
	url       = flag.String("url", "", "a node of a cluster without shards")
	shardURL  = flag.String("shard-url", "", "a node of the first of the shards a and b")
	endpoint  = flag.String("endpoint", "", "a node of etcd, if there is one")
	pids      = flag.String("pids", "", "the servers of that cluster")
	shardPids = flag.String("shard-pids", "", "those of the shards")
	etcdPids  = flag.String("etcd-pids", "", "those of etcd")

	ctx = context.Background()
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// A call on one system.
type call struct {
	system string
	pids   string
	run    func()
}

type database struct {
	*pgx.Conn
	pids string
}

func connect(url, pids string) database { return database{must(pgx.Connect(ctx, url)), pids} }

func (d database) exec(sql string, arguments ...any) { must(d.Exec(ctx, sql, arguments...)) }

func (d database) number(sql string, arguments ...any) (number int64) {
	must(0, d.QueryRow(ctx, sql, arguments...).Scan(&number))
	return number
}

// query fails unless each run returns that many rows.
func (d database) query(system string, rows int64, sql string, arguments ...any) call {
	return call{system, d.pids, func() {
		result := must(d.Query(ctx, sql, arguments...))
		for result.Next() {
		}
		if result.Err() != nil || result.CommandTag().RowsAffected() != rows {
			log.Fatalf("%s: %v, %v", sql, result.CommandTag(), result.Err())
		}
	}}
}

// etcd is nil if there is none.
var etcd *clientv3.Client

func onEtcd(run func()) call {
	if etcd == nil {
		return call{}
	}
	return call{"etcd", *etcdPids, run}
}

func fieldsOf(file string) []string {
	text, _ := os.ReadFile(file)
	return strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
}

// withDescendants returns these processes and all below them.
func withDescendants(pids string) []string {
	children := map[string][]string{}
	for _, file := range must(filepath.Glob("/proc/[0-9]*/stat")) {
		if fields := fieldsOf(file); len(fields) > 1 {
			children[fields[1]] = append(children[fields[1]], filepath.Base(filepath.Dir(file)))
		}
	}
	found := strings.Fields(pids)
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i]]...)
	}
	return found
}

// processorTimes has the nanoseconds of each thread of these processes.
func processorTimes(pids ...string) map[string]int {
	times := map[string]int{}
	for _, pid := range pids {
		for _, file := range must(filepath.Glob("/proc/" + pid + "/task/*/schedstat")) {
			if fields := fieldsOf(file); len(fields) > 0 {
				times[file] = must(strconv.Atoi(fields[0]))
			}
		}
	}
	return times
}

// measure returns the CPU milliseconds per call.
func measure(c call) float64 {
	c.run()
	processes := append(withDescendants(c.pids), "self")
	before, calls, used := processorTimes(processes...), 0, 0
	for begun := time.Now(); time.Since(begun) < 200*time.Millisecond; calls++ {
		c.run()
	}
	for thread, time := range processorTimes(processes...) {
		used += time - before[thread]
	}
	return float64(used) / 1e6 / float64(calls)
}

// compare takes the last call as the baseline.
func compare(work string, calls ...call) {
	for range *rounds {
		for i := range calls {
			if c := calls[len(calls)-1-i]; c.run != nil {
				fmt.Printf("%s\t%s\t1\t%f\tms CPU\n", work, c.system, measure(c))
			}
		}
	}
}

func main() {
	flag.Parse()
	if *endpoint != "" {
		etcd = must(clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}}))
	}
	for _, group := range groups {
		if strings.Contains(group.name, *only) {
			group.measure(connect(*url, *pids))
		}
	}
}
