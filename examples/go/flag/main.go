// flag KEY VALUE SECONDS NODE...: sets a key that expires.
package main

import (
	"context"
	"log"
	"os"
	"time"

	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

func main() {
	key, value := os.Args[1], os.Args[2]
	ttl, err := time.ParseDuration(os.Args[3] + "s")
	if err != nil {
		log.Fatal(err)
	}
	client, err := paxoskv.New(os.Args[4:], paxoskv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Put(context.Background(), key, value, paxoskv.TTL(ttl)); err != nil {
		log.Fatal(err)
	}
}
