# I/O errors and overdue I/O move the primary, unless a client has provoked them.  damaged_databases.pl has
# corrupt pages.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Moving qw(ask);
use PaxosKV::Serving;
use Test::More;

my $cluster = PaxosKV::Serving->moving(faults => [ 1 .. 3 ], conf => "shared_buffers = '4MB'\nautovacuum = off\n");
$cluster->change(q{
	CREATE TABLE large (pad text) WITH (fillfactor = 10); GRANT ALL ON large TO app;
	INSERT INTO large SELECT repeat('x', 700) FROM generate_series(1, 1000)});
my $count = 'SELECT count(*) FROM large';

sub path_on { return $cluster->query($_[0], "SELECT pg_relation_filepath('large')"); }
sub term { return $cluster->status(1, 'term'); }

# Damages the primary, and sends the request through another node.
sub moves_away
{
	my ($name, $fault, $request, $answer) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $id = $cluster->settle;
	my $witness = $id % 3 + 1;
	my $wire = $cluster->wire($witness);
	# A node hands over for this reason at most once an hour.
	unlink $cluster->node($id)->data_dir . '/pgsql_tmp_paxoskv_handover';
	my $offset = -s $cluster->node($id)->logfile;
	$cluster->fault($id, $fault);
	like(ask($wire, $request), $answer, $name);
	# The restart of a former primary ends its overdue I/O, so only errors stay in the verdict.
	comes_to_report($cluster, $witness, "\\w+ $id data_disk .*I/O errors", '... shows in the verdict') if $fault =~ /EIO/;
	my $next = $cluster->wait_for('another primary', sub { $cluster->status($witness, 'primary_id') =~ /^(?!$id)(\d)$/ && $1 });
	ok($cluster->node($id)->log_contains('term as primary: its disk is full or failing', $offset), '... is logged as the reason');
	is(ask($cluster->wire($next), $count), 1000, '... and moves the primary to a node that works');
	$cluster->fault($id);
	return comes_to_be_healthy($cluster, $next);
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
	# The prober lives too briefly to be seen in pg_stat_activity.
	$cluster->configure(1, 'log_min_messages = debug1');
	my $has_probed = sub { ask($cluster->wire(2), $index); $cluster->node(1)->log_contains(qr/storage prober.* exited with exit code 0/) };
	ok($cluster->wait_for('the prober', $has_probed), 'the prober runs');
	$cluster->configure(1, 'log_min_messages = warning');
	unlike(health_of($cluster, 2), qr/data_disk/, '... and finds nothing');
	is(term(), $term, '... so the term is unchanged');
};

my $path = path_on(1);
moves_away('a read error that a function catches', "read EIO $path", "DO 'BEGIN PERFORM ($count); EXCEPTION WHEN OTHERS THEN END'", qr/^DO/);
moves_away('a write error', 'write EIO /base/', 'INSERT INTO t VALUES (1)', qr/^58030/);

# The relay sends these requests again, to the next primary.
moves_away('a read that hangs', "read hold $path", $count, qr/^1000$/);
moves_away('a flush of the WAL that hangs', 'sync hold pg_wal', 'INSERT INTO t VALUES (1)', qr/^INSERT 0 1$/);

subtest 'a fault on all nodes' => sub {
	my ($primary, @standbys) = ($cluster->settle, $cluster->standbys);
	my $term = term();
	# The primary comes last, so it has no healthy successor at any time.
	for my $id (@standbys, $primary)
	{
		my $node = $cluster->node($id);
		unlink $node->data_dir . '/pgsql_tmp_paxoskv_handover';
		$cluster->fault($id, "read EIO $path");
		$cluster->wait_for("node $id to confirm its fault", sub { $cluster->try($id, $count); -e $node->data_dir . '/pgsql_tmp_paxoskv_fault' });
		comes_to_report($cluster, $primary, "\\w+ $id data_disk .*I/O errors", "is reported for node $id");
	}
	is($cluster->try($primary, 'SELECT pg_sleep(3); INSERT INTO t VALUES (1)')->{err}, '', 'the primary goes on serving');
	is(term(), $term, '... in the same term');
	$cluster->fault($_) for @standbys;
	my $next = $cluster->primary(not => $primary);
	is(ask($cluster->wire($next), $count), 1000, '... until the others are repaired, and one of them takes over');
	$cluster->fault($primary);
	comes_to_be_healthy($cluster, $next, 'the cluster is healthy once all are');
};

done_testing();
