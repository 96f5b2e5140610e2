-- paxoskv 0.7.0 to 0.8.0
--
-- The result is the same as a fresh install by paxoskv--0.8.0.sql; test/t/upgrade/extension_update.pl compares them.

\echo Use "ALTER EXTENSION paxoskv UPDATE" to load this file. \quit

COMMENT ON FUNCTION @extschema@.paxos_request_id() IS
	'returns a new request ID, with which a write is never applied twice';
COMMENT ON VIEW paxoskv.data IS
	'keys of the default partition, as current as paxoskv.read_consistency requires';
COMMENT ON FUNCTION @extschema@.paxos_sync(text) IS
	'waits until local reads on this node see all earlier writes, and returns the slot reached';
COMMENT ON FUNCTION @extschema@.paxos_wait(bigint) IS
	'waits until local reads on this node see the given revision, and returns the slot reached';
COMMENT ON COLUMN paxoskv.stat_physical.state IS
	'primary, streaming, catching_up, waiting, cloning, foreign_data, lost_wal or down';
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
