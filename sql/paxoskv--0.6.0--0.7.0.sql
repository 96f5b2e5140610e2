-- paxoskv 0.6.0 to 0.7.0
--
-- The result is the same as a fresh install by paxoskv--0.7.0.sql; test/t/upgrade/extension_update.pl compares them.

\echo Use "ALTER EXTENSION paxoskv UPDATE" to load this file. \quit

CREATE FUNCTION @extschema@.paxos_watch_stream(
	after_revision bigint DEFAULT NULL, prefixes text[] DEFAULT '{""}', max_wait interval DEFAULT '30 s',
	partition text DEFAULT 'default', consistency text DEFAULT NULL,
	OUT kind text, OUT revision bigint, OUT key text, OUT value text, OUT create_revision bigint, OUT seen bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_watch_stream'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_watch_stream(bigint, text[], interval, text, text) IS
	'sends each change to keys after a revision to the client as it happens; pass the last "seen" to resume';

REVOKE ALL ON FUNCTION @extschema@.paxos_watch_stream(bigint, text[], interval, text, text) FROM PUBLIC;

CREATE FUNCTION @extschema@.paxos_request_id(expires boolean)
RETURNS text
AS 'MODULE_PATHNAME', 'paxos_request_id'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_request_id(boolean) IS
	'returns a new request ID; if it expires, a retry is refused once the cluster may have forgotten the ID';

REVOKE ALL ON FUNCTION @extschema@.paxos_request_id(boolean) FROM PUBLIC;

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

CREATE FUNCTION @extschema@.paxos_as_of_time(
	moment timestamptz, key text DEFAULT NULL, prefix text DEFAULT NULL, start_key text DEFAULT NULL, end_key text DEFAULT NULL,
	partition text DEFAULT 'default', consistency text DEFAULT NULL)
RETURNS SETOF paxoskv.key_value
AS 'MODULE_PATHNAME', 'paxos_as_of_time'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_as_of_time(timestamptz, text, text, text, text, text, text) IS
	'returns the rows of a key, a prefix or a range as they were at a time; ignores the transaction''s snapshot';

REVOKE ALL ON FUNCTION @extschema@.paxos_as_of_time(timestamptz, text, text, text, text, text, text) FROM PUBLIC;

CREATE FUNCTION paxoskv.read_join_state()
RETURNS text
AS 'MODULE_PATHNAME', 'paxoskv_read_join_state'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION paxoskv.read_join_state() IS
	'returns "new" or "lost" while this node waits for paxos_add_node() or paxos_replace_node(), and otherwise NULL';

REVOKE ALL ON FUNCTION paxoskv.read_join_state() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_join_state() TO pg_monitor;

CREATE FUNCTION paxoskv.configure(settings text[], rules text[], replaces bigint)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxoskv_configure'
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

COMMENT ON FUNCTION paxoskv.configure(text[], text[], bigint) IS
	'has the nodes check these settings and login rules, makes them the version after "replaces", and returns its number';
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
COMMENT ON COLUMN paxoskv.shared_configuration.rules IS 'lines of pg_hba.conf, in order';
COMMENT ON VIEW paxoskv.stat_configuration IS 'the state of each member''s configuration; NULL if the member does not answer';
COMMENT ON COLUMN paxoskv.stat_configuration.node_id IS 'node ID of the member';
COMMENT ON COLUMN paxoskv.stat_configuration.port IS 'its SQL port';
COMMENT ON COLUMN paxoskv.stat_configuration.started_at IS 'when its server started';
COMMENT ON COLUMN paxoskv.stat_configuration.version IS 'version of the shared configuration that it has applied, or 0';
COMMENT ON COLUMN paxoskv.stat_configuration.problem IS 'why it does not apply the latest version';
COMMENT ON COLUMN paxoskv.stat_configuration.overridden IS 'shared settings for which it has a value of its own, and pg_hba.conf if its own rules come first';
COMMENT ON COLUMN paxoskv.stat_configuration.pending_restart IS 'settings whose change awaits a restart';
COMMENT ON COLUMN paxoskv.stat_configuration.only_lowers IS 'whether all of those have to be lowered on the primary first';

REVOKE ALL ON FUNCTION paxoskv.configure(text[], text[], bigint), paxoskv.restart_node(integer, timestamptz, boolean),
	paxoskv.check_restart(), paxoskv.lock_configuration(text, integer), paxoskv.read_shared_configuration(), paxoskv.read_stat_configuration() FROM PUBLIC;
REVOKE ALL ON paxoskv.shared_configuration, paxoskv.stat_configuration FROM PUBLIC;
GRANT EXECUTE ON FUNCTION paxoskv.read_stat_configuration() TO pg_monitor;
GRANT SELECT ON paxoskv.stat_configuration TO pg_monitor;

-- Each new function on keys goes to the roles that may call its older form.  paxosctl prefers the new ones.
DO $$
DECLARE
	statement pg_catalog.text;
BEGIN
	FOR statement IN
		SELECT pg_catalog.format('GRANT EXECUTE ON FUNCTION %s TO %s', f.newer::pg_catalog.regprocedure,
			CASE WHEN a.grantee OPERATOR(pg_catalog.=) 0 THEN 'PUBLIC' ELSE a.grantee::pg_catalog.regrole::pg_catalog.text END)
		FROM (VALUES
			('@extschema@.paxos_request_id()', '@extschema@.paxos_request_id(boolean)'),
			('@extschema@.paxos_watch(bigint, text, interval, text, text)', '@extschema@.paxos_watch_stream(bigint, text[], interval, text, text)'),
			('@extschema@.paxos_as_of(bigint, text, text, text, text, text, text)',
				'@extschema@.paxos_as_of_time(timestamptz, text, text, text, text, text, text)'),
			('@extschema@.paxos_increment(paxoskv.key_text, bigint, text, text, interval)',
				'@extschema@.paxos_increment(interval, bigint, text, text, interval, text)')) AS f (older, newer),
			pg_catalog.pg_proc AS p, pg_catalog.aclexplode(p.proacl) AS a
		WHERE p.oid OPERATOR(pg_catalog.=) f.older::pg_catalog.regprocedure
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;

-- ALTER EXTENSION UPDATE does not take this comment from the control file.
COMMENT ON EXTENSION paxoskv IS 'automatic failover and a consistent key store, with Multi-Paxos';
