# Clients on all nodes of three shards run transfers, audits and calls on single keys, and retry them under their request IDs,
# while ranges are split and moved, moves are canceled, and nodes and processes are killed and paused.  Each round has one fault.
# Its history must be strictly serializable, with one effect and one answer for each request ID, no effect of a refused call,
# and increasing revisions.  PaxosKV::ShardHistory has the clients and the check.
#
# PAXOSKV_TEST_SECONDS sets the duration, and PAXOSKV_TEST_SEED repeats the order of the faults.

use strict;
use warnings;

use PaxosKV::Random;
use PaxosKV::SerialOrder qw(find_order);
use PaxosKV::ShardFaults;
use PaxosKV::ShardHistory;
use Test::More;
use Time::HiRes qw(time);

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
my $seconds = $ENV{PAXOSKV_TEST_SECONDS} // 8;
note "seed $seed";
my $random = PaxosKV::Random->new($seed);
my $choices = PaxosKV::Random->new("$seed moves");

# ---------------------------------------------------------------- the checker itself

sub has_order
{
	my @transactions = map { my ($called, $returned, %rest) = @$_; +{ called => $called, returned => $returned, %rest } } @_;
	my ($end) = find_order({ values => { x => '', y => '' }, revisions => {} }, @transactions);
	return defined $end;
}

my @both = (writes => { x => 1, y => 1 });
ok(has_order([ 1, 8, @both ], [ 2, 3, reads => { x => '' } ], [ 4, 5, reads => { y => 1 } ]), 'a write may take effect at any time in its call');
ok(has_order([ 1, 3, writes => { x => 1 } ], [ 2, 4, writes => { x => 2 } ], [ 5, 6, reads => { x => 1 } ]), '... and before one that returns earlier');
ok(!has_order(@{ $_->[1] }), "the checker rejects $_->[0]")
  for [ 'a stale read', [ [ 1, 2, @both ], [ 3, 4, reads => { x => '' } ] ] ],
  [ 'half of a transaction', [ [ 1, 8, @both ], [ 2, 3, reads => { x => 1 } ], [ 4, 5, reads => { y => '' } ] ] ],
  [ 'a value that nobody wrote', [ [ 1, 2, reads => { x => 1 } ] ] ],
  [ 'write skew', [ [ 1, 3, reads => { x => '' }, writes => { y => 1 } ], [ 2, 4, reads => { y => '' }, writes => { x => 1 } ] ] ],
  [ 'a check that fails for no reason', [ [ 1, 2, @both ], [ 3, 4, differs => { x => 1, y => 1 } ] ] ],
  [ 'the deletion of a missing key', [ [ 1, 2, present => ['x'], writes => { x => '' } ] ] ],
  [ 'a revision that decreases', [ [ 1, 2, @both, revisions => { x => 9 } ], [ 3, 4, writes => { x => 2 }, revisions => { x => 8 } ] ] ];

# ---------------------------------------------------------------- the store and its clients

# A shard of one node is unavailable during each of its faults, and a shard of three fails over.
my %nodes = map { $_ => 3 } $random->sample($seconds < 60 ? 1 : 2, qw(a b c));
note 'shards with three nodes: ', join ' ', sort keys %nodes;
my $store = PaxosKV::ShardFaults->new(shards => 3, nodes => \%nodes, conf => "paxoskv.watch_buffer = '1MB'\n");
# Short timeouts make unknown outcomes common, and the long one lets a client get through on a slow machine.
my $history = PaxosKV::ShardHistory->new([ $store->clusters ], $seed, qw(3ms 15ms 300ms 2s 60s));
my @boundaries = PaxosKV::ShardHistory::boundaries();
$store->query('a', "SELECT paxos_split('$boundaries[4]', 'spread'); SELECT paxos_move_range('b', 'spread', '$boundaries[4]')");

my $is_moving = 1;

sub administer
{
	my ($name, $sql) = @_;
	return { name => $name, sql => "SELECT '=', $sql", background => 1, on_rows => sub { return } };
}

$history->add_client(sub {
		my ($shard, $key, $dice) = ($choices->pick($store->names), $choices->pick(@boundaries), $choices->between(1, 100));
		return if !$is_moving;
		return administer(split => "paxos_split('$key', 'spread')") if $dice <= 30;
		return administer(move => "paxos_move_range('$shard', 'spread', '$key')") if $dice <= 70;
		return administer(move => "paxos_move_range('$shard', 'whole')") if $dice <= 96;
		return administer(merge => "paxos_move_range('$shard', 'spread')");
	});

