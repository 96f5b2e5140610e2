-- paxoskv 0.3.0 to 0.4.0
--
-- The result is the same as a fresh install by paxoskv--0.4.0.sql; test/t/upgrade/extension_update.pl compares them.

\echo Use "ALTER EXTENSION paxoskv UPDATE" to load this file. \quit

-- ---------------------------------------------------------------- privileges

ALTER VIEW paxoskv.data SET (security_barrier);
ALTER VIEW paxoskv.configurations SET (security_barrier);
ALTER VIEW paxoskv.leases SET (security_barrier);

CREATE OR REPLACE VIEW paxoskv.tables AS
SELECT t.name, t.rows, t.changed AS revision,
	-- Not by to_regclass(), which needs USAGE on the schema.
	(SELECT pg_catalog.pg_total_relation_size(c.oid)
		FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid OPERATOR(pg_catalog.=) c.relnamespace
		WHERE n.nspname OPERATOR(pg_catalog.=) 'replicated' AND c.relname OPERATOR(pg_catalog.=) t.name::pg_catalog.name) AS bytes
FROM paxoskv.table_state AS t;

-- ---------------------------------------------------------------- recovery

CREATE FUNCTION @extschema@.paxos_recover(force boolean DEFAULT false, OUT node_id integer, OUT slot bigint, OUT given_up text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'paxos_recover'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION @extschema@.paxos_recover(boolean) IS
	'when all nodes have stopped: makes this node''s state the cluster''s, and returns what that gives up';
REVOKE ALL ON FUNCTION @extschema@.paxos_recover(boolean) FROM PUBLIC;

-- ---------------------------------------------------------------- replicated tables

ALTER TABLE paxoskv.definitions ADD COLUMN inputs bytea;
ALTER TABLE paxoskv.table_state ADD COLUMN added bytea;

-- Only apply reads and writes this: a row for each batch, until about 131,072 later row writes.
CREATE TABLE paxoskv.recent_writes (
	slot bigint NOT NULL,
	entries bytea NOT NULL
) WITH (
	vacuum_truncate = off
);
CREATE INDEX recent_writes_slot_idx ON paxoskv.recent_writes (slot);
ALTER TABLE paxoskv.recent_writes ALTER entries SET STORAGE EXTERNAL, REPLICA IDENTITY FULL;

-- paxoskv.definitions cannot be restored, because it must match the log.  pg_dump takes its rows as those of this table instead.
CREATE TABLE paxoskv.dumped_definitions (
	slot bigint PRIMARY KEY,
	sql text NOT NULL,
	inputs bytea
);
SELECT pg_catalog.pg_extension_config_dump('paxoskv.dumped_definitions',
	'WHERE NOT EXISTS (SELECT FROM paxoskv.definitions) UNION ALL SELECT slot, sql, inputs FROM paxoskv.definitions');

CREATE FUNCTION @extschema@.paxos_dump_tables()
RETURNS SETOF text
AS 'MODULE_PATHNAME', 'paxos_dump_tables'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION paxoskv.restore_ddl(sql text, clock timestamptz)
RETURNS bigint
AS 'MODULE_PATHNAME', 'paxoskv_restore_ddl'
LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON COLUMN paxoskv.definitions.inputs IS 'the clock and the column values of the node where the statement was issued';
COMMENT ON COLUMN paxoskv.table_state.added IS 'the values that its last columns were added with, which its hash leaves out';
COMMENT ON TABLE paxoskv.recent_writes IS 'the replicated rows that were updated or deleted last, for conflict detection';
COMMENT ON COLUMN paxoskv.recent_writes.slot IS 'slot of the newest entry';
COMMENT ON COLUMN paxoskv.recent_writes.entries IS 'slot and hash of each replaced row';
COMMENT ON TABLE paxoskv.dumped_definitions IS 'after a restore by pg_dump: the DDL history of the cluster that was dumped';
COMMENT ON COLUMN paxoskv.dumped_definitions.slot IS 'as in paxoskv.definitions';
COMMENT ON COLUMN paxoskv.dumped_definitions.sql IS 'as in paxoskv.definitions';
COMMENT ON COLUMN paxoskv.dumped_definitions.inputs IS 'as in paxoskv.definitions';
COMMENT ON FUNCTION @extschema@.paxos_dump_tables() IS 'returns a psql script that restores all replicated tables';
COMMENT ON FUNCTION paxoskv.restore_ddl(text, timestamptz) IS 'paxos_define() as of an earlier time, for the scripts of paxos_dump_tables()';

REVOKE ALL ON paxoskv.recent_writes, paxoskv.dumped_definitions FROM PUBLIC;
REVOKE ALL ON FUNCTION @extschema@.paxos_dump_tables(), paxoskv.restore_ddl(text, timestamptz) FROM PUBLIC;

-- Roles that could run pg_dump before need to read the DDL history now.
DO $$
DECLARE
	grantee text;
BEGIN
	FOR grantee IN
		SELECT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::pg_catalog.regrole::text END
		FROM pg_catalog.pg_class AS c, pg_catalog.aclexplode(c.relacl) AS a
		WHERE c.oid = 'paxoskv.kv'::pg_catalog.regclass AND a.privilege_type = 'SELECT' AND a.grantee <> c.relowner
	LOOP
		EXECUTE 'GRANT SELECT ON paxoskv.definitions, paxoskv.dumped_definitions TO ' || grantee;
	END LOOP;
END
$$;
