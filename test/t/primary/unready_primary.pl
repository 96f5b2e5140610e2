# A node that has claimed the term serves only after its replay has caught up.  If that does not happen, it must hand over (M34).
# For example, a full disk aborts a submitted transaction, and the node claims the next term before that is in its queue.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $timeout = 6;
my $cluster = PaxosKV::Primary->new(faults => [ 1 .. 3 ], conf => "paxoskv.primary_timeout = '${timeout}s'");
$cluster->query($cluster->primary, 'CREATE TABLE t (n int)');

my ($stuck, $witness) = $cluster->secondaries;
my $replay;
END { kill 'CONT', $replay if $replay; }

# Gives the term to a node whose replay worker is frozen, injects a fault there, and returns the seconds until another node has the term.
sub hands_over
{
	my ($reason, @fault) = @_;
	my $idle_replay = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv replay worker' AND wait_event_type = 'Extension'";
	$cluster->wait_for('replay', sub { $cluster->try($stuck, 'TABLE t')->{ok} });
	$replay = $cluster->wait_for('an idle replay worker', sub { $cluster->query($stuck, $idle_replay) });
	kill 'STOP', $replay;
	my ($begun, $offset) = (time, -s $cluster->node($stuck)->logfile);
	$cluster->wait_for('the claim', sub {
		$cluster->try($witness, "SET statement_timeout = '2s'; SELECT paxos_transfer_primary($stuck)");
		$cluster->term_holder($witness) == $stuck;
	});
	$cluster->fault($stuck, @fault);
	my $new = $cluster->wait_for('another primary', sub { my $id = $cluster->term_holder($witness); $id != $stuck && $id });
	my $seconds = time - $begun;
	$cluster->wait_for('a write', sub { $cluster->try($new, 'INSERT INTO t VALUES (1)')->{ok} });
	ok($cluster->node($stuck)->log_contains(qr/term as primary: \Q$reason/, $offset), "the node hands over without having served: $reason");
	$cluster->fault($stuck);
	kill 'CONT', $replay;
	$cluster->is_same_everywhere('afterwards');
	return $seconds;
}

hands_over("the database's disk is full", 'free 0');
hands_over('replay did not catch up');
cmp_ok(hands_over('replay did not catch up'), '>=', 4 * $timeout, 'the next time it waits twice as long, in case all nodes are that slow');

done_testing();
