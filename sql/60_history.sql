-- The history of keys on one node.  test/t/keys/history.pl has its limits, restores and moves, and key_paths.pl every path.
SET client_min_messages = warning;
CREATE ROLE regress_author IN ROLE paxoskv_writer;
CREATE ROLE regress_outsider IN ROLE paxoskv_reader;
CREATE VIEW changes AS SELECT to_json(key) AS key, kind, value, role LIKE 'regress%' AS by_author FROM paxos_history(prefix => 'c/', partition => 'h');

SELECT paxos_put('c/old', 'before', 'h') AS before \gset
SELECT paxos_history('c/old', partition => 'h');
SELECT paxos_keep_history('c/', '2 days', 'h') AS begun \gset
SELECT partition, prefix, retention, max_bytes, oldest_revision = :begun AS from_then FROM paxoskv.histories;
SELECT now() AS unchanged \gset

SET SESSION AUTHORIZATION regress_author;
SELECT paxos_batch(ARRAY['c/a', E'c/a\001', 'c/é''', 'other'], ARRAY['1', ' 2 ', '', 'x'], 'h') AS good \gset
SELECT paxos_txn('[]', '[{"op": "put", "key": "c/a", "value": "unseen", "partition": "h"}, {"op": "put", "key": "c/a", "value": "bad", "partition": "h"},
	{"op": "put", "key": "c/brief", "value": 1, "partition": "h"}, {"op": "delete", "key": "c/brief", "partition": "h"},
	{"op": "put", "key": "c/new", "value": "bad", "partition": "h"}, {"op": "delete_prefix", "prefix": "c/o", "partition": "h"}]', '[]') -> 'succeeded';
RESET SESSION AUTHORIZATION;
TABLE changes;
SELECT DISTINCT role FROM paxos_history('c/a', partition => 'h');
SELECT to_json(key) AS key, value, revision - :before > 0 AS is_newer FROM paxos_as_of(:good, prefix => 'c/', partition => 'h');
SELECT value FROM paxos_as_of(:good, 'c/a', partition => 'h');
SELECT key FROM paxos_as_of(:begun, start_key => 'c/', end_key => 'c0', partition => 'h');

-- every listed version can be read by its revision and by its date, also one from before the history began
SELECT count(*), bool_and(h.value IS NOT DISTINCT FROM (SELECT value FROM paxos_as_of(h.revision, h.key, partition => 'h'))) AS by_revision,
	bool_and(h.value IS NOT DISTINCT FROM (SELECT value FROM paxos_as_of_time(h.changed_at, h.key, partition => 'h'))) AS by_date
FROM paxos_history(prefix => 'c/', partition => 'h') AS h;
SELECT key, value FROM paxos_as_of_time(:'unchanged', prefix => 'c/', partition => 'h');
SELECT value FROM paxos_as_of(:'good', 'c/a', partition => 'h');

-- one statement undoes the bad change
SELECT paxos_txn('[]', '[{"op": "delete_prefix", "prefix": "c/", "partition": "h"}]'
	|| jsonb_agg(jsonb_build_object('op', 'put', 'key', key, 'value', value, 'partition', partition)), '[]') -> 'succeeded'
FROM paxos_as_of(:good, prefix => 'c/', partition => 'h');
SELECT to_json(key) AS key, value FROM paxos_prefix('c/', partition => 'h');

-- clears are recorded too
SELECT paxos_sync() AS whole \gset
SELECT paxos_clear('h');
SELECT paxos_put('c/last', 'x', 'h') AS last \gset
SELECT paxos_clear_all(current_setting('paxoskv.cluster_name')) > 0;
SELECT (SELECT count(*) FROM paxos_as_of(revision, prefix => 'c/', partition => 'h')) AS keys FROM unnest(ARRAY[:whole, :last, paxos_sync()]) AS revision;

-- the longest key, with nothing but the byte that has to be escaped
SELECT paxos_put('c/' || repeat(chr(1), 1021), 'long', 'h') > 0, paxos_delete('c/' || repeat(chr(1), 1021), 'h');
SELECT length(key), kind, value FROM paxos_history('c/' || repeat(chr(1), 1021), partition => 'h');

-- a read of one key does not walk through its versions
SELECT min(paxos_put('c/often', i, 'h')) AS first FROM generate_series(1, 100) AS i \gset
BEGIN;
SELECT pg_stat_get_xact_tuples_returned('paxoskv.kv_key'::regclass) AS entries \gset
SELECT value FROM paxos_as_of(:first, 'c/often', partition => 'h');
SELECT pg_stat_get_xact_tuples_returned('paxoskv.kv_key'::regclass) - :entries < 20 AS few_index_entries;
COMMIT;

-- errors
\set VERBOSITY sqlstate
SELECT paxos_as_of(:before - 1, 'c/old', partition => 'h');
SELECT paxos_as_of(:before, prefix => 'c/', partition => 'h');
SELECT paxos_as_of_time('2000-01-01', 'c/old', partition => 'h');
SELECT paxos_as_of_time('-infinity', prefix => 'c/', partition => 'h');
SELECT paxos_as_of_time(NULL, 'c/old', partition => 'h');
SELECT paxos_as_of(paxos_sync() + 1000, 'c/old', partition => 'h');
\set VERBOSITY terse
SELECT paxos_as_of(:good, prefix => 'c', partition => 'h');
SELECT paxos_as_of(:good, start_key => 'c/', end_key => 'd', partition => 'h');
SELECT paxos_history('c/a', 'c/');
SELECT paxos_keep_history('c/x', '1 day', 'h');
SELECT paxos_keep_history('', '1 day', 'h');
SELECT paxos_keep_history('d/', '0 s', 'h');
SELECT paxos_keep_history('', '1 day', 'paxoskv:leases');
SELECT paxos_clear('paxoskv:history');

-- privileges
SELECT paxos_grant('regress_outsider', 'read', 'h', 'c/n') > 0;
SET ROLE regress_outsider;
SELECT kind FROM paxos_history('c/new', partition => 'h');
SELECT paxos_history('c/a', partition => 'h');
SELECT paxos_as_of(:good, prefix => 'c/', partition => 'h');
SELECT paxos_as_of_time(now(), 'c/a', partition => 'h');
SELECT paxos_ttl('c/a', 'h');
SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:history';
SELECT count(*) FROM paxos_range(partition => 'paxoskv:history');
SELECT paxos_keep_history('c/', NULL, 'h');
RESET ROLE;
SELECT paxos_unrestrict('h');

-- a role that is gone
DROP ROLE regress_author, regress_outsider;
SELECT role FROM paxos_history('c/new', partition => 'h') LIMIT 1;

-- new limits keep the history, and none removes it
SELECT paxos_keep_history('c/', '1 hour', 'h', max_bytes => 1000000) > 0, (SELECT count(*) FROM paxos_as_of(:good, prefix => 'c/', partition => 'h'));
-- a new retention leaves the limit on the size as it is
SELECT paxos_keep_history('c/', '2 hours', 'h') > 0;
SELECT retention, max_bytes FROM paxoskv.histories;
SELECT agrees FROM paxos_verify();
SELECT paxos_keep_history('c/', NULL, 'h') > 0;
SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:history';
SELECT agrees FROM paxos_verify();
DROP VIEW changes;
