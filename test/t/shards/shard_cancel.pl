# A move can be canceled while its source or its destination is down, so that the moves behind it can run.

use strict;
use warnings;

use PaxosKV::ShardFaults;
use Test::More;

my $store = PaxosKV::ShardFaults->new(shards => 3);
my $first = $store->shard('a');

sub move
{
	my ($partition, $shard, $timeout) = @_;
	return $store->try('a', "SET statement_timeout = '${\ ($timeout // '2min')}'; SELECT paxos_move_range('$shard', '$partition')")->{state};
}

# Runs a move from shard b to shard c up to a step, and kills one of them.  Returns a function that starts it again.
sub lose_during_move
{
	my ($lost, $step) = @_;
	$store->suspend_at('c', $step);
	my $mover = $first->patient_client(1);
	$mover->send("SELECT paxos_move_range('c', 'orders')");
	$store->wait_until_suspended('c');
	my $repair = $store->break_node($lost, 1, 'killed');
	$store->wake('c');
	return sub { $repair->(); $mover->close; };
}

sub is_intact
{
	my $count = "SELECT count(*) FROM paxoskv.kv WHERE partition = 'orders'";
	$store->shard('c')->comes_to_show(1, $count, 0, 'the destination drops its copy');
	return is($store->retry('c', "SELECT paxos_get('k', 'orders')"), 'kept', 'the source still serves the range');
}

$store->query('a', "SELECT paxos_lease_put(paxos_lease('1 hour'), 'k', 'leased', 'orders')");
is(move('orders', 'b'), '55000', 'a leased key prevents a move');
$store->query('a', "SELECT paxos_put('k', 'kept', 'orders')");
is(move('orders', 'b'), '00000', '... until it is detached');

# Being added again must not count as a reattachment.
my $addresses = $store->query('a', "SELECT addresses FROM paxoskv.shards WHERE name = 'c'");
$store->query('a', "SELECT paxos_remove_shard('c')");
$store->retry('a', "SELECT paxos_add_shard('c', '$addresses')");

for my $case ([ 'c', 'imported', 'b' ], [ 'b', 'cleared', 'c' ])
{
	my ($lost, $step, $survivor) = @$case;
	subtest "shard $lost is lost before the release" => sub {
		my $repair = lose_during_move($lost, $step);
		is(move('orders', 'b'), '00000', 'the move is canceled');
		is(move("other $lost", $survivor), '00000', 'the next move runs');
		$repair->();
		is_intact();
	};
}

for my $lost (qw(b c))
{
	subtest "shard $lost is lost after the release" => sub {
		my $repair = lose_during_move($lost, 'released');
		is(move('orders', 'b', '8s'), '57014', 'the cancellation waits');
		$repair->();
		is(move('orders', 'b'), '00000', '... and then moves the range back');
		is_intact();
	};
}
is_deeply([ $store->leftovers, $store->alarms ], [], 'nothing is left behind');

done_testing();
