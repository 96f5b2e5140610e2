-- paxoskv 0.5.0 to 0.6.0
--
-- The result is the same as a fresh install by paxoskv--0.6.0.sql; test/t/upgrade/extension_update.pl compares them.

\echo Use "ALTER EXTENSION paxoskv UPDATE" to load this file. \quit

-- The library of 0.5.0 has functions with the same names, which would take a TTL for a partition.
DO $$
BEGIN
	CREATE FUNCTION paxoskv.library_0_6_0() RETURNS void AS 'MODULE_PATHNAME', 'paxos_ttl' LANGUAGE C;
	DROP FUNCTION paxoskv.library_0_6_0();
EXCEPTION WHEN undefined_function THEN
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = 'cannot update extension paxoskv while the server runs an older library',
		HINT = 'Restart the server, and run ALTER EXTENSION paxoskv UPDATE again.';
END
$$;

-- ---------------------------------------------------------------- keys that expire

CREATE FUNCTION @extschema@.paxos_put(
	key text, value text, ttl interval, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_put'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_put(
	key text, value anyelement, ttl interval, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_put_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_put_bytea(
	key text, value bytea, ttl interval, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_put_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_insert(
	key text, value text, ttl interval, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_insert'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_insert(
	key paxoskv.key_text, any_value anyelement, ttl interval, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_insert_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- A TTL in second place would make calls with an untyped amount ambiguous.  Here the type of the key leaves all calls without a TTL to the
-- older function, and its name does the same for PostgREST.
CREATE FUNCTION @extschema@.paxos_increment(
	expiring_key paxoskv.key_text, by bigint DEFAULT 1, partition text DEFAULT 'default', request_id text DEFAULT NULL,
	ttl interval DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_increment'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_ttl(key text, partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS interval
AS 'MODULE_PATHNAME', 'paxos_ttl'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_put(text, text, interval, text, text) IS
	'sets a key that expires after ttl, and returns its revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_put(text, anyelement, interval, text, text) IS
	'sets a key that expires after ttl, and returns its revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_put_bytea(text, bytea, interval, text, text) IS
	'sets a key that expires after ttl, and returns its revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_insert(text, text, interval, text, text) IS
	'sets a key that expires after ttl, unless it exists, and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_insert(paxoskv.key_text, anyelement, interval, text, text) IS
	'sets a key that expires after ttl, unless it exists, and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_increment(paxoskv.key_text, bigint, text, text, interval) IS
	'adds to the integer in a key, gives it this ttl unless it has one, and returns the sum; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_ttl(text, text, text) IS
	'returns the time until a key expires, or NULL if it does not exist or has no TTL; ignores the transaction''s snapshot';

-- ---------------------------------------------------------------- the history of keys

CREATE FUNCTION @extschema@.paxos_keep_history(
	prefix text, retention interval, partition text DEFAULT 'default', max_bytes bigint DEFAULT 67108864,
	request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_keep_history'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_history(
	key text DEFAULT NULL, prefix text DEFAULT NULL, start_key text DEFAULT NULL, end_key text DEFAULT NULL,
	partition text DEFAULT 'default', consistency text DEFAULT NULL,
	OUT key text, OUT revision bigint, OUT kind text, OUT value text, OUT changed_at timestamptz, OUT role text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_history'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_as_of(
	revision bigint, key text DEFAULT NULL, prefix text DEFAULT NULL, start_key text DEFAULT NULL, end_key text DEFAULT NULL,
	partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS SETOF paxoskv.key_value
AS 'MODULE_PATHNAME', 'paxos_as_of'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- src/store/catalog/history_rows.h describes the keys.
CREATE VIEW paxoskv.histories WITH (security_barrier) AS
SELECT pg_catalog.convert_from(pg_catalog.substr(n.bytes, 1, n.length), 'UTF8') AS partition,
	pg_catalog.convert_from(pg_catalog.substr(n.bytes, n.length OPERATOR(pg_catalog.+) 2), 'UTF8') AS prefix,
	pg_catalog.justify_hours(pg_catalog.split_part(k.value, ' ', 1)::pg_catalog.float8 OPERATOR(pg_catalog.*) '1 ms'::pg_catalog.interval)
		AS retention,
	pg_catalog.split_part(k.value, ' ', 2)::pg_catalog.int8 AS max_bytes,
	f.value::pg_catalog.int8 AS oldest_revision
FROM paxoskv.kv AS k
	JOIN paxoskv.kv AS f ON f.partition OPERATOR(pg_catalog.=) 'paxoskv:history'::pg_catalog.text
		AND f.key OPERATOR(pg_catalog.=) pg_catalog.concat('floor/', pg_catalog.substr(k.key, 16)),
	LATERAL (SELECT pg_catalog.split_part(k.key, '/', 3)::pg_catalog.int4,
		pg_catalog.convert_to(pg_catalog.regexp_replace(k.key, '^policy/history/[0-9]+/', ''), 'UTF8')) AS n (length, bytes)
WHERE k.partition OPERATOR(pg_catalog.=) 'paxoskv:cluster'::pg_catalog.text
	AND k.key OPERATOR(pg_catalog.~>=~) 'policy/history/'::pg_catalog.text AND k.key OPERATOR(pg_catalog.~<~) 'policy/history0'::pg_catalog.text
OFFSET 0;

COMMENT ON FUNCTION @extschema@.paxos_keep_history(text, interval, text, bigint, text) IS
	'keeps the earlier versions of the keys with a prefix, or removes them if retention is NULL; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_history(text, text, text, text, text, text) IS
	'returns the versions of a key, a prefix or a range, ordered by key and revision; ignores the transaction''s snapshot';
COMMENT ON FUNCTION @extschema@.paxos_as_of(bigint, text, text, text, text, text, text) IS
	'returns the rows of a key, a prefix or a range as they were at a revision; ignores the transaction''s snapshot';
COMMENT ON VIEW paxoskv.histories IS 'prefixes whose keys keep their earlier versions';
COMMENT ON COLUMN paxoskv.histories.partition IS 'partition of the keys';
COMMENT ON COLUMN paxoskv.histories.prefix IS 'prefix of the keys; empty for the whole partition';
COMMENT ON COLUMN paxoskv.histories.retention IS 'how long a version is kept after it was replaced';
COMMENT ON COLUMN paxoskv.histories.max_bytes IS 'size beyond which the oldest versions are deleted sooner';
COMMENT ON COLUMN paxoskv.histories.oldest_revision IS 'oldest revision that paxos_as_of() can read in this shard';

REVOKE ALL ON paxoskv.histories FROM PUBLIC;
REVOKE ALL ON FUNCTION
	@extschema@.paxos_put(text, text, interval, text, text),
	@extschema@.paxos_put(text, anyelement, interval, text, text),
	@extschema@.paxos_put_bytea(text, bytea, interval, text, text),
	@extschema@.paxos_insert(text, text, interval, text, text),
	@extschema@.paxos_insert(paxoskv.key_text, anyelement, interval, text, text),
	@extschema@.paxos_increment(paxoskv.key_text, bigint, text, text, interval),
	@extschema@.paxos_ttl(text, text, text),
	@extschema@.paxos_keep_history(text, interval, text, bigint, text),
	@extschema@.paxos_history(text, text, text, text, text, text),
	@extschema@.paxos_as_of(bigint, text, text, text, text, text, text)
FROM PUBLIC;

COMMENT ON COLUMN paxoskv.kv.hash IS 'hash of the row, included in the state hash, followed by the key''s expiry if it has a TTL';

CREATE OR REPLACE VIEW paxoskv.usage WITH (security_barrier) AS
SELECT q.partition, q.keys, q.bytes, q.max_keys, q.max_bytes FROM paxoskv.quotas AS q
UNION ALL
SELECT k.partition, pg_catalog.count(*),
	pg_catalog.sum(pg_catalog.octet_length(k.key) OPERATOR(pg_catalog.+) pg_catalog.octet_length(k.value)), NULL, NULL
FROM paxoskv.kv AS k
WHERE k.partition OPERATOR(pg_catalog.<>) ALL ('{paxoskv:cluster,paxoskv:commits,paxoskv:history,paxoskv:leases}'::pg_catalog.text[])
GROUP BY k.partition
HAVING k.partition OPERATOR(pg_catalog.<>) ALL (SELECT q.partition FROM paxoskv.quotas AS q);

CREATE OR REPLACE VIEW paxoskv.owned_keys WITH (security_barrier) AS
SELECT kv.partition, kv.key, kv.value, kv.revision, kv.create_revision, kv.written_at
FROM paxoskv.kv
WHERE kv.partition OPERATOR(pg_catalog.<>) ALL ('{paxoskv:cluster,paxoskv:commits,paxoskv:history,paxoskv:leases}'::pg_catalog.text[])
	AND paxoskv.owns(kv.partition, kv.key) AND paxoskv.may_read(kv.partition, kv.key);

-- ---------------------------------------------------------------- request IDs

CREATE FUNCTION @extschema@.paxos_request_id()
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_request_id'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_request_id() IS
	'returns a new request ID, whose outcome paxos_outcome() can settle even after older IDs have been forgotten';

REVOKE ALL ON FUNCTION @extschema@.paxos_request_id() FROM PUBLIC;

-- ---------------------------------------------------------------- leases

CREATE FUNCTION @extschema@.paxos_lease_put(
	lease bigint, key text, value anyelement, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_lease_put_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_lease_put(
	lease bigint, key text, value "char", partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_lease_put_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_lease_put(bigint, text, anyelement, text, text) IS
	'sets a key that is deleted when the lease ends to a value of any type, cast to text, and returns its revision';
COMMENT ON FUNCTION @extschema@.paxos_lease_put(bigint, text, "char", text, text) IS
	'sets a key that is deleted when the lease ends to a "char" value, cast to text, and returns its revision';

REVOKE ALL ON FUNCTION
	@extschema@.paxos_lease_put(bigint, text, anyelement, text, text),
	@extschema@.paxos_lease_put(bigint, text, "char", text, text)
FROM PUBLIC;

-- ---------------------------------------------------------------- physical mode

CREATE FUNCTION paxoskv.read_stat_physical()
RETURNS TABLE (node_id integer, state text, is_successor boolean, lag_bytes bigint, retained_bytes bigint, retention_limit_bytes bigint,
	archiving_fails boolean, replay_error text, sql_address text)
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_physical'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE VIEW paxoskv.stat_physical AS
SELECT m.node_id, m.state, m.is_successor, m.lag_bytes, m.retained_bytes, m.retention_limit_bytes, c.cloned_bytes, c.clone_total_bytes,
	m.archiving_fails, m.replay_error, m.sql_address
FROM paxoskv.read_stat_physical() AS m, LATERAL (
	SELECT pg_catalog.max(b.backup_streamed) AS cloned_bytes, pg_catalog.max(b.backup_total) AS clone_total_bytes
	FROM pg_catalog.pg_stat_progress_basebackup AS b, pg_catalog.pg_stat_get_activity(b.pid) AS a
	WHERE a.application_name OPERATOR(pg_catalog.=) pg_catalog.concat('paxoskv node ', m.node_id)) AS c;

COMMENT ON FUNCTION paxoskv.read_stat_physical() IS 'the rows of paxoskv.stat_physical';
COMMENT ON VIEW paxoskv.stat_physical IS 'in physical mode, what each member does, as last reported to this node';
COMMENT ON COLUMN paxoskv.stat_physical.node_id IS 'node ID of the member';
COMMENT ON COLUMN paxoskv.stat_physical.state IS
	'primary, streaming, catching_up, waiting, cloning, rewinding, foreign_data, lost_wal or down';
COMMENT ON COLUMN paxoskv.stat_physical.is_successor IS 'whether it could take over from the primary';
COMMENT ON COLUMN paxoskv.stat_physical.lag_bytes IS 'WAL that it has not replayed; 0 while it is less than half a second behind';
COMMENT ON COLUMN paxoskv.stat_physical.retained_bytes IS 'WAL since its last checkpoint, which each node retains within its limit';
COMMENT ON COLUMN paxoskv.stat_physical.retention_limit_bytes IS 'how much WAL it would retain for the other members';
COMMENT ON COLUMN paxoskv.stat_physical.cloned_bytes IS 'progress of its clone; known only on the primary';
COMMENT ON COLUMN paxoskv.stat_physical.clone_total_bytes IS 'estimated size of that clone';
COMMENT ON COLUMN paxoskv.stat_physical.archiving_fails IS 'whether it is the primary, and fails to archive its WAL';
COMMENT ON COLUMN paxoskv.stat_physical.replay_error IS 'why it does not stream';
COMMENT ON COLUMN paxoskv.stat_physical.sql_address IS 'address at which it accepts SQL connections';

REVOKE ALL ON FUNCTION paxoskv.read_stat_physical() FROM PUBLIC;
REVOKE ALL ON paxoskv.stat_physical FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_stat_physical() TO pg_monitor;
GRANT SELECT ON paxoskv.stat_physical TO pg_monitor;

-- ---------------------------------------------------------------- predefined roles

-- An administrator may have dropped or renamed a predefined role.
DO $$
BEGIN
	IF pg_catalog.to_regrole('paxoskv_reader') IS NOT NULL THEN
		GRANT EXECUTE ON FUNCTION @extschema@.paxos_ttl(text, text, text), @extschema@.paxos_history(text, text, text, text, text, text),
			@extschema@.paxos_as_of(bigint, text, text, text, text, text, text) TO paxoskv_reader;
	END IF;
	IF pg_catalog.to_regrole('paxoskv_writer') IS NOT NULL THEN
		GRANT EXECUTE ON FUNCTION
			@extschema@.paxos_request_id(),
			@extschema@.paxos_put(text, text, interval, text, text),
			@extschema@.paxos_put(text, anyelement, interval, text, text),
			@extschema@.paxos_put_bytea(text, bytea, interval, text, text),
			@extschema@.paxos_insert(text, text, interval, text, text),
			@extschema@.paxos_insert(paxoskv.key_text, anyelement, interval, text, text),
			@extschema@.paxos_lease_put(bigint, text, anyelement, text, text),
			@extschema@.paxos_lease_put(bigint, text, "char", text, text),
			@extschema@.paxos_increment(paxoskv.key_text, bigint, text, text, interval)
		TO paxoskv_writer;
	END IF;
	IF pg_catalog.to_regrole('paxoskv_admin') IS NOT NULL THEN
		GRANT EXECUTE ON FUNCTION @extschema@.paxos_keep_history(text, interval, text, bigint, text) TO paxoskv_admin;
		GRANT SELECT ON paxoskv.histories TO paxoskv_admin;
	END IF;
END
$$;

-- vacuumdb names every table, and would fail for the database's owner.
GRANT USAGE ON SCHEMA paxoskv TO pg_database_owner;

-- ---------------------------------------------------------------- constraints

-- Some applications' migrations rename every unique constraint in the database.  This comes last, because its lock blocks apply.
ALTER TABLE paxoskv.requests DROP CONSTRAINT requests_slot_key;
CREATE UNIQUE INDEX requests_slot_key ON paxoskv.requests (slot);
