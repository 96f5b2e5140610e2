# "paxosctl restore" of some keys or one table, into the live cluster and into an ordinary database.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Node;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my $ctl = PaxosKV::Ctl->new($cluster, $cluster->secondaries, $primary);

sub restore { return join ' ', $ctl->run('restore', $file, @_); }
sub restore_staff { return join ' ', $ctl->run('restore', "$file.large", '--table', 'staff', @_); }
sub rows_of { my ($table) = @_; return "SELECT string_agg(t::text, ' ' ORDER BY t::text) FROM $table AS t"; }

$cluster->query($primary, 'CREATE EXTENSION citext');
$cluster->as_app(
	q{
	CREATE TABLE "it's" (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "A b" json, twice int GENERATED ALWAYS AS (id * 2) STORED);
	INSERT INTO "it's" ("A b") SELECT to_json(i) FROM generate_series(1, 9) AS i;
	CREATE TABLE audit (id int);
	CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
	CREATE TRIGGER audit AFTER INSERT ON "it's" FOR EACH ROW EXECUTE FUNCTION audit();
	CREATE RULE audit AS ON DELETE TO "it's" DO ALSO INSERT INTO audit VALUES (OLD.id);
	CREATE TABLE child (id int REFERENCES "it's" ON DELETE CASCADE);
	CREATE TABLE dropped (id serial, note text);
	INSERT INTO dropped (note) SELECT NULL FROM generate_series(1, 7);
	DELETE FROM dropped WHERE id > 1;
	INSERT INTO dropped VALUES (2, 'same'), (2, 'same');
	CREATE VIEW uses_paxoskv AS SELECT paxos_get('a/1');
	CREATE UNLOGGED TABLE cache AS SELECT 1 AS n;
	CREATE TABLE sly (n int CHECK (current_setting('is_superuser') = 'off')) PARTITION BY LIST (n);
	CREATE TABLE sly_part PARTITION OF sly (CONSTRAINT own CHECK (current_setting('is_superuser') <> 'on')) DEFAULT;
	INSERT INTO sly VALUES (1);
	CREATE TABLE rounded AS SELECT 1.2345 AS n;
	CREATE FUNCTION inner_check(int) RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN $1 > 0; END';
	CREATE FUNCTION outer_check(int) RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN inner_check($1); END';
	CREATE TABLE tree (id int PRIMARY KEY CHECK (outer_check(id)), parent int REFERENCES tree, name text UNIQUE, label text);
	CREATE SEQUENCE down INCREMENT -1 OWNED BY tree.label;
	INSERT INTO tree VALUES (1, NULL, 'a', nextval('down')), (2, 1, 'b', nextval('down'));
	ALTER TABLE tree ENABLE ROW LEVEL SECURITY;
	CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE "Low*" PARTITION OF parted FOR VALUES FROM (0) TO (5);
	CREATE TABLE high PARTITION OF parted DEFAULT;
	CREATE INDEX ON parted ((-id));
	CREATE TABLE orders (id serial PRIMARY KEY, note text);
	INSERT INTO orders (note) VALUES ('a'), ('b');
	CREATE TABLE exact (n numeric);
	CREATE TABLE heir () INHERITS (exact);
	INSERT INTO heir VALUES (1.2345);
	CREATE TYPE mood AS ENUM ('sad', 'glad');
	CREATE TYPE pair AS (a int, b int);
	CREATE DOMAIN price AS numeric(5, 2);
	CREATE TABLE typed AS SELECT 'A'::citext AS c, '{glad}'::mood[] AS m, (1, 2)::pair AS p, 3::price AS d;
	INSERT INTO parted VALUES (1), (8)});
$cluster->query(
	$primary, q{
	SET paxoskv.replicate_definitions = on;
	SET search_path = replicated;
	CREATE TABLE staff (key bigserial PRIMARY KEY, boss bigint REFERENCES staff, action text);
	CREATE INDEX staff_boss ON staff (boss);
	INSERT INTO staff VALUES (1, NULL, 'boss');
	CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN 1 / 0; END';
	CREATE TABLE desks (id int PRIMARY KEY, owner bigint REFERENCES staff);
	CREATE TABLE gone (id int PRIMARY KEY)});
