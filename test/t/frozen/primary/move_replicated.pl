# paxos_replicate('replicated') moves the multi-writer schema to primary mode under load, without a copy of its rows (M25).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(replicate => 0, grows => 1);
$cluster->wait_for_leader;
$cluster->query(1, 'SET app.tenant = 7; SELECT paxos_define(' . PaxosKV::Cluster::quote($_) . ')')
  for (
	q{CREATE TYPE mood AS ENUM ('sad')},
	q{ALTER TYPE mood ADD VALUE 'glad'},
	q{CREATE TABLE "Or""ders" (id serial PRIMARY KEY, mood mood DEFAULT 'glad', dropped int, note text)},
	q{ALTER TABLE "Or""ders" DROP dropped},
	q{ALTER TABLE "Or""ders" ADD since timestamptz DEFAULT 'now'},
	q{ALTER TABLE "Or""ders" ADD tenant int DEFAULT current_setting('app.tenant')::int},
	q{ALTER TABLE "Or""ders" ALTER tenant DROP DEFAULT},
	q{CREATE INDEX ON "Or""ders" (lower(note))},
	q{CREATE SEQUENCE tickets},
	q{CREATE SEQUENCE pooled INCREMENT 50},
	q{CREATE TABLE numbers (ticket bigint PRIMARY KEY DEFAULT nextval('tickets'), pooled bigint UNIQUE DEFAULT nextval('pooled'))},
	q{ALTER TABLE numbers FORCE ROW LEVEL SECURITY},
	q{CREATE VIEW all_numbers AS SELECT * FROM numbers},
	q{CREATE FUNCTION secret() RETURNS int LANGUAGE sql RETURN 1});

# Grants are each node's own until the move.
for my $id ($cluster->ids)
{
	$cluster->query(
		$id, q{
		SELECT paxos_sync();
		CREATE ROLE app LOGIN;
		GRANT USAGE ON SCHEMA replicated TO app;
		GRANT SELECT, INSERT ON ALL TABLES IN SCHEMA replicated TO app;
		GRANT USAGE ON ALL SEQUENCES IN SCHEMA replicated TO app;
		INSERT INTO replicated."Or""ders" (note) SELECT 'before' FROM generate_series(1, 20);
		INSERT INTO replicated.numbers SELECT FROM generate_series(1, 20)});
}
$cluster->query(
	1, q{
	GRANT UPDATE (note) ON replicated."Or""ders" TO app;
	ALTER DEFAULT PRIVILEGES GRANT TRIGGER ON TABLES TO app;
	REVOKE ALL ON FUNCTION replicated.secret FROM PUBLIC;
	ALTER DEFAULT PRIVILEGES IN SCHEMA replicated GRANT SELECT ON TABLES TO app});
$cluster->query(
	2, q{
	CREATE ROLE stranger;
	GRANT ALL ON ALL TABLES IN SCHEMA replicated TO stranger;
	ALTER DEFAULT PRIVILEGES IN SCHEMA replicated GRANT ALL ON TABLES TO stranger;
	CREATE VIEW public.local_view AS SELECT id FROM replicated."Or""ders"});

like($cluster->try(1, q{SELECT paxos_replicate('{public,replicated}'::name[], NULL)})->{err},
	qr/together with other changes/, 'the schema cannot be moved along with another one');
for my $other (q{SELECT paxos_replicate('public')}, 'GRANT DELETE ON replicated.numbers TO app', q{SELECT nextval('replicated.tickets')})
{
	my $move = q{SELECT paxos_replicate('replicated')};
	is($cluster->try(1, "BEGIN; $_; COMMIT")->{state}, '0A000', "refused: $_") for "$move; $other", "$other; $move";
}
$cluster->query(1, q{BEGIN; SELECT paxos_replicate('replicated'); ROLLBACK});
is($cluster->query(2, q{INSERT INTO replicated."Or""ders" (note) VALUES ('still') RETURNING note}),
	'still', 'a move that is rolled back leaves every node writable');

