-- Leases and locks: what their functions give, and what they refuse.

-- a lease by its ttl, and keys that go with it
SELECT paxos_lease('1 h') AS lease \gset
SELECT paxos_lease_put(:lease, 'a', '1') > :lease AS put, paxos_lease_put(:lease, 'b', '1', 'other') > :lease AS put;
SELECT paxos_lease_put(:lease, 'c', '1') > 0 AS put, paxos_put('c', '2') > 0 AS taken_off;
SELECT paxos_keep_alive(:lease) BETWEEN '59 min' AND '1 h' AS kept;
SELECT lease = :lease AS lease, ttl, node_id, lock, keys FROM paxoskv.leases;
SELECT paxos_txn(format('[{"lease": %s}]', :lease)::jsonb, '[]', '[]') -> 'succeeded' AS there;
SELECT paxos_end_lease(:lease) AS ended, paxos_end_lease(:lease) AS ended;
SELECT paxos_get('a') AS a, paxos_get('b', 'other') AS b, paxos_get('c') AS c;
SELECT paxos_txn(format('[{"lease": %s}]', :lease)::jsonb, '[]', '[]') -> 'succeeded' AS there;
SELECT paxos_end_lease(0);

-- many at once: one write renews those that exist, each once
SELECT paxos_lease('1 h') AS first, paxos_lease('1 h') AS gone, paxos_lock('renewed', '2 h') AS token \gset
SELECT paxos_end_lease(:gone), paxos_sync() AS before \gset
SELECT CASE lease WHEN :first THEN 'first' WHEN :gone THEN 'gone' WHEN :token THEN 'lock' ELSE lease::text END AS lease,
	date_trunc('hour', remaining + '1 min') AS remaining
FROM paxos_keep_alive_many(ARRAY[:token, :gone, -1, :first, :first, 9223372036854775807]);
SELECT count(*) AS renewed, count(DISTINCT revision) AS writes FROM paxoskv.kv
WHERE partition = 'paxoskv:leases' AND key LIKE 'lease/%' AND revision > :before;
SELECT paxos_end_lease(:first), paxos_end_lease(:token);
SELECT * FROM paxos_keep_alive_many('{}');
SELECT * FROM paxos_keep_alive_many(ARRAY[1, NULL]);
SELECT * FROM paxos_keep_alive_many(array_fill(1, ARRAY[10001]));

-- one of this connection ends with it, or with DISCARD ALL
SELECT paxos_lease() AS lease \gset
SELECT paxos_lease_put(:lease, 'here', 'yes') > 0 AS put;
SELECT ttl, node_id FROM paxoskv.leases;
DISCARD ALL;
DO $$
BEGIN
	WHILE paxos_get('here') IS NOT NULL LOOP
		PERFORM pg_sleep(0.01);
	END LOOP;
END
$$;
SELECT count(*) FROM paxoskv.leases;

-- a lock
SELECT paxos_lock('report') AS token \gset
SELECT paxos_lock('report') = :token AS same, paxos_try_lock('report') = :token AS same, paxos_lock('report/2') > :token AS another;
SELECT name, held, node_id FROM paxoskv.locks ORDER BY name;
SELECT paxos_txn(format('[{"lock": "report", "token": %s}]', :token)::jsonb, '[]', '[]') -> 'succeeded' AS mine;
SELECT paxos_txn(format('[{"lock": "repor", "token": %s}]', :token)::jsonb, '[]', '[]') -> 'succeeded' AS mine;
SELECT paxos_lease_put(:token, 'leader', 'me') > 0 AS put;
SELECT paxos_unlock('report') AS had_it, paxos_unlock('report') AS had_it, paxos_unlock('nobody''s') AS had_it;
SELECT paxos_get('leader') AS leader, paxos_lock('report', '1 h') > :token AS rises;
SELECT name, held, node_id, ttl FROM paxoskv.locks ORDER BY name;
SELECT paxos_unlock('report') AS had_it, paxos_unlock('report/2') AS had_it;
SELECT count(*) FROM paxoskv.leases;

