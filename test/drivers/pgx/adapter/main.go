// adapter runs one command of PaxosKV::Libraries with the library of clients/go.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

var (
	name, command, subject, requestID = os.Args[1], os.Args[5], os.Args[6], os.Args[7]

	ctx    = context.Background()
	ttl    = seconds(os.Args[4])
	client = must(paxoskv.New(os.Args[8:], paxoskv.Options{Timeout: seconds(os.Args[2]), NodeTimeout: seconds(os.Args[3]), Connect: connect}))
)

var logins struct {
	sync.Mutex
	now, most int
}

func countLogin(change int) {
	logins.Lock()
	defer logins.Unlock()
	logins.now += change
	logins.most = max(logins.most, logins.now)
}

func connect(ctx context.Context, config *pgx.ConnConfig) (*pgx.Conn, error) {
	if strings.HasPrefix(name, "slow") {
		countLogin(1)
		time.Sleep(1500 * time.Millisecond)
		countLogin(-1)
	}
	if command == "calls" {
		config.Password = "apple"
	}
	return pgx.ConnectConfig(ctx, config)
}

func seconds(text string) time.Duration { return must(time.ParseDuration(text + "s")) }

func say(words ...any) { fmt.Println(append([]any{name}, words...)...) }

// must reports an error, and exits.
func must[T any](value T, err error) T {
	var unknown *paxoskv.UnknownOutcomeError
	var answer *pgconn.PgError
	switch {
	case err == nil:
		return value
	case errors.As(err, &unknown):
		say("unknown", unknown.RequestID)
	case errors.Is(err, paxoskv.ErrUnavailable):
		say("unavailable")
	case errors.As(err, &answer):
		say("error", answer.Code)
	default:
		say("error", err)
	}
	os.Exit(0)
	return value
}

func isStopped() bool {
	time.Sleep(100 * time.Millisecond)
	return get("stop") != "none"
}

func get(key string, options ...paxoskv.Option) string {
	value, exists, err := client.Get(ctx, key, options...)
	return map[bool]string{true: value, false: "none"}[must(exists, err)]
}

func read() { say("rows", len(must(paxoskv.Read(ctx, client, pgx.RowToMap, subject)))) }

func write() { say("value", must(paxoskv.WriteWithID[int64](ctx, client, requestID, subject))) }

func burst() {
	var group sync.WaitGroup
	for range 50 {
		group.Go(write)
	}
	group.Wait()
}

func hurry() {
	var group sync.WaitGroup
	var isServed atomic.Bool
	deadline := time.Now().Add(5 * time.Second)
	for range 30 {
		group.Go(func() {
			for time.Now().Before(deadline) {
				if _, _, err := client.Get(ctx, subject); err == nil {
					isServed.Store(true)
					return
				}
			}
		})
	}
	group.Wait()
	logins.Lock()
	defer logins.Unlock()
	say(map[bool]string{true: "served", false: "starved"}[isServed.Load()], logins.most)
}

func repeat() {
	for !isStopped() {
		write()
	}
}

func turns() {
	for !isStopped() {
		lease := must(client.Lock(ctx, subject, ttl))
		say("granted", lease.Token)
		time.Sleep(50 * time.Millisecond)
		say("releasing", lease.Token)
		lease.Release()
	}
}

func elect() {
	lease := must(client.Elect(ctx, subject, name, ttl))
	say("granted", lease.Token)
	<-lease.Context().Done()
	say(map[bool]string{true: "held", false: "lost"}[lease.Held()], lease.Token)
}

func register() {
	lease := must(client.Lease(ctx, ttl))
	must(lease.Put(ctx, subject, name, "default"))
	say("granted", lease.Token)
	<-lease.Context().Done()
}

func cancel() {
	wait, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	if lease, err := client.Lock(wait, subject, ttl); !errors.Is(err, context.DeadlineExceeded) {
		say("granted", must(lease, err).Token)
	} else {
		say("canceled", map[bool]string{true: "busy", false: "free"}[must(client.TryLock(ctx, subject, ttl)) == nil])
	}
	time.Sleep(time.Hour)
}

func cache() {
	cache := must(client.Cache(ctx, "default", strings.Fields(subject)...))
	for keys := range cache.Snapshots(ctx) {
		words := []any{"keys"}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			words = append(words, fmt.Sprintf("%s=%.10s", key, keys[key]))
		}
		say(words...)
	}
	must(0, cache.Err())
}

func status() {
	for cache := must(client.Cache(ctx, "default", subject)); ; time.Sleep(500 * time.Millisecond) {
		value, _ := cache.Get(subject)
		say(map[bool]string{true: "current", false: "stale"}[cache.Current()], value)
	}
}

