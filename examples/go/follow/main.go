// follow PREFIX NODE...: prints all keys with the prefix as JSON whenever one of them changes.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

type event struct {
	Kind       string
	Key, Value *string
	Seen       *int64
}

var (
	found = map[string]string{}
	after *int64 // The position to resume from, on any node.
)

func apply(e event) {
	switch e.Kind {
	case "clear":
		clear(found)
	case "put":
		found[*e.Key] = *e.Value
	case "delete":
		delete(found, *e.Key)
	}
	after = e.Seen
}

func follow(ctx context.Context, prefix, url string) error {
	node, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer node.Close(ctx)
	for {
		rows, _ := node.Query(ctx, "SELECT kind, key, value, seen FROM paxos_watch($1, $2)", after, prefix)
		events, err := pgx.CollectRows(rows, pgx.RowToStructByPos[event])
		if err != nil {
			return err
		}
		for _, e := range events {
			apply(e)
		}
		if events[0].Kind != "idle" {
			line, _ := json.Marshal(found)
			fmt.Println(string(line))
		}
	}
}

func main() {
	prefix, nodes := os.Args[1], os.Args[2:]
	for i := 0; ; i++ {
		fmt.Fprintln(os.Stderr, follow(context.Background(), prefix, nodes[i%len(nodes)]))
		time.Sleep(100 * time.Millisecond)
	}
}
