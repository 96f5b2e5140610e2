# Shards whose nodes are lost: a node that loads a snapshot, a shard without a majority, and a forced new cluster on a node that
# has missed a move (N14).

use strict;
use warnings;

use PaxosKV::ShardFaults;
use Test::More;

my $store = PaxosKV::ShardFaults->new(shards => 2, nodes => 3);

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }

sub refused
{
	my ($shard, $sql, $expected, $what) = @_;
	my $answer = $store->try($shard, $sql);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return like("$answer->{state} $answer->{err}", qr/^$expected/s, $what);
}

sub owners_of
{
	my ($partition) = @_;
	return join ' ', grep { on($_, "SELECT paxoskv.owns('$partition', 'k') FROM paxos_sync()") eq 't' } $store->names;
}

sub put_both
{
	my ($value, @partitions) = @_;
	my $puts = join ', ', map { qq({"op": "put", "key": "k", "partition": "$_", "value": "$value"}) } @partitions;
	return "SELECT paxos_txn('[]', '[$puts]', '[]') ->> 'succeeded'";
}

# Node 3 of a shard misses the move of a partition to the other shard, and is then the only node left.
sub lose_move
{
	my ($name, $partition, $destination) = @_;
	my $cluster = $store->shard($name);
	$store->wait_until_settled;
	$cluster->wait_until_equal;
	$cluster->stop(3);
	$cluster->wait_until_formed;
	$store->retry($destination, "SELECT paxos_move_range('$destination', '$partition')");
	$store->retry($destination, "SELECT paxos_put('k', 'moved', '$partition')");
	$store->wait_until_settled;
	$cluster->forget_node($_) for 1, 2;
	$cluster->start(3);
	$cluster->wait_for('the majority to be missed', sub { $cluster->refuses(3) });
	return;
}

sub force
{
	my ($name) = @_;
	my $sql = q{SELECT paxos_force_new_cluster(current_setting('paxoskv.cluster_name'), 'a flood')};
	return $store->shard($name)->wait_for("shard $name to be forced", sub { $store->try($name, $sql)->{ok} });
}

sub check_detached
{
	my ($name, $other, $moved, $kept) = @_;
	is(on($name, "SELECT value FROM paxoskv.kv WHERE partition = '$moved'"), 'old', 'the survivor has missed the move');
	is(on($name, 'SELECT state FROM paxoskv.stat_shard'), 'detached', 'and is detached');
	refused($name, "SELECT $_", qq{55000 .*shard "$name" is detached.*paxos_add_shard}, "it refuses $_")
	  for "paxos_get('k', '$moved')", "paxos_get('k', '$moved', 'local')", "paxos_put('k', 'stale', '$moved')",
	  "paxos_prefix('', partition => '$kept')", "paxos_watch(NULL, '', '0', '$kept')", "paxos_lease('1 min')";
	is(on($name, 'SELECT count(*) FROM paxoskv.owned_keys'), 0, 'and owns no keys');
	refused($other, "SELECT paxos_put('k', 'stale', '$kept')", '55000 .*paxos_add_shard', 'the other shard is told why');
	is(on($other, "SELECT paxos_get('k', '$moved')"), 'moved', 'and serves the range that has moved');
	return;
}

sub check_reattached
{
	my ($name, $other, $moved, $kept) = @_;
	is(owners_of($moved), $other, 'after paxos_add_shard(), the range that has moved has one owner');
	is(owners_of($kept), $name, 'and so has the range that has stayed');
	is(on($_, "SELECT paxos_get('k', '$moved'), paxos_get('k', '$kept')"), 'moved|old', "shard $_ reads both") for $store->names;
	is(on($name, put_both('new', $moved, $kept)), 'true', 'a transaction across shards');
	is(on($other, "SELECT paxos_get('k', '$moved'), paxos_get('k', '$kept')"), 'new|new', 'takes effect');
	$store->wait_until_settled;
	is(on($name, "SELECT count(*) FROM paxoskv.owned_keys WHERE partition = '$moved'"), 0, 'the stale rows are not its own');
	return;
}

