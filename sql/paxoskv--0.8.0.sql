-- paxoskv 0.8.0
--
-- Functions that users call are in the extension's schema; tables, views and what they need are in schema
-- paxoskv.  Users get access through the predefined roles near the end (docs/operating/security.md).

\echo Use "CREATE EXTENSION paxoskv" to load this file. \quit

CREATE SCHEMA paxoskv;

COMMENT ON SCHEMA paxoskv IS 'the key-value store, internal tables and monitoring views of paxoskv';

-- ---------------------------------------------------------------- tables

-- Keys are compared bytewise on all nodes alike, whatever the database's collation.
CREATE TABLE paxoskv.kv (
	partition text COLLATE pg_catalog."C" NOT NULL,
	key text COLLATE pg_catalog."C" NOT NULL,
	value text,
	value_kind smallint NOT NULL,
	revision bigint NOT NULL,
	create_revision bigint NOT NULL,
	written_at timestamptz NOT NULL,
	hash bytea NOT NULL
) WITH (
	fillfactor = 80,
	vacuum_truncate = off,
	autovacuum_vacuum_scale_factor = 0.01,
	autovacuum_vacuum_insert_scale_factor = 0.05,
	autovacuum_analyze_scale_factor = 0.05
);

ALTER TABLE paxoskv.kv ALTER COLUMN value SET STORAGE EXTERNAL;

CREATE UNIQUE INDEX kv_key ON paxoskv.kv (partition, key);

ALTER TABLE paxoskv.kv REPLICA IDENTITY USING INDEX kv_key;

COMMENT ON TABLE paxoskv.kv IS 'keys and values of all partitions; written only by the apply worker';
COMMENT ON COLUMN paxoskv.kv.partition IS 'namespace of the key';
COMMENT ON COLUMN paxoskv.kv.key IS 'key, unique within its partition; compared bytewise regardless of collation';
COMMENT ON COLUMN paxoskv.kv.value IS 'current value of the key';
COMMENT ON COLUMN paxoskv.kv.value_kind IS 'type of the value (1 = text)';
COMMENT ON COLUMN paxoskv.kv.revision IS 'slot of the command that last changed the key';
COMMENT ON COLUMN paxoskv.kv.create_revision IS 'slot of the command that created the key';
COMMENT ON COLUMN paxoskv.kv.written_at IS
	'time of the last change, by the clock of the writing node; informational only';
COMMENT ON COLUMN paxoskv.kv.hash IS 'hash of the row, included in the state hash, followed by the key''s expiry if it has a TTL';

-- The row filter of paxoskv.kv and its views.  Views call it as their user, so everybody may; it only tells users their own privileges.
CREATE FUNCTION paxoskv.may_read_support(internal)
RETURNS internal
AS 'MODULE_PATHNAME', 'paxoskv_may_read_support'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.may_read(partition text, key text)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxoskv_may_read'
LANGUAGE C STABLE STRICT PARALLEL SAFE SUPPORT paxoskv.may_read_support;

COMMENT ON FUNCTION paxoskv.may_read(text, text) IS 'whether the current user''s privileges on keys allow reading this key';
COMMENT ON FUNCTION paxoskv.may_read_support(internal) IS 'planner support for paxoskv.may_read()';

ALTER TABLE paxoskv.kv ENABLE ROW LEVEL SECURITY;
CREATE POLICY key_privileges ON paxoskv.kv USING (paxoskv.may_read(partition, key));

-- pg_dump takes the keys with their privileges and quotas, but nothing that makes this server a node of its cluster.
-- Of leases it takes only the rows that say which keys are attached, so that the new cluster deletes those keys.
SELECT pg_catalog.pg_extension_config_dump(
	'paxoskv.kv', 'WHERE partition OPERATOR(pg_catalog.<>) ALL (''{paxoskv:cluster,paxoskv:commits,paxoskv:leases}''::pg_catalog.text[])'
		' OR (partition OPERATOR(pg_catalog.=) ''paxoskv:cluster'' AND pg_catalog.starts_with(key, ''policy/''))'
		' OR (partition OPERATOR(pg_catalog.=) ''paxoskv:leases'' AND pg_catalog.starts_with(key, ''key/''))');

-- No row until the apply worker writes it.
CREATE TABLE paxoskv.state (
	only_row boolean PRIMARY KEY DEFAULT true CHECK (only_row),
	store_id bytea NOT NULL,
	applied_slot bigint NOT NULL,
	state_hash bytea NOT NULL,
	row_count bigint NOT NULL,
	config bytea NOT NULL,
	sessions bytea NOT NULL,
	request_count bigint NOT NULL,
	newest_dropped bigint NOT NULL,
	diverged text
) WITH (
	fillfactor = 10,
	vacuum_truncate = off
);

COMMENT ON TABLE paxoskv.state IS 'apply progress of this node; updated in the same transaction as the data';

COMMENT ON COLUMN paxoskv.state.only_row IS 'always true; limits the table to one row';
COMMENT ON COLUMN paxoskv.state.store_id IS
	'ID of the log directory that this database belongs to; any other log is rejected';
COMMENT ON COLUMN paxoskv.state.applied_slot IS 'last slot applied';
COMMENT ON COLUMN paxoskv.state.state_hash IS 'hash of all replicated rows; equal on all nodes at the same slot';
COMMENT ON COLUMN paxoskv.state.row_count IS 'number of replicated rows';
COMMENT ON COLUMN paxoskv.state.config IS 'cluster membership, encoded';
COMMENT ON COLUMN paxoskv.state.sessions IS 'open proposer sessions and their applied commands, encoded';
COMMENT ON COLUMN paxoskv.state.request_count IS 'number of stored request IDs';
COMMENT ON COLUMN paxoskv.state.newest_dropped IS 'slot of the most recently expired request ID';
COMMENT ON COLUMN paxoskv.state.diverged IS 'why this node has diverged and stopped applying; NULL if it has not';

-- Where this server has its log, for another one that pg_upgrade makes of it.
CREATE TABLE paxoskv.log_place (
	only_row boolean PRIMARY KEY DEFAULT true CHECK (only_row),
	store_id bytea NOT NULL,
	directory text NOT NULL,
	system_identifier bigint NOT NULL
);

COMMENT ON TABLE paxoskv.log_place IS 'location of this server''s log, so that it can be found after pg_upgrade';
COMMENT ON COLUMN paxoskv.log_place.only_row IS 'always true; limits the table to one row';
COMMENT ON COLUMN paxoskv.log_place.store_id IS 'ID of the log directory, as in paxoskv.state';
COMMENT ON COLUMN paxoskv.log_place.directory IS 'path of the log directory';
COMMENT ON COLUMN paxoskv.log_place.system_identifier IS 'system identifier of the server that used this path';

-- What is remembered of request ids, given-up numbers and closed sessions; replicated, as the rows are.
CREATE TABLE paxoskv.requests (
	request_id text COLLATE "C" PRIMARY KEY,
	kind smallint NOT NULL,
	slot bigint NOT NULL,
	digest bytea NOT NULL,
	succeeded boolean NOT NULL,
	rows_removed bigint NOT NULL,
	details bytea,
	details_lost boolean NOT NULL,
	hash bytea NOT NULL
) WITH (
	vacuum_truncate = off,
	autovacuum_vacuum_scale_factor = 0.05
);

-- This is not a constraint, because some applications' migrations rename every unique constraint in the database.
CREATE UNIQUE INDEX requests_slot_key ON paxoskv.requests (slot);

CREATE TABLE paxoskv.void_numbers (
	session bigint NOT NULL,
	number bigint NOT NULL,
	PRIMARY KEY (session, number)
);

CREATE TABLE paxoskv.closed_sessions (
	session bigint PRIMARY KEY,
	node_id integer NOT NULL,
	last_number bigint NOT NULL
);

COMMENT ON TABLE paxoskv.requests IS 'recent request IDs and their original results; query with paxos_outcome()';
COMMENT ON COLUMN paxoskv.requests.request_id IS 'request ID supplied by the client';
COMMENT ON COLUMN paxoskv.requests.kind IS '1 = applied, 2 = given up, 3 = given up after older IDs had expired';
COMMENT ON COLUMN paxoskv.requests.slot IS 'slot of the command, or of the fence that gave it up';
COMMENT ON COLUMN paxoskv.requests.digest IS 'digest of the command; a different command with the same ID is rejected';
COMMENT ON COLUMN paxoskv.requests.succeeded IS 'whether the command''s condition held';
COMMENT ON COLUMN paxoskv.requests.rows_removed IS 'number of rows deleted';
COMMENT ON COLUMN paxoskv.requests.details IS 'results of the operations, encoded';
COMMENT ON COLUMN paxoskv.requests.details_lost IS 'whether the results were too large to store';
COMMENT ON COLUMN paxoskv.requests.hash IS 'hash of the row, included in the state hash';
COMMENT ON TABLE paxoskv.void_numbers IS 'command numbers that were not applied and never will be';
COMMENT ON COLUMN paxoskv.void_numbers.session IS 'slot that opened the session';
COMMENT ON COLUMN paxoskv.void_numbers.number IS 'number of the command within its session';
COMMENT ON TABLE paxoskv.closed_sessions IS 'last applied command number of each closed session';
COMMENT ON COLUMN paxoskv.closed_sessions.session IS 'slot that opened the session';
COMMENT ON COLUMN paxoskv.closed_sessions.node_id IS 'node that owned the session';
COMMENT ON COLUMN paxoskv.closed_sessions.last_number IS 'last command number applied';

-- ---------------------------------------------------------------- the type of a row

CREATE TYPE paxoskv.key_value AS (
	partition text COLLATE pg_catalog."C",
	key text COLLATE pg_catalog."C",
	value text,
	revision bigint,
	create_revision bigint,
	written_at timestamptz
);

COMMENT ON TYPE paxoskv.key_value IS 'one key with its value and revisions';
COMMENT ON COLUMN paxoskv.key_value.partition IS 'namespace of the key';
COMMENT ON COLUMN paxoskv.key_value.key IS 'key, unique within its partition';
COMMENT ON COLUMN paxoskv.key_value.value IS 'current value of the key';
COMMENT ON COLUMN paxoskv.key_value.revision IS 'slot of the command that last changed the key';
COMMENT ON COLUMN paxoskv.key_value.create_revision IS 'slot of the command that created the key';
COMMENT ON COLUMN paxoskv.key_value.written_at IS
	'time of the last change, by the clock of the writing node; informational only';

-- ---------------------------------------------------------------- writes

