// worker NAME NODE...: processes the jobs under jobs/ and stores their results under results/.
//
// Each job gets exactly one result, however many workers run or crash.
package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

func work(name, task string) string {
	time.Sleep(200 * time.Millisecond)
	return task + " by " + name
}

func do(ctx context.Context, client *paxoskv.Client, name, job string, lock *paxoskv.Lease) error {
	defer lock.Release()
	task, exists, err := client.Get(ctx, job)
	if err != nil || !exists { // The previous holder may have finished it.
		return err
	}
	fmt.Println(name, "has", job)
	// This writes nothing if another worker has taken over the job.
	check := []paxoskv.Check{{"lock": job, "token": lock.Token}, {"key": job, "exists": true}}
	change := []paxoskv.Operation{{"op": "delete", "key": job},
		{"op": "put", "key": "results/" + strings.TrimPrefix(job, "jobs/"), "value": work(name, task)}}
	outcome, err := client.Txn(ctx, check, change, nil)
	if err == nil {
		fmt.Println(name, map[bool]string{true: "has done", false: "was too late for"}[outcome.Succeeded], job)
	}
	return err
}

// doNext does the first free job, or pauses if there is none.
func doNext(ctx context.Context, client *paxoskv.Client, name string) error {
	jobs, err := client.GetPrefix(ctx, "jobs/", paxoskv.Limit(100))
	if err != nil {
		return err
	}
	for _, job := range slices.Sorted(maps.Keys(jobs)) {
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