func attempt() {
	say(map[bool]string{true: "busy", false: "granted"}[must(client.TryLock(ctx, subject, ttl)) == nil])
}

func watch() {
	for changes, err := range client.Watch(ctx, 0, "default", subject) {
		words := []any{"changes", must(changes, err).Revision, changes.Reset}
		for _, event := range changes.Events {
			words = append(words, event.Key+"="+event.Value)
		}
		say(words...)
	}
}

func ports() {
	for range 3 {
		say("port", must(paxoskv.Read(ctx, client, pgx.RowTo[int], "SELECT inet_server_port()"))[0])
		paxoskv.Read(ctx, client, pgx.RowToMap, subject)
		wait, stop := context.WithTimeout(ctx, 200*time.Millisecond)
		client.Lock(wait, "taken", ttl)
		stop()
	}
	say("done")
}

type observedContext struct {
	context.Context
	observe func()
}

func (c observedContext) Err() error {
	c.observe()
	return c.Context.Err()
}

func crowd() {
	var leases, locks []*paxoskv.Lease
	var caches []*paxoskv.Cache
	var waiters sync.WaitGroup
	for range 200 {
		leases = append(leases, must(client.Lease(ctx, ttl)))
	}
	for number := range 11 {
		locks = append(locks, must(client.Lock(ctx, fmt.Sprint(subject, "/", number), ttl)))
		caches = append(caches, must(client.Cache(ctx, "default", subject+"/")))
	}
	for number := range 150 {
		// Goroutines could overtake each other.  Lock first looks at its context once it has its place in the client's queue.
		queued := make(chan struct{})
		ctx := observedContext{ctx, sync.OnceFunc(func() { close(queued) })}
		waiters.Go(func() {
			defer must(client.Lock(ctx, fmt.Sprint(subject, "/", max(number-139, 0)), ttl)).Release()
			say("turn", max(number-139, 0), number)
		})
		<-queued
	}
	for !isStopped() {
	}
	revision := must(client.Put(ctx, subject+"/key", "1"))
	for _, cache := range caches {
		must(0, cache.WaitFor(ctx, revision))
	}
	say("held", len(slices.DeleteFunc(append(leases, locks...), func(lease *paxoskv.Lease) bool { return !lease.Held() })))
	for _, lock := range locks {
		lock.Release()
	}
	waiters.Wait()
	say("done")
}

func pairs(keys map[string]*string) (words string) {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		words += " " + key + "=" + *cmp.Or(keys[key], pointer("none"))
	}
	return strings.TrimSpace(words)
}

func pointer(text string) *string { return &text }

