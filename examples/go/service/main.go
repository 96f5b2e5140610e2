// service NAME ADDRESS NODE...: stays registered under services/api/ for as long as it runs.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	paxoskv "local.invalid/paxoskv/repo.git/clients/go"
)

// register returns when the registration is lost.
func register(ctx context.Context, client *paxoskv.Client, key, address string) error {
	lease, err := client.Lease(ctx, 10*time.Second)
	if err != nil {
		return err
	}
	defer lease.Release()
	if _, err := lease.Put(ctx, key, address, "default"); err != nil {
		return err
	}
	<-lease.Context().Done()
	return errors.New("the lease is lost")
}

func main() {
	name, address := os.Args[1], os.Args[2]
	client, err := paxoskv.New(os.Args[3:], paxoskv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for {
		log.Print(register(context.Background(), client, "services/api/"+name, address))
		time.Sleep(time.Second)
	}
}