-- a transaction puts keys under leases, and checks these
SELECT paxos_lease('1 h') AS lease, paxos_lease('1 h') AS other \gset
SELECT paxos_txn('[]', format('[{"op": "put", "key": "t/a", "value": "1", "lease": %1$s},
	{"op": "put", "key": "t/b", "value": "1", "lease": %2$s}, {"op": "get", "key": "t/none"},
	{"op": "put", "key": "t/taken off", "value": "1", "lease": %1$s}, {"op": "put", "key": "t/taken off", "value": "2"},
	{"op": "put", "key": "t/moved", "value": "1", "lease": %1$s}, {"op": "put", "key": "t/moved", "value": "2", "lease": %2$s}]',
	:lease, :other)::jsonb, '[]') AS answer \gset
SELECT :'answer'::jsonb -> 'succeeded' AS succeeded, jsonb_path_query_array(:'answer', '$.results[*].key') AS results;
SELECT paxos_txn('[{"key": "t/a", "exists": false}]',
	format('[{"op": "put", "key": "t/c", "value": "1", "lease": %s}]', :lease)::jsonb, '[]') -> 'succeeded' AS succeeded;
SELECT keys FROM paxoskv.leases ORDER BY lease;
SELECT paxos_end_lease(:lease) AS ended;
SELECT key FROM paxos_prefix('t/');
SELECT paxos_txn('[]', format('[{"op": "put", "key": "t/c", "value": "1", "lease": %s}]', :lease)::jsonb,
	'[{"op": "get", "key": "t/c"}]') - 'revision' AS ended;
SELECT paxos_txn('[]', jsonb_agg(jsonb_build_object('op', 'put', 'key', 't/' || i, 'value', i, 'lease', :other)), '[]')
	-> 'succeeded' AS succeeded
FROM generate_series(1, 998) i \gset
SELECT keys, paxos_lease_put(lease, 't/b', 'again') > 0 AS put FROM paxoskv.leases;
\set VERBOSITY sqlstate
SELECT paxos_lease_put(:other, 't/more', '1');
SELECT paxos_txn('[]', format('[{"op": "put", "key": "t/more", "value": "1", "lease": %s}]', :other)::jsonb, '[]');
\set VERBOSITY default
SELECT paxos_end_lease(:other, 'many keys') AS ended, paxos_end_lease(:other, 'many keys') AS again;
SELECT key, paxos_delete(key) FROM paxos_prefix('t/');

-- a call with a request id gives its first answer again, also when the lease has ended
SELECT paxos_lease('1 h', 'begin') AS lease \gset
SELECT format('[{"lease": %s}]', :lease) AS there, '[{"key": "r", "exists": false}]' AS absent,
	format('[{"op": "put", "key": "r", "value": "1", "lease": %s}]', :lease) AS put,
	'[{"op": "put", "key": "r/else", "value": "1"}]' AS otherwise \gset
SELECT paxos_lease('60 min', 'begin') = :lease AS same, (SELECT count(*) FROM paxoskv.leases) AS leases;
SELECT paxos_txn(:'there', '[]', '[]', 'check') AS checked, paxos_txn(:'absent', :'put', :'otherwise', 'yes') AS yes,
	paxos_txn(:'absent', :'put', :'otherwise', 'no') AS no, paxos_lease_put(:lease, 'r', '2', request_id => 'put') AS revision \gset
SELECT paxos_delete('r/else') AS deleted, paxos_end_lease(:lease, 'end') AS ended;
SELECT paxos_lease('1 h', 'begin') = :lease AS lease, paxos_txn(:'there', '[]', '[]', 'check') = :'checked' AS checked,
	paxos_txn(:'absent', :'put', :'otherwise', 'yes') = :'yes' AS yes,
	paxos_txn(:'absent', :'put', :'otherwise', 'no') = :'no' AS no,
	paxos_lease_put(:lease, 'r', '2', request_id => 'put') = :revision AS put,
	paxos_end_lease(:lease, 'end') AS ended, paxos_end_lease(:lease, 'another end') AS another;
