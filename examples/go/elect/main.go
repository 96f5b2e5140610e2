// elect NAME NODE...: elects one leader among all running copies.  Only the leader writes the key flags/by.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

func lead(client *paxoskv.Client, name string, lease *paxoskv.Lease) error {
	defer lease.Release()
	fmt.Println(name, "leads with token", lease.Token)
	// The token makes the write harmless if this process is paused and loses the lock.
	check := []paxoskv.Check{{"lock": "api", "token": lease.Token}}
	change := []paxoskv.Operation{{"op": "put", "key": "flags/by", "value": fmt.Sprint(lease.Token, " ", name)}}
	for lease.Held() {
		if outcome, err := client.Txn(lease.Context(), check, change, nil); err != nil || !outcome.Succeeded {
			return err
		}
		select {
		case <-lease.Context().Done():
		case <-time.After(2 * time.Second):
		}
	}
	return nil
}

func main() {
	name := os.Args[1]
	client, err := paxoskv.New(os.Args[2:], paxoskv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for {
		lease, err := client.Elect(context.Background(), "api", name, 10*time.Second)
		if err != nil {
			log.Fatal(err)
		}
		if err := lead(client, name, lease); err != nil {
			log.Print(err)
		}
	}
}