func calls() {
	at, hour, large := paxoskv.Partition(subject), paxoskv.TTL(time.Hour), bytes.Repeat([]byte("\x00\xff\\"), 400_000)
	getBytes := func(key string) []byte { value, _, err := client.GetBytes(ctx, key, at); return must(value, err) }
	say("get", get("k", at), must(client.Put(ctx, "k", `é "'\`, at)) > 0, get("k", at))
	must(client.PutBytes(ctx, "bytes", large, at, hour))
	say("bytes", bytes.Equal(getBytes("bytes"), large), fmt.Sprintf("%x", getBytes("k")))
	say("cas", must(client.CAS(ctx, "c", pointer("0"), "1", at)), must(client.CAS(ctx, "c", nil, "1", at)),
		must(client.CAS(ctx, "c", pointer("1"), "2", at)), get("c", at))
	say("increment", must(client.Increment(ctx, "n", 5, at, hour)), must(client.Increment(ctx, "n", -1, at)))
	first := must(client.Batch(ctx, map[string]string{"b/2": paxoskv.FromBytes([]byte{1}), `b/"1`: "x"}, at))
	all := map[string]*string{}
	for key, value := range must(client.GetPrefix(ctx, "b/", at)) {
		all[key] = &value
	}
	say("batch", pairs(all), strings.Join(slices.Collect(maps.Keys(must(client.GetPrefix(ctx, "b/", at, paxoskv.Limit(1))))), " "),
		must(client.Batch(ctx, nil, at)))
	say("delete", must(client.Delete(ctx, "k", at)), must(client.Delete(ctx, "k", at)))
	say("repeat", must(client.Increment(ctx, "once", 1, at, paxoskv.RequestID(name))), must(client.Increment(ctx, "once", 1, at, paxoskv.RequestID(name))))
	lock := must(client.Lock(ctx, subject, ttl))
	must(client.Put(ctx, name, "1", paxoskv.WithLease(lock)))
	txn := func() paxoskv.Outcome {
		return must(client.Txn(ctx, []paxoskv.Check{{"lock": subject, "token": lock}, {"lease": lock.Token}, {"key": "n", "value": 3, "compare": ">"}},
			[]paxoskv.Operation{{"op": "put", "key": "t", "value": []byte{2}, "ttl": time.Hour}}, []paxoskv.Operation{{"op": "get", "key": "t"}}, at))
	}
	say("txn", txn().Succeeded, get(name), map[bool]string{true: "none"}[must(client.TryLock(ctx, subject, ttl)) == nil])
	lock.Release()
	outcome := txn()
	say("txn", outcome.Succeeded, outcome.Results[0].Value, get(name), lock.Held())
	cache := must(client.Cache(ctx, subject, "b/"))
	next, _ := iter.Pull(cache.Changes(ctx))
	news, _ := next()
	say("cache", cache.Current(), pairs(news))
	must(0, cache.WaitFor(ctx, must(client.Put(ctx, "b/3", "y", at))))
	must(client.Delete(ctx, "b/2", at))
	must(0, cache.Sync(ctx))
	news, _ = next()
	say("cache", cache.Snapshot()["b/3"], cache.Revision() > first, pairs(news))
	words := []any{"watch"}
	for changes, err := range client.Watch(ctx, first, subject, `b/"`, "b/2", "b/3") {
		if words = append(words, must(changes, err).Events[0].Kind+":"+changes.Events[0].Key); len(words) == 3 {
			break
		}
	}
	say(words...)
}

// measure returns the microseconds of CPU time for one call.
func measure(count int, call func()) float64 {
	var before, after syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	for range count {
		call()
	}
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return float64((after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano())/int64(count)/100) / 10
}

func speed() {
	driver, rounds := must(pgx.Connect(ctx, os.Args[8])), must(strconv.Atoi(subject))
	bare := func(sql string, args ...any) (value any) {
		must(0, driver.QueryRow(ctx, sql, args...).Scan(&value))
		return value
	}
	for range rounds {
		say("put paxoskv", measure(1000, func() { must(client.Put(ctx, "k", "v")) }))
		say("put driver", measure(1000, func() { bare("SELECT paxos_put($1, $2)", "k", "v") }))
		say("get paxoskv", measure(1000, func() { get("k") }))
		say("get driver", measure(1000, func() { bare("SELECT paxos_get($1)", "k") }))
		say("lock paxoskv", measure(1000, func() { must(client.Lock(ctx, "l", ttl)).Release() }))
		say("lock driver", measure(1000, func() { bare("SELECT paxos_end_lease($1)", bare("SELECT paxos_lock($1, $2)", "l", ttl)) }))
	}
	next, _ := iter.Pull(must(client.Cache(ctx, "default", "cached/")).Changes(ctx))
	next()
	for range rounds {
		// Another process writes, so that only the cache's work is counted.
		writer := exec.Command("psql", "-Xq", os.Args[8])
		for n := range 1000 {
			writer.Args = append(writer.Args, fmt.Sprintf("-cSELECT paxos_put('cached/%d', 'new')", n))
		}
		must(0, writer.Start())
		say("change paxoskv", measure(1, func() {
			for count := 0; count < 1000; {
				news, _ := next()
				count += len(news)
			}
		})/1000)
		must(0, writer.Wait())
	}
}

func mistakes() {
	judge := func(_ any, err error) { say(map[bool]string{true: "accepted", false: "refused"}[err == nil]) }
	judge(paxoskv.Write[int64](ctx, client, "SELECT paxos_increment(@key, request_id => @request_id)", pgx.NamedArgs{"key": "k"}))
	judge(paxoskv.Write[int64](ctx, client, "SELECT paxos_put($1, $2::text, request_id => $2)", "k", "v"))
	judge(client.Delete(ctx, "k", paxoskv.TTL(time.Hour)))
	judge(client.Batch(ctx, map[string]string{"k": "\xff"}))
	judge(client.Txn(ctx, nil, []paxoskv.Operation{{"op": "put", "key": "k", "value": "\xff"}}, nil))
	judge(paxoskv.Write[bool](ctx, client, "SELECT paxos_delete($1, request_id => $2)", pgx.QueryExecModeExec, "k"))
	judge(paxoskv.Read(ctx, client, pgx.RowTo[*string], "SELECT paxos_get($1)", pgx.QueryExecModeExec, "k"))
}

func main() {
	defer client.Close()
	map[string]func(){"write": write, "burst": burst, "repeat": repeat, "turns": turns, "elect": elect,
		"register": register, "cancel": cancel, "cache": cache, "status": status, "read": read, "attempt": attempt,
		"watch": watch, "ports": ports, "crowd": crowd, "calls": calls, "mistakes": mistakes, "speed": speed, "hurry": hurry}[command]()
}