$cluster->query($primary, q{SELECT paxos_put(k, 'old') FROM unnest(ARRAY['a/1', 'a/2', 'a/3', 'b/1']) AS k});
$cluster->query($primary, q{SELECT paxos_put('lasting', 1, 'codes'), paxos_put('expiring', 1, partition => 'codes', ttl => '400 days')});
my %before = map { $_ => $cluster->as_app(rows_of($_)) } q{"it's"}, 'dropped';
is(($ctl->run('backup', $file))[0], 0, 'a backup');

# Each restore loads its whole backup into a temporary server, so only those that need the large table get it.
$cluster->query(
	$primary, q{
	INSERT INTO replicated.staff SELECT i, 1, repeat('x', 1000) FROM generate_series(2, 3000) AS i;
	INSERT INTO replicated.staff SELECT i, 1, repeat('y', 1000) FROM generate_series(3001, 6000) AS i});
my $staff = q{SELECT md5(string_agg(s::text, '' ORDER BY key)) FROM replicated.staff AS s};
my $staff_before = $cluster->query($primary, $staff);
is(($ctl->run('backup', "$file.large"))[0], 0, '... and one with a table that exceeds a command');

$cluster->as_app(
	q{
	DELETE FROM "it's" WHERE id < 3;
	UPDATE "it's" SET "A b" = NULL WHERE id = 5;
	INSERT INTO "it's" DEFAULT VALUES;
	INSERT INTO child VALUES (10);
	ALTER TABLE rounded ALTER n TYPE numeric(5, 1);
	ALTER SEQUENCE down RESTART;
	INSERT INTO tree VALUES (3);
	UPDATE tree SET parent = 3, name = name || name WHERE id < 3;
	UPDATE tree SET name = CASE id WHEN 1 THEN 'b' WHEN 2 THEN 'a' END;
	ALTER TABLE tree FORCE ROW LEVEL SECURITY;
	DROP TABLE dropped, parted});
$cluster->query(
	$primary, q{
	SELECT paxos_delete('a/1');
	SELECT paxos_put(k, 'new') FROM unnest(ARRAY['a/2', 'a/4', 'b/1']) AS k;
	SELECT paxos_lease_put(paxos_lease('1 h'), 'a/3', 'leased')});
my $keys = q{SELECT string_agg(key || '=' || value, ' ' ORDER BY key) FROM paxos_prefix('')};

like(restore('--prefix', 'a/'), qr{^0 restored the keys.*1 to insert, 1 to update, 1 to delete}s, 'a prefix');
is($cluster->query(1, $keys), 'a/1=old a/2=old a/3=leased b/1=new', '... is restored, except for leased keys');
$cluster->query($primary, "SELECT paxos_clear('codes')");
like(restore('--partition', 'codes'), qr{^0 restored the keys.*2 to insert}s, 'keys with and without a TTL');
is($cluster->query($primary, q{SELECT paxos_ttl('lasting', 'codes') IS NULL,
	paxos_ttl('expiring', 'codes') BETWEEN '399 days' AND '401 days'}), 't|t', '... are restored as such');

$cluster->query(
	$primary, q{
	SET paxoskv.replicate_definitions = on;
	SET search_path = replicated;
	DELETE FROM staff WHERE key > 3000;
	DELETE FROM staff WHERE key > 2;
	UPDATE staff SET action = 'changed';
	INSERT INTO staff VALUES (7000);
	INSERT INTO desks VALUES (1, 7000);
	CREATE TRIGGER fail BEFORE INSERT ON staff FOR EACH ROW EXECUTE FUNCTION fail();
	DROP TABLE gone});
