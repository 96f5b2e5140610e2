# An adopted database brings its types and its objects without a schema to all nodes, and ordinary writes never count as missed (M30).

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, replicate => 0);
$cluster->query(1, <<'SQL');
CREATE ROLE app LOGIN; CREATE ROLE mapped; CREATE ROLE admin SUPERUSER; CREATE ROLE tuner; GRANT ALL ON SCHEMA public TO app;
GRANT SET ON PARAMETER log_min_messages TO app, tuner;
CREATE SCHEMA audit CREATE TABLE ddl (tag text);
CREATE EXTENSION postgres_fdw;
CREATE TYPE mood AS ENUM ('sad', 'glad'); ALTER TYPE mood ADD VALUE 'calm' BEFORE 'glad';
CREATE DOMAIN moods AS mood[] DEFAULT '{sad}'; CREATE TYPE span AS RANGE (subtype = mood);
CREATE TABLE h (m mood, k int, n int, l moods, s span, PRIMARY KEY (m, k)) PARTITION BY HASH (m);
CREATE TABLE h0 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 0); CREATE TABLE h1 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO h SELECT unnest(enum_range(NULL::mood)), 0;
CREATE CAST (varchar AS uuid) WITH INOUT AS IMPLICIT; CREATE CAST (text AS mood) WITH INOUT; COMMENT ON CAST (varchar AS uuid) IS 'for JDBC';
SET ROLE admin;
CREATE SERVER remote FOREIGN DATA WRAPPER postgres_fdw; GRANT USAGE ON FOREIGN SERVER remote TO app; GRANT USAGE ON FOREIGN DATA WRAPPER postgres_fdw TO app;
CREATE USER MAPPING FOR mapped SERVER remote OPTIONS (password 'secret'); CREATE USER MAPPING FOR PUBLIC SERVER remote;
CREATE FOREIGN TABLE far (a int) SERVER remote;
CREATE FUNCTION audit.on_ddl() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN INSERT INTO audit.ddl VALUES (tg_tag); END';
CREATE EVENT TRIGGER on_ddl ON ddl_command_end EXECUTE FUNCTION audit.on_ddl(); ALTER EVENT TRIGGER on_ddl ENABLE ALWAYS;
CREATE EVENT TRIGGER before_ddl ON ddl_command_start EXECUTE FUNCTION audit.on_ddl();
SQL
my $adoption = $cluster->patient_client(1);
$adoption->ask($_) for 'BEGIN', "SELECT paxos_replicate('{public, audit}'::name[], '')";
$cluster->comes_to_show(1, "SELECT count(*) FROM pg_roles WHERE rolname ~ '^paxoskv_relay'", 1, 'a slow adoption does not hold up the relay role');
is($adoption->ask('COMMIT')->{state}, '00000', '... and commits');
$cluster->wait_for('the copy', sub { $cluster->answer(2, 'TABLE h')->{ok} });
# A node that has only just loaded a snapshot may not be able to answer yet, so that its verdict is NULL.
is($cluster->agreeing(1), 2, 'the copy is right');
is($cluster->disagreements, '', 'adoption raises no alarm');

