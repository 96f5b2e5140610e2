// retry KEY VALUE NODE...: writes a key exactly once, retrying on one node after another.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// put returns the revision of the write.  After an error, an earlier attempt may have been applied: ask paxos_outcome().
func put(ctx context.Context, nodes []string, key, value string) (revision int64, requestID string, err error) {
	retryable := []string{"08006", "08P01", "40003", "53000", "53100", "55000", "57P01", "57P02", "57P03"}
	for attempt := range 30 {
		var node *pgx.Conn
		if node, err = pgx.Connect(ctx, nodes[attempt%len(nodes)]); err == nil {
			put := "SELECT paxos_put($1::text, $2::text, request_id => $3)"
			if requestID == "" {
				err = node.QueryRow(ctx, "SELECT paxos_request_id()").Scan(&requestID)
			}
			if err == nil {
				err = node.QueryRow(ctx, put, key, value, requestID).Scan(&revision)
			}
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
	revision, requestID, err := put(context.Background(), os.Args[3:], os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintf(os.Stderr, "request %q: %v\n", requestID, err)
		os.Exit(1)
	}
	fmt.Println(revision)
}