my $writer = $cluster->patient_client(2);
$writer->ask(q{BEGIN; INSERT INTO replicated."Or""ders" (note) VALUES ('in flight')});
$cluster->query(3, 'SELECT paxos_sync()');
$cluster->stop(3);
$cluster->query(2, 'INSERT INTO replicated.numbers SELECT FROM generate_series(1, 500)');
my ($status, $out, $err) = PaxosKV::Ctl->new($cluster)->run('replicate', '--timeout', 10, 'replicated');
like("$status $out", qr/^0 \d+$/, 'paxosctl moves the schema') or diag $err;
is($cluster->primary, 1, 'the first host is the primary');
$cluster->query(2, 'SELECT paxos_sync()');
isnt($writer->ask('COMMIT')->{state}, '00000', 'a transaction of the old mode cannot commit any more');

my $work = q{
	INSERT INTO replicated."Or""ders" (note) SELECT 'after' FROM generate_series(1, 2000);
	INSERT INTO replicated.numbers SELECT FROM generate_series(1, 10000);
	SELECT max(id) - min(id) FROM replicated."Or""ders" WHERE note = 'after'};
is($cluster->as_app($work), 1999, 'sequences count by one, and repeat no number that another node has used');
is($cluster->query(1, q{SELECT min(pooled) > (SELECT max(pooled) FROM (SELECT pooled FROM replicated.numbers ORDER BY ticket LIMIT 560) AS o)
	FROM (SELECT pooled FROM replicated.numbers ORDER BY ticket OFFSET 560) AS n}), 't', '... also those that were divided into blocks');
$cluster->query(1, q{BEGIN; CREATE TABLE replicated.keyless AS SELECT 1 AS a; SELECT FROM replicated.numbers LIMIT 1 FOR UPDATE; COMMIT});
like($cluster->try(2, 'DELETE FROM replicated.numbers')->{err}, qr/on a secondary/, 'a secondary is read-only');
like($cluster->try(1, q{SELECT paxos_define('CREATE TABLE t (a int PRIMARY KEY)')})->{err},
	qr/has been moved to primary mode/, 'paxos_define() says why it no longer works');
like($cluster->try(1, 'SELECT paxos_dump_tables()')->{err}, qr/Use pg_dump/, '... and so does paxos_dump_tables()');
ok(!$cluster->try(1, q{SELECT paxos_execute('DELETE FROM replicated.numbers')})->{ok}, 'paxos_execute() does not pretend to work');

# Node 3 still has the tables of the old mode, and the log that would move them is gone.
my $moved = $cluster->query(1, 'SELECT slot FROM paxoskv.definitions');
for my $id (1, 2)
{
	$cluster->wait_for("node $id to trim its log", sub { $cluster->query($id, 'SELECT paxos_trim()') > $moved });
}
$cluster->expect_snapshot(3);
$cluster->start(3);
$cluster->wait_until_equal;
$cluster->is_same_everywhere('after the move, with the primary\'s grants');
is($cluster->query(2, 'SELECT count(*) FROM local_view'), 2061, 'a local view is kept, and no acknowledged row is lost');
like(PostgreSQL::Test::Utils::slurp_file($cluster->node(3)->logfile), qr/has loaded/, 'node 3 has loaded one');

$cluster->query(3, 'SELECT paxos_resync()');
$cluster->query(1, 'SELECT paxos_add_node(4, ' . PaxosKV::Cluster::quote($cluster->new_server(4)) . ')');
$cluster->wait_until_equal;
$cluster->is_same_everywhere('after a resync and a new node');
is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'the state hashes agree');

$cluster->query(4, 'SELECT paxos_transfer_primary(4)');
$cluster->as_app($work);
# Replay retries if the DROP deadlocks with the dump for the snapshot.
$cluster->expect([ 1, 3 ], 'stall', like => qr/deadlock detected/);
$cluster->query(4, q{CREATE SCHEMA other; DROP SCHEMA replicated CASCADE});
$cluster->query(2, 'SELECT paxos_sync(); SELECT paxos_resync()');
$cluster->is_same_everywhere('after the schema was dropped on the next primary');

done_testing();