like(restore_staff(), qr/^2 .*violate foreign key "desks_owner_fkey"/s, 'a multi-writer table keeps its foreign keys');
$cluster->query($primary, 'DELETE FROM replicated.desks');
like(restore_staff(), qr/^0 .*5998 to insert, 2 to update, 1 to delete/s, '... and can exceed a command');
is($cluster->query($_, "SELECT paxos_sync() > 0; $staff"), "t\n$staff_before", "... node $_ has its old rows") for $cluster->ids;
like(restore('--table', 'gone'), qr/^2 .*\nCREATE TABLE gone \(id.*paxos_define/s, 'if it was dropped, its DDL is shown');

like(restore('--table', "it's"), qr/^2 .*as its owner, "app"/s, "a superuser does not run the owner's code");
$ctl = PaxosKV::Ctl->new($cluster, $primary);

my $damaged = $cluster->as_app(rows_of(q{"it's"}));
like(
	restore('-U', 'app', '--table', "it's", '--dry-run', '-At'),
	qr/^0 insert\|\(1\)\ndelete\|\(10\)\ninsert\|\(2\)\nupdate\|\(5\)\n/,
	'--dry-run lists the changes');
is($cluster->as_app(rows_of(q{"it's"})), $damaged, '... and makes none');
like(restore('-U', 'app', '--table', "it's"), qr/^2 .*other changes in table public.child/s, 'a cascade is refused');
$cluster->query($primary, 'ALTER ROLE app SET track_counts = off');
like(restore('-U', 'app', '--table', "it's"), qr/^2 .*other changes in table public.child/s, '... also with track_counts off, which primary mode overrides');
$cluster->as_app('DELETE FROM child');
$cluster->query($primary, 'ALTER ROLE app RESET track_counts');
like(restore('-U', 'app', '--table', "public.it's"), qr/^0 restored the table/, 'a table');
is($cluster->as_app(q{SELECT count(*) FROM audit; SELECT tgenabled FROM pg_trigger WHERE tgname = 'audit'}),
	"3\nO", '... without firing its trigger or rule');
is($cluster->as_app(rows_of(q{"it's"})), $before{q{"it's"}}, '... has its old rows');

like(restore('-U', 'app', '--table', 'dropped'), qr/^0 .*creating table/s, 'a dropped table without a primary key');
is($cluster->as_app(rows_of('dropped')), $before{dropped}, '... is back, for its owner');
is($cluster->as_app('INSERT INTO dropped DEFAULT VALUES RETURNING id'), 8, '... and its sequence continues');
like(restore('-U', 'app', '--table', 'cache'), qr/^2 .*rows of unlogged table/s, 'an unlogged table is not emptied');
like(restore('-U', 'app', '--table', 'rounded'), qr/^2 .*changed since the backup.*n numeric\./s, 'a changed type is reported');
like(restore('-U', 'app', '--table', 'tree'), qr/^0 /, 'swapped unique values, a self-reference, a policy, and a function that needs search_path');
is($cluster->query($primary, rows_of('tree') . q{; SELECT nextval('down'), relforcerowsecurity FROM pg_class WHERE relname = 'tree'}),
	"(1,,a,-1) (2,1,b,-2)\n-3|t", '... are restored, with the descending sequence');
like(restore('-U', 'app', '--table', 'parted'), qr/^0 /, 'a dropped partitioned table');
is($cluster->as_app('SELECT tableoid::regclass, id FROM parted ORDER BY id'), qq{"Low*"|1\nhigh|8}, '... has its partitions');
for my $name ('high', 'parted')
{
	$cluster->as_app('DROP TABLE high');
	like(restore('-U', 'app', '--table', $name), qr/^0 /, "a dropped partition, with --table $name");
	is($cluster->as_app(q{SELECT sum(id) FROM parted; SELECT count(*) FROM pg_index WHERE indrelid IN ('high'::regclass, 'parted'::regclass) AND indisvalid}),
		"9\n4", '... is attached, and has each index once');
}

my $holder = IPC::Run::start([ 'psql', '-X', $cluster->node($primary)->connstr('postgres'), '-c', 'LOCK dropped; SELECT pg_sleep(600)' ],
	'&>', '/dev/null');
my $waiters = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = };
$cluster->wait_for('the lock', sub { $cluster->query($primary, "$waiters 'PgSleep'") });
my $waiting = $ctl->start('restore', $file, '-U', 'app', '--table', 'dropped');
$cluster->wait_for('the waiter', sub { $cluster->query($primary, "$waiters 'relation'") });
$waiting->{handle}->signal('TERM');
like(join(' ', PaxosKV::Ctl::finish($waiting)), qr/^2 .*canceled\n\z/s, 'SIGTERM cancels a waiting statement');
$holder->signal('INT');
$holder->finish;
$cluster->is_same_everywhere('after these restores');

