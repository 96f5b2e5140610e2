// Clients of etcd for bench/compare: each puts or gets in a loop, as pgbench's clients do.  Eight share a connection,
// with which etcd is faster than with one for each.  It writes a log as pgbench -l does (client, number, microseconds, script), and the rate in pgbench's words.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	endpoints = flag.String("endpoints", "", "of all servers; a mix uses all of them, and other work the leader")
	work      = flag.String("work", "put", "load, put, get or mix")
	writes    = flag.Int("writes", 0, "percentage of puts in a mix")
	clients   = flag.Int("clients", 1, "how many at once")
	seconds   = flag.Int("seconds", 1, "how long")
	keys      = flag.Int("keys", 100000, "how many there are")
	prefix    = flag.String("prefix", "", "of all keys")
	run       = flag.Int("run", 0, "number of this run, a part of each value")
	filler    = flag.String("filler", "", "a file with the rest of each value")
	logFile   = flag.String("log", "", "a file for the log")
)

func connect(endpoint string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: 10 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	return client
}

// leader waits for one, for half a minute at most.
func leader() string {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		for _, endpoint := range strings.Split(*endpoints, ",") {
			client := connect(endpoint)
			status, err := client.Status(ctx, endpoint)
			client.Close()
			if err == nil && status.Leader == status.Header.MemberId {
				return endpoint
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	log.Fatal("etcd has no leader")
	return ""
}

// key of a client's nth put: the same as in bench/compare.
func key(client, n int) string {
	return fmt.Sprint(*prefix, n*7919%(*keys / *clients)**clients+client)
}

// load puts all keys, by many transactions at once.
func load(client *clientv3.Client, rest string) {
	const loaders = 32
	const together = 100 // etcd allows 128 operations in a transaction
	var wait sync.WaitGroup
	for i := range loaders {
		wait.Go(func() {
			for from := i * together; from < *keys; from += loaders * together {
				var puts []clientv3.Op
				for k := from; k < from+together && k < *keys; k++ {
					puts = append(puts, clientv3.OpPut(fmt.Sprint(*prefix, k), rest))
				}
				if _, err := client.Txn(context.Background()).Then(puts...).Commit(); err != nil {
					log.Fatal(err)
				}
			}
		})
	}
	wait.Wait()
}

// skewedKey has the same distribution as in bench/compare.
func skewedKey() string {
	return fmt.Sprint(*prefix, int(math.Exp(rand.Float64()*math.Log(float64(*keys))))-1)
}

type call struct {
	microseconds int64
	script       int // in a mix, 0 for a get and 1 for a put
}

func callOnce(client *clientv3.Client, id, n int, rest string) (script int, err error) {
	switch {
	case *work == "put":
		_, err = client.Put(context.Background(), key(id, n), fmt.Sprintf("%d.%d.%d.%s", *run, id, n, rest))
	case *work == "get":
		_, err = client.Get(context.Background(), fmt.Sprint(*prefix, rand.Intn(*keys)))
	case rand.Intn(100) < *writes:
		script = 1
		_, err = client.Put(context.Background(), skewedKey(), strings.Repeat("x", 100))
	default:
		_, err = client.Get(context.Background(), skewedKey())
	}
	return
}

// loop until the time is over.
func loop(client *clientv3.Client, id int, rest string, until time.Time) (calls []call) {
	for n := 1; time.Now().Before(until); n++ {
		begun := time.Now()
		script, err := callOnce(client, id, n, rest)
		if err != nil {
			log.Fatal(err)
		}
		calls = append(calls, call{time.Since(begun).Microseconds(), script})
	}
	return calls
}

func main() {
	flag.Parse()
	rest, err := os.ReadFile(*filler)
	if err != nil {
		log.Fatal(err)
	}
	endpoint := leader()
	if *work == "load" {
		load(connect(endpoint), string(rest))
		return
	}

	const sharing = 8
	connections := make([]*clientv3.Client, (*clients+sharing-1)/sharing)
	for i := range connections {
		if all := strings.Split(*endpoints, ","); *work == "mix" {
			endpoint = all[i%len(all)]
		}
		connections[i] = connect(endpoint)
		if _, err := connections[i].Get(context.Background(), "connected"); err != nil {
			log.Fatal(err)
		}
	}
	took := make([][]call, *clients)
	var wait sync.WaitGroup
	begun := time.Now()
	until := begun.Add(time.Duration(*seconds) * time.Second)
	for i := range took {
		wait.Go(func() { took[i] = loop(connections[i/sharing], i, string(rest), until) })
	}
	wait.Wait()
	elapsed := time.Since(begun).Seconds()

	file, err := os.Create(*logFile)
	if err != nil {
		log.Fatal(err)
	}
	out := bufio.NewWriter(file)
	total := 0
	for i := range took {
		total += len(took[i])
		for n, c := range took[i] {
			fmt.Fprintln(out, i, n, c.microseconds, c.script)
		}
	}
	if err := out.Flush(); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("tps = %f (without initial connection time)\n", float64(total)/elapsed)
}
