# Snapshots and backups carry the current schema (M8), including what pg_dump alone would lose or could not restore.
use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my ($share) = run_command([ 'pg_config', '--sharedir' ]);
my $config = "SELECT pg_extension_config_dump('options', '')";
my %scripts = (
	1 => "CREATE TABLE options (name text PRIMARY KEY, note text); $config",
	'1--2' => 'ALTER TABLE options ADD level int',
	2 => "CREATE TABLE options (name text PRIMARY KEY, level int, note text); $config");
PaxosKV::Primary::install_package($share, 'copy_sample', 2, %scripts);

my $cluster = PaxosKV::Primary->new(nodes => 1, grows => 1);
$cluster->as_app(<<'SQL');
CREATE EXTENSION citext VERSION '1.4';
CREATE EXTENSION unaccent;

CREATE TABLE tickets (id int PRIMARY KEY, status int);
CREATE TABLE statuses AS SELECT 1 AS id, 'open' AS name, '{tickets,NULL}'::regclass[] AS used_by;
CREATE FUNCTION status_id(text) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT id FROM public.statuses WHERE name = $1';
CREATE INDEX ON tickets (id) WHERE status = status_id('open');
INSERT INTO tickets SELECT i, i % 10 FROM generate_series(1, 100) AS i;
CREATE MATERIALIZED VIEW needs_the_key AS SELECT id, status FROM tickets GROUP BY id;
CREATE UNIQUE INDEX ON needs_the_key (id);
CREATE TABLE names_an_index AS SELECT 'tickets_pkey'::regclass;
CREATE TABLE names_indexes AS SELECT ARRAY[n] FROM names_an_index AS n;

CREATE TABLE emails AS SELECT 'A'::citext AS email;
CREATE VIEW ignores_case AS SELECT count(*) FROM emails JOIN (SELECT 'a'::citext AS email) AS other USING (email);
CREATE VIEW compares_rows AS SELECT (1, 'a'::citext) IN (SELECT 1, email FROM emails) AS found;
CREATE VIEW orders_rows AS SELECT (1, email) >= (1, 'a') AS last, (email, 1) >= ('a', 1) AS first FROM emails;
CREATE VIEW orders_queries AS SELECT (1, email) >= (SELECT 1, 'a'::citext) AS last, (email, 1) <> ALL (SELECT 'a'::citext, 1) AS first,
	') OPERATOR(public.>) ROW(' AS literal FROM emails;
CREATE VIEW other_queries AS SELECT (email, 1) IN (VALUES ('a'::citext, 1)) AS listed,
	(1, email) >= (WITH w AS (SELECT 1, 'a'::citext) TABLE w) AS named FROM emails;
CREATE FUNCTION orders_argument(email citext) RETURNS bool RETURN (1, email) >= (SELECT 1, 'a'::citext);
CREATE SCHEMA operators;
CREATE FUNCTION operators.same(text, text) RETURNS bool IMMUTABLE RETURN lower($1) = lower($2);
CREATE OPERATOR operators.= (leftarg = text, rightarg = text, function = operators.same);
CREATE VIEW compares_scalars AS SELECT concat(email, '') OPERATOR(operators.=) (SELECT 'a'::text) AS same FROM emails;
CREATE VIEW keeps_its_operator AS SELECT nullif('{1,1}'::int[] @> '{NULL}'::int[], true);
CREATE VIEW needs_both AS SELECT '{1}'::int[] @> '{NULL}'::int[] AS contains, nullif(email, 'a') || ' @> ' AS rest FROM emails;
CREATE EXTENSION intarray;
CREATE TABLE version ();
SET search_path = '';
CREATE VIEW public.respects_case AS SELECT count(*) FROM public.emails JOIN (SELECT 'a'::public.citext AS email) AS other USING (email);
CREATE TYPE public.pair AS (a int, b int);
CREATE VIEW public.has_scalar_query AS SELECT count(*) FROM public.emails JOIN (SELECT 'a'::public.citext AS email) AS other USING (email)
	WHERE emails.email OPERATOR(public.>=) (SELECT 'a'::public.citext) AND ROW(1, 2) <> '(1,3)'::public.pair;
