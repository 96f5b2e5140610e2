// flag KEY VALUE TTL NODE...: sets a key that expires after TTL.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

// ask runs the query on one node after another until it succeeds.
func ask(ctx context.Context, nodes []string, query string, arguments ...any) (answer int64, err error) {
	for attempt := range 30 {
		var node *pgx.Conn
		if node, err = pgx.Connect(ctx, nodes[attempt%len(nodes)]); err == nil {
			err = node.QueryRow(ctx, query, arguments...).Scan(&answer)
			node.Close(ctx)
		}
		if err == nil {
			return
		}
		time.Sleep(300 * time.Millisecond)
	}
	return
}

func main() {
	key, value, ttl, nodes := os.Args[1], os.Args[2], os.Args[3], os.Args[4:]
	// The request ID makes it idempotent.
	put := "SELECT paxos_put($1, $2::text, ttl => $3::text::interval, request_id => $4)"
	if _, err := ask(context.Background(), nodes, put, key, value, ttl, rand.Text()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
