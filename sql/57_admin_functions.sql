-- Administrative functions must be granted by name.
\set SHOW_CONTEXT never
CREATE ROLE regress_app;
CREATE ROLE regress_everyday IN ROLE paxoskv_writer, paxoskv_locker, paxoskv_monitor;
\set functions 'SELECT p.* FROM pg_proc AS p JOIN pg_depend AS d ON (d.classid, d.objid, d.deptype) = (p.tableoid, p.oid, ''e'') JOIN pg_extension AS e ON e.oid = d.refobjid AND extname = ''paxoskv'''
\set differs 'has_function_privilege(''regress_app'', oid, ''EXECUTE'') <> has_function_privilege(''regress_everyday'', oid, ''EXECUTE'')'

-- Default privileges give exactly the functions of the everyday roles.
\set database :DBNAME
\c postgres
BEGIN;
SET LOCAL client_min_messages = error;
ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO regress_app WITH GRANT OPTION;
ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO paxoskv_admin, paxoskv_shard;
CREATE EXTENSION paxoskv;
SELECT proname FROM (:functions) AS f WHERE :differs ORDER BY 1;
SELECT string_agg(concat(r, ':', proname), ' ' ORDER BY r) AS granted FROM pg_proc, unnest('{paxoskv_admin,paxoskv_shard}'::name[]) AS r
	WHERE proname IN ('paxos_recover', 'paxos_trim', 'shard_call') AND has_function_privilege(r, oid, 'EXECUTE') \gset
\echo :granted
ROLLBACK;
\c :database

-- So does a grant on whole schemas, which treats other routines as usual.
CREATE FUNCTION paxos_mine(int, OUT text) LANGUAGE sql AS $$SELECT 'x'$$;
CREATE PROCEDURE my_procedure(int, OUT text) LANGUAGE sql AS $$SELECT 'x'$$;
REVOKE ALL ON ROUTINE paxos_mine, my_procedure FROM PUBLIC;
PREPARE others AS SELECT proname, has_function_privilege('regress_app', oid, 'EXECUTE') AS granted
	FROM pg_proc WHERE proname IN ('paxos_mine', 'my_procedure') ORDER BY 1;
GRANT USAGE ON SCHEMA paxoskv TO regress_app;
GRANT ALL ON ALL FUNCTIONS IN SCHEMA public, paxoskv TO regress_app;
EXECUTE others;
GRANT EXECUTE ON ALL ROUTINES IN SCHEMA public TO regress_app;
EXECUTE others;
SELECT proname FROM (:functions) AS f WHERE :differs ORDER BY 1;

-- The grantee can still run a REVOKE on the whole schema, as migrations do.
BEGIN;
SET LOCAL ROLE regress_app;
SET LOCAL client_min_messages = error;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM PUBLIC;
ROLLBACK;

-- A grant by name works beside it.
GRANT EXECUTE ON FUNCTION paxos_clear, paxos_stat_reset TO regress_app;
SET ROLE regress_app;
SELECT paxos_clear('none'), paxos_stat_reset();
RESET ROLE;
SELECT detail FROM paxos_status();

-- Earlier versions granted every function, and so do their dumps.
SELECT string_agg(oid::regprocedure::text, ', ') AS every_function FROM (:functions) AS f \gset
GRANT EXECUTE ON FUNCTION :every_function TO regress_app;
SELECT detail FROM paxos_status();

-- None of the administrative ones is usable.  EXPLAIN checks privileges, but calls nothing.
CREATE FUNCTION pg_temp.is_refused(function oid, types oid[]) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('EXPLAIN SELECT %s(%s)', function::regproc,
		(SELECT string_agg(format('(SELECT NULL::%s)', t::regtype), ', ') FROM unnest(types) AS t));
	RETURN false;
EXCEPTION WHEN insufficient_privilege THEN
	RETURN true;
END
$$;
SET ROLE regress_app;
WITH f AS MATERIALIZED (SELECT * FROM (:functions) AS f WHERE :differs AND prorettype <> 'internal'::regtype)
SELECT DISTINCT proname FROM f WHERE NOT pg_temp.is_refused(oid, proargtypes) ORDER BY 1;
SELECT count(*) FROM paxoskv.read_grants();
SELECT paxos_get('none');
SELECT paxos_clear('none');
RESET ROLE;

-- A privilege that comes from another role still counts.
GRANT paxoskv_admin TO regress_app;
SET ROLE regress_app;
SELECT count(*) FROM paxoskv.read_grants();
SELECT count(*) FROM paxos_recover();
RESET ROLE;

REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public, paxoskv FROM regress_app;
SELECT detail FROM paxos_status();

-- PUBLIC is treated like any role.
BEGIN;
GRANT EXECUTE ON FUNCTION :every_function TO PUBLIC;
SELECT detail FROM paxos_status();
SET ROLE regress_everyday;
SELECT count(*) FROM paxos_recover();
ROLLBACK;

DROP ROUTINE paxos_mine, my_procedure;
DROP OWNED BY regress_app;
DROP ROLE regress_app, regress_everyday;
