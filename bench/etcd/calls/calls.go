package main

import (
	"crypto/rand"
	"fmt"
	"log"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var groups = []struct {
	name    string
	measure func(database)
}{{"queries", queries}, {"history", history}, {"writes", writes}, {"shards", shards}, {"leases", leases}}

const loadKeys = `SELECT paxos_batch(array_agg('k/' || 1000000 + i), array_agg(repeat('v', 100)), $2)
	FROM generate_series(0, $1 - 1) AS i GROUP BY i / 10000`

func queries(db database) {
	db.exec(loadKeys, 10_000**scale, "default")
	db.exec(`CREATE TABLE plain AS SELECT key COLLATE "C", value FROM paxoskv.data; ALTER TABLE plain ADD PRIMARY KEY (key);
		CREATE TABLE orders AS SELECT key COLLATE "default" AS flag FROM plain ORDER BY md5(key) LIMIT 100`)
	db.exec("VACUUM ANALYZE")
	local := connect(*url, *pids)
	local.exec("SET paxoskv.read_consistency = local")
	for _, q := range []struct {
		work string
		rows int64
		sql  string
	}{
		{"a page", 100, "SELECT key, value FROM %s WHERE key > 'k/1005000' ORDER BY key LIMIT 100"},
		{"a range", 100, "SELECT key, value FROM %s WHERE key >= 'k/1005000' AND key < 'k/1005100'"},
		{"the last page", 100, "SELECT key, value FROM %s ORDER BY key DESC LIMIT 100"},
		{"max(key)", 1, "SELECT max(key) FROM %s"},
		{"a join", 100, "SELECT key, value FROM orders JOIN %s ON key = flag"},
	} {
		on := func(db database, system, source string) call {
			return db.query(system, q.rows, fmt.Sprintf(q.sql, source))
		}
		compare(q.work, on(db, "view", "paxoskv.data"), on(db, "function", "paxos_prefix('k/')"),
			on(local, "local view", "paxoskv.data"), on(local, "local function", "paxos_prefix('k/')"), on(db, "table", "plain"))
	}
}

func history(db database) {
	var revision, etcdRevision, last, etcdLast int64
	var moment time.Time
	db.exec("SELECT paxos_keep_history('h/', '1 day')")
	put := func(keys int) {
		var puts []clientv3.Op
		last = db.number("SELECT paxos_batch(array_agg('h/' || i), array_agg(repeat('v', 100))) FROM generate_series(1, $1) AS i", keys)
		for i := range keys {
			puts = append(puts, clientv3.OpPut(fmt.Sprint("h/", i+1), strings.Repeat("v", 100)))
		}
		if etcd != nil {
			etcdLast = must(etcd.Txn(ctx).Then(puts...).Commit()).Header.Revision
		}
	}
	for version := range 100 * *scale {
		if put(100); version == 50**scale {
			revision, etcdRevision, moment = last, etcdLast, time.Now()
		}
	}
	seen := last
	put(10)
	// This pushes the changes out of paxoskv.watch_buffer.
	db.exec("SELECT paxos_put('h/1', repeat('x', 1000000), 'filler') FROM generate_series(1, 40)")
	db.exec("VACUUM ANALYZE")
	read := onEtcd(func() { must(etcd.Get(ctx, "h/", clientv3.WithPrefix(), clientv3.WithRev(etcdRevision))) })
	compare("100 keys as of", db.query("revision", 100, "SELECT * FROM paxos_as_of($1, prefix => 'h/')", revision),
		db.query("time", 100, "SELECT * FROM paxos_as_of_time($1, prefix => 'h/')", moment), read)
	compare("a resumed watch", db.query("paxoskv", 10, "SELECT * FROM paxos_watch($1, 'h/') WHERE kind = 'put'", seen), onEtcd(func() {
		watcher := clientv3.NewWatcher(etcd)
		answer := <-watcher.Watch(ctx, "h/", clientv3.WithPrefix(), clientv3.WithRev(etcdLast))
		must(0, answer.Err())
		watcher.Close()
	}))
}

func leases(db database) {
	var id clientv3.LeaseID
	n := 1000 * *scale
	db.exec("SELECT paxos_lock('lock ' || i, '1 hour') FROM generate_series(1, $1) AS i", n)
	db.exec("VACUUM ANALYZE")
	lease := db.number("SELECT token FROM paxoskv.locks WHERE name = 'lock 500'")
	for i := 0; i < n && etcd != nil; i++ {
		id = must(etcd.Grant(ctx, 3600)).ID
		must(etcd.Put(ctx, fmt.Sprintf("lock %d/%x", i, id), "", clientv3.WithLease(id)))
	}
	compare("one lease", db.query("paxoskv", 1, "SELECT ttl FROM paxoskv.leases WHERE lease = $1", lease),
		onEtcd(func() { must(etcd.TimeToLive(ctx, id)) }))
	compare("one lock", db.query("paxoskv", 1, "SELECT token, held FROM paxoskv.locks WHERE name = $1", "lock 500"),
		onEtcd(func() { must(etcd.Get(ctx, "lock 500/", clientv3.WithFirstCreate()...)) }))
	compare("one renewal", db.query("paxoskv", 1, "SELECT paxos_keep_alive($1)", lease), onEtcd(func() { must(etcd.KeepAliveOnce(ctx, id)) }))
}

func writes(db database) {
	loop := func(system, write string) call {
		return call{system, db.pids, func() {
			db.exec(fmt.Sprintf(`BEGIN; SET LOCAL paxoskv.in_transaction = 'join'; DO $$ BEGIN FOR i IN 1..%d LOOP %s;
				BEGIN PERFORM 1 / (i - i); EXCEPTION WHEN division_by_zero THEN END; END LOOP; END $$; COMMIT`, 500**scale, write))
		}}
	}
	db.exec("CREATE TABLE upserts (key text PRIMARY KEY, value text)")
	compare("deferred writes with caught errors", loop("paxoskv", "PERFORM paxos_put('d/' || i, 'v')"),
		loop("table", "INSERT INTO upserts VALUES ('d/' || i, 'v') ON CONFLICT (key) DO UPDATE SET value = 'v'"))

	const puts = `SELECT paxos_txn($2::jsonb, jsonb_agg(jsonb_build_object('op', 'put', 'key', 'l/' || i, 'value', '') || $3::jsonb), '[]')
		FROM generate_series(1, $1) AS i`
	lease := fmt.Sprintf(`{"lease": %d}`, db.number("SELECT paxos_lease('1 hour')"))
	compare("refusing too many leased puts", call{"paxoskv", db.pids, func() {
		if _, err := db.Exec(ctx, puts, 2000**scale, "[]", lease); err == nil || !strings.Contains(err.Error(), "54000") {
			log.Fatal("the puts were not refused: ", err)
		}
	}}, db.query("unleased", 1, puts, 2000**scale, `[{"key": "none", "exists": true}]`, "{}"))

	value := make([]byte, 100_000**scale)
	must(rand.Read(value))
	compare("a binary put", db.query("paxoskv", 1, "SELECT paxos_put_bytea('binary', $1)", value),
		onEtcd(func() { must(etcd.Put(ctx, "binary", string(value))) }))
}

func shards(db database) {
	sharded := connect(*shardURL, *shardPids)
	for _, d := range []database{db, sharded} {
		d.exec(loadKeys, 1000**scale, "here")
		d.exec(loadKeys, 1000**scale, "there")
	}
	sharded.exec("SELECT paxos_move_range('b', 'there')")
	const gets = "SELECT paxos_get('k/' || 1000000 + i, 'here') FROM generate_series(0, 999) AS i"
	const page = "SELECT * FROM paxos_range(partition => 'there') LIMIT 100"
	compare("a get for each of 1,000 rows", sharded.query("shards", 1000, gets), db.query("no shards", 1000, gets))
	compare("a range with LIMIT", sharded.query("shards", 100, page), db.query("no shards", 100, page))
}
