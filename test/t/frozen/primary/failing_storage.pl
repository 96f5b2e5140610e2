# I/O errors, corrupt pages and overdue I/O show in paxos_health() and move the term, unless a client has provoked them (M34).

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Moving qw(ask);
use PaxosKV::Wire qw(query);
use Test::More;

my $cluster = PaxosKV::Moving->new(faults => [ 1 .. 3 ], conf => "shared_buffers = '4MB'\nautovacuum = off\n");
$cluster->change(q{
	CREATE TABLE large (pad text) WITH (fillfactor = 10); GRANT ALL ON large TO app;
	INSERT INTO large SELECT repeat('x', 700) FROM generate_series(1, 1000)});
my $count = 'SELECT count(*) FROM large';
my $probers = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'paxoskv storage prober'";

sub primary { return ask($cluster->wire(3), 'SHOW paxoskv.node_id'); }
sub successor_of { my ($id) = @_; return $cluster->wait_for('another primary', sub { primary() =~ /^(?!$id)(\d)$/ && $1 }); }
sub path_on { return $cluster->query($_[0], "SELECT pg_relation_filepath('large')"); }
sub term { return $cluster->query(1, "SELECT revision FROM paxoskv.kv WHERE key = 'primary/term'"); }

# Damages the primary, and sends the request through another node.
sub moves_away
{
	my ($name, $id, $break, $request, $error) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->transfer($id);
	my $wire = $cluster->wire($id % 3 + 1);
	$break->($id);
	like(ask($wire, $request), $error, $name);
	comes_to_report($cluster, $id % 3 + 1, "degraded $id data_disk .*I/O errors", '... shows in the verdict');
	ok(successor_of($id), '... and moves the term');
	is(ask($wire, $count), 1000, '... to a node that works');
	return;
}

sub damage_file
{
	my ($id, $damage) = @_;
	$cluster->query($id, 'CHECKPOINT');
	open my $file, '+<', $cluster->node($id)->data_dir . '/' . path_on($id) or die "open: $!";
	$damage->($file);
	return close $file;
}

subtest 'errors that a client can raise' => sub {
	my $wire = $cluster->wire(2);
	comes_to_be_healthy($cluster, 2, 'a new cluster is healthy');
	my $term = term();
	my $index = 'CREATE INDEX ON own (peek(n))';
	ask($wire, q{CREATE TABLE own AS SELECT 1 AS n; CREATE INDEX ON own (n);
		CREATE FUNCTION peek(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM public.own WHERE n = $1); END'});
	is(ask($wire, "DO \$\$BEGIN RAISE 'invalid page in block 9999 of relation ${\path_on(1)}' USING errcode = '$_'; END\$\$"), $_, "RAISE $_")
	  for qw(58030 58P01 XX001 XX002);
	is(ask($cluster->wire(2), $_), 'XX001', 'a short read') for $index, "DO 'BEGIN $index; EXCEPTION WHEN OTHERS THEN RAISE; END'";
	$cluster->wait_for('the prober', sub { ask($cluster->wire(2), $index); $cluster->query(1, $probers) });
	$cluster->comes_to_show(1, $probers, 0, 'the prober finds nothing');
	unlike(health_of($cluster, 2), qr/data_disk/, 'the verdict is unchanged');
	is(term(), $term, '... and so is the term');
};

$cluster->expect([ $cluster->ids ], 'stall', like => qr{Input/output error});
my $unreadable = sub { $cluster->fault($_[0], 'read EIO ' . path_on($_[0])) };
sub await_confirmation { return $cluster->node($_[0])->wait_for_log(qr/this node's storage is failing: $_[1]/); }

moves_away('a read error that a function catches', 1, $unreadable, "DO 'BEGIN PERFORM ($count); EXCEPTION WHEN OTHERS THEN END'", qr/^DO/);
await_confirmation(1, 'could not read');
like($cluster->try(2, 'SELECT paxos_transfer_primary(1)')->{err}, qr/storage is failing/, 'the node cannot get the term back');

subtest 'a fault on all nodes' => sub {
	$unreadable->($_) for 2, 3;
	$cluster->wait_for('all nodes to fail', sub { ask($cluster->wire(1), $count); 3 == (() = health_of($cluster, 1) =~ /\|data_disk\|/g) });
	await_confirmation($_, 'could not read') for 2, 3;
	my $term = term();
	ask($cluster->wire(1), "SELECT pg_sleep(0.5); $count") for 1 .. 6;
	is(term(), $term, 'leaves the term where it is');
	like(health_of($cluster, 1), qr/^unavailable/, '... and is reported');
	$cluster->fault(1);
	ok($cluster->wait_for('node 1', sub { primary() eq '1' }), '... until a node is repaired');
	$cluster->fault($_) for 2, 3;
	comes_to_be_healthy($cluster, 1);
};

moves_away('a corrupt page', 2, sub { damage_file($_[0], sub { print { $_[0] } 'x' x (8192 * 1000) }) }, $count, qr/^XX001/);
await_confirmation(2, '.*invalid page');
$cluster->expect_snapshot(2);
$cluster->query(2, 'SELECT paxos_resync()');
comes_to_be_healthy($cluster, 1, 'paxos_resync() repairs it');

subtest 'a truncated file' => sub {
	$cluster->transfer(1);
	$cluster->change('CREATE TABLE cut (id int PRIMARY KEY) WITH (fillfactor = 10); INSERT INTO cut SELECT generate_series(1, 100)');
	my $file = $cluster->node(2)->data_dir . '/' . $cluster->query(2, "SELECT pg_relation_filepath('cut')");
	$cluster->stop(2);
	truncate $file, 8192 or die "truncate: $!";
	$cluster->start(2);
	$cluster->wait_for('an error', sub { $cluster->try(2, 'SET enable_seqscan = off; SET enable_bitmapscan = off; SELECT ctid FROM cut WHERE id = 100')->{state} eq 'XX001' });
	await_confirmation(2, '.*read only 0');
	$cluster->change('INSERT INTO cut SELECT generate_series(101, 400)');
	$cluster->stop(2);
	$cluster->start(2);
	$cluster->query(2, 'SELECT paxos_sync(), pg_sleep(3)');
	like(health_of($cluster, 1), qr/\|2\|data_disk/, 'is not repaired by growing again, nor by a restart');
	$cluster->change('DROP TABLE cut');
	comes_to_be_healthy($cluster, 1, '... but by dropping its table');
};

moves_away('a write error', 1, sub { $cluster->fault($_[0], 'write EIO /base/') }, 'INSERT INTO t VALUES (1)', qr/^58030/);
await_confirmation(1, '');
$cluster->fault(1);
comes_to_be_healthy($cluster, 1);

# The relay sends the query again, to the next primary.
moves_away('a read that hangs', 3, sub { $cluster->fault($_[0], 'read hold ' . path_on($_[0])) }, $count, qr/^1000$/);
$cluster->fault(3);

$cluster->transfer(1);
$cluster->fault(1, 'sync hold pg_wal');
$cluster->wire(2)->ask(query('INSERT INTO t VALUES (1)'));
comes_to_report($cluster, 2, 'degraded 1 data_disk', 'a flush of the WAL that hangs');
is(successor_of(1), 2, '... moves the term to the only node that is not suspect');
$cluster->fault(1);
comes_to_be_healthy($cluster, 2);

$unreadable->(2);
ask($cluster->wire(1), "SELECT pg_sleep(0.5); $count") for 1 .. 6;
is(primary(), 2, 'the term does not return to nodes whose faults have merely stopped showing');
$cluster->fault(2);

done_testing();
