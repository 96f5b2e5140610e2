-- Deleting a prefix or a range, alone and in paxos_txn().
SET client_min_messages = warning;
SELECT paxos_batch('{a, a/1, a/2, a0, b, c, d, ä/1, ä/2, "a%", "it''s/1"}', '{1,2,3,4,5,6,7,8,9,10,11}', 'ranges') AS before \gset
SELECT paxos_put('a/1', 'elsewhere', 'ranges2') > 0 AS put;
PREPARE remaining AS SELECT string_agg(key, ' ') AS remaining FROM paxos_range(partition => 'ranges');

-- a prefix is literal text, and stays within its partition
SELECT paxos_delete_prefix('a/', 'ranges') AS a, paxos_delete_prefix('a/', 'ranges') AS again, paxos_delete_prefix('a%', 'ranges') AS percent,
	paxos_delete_prefix('ä', 'ranges') AS umlaut, paxos_delete_prefix('it''s', 'ranges') AS quote, paxos_get('a/1', 'ranges2');
EXECUTE remaining;
-- a range includes its start and excludes its end; either can be open
SELECT paxos_delete_range('b', 'c', 'ranges') AS b, paxos_delete_range('d', 'a', 'ranges') AS reversed, paxos_delete_range('a', '', 'ranges') AS empty;
SELECT paxos_delete_range(NULL, 'a0', 'ranges') AS from_start, paxos_delete_range('d', NULL, 'ranges') AS to_end;
EXECUTE remaining;

-- watchers get each key with its old value, and the log has the range
SELECT kind, key, value, create_revision = :before AS created FROM paxos_watch(:before, 'a/', '0', 'ranges');
SELECT kind, key, value FROM paxos_log(:before + 1) WHERE partition = 'ranges';

-- a retry returns the first result and deletes nothing
SELECT paxos_delete_prefix('c', 'ranges', 'delete c') AS first, paxos_put('c', 'new', 'ranges') > 0 AS put,
	paxos_delete_prefix('c', 'ranges', 'delete c') AS retry, paxos_get('c', 'ranges');

-- in a transaction, a range delete sees the operations before it, and a key has one event
SELECT paxos_batch('{m/1, m/2}', '{old, old}', 'ranges') AS before \gset
SELECT jsonb_array_elements(paxos_txn('[{"partition": "ranges", "key": "m/1", "exists": true}]', '[
	{"op": "put", "partition": "ranges", "key": "m/3", "value": "short-lived"},
	{"op": "delete_prefix", "partition": "ranges", "prefix": "m/"},
	{"op": "get", "partition": "ranges", "key": "m/2"},
	{"op": "put", "partition": "ranges", "key": "m/1", "value": "new"},
	{"op": "delete_range", "partition": "ranges", "start_key": "a", "end_key": "d"},
	{"op": "delete_range", "partition": "ranges", "start_key": "x"}]',
	'[{"op": "delete_range", "partition": "ranges", "end_key": "z"}]') -> 'results') AS result;
EXECUTE remaining;
SELECT kind, key, value FROM paxos_watch(:before, 'm/', '0', 'ranges') ORDER BY key;

-- more deletes than the watch buffer holds become a new listing
SELECT max(paxos_put('large/' || i, repeat('x', 1000000), 'ranges')) AS before
FROM generate_series(0, pg_size_bytes(current_setting('paxoskv.watch_buffer')) / 1000000) AS i \gset
SELECT paxos_delete_prefix('large/', 'ranges') > 0 AS deleted;
SELECT kind, key FROM paxos_watch(:before, '', '0', 'ranges');

-- a lease whose key is gone still ends
SELECT paxos_lease('1 h') AS lease \gset
SELECT paxos_lease_put(:lease, 'leased', 'x', 'ranges') > 0 AS put, paxos_delete_prefix('lease', 'ranges'), paxos_end_lease(:lease);

-- mistakes
SELECT paxos_delete_prefix('');
SELECT paxos_delete_prefix(NULL);
SELECT paxos_delete_range(NULL, NULL);
SELECT paxos_delete_prefix(repeat('x', 1024));
SELECT paxos_delete_prefix('policy/', 'paxoskv:cluster');
\set VERBOSITY terse
SELECT paxos_delete_range('a', NULL, 'paxoskv:leases');
SELECT paxos_txn('[]', '[{"op": "delete_prefix", "key": "a"}]', '[]');
SELECT paxos_txn('[]', '[{"op": "delete_prefix", "prefix": "a", "end_key": "b"}]', '[]');
SELECT paxos_txn('[]', '[{"op": "delete_range"}]', '[]');
SELECT paxos_txn('[]', '[{"op": "delete_range", "start_key": "a", "value": "b"}]', '[]');
SELECT paxos_txn('[]', '[{"op": "delete", "key": "a", "prefix": "a"}]', '[]');
SELECT paxos_txn('[{"prefix": "a", "exists": true}]', '[]', '[]');
SELECT paxos_txn('[]', jsonb_agg(jsonb_build_object('op', 'delete_prefix', 'prefix', i || '/')), '[]') FROM generate_series(1, 129) AS i;
SELECT paxos_txn('[]', jsonb_agg(jsonb_build_object('op', 'delete_prefix', 'prefix', repeat('z', i))), '[]') FROM generate_series(1, 10) AS i;
BEGIN;
SET LOCAL paxoskv.in_transaction = 'join';
SELECT paxos_delete_prefix('m', 'ranges');
ROLLBACK;

EXECUTE remaining;
SELECT agrees FROM paxos_verify();
SELECT paxos_clear('ranges'), paxos_clear('ranges2');
