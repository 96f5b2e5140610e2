// retry KEY VALUE NODE...: writes a key exactly once, on whichever node can.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

func main() {
	key, value := os.Args[1], os.Args[2]
	client, err := paxoskv.New(os.Args[3:], paxoskv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	revision, err := client.Put(context.Background(), key, value)
	if err != nil {
		log.Fatal(err) // If the outcome is unknown, the error says so, and has the request ID.
	}
	fmt.Println(revision)
}
