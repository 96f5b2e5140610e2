-- Increments: their limits, errors, privileges and quotas.  test/t/keys/key_paths.pl has their ordinary use on every path.
SET client_min_messages = warning;
SELECT paxos_increment('n'), paxos_increment('n', by => -3), paxos_increment('n', 0), paxos_get('n');
SELECT paxos_increment('n', NULL);
SELECT paxos_increment('n', partition => 'paxoskv:cluster');
SELECT paxos_increment('n', partition => 'paxoskv:locks');
SELECT kind, key, value FROM paxos_log(paxos_sync());

-- what counts as an integer
CREATE FUNCTION incremented(value text, amount bigint) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	PERFORM paxos_put('n', value);
	RETURN paxos_increment('n', amount);
EXCEPTION WHEN data_exception THEN
	RETURN SQLSTATE || CASE WHEN paxos_get('n') = value THEN ', unchanged' END;
END $$;
SELECT to_json(left(value, 22)) AS value, incremented(value, 1) AS plus_one, incremented(value, -1) AS minus_one
FROM unnest(ARRAY['+007', E' -5\r\n', '', '-', '1 2', '1.0', '1e3', '0x10', '1_000', '9223372036854775807', '-9223372036854775808',
	'9223372036854775808', repeat('0', 64), repeat('0', 100000) || 'x']) AS value;

-- a failure undoes the whole transaction, and leaves its request ID unused
SELECT paxos_txn('[]', '[{"op": "put", "key": "other", "value": 1}, {"op": "increment", "key": "n"}]', '[]');
SELECT paxos_increment('n', request_id => 'count');
SELECT paxos_get('other'), paxos_delete('n'), paxos_increment('n', request_id => 'count'), paxos_increment('n', request_id => 'count');
SELECT paxos_increment('n', 9223372036854775807);
\set VERBOSITY terse
SELECT paxos_increment('n', 2, request_id => 'count');
SELECT paxos_txn('[]', '[{"op": "increment", "key": "n", "by": 1.5}]', '[]');
SELECT paxos_txn('[]', '[{"op": "increment", "key": "n", "value": 1}]', '[]');
SELECT paxos_txn('[]', '[{"op": "put", "key": "n", "value": 1, "by": 1}]', '[]');

-- watchers get the sum
SELECT paxos_sync() AS before, paxos_increment('n', 41) \gset
SELECT kind, key, value FROM paxos_watch(:before, 'n');

-- a quota counts the sum, not the amount
SELECT paxos_set_quota('counted', max_bytes => 3) > 0 AS set, paxos_increment('n', 99, 'counted');
SELECT paxos_increment('n', 1, 'counted');
SELECT paxos_increment('n', -100, 'counted');
SELECT keys, bytes FROM paxoskv.quotas WHERE partition = 'counted';
SELECT paxos_drop_quota('counted');

-- it reveals the value, so it needs both privileges
CREATE ROLE regress_counter IN ROLE paxoskv_writer;
SELECT paxos_restrict('counted') > 0 AS restricted, count(paxos_grant('regress_counter', p, 'counted', p || '/'))
FROM unnest(ARRAY['read', 'write', 'read, write']) AS p;
SET ROLE regress_counter;
SELECT paxos_increment('read/', 1, 'counted');
SELECT paxos_increment('write/', 1, 'counted');
SELECT paxos_increment('read, write/', 1, 'counted');
RESET ROLE;
SELECT count(paxos_revoke('regress_counter', p, 'counted', p || '/')) FROM unnest(ARRAY['read', 'write', 'read, write']) AS p;
SELECT paxos_unrestrict('counted') IS NOT NULL AS unrestricted, paxos_clear('counted'), paxos_delete('n');
DROP ROLE regress_counter;
DROP FUNCTION incremented;
SELECT agrees FROM paxos_verify();
