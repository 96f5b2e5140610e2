// adapter runs one command of PaxosKV::Libraries with the library of clients/go.
package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

var (
	name, command, subject, requestID = os.Args[1], os.Args[5], os.Args[6], os.Args[7]

	ctx    = context.Background()
	ttl    = seconds(os.Args[4])
	client = must(paxoskv.New(os.Args[8:], paxoskv.Options{Timeout: seconds(os.Args[2]), NodeTimeout: seconds(os.Args[3])}))
)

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
	return must(paxoskv.Read(ctx, client, pgx.RowTo[*string], "SELECT paxos_get($1)", "stop"))[0] != nil
}

func write() { say("value", must(paxoskv.WriteWithID[int64](ctx, client, requestID, subject))) }

func burst() {
	var group sync.WaitGroup
	for range 50 {
		group.Go(write)
	}
	group.Wait()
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

func main() {
	defer client.Close()
	map[string]func(){"write": write, "burst": burst, "repeat": repeat, "turns": turns, "elect": elect,
		"register": register, "cancel": cancel, "cache": cache, "status": status}[command]()
}
