-- paxoskv 0.6.0 to 0.7.0
--
-- The result is the same as a fresh install by paxoskv--0.7.0.sql; test/t/upgrade/extension_update.pl compares them.

\echo Use "ALTER EXTENSION paxoskv UPDATE" to load this file. \quit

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