CREATE SCHEMA trees CREATE TABLE options ();
CREATE EXTENSION ltree SCHEMA trees;
SET search_path = public, trees;
CREATE VIEW needs_equality AS SELECT 'a'::ltree IS DISTINCT FROM 'b' AS differs;
CREATE SCHEMA books;
CREATE EXTENSION seg SCHEMA books;
CREATE VIEW keeps_its_function AS SELECT nullif(format('%s', 'a'::text), '') WHERE '1'::books.seg OPERATOR(books.=) '1';
CREATE FUNCTION books.format(text, text) RETURNS text RETURN 'overloaded';
RESET search_path;

CREATE TABLE checked (a int, b varchar(9) CHECK (b IN ('x', 'y')), CHECK (a BETWEEN 1 AND 9 AND a <> 5), CHECK (a NOT BETWEEN 1 AND 2 OR b = ''));
CREATE DOMAIN tag AS text;
CREATE TABLE posts AS SELECT '{News}'::tag[];
ALTER DOMAIN tag ADD CHECK (VALUE = lower(VALUE)) NOT VALID;

CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN unaccent($1); END';
CREATE TABLE countries (name text);
CREATE INDEX ON countries (plain(name));
INSERT INTO countries VALUES ('Perú');

CREATE TABLE parent (a text, twice int GENERATED ALWAYS AS (2 * (length(a) BETWEEN 1 AND 5 AND a <> '')::int) STORED);
ALTER TABLE parent ALTER a SET STORAGE MAIN;
CREATE TABLE "it's a ""child""" (own int GENERATED ALWAYS AS IDENTITY, half int GENERATED ALWAYS AS (own / 2) STORED) INHERITS (parent);
ALTER TABLE parent ADD late text COLLATE "C";
INSERT INTO "it's a ""child""" (a, late) VALUES ('a', 'late');

CREATE TABLE required (a int);
CREATE TABLE nullable () INHERITS (required);
DO $$ BEGIN IF current_setting('server_version_num')::int < 180000 THEN ALTER TABLE ONLY required ALTER a SET NOT NULL; END IF; END $$;

CREATE DOMAIN only_for_app AS text CHECK (1 / (current_user = 'app')::int = 1);
CREATE VIEW evaluates_a_domain AS SELECT '{a}'::only_for_app[];

