// retry KEY VALUE NODE...: writes a key exactly once, retrying on one node after another.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// put returns the revision of the write.  After an error, an earlier attempt may have been applied: ask paxos_outcome().
func put(ctx context.Context, nodes []string, key, value, requestID string) (revision int64, err error) {
	retryable := []string{"08006", "08P01", "40003", "53000", "53100", "55000", "57P01", "57P02", "57P03"}
	for attempt := range 30 {
		var node *pgx.Conn
		if node, err = pgx.Connect(ctx, nodes[attempt%len(nodes)]); err == nil {
			put := "SELECT paxos_put($1::text, $2::text, request_id => $3)"
			err = node.QueryRow(ctx, put, key, value, requestID).Scan(&revision)
			node.Close(ctx)
		}
		// An error without a SQLSTATE means that the connection failed or was lost.
		var answer *pgconn.PgError
		if err == nil || errors.As(err, &answer) && !slices.Contains(retryable, answer.Code) {
			return
		}
		time.Sleep(300 * time.Millisecond)
	}
	return
}

func main() {
	revision, err := put(context.Background(), os.Args[3:], os.Args[1], os.Args[2], rand.Text())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(revision)
}
