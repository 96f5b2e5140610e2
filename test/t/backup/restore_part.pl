# "paxosctl restore" of some keys or one table, into the live cluster and into an ordinary database.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my $ctl = PaxosKV::Ctl->new($cluster, $cluster->secondaries, $primary);

sub restore { return join ' ', $ctl->run('restore', $file, @_); }
sub rows_of { my ($table) = @_; return "SELECT string_agg(t::text, ' ' ORDER BY t::text) FROM $table AS t"; }

$cluster->as_app(
	q{
	CREATE TABLE "it's" (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "A b" json, twice int GENERATED ALWAYS AS (id * 2) STORED);
	INSERT INTO "it's" ("A b") SELECT to_json(i) FROM generate_series(1, 9) AS i;
	CREATE TABLE audit (id int);
	CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
	CREATE TRIGGER audit AFTER INSERT ON "it's" FOR EACH ROW EXECUTE FUNCTION audit();
	CREATE TABLE child (id int REFERENCES "it's" ON DELETE CASCADE);
	CREATE TABLE dropped (id serial, note text);
	INSERT INTO dropped VALUES (7, 'same'), (7, 'same'), (3, NULL)});
$cluster->query($primary, q{SELECT paxos_put(k, 'old') FROM unnest(ARRAY['a/1', 'a/2', 'a/3', 'b/1']) AS k});
my %before = map { $_ => $cluster->as_app(rows_of($_)) } q{"it's"}, 'dropped';
is(($ctl->run('backup', $file))[0], 0, 'a backup');
$cluster->as_app(
	q{
	DELETE FROM "it's" WHERE id < 3;
	UPDATE "it's" SET "A b" = NULL WHERE id = 5;
	INSERT INTO "it's" DEFAULT VALUES;
	INSERT INTO child VALUES (10);
	DROP TABLE dropped});
$cluster->query(
	$primary, q{
	SELECT paxos_delete('a/1');
	SELECT paxos_put(k, 'new') FROM unnest(ARRAY['a/2', 'a/4', 'b/1']) AS k;
	SELECT paxos_lease_put(paxos_lease('1 h'), 'a/3', 'leased')});
my $keys = q{SELECT string_agg(key || '=' || value, ' ' ORDER BY key) FROM paxos_prefix('')};

like(restore('--prefix', 'a/'), qr{^0 restored the keys.*1 to insert, 1 to update, 1 to delete}s, 'a prefix');
is($cluster->query(1, $keys), 'a/1=old a/2=old a/3=leased b/1=new', '... is restored, except for leased keys');

like(restore('--table', "it's"), qr/^2 .*as its owner, "app"/s, "a superuser does not run the owner's code");
$ctl = PaxosKV::Ctl->new($cluster, $primary);

my $damaged = $cluster->as_app(rows_of(q{"it's"}));
like(
	restore('-U', 'app', '--table', "it's", '--dry-run', '-At'),
	qr/^0 insert\|\(1\)\ndelete\|\(10\)\ninsert\|\(2\)\nupdate\|\(5\)\n/,
	'--dry-run lists the changes');
is($cluster->as_app(rows_of(q{"it's"})), $damaged, '... and makes none');
like(restore('-U', 'app', '--table', "it's"), qr/^2 .*other changes in table public.child/s, 'a cascade is refused');
$cluster->as_app('DELETE FROM child');
like(restore('-U', 'app', '--table', "public.it's"), qr/^0 restored the table/, 'a table');
is($cluster->as_app(q{SELECT count(*) FROM audit; SELECT tgenabled FROM pg_trigger WHERE tgname = 'audit'}),
	"1\nO", '... without firing its trigger');
is($cluster->as_app(rows_of(q{"it's"})), $before{q{"it's"}}, '... has its old rows');

like(restore('-U', 'app', '--table', 'dropped'), qr/^0 .*creating table/s, 'a dropped table without a primary key');
is($cluster->as_app(rows_of('dropped')), $before{dropped}, '... is back, for its owner');
is($cluster->as_app('INSERT INTO dropped DEFAULT VALUES RETURNING id'), 8, '... and its sequence continues');
$cluster->is_same_everywhere('after these restores');

my $plain = PostgreSQL::Test::Cluster->new('plain');
$plain->init;
$plain->start;
$plain->safe_psql('postgres', q{CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN 1 / 0; END'});
like(restore('--partition', 'default', '--into', $plain->connstr('postgres')), qr/^0 /, 'a partition into an ordinary database');
is($plain->safe_psql('postgres', q{SELECT count(*) FROM restored_keys WHERE value = 'old'}), 4, '... becomes a table');
like(restore('--table', "it's", '--into', $plain->connstr('postgres')), qr/^0 /, 'a table into an ordinary database');
is($plain->safe_psql('postgres', rows_of(q{"it's"})), $before{q{"it's"}}, '... has its old rows');

like(restore('--table', 'dropped', '--prefix', 'a'), qr/^2 .*either keys/, 'keys and a table at once are refused');
is_deeply([ glob "$ENV{TMPDIR}/paxosctl.*" ], [], 'no temporary server is left');

done_testing();
