# Two shards of 0.7.0 are upgraded node by node, while clients run transactions across them and a range moves between the versions.
# PaxosKV::ShardHistory checks that the history is strictly serializable.

use strict;
use warnings;

use PaxosKV::ShardFaults;
use PaxosKV::ShardHistory;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
note "seed $seed";

my $store = PaxosKV::ShardFaults->new(shards => 2, nodes => 3, cluster => { install_path => $released });
my $history = PaxosKV::ShardHistory->new([ $store->clusters ], $seed, qw(2s 60s));
my $boundary = (PaxosKV::ShardHistory::boundaries())[4];
$store->query('a', "SELECT paxos_split('$boundary', 'spread'); SELECT paxos_move_range('b', 'spread', '$boundary')");

my ($moves, $is_moving) = (0, 1);
$history->add_client(sub {
		return if !$is_moving;
		my $shard = $moves++ % 2 ? 'a' : 'b';
		return { name => 'move', sql => "SELECT '=', paxos_move_range('$shard', 'whole')", background => 1, on_rows => sub { return } };
	});

sub check_round
{
	my ($when) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$history->make_progress('transfer', 'audit', 'move');
	return is(join("\n", $history->end_round), '', "the history has no anomaly $when");
}

check_round('under 0.7.0');
for my $id (1 .. 3)
{
	for my $name ($store->names)
	{
		$history->run(0.3);
		$store->shard($name)->restart_with(undef, $id);
		$store->shard($name)->wait_until_formed;
		check_round("after the upgrade of node $id of shard $name");
	}
}
for my $name ($store->names)
{
	$store->shard($name)->query($_, 'ALTER EXTENSION paxoskv UPDATE') for 1 .. 3;
	check_round("after shard $name has updated the extension");
}
$is_moving = 0;
is(join("\n", $history->end_round), '', '... nor at the end');
$history->finish;
is(join("\n", $store->leftovers), '', 'the shards have settled, and their nodes agree');

done_testing();
