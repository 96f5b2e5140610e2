-- paxoskv 0.7.0 to 0.8.0
--
-- The result is the same as a fresh install by paxoskv--0.8.0.sql; test/t/upgrade/extension_update.pl compares them.

\echo Use "ALTER EXTENSION paxoskv UPDATE" to load this file. \quit

-- ---------------------------------------------------------------- preparation

-- This fails while a table engine is in use.  It changes the collation of keys, for which views are printed and parsed again under these settings.
-- It also revokes the blanket grants that only paxos_define() and restore_ddl() reveal.
DO $$
BEGIN
	CREATE FUNCTION paxoskv.prepare_0_8_0() RETURNS void AS 'MODULE_PATHNAME', 'paxoskv_prepare_0_8_0' LANGUAGE C
	SET search_path = pg_catalog, pg_temp SET datestyle = iso SET intervalstyle = postgres SET extra_float_digits = 3 SET array_nulls = on
	SET standard_conforming_strings = on SET xmloption = content SET lock_timeout = '100ms';
EXCEPTION WHEN undefined_function THEN
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = 'cannot update extension paxoskv while the server runs an older library',
		HINT = 'Restart the server, and run ALTER EXTENSION paxoskv UPDATE again.';
END
$$;

-- A query can hold one of its locks while it waits for apply, and apply would queue behind us.  So each attempt is brief.
DO $$
DECLARE
	timeout pg_catalog.interval := nullif(pg_catalog.current_setting('lock_timeout'), '0');
BEGIN
	LOOP
		BEGIN
			PERFORM paxoskv.prepare_0_8_0();
			EXIT;
		EXCEPTION WHEN lock_not_available THEN
			IF pg_catalog.clock_timestamp() > pg_catalog.statement_timestamp() + timeout THEN
				RAISE;
			END IF;
			PERFORM pg_catalog.pg_sleep(0.2);
		END;
	END LOOP;
END
$$;
DROP FUNCTION paxoskv.prepare_0_8_0();

-- ---------------------------------------------------------------- the table engines

-- A server that has left an engine may still have its triggers, and the setting that loads the login guard.
DO $$
DECLARE
	leftover record;
BEGIN
	FOR leftover IN SELECT tgname, tgrelid::pg_catalog.regclass AS relation FROM pg_catalog.pg_trigger
		WHERE tgfoid = 'paxoskv.capture()'::pg_catalog.regprocedure::pg_catalog.oid AND tgparentid = 0::pg_catalog.oid
	LOOP
		EXECUTE pg_catalog.concat('DROP TRIGGER ', pg_catalog.quote_ident(leftover.tgname::pg_catalog.text), ' ON ', leftover.relation);
	END LOOP;
	IF EXISTS (SELECT FROM pg_catalog.pg_db_role_setting AS s JOIN pg_catalog.pg_database AS d ON d.oid = s.setdatabase
		WHERE d.datname = pg_catalog.current_database() AND s.setrole = 0::pg_catalog.oid
			AND 'local_preload_libraries=paxoskv_login_guard'::pg_catalog.text = ANY (s.setconfig))
	THEN
		EXECUTE pg_catalog.concat('ALTER DATABASE ', pg_catalog.quote_ident(pg_catalog.current_database()::pg_catalog.text),
			' RESET local_preload_libraries');
	END IF;
END
$$;

-- If the extension still has its schema for multi-writer tables, it is dropped, or becomes an ordinary schema if it is not empty.
DO $$
BEGIN
	IF EXISTS (SELECT FROM pg_catalog.pg_depend AS d JOIN pg_catalog.pg_extension AS e ON e.tableoid = d.refclassid AND e.oid = d.refobjid
		WHERE e.extname = 'paxoskv' AND d.deptype = 'e' AND d.classid = 'pg_catalog.pg_namespace'::pg_catalog.regclass::pg_catalog.oid
			AND d.objid = pg_catalog.to_regnamespace('replicated')::pg_catalog.oid)
	THEN
		ALTER EXTENSION paxoskv DROP SCHEMA replicated;
		COMMENT ON SCHEMA replicated IS NULL;
		BEGIN
			DROP SCHEMA replicated;
		EXCEPTION WHEN dependent_objects_still_exist THEN
			NULL;
		END;
	END IF;
