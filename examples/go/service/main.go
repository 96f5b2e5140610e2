// service NAME ADDRESS NODE...: stays registered under services/api/ for as long as it runs.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

// register registers the service, and returns when the registration is lost.
func register(ctx context.Context, key, address, url string) error {
	node, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer node.Close(ctx)
	if _, err = node.Exec(ctx, "SELECT paxos_lease_put(paxos_lease(), $1, $2::text)", key, address); err != nil {
		return err
	}
	for {
		// A local read contacts no other node.
		var registered bool
		check := "SELECT coalesce(paxos_get($1, consistency => 'local') = $2, false)"
		if err := node.QueryRow(ctx, check, key, address).Scan(&registered); err != nil || !registered {
			return err
		}
		time.Sleep(time.Second)
	}
}

func main() {
	name, address, nodes := os.Args[1], os.Args[2], os.Args[3:]
	for i := 0; ; i++ {
		if err := register(context.Background(), "services/api/"+name, address, nodes[i%len(nodes)]); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
