# The caller of paxos_transfer_primary() learns of its success even if the successor is slow to begin serving (M37).
# This is about the logical engine, whose successor claims the term before its replay has caught up.

use strict;
use warnings;

use PaxosKV::Relay;
use Test::More;

my $cluster = PaxosKV::Relay->new(nodes => 3);
$cluster->change('GRANT paxoskv_admin TO app');

my $commit_timeout = 5;
my $caller = $cluster->wire(3, 'paxoskv.commit_timeout' => "${commit_timeout}s");
my $term = "SELECT value FROM paxoskv.kv WHERE key = 'primary/term'";

sub begin_slow_transfer
{
	my ($primary, $id) = @_;
	# A node with a backlog does not claim the term, and a new primary commits in the background until it answers this.
	$cluster->query($primary, 'SELECT paxos_verify()');
	$cluster->wait_for('replay', sub { $cluster->try($id, 'TABLE replayed_1')->{ok} });
	$cluster->suspend_worker($id, 'replay worker');
	$caller->send(PaxosKV::Wire::query("SELECT paxos_transfer_primary($id)"));
	$cluster->comes_to_show(3, $term, $id, "node $id claims the term");
	return;
}

begin_slow_transfer(1, 2);
my $request = "SELECT revision FROM paxoskv.kv WHERE key = 'primary/successor'";
my $first_request = $cluster->query(3, $request);
my $second = PaxosKV::Wire->new($cluster->node(3), 'paxoskv.suspend_at' => 'transfer_pending');
$second->send(PaxosKV::Wire::query('SELECT paxos_transfer_primary(2)'));
$cluster->node(3)->wait_for_log(qr/\[${\$second->pid}\].*is suspended at step/);
$second->cancel;
like(join('|', @{ $second->await }{qw(state detail)}), qr/^40003\|.*The transfer could not be withdrawn/, 'a second call waits too');
is($cluster->query(3, $request), $first_request, '... but makes no request, which could outlive its caller');
# This outlasts both the caller's time limit for the claim and the relay's wait for the last replies of a former primary.
sleep 3 * $commit_timeout;
$cluster->resume(2);
is($caller->await->{state}, '00000', 'a relayed call succeeds once the successor serves');
is($caller->ask(PaxosKV::Wire::query('SHOW paxoskv.node_id'))->{values}[0], 2, '... and its session moves there');

begin_slow_transfer(2, 1);
$caller->cancel;
is($caller->await->{state}, '40003', 'the wait can be canceled, but not the transfer');
$cluster->resume(1);

# An open transaction holds up the transfer until the successor, which has reported that it is ready, can no longer claim the term.
$caller->ask(PaxosKV::Wire::query("SET paxoskv.commit_timeout = '15s'"));
$cluster->query(1, 'SELECT paxos_verify()');
my $writer = $cluster->client(1);
$writer->ask('BEGIN; INSERT INTO replayed_1 DEFAULT VALUES');
$caller->send(PaxosKV::Wire::query('SELECT paxos_transfer_primary(2)'));
my $is_ready = "SELECT split_part(value, ' ', 24)::bigint >= ($request) FROM paxoskv.kv WHERE key = 'primary/report/2'";
$cluster->comes_to_show(1, $is_ready, 't', 'the successor is ready');
$cluster->suspend_worker(2, 'term keeper');
$writer->ask('ROLLBACK');
$cluster->comes_to_show(3, $term, '0 2', 'the term is vacant');
$caller->cancel;
is($caller->await->{state}, '40003', 'the wait can be canceled then too');

done_testing();
