package main

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

type paxoskv struct{ node *pgx.Conn }

func connectPaxoskv(node string) (client, error) {
	conn, err := pgx.Connect(context.Background(), node)
	return &paxoskv{conn}, err
}

func (c *paxoskv) ask(query string, arguments ...any) (answer int64, err error) {
	err = c.node.QueryRow(context.Background(), query, arguments...).Scan(&answer)
	return
}

func (c *paxoskv) close() { c.node.Close(context.Background()) }

func (c *paxoskv) put(key, value string) error {
	_, err := c.ask("SELECT paxos_put($1::text, $2::text)", key, value)
	return err
}

func (c *paxoskv) watch(prefix string, ready func(), told func(value string)) error {
	var kind string
	var value *string
	ready = sync.OnceFunc(ready)
	rows, _ := c.node.Query(context.Background(), "SELECT kind, value, seen FROM paxos_watch_stream(paxos_sync(), ARRAY[$1])", prefix)
	_, err := pgx.ForEachRow(rows, []any{&kind, &value, nil}, func() error {
		ready()
		if kind == "put" {
			told(*value)
		}
		return nil
	})
	return err
}

func (c *paxoskv) lock(name string) error {
	_, err := c.ask("SELECT paxos_lock($1)", name)
	return err
}

func (c *paxoskv) lockAndUnlock(name string, held func()) error {
	for {
		if err := c.lock(name); err != nil {
			return err
		}
		held()
		if _, err := c.node.Exec(context.Background(), "SELECT paxos_unlock($1)", name); err != nil {
			return err
		}
	}
}

func (c *paxoskv) lease(ttl time.Duration) error {
	_, err := c.ask("SELECT paxos_lease($1::text::interval)", ttl.String())
	return err
}

// Leases begin at the pace at which they are kept alive, and each client has its own moments.
func (c *paxoskv) keepAlive(n int, ttl time.Duration, ready func(), answered func(alive bool)) {
	go func() {
		every := ttl / 3 / time.Duration(n)
		time.Sleep(rand.N(every))
		pause := time.NewTicker(every)
		leases := make([]int64, n)
		for i := range leases {
			<-pause.C
			leases[i] = must(c.ask("SELECT paxos_lease($1::text::interval)", ttl.String()))
		}
		ready()
		for i := 0; ; i = (i + 1) % n {
			<-pause.C
			_, err := c.node.Exec(context.Background(), "SELECT paxos_keep_alive($1)", leases[i])
			answered(err == nil)
		}
	}()
}

// keepAliveTogether renews all of this client's leases with one call, every third of the TTL.
func (c *paxoskv) keepAliveTogether(n int, ttl time.Duration, ready func(), answered func(alive bool)) {
	go func() {
		time.Sleep(rand.N(ttl / 3))
		pause := time.NewTicker(ttl / 3)
		leases := make([]int64, n)
		for i := range leases {
			leases[i] = must(c.ask("SELECT paxos_lease($1::text::interval)", ttl.String()))
		}
		ready()
		for range pause.C {
			alive := must(c.ask("SELECT count(remaining) FROM paxos_keep_alive_many($1)", leases))
			for i := range leases {
				answered(int64(i) < alive)
			}
		}
	}()
}