is($cluster->try_as_app($_)->{err} =~ s/.*NOTICE.*\n?//gr, '', $_) for split /\n/, <<'SQL';
CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw; CREATE USER MAPPING FOR USER SERVER own; ALTER USER MAPPING FOR USER SERVER own OPTIONS (user 'a')
ALTER SERVER own OPTIONS (dbname 'a'); ALTER SERVER own RENAME TO other; DROP USER MAPPING FOR USER SERVER other; DROP SERVER other
CREATE TABLE p (k int PRIMARY KEY, n int) PARTITION BY RANGE (k); CREATE TABLE p0 PARTITION OF p FOR VALUES FROM (0) TO (1000); CREATE TABLE p1 PARTITION OF p DEFAULT
CREATE INDEX CONCURRENTLY i ON p0 (n); REINDEX TABLE CONCURRENTLY p0
CREATE TEMP TABLE scratch (a mood); CREATE TYPE pg_temp.e AS ENUM ('a'); CREATE CAST (pg_temp.e AS int) WITH INOUT; DROP TABLE scratch
CREATE TEMP TABLE pg_class (); CREATE VIEW hidden AS SELECT 'pg_catalog.pg_class'::regclass, 'pg_catalog.pg_class'::regtype
CREATE TEMP TABLE line (); CREATE TABLE types AS SELECT 'pg_catalog.line'::regtype; DELETE FROM types
CREATE FUNCTION slow(k int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN IF set_config('test.calls', current_setting('test.calls', true) || '.', true) = 'loser..' THEN PERFORM pg_advisory_xact_lock_shared(1); END IF; RETURN k; END$$
CREATE TABLE raced (k int, n int); CREATE UNIQUE INDEX ON raced (slow(k)); CREATE TABLE loaded (a int)
CREATE MATERIALIZED VIEW m AS TABLE p; CREATE UNIQUE INDEX ON m (k)
BEGIN; INSERT INTO loaded VALUES (1); SAVEPOINT s; TRUNCATE loaded; ROLLBACK TO s; ALTER TABLE loaded ALTER a TYPE bigint; INSERT INTO loaded VALUES (2); COMMIT
SQL

my $script = PostgreSQL::Test::Utils::tempdir() . '/script';
append_to_file($script, <<'SQL');
SET log_min_messages = debug1;
SET track_counts = off;
DO 'BEGIN FOR i IN 1..5 LOOP INSERT INTO raced SELECT count(*), 0 FROM raced ON CONFLICT (slow(k)) DO UPDATE SET n = raced.n + 1; COMMIT; END LOOP; END';
BEGIN;
INSERT INTO p VALUES (:client_id, 0) ON CONFLICT DO NOTHING;
SAVEPOINT s;
MERGE INTO p USING (SELECT) AS s ON k = :client_id WHEN MATCHED THEN UPDATE SET k = k + 1000;
MERGE INTO p USING (SELECT) AS s ON k = :client_id + 1000 WHEN MATCHED THEN DELETE;
SAVEPOINT t;
INSERT INTO loaded VALUES (0);
ROLLBACK TO t;
COPY loaded FROM PROGRAM 'seq 3';
COMMIT;
REFRESH MATERIALIZED VIEW CONCURRENTLY m;
SQL
$cluster->node(1)->command_ok([ qw(pgbench -n -c 4 -t 5 -f), $script, $cluster->node(1)->connstr('postgres') ], 'concurrent writers');

# An upsert that loses a race deletes its speculative row.  It calls slow() first to look for a conflict, and then to insert the index
# entry, where the loser waits for the winner's advisory lock.
my ($winner, $loser) = map { $cluster->patient_client(1) } 1, 2;
my $upsert = 'INSERT INTO raced VALUES (-1, 0) ON CONFLICT (slow(k)) DO UPDATE SET n = raced.n + 1 RETURNING n';
$winner->ask('SELECT pg_advisory_lock(1)');
$loser->ask($_) for 'SET log_min_messages = debug1', 'SET track_counts = off', "SET test.calls = 'loser'";
$loser->send($upsert);
$cluster->comes_to_show(1, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 1 AND NOT granted", 1, 'an upsert has found no conflict');
$winner->ask($_) for $upsert, 'SELECT pg_advisory_unlock(1)';
is($loser->await->{value}, 1, '... but then loses the race, and updates the row');
is(join("\n", slurp_file($cluster->node(1)->logfile) =~ /is scanning table.*/g), '', 'no write counts as missed');

my $new = $cluster->join_node;
$cluster->wait_for('the copy', sub { $cluster->answer($new, 'TABLE h')->{ok} });
$cluster->query($new, "SELECT paxos_transfer_primary($new)");
is($cluster->try($new, $_)->{err}, '', $_) for split /\n/, <<'SQL';
ALTER TYPE mood ADD VALUE 'odd' BEFORE 'sad'; INSERT INTO h VALUES ('odd', 1)
CREATE EXTENSION tablefunc; ALTER TABLE audit.ddl ADD id serial; ALTER TABLE audit.ddl ADD at timestamptz DEFAULT now()
REASSIGN OWNED BY admin TO CURRENT_USER; DROP OWNED BY mapped, admin; DROP ROLE mapped, admin
ALTER EVENT TRIGGER on_ddl DISABLE; DROP CAST (varchar AS uuid); DROP EVENT TRIGGER before_ddl
SQL
is($cluster->disagreements, '', 'a new node can take over');
$cluster->is_same_everywhere('at the end');

done_testing();