CREATE FUNCTION changed(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
CREATE TABLE outdated (a int, b int GENERATED ALWAYS AS (changed(a)) STORED);
CREATE UNIQUE INDEX ON outdated (changed(a));
INSERT INTO outdated VALUES (1), (2);
CREATE OR REPLACE FUNCTION changed(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 0; END';

CREATE TABLE whole (old int UNIQUE REFERENCES tickets) PARTITION BY LIST (old);
CREATE TABLE attached (old int CONSTRAINT own_name REFERENCES tickets);
ALTER TABLE whole ATTACH PARTITION attached FOR VALUES IN (1);
ALTER TABLE whole RENAME old TO new;

CREATE FUNCTION looks_like_a_dump(a int, OUT b text, VARIADIC c text[]) SET role = app LANGUAGE sql AS E'SELECT $$;\n\n--\n\\unrestrict x\n$$';
CREATE PROCEDURE atomic() BEGIN ATOMIC SELECT 1; SELECT 2; END;
SQL
$cluster->query(1, <<'SQL');
CREATE ROLE reports;
COMMENT ON ROLE reports IS 'monthly';
GRANT ALL ON SCHEMA public TO reports;
REVOKE EXECUTE ON FUNCTION unaccent(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION unaccent(text), pg_ls_waldir() TO app;
CREATE EXTENSION postgres_fdw;
CREATE EXTENSION copy_sample VERSION '1';
ALTER EXTENSION copy_sample UPDATE;
INSERT INTO options VALUES ('size', 'a note', 3);
CREATE TABLE added AS SELECT 7 AS seven;
ALTER EXTENSION copy_sample ADD TABLE added;
ALTER TABLE added ADD id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY REFERENCES tickets, ALTER seven SET DEFAULT 7, ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_policy ON added USING (seven = 7);
CREATE INDEX own_index ON options (level);
CREATE TRIGGER own_trigger BEFORE UPDATE ON options FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
ALTER TABLE options DISABLE TRIGGER own_trigger;
CREATE FUNCTION revoked(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
CREATE INDEX ON statuses (revoked(id));
CREATE SCHEMA caseless;
CREATE OPERATOR caseless.= (leftarg = text, rightarg = text, function = operators.same);
CREATE FUNCTION caseless.compare(text, text) RETURNS int IMMUTABLE RETURN bttextcmp(lower($1), lower($2));
CREATE OPERATOR CLASS caseless.ops FOR TYPE text USING btree AS OPERATOR 3 caseless.=, FUNCTION 1 caseless.compare(text, text);
CREATE VIEW own_row_operator AS SELECT (email::text, 'B'::text) OPERATOR(caseless.=) (SELECT 'a'::text, 'b'::text) AS same FROM emails;
REVOKE EXECUTE ON FUNCTION revoked FROM PUBLIC;
SET paxoskv.new_objects = local;
CREATE ROLE local_role;
GRANT EXECUTE ON FUNCTION pg_ls_waldir() TO local_role;
CREATE SCHEMA mine CREATE TABLE secret (a serial PRIMARY KEY) GRANT SELECT ON secret TO app;
CREATE TYPE mine.shell;
ALTER TABLE mine.secret ENABLE ROW LEVEL SECURITY;
COMMENT ON TABLE mine.secret IS 'local';
SQL

my %expected = (
	q{SET enable_seqscan = off; SELECT count(*) FROM tickets WHERE status = status_id('open')} => 10,
	q{SET enable_seqscan = off; SELECT count(*) FROM countries WHERE plain(name) = 'Peru'} => 1,
	'SELECT count(*) FROM needs_the_key' => 100,
	'SELECT * FROM ignores_case, respects_case, compares_rows' => '1|0|t',
	'TABLE compares_scalars' => 't',
	"SELECT *, orders_argument('A') FROM other_queries" => 't|t|t',
	'TABLE own_row_operator' => 't',
	'TABLE has_scalar_query' => 0,
	'SELECT * FROM orders_rows, orders_queries' => 't|t|t|f|) OPERATOR(public.>) ROW(',
	q{SELECT attnotnull FROM pg_attribute WHERE attrelid = 'nullable'::regclass AND attnum = 1} => 'f',
	q{SELECT to_regclass('own_index'), tgenabled, polname FROM pg_trigger, pg_policy
		WHERE tgname = 'own_trigger' AND polrelid = 'added'::regclass} => 'own_index|D|own_policy',
	q{SELECT is_called, relrowsecurity, (SELECT count(*) FROM pg_constraint WHERE conrelid = c.oid AND contype <> 'n'),
		(SELECT count(*) FROM pg_attrdef WHERE adrelid = c.oid) FROM added_id_seq, pg_class AS c WHERE relname = 'added'} => 't|t|2|1',
	q{TABLE "it's a ""child"""} => 'a|2|1|0|late',
	q{SELECT has_function_privilege('reports', 'unaccent(text)', 'EXECUTE'), has_function_privilege('app', 'pg_ls_waldir()', 'EXECUTE')} => 'f|t',
	'SELECT name, note, level, seven FROM options, added' => 'size|a note|3|7',
	q{SELECT to_regnamespace('mine'), to_regrole('local_role'), shobj_description('reports'::regrole, 'pg_authid')} => '||monthly');

sub has_everything
{
	my ($of, $id, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply({ map { $_ => $of->query($id, $_) } keys %expected }, \%expected, $name);
}

# pg_dump lists the columns of the extension's table in each node's own order.
sub is_same
{
	my ($of, $id, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @dumps = map { s/^COPY public\.options .*?^\\\.$//msr } $of->contents($id), $cluster->contents(1);
	return is(PaxosKV::Primary::first_difference(@dumps), '', $name);
}

# ---------------------------------------------------------------- a new node, and a restore

# A node runs pg_dump without logging in.
my $hba = $cluster->node(1)->data_dir . '/pg_hba.conf';
my $rules = slurp_file($hba);
my $address = $cluster->new_server(2);
my $admin = $cluster->client(1);
$admin->ask('SET statement_timeout = ' . 1000 * $cluster->patience);
PaxosKV::Cluster::write_lines($hba, 'local all all reject');
$cluster->node(1)->reload;
is($admin->ask("SELECT paxos_add_node(2, '$address')")->{state}, '00000', 'a node joins while pg_hba.conf rejects everybody');
PaxosKV::Cluster::write_lines($hba, $rules);
$cluster->node(1)->reload;
$cluster->wait_for('a login', sub { $cluster->try(1, 'SELECT 1')->{ok} });
is_same($cluster, 2, '... and has the same dump');
has_everything($cluster, 2, '... indexes, columns, privileges and extension tables, and nothing local');

my $backup = $cluster->back_up;
my $restored = PaxosKV::Primary->restored([$backup]);
is_same($restored, 1, 'a restored backup has the same dump');
has_everything($restored, 1, '... and all the rest');
$restored->stop(1, 'immediate');

$cluster->query(1, 'DROP TRIGGER own_trigger ON options; DROP POLICY own_policy ON added');
$cluster->query(1, q{ALTER TABLE options ADD later int; INSERT INTO options VALUES ('x', 'y', 1, 2); SET ROLE app; DROP EXTENSION citext CASCADE});
is($cluster->query(2, q{SELECT paxos_sync() > 0; SELECT note, level, later FROM options WHERE name = 'x'}),
	"t\ny|1|2", "replay finds columns that are in another order here, and the extension's owner");
is($cluster->agreeing(1), 2, '... and the nodes agree');
$cluster->as_app('CREATE TABLE part PARTITION OF whole DEFAULT; ALTER TABLE whole DETACH PARTITION attached');
is_same($cluster, 2, 'later DDL generates the same names on both nodes');

# ---------------------------------------------------------------- a node that was away

$cluster->join_node;
$cluster->query(1, 'CREATE ROLE leaver LOGIN; GRANT reports TO app; CREATE EXTENSION hstore; CREATE SCHEMA short_lived');
$cluster->query(3, <<'SQL');
SELECT paxos_sync();
SET paxoskv.new_objects = local;
CREATE SERVER crm FOREIGN DATA WRAPPER postgres_fdw;
CREATE SCHEMA own CREATE TABLE pairs (h public.hstore);
INSERT INTO own.pairs VALUES ('a => b');
SQL
$cluster->stop(3);
$cluster->query(1, <<'SQL');
DROP ROLE leaver;
DROP SCHEMA short_lived;
REVOKE reports FROM app;
REVOKE EXECUTE ON FUNCTION pg_ls_waldir() FROM app;
REVOKE CREATE ON DATABASE postgres FROM app;
SQL
my $slot = $cluster->put(1, 'a', 'b');
for my $id (1, 2)
{
	$cluster->wait_for("node $id to trim its log", sub { $cluster->query($id, 'SELECT paxos_trim()') >= $slot });
}
$cluster->expect_snapshot(3);
$cluster->start(3);
is_same($cluster, 3, 'a node that was away has the same dump and roles');
is( $cluster->query(
		3, q{SELECT to_regrole('leaver'), to_regnamespace('short_lived'), has_function_privilege('app', 'pg_ls_waldir()', 'EXECUTE'),
			has_database_privilege('app', 'postgres', 'CREATE')}),
	'||f|f', '... without what was dropped or revoked meanwhile');
is($cluster->query(3, q{SELECT srvname, h -> 'a' FROM pg_foreign_server, own.pairs}), 'crm|b', '... and keeps local objects that use extensions');
$cluster->query(1, 'SELECT paxos_transfer_primary(3)');
is($cluster->query(3, 'INSERT INTO added DEFAULT VALUES RETURNING seven, id > 1'), '7|t', "... and can write to an extension's table as the primary");
$cluster->stop($_, 'immediate') for $cluster->ids;

# ---------------------------------------------------------------- a package without the backup's version

PaxosKV::Primary::install_package($share, 'copy_sample', 3,
	3 => "CREATE TABLE options (name text PRIMARY KEY, fresh text NOT NULL DEFAULT 'new', level int, note text); $config");
$restored = PaxosKV::Primary->restored([$backup], skips => qr/added_id_seq/);
is($restored->query(1, 'TABLE options'), 'size|new|3|a note', "a backup is restored with the package's version, and defaults for its new columns");

done_testing();