SELECT paxos_get('r') AS r, paxos_get('r/else') AS otherwise, count(*) AS leases FROM paxoskv.leases;
SELECT paxos_lease(NULL, 'connection') AS mine \gset
SELECT paxos_lease(NULL, 'connection') = :mine AS same, paxos_end_lease(:mine) AS ended;
-- ... and is refused under the id of another call
\set VERBOSITY sqlstate
SELECT paxos_lease('2 h', 'begin');
SELECT paxos_end_lease(:lease, 'begin');
SELECT paxos_end_lease(:mine, 'end');
SELECT paxos_lease_put(:lease, 'r', '3', request_id => 'put');
SELECT paxos_txn(:'there', :'put', '[]', 'check');
\set VERBOSITY default

-- what is refused
SELECT paxos_lock(NULL);
SELECT paxos_lock('');
SELECT paxos_lease('1 ms');
SELECT paxos_lease_put(1, 'a', '1');
SELECT paxos_lease_put(NULL, 'a', '1');
SELECT paxos_keep_alive(-1);
BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT paxos_lock('report');
ROLLBACK;

-- the partition is the store's own
SELECT paxos_put('lease/x', '1', 'paxoskv:leases');
SELECT paxos_clear('paxoskv:leases');
SELECT paxos_txn('[{"lease": 1, "key": "a"}]', '[]', '[]');
SELECT paxos_txn('[{"lock": "report"}]', '[]', '[]');
SELECT paxos_txn('[]', '[]', '[{"op": "put", "key": "a", "value": "1", "lease": 1}]');
SELECT paxos_txn('[]', '[{"op": "delete", "key": "a", "lease": 1}]', '[]');
SELECT paxos_txn('[]', '[{"op": "put", "key": "a", "value": "1", "lease": "one"}]', '[]');
SELECT paxos_txn('[]', '[{"op": "put", "key": "a", "value": "1", "partition": "paxoskv:leases", "lease": 1}]', '[]');
BEGIN;
SET LOCAL paxoskv.in_transaction = 'join';
SELECT paxos_txn('[]', '[{"op": "put", "key": "a", "value": "1", "lease": 1}]', '[]');
ROLLBACK;

-- keys that were deleted or overwritten do not count toward the limit of a lease
SELECT paxos_lease('1 hour') AS worker \gset
SELECT paxos_txn('[]', jsonb_agg(jsonb_build_object('op', 'put', 'key', 'job/' || n, 'value', '', 'lease', :worker)), '[]') -> 'succeeded' AS full
FROM generate_series(1, 1000) AS n;
SELECT paxos_delete('job/1'), paxos_put('job/2', 'permanent') > 0 AS put;
SELECT paxos_lease_put(:worker, 'job/a', '') > 0 AS put, paxos_lease_put(:worker, 'job/1', '') > 0 AS put;
\set VERBOSITY sqlstate
SELECT paxos_lease_put(:worker, 'job/b', '');
SELECT paxos_end_lease(:worker), paxos_get('job/2'), paxos_delete_prefix('job/');

-- A transaction that defeats its own check is not told to retry.
SELECT paxos_lease('1 h') AS lease \gset
SELECT paxos_lease_put(:lease, 'own/count', '1') > 0 AS put;
SET paxoskv.in_transaction = 'join';
BEGIN;
SELECT paxos_increment('own/count'), paxos_end_lease(:lease);
COMMIT;
BEGIN;
SELECT paxos_put('own/count', '1');
COMMIT AND CHAIN;
ROLLBACK;
RESET paxoskv.in_transaction;
