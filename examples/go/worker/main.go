// worker NAME NODE...: processes the jobs under jobs/ and stores their results under results/.
//
// Each job gets exactly one result, however many workers run or crash.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

type job struct {
	key, task string
	token     int64
}

// take locks the first free job.  It returns nil if there is none.
func take(ctx context.Context, node *pgx.Conn) (*job, error) {
	rows, _ := node.Query(ctx, "SELECT key FROM paxos_prefix('jobs/', 100)")
	keys, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		var token *int64
		var task *string
		if err := node.QueryRow(ctx, "SELECT paxos_try_lock($1)", key).Scan(&token); err != nil {
			return nil, err
		}
		if token == nil {
			continue
		}
		if err := node.QueryRow(ctx, "SELECT paxos_get($1)", key).Scan(&task); err != nil {
			return nil, err
		}
		if task != nil {
			return &job{key, *task, *token}, nil
		}
		// The previous holder has finished it.
		if _, err := node.Exec(ctx, "SELECT paxos_unlock($1)", key); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// finish stores the result.  It returns false, and writes nothing, if another worker has taken over the job.
func finish(ctx context.Context, node *pgx.Conn, j *job, result string) (done bool, err error) {
	check := []map[string]any{{"lock": j.key, "token": j.token}, {"key": j.key, "exists": true}}
	change := []map[string]any{{"op": "delete", "key": j.key},
		{"op": "put", "key": "results/" + strings.TrimPrefix(j.key, "jobs/"), "value": result}}
	txn := "SELECT (paxos_txn($1, $2, '[]') -> 'succeeded')::boolean"
	if err = node.QueryRow(ctx, txn, check, change).Scan(&done); err == nil {
		_, err = node.Exec(ctx, "SELECT paxos_unlock($1)", j.key)
	}
	return
}

func work(name, task string) string {
	time.Sleep(200 * time.Millisecond)
	return task + " by " + name
}

func doJobs(ctx context.Context, name, url string) error {
	node, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer node.Close(ctx)
	var seen *int64
	for {
		job, err := take(ctx, node)
		if err == nil && job == nil {
			// Wait for new jobs, but only briefly: no event announces that a crashed worker's job is free.
			err = node.QueryRow(ctx, "SELECT max(seen) FROM paxos_watch($1, 'jobs/', '1 s')", seen).Scan(&seen)
		}
		if err != nil {
			return err
		}
		if job == nil {
			continue
		}
		fmt.Println(name, "has", job.key)
		done, err := finish(ctx, node, job, work(name, job.task))
		if err != nil {
			return err
		}
		fmt.Println(name, map[bool]string{true: "has done", false: "was too late for"}[done], job.key)
	}
}

func main() {
	name, nodes := os.Args[1], os.Args[2:]
	for i := 0; ; i++ {
		fmt.Fprintln(os.Stderr, doJobs(context.Background(), name, nodes[i%len(nodes)]))
		time.Sleep(100 * time.Millisecond)
	}
}