END
$$;

-- This is the only way to undo pg_extension_config_dump().
ALTER EXTENSION paxoskv DROP TABLE paxoskv.dumped_definitions;
ALTER EXTENSION paxoskv ADD TABLE paxoskv.dumped_definitions;

CREATE OR REPLACE VIEW paxoskv.last_backup WITH (security_barrier) AS
SELECT pg_catalog.max(a.last_backup_at) AS backup_at FROM paxoskv.archives AS a WHERE NOT pg_catalog.starts_with(a.name, 'paxoskv:clone/');

DROP FUNCTION
	@extschema@.paxos_define(text, text),
	@extschema@.paxos_dump_tables(),
	@extschema@.paxos_replicate(name, text),
	@extschema@.paxos_replicate(name[], text),
	@extschema@.paxos_stop_replicating(name),
	paxoskv.capture(),
	paxoskv.read_definitions(),
	paxoskv.read_obstacles(name[]),
	paxoskv.restore_ddl(text, timestamptz);
DROP VIEW paxoskv.definitions, paxoskv.schemas, paxoskv.tables;
DROP TABLE paxoskv.recent_writes, paxoskv.replay_queue, paxoskv.replicated_objects, paxoskv.schema_history, paxoskv.table_state;

COMMENT ON TABLE paxoskv.ddl_history IS 'what the multi-writer tables of earlier versions have left in the state hash';
COMMENT ON COLUMN paxoskv.ddl_history.slot IS 'slot of the command';
COMMENT ON COLUMN paxoskv.ddl_history.sql IS 'text of the statement';
COMMENT ON COLUMN paxoskv.ddl_history.inputs IS 'values from the node that issued the statement, encoded';
COMMENT ON TABLE paxoskv.dumped_definitions IS 'unused; lets the dumps of earlier versions load';
COMMENT ON COLUMN paxoskv.dumped_definitions.slot IS 'as in paxoskv.ddl_history';
COMMENT ON COLUMN paxoskv.dumped_definitions.sql IS 'as in paxoskv.ddl_history';
COMMENT ON COLUMN paxoskv.dumped_definitions.inputs IS 'as in paxoskv.ddl_history';
COMMENT ON FUNCTION @extschema@.paxos_backup_report(timestamptz) IS 'always fails; lets the dumps of earlier versions load';
COMMENT ON FUNCTION @extschema@.paxos_execute(text, text[], text, text) IS 'always fails; lets the dumps of earlier versions load';

-- ---------------------------------------------------------------- keys in bytewise order

-- prepare_0_8_0() has changed the collation of the columns.
-- text_pattern_ops has the order of "C", so the index stays valid.  Rebuilding it would stop this node for seconds per million keys.
CREATE TABLE paxoskv.model (partition text COLLATE pg_catalog."C", key text COLLATE pg_catalog."C", UNIQUE (partition, key));
UPDATE pg_catalog.pg_index AS i SET indclass = m.indclass, indcollation = m.indcollation FROM pg_catalog.pg_index AS m
WHERE i.indexrelid = 'paxoskv.kv_key'::pg_catalog.regclass::pg_catalog.oid AND m.indrelid = 'paxoskv.model'::pg_catalog.regclass::pg_catalog.oid;
DROP TABLE paxoskv.model;
UPDATE pg_catalog.pg_attribute SET attcollation = 'pg_catalog."C"'::pg_catalog.regcollation::pg_catalog.oid
WHERE attrelid = 'paxoskv.kv_key'::pg_catalog.regclass::pg_catalog.oid;

ALTER POLICY key_privileges ON paxoskv.kv USING (paxoskv.may_read(partition, key));

-- ---------------------------------------------------------------- witnesses

-- The view is replaced in place, because users' views may depend on it.
ALTER FUNCTION paxoskv.read_stat_physical() RENAME TO read_old_stat_physical;

