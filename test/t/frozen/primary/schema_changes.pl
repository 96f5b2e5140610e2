# DDL and rows of an ordinary role, in the combinations that migrations use, leave all nodes the same (M9 to M16).  At the end, a node
# that rebuilds everything from a snapshot is the same too.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

# Existing installations have PostgreSQL's default number of worker slots, and primary mode must keep working there.
my $cluster = PaxosKV::Primary->new(conf => "max_worker_processes = 8\n");
my ($secondary) = $cluster->secondaries;

sub replicates
{
	my ($name, $sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->as_app($sql);
	return $cluster->is_same_everywhere("after $name");
}

replicates('rows with all kinds of keys', <<'SQL');
CREATE TABLE keyed (id serial PRIMARY KEY, rank int UNIQUE DEFERRABLE, body text, at timestamptz DEFAULT clock_timestamp());
INSERT INTO keyed (rank, body) SELECT i, repeat(md5(i::text), i * 40) FROM generate_series(1, 20) AS i;
UPDATE keyed SET rank = 21 - rank;
UPDATE keyed SET id = id + 100 WHERE id > 15;
DELETE FROM keyed WHERE id = 3;
INSERT INTO keyed (id, rank) VALUES (1, 99) ON CONFLICT (id) DO UPDATE SET body = 'upserted';
CREATE TABLE keyless (a int, b json, c money, d xml, e float8);
INSERT INTO keyless SELECT i % 3, '{ "x" : 1 }', 1.5, '<a/>', 0.1 + 0.2::float8 FROM generate_series(1, 9) AS i;
DELETE FROM keyless WHERE ctid IN (SELECT ctid FROM keyless WHERE a = 0 LIMIT 2);
UPDATE keyless SET a = NULL WHERE ctid IN (SELECT ctid FROM keyless WHERE a = 1 LIMIT 2);
CREATE INDEX ON keyless (a);
UPDATE keyless SET e = 'NaN' WHERE ctid IN (SELECT ctid FROM keyless WHERE a IS NULL OR a = 2 LIMIT 4);
CREATE TABLE "odd ""name""" ("a b" int GENERATED ALWAYS AS IDENTITY, twice int GENERATED ALWAYS AS ("a b" * 2) STORED);
INSERT INTO "odd ""name""" DEFAULT VALUES;
SQL

replicates('DDL and rows in one transaction, with savepoints', <<'SQL');
BEGIN;
CREATE TABLE migrated (id int PRIMARY KEY, name text);
INSERT INTO migrated VALUES (1, 'kept'), (2, 'changed');
SAVEPOINT a;
ALTER TABLE migrated ADD COLUMN lost int;
INSERT INTO migrated VALUES (3, 'rolled back');
ROLLBACK TO a;
UPDATE migrated SET name = 'twice' WHERE id = 2;
ALTER TABLE migrated RENAME TO renamed;
SAVEPOINT b;
TRUNCATE renamed;
ROLLBACK TO b;
DELETE FROM renamed WHERE id = 1;
INSERT INTO renamed VALUES (1, 'again');
ALTER TABLE renamed DROP COLUMN name, ADD COLUMN name text DEFAULT 'new';
COMMIT;
DO $$ BEGIN
	FOR i IN 1..3 LOOP
		BEGIN
			EXECUTE format('CREATE TABLE looped_%s AS SELECT random() AS r', i);
			PERFORM 1 / (i - 2);
		EXCEPTION WHEN division_by_zero THEN NULL;
		END;
	END LOOP;
END $$;
SQL

replicates('statements that compute values', <<'SQL');
SET timezone = 'Asia/Tokyo';
SET datestyle = 'SQL, DMY';
ALTER TABLE keyed ADD COLUMN added timestamptz DEFAULT now(), ADD COLUMN pid int DEFAULT pg_backend_pid();
ALTER TABLE keyed ADD COLUMN token uuid DEFAULT gen_random_uuid();
ALTER TABLE keyed ADD COLUMN frozen timestamptz DEFAULT 'now', ADD COLUMN day date DEFAULT '01/02/2020';
ALTER TABLE renamed ADD COLUMN n bigserial;
CREATE FUNCTION pg_temp.convert(bigint) RETURNS numeric RETURN $1 / 2.0;
ALTER TABLE renamed ALTER n TYPE numeric USING pg_temp.convert(n);
CREATE TABLE child (id int REFERENCES keyed);
INSERT INTO child VALUES (1);
ALTER TABLE keyed ALTER id TYPE bigint, ALTER rank TYPE float8 USING rank + random() / 2;
ALTER TABLE keyed ADD CHECK (pid = pg_backend_pid() OR pid IS NULL) NOT VALID;
ALTER TABLE child ADD CHECK (id > 0 AND inet_server_port() IS NULL AND current_setting('application_name') IS NOT NULL);
CREATE MATERIALIZED VIEW sampled AS SELECT id, random() FROM keyed;
CREATE UNIQUE INDEX ON sampled (id);
REFRESH MATERIALIZED VIEW CONCURRENTLY sampled;
CREATE MATERIALIZED VIEW unfilled AS SELECT 1 WITH NO DATA;
CREATE TEMP TABLE scratch AS SELECT random() AS r;
SELECT r INTO copied FROM scratch;
SQL

replicates('partitions, types, functions and extensions', <<'SQL');
CREATE TYPE mood AS ENUM ('sad');
ALTER TYPE mood ADD VALUE 'happy';
CREATE TABLE events (day date, mood mood) PARTITION BY RANGE (day);
CREATE TABLE events_old PARTITION OF events FOR VALUES FROM (MINVALUE) TO (current_date - (pg_backend_pid() % 100));
CREATE TABLE events_rest (mood mood, day date);
ALTER TABLE events ATTACH PARTITION events_rest DEFAULT;
INSERT INTO events VALUES ('2000-01-01', 'happy'), (current_date + 1, 'sad');
UPDATE events SET day = current_date + 5 WHERE mood = 'happy';
ALTER TYPE mood RENAME VALUE 'sad' TO 'blue';
ALTER TABLE events ADD COLUMN pid int DEFAULT pg_backend_pid();
CREATE FUNCTION inner_f(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + 1';
CREATE FUNCTION outer_f(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.inner_f($1); END';
CREATE INDEX CONCURRENTLY ON renamed (outer_f(id));
INSERT INTO renamed (id) VALUES (7);
DROP INDEX CONCURRENTLY keyless_a_idx;
CREATE EXTENSION citext;
CREATE EXTENSION pg_trgm;
SELECT similarity('a', 'b');
CREATE FUNCTION fuzzy() RETURNS int SET pg_trgm.similarity_threshold = 0.5 RETURN 1;
CREATE SCHEMA "Other" CREATE TABLE users (email public.citext PRIMARY KEY) CREATE VIEW v AS SELECT * FROM users;
INSERT INTO "Other".users VALUES ('A@example.com');
ALTER SCHEMA "Other" RENAME TO other;
UPDATE other.users SET email = lower(email);
COMMENT ON COLUMN other.users.email IS 'it''s unique';
GRANT SELECT ON ALL TABLES IN SCHEMA other TO PUBLIC;
ALTER DEFAULT PRIVILEGES IN SCHEMA other GRANT SELECT ON TABLES TO PUBLIC;
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO keyless (e) VALUES (random()); RETURN NULL; END';
CREATE TRIGGER audited AFTER INSERT ON renamed FOR EACH ROW EXECUTE FUNCTION audit();
INSERT INTO renamed (id) VALUES (8);
CREATE SCHEMA doomed CREATE TABLE t (a int);
DROP SCHEMA doomed CASCADE;
SQL

replicates('functions with settings', <<'SQL');
SET work_mem = '5MB';
CREATE FUNCTION tuned() RETURNS int SET work_mem FROM CURRENT SET search_path FROM CURRENT RETURN 1;
CREATE FUNCTION as_app() RETURNS int SET role = app RETURN 1;
ALTER FUNCTION as_app RESET role STABLE;
ALTER FUNCTION tuned SET role = app RESET search_path;
SQL

replicates('sequences, TRUNCATE and unlogged tables', <<'SQL');
CREATE SEQUENCE counter CACHE 10;
SELECT nextval('counter');
CREATE SEQUENCE down INCREMENT -1;
SELECT nextval('down'), nextval('down');
CREATE SEQUENCE moved;
SELECT setval('moved', 500);
ALTER SEQUENCE moved MINVALUE 100 START 100;
SELECT setval('moved', 200);
TRUNCATE "odd ""name""" RESTART IDENTITY;
BEGIN; SELECT nextval('moved'); ROLLBACK;
CREATE UNLOGGED TABLE cache (a int);
INSERT INTO cache VALUES (1);
CREATE UNLOGGED TABLE promoted (a int);
INSERT INTO promoted VALUES (1);
ALTER TABLE promoted SET LOGGED;
CLUSTER renamed USING migrated_pkey;
ALTER TABLE renamed SET WITHOUT CLUSTER;
SQL

replicates('a transaction of many parts, of which a savepoint takes some back', <<'SQL');
BEGIN;
CREATE TABLE big (id int, body text);
INSERT INTO big SELECT i, md5(i::text) FROM generate_series(1, 60000) AS i;
SAVEPOINT a;
UPDATE big SET body = 'rolled back';
ROLLBACK TO a;
DELETE FROM big WHERE id % 100 <> 0;
INSERT INTO big SELECT 0, string_agg(md5(i::text), '') FROM generate_series(1, 100000) AS i;
COMMIT;
SQL
is($cluster->query($_, 'SELECT count(*) FROM paxoskv.replay_queue'), 0, "the queue of node $_ is empty") for $cluster->ids;

$cluster->query($cluster->primary, <<'SQL');
ALTER TABLE keyless DISABLE TRIGGER ALL;
INSERT INTO keyless (a) VALUES (41);
SET session_replication_role = replica;
INSERT INTO keyless (a) VALUES (42);
SQL
is($cluster->query($secondary, 'SELECT count(*) FROM keyless WHERE a > 40'), 2, 'a superuser cannot disable the capture');

# ---------------------------------------------------------------- what is refused

$cluster->query($cluster->primary, <<'SQL');
SET paxoskv.new_objects = local;
CREATE SCHEMA mine AUTHORIZATION app;
CREATE ROLE only_here;
SQL
$cluster->as_app('CREATE TABLE mine.t (id int PRIMARY KEY); CREATE VIEW mine.v AS SELECT id FROM renamed');
my @refused = (
	[ 'CREATE TEMP TABLE t (a int); CREATE TABLE r (LIKE t)', qr/replicated and local/ ],
	[ 'CREATE TEMP TABLE renamed (a int); DROP TABLE renamed, keyless', qr/replicated and local/ ],
	[ 'CREATE FUNCTION r(mine.t.id%TYPE) RETURNS int RETURN 1', qr/replicated and local/ ],
	[ 'CREATE SCHEMA r CREATE TABLE t (LIKE mine.t)', qr/replicated and local/ ],
	[ 'CREATE TABLE r (a int REFERENCES mine.t)', qr/depends on .*mine\.t/ ],
	[ "CREATE TABLE r (a regclass DEFAULT 'mine.t')", qr/depends on table mine\.t/ ],
	[ 'CREATE VIEW r AS TABLE mine.t', qr/depends on .*mine\.t/ ],
	[ 'ALTER TABLE mine.t SET SCHEMA public', qr/replicated and local/ ],
	[ 'ALTER FUNCTION inner_f SET SCHEMA mine', qr/replicated and local/ ],
	[ 'CREATE TABLE mine.p PARTITION OF events FOR VALUES FROM (\'3000-01-01\') TO (MAXVALUE)', qr/replicated and local/ ],
	[ 'GRANT SELECT ON renamed TO only_here', qr/"only_here" is not replicated/ ],
	[ 'EXPLAIN ANALYZE CREATE TABLE r AS SELECT 1', qr/EXPLAIN ANALYZE/ ],
	[ 'SELECT lo_create(0)', qr/large object/ ],
	[ 'ALTER TABLE events DETACH PARTITION events_old CONCURRENTLY', qr/concurrently/ ],
	[ "BEGIN; CREATE TABLE r (a regclass); INSERT INTO r VALUES ('mine.t'); COMMIT", qr/refer to a local object/ ],
	[ 'CREATE TABLE r AS SELECT ev_action FROM pg_rewrite LIMIT 1', qr/pg_node_tree/ ],
	[ "BEGIN; DELETE FROM renamed; PREPARE TRANSACTION 'x'", qr/cannot prepare/ ],);
for my $case (@refused)
{
	my $answer = $cluster->try_as_app($case->[0]);
	like("$answer->{state} $answer->{err}", qr/^0A000 .*$case->[1]/s, "refused: $case->[0]");
}
$cluster->try_as_app('CREATE UNIQUE INDEX CONCURRENTLY unfinished ON big ((id * 0))');
like($cluster->try_as_app('REINDEX TABLE big')->{err}, qr/invalid index "unfinished"/, 'an invalid index cannot be made valid');
$cluster->as_app('DROP INDEX unfinished; CREATE TABLE rebuilt AS SELECT 0 AS a');
$cluster->try_as_app('CREATE INDEX CONCURRENTLY unfinished ON rebuilt ((1 / a))');
$cluster->as_app('DELETE FROM rebuilt');
like($cluster->try_as_app($_)->{err}, qr/invalid index "unfinished"/, "nor by $_")
  for 'VACUUM FULL rebuilt', 'ALTER TABLE rebuilt ALTER a TYPE bigint';
is($cluster->as_app("$_; SELECT indisvalid FROM pg_index WHERE indrelid = 'rebuilt'::regclass"), 'f', "it stays invalid after $_")
  for 'REINDEX TABLE CONCURRENTLY rebuilt', 'TRUNCATE rebuilt', 'ALTER TABLE rebuilt ADD b serial';
$cluster->as_app('DROP INDEX unfinished');
$cluster->try_as_app('CREATE INDEX CONCURRENTLY unfinished ON events_rest ((1 / (pid - pid)))');
like($cluster->try_as_app($_)->{err}, qr/invalid index "unfinished"/, "it cannot become a partition: $_")
  for 'CREATE INDEX ON events ((1 / (pid - pid)))',
  'BEGIN; CREATE INDEX whole ON ONLY events ((1 / (pid - pid))); ALTER INDEX whole ATTACH PARTITION unfinished';
$cluster->as_app('DROP INDEX unfinished');

# Replay does not search a schema in which everyone can create functions.  From PostgreSQL 17 on, CREATE INDEX does not
# either: it fails by itself if it has to inline or call such a function.
$cluster->as_app(<<'SQL');
CREATE SCHEMA open;
GRANT CREATE ON SCHEMA open TO PUBLIC;
CREATE FUNCTION open.helper(int) RETURNS int IMMUTABLE RETURN $1;
SET search_path = public, open;
CREATE FUNCTION unqualified(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN helper($1); END';
CREATE INDEX ON rebuilt (unqualified(a));
CREATE OR REPLACE FUNCTION unqualified(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT helper($1)';
SQL
for my $sql ('INSERT INTO rebuilt VALUES (1)', 'CREATE INDEX ON renamed (id) WHERE unqualified(id) > 0')
{
	my $hint = $sql =~ /^CREATE/ && $cluster->node(1)->pg_version >= 17 ? '' : 'Qualify the names';
	like($cluster->try_as_app("SET search_path = public, open; $sql")->{err},
		qr/helper\(integer\) does not exist.*$hint/s, "an index function that needs the writer's search_path: $sql");
}
$cluster->as_app('ALTER FUNCTION unqualified SET search_path = open; INSERT INTO rebuilt VALUES (1)');
for my $action ('ANALYZE public.keyless', 'INSERT INTO public.keyless DEFAULT VALUES', 'SELECT FROM public.renamed FOR SHARE')
{
	$cluster->as_app(<<SQL);
CREATE FUNCTION act() RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE ''$action''; END';
CREATE FUNCTION acts(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT \$1 FROM public.act()';
CREATE TABLE acted (a int);
SQL
	for my $sql ('CREATE INDEX ON acted (acts(a)); INSERT INTO acted VALUES (1)', 'INSERT INTO acted VALUES (1); CREATE INDEX ON acted (acts(a))')
	{
		like($cluster->try_as_app("BEGIN; $sql; COMMIT")->{err}, qr/function that other nodes have to call|read-only transaction/,
			"an index function that runs $action: $sql");
	}
	$cluster->as_app('DROP TABLE acted; DROP FUNCTION acts, act');
}
ok($cluster->try($cluster->primary, 'GRANT USAGE ON SCHEMA pg_toast TO app')->{ok}, 'privileges on TOAST tables are local');
$cluster->as_app(<<'SQL');
CREATE FUNCTION writes() RETURNS boolean LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.keyless DEFAULT VALUES; RETURN true; END';
CREATE DOMAIN noisy AS int CHECK (writes());
CREATE TABLE with_domain (a noisy[]);
SQL
is($cluster->try_as_app("INSERT INTO with_domain VALUES ('{1}')")->{state}, '25006', 'no rows are written while a COMMIT reads its rows');
$cluster->as_app("CREATE OR REPLACE FUNCTION writes() RETURNS boolean LANGUAGE plpgsql AS 'BEGIN NOTIFY noise; RETURN true; END'");
is($cluster->try_as_app("INSERT INTO with_domain VALUES ('{1}')")->{state}, '25006', '... and no utility statement runs, which would stop replay');
like($cluster->try($cluster->primary, 'CREATE DATABASE second')->{err}, qr/cannot replicate a new database/, 'a database is refused');

for my $sql (
	'INSERT INTO renamed (id) VALUES (9)', 'SELECT * FROM renamed FOR UPDATE',
	'TRUNCATE keyless', 'BEGIN; LOCK renamed',
	"SELECT nextval('counter')", "SELECT setval('moved', 100)",
	'CREATE TABLE r ()', 'CREATE FUNCTION r() RETURNS int RETURN 1',
	'CREATE SCHEMA r', 'DROP FUNCTION outer_f CASCADE',
	'CREATE TEMP VIEW r AS TABLE renamed')
{
	is($cluster->try($secondary, "SET SESSION AUTHORIZATION app; $sql")->{state}, '25006', "on a secondary: $sql");
}
$cluster->as_app("SELECT setval('counter', 1000); DROP SCHEMA mine CASCADE");
is($cluster->query($secondary, 'CREATE TEMP TABLE t AS SELECT id FROM renamed; SELECT count(*) FROM t'),
	4, 'temporary tables work on a secondary');
$cluster->is_same_everywhere('after the refusals');

# ---------------------------------------------------------------- snapshots

$cluster->as_app('CREATE SCHEMA former CREATE TABLE t (a int); INSERT INTO former.t VALUES (1)');
$cluster->query($cluster->primary, "SELECT paxos_stop_replicating('former')");
$cluster->query($secondary, 'SELECT paxos_sync(); INSERT INTO former.t VALUES (2)');
$cluster->query($secondary, 'SELECT paxos_resync()');
is($cluster->query($secondary, 'SELECT sum(a) FROM former.t'), 3, 'a snapshot leaves a schema alone that is no longer replicated');
$cluster->is_same_everywhere('after a resync');
$cluster->query($cluster->primary, 'SELECT paxos_add_node(4, ' . PaxosKV::Cluster::quote($cluster->new_server(4)) . ')');
$cluster->is_same_everywhere('with a new node');
$cluster->query($cluster->primary, 'SELECT paxos_transfer_primary(4)');
replicates('writes on the new node', 'INSERT INTO renamed (id) VALUES (10); UPDATE other.users SET email = email || 1');
is($cluster->as_app('SELECT count(*) FROM cache'), 0, 'a new primary has empty unlogged tables');

done_testing();