# To declare the opposite cancels a move, or reverses it if it has gone too far.
my $next_cancel = 0;
$history->add_client(sub {
		return if !$is_moving || time < $next_cancel;
		my $call = administer('look for a move', q{paxos_move_range(shard, partition, coalesce(start_key, 'k'))
			FROM (SELECT shard, partition, start_key FROM paxoskv.ranges WHERE moving_to IS NOT NULL LIMIT 1) AS moving});
		$call->{on_rows} = sub {
			return if !@_;
			$history->note_event('cancel');
			$next_cancel = time + $choices->between(0, 3);
			return;
		};
		return $call;
	});

# ---------------------------------------------------------------- faults

sub hold_on { return $history->run($random->between(3, 25) / 10); }

sub processes
{
	my ($cluster, $id, $condition) = @_;
	return split /\n/, $cluster->query($id, "SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND $condition");
}

# Sends a signal while calls are in flight, to those of these processes that are still the node's.
sub strike
{
	my ($cluster, $id, $signal, @pids) = @_;
	my $directory = $cluster->node($id)->data_dir;
	$history->rush(0.1);
	Time::HiRes::sleep($choices->between(0, 5) / 1000);
	@pids = grep { (readlink("/proc/$_/cwd") // '') eq $directory } @pids;
	$cluster->signal($id, $signal, @pids);
	return @pids;
}

# A stopped process may hold a lock that the whole node needs, so only the clients talk to the node meanwhile.
sub stop_for_a_while
{
	my @pids = strike(@_[ 0, 1 ], 'STOP', @_[ 2 .. $#_ ]);
	hold_on();
	kill 'CONT', @pids;
	return;
}

# One node has too few calls in flight, so this signal goes to each node of the shard, twice.
sub interrupt
{
	my ($cluster, $signal, $condition) = @_;
	strike($cluster, $_, $signal, processes($cluster, $_, $condition)) for ($cluster->ids) x 2;
	return;
}

my $coordinators = "backend_type = 'client backend' AND usename <> 'shards'";
my $links = "backend_type = 'client backend' AND usename = 'shards'";
my $worker = "backend_type = 'paxoskv shard worker'";
my %faults = (
	'kill the node' => sub {
		my ($cluster, $id) = @_;
		strike(@_, 'STOP', $cluster->pids($id));
		$cluster->kill($id);
		hold_on();
		$cluster->start($id);
	},
	'pause the node' => sub {
		my ($cluster, $id) = @_;
		strike(@_, 'STOP', $cluster->pids($id));
		$cluster->pause($id);
		hold_on();
		$cluster->resume($id);
	},
	'cut off the node' => sub { stop_for_a_while(@_, $_[0]->worker_pid($_[1], 'consensus')) },
	'stop apply' => sub { stop_for_a_while(@_, $_[0]->worker_pid($_[1], 'apply')) },
	'stop coordinators' => sub { stop_for_a_while(@_, processes(@_, $coordinators)) },
	'stop links' => sub { stop_for_a_while(@_, processes(@_, $links)) },
	'stop the shard worker' => sub { stop_for_a_while(@_, processes(@_, $worker)) },
	'cancel calls' => sub { interrupt($_[0], 'INT', "backend_type = 'client backend'") },
	'terminate coordinators' => sub { interrupt($_[0], 'TERM', $coordinators) },
	'terminate links' => sub { interrupt($_[0], 'TERM', $links) },
	'terminate the shard worker' => sub { strike(@_, 'TERM', processes(@_, $worker)) });

# ---------------------------------------------------------------- rounds

my $until = time + $seconds;
my ($rounds, @anomalies, @due) = (0);
while (!@anomalies && ($rounds < 2 || time < $until))
{
	@due = $random->shuffle(sort keys %faults) if !@due;
	my ($fault, $name) = (shift @due, $random->pick($store->names));
	my $cluster = $store->shard($name);
	my ($is_leader, $anyone) = ($random->chance(70), $random->pick($cluster->ids));
	my $id = $is_leader ? $cluster->wait_for_leader : $anyone;
	note 'round ', ++$rounds, ": $fault, on node $id of shard $name";
	$history->run(0.3);
	$faults{$fault}->($cluster, $id);
	$history->make_progress('transfer', 'audit', 'move');
	@anomalies = $history->end_round;
	note $history->summary if $rounds % 50 == 0;
}

# However slow the machine is, the history has each of these.
for my $event ('transfer across shards', 'repeat', 'delete', 'get_many', 'range of whole', 'split', 'cancel')
{
	$history->make_progress($event) if !@anomalies && !$history->count($event);
}
$is_moving = 0;
push @anomalies, $history->end_round if !@anomalies;
$history->finish;
note "$rounds rounds; ", $history->summary;

is(join("\n", @anomalies), '', "the history of seed $seed is strictly serializable, and the watcher has followed it");
is_deeply([ $store->leftovers ], [], 'no intents, records, moves or foreign rows are left, and the nodes of each shard agree');
is_deeply([ $store->alarms ], [], 'no server has reported an internal error');

done_testing();
