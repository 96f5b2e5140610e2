# A restore builds complete indexes after loading the rows, and survives losing sight of the other nodes meanwhile.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my $old = PaxosKV::Primary->new(nodes => 1);
$old->as_app(
	q{
	CREATE TABLE plain (id int PRIMARY KEY, name text UNIQUE DEFERRABLE, tags int[]);
	CREATE INDEX ON plain USING gin (tags);
	INSERT INTO plain SELECT i, md5(i::text), ARRAY[i % 2] FROM generate_series(1, 12000) AS i;
	CREATE FUNCTION inner_double(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN 2 * $1; END';
	CREATE FUNCTION outer_double(int) RETURNS int IMMUTABLE LANGUAGE plpgsql SET search_path = public AS 'BEGIN RETURN inner_double($1); END';
	CREATE TABLE computed (id int);
	CREATE INDEX ON computed (outer_double(id));
	INSERT INTO computed SELECT generate_series(1, 12000)});
is((PaxosKV::Ctl->new($old)->run('backup', $file))[0], 0, 'a backup');
$old->stop(1);

my $new = PaxosKV::Primary->new(nodes => 2, replicate => 0);
my $gate = $new->client(1);
$gate->ask('SELECT pg_advisory_lock(1)');
my $restore = PaxosKV::Ctl->new($new)->start('restore', $file);
my $worker = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'paxoskv restore'";
$new->wait_for('the index build', sub { $new->query(1, "$worker AND wait_event = 'advisory'") });

# A new consensus worker has not heard from a majority, so for now it cannot say that the cluster awaits the restore.
$new->stop(2);
kill 'TERM', $new->worker_pid(1, 'consensus');
$new->wait_for('a new census', sub { $new->status(1, 'detail') =~ /has not heard from a majority/ });
$gate->ask('SELECT pg_advisory_unlock(1)');
$new->comes_to_show(1, "$worker AND query = 'waiting for a majority of the nodes'", 1, 'a restore waits for the other nodes');
$new->start(2);
like(join(' ', PaxosKV::Ctl::finish($restore)), qr/^0 /, '... and then finishes');
my $counts = q{
	SET enable_seqscan = off;
	SELECT (SELECT count(*) FROM plain WHERE id > 0), (SELECT count(*) FROM plain WHERE name > ''),
		(SELECT count(*) FROM plain WHERE tags @> '{1}'), (SELECT count(*) FROM computed WHERE outer_double(id) > 0)};
for my $id ($new->ids)
{
	$new->wait_for("node $id to open", sub { $new->try($id, 'SELECT paxos_sync()')->{ok} });
	is($new->query($id, $counts), '12000|12000|6000|12000', "node $id finds all rows through the indexes");
}
like($new->try_as_app('INSERT INTO plain VALUES (12000)')->{err}, qr/duplicate key/, 'the primary key is enforced');

done_testing();
