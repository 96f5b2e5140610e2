// flag KEY VALUE TTL NODE...: sets a key that expires after TTL.
package main

import (
	"context"
	"log"
	"os"

	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

func main() {
	key, value, ttl := os.Args[1], os.Args[2], os.Args[3]
	client, err := paxoskv.New(os.Args[4:], paxoskv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	put := "SELECT paxos_put($1, $2::text, ttl => $3::text::interval, request_id => $4)"
	if _, err := paxoskv.Write[int64](context.Background(), client, put, key, value, ttl); err != nil {
		log.Fatal(err)
	}
}
