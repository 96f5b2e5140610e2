-- The numbers for monitoring: paxoskv.stat_... and paxos_stat_reset().

CREATE VIEW counted AS
SELECT kind, outcome, calls, seconds > 0 OR kind IN ('read_local', 'wait') AS took_time, buckets[array_upper(buckets, 1)] = calls AS all_in_buckets
FROM paxoskv.stat_calls WHERE calls > 0 AND kind <> 'members' ORDER BY kind, outcome;

SELECT paxos_stat_reset();
SELECT * FROM counted;
SELECT now() - stats_reset < '1 minute' AS just_now FROM paxoskv.stat_node;

-- each call by what it does
SELECT paxos_put('metrics', 'a') > 0 AS put;
SELECT paxos_put('metrics', 'b') > 0 AS put;
SELECT paxos_batch(ARRAY['m1', 'm2'], ARRAY['1', '2']) > 0 AS batch;
SELECT paxos_cas('metrics', 'b', 'c'), paxos_cas('metrics', 'b', 'd');
SELECT paxos_txn('[]', '[{"op": "get", "key": "metrics"}]', '[]') ->> 'succeeded' AS succeeded;
SELECT paxos_delete('m1');
SELECT paxos_clear('metrics, nobody');
SELECT paxos_get('metrics'), paxos_get('metrics', consistency => 'local'), paxos_get('metrics', consistency => 'leader');
SELECT paxos_wait(1) > 0 AS waited;
SELECT * FROM counted;

-- what is not done has its reason; the same request id for another command, a time out of the caller's, a command too large
SELECT paxos_put('metrics', 'e', request_id => 'metrics-1') > 0 AS put;
SELECT paxos_put('metrics', 'f', request_id => 'metrics-1');
\set VERBOSITY terse
SET paxoskv.commit_timeout = '1ms';
SELECT paxos_wait(1000000000);
\set VERBOSITY default
RESET paxoskv.commit_timeout;
SET statement_timeout = '1s';
SELECT paxos_wait(1000000000);
RESET statement_timeout;
SELECT paxos_put('metrics', repeat('x', 5000000));
SELECT kind, outcome, calls FROM counted WHERE outcome <> 'done';
SELECT reason, calls, now FROM paxoskv.stat_refusals WHERE calls > 0 OR now ORDER BY reason;

-- the bounds rise, and so do the buckets
SELECT count(*) AS rows, bool_and(bounds = ARRAY(SELECT unnest(bounds) ORDER BY 1)) AS bounds,
	bool_and(buckets = ARRAY(SELECT unnest(buckets) ORDER BY 1)) AS buckets
FROM paxoskv.stat_calls;

-- the node
SELECT cluster_name, node_id, role, leader_id, quorum, detail, chosen_slot >= applied_slot AS slots, elections > 0 AS elections,
	commands > 0 AS commands, log_bytes > 0 AS log_bytes, log_disk_free_bytes BETWEEN 1 AND log_disk_bytes AS log_disk,
	data_disk_free_bytes BETWEEN 1 AND data_disk_bytes AS data_disk, requests < queue_size AS queue,
	connections BETWEEN 1 AND max_connections AS connections, workers
FROM paxoskv.stat_node;
SELECT syncs > 0 AS syncs, seconds > 0 AS seconds FROM paxoskv.stat_syncs;
SELECT * FROM paxoskv.stat_transfers ORDER BY role;

-- the table: as small as can be, then with room for old versions of its rows
SELECT paxos_batch(array_agg('bloat' || i), array_agg(repeat('x', 100))) > 0 AS put FROM generate_series(1, 5000) AS i;
VACUUM FULL paxoskv.kv;
VACUUM ANALYZE paxoskv.kv;
SELECT live_rows > 5000 AS live_rows, needed_bytes BETWEEN 0.7 * table_bytes AND 1.2 * table_bytes AS no_bloat,
	index_bytes > 0 AS index_bytes, last_vacuum > now() - interval '1 minute' AS last_vacuum
FROM paxoskv.stat_table;
SELECT paxos_batch(array_agg('bloat' || i), array_agg(repeat('y', 100))) > 0 AS put FROM generate_series(1, 5000) AS i;
SELECT paxos_batch(array_agg('bloat' || i), array_agg(repeat('z', 100))) > 0 AS put FROM generate_series(1, 5000) AS i;
VACUUM ANALYZE paxoskv.kv;
SELECT needed_bytes < 0.6 * table_bytes AS bloat FROM paxoskv.stat_table;

-- nothing holds VACUUM back here but this transaction, which does not count
BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT holder, name FROM paxoskv.stat_vacuum_holders;
COMMIT;

-- pg_monitor sees it all, and resets nothing; others see nothing
CREATE ROLE metrics_reader IN ROLE pg_monitor;
CREATE ROLE metrics_nobody;
SET ROLE metrics_reader;
SELECT (SELECT count(*) FROM paxoskv.stat_node) AS node, (SELECT count(*) FROM paxoskv.stat_calls) AS calls,
	(SELECT count(*) FROM paxoskv.stat_refusals) AS refusals, (SELECT count(*) FROM paxoskv.stat_syncs) AS syncs,
	(SELECT count(*) FROM paxoskv.stat_transfers) AS transfers, (SELECT count(*) FROM paxoskv.stat_table) AS the_table,
	(SELECT count(*) FROM paxoskv.stat_vacuum_holders) AS holders;
SELECT paxos_stat_reset();
SET ROLE metrics_nobody;
SELECT * FROM paxoskv.stat_node;
RESET ROLE;
DROP ROLE metrics_reader, metrics_nobody;

SELECT paxos_stat_reset();
SELECT sum(calls) FROM paxoskv.stat_calls;
SELECT paxos_clear_all('paxoskv') > 0 AS cleared;
DROP VIEW counted;
