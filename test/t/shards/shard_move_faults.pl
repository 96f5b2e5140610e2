# A move is interrupted after each of its steps, while clients use its keys: the leader of its source, of its destination or of the
# first shard is killed or paused, its worker is deposed and wakes late, it is canceled, or the source's watch ring overflows.
# The range ends up with one owner and exactly the rows that were written, and the clients' history is strictly serializable.
#
# The seed chooses one case of each group.  PAXOSKV_TEST_ALL=1 runs all, and PAXOSKV_TEST_CASE those that match a pattern.

use strict;
use warnings;

use List::Util qw(any);
use PaxosKV::Random;
use PaxosKV::ShardFaults;
use PaxosKV::ShardHistory;
use Test::More;

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
note "seed $seed";
my $random = PaxosKV::Random->new($seed);

my @steps = qw(cleared exported imported released taken_over purged);
my (@leaders, @deposed, @cancellations);
for my $step (@steps)
{
	for my $victim ('source', 'destination', 'first shard')
	{
		push @leaders, { name => "$step: the ${victim}'s leader is $_", run => [ \&leader_fails, $step, $victim, $_ ] } for qw(killed paused);
	}
	push @deposed, { name => "$step: a deposed worker wakes $_", run => [ \&worker_wakes_late, $step, $_ ] }
	  for 'after the move', 'after a move back', 'during a move back', $step =~ /cleared|ported/ ? 'before the takeover' : ();
	push @cancellations, { name => "$step: the move is canceled", run => [ \&move_is_canceled, $step ] };
}
my @gaps = map { { name => "$_: the watch ring overflows", run => [ \&ring_overflows, $_ ] } } qw(exported imported);
my @cases = PaxosKV::ShardFaults::choose_cases($seed, \@leaders, \@deposed, [ @cancellations, @gaps ]);

# Partition "whole" moves between shards b and c.  Shard c is never broken, so the test's own calls go there.
my $store = PaxosKV::ShardFaults->new(shards => 3, nodes => { a => (any { $_->{name} =~ /first shard/ } @cases) ? 3 : 1, b => 3 },
	conf => "paxoskv.watch_buffer = '1MB'\n");
# A client that timed out could leave an intent, which a suspended worker would not settle.
my $history = PaxosKV::ShardHistory->new([ $store->clusters ], $seed, '180s');
$store->query('a', "SELECT paxos_split('k06', 'spread'); SELECT paxos_move_range('c', 'spread', 'k06')");

# ---------------------------------------------------------------- ballast

# These keys lie on both sides of the clients' keys, and make the copy take several pages.
my @ballast = map { ("b$_", "z$_") } 10 .. 33;
my (%expected, $serial);

