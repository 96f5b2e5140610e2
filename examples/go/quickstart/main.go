// quickstart writes a key and reads it back.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"

	"github.com/jackc/pgx/v5"
)

func main() {
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, "") // Uses PGHOST, PGPORT, PGUSER and PGDATABASE.
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)
	requestID := rand.Text() // Reuse it to retry this write safely.
	var revision int64
	err = conn.QueryRow(ctx, "SELECT paxos_put($1::text, $2::text, request_id => $3)",
		"plum", "blue", requestID).Scan(&revision)
	if err != nil {
		log.Fatal(err)
	}
	var value *string // It stays nil if the key does not exist.
	if err = conn.QueryRow(ctx, "SELECT paxos_get($1)", "plum").Scan(&value); err != nil {
		log.Fatal(err)
	}
	fmt.Println(*value, revision > 0)
}
