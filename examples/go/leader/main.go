// leader NAME NODE...: elects one leader among all running copies, and publishes its name in the key leader/api.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

// work does the leader's work under its fencing token.  It returns false, and writes nothing, if the lock was lost.
func work(ctx context.Context, node *pgx.Conn, name string, token int64) (done bool, err error) {
	check := fmt.Sprintf(`[{"lock": "api", "token": %d}]`, token)
	change := []map[string]string{{"op": "put", "key": "api/state", "value": fmt.Sprint(token, " ", name)}}
	txn := "SELECT (paxos_txn($1, $2, '[]') -> 'succeeded')::boolean"
	err = node.QueryRow(ctx, txn, check, change).Scan(&done)
	return
}

func lead(ctx context.Context, name, url string) error {
	node, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer node.Close(ctx) // This releases the lock.
	// A longer wait would hold back VACUUM.
	if _, err = node.Exec(ctx, "SET lock_timeout = '1 min'"); err != nil {
		return err
	}
	var token int64
	if err = node.QueryRow(ctx, "SELECT paxos_lock('api')").Scan(&token); err != nil {
		return err
	}
	if _, err = node.Exec(ctx, "SELECT paxos_lease_put($1, 'leader/api', $2::text)", token, name); err != nil {
		return err
	}
	fmt.Println(name, "leads with token", token)
	for {
		if done, err := work(ctx, node, name, token); err != nil || !done {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func main() {
	name, nodes := os.Args[1], os.Args[2:]
	for i := 0; ; i++ {
		if err := lead(context.Background(), name, nodes[i%len(nodes)]); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