sub fill
{
	my @keys = grep { ($expected{$_} // '') ne 'large' } @ballast;
	$store->query('c', "SELECT paxos_put(key, rpad('large', 64000), 'whole') FROM unnest('{" . join(',', @keys) . "}'::text[]) AS key");
	$expected{$_} = 'large' for @keys;
	return;
}

# Overwrites, deletes and adds keys in all pages.
sub churn
{
	my $value = 'change ' . ++$serial;
	my @operations;
	for my $key (map { @ballast[ $_ + 2 * $random->between(0, 5), $_ + 2 * $random->between(6, 23) ] } 0, 1)
	{
		my ($deleted, $put) = $random->shuffle($key, "$key-new");
		delete $expected{$deleted};
		$expected{$put} = $value;
		push @operations, qq({"op": "delete", "partition": "whole", "key": "$deleted"}),
		  qq({"op": "put", "partition": "whole", "key": "$put", "value": "$value"});
	}
	my $result = $store->retry('c', "SELECT paxos_txn('[]', '[" . join(', ', @operations) . "]', '[]', '$value') ->> 'succeeded'");
	die $result if $result ne 'true';
	return;
}

# ---------------------------------------------------------------- moves

sub start_move
{
	my ($shard) = @_;
	my $client = $store->shard('c')->patient_client(1);
	$client->send("SELECT paxos_move_range('$shard', 'whole')");
	return { client => $client, shard => $shard };
}

sub answer_to
{
	my ($move) = @_;
	my $answer;
	$history->run_until("the move to shard $move->{shard}", sub { $answer = $move->{client}->await(0) });
	return $answer;
}

# If the first shard fails over, the caller may have to ask again.
sub finish_move
{
	my ($move) = @_;
	my $answer;
	$history->run_until("the end of the move to shard $move->{shard}", sub {
			$answer = $move->{answer} //= $move->{client}->await(0) or return 0;
			return 1 if $answer->{state} !~ /^(53000|40003)$/;
			%$move = %{ start_move($move->{shard}) };
			return 0;
		});
	die "the move to shard $move->{shard} failed: @{ $answer->{rows} }" if $answer->{state} ne '00000';
	return;
}

# Lets the worker of a shard go on to a step, and returns its node.
sub advance
{
	my ($shard, $step) = @_;
	$store->suspend_at($shard, $step);
	return await_step($shard);
}

sub await_step
{
	my ($shard) = @_;
	$history->run_until("the worker of shard $shard to reach its step", sub { scalar $store->suspended($shard) });
	return ($store->suspended($shard))[0];
}

# Starts a move, and returns it with the node whose worker is suspended at the step.  Keys change during the copy and, unless
# nobody owns them, at that step.
sub run_to
{
	my ($source, $destination, $step) = @_;
	finish_move(start_move($source));
	fill();
	my @stops = $step =~ /cleared|imported/ || ($step eq 'exported' && $random->chance(50)) ? $step : ('imported', $step);
	$store->suspend_at($destination, $stops[0]);
	my ($move, $id) = (start_move($destination));
	for my $stop (@stops)
	{
		$id = $id ? advance($destination, $stop) : await_step($destination);
		next if $stop eq 'released';
		churn();
		$history->make_progress;
	}
	return ($move, $id);
}

sub is_intact_in
{
	my ($owner) = @_;
	$history->make_progress;
	is(join("\n", $history->end_round), '', 'the history is strictly serializable, and the watcher has followed it');
	is_deeply([ $store->leftovers ], [], 'nothing is left behind');
	is(join(' ', grep { $store->query($_, "SELECT paxos_sync() > 0 AND paxoskv.owns('whole', 'k')") eq 't' } $store->names), $owner,
		"only shard $owner owns the range");
	is($store->query('a', "SELECT shard FROM paxoskv.ranges WHERE partition = 'whole'"), $owner, '... as the directory says');
	my $rows = $store->query('c', "SELECT key, rtrim(value) FROM paxos_range(partition => 'whole') WHERE key NOT LIKE 'k%'");
	is_deeply({ map { split /\|/ } split /\n/, $rows }, \%expected, '... and it has exactly the rows that were written');
	return;
}

# ---------------------------------------------------------------- cases

sub leader_fails
{
	my ($step, $victim, $how) = @_;
	my ($source, $destination) = $victim eq 'destination' ? qw(c b) : qw(b c);
	my $shard = $victim eq 'first shard' ? 'a' : 'b';
	my ($move, $id) = run_to($source, $destination, $step);
	$id = $store->shard($shard)->wait_for_leader if $victim ne 'destination';
	$history->rush(0.05);
	my $repair = $store->break_node($shard, $id, $how);
	$store->wake($destination);
	finish_move($move);    # while the leader is away
	churn();
	$repair->();
	return is_intact_in($destination);
}

# Unlike a paused node, this one hears of its successor, and can pass on what its worker submits.
sub worker_wakes_late
{
	my ($step, $when) = @_;
	my ($move, $id) = run_to('c', 'b', $step);
	my @others = grep { $_ != $id } $store->shard('b')->ids;
	if ($when eq 'before the takeover') { $store->suspend_at('b', 'released', @others); }
	else { $store->wake('b', @others); }
	$store->shard('b')->query($others[0], "SELECT paxos_transfer_leader($others[0])");

	if ($when eq 'before the takeover') { await_step('b'); }
	else
	{
		finish_move($move);
		churn();
	}
	$store->suspend_at('c', 'imported') if $when eq 'during a move back';
	$move = start_move('c') if $when =~ /back/;
	await_step('c') if $when eq 'during a move back';
	finish_move($move) if $when eq 'after a move back';

	$store->wake('b', $id);
	$history->run(0.3);    # nothing shows that it has acted, but it has a head start
	$store->wake($_) for qw(b c);
	finish_move($move);
	return is_intact_in($move->{shard});
}

# Before the release, the source keeps the range.  Afterwards the range has to arrive, and moves back.
sub move_is_canceled
{
	my ($step) = @_;
	my ($source, $destination) = $random->shuffle(qw(b c));
	my ($move) = run_to($source, $destination, $step);
	my $cancellation = start_move($source);
	is(answer_to($move)->{state}, '55000', "the move's caller is told of the cancellation");
	$store->wake($destination);
	finish_move($cancellation);
	return is_intact_in($source);
}

sub ring_overflows
{
	my ($step) = @_;
	my ($source, $destination) = $random->shuffle(qw(b c));
	my ($move) = run_to($source, $destination, $step);
	$store->query('c', "SELECT paxos_put('z-overflow', rpad('overflow', 64000), 'whole') FROM generate_series(1, 40)");
	$expected{'z-overflow'} = 'overflow';
	advance($destination, 'cleared');    # the copy starts over
	churn();
	$store->wake($destination);
	finish_move($move);
	return is_intact_in($destination);
}

for my $case (@cases)
{
	my ($function, @arguments) = @{ $case->{run} };
	subtest $case->{name} => $function, @arguments;
}
$history->finish;
note $history->summary;
is_deeply([ $store->alarms ], [], 'no server has reported an internal error');

done_testing();
