// watch NODE...: keeps a copy of the keys under flags/, and prints it after each call.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

var flags = map[string]string{}
var after *int64

func watch(ctx context.Context, url string) error {
	node, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer node.Close(ctx)
	for {
		var kind string
		var key, value *string
		rows, _ := node.Query(ctx, "SELECT kind, key, value, seen FROM paxos_watch($1, 'flags/')", after)
		_, err := pgx.ForEachRow(rows, []any{&kind, &key, &value, &after}, func() error {
			switch kind {
			case "clear":
				clear(flags)
			case "put":
				flags[*key] = *value
			case "delete":
				delete(flags, *key)
			}
			return nil
		})
		if err != nil {
			return err
		}
		fmt.Println(flags)
	}
}

func main() {
	for i, urls := 0, os.Args[1:]; ; i++ {
		log.Print(watch(context.Background(), urls[i%len(urls)]))
		time.Sleep(100 * time.Millisecond)
	}
}