# A partition's name begins with the shard that it is in at first.
on('a', "SELECT paxos_put('k', 'old', '$_')") for qw(a_home a_kept a_moved b_held b_kept b_moved);
on('a', "SELECT paxos_move_range('b', '$_')") for qw(b_held b_kept b_moved);

subtest 'a snapshot with moved ranges and an intent' => sub {
	my ($home, $cluster) = $store->clusters;
	my $revision = on('a', "SELECT paxos_put('other', 'x', 'b_held', 'before the snapshot')");
	my $coordinator = $home->patient_client(1);
	$store->suspend_at('b', 'settled');
	$store->suspend_at('a', 'decided', 1);
	$coordinator->send(put_both('new', 'a_home', 'b_held'));
	$store->wait_until_suspended('a');

	my $id = $cluster->wait_for_leader % 3 + 1;
	$cluster->expect_snapshot($id);
	$cluster->wait_for('a snapshot', sub { $cluster->answer($id, 'SELECT paxos_resync()')->{ok} });
	$cluster->wait_until_equal;
	is($cluster->query($id, 'SELECT intents FROM paxoskv.stat_shard'), 1, 'the node has the intent');
	like($cluster->try($id, "SET paxoskv.commit_timeout = 200; SELECT $_")->{err}, qr/ (53000|40003):/, "which holds back $_")
	  for "paxos_get('k', 'b_held')", "paxos_cas('k', 'old', 'lost', 'b_held')";
	$store->wake($_) for $store->names;
	is($coordinator->await($home->patience)->{value}, 'true', 'the transaction ends');
	is($cluster->query($id, "SELECT paxos_get('k', 'b_held'), paxos_get('k', 'a_home')"), 'new|new', 'and the node applies its part');
	is($cluster->query($id, "SELECT paxos_put('other', 'x', 'b_held', 'before the snapshot')"), $revision, 'it knows the request IDs');
	is_deeply([ $store->leftovers ], [], 'all nodes agree');
};

subtest 'a shard without a majority' => sub {
	lose_move('b', 'b_moved', 'a');
	refused('a', "SELECT paxos_put('k', 'stale', 'b_kept')", '53000 .*shard "b" is unavailable.*majority.*was not applied', 'a write');
	refused('a', "SELECT paxos_get('k', 'b_kept')", '53000 .*shard "b" is unavailable.*majority', 'a read');
	refused('a', put_both('stale', 'a_kept', 'b_kept'), '53000 .*shard "b" is unavailable', 'a transaction across shards');
	is(on('a', "SELECT paxos_get('k', 'a_kept'), paxos_put('k', 'newer', 'a_home') > 0"), 'old|t', 'the other shard works');
	is(on('a', "SELECT state, detail ~ 'majority' FROM paxoskv.shards WHERE name = 'b'"), 'unreachable|t', 'and shows the reason');

	my $empty = PaxosKV::Shards->new(shards => 1, join => 0);
	refused('a', "SELECT paxos_add_shard('b', '" . $empty->addresses('a') . "', force => true)", '55000 .*still running', 'it cannot be replaced');
	$empty->shard('a')->stop(1);
};

subtest 'a forced shard' => sub {
	force('b');
	check_detached('b', 'a', 'b_moved', 'b_kept');
	$store->add('b');
	check_reattached('b', 'a', 'b_moved', 'b_kept');
};

subtest 'a forced first shard' => sub {
	lose_move('a', 'a_moved', 'b');
	force('a');
	check_detached('a', 'b', 'a_moved', 'a_kept');
	$store->add('a');
	check_reattached('a', 'b', 'a_moved', 'a_kept');
	on('b', "SELECT paxos_move_range('a', 'a_moved')");
	is(owners_of('a_moved') . ' ' . on('b', "SELECT paxos_get('k', 'a_moved')"), 'a new', 'ranges move again');
};

is_deeply([ $store->alarms ], [], 'no server has reported an internal error');

done_testing;