CREATE FUNCTION paxoskv.read_stat_physical()
RETURNS TABLE (node_id integer, state text, is_successor boolean, lag_bytes bigint, retained_bytes bigint, retention_limit_bytes bigint,
	archiving_fails boolean, replay_error text, sql_address text, is_witness boolean)
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_physical'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE OR REPLACE VIEW paxoskv.stat_physical AS
SELECT m.node_id, m.state, m.is_successor, m.lag_bytes, m.retained_bytes, m.retention_limit_bytes, c.cloned_bytes, c.clone_total_bytes,
	m.archiving_fails, m.replay_error, m.sql_address, m.is_witness
FROM paxoskv.read_stat_physical() AS m, LATERAL (
	SELECT pg_catalog.max(b.backup_streamed) AS cloned_bytes, pg_catalog.max(b.backup_total) AS clone_total_bytes
	FROM pg_catalog.pg_stat_progress_basebackup AS b, pg_catalog.pg_stat_get_activity(b.pid) AS a
	WHERE a.application_name OPERATOR(pg_catalog.=) pg_catalog.concat('paxoskv node ', m.node_id)) AS c;

COMMENT ON FUNCTION paxoskv.read_stat_physical() IS 'the rows of paxoskv.stat_physical';
COMMENT ON COLUMN paxoskv.stat_physical.is_witness IS 'whether it stores only WAL; also known while it is down';

DROP FUNCTION paxoskv.read_old_stat_physical();
REVOKE ALL ON FUNCTION paxoskv.read_stat_physical() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_stat_physical() TO pg_monitor;

-- ---------------------------------------------------------------- pauses and forced transfers

CREATE FUNCTION @extschema@.paxos_transfer_primary(node_id integer, force boolean)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_transfer_primary'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_set_failover(automatic boolean)
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_set_failover'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_transfer_primary(integer, boolean) IS
	'makes another node the primary, with force even if the current one is down or will not drain, and returns its term';
COMMENT ON FUNCTION @extschema@.paxos_set_failover(boolean) IS 'pauses or resumes automatic failovers and handovers';