my $plain = PaxosKV::Node->new('plain');
$plain->init;
$plain->start;
like(restore('--partition', 'default', '--into', $plain->connstr('postgres')), qr/^0 /, 'a partition into an ordinary database');
is($plain->safe_psql('postgres', q{SELECT count(*) FROM restored_keys WHERE value = 'old'}), 4, '... becomes a table');
like(restore('--table', "it's", '--into', $plain->connstr('postgres')), qr/^0 /, 'a table into an ordinary database');
is($plain->safe_psql('postgres', rows_of(q{"it's"})), $before{q{"it's"}}, '... has its old rows');
like(restore('--table', $_, '--into', $plain->connstr('postgres')), qr/^0 /, "table $_, which needs what that database lacks") for qw(typed typed high);
is($plain->safe_psql('postgres', 'SELECT *, pg_typeof(c), pg_typeof(m), pg_typeof(p), pg_typeof(d) FROM typed, high'),
	'A|{glad}|(1,2)|3.00|8|citext|mood[]|text|numeric', '... gets the closest types');
like(restore_staff('--into', $plain->connstr('postgres')), qr/^0 /, 'a multi-writer table into an ordinary database');
is($plain->safe_psql('postgres', $staff), $staff_before, '... has its old rows');
like(restore('--table', 'sly', '--into', $plain->connstr('postgres') . ' options=-ctrack_counts=off'),
	qr/^2 .*needs track_counts/s, 'a session that could not detect a cascade is refused');
like(restore('--table', 'sly', '--into', $plain->connstr('postgres')), qr/^0 /, "the owner's check constraints do not run as the restoring role");
$plain->safe_psql('postgres', 'DROP TABLE sly_part');
like(restore('--table', 'sly', '--into', $plain->connstr('postgres')), qr/^0 /, '... nor do those of a missing partition');
is($plain->safe_psql('postgres', "SELECT count(*) FROM pg_constraint WHERE conrelid = 'sly_part'::regclass AND NOT convalidated"),
	2, '... but both exist afterwards');

my @into = ('--into', $plain->connstr('postgres'));
$plain->safe_psql(
	'postgres', q{
	CREATE TABLE exact (n numeric(5, 1));
	CREATE TABLE ddl_log (tag text);
	CREATE FUNCTION log_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.ddl_log VALUES (tg_tag); END';
	CREATE EVENT TRIGGER log_ddl ON ddl_command_end EXECUTE FUNCTION log_ddl()});
like(restore('--table', 'orders', @into), qr/^0 /, 'rows that DDL writes, as CREATE EXTENSION postgis does, are not taken for a cascade');
$plain->safe_psql(
	'postgres', q{
	DROP EVENT TRIGGER log_ddl;
	INSERT INTO orders VALUES (1, 'a'), (1, 'a'), (2, 'b'), (2, 'other');
	ALTER SEQUENCE orders_id_seq RESTART 1000});
like(restore('--table', 'orders', @into), qr/^0 /, "a table with duplicates of the backup's primary key");
is($plain->safe_psql('postgres', rows_of('orders')), '(1,a) (2,b)', '... loses them');
cmp_ok($plain->safe_psql('postgres', "SELECT nextval('orders_id_seq')"), '>=', 1000, '... and its restarted sequence does not go back');
$plain->safe_psql('postgres', "ALTER TABLE orders ADD tenant int DEFAULT 1, ADD n serial PRIMARY KEY; INSERT INTO orders VALUES (1, 'other', 2)");
like(restore('--table', 'orders', @into), qr/^2 .*several rows with the same \(id\)/s, '... but is refused if it also has new columns');
like(restore('--table', 'heir', @into), qr/^2 .*changed since the backup/s, 'a new table does not inherit a type that rounds its values');

$plain->safe_psql('postgres', "UPDATE pg_authid SET rolname = 'app' WHERE oid = 10");
like(restore('--table', 'rounded', '--into', $plain->connstr('postgres') . ' user=app'), qr/^0 /, "that database's superuser can be an ordinary role in the backup");

like(restore('--table', 'dropped', '--prefix', 'a'), qr/^2 .*either keys/, 'keys and a table at once are refused');
is_deeply([ glob "$ENV{TMPDIR}/paxosctl.*" ], [], 'no temporary server is left');

done_testing();
