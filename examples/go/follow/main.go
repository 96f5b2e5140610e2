// follow PREFIX NODE...: prints all keys with the prefix as JSON whenever one of them changes.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

func main() {
	ctx, prefix := context.Background(), os.Args[1]
	client, err := paxoskv.New(os.Args[2:], paxoskv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	cache, err := client.Cache(ctx, "default", prefix)
	if err != nil {
		log.Fatal(err)
	}
	for keys := range cache.Snapshots(ctx) {
		line, _ := json.Marshal(keys)
		fmt.Println(string(line))
	}
	log.Fatal(cache.Err())
}
