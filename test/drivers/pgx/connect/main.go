// Connects with the URL in the first argument, and runs the statement in the second.
package main

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
)

func main() {
	ctx := context.Background()
	connection, err := pgx.Connect(ctx, os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close(ctx)
	if _, err = connection.Exec(ctx, os.Args[2]); err != nil {
		log.Fatal(err)
	}
}
