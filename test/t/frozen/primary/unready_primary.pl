# A node that has claimed the term serves only after its replay has caught up.  If that does not happen, it must hand over (M34).
# For example, a full disk aborts a submitted transaction, and the node claims the next term before that is in its queue.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $timeout = 6;
my $cluster = PaxosKV::Primary->new(faults => [ 1 .. 3 ], conf => "paxoskv.primary_timeout = '${timeout}s'");
$cluster->query($cluster->primary, 'CREATE TABLE t (n int); CREATE UNLOGGED TABLE cache (n int)');

my $patient_transfer = "SET paxoskv.commit_timeout = '50s'; SELECT paxos_transfer_primary(1)";

# Among equal successors the lowest node ID wins, so node 3 is the last to get the term back.
sub freeze_replay
{
	my @ids = @_;
	$cluster->query(3, 'SELECT paxos_transfer_primary(3)');
	$cluster->is_same_everywhere('before the fault');
	$cluster->suspend_worker($_, 'replay worker') for @ids;
	return;
}

sub write_and_thaw
{
	$cluster->wait_for('a write', sub { my $id = $cluster->term_holder(3); $id && $cluster->try($id, 'INSERT INTO t VALUES (1)')->{ok} });
	$cluster->resume($_) for $cluster->ids;
	return;
}

sub has_handed_over { my ($id, $reason) = @_; return $cluster->node($id)->log_contains(qr/term as primary: \Q$reason/); }

subtest 'a full disk' => sub {
	freeze_replay(1);
	$cluster->wait_for('the claim', sub {
		$cluster->try(3, "SET statement_timeout = '2s'; SELECT paxos_transfer_primary(1)");
		$cluster->term_holder(3) == 1;
	});
	$cluster->fault(1, 'free 0');
	$cluster->wait_for('the handover', sub { $cluster->term_holder(3) != 1 });
	ok(has_handed_over(1, "the database's disk is full"), 'the node hands over without having served');
	$cluster->fault(1);
	write_and_thaw();
};

subtest 'two nodes whose replay is stuck' => sub {
	freeze_replay(1, 2);
	is($cluster->try(3, $patient_transfer)->{state}, '55000', 'the transfer reports that it has failed');
	$cluster->wait_for('the healthy node to get the term', sub { $cluster->term_holder(3) == 3 });
	ok(has_handed_over(1, 'replay did not catch up'), 'the log has the reason');
	write_and_thaw();
};

subtest 'the same node again' => sub {
	freeze_replay(1);
	cmp_ok($cluster->try(3, $patient_transfer)->{seconds}, '>=', 4 * $timeout,
		'it gets twice as long, in case all nodes are that slow');
	write_and_thaw();
};

subtest 'a successor that is stuck and has nobody to hand over to' => sub {
	freeze_replay(2);
	my $caller = $cluster->client(2);
	$caller->send("SET paxoskv.commit_timeout = '5s'; SELECT paxos_transfer_primary(2)");
	$cluster->wait_for('the claim', sub { $cluster->term_holder(2) == 2 });
	$cluster->fault($_, 'free 0') for 1, 3;
	like($caller->await->{value}, qr/does not serve yet/, 'the transfer says so');
	$cluster->fault($_) for 1, 3;
	write_and_thaw();
};

$cluster->is_same_everywhere('afterwards');
my $file = "SELECT pg_relation_filenode('cache')";
my $before = $cluster->query(1, $file);
$cluster->query(1, $_) for 'SELECT paxos_transfer_primary(1)', 'INSERT INTO t VALUES (1)';
is($cluster->query(1, $file), $before, 'a new primary does not rewrite an empty unlogged table, for which it would have to wait for readers');

done_testing();
