// Streaming watches follow the expiring keys, and resume on another node after each error and at random. In the end, each must have got
// exactly the versions that Porcupine judges.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

type stream struct {
	lock     sync.Mutex
	seen     int64
	versions []version // through seen
	err      error     // what it must never be told
}

func historyFloor(ctx context.Context, c *client) (revision int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err = c.connect(ctx); err != nil {
		return 0, err
	}
	defer func() { _ = c.conn.Close(ctx) }()
	err = c.conn.QueryRow(ctx, "SELECT oldest_revision FROM paxoskv.histories").Scan(&revision)
	return revision, err
}

// startStreams starts one stream for each node, from where the history begins. They run until the context ends.
func startStreams(ctx context.Context, ports []uint16) ([]*stream, error) {
	begun, err := historyFloor(ctx, &client{port: ports[0], direct: true})
	for until := time.Now().Add(patience); err != nil && time.Now().Before(until); time.Sleep(100 * time.Millisecond) {
		begun, err = historyFloor(ctx, &client{port: ports[0], direct: true})
	}
	if err != nil {
		return nil, err
	}
	var streams []*stream
	for range ports {
		s := &stream{seen: begun}
		streams = append(streams, s)
		go func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				s.follow(ctx, &client{port: ports[rand.IntN(len(ports))], direct: true})
			}
		}()
	}
	return streams, nil
}

func (s *stream) follow(ctx context.Context, c *client) {
	ctx, cancel := context.WithTimeout(ctx, rand.N(4*time.Second))
	defer cancel()
	if c.connect(ctx) != nil {
		return
	}
	defer func() { _ = c.conn.Close(ctx) }()
	var prefixes []string
	for _, digit := range "0123456789" {
		prefixes = append(prefixes, expiringPrefix+string(digit))
	}
	var kind string
	var key, value *string
	var revision, seen *int64
	var pending []version // of a revision that is not complete yet
	rows, _ := c.conn.Query(ctx, "SELECT kind, revision, key, value, seen FROM paxos_watch_stream($1, $2, '1 s')", s.seen, prefixes)
	_, _ = pgx.ForEachRow(rows, []any{&kind, &revision, &key, &value, &seen}, func() error {
		s.lock.Lock()
		defer s.lock.Unlock()
		if kind == "clear" || *seen < s.seen {
			s.err = fmt.Errorf("a stream at revision %d got %q, although a history has its changes", s.seen, kind)
			return s.err
		}
		if kind != "idle" {
			pending = append(pending, version{Register: *key})
		}
		if kind == "put" {
			_, _ = fmt.Sscan(*value, &pending[len(pending)-1].Value)
		}
		if revision == nil || *seen >= *revision {
			s.versions, pending, s.seen = append(s.versions, pending...), nil, *seen
		}
		return nil
	})
}

// check waits until the stream has as many versions as there are, which must then be the same, in the same order for each key.
func (s *stream) check(versions []version) error {
	for until := time.Now().Add(patience); time.Now().Before(until); time.Sleep(100 * time.Millisecond) {
		s.lock.Lock()
		got, err := slices.Clone(s.versions), s.err
		s.lock.Unlock()
		if err != nil {
			return err
		}
		if len(got) < len(versions) {
			continue
		}
		slices.SortStableFunc(got, func(a, b version) int { return cmp.Compare(a.Register, b.Register) })
		if !slices.Equal(got, versions) {
			return errors.New("a stream has other versions than the history")
		}
		return nil
	}
	return errors.New("a stream has missed versions")
}
