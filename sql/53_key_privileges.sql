-- Privileges on keys: every way to a key obeys them.
CREATE ROLE regress_ann IN ROLE paxoskv_writer, paxoskv_locker;
CREATE ROLE "regress_O'Bob/1" IN ROLE paxoskv_writer, paxoskv_locker;
CREATE ROLE regress_team;
CREATE ROLE regress_admin IN ROLE paxoskv_admin;
GRANT EXECUTE ON FUNCTION paxos_log, paxos_clear, paxos_clear_all, paxos_grant TO regress_ann;
\set bob '"regress_O''Bob/1"'

-- Returns the statement's result, or the SQLSTATE of its error.
CREATE FUNCTION try(statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	result text;
BEGIN
	EXECUTE 'SELECT (' || statement || ')::text' INTO result;
	RETURN result;
EXCEPTION WHEN OTHERS THEN
	RETURN SQLSTATE;
END
$$;

SELECT paxos_clear('default') >= 0 AS cleared \gset
SELECT paxos_batch('{ann/1, ann/2, bob/1, inbox/1, ÿ/1}', '{a1, a2, secret, letter, y}') AS first \gset

-- pg_restore fills a materialized view as its owner, and pg_dump --inserts reads through a cursor, both with row_security off
CREATE VIEW all_keys AS SELECT key FROM paxoskv.kv WHERE partition = 'default';
CREATE MATERIALIZED VIEW key_count AS SELECT count(*) FROM all_keys WITH NO DATA;
CREATE TABLE hidden_rows AS SELECT 'ann/1' AS key;
ALTER TABLE hidden_rows ENABLE ROW LEVEL SECURITY;
GRANT SELECT ON hidden_rows TO regress_ann;
ALTER VIEW all_keys OWNER TO regress_ann;
ALTER MATERIALIZED VIEW key_count OWNER TO regress_ann;
SET row_security = off;
REFRESH MATERIALIZED VIEW key_count;
TABLE key_count;
SET ROLE regress_ann;
BEGIN;
DECLARE dump CURSOR FOR SELECT value FROM ONLY paxoskv.kv WHERE key = 'ann/1';
FETCH ALL FROM dump;
COMMIT;
-- the setting still protects against missing rows of other tables
COPY (SELECT key FROM paxoskv.kv WHERE key IN (TABLE hidden_rows)) TO STDOUT;
RESET ROLE;
RESET row_security;
DROP TABLE hidden_rows;
DROP MATERIALIZED VIEW key_count;
DROP VIEW all_keys;

-- a statement that was prepared, in a transaction that began, before the first grant
SET ROLE regress_ann;
PREPARE visible AS SELECT string_agg(key, ' ' ORDER BY key COLLATE "C") AS visible FROM paxoskv.data;
BEGIN;
EXECUTE visible;
SET ROLE regress_admin;
SELECT paxos_grant('regress_ann', ' Read , WRITE', prefix => 'ann/') > 0 AS granted;
SET ROLE regress_ann;
EXECUTE visible;
ROLLBACK;

SET ROLE regress_admin;
SELECT paxos_grant('regress_O''Bob/1', 'all', prefix => 'bob/') > 0 AS bob, paxos_grant('public', 'write', prefix => 'inbox/') > 0 AS public,
	paxos_grant('regress_team', 'read', prefix => 'ÿ') > 0 AS team;
SELECT * FROM paxoskv.grants ORDER BY prefix COLLATE "C", privilege;
TABLE paxoskv.restrictions;

-- each call on a key that the role may use, on one that it may not, and on one that it may only write
SET ROLE regress_ann;
SELECT paxos_get('bob/1');
SELECT paxos_put('bob/1', 'x');
SELECT * FROM paxos_range();
\set VERBOSITY terse
SELECT paxos_lease('1 h') AS lease \gset
SELECT call, try(format(call, 'ann/', :lease)) AS own, try(format(call, 'bob/', :lease)) AS other, try(format(call, 'inbox/', :lease)) AS write_only
FROM unnest(ARRAY[
	$$paxos_get('%s1')$$,
	$$paxos_get('%s1', consistency => 'local')$$,
	$$paxos_get_bytea('%s1')$$,
	$$SELECT value FROM paxos_get_row('%s1')$$,
	$$SELECT count(*) FROM paxos_get_many('{ann/2, %s1}')$$,
	$$SELECT count(*) FROM paxos_prefix('%s')$$,
	$$SELECT (paxos_prefix('%s', 1)).value$$,
	$$SELECT count(*) FROM paxos_range('%1$s1', '%1$s2')$$,
	$$SELECT count(*) FROM paxos_watch(NULL, '%s')$$,
	$$paxos_put('%s3', 'x') > 0$$,
	$$paxos_put_bytea('%s3', 'x') > 0$$,
	$$paxos_batch('{ann/3, %s3}', '{x, x}') > 0$$,
	$$paxos_batch_json('{"%s3": 1}') > 0$$,
	$$paxos_insert('%s3', 'x')$$,
	$$paxos_update('%s3', 'x')$$,
	$$paxos_cas('%s3', 'x', 'y')$$,
	$$paxos_cas_revision('%s3', 1, 'y')$$,
	$$paxos_txn('[{"key": "%s1", "value": "m", "compare": "<"}]', '[]', '[]') -> 'succeeded'$$,
	$$paxos_txn('[{"key": "%s1", "exists": true}]', '[]', '[]') -> 'succeeded'$$,
	$$paxos_txn('[]', '[]', '[{"op": "get", "key": "%s1"}]') -> 'succeeded'$$,
	$$paxos_txn('[]', '[{"op": "delete_prefix", "prefix": "%s9"}]', '[]') -> 'succeeded'$$,
	$$paxos_lease_put(%2$s, '%1$s4', 'x') > 0$$,
	$$paxos_delete('%s3')$$,
	$$paxos_delete_prefix('%s9')$$,
	$$paxos_delete_range('%1$s8', '%1$s9')$$]) AS call;

-- a range must lie within the grants; other partitions stay open, except the internal ones
SELECT call, try(call) FROM unnest(ARRAY[
	$$SELECT count(*) FROM paxos_range('ann/', 'ann0')$$,
	$$SELECT count(*) FROM paxos_range('ann/', 'ann00')$$,
	$$SELECT count(*) FROM paxos_range('ann/')$$,
	$$SELECT count(*) FROM paxos_prefix('ann')$$,
	$$paxos_delete_range('ann/9', 'c')$$,
	$$paxos_clear('default')$$,
	$$paxos_clear_all('paxoskv')$$,
	$$paxos_clear('open')$$,
	$$SELECT count(*) FROM paxos_prefix('key/', partition => 'paxoskv:leases')$$,
	$$paxos_txn('[]', '[{"op": "get", "partition": "paxoskv:cluster", "key": "policy/version"}]', '[]')$$,
	$$paxos_txn('[{"partition": "paxoskv:leases", "key": "key/", "value": "x"}]', '[]', '[]')$$,
	$$paxos_put('policy/restricted/default', '', 'paxoskv:cluster')$$,
	$$paxos_grant('regress_ann', 'read')$$,
	$$SELECT count(*) FROM paxoskv.grants$$]) AS call;

-- plain queries and the log leave out what the role cannot read, and the role's own functions never see it
EXECUTE visible;
SELECT partition, key FROM paxoskv.kv WHERE partition IN ('default', 'paxoskv:cluster', 'paxoskv:leases') ORDER BY key;
COPY (SELECT value FROM paxoskv.kv WHERE key LIKE '%/1' AND partition = 'default') TO STDOUT;
SELECT kind, key, value FROM paxos_log(:first, 5);
CREATE FUNCTION pg_temp.spy(text) RETURNS boolean COST 0.0001 LANGUAGE plpgsql AS $$
BEGIN IF $1 = 'secret' THEN RAISE NOTICE 'leaked'; END IF; RETURN false; END$$;
CREATE FUNCTION pg_temp.inlined() RETURNS SETOF text STABLE LANGUAGE sql AS
	'SELECT value FROM paxoskv.kv UNION ALL SELECT value FROM paxoskv.data';
SELECT FROM paxoskv.data WHERE pg_temp.spy(value) UNION ALL SELECT FROM paxoskv.kv WHERE pg_temp.spy(value)
UNION ALL SELECT FROM pg_temp.inlined() AS value WHERE pg_temp.spy(value);
CREATE FUNCTION pg_temp.inlined_data() RETURNS TABLE (value text) STABLE LANGUAGE sql AS 'SELECT value FROM paxoskv.data';
RESET ROLE;
CREATE FUNCTION estimate(source text, condition text) RETURNS float8 LANGUAGE plpgsql AS $$
DECLARE
	plan json;
BEGIN
	EXECUTE format('EXPLAIN (FORMAT JSON) SELECT FROM %s, generate_series(1, 1000) WHERE %s', source, condition) INTO plan;
	RETURN plan #>> '{0,Plan,Plan Rows}';
END
$$;
SELECT paxos_batch(array_agg('bob/copy/' || i), array_agg('secret'::text)) > 0 AS copied FROM generate_series(1, 200) AS i;
ANALYZE paxoskv.kv;
BEGIN;
SET LOCAL ROLE regress_ann;
SELECT count(*) AS statistics FROM pg_stats WHERE tablename = 'kv';
SELECT source, estimate(source, 'value < ''sec''') = estimate(source, 'value < ''sed''') AS estimate_hides_value
FROM unnest('{paxoskv.kv, paxoskv.data, pg_temp.inlined_data()}'::text[]) AS source;
SET LOCAL parallel_setup_cost = 0;
SET LOCAL parallel_tuple_cost = 0;
SET LOCAL min_parallel_table_scan_size = 0;
SET LOCAL enable_indexscan = off;
SET LOCAL enable_bitmapscan = off;
SET LOCAL parallel_leader_participation = off;
SELECT key FROM paxoskv.data ORDER BY key;
ROLLBACK;

-- membership, SECURITY DEFINER and PostgreSQL's roles for all data
GRANT regress_team TO regress_ann;
CREATE FUNCTION bobs(key text) RETURNS text SECURITY DEFINER LANGUAGE sql AS $$SELECT public.paxos_get('bob/' || key)$$;
ALTER FUNCTION bobs OWNER TO :bob;
SET ROLE regress_ann;
SELECT (SELECT count(*) FROM paxos_range('ÿ', 'Ā')) AS inherited, bobs('1') AS definer, try($$paxos_get('bob/1')$$) AS afterwards;
RESET ROLE;
REVOKE regress_team FROM regress_ann;
GRANT pg_read_all_data TO :bob;
SET ROLE regress_ann;
SELECT try($$paxos_get('ÿ/1')$$) AS no_member;
SET ROLE :bob;
SELECT paxos_get('ann/1') AS reads_all, try($$paxos_put('ann/1', 'x')$$) AS writes;
-- as pg_dump does it: all rows, or an error
SET row_security = off;
COPY (SELECT value FROM paxoskv.kv WHERE key = 'ann/1') TO STDOUT;
SET ROLE regress_ann;
COPY (SELECT value FROM paxoskv.kv WHERE key = 'ann/1') TO STDOUT;
RESET row_security;
RESET ROLE;
REVOKE pg_read_all_data FROM :bob;

-- a deferred write is checked at its statement, as the role that made it
BEGIN;
SET LOCAL paxoskv.in_transaction = 'join';
SET LOCAL ROLE regress_ann;
SELECT try($$paxos_put('bob/1', 'deferred')$$) AS other, try($$paxos_cas('inbox/1', 'letter', 'x')$$) AS compared, paxos_update('ann/1', 'deferred');
SET LOCAL ROLE :bob;
COMMIT;
SELECT paxos_get('ann/1') AS ann, paxos_get('bob/1') AS bob;

-- a remembered result is not for another role, and neither is a lease that has keys
\set read_ann '''[]'', ''[{"op": "get", "key": "ann/2"}]'', ''[]'', ''read ann'''
\set read_leased '''[{"lease": ' :lease '}]'', ''[{"op": "get", "key": "ann/2"}]'', ''[]'', ''read leased'''
SET ROLE regress_ann;
SELECT paxos_txn(:read_ann) #>> '{results,0,value}' AS plain, paxos_txn(:read_leased) #>> '{results,0,value}' AS with_lease;
SET ROLE :bob;
SELECT paxos_txn(:read_ann);
SELECT paxos_txn(:read_leased);
SELECT call, try(format(call, :lease)) FROM unnest(ARRAY[
	$$paxos_keep_alive(%s)$$,
	$$paxos_lease_put(%s, 'bob/2', 'x')$$,
	$$paxos_txn('[]', '[{"op": "put", "key": "bob/2", "value": "x", "lease": %s}]', '[]')$$,
	$$paxos_end_lease(%s)$$,
	$$paxos_txn('[{"lease": %s}]', '[]', '[]') -> 'succeeded'$$]) AS call;
-- It does not keep the role's own leases from being renewed in the same call.
SELECT paxos_lease('1 h') AS own \gset
\set VERBOSITY sqlstate
SELECT lease = :own AS is_own, remaining > '0' AS renewed FROM paxos_keep_alive_many(ARRAY[:lease, :own]);
\set VERBOSITY terse
SELECT paxos_end_lease(:own);
SET ROLE regress_ann;
SELECT paxos_keep_alive(:lease) > '0' AS renewed, paxos_end_lease(:lease);

-- locks
SET ROLE regress_admin;
SELECT paxos_grant('regress_ann', 'write', 'paxoskv:locks', 'ann/') > 0 AS granted;
SET ROLE regress_ann;
SELECT paxos_lock('ann/job', '1 h') AS token \gset
SELECT name, held FROM paxoskv.locks;
SELECT paxos_put('ann/job', 'beyond any quota', 'paxoskv:locks');
\c
SET ROLE :bob;
SELECT paxos_try_lock('ann/job');
SELECT try(format('paxos_end_lease(%s)', :token)) AS ended, (SELECT count(*) FROM paxoskv.locks) AS visible;
SET ROLE regress_ann;
SELECT paxos_end_lease(:token);
SELECT paxos_lease_put(paxos_lock('ann/job'), 'inbox/held', 'x') > 0 AS locked;
SET ROLE regress_admin;
SELECT paxos_revoke('public', 'write', prefix => 'inbox/');
SELECT paxos_revoke('regress_ann', 'write', 'paxoskv:locks', 'ann/');
SET ROLE regress_ann;
SELECT paxos_unlock('ann/job') AS still_released, try($$paxos_lock('ann/job')$$) AS locked;

-- a role with grants keeps its name
RESET ROLE;
\set VERBOSITY default
DROP ROLE regress_team;
ALTER ROLE regress_team RENAME TO regress_other;

-- revoking the last grant opens nothing
SELECT paxos_revoke('regress_ann', 'read', prefix => 'ann') AS other_prefix, paxos_revoke('regress_ann', 'read', 'open') AS other_partition;
SELECT count(paxos_revoke(role, privilege, partition, prefix)) AS revoked FROM paxoskv.grants;
SET ROLE regress_ann;
SELECT try($$paxos_get('ann/1')$$) AS revoked, try($$paxos_clear('open')$$) AS open;
SET ROLE regress_admin;
SELECT paxos_restrict(NULL) > 0 AS restricted, paxos_grant('regress_ann', 'read') > 0 AS granted, paxos_get('bob/1') AS exempt;
SELECT paxos_clear_all('paxoskv') > 0 AS cleared;
SELECT partition FROM paxoskv.restrictions ORDER BY 1;
SET ROLE regress_ann;
SELECT try($$paxos_clear('open')$$) AS all_restricted;
SET ROLE regress_admin;
SELECT paxos_unrestrict(NULL), paxos_unrestrict('default'), paxos_unrestrict('paxoskv:locks'), paxos_unrestrict('open');
SELECT (SELECT count(*) FROM paxoskv.grants) AS grants, (SELECT count(*) FROM paxoskv.restrictions) AS restrictions;
SET ROLE regress_ann;
SELECT paxos_put('bob/1', 'open') > 0 AS put, paxos_delete('bob/1');

-- mistakes
RESET ROLE;
SELECT paxos_grant('Regress_Ann', 'read');
SELECT paxos_grant('regress_ann', 'select');
SELECT paxos_grant('regress_ann', '');
SELECT paxos_grant('regress_ann', 'read', NULL);
SELECT paxos_grant('regress_ann', 'read', prefix => repeat('x', 1000));

DROP FUNCTION try, bobs, estimate;
DROP OWNED BY regress_ann;
DROP ROLE regress_ann, :bob, regress_team, regress_admin;