REVOKE ALL ON FUNCTION @extschema@.paxos_transfer_primary(integer, boolean), @extschema@.paxos_set_failover(boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION @extschema@.paxos_transfer_primary(integer, boolean), @extschema@.paxos_set_failover(boolean) TO paxoskv_admin;

-- ---------------------------------------------------------------- the shared configuration

DROP FUNCTION paxoskv.configure(text[], text[], bigint);

CREATE FUNCTION paxoskv.configure(settings text[], rules text[], replaces bigint, force boolean DEFAULT false)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxoskv_configure'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.restore_configuration(version bigint)
RETURNS void
AS 'MODULE_PATHNAME', 'paxoskv_restore_configuration'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION paxoskv.configure(text[], text[], bigint, boolean) IS
	'has the nodes check these settings and login rules, makes them the version after "replaces", and returns its number';
COMMENT ON FUNCTION paxoskv.restore_configuration(bigint) IS 'asks the nodes to install an earlier version, for "paxosctl config-restore" without a primary';
COMMENT ON COLUMN paxoskv.shared_configuration.rules IS 'lines of pg_hba.conf, in order, and then those of pg_ident.conf after the word "map"';
REVOKE ALL ON FUNCTION paxoskv.configure(text[], text[], bigint, boolean), paxoskv.restore_configuration(bigint) FROM PUBLIC;

-- ---------------------------------------------------------------- locks that belong to a lease, and consistent points of watches

CREATE FUNCTION @extschema@.paxos_lease_lock(lease bigint, name text, max_wait interval DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_lease_lock'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_lease_try_lock(lease bigint, name text)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_lease_try_lock'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_lease_unlock(name text, token bigint)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_lease_unlock'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_lease_lock(bigint, text, interval) IS
	'acquires a lock for a lease and returns its fencing token; after max_wait, returns NULL and keeps its place in the queue';
COMMENT ON FUNCTION @extschema@.paxos_lease_try_lock(bigint, text) IS
	'acquires a lock for a lease if it is free and returns its fencing token, or NULL otherwise';
COMMENT ON FUNCTION @extschema@.paxos_lease_unlock(text, bigint) IS
	'releases a lock that belongs to a lease, and returns true if it still had that token';

REVOKE ALL ON FUNCTION @extschema@.paxos_lease_lock(bigint, text, interval), @extschema@.paxos_lease_try_lock(bigint, text),
	@extschema@.paxos_lease_unlock(text, bigint) FROM PUBLIC;

-- Views call it as their user, so everybody may.  Its result is of no use outside paxoskv.kv.
CREATE FUNCTION paxoskv.lease_key(lease bigint)
RETURNS text
AS 'MODULE_PATHNAME', 'paxoskv_lease_key'
LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;

COMMENT ON FUNCTION paxoskv.lease_key(bigint) IS 'the key of a lease''s row, by which paxoskv.leases finds it';

CREATE OR REPLACE VIEW paxoskv.quotas WITH (security_barrier) AS
SELECT pg_catalog.substr(k.key, 14) AS partition,
	pg_catalog.split_part(u.value, ' ', 1)::pg_catalog.int8 AS keys,
	pg_catalog.split_part(u.value, ' ', 2)::pg_catalog.int8 AS bytes,
	nullif(pg_catalog.split_part(k.value, ' ', 1), '-1')::pg_catalog.int8 AS max_keys,
	nullif(pg_catalog.split_part(k.value, ' ', 2), '-1')::pg_catalog.int8 AS max_bytes
FROM paxoskv.kv AS k
	CROSS JOIN LATERAL (SELECT u.value FROM paxoskv.kv AS u WHERE u.partition OPERATOR(pg_catalog.=) 'paxoskv:cluster'::pg_catalog.text
		AND u.key OPERATOR(pg_catalog.=) pg_catalog.concat('policy/usage/', pg_catalog.substr(k.key, 14)) OFFSET 0) AS u
WHERE k.partition OPERATOR(pg_catalog.=) 'paxoskv:cluster'::pg_catalog.text
	AND k.key OPERATOR(pg_catalog.~>=~) 'policy/quota/'::pg_catalog.text AND k.key OPERATOR(pg_catalog.~<~) 'policy/quota0'::pg_catalog.text
	AND k.key OPERATOR(pg_catalog.=) coalesce(k.key, pg_catalog.concat('policy/quota/', pg_catalog.substr(k.key, 14)));

CREATE OR REPLACE VIEW paxoskv.histories WITH (security_barrier) AS
SELECT pg_catalog.convert_from(pg_catalog.substr(n.bytes, 1, n.length), 'UTF8') AS partition,
	pg_catalog.convert_from(pg_catalog.substr(n.bytes, n.length OPERATOR(pg_catalog.+) 2), 'UTF8') AS prefix,
	pg_catalog.justify_hours(pg_catalog.split_part(k.value, ' ', 1)::pg_catalog.float8 OPERATOR(pg_catalog.*) '1 ms'::pg_catalog.interval)
		AS retention,
	pg_catalog.split_part(k.value, ' ', 2)::pg_catalog.int8 AS max_bytes,
	f.value::pg_catalog.int8 AS oldest_revision
FROM paxoskv.kv AS k
	CROSS JOIN LATERAL (SELECT f.value FROM paxoskv.kv AS f WHERE f.partition OPERATOR(pg_catalog.=) 'paxoskv:history'::pg_catalog.text
		AND f.key OPERATOR(pg_catalog.=) pg_catalog.concat('floor/', pg_catalog.substr(k.key, 16)) OFFSET 0) AS f,
	LATERAL (SELECT pg_catalog.split_part(k.key, '/', 3)::pg_catalog.int4,
		pg_catalog.convert_to(pg_catalog.regexp_replace(k.key, '^policy/history/[0-9]+/', ''), 'UTF8')) AS n (length, bytes)
WHERE k.partition OPERATOR(pg_catalog.=) 'paxoskv:cluster'::pg_catalog.text
	AND k.key OPERATOR(pg_catalog.~>=~) 'policy/history/'::pg_catalog.text AND k.key OPERATOR(pg_catalog.~<~) 'policy/history0'::pg_catalog.text
OFFSET 0;

CREATE OR REPLACE VIEW paxoskv.leases WITH (security_barrier) AS
SELECT l.create_revision AS lease,
	pg_catalog.split_part(coalesce(p.value, l.value), ' ', 1)::pg_catalog.float8 OPERATOR(pg_catalog.*) '1 ms'::pg_catalog.interval AS ttl,
	nullif(pg_catalog.split_part(coalesce(p.value, l.value), ' ', 2), '0')::pg_catalog.int4 AS node_id,
	n.lock,
	(SELECT pg_catalog.count(*) FILTER (WHERE a.revision OPERATOR(pg_catalog.=) (
			SELECT k.revision
			FROM paxoskv.kv AS k, (SELECT pg_catalog.split_part(a.value, ':', 1)::pg_catalog.int4,
				pg_catalog.convert_to(pg_catalog.regexp_replace(a.value, '^[0-9]+:', ''), 'UTF8')) AS v (length, bytes)
			WHERE k.partition OPERATOR(pg_catalog.=) pg_catalog.convert_from(pg_catalog.substr(v.bytes, 1, v.length), 'UTF8')
				AND k.key OPERATOR(pg_catalog.=)
					pg_catalog.convert_from(pg_catalog.substr(v.bytes, v.length OPERATOR(pg_catalog.+) 1), 'UTF8')))
		FROM paxoskv.kv AS a
		WHERE a.partition OPERATOR(pg_catalog.=) l.partition AND NOT pg_catalog.starts_with(a.value, '14:paxoskv:leases')
			AND a.key OPERATOR(pg_catalog.>=) pg_catalog.concat('key/', pg_catalog.substr(l.key, 7), '/')
			AND a.key OPERATOR(pg_catalog.<) pg_catalog.concat('key/', pg_catalog.substr(l.key, 7), '0')) AS keys,
	l.written_at AS renewed_at
FROM paxoskv.kv AS l
	CROSS JOIN pg_catalog.substring(l.value, '^0 0 (.*)$') AS n (lock)
	LEFT JOIN LATERAL (SELECT p.value FROM paxoskv.kv AS p WHERE p.partition OPERATOR(pg_catalog.=) l.partition
		AND p.key OPERATOR(pg_catalog.=) pg_catalog.concat(
			'lock/', pg_catalog.octet_length(n.lock), '/', n.lock, '/', pg_catalog.substr(l.key, 7)) OFFSET 0) AS p ON true
WHERE l.partition OPERATOR(pg_catalog.=) 'paxoskv:leases'::pg_catalog.text
	AND l.key OPERATOR(pg_catalog.>=) 'lease/'::pg_catalog.text AND l.key OPERATOR(pg_catalog.<) 'lease0'::pg_catalog.text
	AND l.key OPERATOR(pg_catalog.=) coalesce(l.key, paxoskv.lease_key(l.create_revision))
	AND (n.lock IS NULL OR paxoskv.may_read('paxoskv:locks', n.lock));

CREATE OR REPLACE VIEW paxoskv.locks WITH (security_barrier) AS
SELECT n.name, p.create_revision AS token,
	p.create_revision OPERATOR(pg_catalog.=) pg_catalog.min(p.create_revision) OVER (PARTITION BY n.name) AS held,
	nullif(pg_catalog.split_part(t.terms, ' ', 2), '0')::pg_catalog.int4 AS node_id,
	pg_catalog.split_part(t.terms, ' ', 1)::pg_catalog.float8 OPERATOR(pg_catalog.*) '1 ms'::pg_catalog.interval AS ttl,
	l.create_revision AS lease
FROM paxoskv.kv AS p
	CROSS JOIN LATERAL (SELECT pg_catalog.substring(p.key, '^lock/[0-9]+/(.*)/') COLLATE pg_catalog."default") AS n (name)
	CROSS JOIN LATERAL (SELECT pg_catalog.concat('lock/', pg_catalog.octet_length(n.name), '/', n.name)) AS q (queue)
	CROSS JOIN LATERAL (SELECT l.value, l.create_revision FROM paxoskv.kv AS l WHERE l.partition OPERATOR(pg_catalog.=) p.partition
		AND l.key OPERATOR(pg_catalog.=) pg_catalog.concat('lease/', pg_catalog.right(p.key, 33)) OFFSET 0) AS l
	CROSS JOIN LATERAL (SELECT CASE WHEN pg_catalog.starts_with(l.value, '0 0 ') THEN p.value ELSE l.value END) AS t (terms)
WHERE p.partition OPERATOR(pg_catalog.=) 'paxoskv:leases'::pg_catalog.text
	AND p.key OPERATOR(pg_catalog.>=) 'lock/'::pg_catalog.text AND p.key OPERATOR(pg_catalog.<) 'lock0'::pg_catalog.text
	AND p.key OPERATOR(pg_catalog.>=) coalesce(p.key, pg_catalog.concat(q.queue, '/'))
	AND p.key OPERATOR(pg_catalog.<=) coalesce(p.key, pg_catalog.concat(q.queue, '0'))
	AND paxoskv.may_read('paxoskv:locks', n.name);

COMMENT ON COLUMN paxoskv.leases.lock IS 'name of the lock, if the lease was created by paxos_lock() or paxos_try_lock()';
COMMENT ON COLUMN paxoskv.locks.token IS 'fencing token, which increases with each holder; it can be used in place of the lease';
COMMENT ON COLUMN paxoskv.locks.lease IS 'the lease that owns the lock';

-- CREATE OR REPLACE cannot add a column, and DROP would lose the functions' privileges and fail if a user's view calls them.
UPDATE pg_catalog.pg_proc SET
	proargnames = proargnames OPERATOR(pg_catalog.||) '{consistent}'::pg_catalog.text[],
	proallargtypes = proallargtypes OPERATOR(pg_catalog.||) '{boolean}'::pg_catalog.regtype[]::pg_catalog.oid[],
	proargmodes = proargmodes OPERATOR(pg_catalog.||) '{o}'::pg_catalog."char"[]
WHERE oid IN ('@extschema@.paxos_watch(bigint, text, interval, text, text)'::pg_catalog.regprocedure::pg_catalog.oid,
	'@extschema@.paxos_watch_stream(bigint, text[], interval, text, text)'::pg_catalog.regprocedure::pg_catalog.oid);

GRANT EXECUTE ON FUNCTION @extschema@.paxos_lease_lock(bigint, text, interval), @extschema@.paxos_lease_try_lock(bigint, text),
	@extschema@.paxos_lease_unlock(text, bigint) TO paxoskv_locker;

-- A grant in this script records the function's whole ACL as its initial privileges, which pg_dump omits.  Users' grants must not be among them.
DO $$
DECLARE
	function record;
	own pg_catalog.oid[];
BEGIN
	FOR function IN SELECT tableoid, oid, proowner FROM pg_catalog.pg_proc WHERE oid = ANY (ARRAY['@extschema@.paxos_lease(interval, text)',
		'@extschema@.paxos_request_id()', '@extschema@.paxos_request_id(boolean)']::pg_catalog.regprocedure[]::pg_catalog.oid[])
	LOOP
		EXECUTE pg_catalog.concat('GRANT EXECUTE ON FUNCTION ', function.oid::pg_catalog.regprocedure, ' TO paxoskv_locker');
		own := ARRAY[function.proowner, 'paxoskv_writer'::pg_catalog.regrole::pg_catalog.oid, 'paxoskv_locker'::pg_catalog.regrole::pg_catalog.oid];
		UPDATE pg_catalog.pg_init_privs
		SET initprivs = ARRAY(SELECT item FROM pg_catalog.unnest(initprivs) AS item, pg_catalog.aclexplode(ARRAY[item]) AS a WHERE a.grantee = ANY (own))
		WHERE classoid = function.tableoid AND objoid = function.oid;
		DELETE FROM pg_catalog.pg_shdepend WHERE deptype = 'i' AND classid = function.tableoid AND objid = function.oid AND refobjid <> ALL (own)
			AND dbid = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database());
	END LOOP;
END
$$;

-- ---------------------------------------------------------------- other changes

UPDATE pg_catalog.pg_proc SET
	proargnames = proargnames OPERATOR(pg_catalog.||) '{workers}'::pg_catalog.text[],
	proallargtypes = proallargtypes OPERATOR(pg_catalog.||) '{bigint}'::pg_catalog.regtype[]::pg_catalog.oid[],
	proargmodes = proargmodes OPERATOR(pg_catalog.||) '{o}'::pg_catalog."char"[]
WHERE oid OPERATOR(pg_catalog.=) 'paxoskv.read_stat_node()'::pg_catalog.regprocedure::pg_catalog.oid;

CREATE OR REPLACE VIEW paxoskv.stat_node AS
SELECT s.cluster_name, s.node_id, s.role, s.leader_id, s.quorum, s.detail, s.chosen_slot, s.applied_slot, s.elections, s.commands,
	s.log_bytes, n.log_disk_bytes, n.log_disk_free_bytes, n.data_disk_bytes, n.data_disk_free_bytes, n.requests, n.queue_size,
	a.connections, pg_catalog.current_setting('max_connections')::pg_catalog.int4 AS max_connections, COALESCE(n.workers, 0) AS workers,
	n.stats_reset, n.is_primary, s.term, s.replay_lag, s.replay_error
FROM @extschema@.paxos_status() AS s
CROSS JOIN (
	SELECT pg_catalog.count(*) FILTER (WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'::pg_catalog.text) AS connections
	FROM pg_catalog.pg_stat_activity) AS a
LEFT JOIN paxoskv.read_stat_node() AS n ON true;

COMMENT ON COLUMN paxoskv.stat_node.workers IS 'number of consensus and apply workers running; normally 2, and 1 on a standby';
COMMENT ON COLUMN paxoskv.stat_node.is_primary IS 'whether this node is the primary of physical mode, and accepts writes';
COMMENT ON COLUMN paxoskv.stat_node.term IS 'term of the primary; NULL outside physical mode';
COMMENT ON COLUMN paxoskv.stat_node.replay_lag IS 'as in paxos_status()';
COMMENT ON FUNCTION @extschema@.paxos_request_id() IS
	'returns a new request ID, with which a write is never applied twice';
COMMENT ON VIEW paxoskv.data IS
	'keys of the default partition, as current as paxoskv.read_consistency requires';
COMMENT ON FUNCTION @extschema@.paxos_sync(text) IS
	'waits until local reads on this node see all earlier writes, and returns the slot reached';
COMMENT ON FUNCTION @extschema@.paxos_wait(bigint) IS
	'waits until local reads on this node see the given revision, and returns the slot reached';
COMMENT ON COLUMN paxoskv.stat_physical.state IS
	'primary, streaming, witness, catching_up, waiting, delayed, cloning, foreign_data, lost_wal or down';
COMMENT ON COLUMN paxoskv.stat_physical.retained_bytes IS 'WAL that it may still need, which each node retains within its limit';

CREATE OR REPLACE FUNCTION @extschema@.paxos_keep_history(
	prefix text, retention interval, partition text DEFAULT 'default', max_bytes bigint DEFAULT NULL,
	request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_keep_history'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

SELECT pg_catalog.pg_extension_config_dump(
	'paxoskv.kv', 'WHERE partition OPERATOR(pg_catalog.<>) ALL (''{paxoskv:cluster,paxoskv:commits,paxoskv:leases}''::pg_catalog.text[])'
		' OR (partition OPERATOR(pg_catalog.=) ''paxoskv:cluster'' AND pg_catalog.starts_with(key, ''policy/''))'
		' OR (partition OPERATOR(pg_catalog.=) ''paxoskv:leases'' AND pg_catalog.starts_with(key, ''key/''))');