CREATE FUNCTION @extschema@.paxos_put(
	key text, value text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_put'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_put(
	key text, value anyelement, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_put_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- "char" alone of PostgreSQL's types becomes text by itself without being a string type, and so fits both of the above.
CREATE FUNCTION @extschema@.paxos_put(
	key text, value "char", partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_put_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_delete(
	key text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_delete'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_clear(partition text, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_clear'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_clear_all(cluster_name text, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_clear_all'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_batch(
	keys text[], vals text[], partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_batch'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_batch_json(
	pairs jsonb, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_batch_json_jsonb'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_batch_json(
	pairs json, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_batch_json_json'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_batch_json(
	pairs text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_batch_json_text'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_insert(
	key text, value text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_insert'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_update(
	key text, value text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_update'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_cas(
	key text, expected text, value text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_cas'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_cas_revision(
	key text, expected bigint, value text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_cas_revision'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- Values of any other type.  The type of their keys is one that PostgreSQL never prefers: what fits the functions above, be
-- it a literal, a parameter without a type or a value that becomes text by itself, goes to them.  They have other names of
-- parameters, because PostgREST chooses by those alone.
CREATE DOMAIN paxoskv.key_text AS text;

CREATE FUNCTION @extschema@.paxos_insert(
	key paxoskv.key_text, any_value anyelement, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_insert_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_update(
	key paxoskv.key_text, any_value anyelement, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_update_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- Only one of the two may be a literal without a type, so there is one function for each.
CREATE FUNCTION @extschema@.paxos_cas(
	key paxoskv.key_text, expected anycompatible, any_value anyelement, partition text DEFAULT 'default',
	request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_cas_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_cas(
	key paxoskv.key_text, any_expected anyelement, value text, partition text DEFAULT 'default',
	request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_cas_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_cas_revision(
	key paxoskv.key_text, expected bigint, any_value anyelement, partition text DEFAULT 'default',
	request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_cas_revision_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_txn(
	checks jsonb, then_do jsonb, else_do jsonb, request_id text DEFAULT NULL)
RETURNS jsonb
AS 'MODULE_PATHNAME', 'paxos_txn'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_request_id(expires boolean)
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_request_id'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_request_id(boolean) IS
	'returns a new request ID; if it expires, a retry is refused once the cluster may have forgotten the ID';

REVOKE ALL ON FUNCTION @extschema@.paxos_request_id(boolean) FROM PUBLIC;

CREATE FUNCTION @extschema@.paxos_request_id()
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_request_id'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_outcome(
	request_id text, give_up boolean DEFAULT false, OUT outcome text, OUT revision bigint)
RETURNS record
AS 'MODULE_PATHNAME', 'paxos_outcome'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_put(text, text, text, text) IS
	'sets a key and returns its revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_put(text, anyelement, text, text) IS
	'sets a key to a value of any type, cast to text, and returns its revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_put(text, "char", text, text) IS
	'sets a key to a "char" value, cast to text, and returns its revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_delete(text, text, text) IS
	'deletes a key and returns true if it existed; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_clear(text, text) IS
	'deletes all keys of a partition and returns their number; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_clear_all(text, text) IS
	'deletes all keys of all partitions, if cluster_name matches, and returns their number; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_batch(text[], text[], text, text) IS
	'sets many keys atomically and returns their revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_batch_json(jsonb, text, text) IS
	'sets many keys atomically from a JSON object and returns their revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_batch_json(json, text, text) IS
	'sets many keys atomically from a JSON object and returns their revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_batch_json(text, text, text) IS
	'sets many keys atomically from a JSON object and returns their revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_insert(text, text, text, text) IS
	'sets a key if it does not exist, and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_update(text, text, text, text) IS
	'sets a key if it exists, and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_cas(text, text, text, text, text) IS
	'compare-and-swap: sets a key if it has the expected value (NULL: no such key), and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_cas_revision(text, bigint, text, text, text) IS
	'compare-and-swap: sets a key if it has the expected revision (0: no such key), and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON DOMAIN paxoskv.key_text IS 'key argument of the functions that accept values of any type';
COMMENT ON FUNCTION @extschema@.paxos_insert(paxoskv.key_text, anyelement, text, text) IS
	'sets a key if it does not exist, and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_update(paxoskv.key_text, anyelement, text, text) IS
	'sets a key if it exists, and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_cas(paxoskv.key_text, anycompatible, anyelement, text, text) IS
	'compare-and-swap: sets a key if it has the expected value (NULL: no such key), and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_cas(paxoskv.key_text, anyelement, text, text, text) IS
	'compare-and-swap: sets a key if it has the expected value (NULL: no such key), and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_cas_revision(paxoskv.key_text, bigint, anyelement, text, text) IS
	'compare-and-swap: sets a key if it has the expected revision (0: no such key), and returns whether it was set; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_txn(jsonb, jsonb, jsonb, text) IS
	'checks several keys and runs one of two lists of operations, atomically; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_request_id() IS
	'returns a new request ID, with which a write is never applied twice';
COMMENT ON FUNCTION @extschema@.paxos_outcome(text, boolean) IS
	'reports the outcome for a request ID or command name: applied, not applied or unknown; give_up prevents it from being applied later';

-- ---------------------------------------------------------------- reads

CREATE FUNCTION @extschema@.paxos_get(
	key text, partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_get'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_get_row(
	key text, partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS SETOF paxoskv.key_value
AS 'MODULE_PATHNAME', 'paxos_get_row'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;

CREATE FUNCTION @extschema@.paxos_get_many(
	keys text[], partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS SETOF paxoskv.key_value
AS 'MODULE_PATHNAME', 'paxos_get_many'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 10;

CREATE FUNCTION @extschema@.paxos_range(
	start_key text DEFAULT NULL, end_key text DEFAULT NULL, max_rows bigint DEFAULT NULL,
	partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS SETOF paxoskv.key_value
AS 'MODULE_PATHNAME', 'paxos_range'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_prefix(
	prefix text, max_rows bigint DEFAULT NULL, partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS SETOF paxoskv.key_value
AS 'MODULE_PATHNAME', 'paxos_prefix'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_sync(consistency text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_sync'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_wait(revision bigint)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_wait'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_get(text, text, text) IS
	'returns the value of a key, or NULL if it does not exist; ignores the transaction''s snapshot';
COMMENT ON FUNCTION @extschema@.paxos_get_row(text, text, text) IS
	'returns the row of a key, if it exists; ignores the transaction''s snapshot';
COMMENT ON FUNCTION @extschema@.paxos_get_many(text[], text, text) IS
	'returns the rows of the listed keys that exist, in bytewise order; ignores the transaction''s snapshot';
COMMENT ON FUNCTION @extschema@.paxos_range(text, text, bigint, text, text) IS
	'returns the rows from start_key up to but excluding end_key, in bytewise order; ignores the transaction''s snapshot';
COMMENT ON FUNCTION @extschema@.paxos_prefix(text, bigint, text, text) IS
	'returns the rows whose keys begin with prefix, in bytewise order; ignores the transaction''s snapshot';
COMMENT ON FUNCTION @extschema@.paxos_sync(text) IS
	'waits until local reads on this node see all earlier writes, and returns the slot reached';
COMMENT ON FUNCTION @extschema@.paxos_wait(bigint) IS
	'waits until local reads on this node see the given revision, and returns the slot reached';

-- ---------------------------------------------------------------- status

CREATE FUNCTION @extschema@.paxos_status(
	OUT node_id integer,
	OUT role text,
	OUT leader_id integer,
	OUT ballot text,
	OUT epoch bigint,
	OUT first_slot bigint,
	OUT last_slot bigint,
	OUT chosen_slot bigint,
	OUT applied_slot bigint,
	OUT log_bytes bigint,
	OUT state_hash text,
	OUT row_count bigint,
	OUT cluster_name text,
	OUT cluster_id text,
	OUT store_id text,
	OUT quorum boolean,
	OUT session bigint,
	OUT run bigint,
	OUT elections bigint,
	OUT commands bigint,
	OUT syncs bigint,
	OUT detail text,
	OUT primary_id integer,
	OUT term bigint,
	OUT replay_lag bigint,
	OUT replay_error text)
RETURNS record
AS 'MODULE_PATHNAME', 'paxos_status_0_4'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_log(
	first_slot bigint DEFAULT NULL,
	max_rows bigint DEFAULT 100,
	OUT slot bigint,
	OUT epoch bigint,
	OUT ballot text,
	OUT kind text,
	OUT node_id integer,
	OUT session bigint,
	OUT number bigint,
	OUT request_id text,
	OUT operation integer,
	OUT partition text,
	OUT key text,
	OUT value text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_log'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 100;

CREATE FUNCTION @extschema@.paxos_trim()
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_trim'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_nodes(
	OUT node_id integer,
	OUT address text,
	OUT voter boolean,
	OUT leader boolean,
	OUT connected boolean,
	OUT self boolean,
	OUT applied_slot bigint,
	OUT lag_slots bigint,
	OUT lag_bytes bigint,
	OUT last_heard_at timestamptz,
	OUT trouble text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_nodes'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE FUNCTION paxoskv.read_member(
	node_id integer,
	OUT epoch bigint,
	OUT state text,
	OUT encrypted boolean,
	OUT protocol text,
	OUT certificate_ends_at timestamptz,
	OUT zone text,
	OUT preference integer)
RETURNS record
AS 'MODULE_PATHNAME', 'paxoskv_read_member_0_4'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_verify(
	slot bigint DEFAULT NULL,
	OUT node_id integer,
	OUT slot bigint,
	OUT state_hash text,
	OUT rows bigint,
	OUT agrees boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_verify'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE FUNCTION @extschema@.paxos_resync()
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_resync'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_adopt_log()
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_adopt_log'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_add_node(node_id integer, address text, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_add_node'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_remove_node(
	node_id integer, force_reason text DEFAULT NULL, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_remove_node'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_replace_node(
	old_id integer, new_id integer, address text, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_replace_node'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_move_node(node_id integer, address text, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_move_node'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_set_nodes(
	nodes text, replace_lost_after interval DEFAULT NULL, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_set_nodes'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_transfer_leader(node_id integer DEFAULT NULL)
RETURNS integer
AS 'MODULE_PATHNAME', 'paxos_transfer_leader'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_force_new_cluster(cluster_name text, reason text)
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_force_new_cluster'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_changes(
	OUT node_id integer,
	OUT wanted boolean,
	OUT state text,
	OUT waits_for text,
	OUT lag_bytes bigint,
	OUT since timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_changes'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;

CREATE FUNCTION paxoskv.read_configuration(
	value text,
	OUT epoch bigint,
	OUT slot bigint,
	OUT voters text,
	OUT copying text,
	OUT reason text)
RETURNS record
AS 'MODULE_PATHNAME', 'paxoskv_read_configuration'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_adopt_log() IS
	'accepts a copied log directory as this node''s log; safe only if it was moved while the server was stopped and the original is never used again';
COMMENT ON FUNCTION @extschema@.paxos_add_node(integer, text, text) IS
	'adds an empty server that was started with paxoskv.join, and returns the epoch in which it becomes a voter';
COMMENT ON FUNCTION @extschema@.paxos_remove_node(integer, text, text) IS
	'removes a node, waits until its log is no longer needed, and returns the new epoch';
COMMENT ON FUNCTION @extschema@.paxos_replace_node(integer, integer, text, text) IS
	'replaces a node with an empty server, under the same or a new ID';
COMMENT ON FUNCTION @extschema@.paxos_move_node(integer, text, text) IS 'changes the address of a node';
COMMENT ON FUNCTION @extschema@.paxos_set_nodes(text, interval, text) IS
	'sets the whole member list, in the format of paxoskv.peers, and the delay after which an empty server may replace a lost node';
COMMENT ON FUNCTION @extschema@.paxos_transfer_leader(integer) IS
	'transfers leadership to the given node, or to the best candidate, and returns the new leader';
COMMENT ON FUNCTION @extschema@.paxos_force_new_cluster(text, text) IS
	'starts a new one-node cluster after the permanent loss of a majority; writes that only the lost nodes had are gone';
COMMENT ON FUNCTION paxoskv.read_changes() IS 'the rows of view paxoskv.changes';
COMMENT ON FUNCTION paxoskv.read_configuration(text) IS 'a row of view paxoskv.configurations';

CREATE FUNCTION paxoskv.read_stat_log(
	OUT first_slot bigint,
	OUT last_slot bigint,
	OUT log_bytes bigint,
	OUT scrub_slot bigint,
	OUT last_scrub_at timestamptz)
RETURNS record
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_log'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_snapshot_progress(
	OUT pid integer,
	OUT role text,
	OUT node_id integer,
	OUT phase text,
	OUT slot bigint,
	OUT rows_total bigint,
	OUT rows_done bigint,
	OUT bytes_total bigint,
	OUT bytes_done bigint,
	OUT started_at timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_snapshot_progress'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;

COMMENT ON FUNCTION @extschema@.paxos_status() IS
	'returns this node''s role, leader, progress and current problem, if any; works in every state';
COMMENT ON FUNCTION @extschema@.paxos_log(bigint, bigint) IS
	'returns the chosen entries of this node''s log, one row per operation';
COMMENT ON FUNCTION @extschema@.paxos_trim() IS
	'discards log entries that this node and all connected nodes have applied, and returns the new first slot';
COMMENT ON FUNCTION @extschema@.paxos_verify(bigint) IS
	'recomputes the state hash on all nodes and reports whether each agrees; a node that has diverged stops applying';
COMMENT ON FUNCTION @extschema@.paxos_resync() IS
	'replaces this node''s data with a snapshot from another node, and returns the snapshot''s slot';
COMMENT ON FUNCTION paxoskv.read_stat_log() IS 'the row of view paxoskv.stat_log';
COMMENT ON FUNCTION paxoskv.read_snapshot_progress() IS 'the rows of view paxoskv.snapshot_progress';
COMMENT ON FUNCTION paxoskv.read_nodes() IS 'the rows of view paxoskv.nodes';
COMMENT ON FUNCTION paxoskv.read_member(integer) IS 'the last columns of view paxoskv.nodes for one node';

-- ---------------------------------------------------------------- views

-- Views that show a part of paxoskv.kv are security barriers, so that a caller's functions never see the other rows.
CREATE VIEW paxoskv.data WITH (security_barrier) AS
SELECT kv.key, kv.value, kv.revision, kv.create_revision, kv.written_at
FROM paxoskv.kv
WHERE kv.partition OPERATOR(pg_catalog.=) 'default'::pg_catalog.text AND paxoskv.may_read(kv.partition, kv.key);

COMMENT ON VIEW paxoskv.data IS
	'keys of the default partition, as current as paxoskv.read_consistency requires';
COMMENT ON COLUMN paxoskv.data.key IS 'key; compared bytewise regardless of collation';
COMMENT ON COLUMN paxoskv.data.value IS 'current value of the key';
COMMENT ON COLUMN paxoskv.data.revision IS 'slot of the command that last changed the key';
COMMENT ON COLUMN paxoskv.data.create_revision IS 'slot of the command that created the key';
COMMENT ON COLUMN paxoskv.data.written_at IS
	'time of the last change, by the clock of the writing node; informational only';

CREATE VIEW paxoskv.nodes AS
SELECT n.node_id, n.address, n.voter, n.leader, n.connected, n.self, n.applied_slot, n.lag_slots, n.lag_bytes,
	n.last_heard_at, n.trouble, m.epoch, m.state, m.encrypted, m.protocol, m.certificate_ends_at, m.zone, m.preference
FROM paxoskv.read_nodes() AS n CROSS JOIN LATERAL paxoskv.read_member(n.node_id) AS m;

COMMENT ON VIEW paxoskv.nodes IS 'the cluster''s nodes, as seen by this node';
COMMENT ON COLUMN paxoskv.nodes.node_id IS 'node ID (paxoskv.node_id)';
COMMENT ON COLUMN paxoskv.nodes.address IS 'address at which other nodes reach it';
COMMENT ON COLUMN paxoskv.nodes.voter IS 'whether it counts toward quorums';
COMMENT ON COLUMN paxoskv.nodes.leader IS 'whether this node follows it as the leader';
COMMENT ON COLUMN paxoskv.nodes.connected IS 'whether this node can currently communicate with it';
COMMENT ON COLUMN paxoskv.nodes.self IS 'whether it is this node';
COMMENT ON COLUMN paxoskv.nodes.applied_slot IS 'last slot that it reported as applied';
COMMENT ON COLUMN paxoskv.nodes.lag_slots IS 'number of chosen slots that it has not applied; NULL if unknown';
COMMENT ON COLUMN paxoskv.nodes.lag_bytes IS
	'bytes of log that it has not received; NULL if unknown (only the leader knows)';
COMMENT ON COLUMN paxoskv.nodes.last_heard_at IS 'when this node last heard from it';
COMMENT ON COLUMN paxoskv.nodes.trouble IS 'its current problem, or why it prevents cluster formation; NULL if none';
COMMENT ON COLUMN paxoskv.nodes.epoch IS 'configuration epoch that it last reported';
COMMENT ON COLUMN paxoskv.nodes.state IS 'voter, replica, copying (a learner that is catching up) or leaving';
COMMENT ON COLUMN paxoskv.nodes.encrypted IS 'whether the connection uses TLS; NULL if not connected';
COMMENT ON COLUMN paxoskv.nodes.protocol IS 'TLS version; NULL for plaintext';
COMMENT ON COLUMN paxoskv.nodes.certificate_ends_at IS 'expiry time of its certificate; NULL if it presented none';
COMMENT ON COLUMN paxoskv.nodes.zone IS 'its zone, as set by paxos_alter_node(); NULL if it has none';
COMMENT ON COLUMN paxoskv.nodes.preference IS 'its preference; leadership returns to the voter with the highest';

CREATE VIEW paxoskv.changes AS
SELECT c.node_id, c.wanted, c.state, c.waits_for, c.lag_bytes, c.since
FROM paxoskv.read_changes() AS c;

COMMENT ON VIEW paxoskv.changes IS 'pending membership changes, as seen by this node';
COMMENT ON COLUMN paxoskv.changes.node_id IS 'node ID (paxoskv.node_id)';
COMMENT ON COLUMN paxoskv.changes.wanted IS 'true if the node is to be a member, false if it is being removed';
COMMENT ON COLUMN paxoskv.changes.state IS 'absent, copying, replica or voter';
COMMENT ON COLUMN paxoskv.changes.waits_for IS 'what the change is waiting for';
COMMENT ON COLUMN paxoskv.changes.lag_bytes IS
	'bytes of log that the node has not applied; NULL if it needs a snapshot first';
COMMENT ON COLUMN paxoskv.changes.since IS 'when this node first saw the change waiting';

CREATE VIEW paxoskv.configurations WITH (security_barrier) AS
SELECT c.epoch, c.slot, c.voters, c.copying, c.reason
FROM paxoskv.kv CROSS JOIN LATERAL paxoskv.read_configuration(kv.value) AS c
WHERE kv.partition OPERATOR(pg_catalog.=) 'paxoskv:cluster'::pg_catalog.text
	AND kv.key OPERATOR(pg_catalog.>=) 'epoch/'::pg_catalog.text AND kv.key OPERATOR(pg_catalog.<) 'epoch0'::pg_catalog.text;

COMMENT ON VIEW paxoskv.configurations IS 'the last 100 membership changes';
COMMENT ON COLUMN paxoskv.configurations.epoch IS 'configuration number; starts at 1 and increases with each change';
COMMENT ON COLUMN paxoskv.configurations.slot IS 'slot of the entry that created the configuration';
COMMENT ON COLUMN paxoskv.configurations.voters IS 'voting nodes, in the format of paxoskv.peers';
COMMENT ON COLUMN paxoskv.configurations.copying IS 'members that do not vote: replicas, and learners that are catching up';
COMMENT ON COLUMN paxoskv.configurations.reason IS 'description of the change';

CREATE VIEW paxoskv.stat_log AS
SELECT s.first_slot, s.last_slot, s.log_bytes, s.scrub_slot, s.last_scrub_at
FROM paxoskv.read_stat_log() AS s;

COMMENT ON VIEW paxoskv.stat_log IS 'range, size and checksum scans of this node''s log';
COMMENT ON COLUMN paxoskv.stat_log.first_slot IS 'oldest slot in the log';
COMMENT ON COLUMN paxoskv.stat_log.last_slot IS 'newest slot in the log';
COMMENT ON COLUMN paxoskv.stat_log.log_bytes IS 'size of the log, excluding preallocated files';
COMMENT ON COLUMN paxoskv.stat_log.scrub_slot IS 'position of the running checksum scan; NULL if none is running';
COMMENT ON COLUMN paxoskv.stat_log.last_scrub_at IS
	'when a checksum scan, at startup or later, last found the log intact or repaired';

CREATE FUNCTION paxoskv.read_snapshot_remaining(pid integer)
RETURNS interval
AS 'MODULE_PATHNAME', 'paxoskv_read_snapshot_remaining'
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION paxoskv.read_snapshot_remaining(integer) IS 'the last column of view paxoskv.snapshot_progress';

CREATE VIEW paxoskv.snapshot_progress AS
SELECT s.pid, s.role, s.node_id, s.phase, s.slot, s.rows_total, s.rows_done, s.bytes_total, s.bytes_done, s.started_at,
	paxoskv.read_snapshot_remaining(s.pid) AS remaining
FROM paxoskv.read_snapshot_progress() AS s;

COMMENT ON COLUMN paxoskv.snapshot_progress.remaining IS 'estimated time until the transfer is complete; NULL if unknown';
COMMENT ON VIEW paxoskv.snapshot_progress IS 'snapshots that this node is sending or receiving';
COMMENT ON COLUMN paxoskv.snapshot_progress.pid IS 'process that reads or loads the rows; NULL if it is not running';
COMMENT ON COLUMN paxoskv.snapshot_progress.role IS 'sending or receiving';
COMMENT ON COLUMN paxoskv.snapshot_progress.node_id IS 'the other node';
COMMENT ON COLUMN paxoskv.snapshot_progress.phase IS 'current phase of the transfer';
COMMENT ON COLUMN paxoskv.snapshot_progress.slot IS 'slot of the snapshot; NULL if not yet known';
COMMENT ON COLUMN paxoskv.snapshot_progress.rows_total IS 'number of rows of paxoskv.kv to transfer';
COMMENT ON COLUMN paxoskv.snapshot_progress.rows_done IS 'number of rows transferred';
COMMENT ON COLUMN paxoskv.snapshot_progress.bytes_total IS
	'estimated bytes to transfer, from the table''s size on the sender';
COMMENT ON COLUMN paxoskv.snapshot_progress.bytes_done IS 'bytes transferred';
COMMENT ON COLUMN paxoskv.snapshot_progress.started_at IS 'when the transfer started';

-- ---------------------------------------------------------------- rights

REVOKE ALL ON ALL TABLES IN SCHEMA paxoskv FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA paxoskv FROM PUBLIC;
REVOKE ALL ON SCHEMA paxoskv FROM PUBLIC;
-- Not of the row types of tables and views: pg_dump warns of rights on them that an extension has changed.
REVOKE ALL ON TYPE paxoskv.key_value, paxoskv.key_text FROM PUBLIC;

REVOKE ALL ON FUNCTION
	@extschema@.paxos_put(text, text, text, text),
	@extschema@.paxos_put(text, anyelement, text, text),
	@extschema@.paxos_put(text, "char", text, text),
	@extschema@.paxos_delete(text, text, text),
	@extschema@.paxos_clear(text, text),
	@extschema@.paxos_clear_all(text, text),
	@extschema@.paxos_batch(text[], text[], text, text),
	@extschema@.paxos_batch_json(jsonb, text, text),
	@extschema@.paxos_batch_json(json, text, text),
	@extschema@.paxos_batch_json(text, text, text),
	@extschema@.paxos_insert(text, text, text, text),
	@extschema@.paxos_update(text, text, text, text),
	@extschema@.paxos_cas(text, text, text, text, text),
	@extschema@.paxos_cas_revision(text, bigint, text, text, text),
	@extschema@.paxos_insert(paxoskv.key_text, anyelement, text, text),
	@extschema@.paxos_update(paxoskv.key_text, anyelement, text, text),
	@extschema@.paxos_cas(paxoskv.key_text, anycompatible, anyelement, text, text),
	@extschema@.paxos_cas(paxoskv.key_text, anyelement, text, text, text),
	@extschema@.paxos_cas_revision(paxoskv.key_text, bigint, anyelement, text, text),
	@extschema@.paxos_txn(jsonb, jsonb, jsonb, text),
	@extschema@.paxos_request_id(),
	@extschema@.paxos_outcome(text, boolean),
	@extschema@.paxos_get(text, text, text),
	@extschema@.paxos_get_row(text, text, text),
	@extschema@.paxos_get_many(text[], text, text),
	@extschema@.paxos_range(text, text, bigint, text, text),
	@extschema@.paxos_prefix(text, bigint, text, text),
	@extschema@.paxos_sync(text),
	@extschema@.paxos_wait(bigint),
	@extschema@.paxos_status(),
	@extschema@.paxos_log(bigint, bigint),
	@extschema@.paxos_verify(bigint),
	@extschema@.paxos_trim(),
	@extschema@.paxos_resync(),
	@extschema@.paxos_adopt_log(),
	@extschema@.paxos_add_node(integer, text, text),
	@extschema@.paxos_remove_node(integer, text, text),
	@extschema@.paxos_replace_node(integer, integer, text, text),
	@extschema@.paxos_move_node(integer, text, text),
	@extschema@.paxos_set_nodes(text, interval, text),
	@extschema@.paxos_transfer_leader(integer),
	@extschema@.paxos_force_new_cluster(text, text)
FROM PUBLIC;

GRANT USAGE ON SCHEMA paxoskv TO pg_monitor;
-- vacuumdb names every table, and would fail for the database's owner.
GRANT USAGE ON SCHEMA paxoskv TO pg_database_owner;
GRANT SELECT ON paxoskv.nodes, paxoskv.changes, paxoskv.configurations, paxoskv.stat_log, paxoskv.snapshot_progress TO pg_monitor;
-- Whoever has been granted the view has to be able to call it.
GRANT EXECUTE ON FUNCTION paxoskv.read_snapshot_remaining(integer) TO PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_nodes(), paxoskv.read_changes(), paxoskv.read_configuration(text), paxoskv.read_member(integer), paxoskv.read_stat_log(), paxoskv.read_snapshot_progress(), @extschema@.paxos_status() TO pg_monitor;

-- ---------------------------------------------------------------- sites

CREATE FUNCTION @extschema@.paxos_alter_node(
	node_id integer, zone text DEFAULT NULL, preference integer DEFAULT NULL, voter boolean DEFAULT NULL,
	request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_alter_node'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_set_write_quorum(size integer, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_set_write_quorum'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_zones(
	OUT zone text, OUT voters integer, OUT replicas integer, OUT commits_alone boolean, OUT survives_loss boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_zones'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE FUNCTION paxoskv.read_quorums(
	OUT voters integer, OUT write_quorum integer, OUT election_quorum integer, OUT requested_write_quorum integer)
RETURNS record
AS 'MODULE_PATHNAME', 'paxoskv_read_quorums'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE VIEW paxoskv.zones AS
SELECT z.zone, z.voters, z.replicas, z.commits_alone, z.survives_loss
FROM paxoskv.read_zones() AS z;

CREATE VIEW paxoskv.quorums AS
SELECT q.voters, q.write_quorum, q.election_quorum, q.requested_write_quorum
FROM paxoskv.read_quorums() AS q;

COMMENT ON FUNCTION @extschema@.paxos_alter_node(integer, text, integer, boolean, text) IS
	'sets a node''s zone, its preference as the leader, or whether it votes, and returns the epoch; NULL leaves an option unchanged';
COMMENT ON FUNCTION @extschema@.paxos_set_write_quorum(integer, text) IS
	'sets how many voters must store a write, or a majority if NULL, and returns the epoch; elections then need more voters';
COMMENT ON FUNCTION paxoskv.read_zones() IS 'the rows of view paxoskv.zones';
COMMENT ON FUNCTION paxoskv.read_quorums() IS 'the row of view paxoskv.quorums';
COMMENT ON VIEW paxoskv.zones IS 'placement of the members in zones, regardless of which are up; empty if none has a zone';
COMMENT ON COLUMN paxoskv.zones.zone IS 'name of the zone; NULL for the members that have none';
COMMENT ON COLUMN paxoskv.zones.voters IS 'number of voters in the zone';
COMMENT ON COLUMN paxoskv.zones.replicas IS 'number of non-voting replicas in the zone';
COMMENT ON COLUMN paxoskv.zones.commits_alone IS 'whether its voters are a write quorum, so that a write may exist only there';
COMMENT ON COLUMN paxoskv.zones.survives_loss IS 'whether the voters in the other zones can elect a leader and commit';
COMMENT ON VIEW paxoskv.quorums IS 'quorum sizes of the current configuration';
COMMENT ON COLUMN paxoskv.quorums.voters IS 'number of voters';
COMMENT ON COLUMN paxoskv.quorums.write_quorum IS 'number of voters that must store a write';
COMMENT ON COLUMN paxoskv.quorums.election_quorum IS 'number of voters that an election needs';
COMMENT ON COLUMN paxoskv.quorums.requested_write_quorum IS 'size passed to paxos_set_write_quorum(); NULL for a majority';

REVOKE ALL ON paxoskv.zones, paxoskv.quorums FROM PUBLIC;
REVOKE ALL ON FUNCTION @extschema@.paxos_alter_node(integer, text, integer, boolean, text),
	@extschema@.paxos_set_write_quorum(integer, text), paxoskv.read_zones(), paxoskv.read_quorums() FROM PUBLIC;
GRANT SELECT ON paxoskv.zones, paxoskv.quorums TO pg_monitor;
GRANT EXECUTE ON FUNCTION paxoskv.read_zones(), paxoskv.read_quorums() TO pg_monitor;

-- ---------------------------------------------------------------- numbers for monitoring

CREATE FUNCTION paxoskv.read_stat_calls(
	OUT kind text,
	OUT outcome text,
	OUT calls bigint,
	OUT seconds double precision,
	OUT bounds double precision[],
	OUT buckets bigint[])
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_calls'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 42;

CREATE FUNCTION paxoskv.read_stat_refusals(OUT reason text, OUT calls bigint, OUT now boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_refusals'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 14;

CREATE FUNCTION paxoskv.read_stat_syncs(
	OUT syncs bigint,
	OUT seconds double precision,
	OUT bounds double precision[],
	OUT buckets bigint[])
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_syncs'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;

CREATE FUNCTION paxoskv.read_stat_transfers(OUT role text, OUT done bigint, OUT failed bigint, OUT bytes bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_transfers'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 2;

CREATE FUNCTION paxoskv.read_stat_node(
	OUT requests integer,
	OUT queue_size integer,
	OUT log_disk_bytes bigint,
	OUT log_disk_free_bytes bigint,
	OUT data_disk_bytes bigint,
	OUT data_disk_free_bytes bigint,
	OUT stats_reset timestamptz,
	OUT is_primary boolean,
	OUT workers bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_node'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;

CREATE FUNCTION @extschema@.paxos_stat_reset()
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_stat_reset'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION paxoskv.read_stat_calls() IS 'the rows of view paxoskv.stat_calls';
COMMENT ON FUNCTION paxoskv.read_stat_refusals() IS 'the rows of view paxoskv.stat_refusals';
COMMENT ON FUNCTION paxoskv.read_stat_syncs() IS 'the row of view paxoskv.stat_syncs';
COMMENT ON FUNCTION paxoskv.read_stat_transfers() IS 'the rows of view paxoskv.stat_transfers';
COMMENT ON FUNCTION paxoskv.read_stat_node() IS 'the columns of view paxoskv.stat_node that paxos_status() lacks';
COMMENT ON FUNCTION @extschema@.paxos_stat_reset() IS
	'resets this node''s counters of calls, refusals, syncs and transfers, but not those of paxos_status()';

CREATE VIEW paxoskv.stat_node AS
SELECT s.cluster_name, s.node_id, s.role, s.leader_id, s.quorum, s.detail, s.chosen_slot, s.applied_slot, s.elections, s.commands,
	s.log_bytes, n.log_disk_bytes, n.log_disk_free_bytes, n.data_disk_bytes, n.data_disk_free_bytes, n.requests, n.queue_size,
	a.connections, pg_catalog.current_setting('max_connections')::pg_catalog.int4 AS max_connections, COALESCE(n.workers, 0) AS workers,
	n.stats_reset, n.is_primary, s.term, s.replay_lag, s.replay_error
FROM @extschema@.paxos_status() AS s
CROSS JOIN (
	SELECT pg_catalog.count(*) FILTER (WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'::pg_catalog.text) AS connections
	FROM pg_catalog.pg_stat_activity) AS a
LEFT JOIN paxoskv.read_stat_node() AS n ON true;

COMMENT ON VIEW paxoskv.stat_node IS 'monitoring statistics of this node';
COMMENT ON COLUMN paxoskv.stat_node.cluster_name IS 'cluster name (paxoskv.cluster_name)';
COMMENT ON COLUMN paxoskv.stat_node.node_id IS 'node ID (paxoskv.node_id)';
COMMENT ON COLUMN paxoskv.stat_node.role IS 'as in paxos_status()';
COMMENT ON COLUMN paxoskv.stat_node.leader_id IS 'current leader; NULL if none is known';
COMMENT ON COLUMN paxoskv.stat_node.quorum IS 'whether this node can reach a majority';
COMMENT ON COLUMN paxoskv.stat_node.detail IS 'current problem; NULL if none';
COMMENT ON COLUMN paxoskv.stat_node.chosen_slot IS 'last slot known to be chosen';
COMMENT ON COLUMN paxoskv.stat_node.applied_slot IS 'last slot applied';
COMMENT ON COLUMN paxoskv.stat_node.elections IS 'number of times this node ran for leader since its worker started';
COMMENT ON COLUMN paxoskv.stat_node.commands IS 'number of commands from this node''s clients since the server started';
COMMENT ON COLUMN paxoskv.stat_node.log_bytes IS 'size of the log';
COMMENT ON COLUMN paxoskv.stat_node.log_disk_bytes IS 'size of the disk that holds the log';
COMMENT ON COLUMN paxoskv.stat_node.log_disk_free_bytes IS 'free space on the disk that holds the log';
COMMENT ON COLUMN paxoskv.stat_node.data_disk_bytes IS 'size of the disk that holds the data directory';
COMMENT ON COLUMN paxoskv.stat_node.data_disk_free_bytes IS 'free space on the disk that holds the data directory';
COMMENT ON COLUMN paxoskv.stat_node.requests IS 'number of commands and reads in progress';
COMMENT ON COLUMN paxoskv.stat_node.queue_size IS
	'maximum number of commands and reads in progress (paxoskv.queue_size)';
COMMENT ON COLUMN paxoskv.stat_node.connections IS 'number of client connections';
COMMENT ON COLUMN paxoskv.stat_node.max_connections IS 'maximum number of client connections';
COMMENT ON COLUMN paxoskv.stat_node.workers IS 'number of consensus and apply workers running; normally 2, and 1 on a standby';
COMMENT ON COLUMN paxoskv.stat_node.stats_reset IS
	'when stat_calls, stat_refusals, stat_syncs and stat_transfers were last reset';
COMMENT ON COLUMN paxoskv.stat_node.is_primary IS 'whether this node is the primary of physical mode, and accepts writes';
COMMENT ON COLUMN paxoskv.stat_node.term IS 'term of the primary; NULL outside physical mode';
COMMENT ON COLUMN paxoskv.stat_node.replay_lag IS 'as in paxos_status()';
COMMENT ON COLUMN paxoskv.stat_node.replay_error IS 'why replay has stopped or is waiting; NULL if it works';

CREATE VIEW paxoskv.stat_calls AS
SELECT c.kind, c.outcome, c.calls, c.seconds, c.bounds, c.buckets FROM paxoskv.read_stat_calls() AS c;

COMMENT ON VIEW paxoskv.stat_calls IS 'count and latency of client calls on this node, by kind and outcome';
COMMENT ON COLUMN paxoskv.stat_calls.kind IS 'kind of call, such as put, batch or read_linearizable';
COMMENT ON COLUMN paxoskv.stat_calls.outcome IS 'done, not_done (and never will be) or unknown (SQLSTATE 40003)';
COMMENT ON COLUMN paxoskv.stat_calls.calls IS 'number of calls';
COMMENT ON COLUMN paxoskv.stat_calls.seconds IS 'total duration; for reads, the time until this node could answer';
COMMENT ON COLUMN paxoskv.stat_calls.bounds IS 'upper bounds of the latency histogram, in seconds';
COMMENT ON COLUMN paxoskv.stat_calls.buckets IS 'cumulative histogram: buckets[i] calls took at most bounds[i] seconds';

CREATE VIEW paxoskv.stat_refusals AS
SELECT r.reason, r.calls, r.now FROM paxoskv.read_stat_refusals() AS r;

COMMENT ON VIEW paxoskv.stat_refusals IS 'calls rejected by this node, by reason';
COMMENT ON COLUMN paxoskv.stat_refusals.reason IS 'reason for the rejection; see docs/operating/troubleshooting.md';
COMMENT ON COLUMN paxoskv.stat_refusals.calls IS 'number of calls rejected';
COMMENT ON COLUMN paxoskv.stat_refusals.now IS 'whether this node currently rejects all writes for this reason';

CREATE VIEW paxoskv.stat_syncs AS
SELECT s.syncs, s.seconds, s.bounds, s.buckets FROM paxoskv.read_stat_syncs() AS s;

COMMENT ON VIEW paxoskv.stat_syncs IS 'count and latency of syncs of this node''s log';
COMMENT ON COLUMN paxoskv.stat_syncs.syncs IS 'number of syncs';
COMMENT ON COLUMN paxoskv.stat_syncs.seconds IS 'total duration';
COMMENT ON COLUMN paxoskv.stat_syncs.bounds IS 'upper bounds of the latency histogram, in seconds';
COMMENT ON COLUMN paxoskv.stat_syncs.buckets IS 'cumulative histogram: buckets[i] syncs took at most bounds[i] seconds';

CREATE VIEW paxoskv.stat_transfers AS
SELECT t.role, t.done, t.failed, t.bytes FROM paxoskv.read_stat_transfers() AS t;

COMMENT ON VIEW paxoskv.stat_transfers IS 'snapshots sent and received by this node';
COMMENT ON COLUMN paxoskv.stat_transfers.role IS 'sending or receiving';
COMMENT ON COLUMN paxoskv.stat_transfers.done IS 'number of completed transfers';
COMMENT ON COLUMN paxoskv.stat_transfers.failed IS 'number of failed transfers; they are retried automatically';
COMMENT ON COLUMN paxoskv.stat_transfers.bytes IS 'bytes transferred, including failed transfers';

-- All of it as the last VACUUM or ANALYZE saw it, but for the counts of rows: that needs no lock.
CREATE VIEW paxoskv.stat_table AS
SELECT pg_catalog.pg_stat_get_live_tuples(c.oid) AS live_rows,
	pg_catalog.pg_stat_get_dead_tuples(c.oid) AS dead_rows,
	c.relpages::pg_catalog.int8 OPERATOR(pg_catalog.*) b.block_size AS table_bytes,
	coalesce(t.relpages, 0)::pg_catalog.int8 OPERATOR(pg_catalog.*) b.block_size AS toast_bytes,
	i.pages OPERATOR(pg_catalog.*) b.block_size AS index_bytes,
	-- a row: its columns, a header of 24 bytes, a pointer of 4, and about 4 to align them; fillfactor is 80
	pg_catalog.ceil(greatest(c.reltuples, 0) OPERATOR(pg_catalog.*) (w.width OPERATOR(pg_catalog.+) 32)
		OPERATOR(pg_catalog./) 0.8)::pg_catalog.int8 AS needed_bytes,
	greatest(pg_catalog.pg_stat_get_last_vacuum_time(c.oid), pg_catalog.pg_stat_get_last_autovacuum_time(c.oid)) AS last_vacuum
FROM pg_catalog.pg_class AS c
LEFT JOIN pg_catalog.pg_class AS t ON t.oid OPERATOR(pg_catalog.=) c.reltoastrelid
CROSS JOIN (
	SELECT pg_catalog.sum(r.relpages)::pg_catalog.int8 AS pages
	FROM pg_catalog.pg_index AS x JOIN pg_catalog.pg_class AS r ON r.oid OPERATOR(pg_catalog.=) x.indexrelid
	WHERE x.indrelid OPERATOR(pg_catalog.=) 'paxoskv.kv'::pg_catalog.regclass) AS i
CROSS JOIN (SELECT pg_catalog.current_setting('block_size')::pg_catalog.int8 AS block_size) AS b
CROSS JOIN (
	SELECT pg_catalog.sum(s.stawidth::pg_catalog.float8 OPERATOR(pg_catalog.*) (1 OPERATOR(pg_catalog.-) s.stanullfrac)) AS width
	FROM pg_catalog.pg_statistic AS s
	WHERE s.starelid OPERATOR(pg_catalog.=) 'paxoskv.kv'::pg_catalog.regclass) AS w
WHERE c.oid OPERATOR(pg_catalog.=) 'paxoskv.kv'::pg_catalog.regclass;

COMMENT ON VIEW paxoskv.stat_table IS 'size and bloat of paxoskv.kv on this node';
COMMENT ON COLUMN paxoskv.stat_table.live_rows IS 'estimated number of live rows';
COMMENT ON COLUMN paxoskv.stat_table.dead_rows IS 'estimated number of dead rows awaiting VACUUM';
COMMENT ON COLUMN paxoskv.stat_table.table_bytes IS
	'size of the table without TOAST and indexes, as of the last VACUUM or ANALYZE';
COMMENT ON COLUMN paxoskv.stat_table.toast_bytes IS 'size of its TOAST table, which holds long values';
COMMENT ON COLUMN paxoskv.stat_table.index_bytes IS 'size of its index';
COMMENT ON COLUMN paxoskv.stat_table.needed_bytes IS
	'estimated table_bytes after a rewrite; NULL until the table has been analyzed';
COMMENT ON COLUMN paxoskv.stat_table.last_vacuum IS 'time of the last VACUUM or autovacuum';

CREATE VIEW paxoskv.stat_vacuum_holders AS
SELECT 'session'::pg_catalog.text AS holder, a.pid::pg_catalog.text AS name,
	greatest(pg_catalog.age(a.backend_xmin), pg_catalog.age(a.backend_xid)) AS transactions, a.xact_start AS since
FROM pg_catalog.pg_stat_activity AS a
WHERE a.datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
	AND a.backend_type OPERATOR(pg_catalog.<>) 'autovacuum worker'::pg_catalog.text
	AND a.pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()
	AND coalesce(a.backend_xmin, a.backend_xid) IS NOT NULL
UNION ALL
SELECT 'prepared_transaction', p.gid, pg_catalog.age(p.transaction), p.prepared
FROM pg_catalog.pg_prepared_xacts AS p
WHERE p.database OPERATOR(pg_catalog.=) pg_catalog.current_database()
UNION ALL
SELECT 'replication_slot', s.slot_name::pg_catalog.text, pg_catalog.age(s.xmin), NULL
FROM pg_catalog.pg_replication_slots AS s
WHERE s.xmin IS NOT NULL
UNION ALL
SELECT 'standby', r.application_name, pg_catalog.age(r.backend_xmin), NULL
FROM pg_catalog.pg_stat_replication AS r
WHERE r.backend_xmin IS NOT NULL;

COMMENT ON VIEW paxoskv.stat_vacuum_holders IS 'what prevents VACUUM from removing dead rows in this database';
COMMENT ON COLUMN paxoskv.stat_vacuum_holders.holder IS 'session, prepared_transaction, replication_slot or standby';
COMMENT ON COLUMN paxoskv.stat_vacuum_holders.name IS 'PID of the session, or name of the transaction, slot or standby';
COMMENT ON COLUMN paxoskv.stat_vacuum_holders.transactions IS
	'age, in transactions, of the oldest transaction ID that it holds back';
COMMENT ON COLUMN paxoskv.stat_vacuum_holders.since IS 'when its transaction began; NULL if unknown';

REVOKE ALL ON paxoskv.stat_node, paxoskv.stat_calls, paxoskv.stat_refusals, paxoskv.stat_syncs, paxoskv.stat_transfers,
	paxoskv.stat_table, paxoskv.stat_vacuum_holders FROM PUBLIC;
REVOKE ALL ON FUNCTION paxoskv.read_stat_calls(), paxoskv.read_stat_refusals(), paxoskv.read_stat_syncs(),
	paxoskv.read_stat_transfers(), paxoskv.read_stat_node(), @extschema@.paxos_stat_reset() FROM PUBLIC;
GRANT SELECT ON paxoskv.stat_node, paxoskv.stat_calls, paxoskv.stat_refusals, paxoskv.stat_syncs, paxoskv.stat_transfers,
	paxoskv.stat_table, paxoskv.stat_vacuum_holders TO pg_monitor;
GRANT EXECUTE ON FUNCTION paxoskv.read_stat_calls(), paxoskv.read_stat_refusals(), paxoskv.read_stat_syncs(),
	paxoskv.read_stat_transfers(), paxoskv.read_stat_node() TO pg_monitor;
-- ---------------------------------------------------------------- recovery

CREATE FUNCTION @extschema@.paxos_recover(force boolean DEFAULT false, OUT node_id integer, OUT slot bigint, OUT given_up text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_recover'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_recover(boolean) IS
	'recovers a cluster whose nodes have all stopped applying, using this node''s state, and returns what is given up';
REVOKE ALL ON FUNCTION @extschema@.paxos_recover(boolean) FROM PUBLIC;

-- ---------------------------------------------------------------- physical mode

CREATE FUNCTION @extschema@.paxos_transfer_primary(node_id integer)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_transfer_primary'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_transfer_primary(integer) IS 'makes another node the primary, and returns its term';

REVOKE ALL ON FUNCTION @extschema@.paxos_transfer_primary(integer) FROM PUBLIC;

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

-- ---------------------------------------------------------------- what remains of the table engines of 0.7.0

-- A snapshot or a backup can bring rows for this table, and they count in the state hash.
CREATE TABLE paxoskv.ddl_history (
	slot bigint PRIMARY KEY,
	sql text NOT NULL,
	inputs bytea
);

-- Every dump of 0.7.0 that includes the keys has a COPY for this table.
CREATE TABLE paxoskv.dumped_definitions (
	slot bigint PRIMARY KEY,
	sql text NOT NULL,
	inputs bytea
);

-- After a grant on all functions, such a dump also names this one.
CREATE FUNCTION @extschema@.paxos_execute(
	sql text, params text[] DEFAULT NULL, consistency text DEFAULT NULL, request_id text DEFAULT NULL)
RETURNS jsonb
AS 'MODULE_PATHNAME', 'paxos_execute'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_backup_report(backup_at timestamptz)
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_backup_report'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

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

REVOKE ALL ON paxoskv.ddl_history, paxoskv.dumped_definitions FROM PUBLIC;
REVOKE ALL ON FUNCTION @extschema@.paxos_execute(text, text[], text, text) FROM PUBLIC;

-- ---------------------------------------------------------------- watching keys

CREATE FUNCTION @extschema@.paxos_watch(
	after_revision bigint DEFAULT NULL, prefix text DEFAULT '', max_wait interval DEFAULT '30 s',
	partition text DEFAULT 'default', consistency text DEFAULT NULL,
	OUT kind text, OUT revision bigint, OUT key text, OUT value text, OUT create_revision bigint, OUT seen bigint,
	OUT consistent boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_watch'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_watch(bigint, text, interval, text, text) IS
	'returns the changes to keys after a revision, waiting for the first; pass the last "seen" to the next call';

REVOKE ALL ON FUNCTION @extschema@.paxos_watch(bigint, text, interval, text, text) FROM PUBLIC;

CREATE FUNCTION @extschema@.paxos_watch_stream(
	after_revision bigint DEFAULT NULL, prefixes text[] DEFAULT '{""}', max_wait interval DEFAULT '30 s',
	partition text DEFAULT 'default', consistency text DEFAULT NULL,
	OUT kind text, OUT revision bigint, OUT key text, OUT value text, OUT create_revision bigint, OUT seen bigint,
	OUT consistent boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_watch_stream'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_watch_stream(bigint, text[], interval, text, text) IS
	'sends each change to keys after a revision to the client as it happens; pass the last "seen" to resume';

REVOKE ALL ON FUNCTION @extschema@.paxos_watch_stream(bigint, text[], interval, text, text) FROM PUBLIC;

-- ---------------------------------------------------------------- leases and locks

CREATE FUNCTION @extschema@.paxos_lease(ttl interval DEFAULT NULL, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_lease'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_lease_put(
	lease bigint, key text, value text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_lease_put'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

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

CREATE FUNCTION @extschema@.paxos_keep_alive(lease bigint)
RETURNS interval
AS 'MODULE_PATHNAME', 'paxos_keep_alive'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_keep_alive_many(leases bigint[], OUT lease bigint, OUT remaining interval)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_keep_alive_many'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_end_lease(lease bigint, request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_end_lease'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_lock(name text, ttl interval DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_lock'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_try_lock(name text, ttl interval DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_try_lock'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_unlock(name text)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_unlock'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_lease(interval, text) IS
	'creates a lease that expires unless it is renewed within ttl; without ttl, it lasts as long as the connection';
COMMENT ON FUNCTION @extschema@.paxos_lease_put(bigint, text, text, text, text) IS
	'sets a key that is deleted when the lease ends, and returns its revision';
COMMENT ON FUNCTION @extschema@.paxos_lease_put(bigint, text, anyelement, text, text) IS
	'sets a key that is deleted when the lease ends to a value of any type, cast to text, and returns its revision';
COMMENT ON FUNCTION @extschema@.paxos_lease_put(bigint, text, "char", text, text) IS
	'sets a key that is deleted when the lease ends to a "char" value, cast to text, and returns its revision';
COMMENT ON FUNCTION @extschema@.paxos_keep_alive(bigint) IS 'renews a lease and returns its guaranteed remaining time';
COMMENT ON FUNCTION @extschema@.paxos_keep_alive_many(bigint[]) IS
	'renews many leases with one write; the remaining time of those that have ended is NULL';
COMMENT ON FUNCTION @extschema@.paxos_end_lease(bigint, text) IS
	'ends a lease, deletes its keys, and returns true if it existed';
COMMENT ON FUNCTION @extschema@.paxos_lock(text, interval) IS
	'waits for a cluster-wide exclusive lock and returns its fencing token';
COMMENT ON FUNCTION @extschema@.paxos_try_lock(text, interval) IS
	'acquires a lock if it is free and returns its fencing token, or NULL otherwise';
COMMENT ON FUNCTION @extschema@.paxos_unlock(text) IS
	'releases a lock and returns true if this connection had acquired it';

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

-- command/leases.h says what the rows are made of.  The conditions with COALESCE are hints for planner/index_conditions.c.
-- OFFSET forces a lookup for each row.  If the statistics have missed the partition, a plain join would read all of it for each.
CREATE VIEW paxoskv.leases WITH (security_barrier) AS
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

CREATE VIEW paxoskv.locks WITH (security_barrier) AS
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

COMMENT ON VIEW paxoskv.leases IS 'active leases';
COMMENT ON COLUMN paxoskv.leases.lease IS 'lease number, as returned by paxos_lease()';
COMMENT ON COLUMN paxoskv.leases.ttl IS 'minimum lifetime after each renewal';
COMMENT ON COLUMN paxoskv.leases.node_id IS 'node of the connection that it is tied to; NULL if it has its own TTL';
COMMENT ON COLUMN paxoskv.leases.lock IS 'name of the lock, if the lease was created by paxos_lock() or paxos_try_lock()';
COMMENT ON COLUMN paxoskv.leases.keys IS 'number of keys that are attached to the lease';
COMMENT ON COLUMN paxoskv.leases.renewed_at IS
	'time of the last renewal, by the renewing node''s clock; leases tied to connections are renewed per node';
COMMENT ON VIEW paxoskv.locks IS 'holders of and waiters for cluster-wide locks';
COMMENT ON COLUMN paxoskv.locks.name IS 'lock name, as passed to paxos_lock()';
COMMENT ON COLUMN paxoskv.locks.token IS 'fencing token, which increases with each holder; it can be used in place of the lease';
COMMENT ON COLUMN paxoskv.locks.lease IS 'the lease that owns the lock';
COMMENT ON COLUMN paxoskv.locks.held IS 'true for the holder, false for a waiter';
COMMENT ON COLUMN paxoskv.locks.node_id IS 'node of the connection that it is tied to; NULL if it has its own TTL';
COMMENT ON COLUMN paxoskv.locks.ttl IS 'minimum lifetime after each renewal';

CREATE FUNCTION paxoskv.lease_of(partition text, key text)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxoskv_lease_of'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION paxoskv.lease_of(text, text) IS 'the lease that a key is attached to, or NULL';
REVOKE ALL ON FUNCTION paxoskv.lease_of(text, text) FROM PUBLIC;

CREATE FUNCTION paxoskv.read_lease_sessions(OUT lease bigint, OUT pid integer, OUT since timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_lease_sessions'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- A lock with a TTL outlasts its session, whose process ID may then be reused.
CREATE VIEW paxoskv.lease_sessions AS
SELECT s.lease, s.since, a.pid, a.usename, a.application_name, a.client_addr
FROM paxoskv.read_lease_sessions() AS s
	LEFT JOIN pg_catalog.pg_stat_activity AS a
		ON a.pid OPERATOR(pg_catalog.=) s.pid AND a.backend_start OPERATOR(pg_catalog.<=) s.since;

COMMENT ON FUNCTION paxoskv.read_lease_sessions() IS 'the rows of view paxoskv.lease_sessions';
COMMENT ON VIEW paxoskv.lease_sessions IS 'the sessions of this node that took a lock, wait for one, or have a lease without a TTL';
COMMENT ON COLUMN paxoskv.lease_sessions.lease IS 'lease number or fencing token';
COMMENT ON COLUMN paxoskv.lease_sessions.since IS 'when the session took it or began to wait';
COMMENT ON COLUMN paxoskv.lease_sessions.pid IS 'process ID of the session; NULL if it has ended';
COMMENT ON COLUMN paxoskv.lease_sessions.usename IS 'role of the session';
COMMENT ON COLUMN paxoskv.lease_sessions.application_name IS 'application name of the session';
COMMENT ON COLUMN paxoskv.lease_sessions.client_addr IS 'IP address of the client; NULL for a Unix socket';

REVOKE ALL ON paxoskv.lease_sessions FROM PUBLIC;
REVOKE ALL ON FUNCTION paxoskv.read_lease_sessions() FROM PUBLIC;
GRANT SELECT ON paxoskv.lease_sessions TO pg_monitor;
GRANT EXECUTE ON FUNCTION paxoskv.read_lease_sessions() TO pg_monitor;

REVOKE ALL ON paxoskv.leases, paxoskv.locks FROM PUBLIC;
REVOKE ALL ON FUNCTION
	@extschema@.paxos_lease(interval, text),
	@extschema@.paxos_lease_put(bigint, text, text, text, text),
	@extschema@.paxos_lease_put(bigint, text, anyelement, text, text),
	@extschema@.paxos_lease_put(bigint, text, "char", text, text),
	@extschema@.paxos_keep_alive(bigint),
	@extschema@.paxos_keep_alive_many(bigint[]),
	@extschema@.paxos_end_lease(bigint, text),
	@extschema@.paxos_lock(text, interval),
	@extschema@.paxos_try_lock(text, interval),
	@extschema@.paxos_unlock(text)
FROM PUBLIC;

GRANT SELECT ON paxoskv.leases, paxoskv.locks TO pg_monitor;

-- ---------------------------------------------------------------- backups and archives

-- As with PostgreSQL's own replication functions, everybody may call these, and they check the role's attributes: a backup has
-- every row and password verifier, so GRANT ON ALL FUNCTIONS must not give access to it.
CREATE FUNCTION @extschema@.paxos_backup(consistency text DEFAULT NULL, fast boolean DEFAULT false)
RETURNS SETOF bytea
AS 'MODULE_PATHNAME', 'paxos_backup'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_archive_read(slot bigint, OUT cluster_id text, OUT base_slot bigint, OUT backup_needed bigint,
	OUT first_slot bigint, OUT entries bytea)
AS 'MODULE_PATHNAME', 'paxos_archive_read'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_archive_report(name text, revision bigint, backup_at timestamptz)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_archive_report'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_archive_drop(name text)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_archive_drop'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_restore_begin(manifest bytea, revision bigint)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_restore_begin'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_restore_write(chunks bytea)
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_restore_write'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_restore_finish(OUT revision bigint, OUT state_hash text)
AS 'MODULE_PATHNAME', 'paxos_restore_finish'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- The key's value is described in src/store/shared/backup_board.h.
CREATE VIEW paxoskv.archives WITH (security_barrier) AS
SELECT pg_catalog.substr(k.key, 9) AS name, pg_catalog.split_part(k.value, ' ', 2)::pg_catalog.int8 AS revision,
	k.written_at AS reported_at,
	CASE WHEN pg_catalog.split_part(k.value, ' ', 3) OPERATOR(pg_catalog.<>) '0'::pg_catalog.text THEN
		pg_catalog.to_timestamp(pg_catalog.split_part(k.value, ' ', 3)::pg_catalog.float8 OPERATOR(pg_catalog./) 1000000::pg_catalog.float8)
	END AS last_backup_at,
	s.applied_slot OPERATOR(pg_catalog.-) pg_catalog.split_part(k.value, ' ', 2)::pg_catalog.int8 AS lag_slots
FROM paxoskv.kv AS k, paxoskv.state AS s
WHERE k.partition OPERATOR(pg_catalog.=) 'paxoskv:cluster'::pg_catalog.text
	AND k.key OPERATOR(pg_catalog.~>=~) 'archive/'::pg_catalog.text AND k.key OPERATOR(pg_catalog.~<~) 'archive0'::pg_catalog.text;

COMMENT ON FUNCTION @extschema@.paxos_backup(text, boolean) IS 'streams a backup of all replicated data; called by paxosctl backup';
COMMENT ON FUNCTION @extschema@.paxos_archive_read(bigint) IS 'returns chosen log entries, encoded; called by paxosctl archive';
COMMENT ON FUNCTION @extschema@.paxos_archive_report(text, bigint, timestamptz) IS
	'records how far an archive has come, so that all nodes keep the rest of the log; called by paxosctl archive';
COMMENT ON FUNCTION @extschema@.paxos_archive_drop(text) IS 'stops keeping the log for an archive, and returns true if it existed';
COMMENT ON FUNCTION @extschema@.paxos_restore_begin(bytea, bigint) IS
	'closes an empty cluster for a restore, and returns the revision at which it will continue; called by paxosctl restore';
COMMENT ON FUNCTION @extschema@.paxos_restore_write(bytea) IS 'passes the next part of a backup to the restore of this transaction';
COMMENT ON FUNCTION @extschema@.paxos_restore_finish() IS 'completes the restore of this transaction, and returns what was restored';
COMMENT ON VIEW paxoskv.archives IS 'archives for which the cluster keeps its log';
COMMENT ON COLUMN paxoskv.archives.name IS 'name of the archive (--name of paxosctl archive)';
COMMENT ON COLUMN paxoskv.archives.revision IS 'last revision that was in the archive at its last report';
COMMENT ON COLUMN paxoskv.archives.reported_at IS 'time of the last report; a working archiver reports every five seconds';
COMMENT ON COLUMN paxoskv.archives.last_backup_at IS 'time of the newest base backup; NULL if there is none yet';
COMMENT ON COLUMN paxoskv.archives.lag_slots IS 'number of slots that this node has applied beyond that revision';

REVOKE ALL ON paxoskv.archives FROM PUBLIC;
REVOKE ALL ON FUNCTION @extschema@.paxos_restore_begin(bytea, bigint), @extschema@.paxos_restore_write(bytea),
	@extschema@.paxos_restore_finish() FROM PUBLIC;
GRANT SELECT ON paxoskv.archives TO pg_monitor;

-- ---------------------------------------------------------------- the last backup

-- A clone poses as an archive, but is no backup.
CREATE VIEW paxoskv.last_backup WITH (security_barrier) AS
SELECT pg_catalog.max(a.last_backup_at) AS backup_at FROM paxoskv.archives AS a WHERE NOT pg_catalog.starts_with(a.name, 'paxoskv:clone/');

COMMENT ON VIEW paxoskv.last_backup IS 'the newest backup that has been reported, as one row';
COMMENT ON COLUMN paxoskv.last_backup.backup_at IS 'time of its snapshot; NULL if there is none yet';

REVOKE ALL ON paxoskv.last_backup FROM PUBLIC;
GRANT SELECT ON paxoskv.last_backup TO pg_monitor;

-- ---------------------------------------------------------------- health

CREATE FUNCTION @extschema@.paxos_health(OUT verdict text, OUT node_id integer, OUT "check" text, OUT problem text, OUT remedy text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_health'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE FUNCTION paxoskv.read_successors()
RETURNS TABLE (node_id integer, replay_lag_ms bigint, obstacle text)
AS 'MODULE_PATHNAME', 'paxoskv_read_successors'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

COMMENT ON FUNCTION @extschema@.paxos_health() IS
	'whether clients are served, and would be after the loss of any one node; lists each problem with its remedy';
COMMENT ON FUNCTION paxoskv.read_successors() IS 'each node''s replay lag, and why it could not be the primary; called by the web console';

REVOKE ALL ON FUNCTION @extschema@.paxos_health(), paxoskv.read_successors() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION @extschema@.paxos_health(), paxoskv.read_successors() TO pg_monitor;

-- The exporters' queries cannot know the extension's schema.
CREATE VIEW paxoskv.stat_health AS SELECT h.verdict FROM @extschema@.paxos_health() AS h LIMIT 1;

COMMENT ON VIEW paxoskv.stat_health IS 'the verdict of paxos_health(), as one row';
COMMENT ON COLUMN paxoskv.stat_health.verdict IS 'healthy, degraded or unavailable';

REVOKE ALL ON paxoskv.stat_health FROM PUBLIC;
GRANT SELECT ON paxoskv.stat_health TO pg_monitor;

CREATE FUNCTION paxoskv.read_stat_physical()
RETURNS TABLE (node_id integer, state text, is_successor boolean, lag_bytes bigint, retained_bytes bigint, retention_limit_bytes bigint,
	archiving_fails boolean, replay_error text, sql_address text, is_witness boolean)
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_physical'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE VIEW paxoskv.stat_physical AS
SELECT m.node_id, m.state, m.is_successor, m.lag_bytes, m.retained_bytes, m.retention_limit_bytes, c.cloned_bytes, c.clone_total_bytes,
	m.archiving_fails, m.replay_error, m.sql_address, m.is_witness
FROM paxoskv.read_stat_physical() AS m, LATERAL (
	SELECT pg_catalog.max(b.backup_streamed) AS cloned_bytes, pg_catalog.max(b.backup_total) AS clone_total_bytes
	FROM pg_catalog.pg_stat_progress_basebackup AS b, pg_catalog.pg_stat_get_activity(b.pid) AS a
	WHERE a.application_name OPERATOR(pg_catalog.=) pg_catalog.concat('paxoskv node ', m.node_id)) AS c;

COMMENT ON FUNCTION paxoskv.read_stat_physical() IS 'the rows of paxoskv.stat_physical';
COMMENT ON VIEW paxoskv.stat_physical IS 'in physical mode, what each member does, as last reported to this node';
COMMENT ON COLUMN paxoskv.stat_physical.node_id IS 'node ID of the member';
COMMENT ON COLUMN paxoskv.stat_physical.state IS
	'primary, streaming, witness, catching_up, waiting, delayed, cloning, foreign_data, lost_wal or down';
COMMENT ON COLUMN paxoskv.stat_physical.is_successor IS 'whether it could take over from the primary';
COMMENT ON COLUMN paxoskv.stat_physical.lag_bytes IS 'WAL that it has not replayed; 0 while it is less than half a second behind';
COMMENT ON COLUMN paxoskv.stat_physical.retained_bytes IS 'WAL that it may still need, which each node retains within its limit';
COMMENT ON COLUMN paxoskv.stat_physical.retention_limit_bytes IS 'how much WAL it would retain for the other members';
COMMENT ON COLUMN paxoskv.stat_physical.cloned_bytes IS 'progress of its clone; known only on the primary';
COMMENT ON COLUMN paxoskv.stat_physical.clone_total_bytes IS 'estimated size of that clone';
COMMENT ON COLUMN paxoskv.stat_physical.archiving_fails IS 'whether it is the primary, and fails to archive its WAL';
COMMENT ON COLUMN paxoskv.stat_physical.replay_error IS 'why it does not stream';
COMMENT ON COLUMN paxoskv.stat_physical.sql_address IS 'address at which it accepts SQL connections';
COMMENT ON COLUMN paxoskv.stat_physical.is_witness IS 'whether it stores only WAL; also known while it is down';

REVOKE ALL ON FUNCTION paxoskv.read_stat_physical() FROM PUBLIC;
REVOKE ALL ON paxoskv.stat_physical FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_stat_physical() TO pg_monitor;
GRANT SELECT ON paxoskv.stat_physical TO pg_monitor;

CREATE FUNCTION paxoskv.read_stat_failover()
RETURNS TABLE (expected_ms bigint, replay_ms bigint, awaited_id integer)
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_failover'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;

CREATE VIEW paxoskv.stat_failover AS SELECT * FROM paxoskv.read_stat_failover();

COMMENT ON FUNCTION paxoskv.read_stat_failover() IS 'the row of paxoskv.stat_failover';
COMMENT ON VIEW paxoskv.stat_failover IS 'in physical mode, how long a failover would take now; NULL if too few voters are running';
COMMENT ON COLUMN paxoskv.stat_failover.expected_ms IS 'paxoskv.primary_timeout plus replay_ms';
COMMENT ON COLUMN paxoskv.stat_failover.replay_ms IS 'how long the slowest voter that an election needs would take to replay its WAL';
COMMENT ON COLUMN paxoskv.stat_failover.awaited_id IS 'node ID of that voter';

REVOKE ALL ON FUNCTION paxoskv.read_stat_failover() FROM PUBLIC;
REVOKE ALL ON paxoskv.stat_failover FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_stat_failover() TO pg_monitor;
GRANT SELECT ON paxoskv.stat_failover TO pg_monitor;

CREATE FUNCTION paxoskv.read_join_state()
RETURNS text
AS 'MODULE_PATHNAME', 'paxoskv_read_join_state'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION paxoskv.read_join_state() IS
	'returns "new" or "lost" while this node waits for paxos_add_node() or paxos_replace_node(), and otherwise NULL';

REVOKE ALL ON FUNCTION paxoskv.read_join_state() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_join_state() TO pg_monitor;

CREATE FUNCTION paxoskv.configure(settings text[], rules text[], replaces bigint, force boolean DEFAULT false)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxoskv_configure'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.restore_configuration(version bigint)
RETURNS void
AS 'MODULE_PATHNAME', 'paxoskv_restore_configuration'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.check_restart()
RETURNS void
AS 'MODULE_PATHNAME', 'paxoskv_check_restart'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.lock_configuration(holder text, ttl_ms integer)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxoskv_lock_configuration'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.restart_node(node_id integer, started_at timestamptz, lowers boolean)
RETURNS void
AS 'MODULE_PATHNAME', 'paxoskv_restart_node'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_shared_configuration()
RETURNS TABLE (version bigint, changed_at timestamptz, changed_by text, settings text[], rules text[])
AS 'MODULE_PATHNAME', 'paxoskv_read_shared_configuration'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 10;

CREATE FUNCTION paxoskv.read_stat_configuration()
RETURNS TABLE (node_id integer, port integer, started_at timestamptz, version bigint, problem text, overridden text, pending_restart text,
	only_lowers boolean)
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_configuration'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 3;

CREATE VIEW paxoskv.shared_configuration AS SELECT * FROM paxoskv.read_shared_configuration();
CREATE VIEW paxoskv.stat_configuration AS SELECT * FROM paxoskv.read_stat_configuration();

COMMENT ON FUNCTION paxoskv.configure(text[], text[], bigint, boolean) IS
	'has the nodes check these settings and login rules, makes them the version after "replaces", and returns its number';
COMMENT ON FUNCTION paxoskv.restore_configuration(bigint) IS 'asks the nodes to install an earlier version, for "paxosctl config-restore" without a primary';
COMMENT ON FUNCTION paxoskv.check_restart() IS 'fails unless the nodes would start with their present files, for "paxosctl restart"';
COMMENT ON FUNCTION paxoskv.lock_configuration(text, integer) IS 'takes, renews or releases the lock that orders paxosctl''s changes and restarts';
COMMENT ON FUNCTION paxoskv.restart_node(integer, timestamptz, boolean) IS 'asks a node to restart, for "paxosctl restart"';
COMMENT ON FUNCTION paxoskv.read_shared_configuration() IS 'the rows of paxoskv.shared_configuration';
COMMENT ON FUNCTION paxoskv.read_stat_configuration() IS 'the rows of paxoskv.stat_configuration';
COMMENT ON VIEW paxoskv.shared_configuration IS 'the last 100 versions of the settings and login rules that all nodes share';
COMMENT ON COLUMN paxoskv.shared_configuration.version IS 'the highest is in effect; 0 stands for this node''s files until there is a first one';
COMMENT ON COLUMN paxoskv.shared_configuration.changed_at IS 'when the version was made';
COMMENT ON COLUMN paxoskv.shared_configuration.changed_by IS 'role that made it';
COMMENT ON COLUMN paxoskv.shared_configuration.settings IS 'settings, in the form name=value';
COMMENT ON COLUMN paxoskv.shared_configuration.rules IS 'lines of pg_hba.conf, in order, and then those of pg_ident.conf after the word "map"';
COMMENT ON VIEW paxoskv.stat_configuration IS 'the state of each member''s configuration; NULL if the member does not answer';
COMMENT ON COLUMN paxoskv.stat_configuration.node_id IS 'node ID of the member';
COMMENT ON COLUMN paxoskv.stat_configuration.port IS 'its SQL port';
COMMENT ON COLUMN paxoskv.stat_configuration.started_at IS 'when its server started';
COMMENT ON COLUMN paxoskv.stat_configuration.version IS 'version of the shared configuration that it has applied, or 0';
COMMENT ON COLUMN paxoskv.stat_configuration.problem IS 'why it does not apply the latest version';
COMMENT ON COLUMN paxoskv.stat_configuration.overridden IS 'shared settings for which it has a value of its own, and pg_hba.conf if its own rules come first';
COMMENT ON COLUMN paxoskv.stat_configuration.pending_restart IS 'settings whose change awaits a restart';
COMMENT ON COLUMN paxoskv.stat_configuration.only_lowers IS 'whether all of those have to be lowered on the primary first';

REVOKE ALL ON FUNCTION paxoskv.configure(text[], text[], bigint, boolean), paxoskv.restore_configuration(bigint), paxoskv.restart_node(integer, timestamptz, boolean),
	paxoskv.check_restart(), paxoskv.lock_configuration(text, integer), paxoskv.read_shared_configuration(), paxoskv.read_stat_configuration() FROM PUBLIC;
REVOKE ALL ON paxoskv.shared_configuration, paxoskv.stat_configuration FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_stat_configuration() TO pg_monitor;
GRANT SELECT ON paxoskv.stat_configuration TO pg_monitor;

CREATE FUNCTION paxoskv.read_pins()
RETURNS TABLE (pid integer, reason text)
AS 'MODULE_PATHNAME', 'paxoskv_read_pins'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 10;

CREATE VIEW paxoskv.pinned_sessions AS
	SELECT p.pid, a.usename, a.application_name, p.reason
	FROM paxoskv.read_pins() AS p JOIN pg_catalog.pg_stat_activity AS a ON a.pid = p.pid
	WHERE a.backend_type = 'client backend';

COMMENT ON FUNCTION paxoskv.read_pins() IS 'the rows of paxoskv.pinned_sessions';
COMMENT ON VIEW paxoskv.pinned_sessions IS 'on the primary, the sessions that a switchover would end';
COMMENT ON COLUMN paxoskv.pinned_sessions.pid IS 'process ID on the primary';
COMMENT ON COLUMN paxoskv.pinned_sessions.usename IS 'the role that has logged in';
COMMENT ON COLUMN paxoskv.pinned_sessions.application_name IS 'as in pg_stat_activity';
COMMENT ON COLUMN paxoskv.pinned_sessions.reason IS 'why the session cannot move';

REVOKE ALL ON FUNCTION paxoskv.read_pins() FROM PUBLIC;
REVOKE ALL ON paxoskv.pinned_sessions FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_pins() TO pg_monitor;
GRANT SELECT ON paxoskv.pinned_sessions TO pg_monitor;

-- ---------------------------------------------------------------- increments

CREATE FUNCTION @extschema@.paxos_increment(
	key text, by bigint DEFAULT 1, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_increment'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_increment(text, bigint, text, text) IS
	'adds to the integer in a key, atomically, and returns the sum; by default takes effect immediately and is not undone by ROLLBACK';

REVOKE ALL ON FUNCTION @extschema@.paxos_increment(text, bigint, text, text) FROM PUBLIC;

-- ---------------------------------------------------------------- range deletes and binary values

CREATE FUNCTION @extschema@.paxos_delete_prefix(prefix text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_delete_prefix'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_delete_range(
	start_key text, end_key text, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_delete_range'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- Not an overload of paxos_put(), which takes text from the drivers that leave the type of a parameter to the server.
CREATE FUNCTION @extschema@.paxos_put_bytea(
	key text, value bytea, partition text DEFAULT 'default', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_put_any'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_get_bytea(key text, partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS bytea
AS 'MODULE_PATHNAME', 'paxos_get_bytea'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_delete_prefix(text, text, text) IS
	'deletes the keys that begin with prefix, atomically, and returns their number; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_delete_range(text, text, text, text) IS
	'deletes the keys from start_key up to but excluding end_key, atomically, and returns their number; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_put_bytea(text, bytea, text, text) IS
	'sets a key to a binary value and returns its revision; by default takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_get_bytea(text, text, text) IS
	'returns the value of a key as bytes, or NULL if it does not exist; ignores the transaction''s snapshot';

REVOKE ALL ON FUNCTION
	@extschema@.paxos_delete_prefix(text, text, text),
	@extschema@.paxos_delete_range(text, text, text, text),
	@extschema@.paxos_put_bytea(text, bytea, text, text),
	@extschema@.paxos_get_bytea(text, text, text)
FROM PUBLIC;

-- ---------------------------------------------------------------- privileges on keys, and quotas

CREATE FUNCTION @extschema@.paxos_grant(
	role text, privileges text, partition text DEFAULT 'default', prefix text DEFAULT '', request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_grant'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_revoke(
	role text, privileges text, partition text DEFAULT 'default', prefix text DEFAULT '', request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_revoke'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_restrict(partition text, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_restrict'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_unrestrict(partition text, request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_unrestrict'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_set_quota(
	partition text, max_bytes bigint DEFAULT NULL, max_keys bigint DEFAULT NULL, request_id text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_set_quota'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_drop_quota(partition text, request_id text DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_drop_quota'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_grants(OUT role text, OUT privilege text, OUT partition text, OUT prefix text, OUT role_exists boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_grants'
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 100;

CREATE VIEW paxoskv.grants AS
SELECT g.role, g.privilege, g.partition, g.prefix, g.role_exists FROM paxoskv.read_grants() AS g;

-- src/libs/command/policy.h describes the keys.
CREATE VIEW paxoskv.restrictions WITH (security_barrier) AS
SELECT nullif(pg_catalog.substr(k.key, 19), '') AS partition
FROM paxoskv.kv AS k
WHERE k.partition OPERATOR(pg_catalog.=) 'paxoskv:cluster'::pg_catalog.text
	AND k.key OPERATOR(pg_catalog.~>=~) 'policy/restricted/'::pg_catalog.text AND k.key OPERATOR(pg_catalog.~<~) 'policy/restricted0'::pg_catalog.text;

-- OFFSET and COALESCE have the same purposes as in paxoskv.leases.
CREATE VIEW paxoskv.quotas WITH (security_barrier) AS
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

CREATE VIEW paxoskv.usage WITH (security_barrier) AS
SELECT q.partition, q.keys, q.bytes, q.max_keys, q.max_bytes FROM paxoskv.quotas AS q
UNION ALL
SELECT k.partition, pg_catalog.count(*),
	pg_catalog.sum(pg_catalog.octet_length(k.key) OPERATOR(pg_catalog.+) pg_catalog.octet_length(k.value)), NULL, NULL
FROM paxoskv.kv AS k
WHERE k.partition OPERATOR(pg_catalog.<>) ALL ('{paxoskv:cluster,paxoskv:commits,paxoskv:history,paxoskv:leases}'::pg_catalog.text[])
GROUP BY k.partition
HAVING k.partition OPERATOR(pg_catalog.<>) ALL (SELECT q.partition FROM paxoskv.quotas AS q);

COMMENT ON FUNCTION @extschema@.paxos_grant(text, text, text, text, text) IS
	'grants a role read or write on the keys with a prefix, and restricts the partition; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_revoke(text, text, text, text, text) IS
	'revokes a grant, and returns true if it existed; the partition stays restricted; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_restrict(text, text) IS
	'requires grants for the keys of a partition, or of all partitions if it is NULL; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_unrestrict(text, text) IS
	'removes a restriction with its grants, and returns true if it existed; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_set_quota(text, bigint, bigint, text) IS
	'sets both limits of a partition, with NULL for none; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION @extschema@.paxos_drop_quota(text, text) IS
	'removes the quota of a partition, and returns true if it existed; takes effect immediately and is not undone by ROLLBACK';
COMMENT ON FUNCTION paxoskv.read_grants() IS 'the rows of view paxoskv.grants';
COMMENT ON VIEW paxoskv.grants IS 'privileges on keys';
COMMENT ON COLUMN paxoskv.grants.role IS 'name of the role, or public';
COMMENT ON COLUMN paxoskv.grants.privilege IS 'read or write';
COMMENT ON COLUMN paxoskv.grants.partition IS 'partition of the keys; paxoskv:locks for the names of locks';
COMMENT ON COLUMN paxoskv.grants.prefix IS 'prefix of the keys; empty for the whole partition';
COMMENT ON COLUMN paxoskv.grants.role_exists IS 'whether this node has a role of that name';
COMMENT ON VIEW paxoskv.restrictions IS 'partitions whose keys need a grant';
COMMENT ON COLUMN paxoskv.restrictions.partition IS 'name of the partition; NULL for all partitions';
COMMENT ON VIEW paxoskv.quotas IS 'limits and usage of the partitions that have a quota';
COMMENT ON VIEW paxoskv.usage IS 'usage of all partitions; scans all keys, unlike paxoskv.quotas';
COMMENT ON COLUMN paxoskv.quotas.partition IS 'name of the partition';
COMMENT ON COLUMN paxoskv.quotas.keys IS 'number of keys';
COMMENT ON COLUMN paxoskv.quotas.bytes IS 'total length of the keys and values';
COMMENT ON COLUMN paxoskv.quotas.max_keys IS 'limit on the number of keys; NULL if none';
COMMENT ON COLUMN paxoskv.quotas.max_bytes IS 'limit on the bytes; NULL if none';
COMMENT ON COLUMN paxoskv.usage.partition IS 'name of the partition';
COMMENT ON COLUMN paxoskv.usage.keys IS 'number of keys';
COMMENT ON COLUMN paxoskv.usage.bytes IS 'total length of the keys and values';
COMMENT ON COLUMN paxoskv.usage.max_keys IS 'limit on the number of keys; NULL if none';
COMMENT ON COLUMN paxoskv.usage.max_bytes IS 'limit on the bytes; NULL if none';

REVOKE ALL ON paxoskv.grants, paxoskv.restrictions, paxoskv.quotas, paxoskv.usage FROM PUBLIC;
REVOKE ALL ON FUNCTION
	@extschema@.paxos_grant(text, text, text, text, text),
	@extschema@.paxos_revoke(text, text, text, text, text),
	@extschema@.paxos_restrict(text, text),
	@extschema@.paxos_unrestrict(text, text),
	@extschema@.paxos_set_quota(text, bigint, bigint, text),
	@extschema@.paxos_drop_quota(text, text),
	paxoskv.read_grants(),
	paxoskv.may_read_support(internal)
FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.may_read(text, text) TO PUBLIC;
GRANT SELECT ON paxoskv.quotas, paxoskv.usage TO pg_monitor;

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

-- This one is for calls that name both the key and the TTL.  It would make untyped calls of the others ambiguous if it had a string where
-- they have none, so "unused" fills the fifth place.
CREATE FUNCTION @extschema@.paxos_increment(
	ttl interval, by bigint DEFAULT 1, partition text DEFAULT 'default', request_id text DEFAULT NULL, unused interval DEFAULT NULL,
	key text DEFAULT NULL)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxos_increment_by_names'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_increment(interval, bigint, text, text, interval, text) IS
	'adds to the integer in a key, gives it this ttl unless it has one, and returns the sum; by default takes effect immediately and is not undone by ROLLBACK';

REVOKE ALL ON FUNCTION @extschema@.paxos_increment(interval, bigint, text, text, interval, text) FROM PUBLIC;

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
	prefix text, retention interval, partition text DEFAULT 'default', max_bytes bigint DEFAULT NULL,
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

CREATE FUNCTION @extschema@.paxos_as_of_time(
	moment timestamptz, key text DEFAULT NULL, prefix text DEFAULT NULL, start_key text DEFAULT NULL, end_key text DEFAULT NULL,
	partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS SETOF paxoskv.key_value
AS 'MODULE_PATHNAME', 'paxos_as_of_time'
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
	CROSS JOIN LATERAL (SELECT f.value FROM paxoskv.kv AS f WHERE f.partition OPERATOR(pg_catalog.=) 'paxoskv:history'::pg_catalog.text
		AND f.key OPERATOR(pg_catalog.=) pg_catalog.concat('floor/', pg_catalog.substr(k.key, 16)) OFFSET 0) AS f,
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
COMMENT ON FUNCTION @extschema@.paxos_as_of_time(timestamptz, text, text, text, text, text, text) IS
	'returns the rows of a key, a prefix or a range as they were at a time; ignores the transaction''s snapshot';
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
	@extschema@.paxos_as_of(bigint, text, text, text, text, text, text),
	@extschema@.paxos_as_of_time(timestamptz, text, text, text, text, text, text)
FROM PUBLIC;

-- ---------------------------------------------------------------- shards

CREATE FUNCTION @extschema@.paxos_add_shard(name text, addresses text, force boolean DEFAULT false)
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_add_shard'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_reattach_shards(names text[], addresses text[], force boolean DEFAULT false)
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_reattach_shards'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_remove_shard(name text)
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_remove_shard'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_split(key text, partition text DEFAULT 'default')
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_split'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_move_range(shard text, partition text DEFAULT 'default', key text DEFAULT NULL)
RETURNS void
AS 'MODULE_PATHNAME', 'paxos_move_range'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_rebalance(
	every interval DEFAULT NULL,
	OUT partition text, OUT start_key text, OUT end_key text, OUT from_shard text, OUT to_shard text, OUT bytes bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_rebalance'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_shard_addresses(OUT name text, OUT addresses text, OUT cluster_id text, OUT is_first boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_shard_addresses'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_hold_shards()
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_hold_shards'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION @extschema@.paxos_release_shards(token text)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxos_release_shards'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.shard_call(request bytea)
RETURNS SETOF bytea
AS 'MODULE_PATHNAME', 'paxoskv_shard_call'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.owns(partition text, key text)
RETURNS boolean
AS 'MODULE_PATHNAME', 'paxoskv_owns'
LANGUAGE C STABLE STRICT PARALLEL UNSAFE SUPPORT paxoskv.may_read_support;

CREATE FUNCTION paxoskv.read_shards(
	OUT name text, OUT addresses text, OUT cluster_id text, OUT is_first boolean, OUT is_local boolean, OUT state text,
	OUT answered_by text, OUT revision bigint, OUT intents bigint, OUT oldest_intent_at timestamptz, OUT commit_records bigint,
	OUT detail text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_shards'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_ranges(
	OUT partition text, OUT start_key text, OUT end_key text, OUT shard text, OUT moving_to text, OUT move_state text,
	OUT copied_keys bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_ranges'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.measure_range(shard text, partition text, start_key text, end_key text)
RETURNS bigint[]
AS 'MODULE_PATHNAME', 'paxoskv_measure_range'
LANGUAGE C STABLE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.read_stat_shard(
	OUT name text, OUT is_first boolean, OUT state text, OUT shards integer, OUT intents bigint, OUT oldest_intent_at timestamptz,
	OUT commit_records bigint, OUT move_state text, OUT copied_keys bigint, OUT forwarded_calls bigint,
	OUT cross_shard_transactions bigint, OUT retries bigint, OUT failed_calls bigint, OUT detail text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxoskv_read_stat_shard'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE VIEW paxoskv.shards AS
SELECT * FROM paxoskv.read_shards();

-- A range is scanned only if the query uses its size.
CREATE VIEW paxoskv.ranges AS
SELECT r.partition, r.start_key, r.end_key, r.shard,
	(paxoskv.measure_range(r.shard, r.partition, r.start_key, r.end_key))[1] AS keys,
	(paxoskv.measure_range(r.shard, r.partition, r.start_key, r.end_key))[2] AS bytes,
	r.moving_to, r.move_state, r.copied_keys
FROM paxoskv.read_ranges() AS r;

CREATE VIEW paxoskv.stat_shard AS
SELECT * FROM paxoskv.read_stat_shard();

COMMENT ON FUNCTION @extschema@.paxos_add_shard(text, text, boolean) IS
	'makes a cluster a shard of this store, or changes the addresses of a shard; the first call names this cluster';
COMMENT ON FUNCTION @extschema@.paxos_reattach_shards(text[], text[], boolean) IS
	'adds several shards again at once, after they were restored or forced';
COMMENT ON FUNCTION @extschema@.paxos_remove_shard(text) IS 'moves all ranges off a shard, and then removes it from the store';
COMMENT ON FUNCTION @extschema@.paxos_split(text, text) IS
	'splits a range at a key, or the partition''s largest range at its median if the key is NULL; returns the key';
COMMENT ON FUNCTION @extschema@.paxos_move_range(text, text, text) IS
	'moves the range that contains a key, or the whole partition if the key is NULL, to a shard';
COMMENT ON FUNCTION @extschema@.paxos_rebalance(interval) IS
	'moves ranges until the sizes of the shards are within 20% of each other, and optionally repeats that at an interval';
COMMENT ON FUNCTION @extschema@.paxos_shard_addresses() IS 'lists the shards as this node knows them; no rows if there are none';
COMMENT ON FUNCTION @extschema@.paxos_hold_shards() IS
	'holds back moves and transactions across shards for a few seconds, for "paxosctl backup"; returns a token';
COMMENT ON FUNCTION @extschema@.paxos_release_shards(text) IS 'ends a hold, and returns true if it had not expired on any shard';
COMMENT ON FUNCTION paxoskv.shard_call(bytea) IS 'serves a call from another shard; its caller can read and change all keys';
COMMENT ON FUNCTION paxoskv.owns(text, text) IS 'whether this node''s shard owns the key; true if there are no shards';
COMMENT ON FUNCTION paxoskv.read_shards() IS 'the rows of view paxoskv.shards';
COMMENT ON FUNCTION paxoskv.read_ranges() IS 'the rows of view paxoskv.ranges, without their sizes';
COMMENT ON FUNCTION paxoskv.measure_range(text, text, text, text) IS 'the keys and bytes of a row of view paxoskv.ranges';
COMMENT ON FUNCTION paxoskv.read_stat_shard() IS 'the row of view paxoskv.stat_shard';
COMMENT ON VIEW paxoskv.shards IS 'the shards of the store; contacts each of them';
COMMENT ON COLUMN paxoskv.shards.name IS 'name of the shard';
COMMENT ON COLUMN paxoskv.shards.addresses IS 'SQL addresses of its nodes';
COMMENT ON COLUMN paxoskv.shards.cluster_id IS 'ID of its cluster';
COMMENT ON COLUMN paxoskv.shards.is_first IS 'whether it is the first shard, which has the directory, the leases and new partitions';
COMMENT ON COLUMN paxoskv.shards.is_local IS 'whether this node belongs to it';
COMMENT ON COLUMN paxoskv.shards.state IS 'active, leaving or unreachable';
COMMENT ON COLUMN paxoskv.shards.answered_by IS 'address of the node that answered';
COMMENT ON COLUMN paxoskv.shards.revision IS 'its current revision';
COMMENT ON COLUMN paxoskv.shards.intents IS 'transactions across shards that are holding keys in it';
COMMENT ON COLUMN paxoskv.shards.oldest_intent_at IS 'when the oldest of them was prepared';
COMMENT ON COLUMN paxoskv.shards.commit_records IS 'decisions that it keeps until the other shards have finished them';
COMMENT ON COLUMN paxoskv.shards.detail IS 'why it is unreachable, or the error that its worker keeps getting';
COMMENT ON VIEW paxoskv.ranges IS 'ranges of keys and their shards; columns keys and bytes scan the range';
COMMENT ON COLUMN paxoskv.ranges.partition IS 'name of the partition';
COMMENT ON COLUMN paxoskv.ranges.start_key IS 'inclusive lower bound; NULL if there is none';
COMMENT ON COLUMN paxoskv.ranges.end_key IS 'exclusive upper bound; NULL if there is none';
COMMENT ON COLUMN paxoskv.ranges.shard IS 'shard that owns the range';
COMMENT ON COLUMN paxoskv.ranges.keys IS 'number of keys; NULL if the shard is unreachable';
COMMENT ON COLUMN paxoskv.ranges.bytes IS 'total length of the keys and values; NULL if the shard is unreachable';
COMMENT ON COLUMN paxoskv.ranges.moving_to IS 'destination of its move; NULL if it is not moving';
COMMENT ON COLUMN paxoskv.ranges.move_state IS 'waiting, copying, purging or canceling; NULL if it is not moving';
COMMENT ON COLUMN paxoskv.ranges.copied_keys IS 'number of keys that the move has copied';
COMMENT ON VIEW paxoskv.stat_shard IS 'this node''s shard, without contacting any other node; no row if there are no shards';
COMMENT ON COLUMN paxoskv.stat_shard.name IS 'name of the shard';
COMMENT ON COLUMN paxoskv.stat_shard.is_first IS 'whether it is the first shard';
COMMENT ON COLUMN paxoskv.stat_shard.state IS 'active, leaving, removed, or detached after a restore or paxos_force_new_cluster()';
COMMENT ON COLUMN paxoskv.stat_shard.shards IS 'number of shards in the store';
COMMENT ON COLUMN paxoskv.stat_shard.intents IS 'transactions across shards that are holding keys in it';
COMMENT ON COLUMN paxoskv.stat_shard.oldest_intent_at IS 'when the oldest of them was prepared';
COMMENT ON COLUMN paxoskv.stat_shard.commit_records IS 'decisions that it keeps until the other shards have finished them';
COMMENT ON COLUMN paxoskv.stat_shard.move_state IS 'copying, purging or canceling while a range moves to it; otherwise NULL';
COMMENT ON COLUMN paxoskv.stat_shard.copied_keys IS 'number of keys that this move has copied';
COMMENT ON COLUMN paxoskv.stat_shard.forwarded_calls IS 'reads and writes that this node has sent to other shards since it started';
COMMENT ON COLUMN paxoskv.stat_shard.cross_shard_transactions IS 'transactions across shards that it has coordinated';
COMMENT ON COLUMN paxoskv.stat_shard.retries IS 'times that it has retried a call because keys were held or had moved';
COMMENT ON COLUMN paxoskv.stat_shard.failed_calls IS 'calls that no node of the other shard answered';
COMMENT ON COLUMN paxoskv.stat_shard.detail IS 'the error that the shard''s worker keeps getting; NULL if none';

CREATE VIEW paxoskv.owned_keys WITH (security_barrier) AS
SELECT kv.partition, kv.key, kv.value, kv.revision, kv.create_revision, kv.written_at
FROM paxoskv.kv
WHERE kv.partition OPERATOR(pg_catalog.<>) ALL ('{paxoskv:cluster,paxoskv:commits,paxoskv:history,paxoskv:leases}'::pg_catalog.text[])
	AND paxoskv.owns(kv.partition, kv.key) AND paxoskv.may_read(kv.partition, kv.key);

-- It runs with the caller's privileges, and makes ordinary local objects.  Servers are altered rather than replaced, so that their
-- user mappings stay.
CREATE FUNCTION @extschema@.paxos_link_shards()
RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp SET client_min_messages = warning
AS $$
DECLARE
	shard record;
	parts text[];
BEGIN
	IF NOT EXISTS (SELECT FROM @extschema@.paxos_shard_addresses()) THEN
		RAISE EXCEPTION 'this store has no shards' USING ERRCODE = 'object_not_in_prerequisite_state',
			HINT = 'Query paxoskv.kv directly.';
	END IF;
	IF NOT EXISTS (SELECT FROM pg_foreign_data_wrapper WHERE fdwname = 'postgres_fdw') THEN
		RAISE EXCEPTION 'extension "postgres_fdw" is not installed' USING ERRCODE = 'object_not_in_prerequisite_state',
			HINT = 'Run CREATE EXTENSION postgres_fdw on this node.';
	END IF;
	CREATE SCHEMA IF NOT EXISTS all_shards;
	IF NOT pg_has_role((SELECT nspowner FROM pg_namespace WHERE nspname = 'all_shards'), current_user, 'MEMBER') THEN
		RAISE EXCEPTION 'schema "all_shards" belongs to another role' USING ERRCODE = 'insufficient_privilege',
			HINT = 'Call the function as that role, or drop the schema.';
	END IF;
	FOR shard IN
		SELECT s.name, s.cluster_id = (SELECT cluster_id FROM @extschema@.paxos_status()) AS is_local,
			concat('paxoskv_', left(s.name, 46), '_', left(md5(s.name), 8)) AS server,
			string_agg(btrim(regexp_replace(a.address, ':[0-9]+$', ''), '[]'), ',' ORDER BY a.n) AS hosts,
			string_agg(coalesce(substring(a.address, ':([0-9]+)$'), '5432'), ',' ORDER BY a.n) AS ports
		FROM @extschema@.paxos_shard_addresses() AS s, string_to_table(s.addresses, ',') WITH ORDINALITY AS a (address, n)
		GROUP BY s.name, s.cluster_id ORDER BY s.name
	LOOP
		IF shard.is_local THEN
			parts := parts || format('SELECT %L::text AS shard, * FROM paxoskv.owned_keys', shard.name);
			CONTINUE;
		END IF;
		EXECUTE format('CREATE SERVER IF NOT EXISTS %I FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host %L, port %L, dbname %L, '
			'async_capable ''true'', fetch_size ''1000'', updatable ''false'', connect_timeout ''5'')',
			shard.server, shard.hosts, shard.ports, current_database());
		EXECUTE format('ALTER SERVER %I OPTIONS (SET host %L, SET port %L)', shard.server, shard.hosts, shard.ports);
		EXECUTE format('CREATE USER MAPPING IF NOT EXISTS FOR CURRENT_USER SERVER %I', shard.server);
		EXECUTE format('CREATE FOREIGN TABLE IF NOT EXISTS all_shards.%I (partition text, key text, value text, revision bigint, '
			'create_revision bigint, written_at timestamptz) SERVER %I OPTIONS (schema_name ''paxoskv'', table_name ''owned_keys'')',
			shard.server, shard.server);
		parts := parts || format('SELECT %L::text AS shard, * FROM all_shards.%I', shard.name, shard.server);
	END LOOP;
	-- As the invoker's view, it uses each reader's own user mapping, and with that the reader's privileges on keys.
	EXECUTE 'CREATE OR REPLACE VIEW all_shards.kv WITH (security_invoker) AS ' || array_to_string(parts, ' UNION ALL ');
END
$$;

COMMENT ON FUNCTION @extschema@.paxos_link_shards() IS
	'creates or updates view all_shards.kv on this node, which reads the keys of all shards through postgres_fdw';
COMMENT ON VIEW paxoskv.owned_keys IS 'keys of all partitions that this node''s shard owns, without the rows of an unfinished move';
COMMENT ON COLUMN paxoskv.owned_keys.partition IS 'namespace of the key';
COMMENT ON COLUMN paxoskv.owned_keys.key IS 'key; compared bytewise regardless of collation';
COMMENT ON COLUMN paxoskv.owned_keys.value IS 'current value of the key';
COMMENT ON COLUMN paxoskv.owned_keys.revision IS 'revision of the command that last changed the key';
COMMENT ON COLUMN paxoskv.owned_keys.create_revision IS 'revision of the command that created the key';
COMMENT ON COLUMN paxoskv.owned_keys.written_at IS 'time of the last change, by the clock of the writing node; informational only';

REVOKE ALL ON paxoskv.shards, paxoskv.ranges, paxoskv.stat_shard, paxoskv.owned_keys FROM PUBLIC;
REVOKE ALL ON FUNCTION
	@extschema@.paxos_link_shards(),
	@extschema@.paxos_add_shard(text, text, boolean),
	@extschema@.paxos_reattach_shards(text[], text[], boolean),
	@extschema@.paxos_remove_shard(text),
	@extschema@.paxos_split(text, text),
	@extschema@.paxos_move_range(text, text, text),
	@extschema@.paxos_rebalance(interval),
	paxoskv.shard_call(bytea),
	paxoskv.read_shards(),
	paxoskv.read_ranges(),
	paxoskv.measure_range(text, text, text, text),
	paxoskv.read_stat_shard()
FROM PUBLIC;
GRANT SELECT ON paxoskv.shards, paxoskv.ranges, paxoskv.stat_shard TO pg_monitor;
GRANT EXECUTE ON FUNCTION paxoskv.read_shards(), paxoskv.read_ranges(), paxoskv.measure_range(text, text, text, text),
	paxoskv.read_stat_shard() TO pg_monitor;

-- ---------------------------------------------------------------- predefined roles

-- Roles belong to the server, so they may exist already, from another database or a dump.  Such a role is not used if somebody
-- other than a superuser controls it.  Each function is granted with all its overloads.
DO $$
DECLARE
	wanted record;
	existing record;
	parent pg_catalog.name;
	function pg_catalog.regprocedure;
BEGIN
	FOR wanted IN SELECT * FROM (VALUES
		('paxoskv_reader', 'paxoskv: reads and watches keys', '{}'::pg_catalog.name[],
			'{paxos_get, paxos_get_bytea, paxos_get_row, paxos_get_many, paxos_range, paxos_prefix, paxos_sync, paxos_wait,
				paxos_watch, paxos_watch_stream, paxos_ttl, paxos_history, paxos_as_of, paxos_as_of_time}'::pg_catalog.name[]),
		('paxoskv_writer', 'paxoskv: reads and writes keys, and uses leases', '{paxoskv_reader}',
			'{paxos_put, paxos_put_bytea, paxos_batch, paxos_batch_json, paxos_insert, paxos_update, paxos_cas, paxos_cas_revision,
				paxos_txn, paxos_delete, paxos_delete_prefix, paxos_delete_range, paxos_outcome, paxos_execute, paxos_lease,
				paxos_lease_put, paxos_keep_alive, paxos_keep_alive_many, paxos_end_lease, paxos_increment, paxos_request_id}'),
		('paxoskv_locker', 'paxoskv: takes locks', '{}',
			'{paxos_lock, paxos_try_lock, paxos_unlock, paxos_keep_alive, paxos_keep_alive_many, paxos_end_lease, paxos_sync,
				paxos_lease, paxos_lease_lock, paxos_lease_try_lock, paxos_lease_unlock, paxos_request_id}'),
		('paxoskv_monitor', 'paxoskv: sees status and statistics', '{pg_monitor}', '{paxos_sync}'),
		('paxoskv_backup', 'paxoskv: takes backups and archives the log', '{}', '{}'),
		('paxoskv_admin', 'paxoskv: manages grants, quotas and members, and can use all keys',
			'{paxoskv_writer, paxoskv_locker, paxoskv_monitor}',
			'{paxos_grant, paxos_revoke, paxos_restrict, paxos_unrestrict, paxos_set_quota, paxos_drop_quota, paxos_clear,
				paxos_clear_all, paxos_log, paxos_trim, paxos_verify, paxos_resync, paxos_stat_reset, paxos_add_node,
				paxos_remove_node, paxos_replace_node, paxos_move_node, paxos_set_nodes, paxos_alter_node,
				paxos_set_write_quorum, paxos_transfer_leader, paxos_transfer_primary, paxos_remove_shard, paxos_split,
				paxos_move_range, paxos_rebalance, paxos_keep_history, paxos_set_failover}'),
		('paxoskv_shard', 'paxoskv: serves the other shards, and can use all keys', '{}', '{shard_call}')
		) AS roles (name, comment, parents, functions)
	LOOP
		SELECT r.rolcanlogin OR EXISTS (
				SELECT FROM pg_catalog.pg_auth_members AS m JOIN pg_catalog.pg_roles AS a ON a.oid = m.member
				WHERE m.roleid = r.oid AND m.admin_option AND NOT a.rolsuper) AS is_controlled,
			pg_catalog.shobj_description(r.oid, 'pg_authid') AS comment
		INTO existing FROM pg_catalog.pg_roles AS r WHERE r.rolname = wanted.name::pg_catalog.name;
		IF NOT FOUND THEN
			EXECUTE pg_catalog.concat('CREATE ROLE ', wanted.name);
			EXECUTE pg_catalog.concat('COMMENT ON ROLE ', wanted.name, ' IS ', pg_catalog.quote_literal(wanted.comment));
		ELSIF existing.is_controlled THEN
			RAISE EXCEPTION 'cannot use existing role "%" as a predefined role', wanted.name USING ERRCODE = 'duplicate_object',
				DETAIL = 'It can log in, or a role that is not a superuser has the ADMIN option on it.',
				HINT = 'Rename it with ALTER ROLE. If it is paxoskv''s own role, remove LOGIN and revoke the ADMIN option instead.';
		ELSIF existing.comment IS DISTINCT FROM wanted.comment THEN
			RAISE WARNING 'existing role "%" becomes a predefined role of paxoskv', wanted.name
				USING HINT = 'Check that its members should have these privileges.';
		END IF;
		FOREACH parent IN ARRAY wanted.parents LOOP
			IF NOT pg_catalog.pg_has_role(wanted.name::pg_catalog.name, parent, 'MEMBER'::pg_catalog.text) THEN
				EXECUTE pg_catalog.concat('GRANT ', parent, ' TO ', wanted.name);
			END IF;
		END LOOP;
		FOR function IN SELECT p.oid
			FROM pg_catalog.pg_extension AS e
				JOIN pg_catalog.pg_depend AS d ON d.refclassid = e.tableoid AND d.refobjid = e.oid AND d.deptype = 'e'
				JOIN pg_catalog.pg_proc AS p ON p.tableoid = d.classid AND p.oid = d.objid
			WHERE e.extname = 'paxoskv' AND p.proname = ANY (wanted.functions)
		LOOP
			EXECUTE pg_catalog.concat('GRANT EXECUTE ON FUNCTION ', function, ' TO ', wanted.name);
		END LOOP;
	END LOOP;
END
$$;

GRANT USAGE ON SCHEMA paxoskv TO paxoskv_reader, paxoskv_locker, paxoskv_backup, paxoskv_shard;
GRANT SELECT ON paxoskv.data, paxoskv.kv, paxoskv.owned_keys TO paxoskv_reader;
GRANT SELECT ON paxoskv.leases, paxoskv.locks TO paxoskv_writer, paxoskv_locker;
GRANT SELECT ON paxoskv.archives TO paxoskv_backup;
GRANT SELECT ON paxoskv.grants, paxoskv.restrictions, paxoskv.histories TO paxoskv_admin;
GRANT EXECUTE ON FUNCTION paxoskv.lease_of(text, text) TO paxoskv_writer;
GRANT EXECUTE ON FUNCTION paxoskv.read_grants() TO paxoskv_admin;

-- ---------------------------------------------------------------- last

-- Warns in a database that is not the one that the apply worker writes to; there it wakes that worker at COMMIT.
CREATE FUNCTION paxoskv.extension_created()
RETURNS void
AS 'MODULE_PATHNAME', 'paxoskv_extension_created'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION paxoskv.extension_created() FROM PUBLIC;

COMMENT ON FUNCTION paxoskv.extension_created() IS 'called once, by the install script';

SELECT paxoskv.extension_created();
