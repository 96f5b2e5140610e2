# Statements of an ordinary role that work only with the primary's session, clock or storage.  Each is either replayed, also from a
# snapshot, or rejected on the primary (M14, M18).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;

sub replicates
{
	my ($sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->as_app($sql);
	return $cluster->is_same_everywhere('afterwards');
}

sub is_refused
{
	my ($sql, $error) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $answer = $cluster->try_as_app($sql);
	return like("$answer->{state} $answer->{err}", $error, "refused: $sql");
}

# current_setting('app.tenant') fails in any session that has not set it.
subtest 'CHECK constraints of tables' => sub {
	replicates(<<'SQL');
SET app.tenant = 'a';
CREATE TABLE checked (tenant varchar(10), n int);
CREATE TABLE checked_child () INHERITS (checked);
INSERT INTO checked VALUES ('a');
INSERT INTO checked_child VALUES ('a');
ALTER TABLE checked ADD CONSTRAINT later CHECK (tenant = current_setting('app.tenant')) NOT VALID;
ALTER TABLE checked VALIDATE CONSTRAINT later;
ALTER TABLE checked ADD CHECK (tenant <= current_setting('app.tenant')) NOT VALID, VALIDATE CONSTRAINT checked_tenant_check;
ALTER TABLE checked ADD CONSTRAINT own CHECK (tenant >= current_setting('app.tenant')) NO INHERIT NOT VALID;
ALTER TABLE checked_child ADD CONSTRAINT own CHECK (tenant <> '') NOT VALID;
ALTER TABLE checked VALIDATE CONSTRAINT own;
SQL
};

subtest 'a child keeps its own default when its parent gets the column' => sub {
	replicates(<<'SQL');
CREATE TABLE elder ();
CREATE TABLE has_default (c int DEFAULT 5) INHERITS (elder);
CREATE TABLE has_none (c int) INHERITS (elder);
CREATE TABLE lacks () INHERITS (elder);
INSERT INTO lacks DEFAULT VALUES;
ALTER TABLE elder ADD c int DEFAULT 1 + 1, ADD d timestamptz DEFAULT now();
SQL
};

subtest 'NOT NULL that one statement drops and sets again' => sub {
	$cluster->as_app('CREATE TABLE whole (id int, n int NOT NULL) PARTITION BY LIST (id); CREATE TABLE whole_rest PARTITION OF whole DEFAULT');
	my $flags = q{SELECT bool_and(attnotnull) FROM pg_attribute WHERE attrelid::regclass::text IN ('whole', 'whole_rest') AND attname = 'n'};
	for my $command ('ALTER n SET NOT NULL', 'ADD PRIMARY KEY (id, n)')
	{
		like($cluster->try_as_app("ALTER TABLE whole ALTER n DROP NOT NULL, $command")->{state}, qr/^0[0A]000$/, "$command succeeds or is refused");
		is($cluster->query($primary, $flags), 't', '... and the partition keeps the constraint');
	}
};

subtest 'system catalogs' => sub {
	$cluster->as_app(q{CREATE TYPE edited AS ENUM ('a')});
	my $update = q{UPDATE pg_enum SET enumlabel = enumlabel WHERE enumtypid = 'edited'::regtype};
	is($cluster->try($primary, $update)->{state}, '0A000', 'are not changed on one node by accident');
	ok($cluster->try($primary, "SET paxoskv.new_objects = local; $update")->{ok}, '... but on purpose');
	is_refused($update, qr/^42501/);
};

subtest 'CHECK constraints on a column whose type changes' => sub {
	replicates(<<'SQL');
SET app.tenant = 'a';
CREATE TABLE widened (n int, tenant varchar(10) CHECK (tenant = current_setting('app.tenant')), CONSTRAINT replaced CHECK (tenant <> ''))
	PARTITION BY LIST (n);
CREATE TABLE widened_part PARTITION OF widened (CHECK (tenant <= current_setting('app.tenant'))) DEFAULT;
INSERT INTO widened VALUES (1, 'a');
ALTER TABLE widened ADD CONSTRAINT never CHECK (tenant = 'b') NOT VALID;
ALTER TABLE widened ALTER tenant TYPE varchar(20), DROP CONSTRAINT replaced, ADD CONSTRAINT replaced CHECK (tenant = '') NOT VALID;
SQL
};

subtest 'constraints of domains' => sub {
	replicates(<<'SQL');
SET app.tenant = 'a';
CREATE DOMAIN tenant AS text;
CREATE TABLE with_domain (id int UNIQUE DEFERRABLE INITIALLY DEFERRED, tenant tenant);
INSERT INTO with_domain VALUES (1, 'a'), (2, NULL);
ALTER DOMAIN tenant ADD CHECK (VALUE = current_setting('app.tenant'));
ALTER DOMAIN tenant ADD CONSTRAINT later CHECK (VALUE <= current_setting('app.tenant')) NOT VALID;
ALTER DOMAIN tenant ADD CONSTRAINT never CHECK (VALUE <> '') NOT VALID;
ALTER DOMAIN tenant VALIDATE CONSTRAINT later;
SQL
	# The pending check of the unique constraint makes the new row travel after the DDL.
	replicates(<<'SQL');
SET app.tenant = 'a';
DO $$ BEGIN
	UPDATE with_domain SET id = 3 - id, tenant = 'a';
	ALTER DOMAIN tenant SET NOT NULL;
END $$;
SQL
};

subtest 'a foreign key to a table that its owner cannot read' => sub {
	$cluster->query($primary, 'CREATE TABLE hidden (id int PRIMARY KEY); INSERT INTO hidden VALUES (1); GRANT REFERENCES ON hidden TO app');
	replicates(<<'SQL');
CREATE TABLE refers (id int);
INSERT INTO refers VALUES (1);
ALTER TABLE refers ADD CONSTRAINT later FOREIGN KEY (id) REFERENCES hidden NOT VALID;
ALTER TABLE refers VALIDATE CONSTRAINT later;
SQL
};

subtest 'a foreign key under FORCE ROW LEVEL SECURITY' => sub {
	replicates(<<'SQL');
SET app.tenant = 'a';
CREATE TABLE secured (id int PRIMARY KEY, parent int, tenant text);
INSERT INTO secured VALUES (1, 1, 'a');
CREATE POLICY own ON secured USING (tenant = current_setting('app.tenant'));
ALTER TABLE secured ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
ALTER TABLE secured ADD CONSTRAINT later FOREIGN KEY (parent) REFERENCES secured NOT VALID;
ALTER TABLE secured VALIDATE CONSTRAINT later;
SQL
};

subtest 'a default in a statement that rewrites the table' => sub {
	replicates(<<'SQL');
SET app.tenant = 'a';
CREATE TABLE extended AS SELECT 1 AS id;
ALTER TABLE extended ADD tenant text NOT NULL DEFAULT current_setting('app.tenant'), ADD token uuid DEFAULT gen_random_uuid();
SQL
};

subtest 'the bounds of an identity column' => sub {
	replicates(<<'SQL');
CREATE TABLE numbered (id int GENERATED ALWAYS AS IDENTITY);
BEGIN;
SELECT setval('numbered_id_seq', 500);
ALTER TABLE numbered ALTER id SET MINVALUE 100 SET START 100;
COMMIT;
SQL
};

subtest 'CREATE TABLE AS with a type from a schema that the role cannot search' => sub {
	$cluster->query($primary, <<'SQL');
CREATE SCHEMA closed;
CREATE TYPE closed.mood AS ENUM ('happy');
CREATE COLLATION closed.bytewise FROM "C";
CREATE VIEW moods AS SELECT 'happy'::closed.mood AS one, '{happy}'::closed.mood[] AS many, 'a' COLLATE closed.bytewise AS name;
GRANT SELECT ON moods TO app;
SQL
	replicates('CREATE TABLE copied WITH (toast.autovacuum_enabled = off) AS TABLE moods');
};

subtest 'a string that was parsed before standard_conforming_strings changed' => sub {
	replicates(<<'SQL');
DO $outer$ BEGIN EXECUTE $$ SET standard_conforming_strings = off; CREATE TABLE digits (a text CHECK (a ~ '\d')) $$; END $outer$;
SQL
};

subtest 'an array that names a local object' => sub {
	$cluster->as_app("CREATE TABLE relations (names regclass[]); INSERT INTO relations VALUES ('{NULL,relations}')");
	is_refused("CREATE TEMP TABLE scratch (); INSERT INTO relations VALUES ('{relations,scratch}')", qr/^0A000 .*refer to a local object/s);
};

subtest 'quote_all_identifiers' => sub {
	replicates("CREATE TABLE named AS SELECT 'pg_class'::regclass; SET quote_all_identifiers = on; DELETE FROM named");
};

# Before version 1.2, ll_to_earth() needs schema public in its search_path, and replay leaves that out because app can create objects in it.
subtest 'an empty table whose index function works only on the primary' => sub {
	$cluster->query($primary, <<'SQL');
CREATE EXTENSION earthdistance CASCADE;
CREATE TABLE places (latitude numeric, longitude numeric);
CREATE INDEX ON places USING gist (ll_to_earth(latitude, longitude));
SQL
	is($cluster->answer($secondary, 'SELECT paxos_sync(); SELECT paxos_resync()')->{err}, '', 'a snapshot can be loaded');
};

subtest 'CLUSTER' => sub {
	replicates('CREATE TABLE ordered (id int PRIMARY KEY); CLUSTER ordered USING ordered_pkey');
};

subtest 'DISABLE TRIGGER ALL' => sub {
	replicates(<<'SQL');
CREATE TABLE triggered (id int PRIMARY KEY);
CREATE FUNCTION objects() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END';
CREATE TRIGGER objects AFTER INSERT ON triggered EXECUTE FUNCTION objects();
ALTER TABLE triggered DISABLE TRIGGER ALL;
INSERT INTO triggered VALUES (1);
SQL
	is_refused('ALTER TABLE triggered ENABLE TRIGGER ALL; INSERT INTO triggered VALUES (2)', qr/^22012/);
	is_refused('ALTER TABLE triggered ADD FOREIGN KEY (id) REFERENCES triggered; ALTER TABLE triggered DISABLE TRIGGER ALL',
		qr/^42501 .*is a system trigger/s);
};

subtest 'internal triggers' => sub {
	$cluster->as_app('CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree)');
	my ($capture, $key) = split /\n/, $cluster->as_app("SELECT quote_ident(tgname) FROM pg_trigger WHERE tgrelid = 'tree'::regclass ORDER BY 1");
	is_refused($_, qr/^0A000 .*internal trigger/s)
	  for "ALTER TRIGGER $key ON tree RENAME TO mine", "COMMENT ON TRIGGER $capture ON tree IS 'x'", "DROP TRIGGER $capture ON tree";
	is($cluster->try($primary, "ALTER TABLE tree DISABLE TRIGGER $key")->{state}, '0A000', 'a superuser cannot name one either');
};

subtest 'an invalid index' => sub {
	$cluster->try_as_app('CREATE TABLE template AS SELECT 0 AS a; CREATE INDEX CONCURRENTLY unfinished ON template ((1 / a))');
	is_refused($_, qr/^55000 .*invalid index "unfinished"/s)
	  for "COMMENT ON INDEX unfinished IS 'x'", 'CREATE TABLE alike (LIKE template INCLUDING ALL)';
	$cluster->as_app('DROP INDEX unfinished');
};

subtest 'EXPLAIN ANALYZE of a prepared statement' => sub {
	is_refused('PREPARE p AS SELECT 1 AS a INTO explained; EXPLAIN ANALYZE EXECUTE p', qr/^0A000 .*EXPLAIN ANALYZE/s);
};

subtest 'values that are compressed only on the primary' => sub {
	plan skip_all => 'the server has no lz4' if !$cluster->try($primary, 'SET default_toast_compression = lz4')->{ok};
	# pglz gives up on a value whose first kilobyte has no repetitions.
	$cluster->as_app(<<'SQL');
CREATE VIEW long_value AS SELECT string_agg(sha256(i::text::bytea), '') || repeat('x', 9000)::bytea AS v FROM generate_series(1, 50) AS i;
CREATE TABLE packed (v bytea COMPRESSION lz4 PRIMARY KEY);
INSERT INTO packed TABLE long_value;
CREATE TABLE indexed (v bytea);
CREATE INDEX ON indexed (v);
CREATE TABLE computed (v bytea);
CREATE INDEX ON computed ((v || 'x'));
CREATE TABLE listed (v bytea[]);
CREATE INDEX ON listed USING gin (v);
INSERT INTO listed VALUES (ARRAY[repeat('x', 9000)::bytea, NULL]);
CREATE TABLE unindexed (v bytea);
SET default_toast_compression = lz4;
INSERT INTO unindexed TABLE long_value;
INSERT INTO indexed VALUES (repeat('x', 9000)::bytea);
SQL
	is_refused($_, qr/^54000 .*on the other nodes/s)
	  for 'SET default_toast_compression = lz4; INSERT INTO indexed TABLE long_value',
	  'SET default_toast_compression = lz4; INSERT INTO computed TABLE long_value',
	  'SET default_toast_compression = lz4; INSERT INTO listed SELECT ARRAY[v] FROM long_value',
	  'INSERT INTO indexed TABLE packed', 'CREATE INDEX ON unindexed (v)',
	  'ALTER TABLE packed ALTER v SET COMPRESSION pglz', 'ALTER TABLE indexed ALTER v SET STORAGE EXTERNAL',
	  'ALTER TABLE unindexed ALTER v SET STORAGE PLAIN';
	replicates('ALTER TABLE indexed ALTER v SET COMPRESSION lz4; INSERT INTO indexed TABLE long_value');
};

subtest 'numbers that a failed statement has drawn' => sub {
	my $client = $cluster->patient_client($primary);
	$cluster->as_app('CREATE SEQUENCE drawn; CREATE TABLE stored (n int)');
	for my $before ('SELECT', 'BEGIN; SAVEPOINT s')
	{
		$client->ask($before);
		$client->ask("SELECT 1 / (nextval('drawn') * 0)");
		my $number = $cluster->as_app('INSERT INTO stored SELECT last_value FROM drawn RETURNING n');
		is($cluster->query($secondary, 'SELECT paxos_sync() > 0; SELECT last_value, is_called FROM drawn'),
			"t\n$number|t", "the next commit carries them, after $before");
	}
	$client->ask('ROLLBACK');
};

subtest 'a writer cannot have its own code run as the owner' => sub {
	$cluster->query($primary, <<'SQL');
CREATE FUNCTION fold(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'DECLARE folded text := lower($1); BEGIN RETURN folded; END';
CREATE TABLE names (name text);
CREATE INDEX ON names (fold(name));
GRANT INSERT ON names TO app;
SQL
	my $answer = $cluster->try_as_app(<<'SQL');
CREATE FUNCTION pg_temp.report() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RAISE WARNING 'runs as %', current_user; RETURN true; END $$;
CREATE DOMAIN pg_temp.text AS pg_catalog.text CHECK (pg_temp.report());
INSERT INTO names VALUES ('A');
SQL
	my %roles = map { $_ => 1 } $answer->{err} =~ /runs as (\w+)/g;
	is(join(' ', $answer->{state}, sort keys %roles), '00000 app', 'the index function runs only as the writer');
};

$cluster->query($secondary, 'SELECT paxos_resync()');
$cluster->is_same_everywhere('after a snapshot');

done_testing();
