-- Quotas on the keys and bytes of a partition.
SET client_min_messages = warning;
-- The counters beside what the table holds.
PREPARE usage AS SELECT q.*, (q.keys, q.bytes) = (k.keys, k.bytes) AS exact
FROM paxoskv.quotas AS q, LATERAL (SELECT count(*) AS keys, coalesce(sum(octet_length(key) + octet_length(value)), 0) AS bytes
	FROM paxoskv.kv WHERE partition = q.partition) AS k ORDER BY 1;
CREATE FUNCTION in_quota(operations jsonb) RETURNS jsonb LANGUAGE sql AS $$
	SELECT paxos_txn('[]', jsonb_agg(o || '{"partition": "q"}'), '[]') -> 'succeeded' FROM jsonb_array_elements(operations) AS o$$;

-- existing keys count
SELECT paxos_batch('{a1, a2}', '{ä, 12345678}', 'q') > 0 AS put, paxos_put('k', repeat('x', 100000), 'free') > 0 AS put;
SELECT paxos_set_quota('q', max_bytes => 40, max_keys => 3) > 0 AS set;
EXECUTE usage;
SELECT * FROM paxoskv.usage WHERE partition IN ('q', 'free') ORDER BY 1;
-- a condition on the counters works with any plan
SET enable_nestloop = off;
SELECT partition FROM paxoskv.quotas WHERE keys > 1 AND bytes > 1 AND max_keys > 1;
RESET enable_nestloop;

-- up to the limits, and beyond
SELECT paxos_put('b', '', 'q') > 0 AS put;
SELECT paxos_put('c', '', 'q');
\echo :SQLSTATE
SELECT paxos_put('b', repeat('x', 25), 'q') > 0 AS put;
SELECT paxos_put('b', repeat('x', 26), 'q', 'too long');
\set VERBOSITY terse
SELECT outcome FROM paxos_outcome('too long');
SELECT reason, calls FROM paxoskv.stat_refusals WHERE reason = 'quota';

-- a command fails as a whole, and only what it would do counts
SELECT paxos_txn('[]', '[{"op": "delete", "partition": "free", "key": "k"}, {"op": "put", "partition": "q", "key": "c", "value": ""}]', '[]');
SELECT length(paxos_get('k', 'free')) AS kept, paxos_insert('b', repeat('x', 99), 'q') AS false_condition;
SELECT paxos_txn('[{"key": "none", "exists": true}]', '[]', '[{"op": "put", "partition": "q", "key": "c", "value": ""}]');
SELECT in_quota('[{"op": "put", "key": "c", "value": ""}, {"op": "delete", "key": "b"}]') AS swapped;
SELECT in_quota('[{"op": "put", "key": "d", "value": ""}, {"op": "delete_prefix", "prefix": "d"}]') AS undone;
SELECT in_quota('[{"op": "delete_prefix", "prefix": "a"}, {"op": "put", "key": "a1", "value": ""}, {"op": "put", "key": "a3", "value": ""}]') AS replaced;
-- a key that several operations delete makes room for only one
SELECT in_quota('[{"op": "delete_prefix", "prefix": "a1"}, {"op": "delete_range", "end_key": "a2"},
	{"op": "put", "key": "x", "value": ""}, {"op": "put", "key": "y", "value": ""}]');
SELECT in_quota('[{"op": "delete", "key": "a1"}, {"op": "delete_prefix", "prefix": "a1"},
	{"op": "put", "key": "x", "value": ""}, {"op": "put", "key": "y", "value": ""}]');
EXECUTE usage;

-- a deferred write fails at COMMIT
BEGIN;
SET LOCAL paxoskv.in_transaction = 'join';
SELECT paxos_put('deferred', '', 'q');
COMMIT;

-- the refused request ID can be used once there is room
SELECT paxos_delete('c', 'q'), paxos_put('b', repeat('x', 26), 'q', 'too long') > 0 AS retried;

-- over its limits, a partition can shrink, and leases and locks work
SELECT paxos_lease('1 h') AS lease \gset
SELECT paxos_lease_put(:lease, 'a3', 'x', 'q') > 0 AS put, paxos_set_quota('q', 0, 0) > 0 AS lowered;
SELECT paxos_lease_put(:lease, 'new', '', 'q');
SELECT paxos_put('b', 'short', 'q') > 0 AS shorter, paxos_put('b', 'SHORT', 'q') > 0 AS same, paxos_end_lease(:lease),
	paxos_lock('q') > 0 AS locked, paxos_unlock('q'), paxos_delete_range('a', 'b', 'q');
EXECUTE usage;

-- clearing resets the usage and keeps the quotas
SELECT paxos_clear('q'), paxos_set_quota('free') > 0 AS counted;
EXECUTE usage;
SELECT paxos_clear_all('paxoskv') > 0 AS cleared;
EXECUTE usage;
SELECT agrees FROM paxos_verify();

SELECT paxos_drop_quota('q'), paxos_drop_quota('q'), paxos_drop_quota('free'), paxos_put('c', '', 'q') > 0 AS put, paxos_clear('q');
SELECT paxos_set_quota('q', -1);
SELECT paxos_set_quota('paxoskv:leases', 1);
SELECT paxos_set_quota(NULL, 1);
DROP FUNCTION in_quota;
