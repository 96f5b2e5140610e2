// worker NAME NODE...: processes the jobs under jobs/ and stores their results under results/.
//
// Each job gets exactly one result, however many workers run or crash.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

func work(name, task string) string {
	time.Sleep(200 * time.Millisecond)
	return task + " by " + name
}

func do(ctx context.Context, client *paxoskv.Client, name, job string, lock *paxoskv.Lease) error {
	defer lock.Release()
	tasks, err := paxoskv.Read(ctx, client, pgx.RowTo[string], "SELECT value FROM paxos_get_row($1)", job)
	if err != nil || len(tasks) == 0 { // The previous holder may have finished it.
		return err
	}
	fmt.Println(name, "has", job)
	// This writes nothing if another worker has taken over the job.
	check := []map[string]any{{"lock": job, "token": lock.Token}, {"key": job, "exists": true}}
	change := []map[string]any{{"op": "delete", "key": job},
		{"op": "put", "key": "results/" + strings.TrimPrefix(job, "jobs/"), "value": work(name, tasks[0])}}
	txn := "SELECT (paxos_txn($1, $2, '[]', request_id => $3) -> 'succeeded')::boolean"
	done, err := paxoskv.Write[bool](ctx, client, txn, check, change)
	if err == nil {
		fmt.Println(name, map[bool]string{true: "has done", false: "was too late for"}[done], job)
	}
	return err
}

// doNext does the first free job, or pauses if there is none.
func doNext(ctx context.Context, client *paxoskv.Client, name string) error {
	jobs, err := paxoskv.Read(ctx, client, pgx.RowTo[string], "SELECT key FROM paxos_prefix('jobs/', 100)")
	if err != nil {
		return err
	}
	for _, job := range jobs {
		lock, err := client.TryLock(ctx, job, 10*time.Second)
		if err != nil {
			return err
		}
		if lock != nil {
			return do(ctx, client, name, job, lock)
		}
	}
	time.Sleep(500 * time.Millisecond) // A watch would not announce that a crashed worker's job is free.
	return nil
}

func main() {
	name := os.Args[1]
	client, err := paxoskv.New(os.Args[2:], paxoskv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for err == nil {
		err = doNext(context.Background(), client, name)
	}
	log.Fatal(err)
}
