package main

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

type etcd struct{ *clientv3.Client }

func connectEtcd(node string) (client, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{node}, DialTimeout: 10 * time.Second})
	return &etcd{c}, err
}

func (c *etcd) close() { c.Close() }

func (c *etcd) put(key, value string) error {
	_, err := c.Put(context.Background(), key, value)
	return err
}

func (c *etcd) watch(prefix string, ready func(), told func(value string)) error {
	for answer := range c.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		if answer.Err() != nil {
			return answer.Err()
		}
		if answer.Created {
			ready()
		}
		for _, event := range answer.Events {
			told(string(event.Kv.Value))
		}
	}
	return nil
}

// By etcdctl's ttl; the driver's own is 60 s.
func (c *etcd) lock(name string) error {
	session, err := concurrency.NewSession(c.Client, concurrency.WithTTL(10))
	if err != nil {
		return err
	}
	return concurrency.NewMutex(session, name).Lock(context.Background())
}

func (c *etcd) lockAndUnlock(name string, held func()) error {
	session, err := concurrency.NewSession(c.Client, concurrency.WithTTL(10))
	for err == nil {
		mutex := concurrency.NewMutex(session, name)
		if err = mutex.Lock(context.Background()); err == nil {
			held()
			err = mutex.Unlock(context.Background())
		}
	}
	return err
}

func (c *etcd) lease(ttl time.Duration) error {
	_, err := c.Grant(context.Background(), int64(ttl.Seconds()))
	return err
}

// etcd has no call for many leases; its driver multiplexes them on one stream.
func (c *etcd) keepAliveTogether(n int, ttl time.Duration, ready func(), answered func(alive bool)) {
	c.keepAlive(n, ttl, ready, answered)
}

// The driver sends a sign of life each third of the ttl.  Leases begin at that pace: etcd refuses a crowd of them.
func (c *etcd) keepAlive(n int, ttl time.Duration, ready func(), answered func(alive bool)) {
	go func() {
		pause := time.NewTicker(ttl / 3 / time.Duration(n))
		defer pause.Stop()
		for range n {
			<-pause.C
			lease := must(c.Grant(context.Background(), int64(ttl.Seconds())))
			alive := must(c.KeepAlive(context.Background(), lease.ID))
			go func() {
				for range alive {
					answered(true)
				}
				answered(false)
			}()
		}
		ready()
	}()
}
