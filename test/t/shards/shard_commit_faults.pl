# A transaction across shards is interrupted after each of its commands: its coordinator, its home's leader or its participant's
# leader is killed or paused.  It takes effect in both shards or in neither, exactly once, and its keys become free.
#
# The seed chooses one case of each group.  PAXOSKV_TEST_ALL=1 runs all, and PAXOSKV_TEST_CASE those that match a pattern.

use strict;
use warnings;

use PaxosKV::ShardFaults;
use Test::More;

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
note "seed $seed";

# Shard a coordinates, and shard c looks on.  Shard b can fail over, and the keys decide whether it is the home.
my $store = PaxosKV::ShardFaults->new(shards => 3, nodes => { b => 3 });
my ($coordinator, $replicated) = $store->clusters;
$store->query('a', "SELECT paxos_split('$_')") for 2 .. 4;
$store->query('a', "SELECT paxos_move_range('$_->[0]', key => '$_->[1]')") for [ b => 1 ], [ c => 2 ], [ b => 3 ];

my $serial = 0;

# A transaction that changes a key in its home and a key in its participant from "old" to "new", if both are "old".
sub new_transaction
{
	my ($role_of_b) = @_;
	my $id = 't' . ++$serial;
	my %self = $role_of_b eq 'home'
	  ? (home => 'b', participant => 'c', keys => [ "1 $id", "2 $id" ])
	  : (home => 'c', participant => 'b', keys => [ "2 $id", "3 $id" ]);
	$store->query('a', "SELECT paxos_put('$_', 'old')") for @{ $self{keys} };
	return { %self, sql => txn_sql($id, 'old', @{ $self{keys} }) };
}

sub txn_sql
{
	my ($id, $expected, @keys) = @_;
	my $checks = join ', ', map { qq({"key": "$_", "value": "$expected"}) } defined $expected ? @keys : ();
	my $puts = join ', ', map { qq({"op": "put", "key": "$_", "value": "new"}) } @keys;
	return "SELECT paxos_txn('[$checks]', '[$puts]', '[]', '$id') ->> 'succeeded'";
}

# Starts the transaction, and returns when its coordinator has reached the step.  Step "answered" is the end of the call, when
# the participant may not have finished yet.
sub run_to
{
	my ($transaction, $step) = @_;
	my $client = $transaction->{client} = $coordinator->patient_client(1);
	$transaction->{pid} = $client->ask('SELECT pg_backend_pid()')->{value};
	if ($step eq 'answered')
	{
		$transaction->{answer} = $coordinator->ask($client, $transaction->{sql});
		return;
	}
	$store->suspend_at('a', $step);
	$client->send($transaction->{sql});
	$store->wait_until_suspended('a');
	return;
}

# What the coordinator's client was told: "true", "false", "refused" or "unknown".
sub answer_to
{
	my ($transaction) = @_;
	my $answer = $transaction->{answer} //= $transaction->{client}->await($coordinator->patience) // die 'the coordinator never answered';
	my $state = $answer->{state};
	return $state eq '00000' ? $answer->{value} : $state =~ /^(53000|57014)$/ ? 'refused' : $state =~ /^(40003|lost)$/ ? 'unknown' : $state;
}

sub terminate
{
	my ($transaction) = @_;
	$store->query('a', "SELECT pg_terminate_backend($transaction->{pid})");
	answer_to($transaction);
	return $store->wake('a');
}

sub retry { return $store->retry('c', @_); }

# Each read waits until its key is free.
sub values_of { return join ' ', map { retry("SELECT paxos_get('$_')") } @{ $_[0]{keys} }; }

sub overwrite_participant { return retry("SELECT paxos_put('$_[0]{keys}[1]', 'later', request_id => 'later $_[0]{keys}[1]')"); }

sub value_after { return $_[0] eq 'prepared' ? 'old' : 'new'; }

sub is_settled_without_coordinator
{
	my ($transaction, $step) = @_;
	my $value = value_after($step);
	return is(values_of($transaction), "$value $value", 'the workers ' . ($step eq 'prepared' ? 'abort' : 'finish') . ' it, and its keys are free');
}

# After overwrite_participant(), when everybody is back: nobody has written late, and a retry changes nothing.
sub is_final
{
	my ($transaction, $step) = @_;
	is(retry($transaction->{sql}), $step eq 'prepared' ? 'false' : 'true', 'a retry ' . ($step eq 'prepared' ? 'sees the later write' : 'gets the first result'));
	is_deeply([ $store->leftovers ], [], 'nothing is left behind');
	is(values_of($transaction), value_after($step) . ' later', 'the later write stands, and the home agrees with the outcome');
	return;
}

# ---------------------------------------------------------------- cases

sub coordinator_fails
{
	my ($step, $how, $role_of_b) = @_;
	my $transaction = new_transaction($role_of_b);
	run_to($transaction, $step);
	my $repair = $how =~ /killed|paused/ ? $store->break_node('a', 1, $how) : sub { $store->wake('a') };
	terminate($transaction) if $how eq 'terminated';
	$store->query('a', "SELECT pg_cancel_backend($transaction->{pid})") if $how eq 'canceled';

	is_settled_without_coordinator($transaction, $step);
	overwrite_participant($transaction);
	$repair->();
	like(answer_to($transaction), $step eq 'prepared' ? qr/^(false|refused|unknown)$/ : qr/^(true|unknown)$/, 'its client is not misled');
	return is_final($transaction, $step);
}

sub leader_fails
{
	my ($step, $role, $how, $has_coordinator) = @_;
	my $transaction = new_transaction($role);
	my $leader = $replicated->wait_for_leader;
	run_to($transaction, $step);
	my $repair = $store->break_node('b', $leader, $how);
	if ($has_coordinator) { $store->wake('a'); }
	else
	{
		terminate($transaction);
		is_settled_without_coordinator($transaction, $step);
	}

	# This retry may race with the first call.  If both took effect, the second would find its checks false.
	is(retry($transaction->{sql}), 'true', 'a retry through another shard succeeds while the leader is away');
	is(values_of($transaction), 'new new', '... in both shards');
	overwrite_participant($transaction);
	$repair->();
	like(answer_to($transaction), $step eq 'prepared' ? qr/^(true|refused|unknown)$/ : qr/^(true|unknown)$/, 'the first client is not misled');
	return is_final($transaction, 'decided');
}

# Leaves the transaction without a coordinator.  Returns the node and the process of the participant's worker, which has the
# home's answer and has not acted on it.
sub abandon
{
	my ($transaction, $step) = @_;
	$store->suspend_at($transaction->{participant}, 'settled');
	run_to($transaction, $step);
	my @worker = $store->wait_until_suspended($transaction->{participant});
	$store->break_node('a', 1, 'killed')->();
	return @worker;
}

sub leader_fails_while_settling
{
	my ($step, $role, $how) = @_;
	my $transaction = new_transaction($role);
	my ($id) = abandon($transaction, $step);
	my $leader = $role eq 'home' ? $replicated->wait_for_leader : $id;
	my @others = grep { $_ != $leader } $replicated->ids;
	my $repair = $how eq 'deposed' ? sub { $store->wake('b') } : $store->break_node('b', $leader, $how);
	$store->wake($transaction->{participant}, $role eq 'home' ? () : @others);
	$replicated->query($others[0], "SELECT paxos_transfer_leader($others[0])") if $how eq 'deposed';

	is_settled_without_coordinator($transaction, $step);
	overwrite_participant($transaction);
	$repair->();
	return is_final($transaction, $step);
}

sub home_is_down
{
	my ($step) = @_;
	my $transaction = new_transaction('participant');
	my ($id, $worker) = abandon($transaction, $step);
	my $repair = $store->break_node('c', 1, 'killed');
	# The next worker has to ask the home again.
	$replicated->wait_for('the worker to exit', sub { $replicated->query($id, "SELECT pg_terminate_backend($worker, 1000)") eq 'f' });
	$store->wake('b');

	my $held = $transaction->{keys}[1];
	is($store->try('b', "SET paxoskv.commit_timeout = '$_->[0]'; SELECT $_->[1]")->{state}, '53000', "$_->[1] is refused while the home is down")
	  for [ '2500ms', "paxos_get('$held')" ], [ '200ms', "paxos_put('$held', 'lost')" ];
	like($store->query('b', "SELECT paxos_put('$held, its neighbor', '')"), qr/^\d+$/, 'other keys of the participant can be written');
	is($store->query('a', txn_sql("beside $held", undef, "$held, another", "4 $held")), 'true', '... also across shards');
	$repair->();
	is_settled_without_coordinator($transaction, $step);
	overwrite_participant($transaction);
	return is_final($transaction, $step);
}

sub participant_is_down
{
	my $transaction = new_transaction('home');
	abandon($transaction, 'decided');
	my $repair = $store->break_node('c', 1, 'killed');

	my $key = "$transaction->{keys}[0], its neighbor";
	is($store->query('a', txn_sql($key, undef, $key, "4 $key")), 'true', 'the home decides another transaction');
	$replicated->query(1, 'SELECT paxos_sync()');
	$replicated->comes_to_show(1, 'SELECT commit_records FROM paxoskv.stat_shard', 1, "... deletes that one's record, and keeps the first");
	is($store->query('b', "SELECT paxos_get('$transaction->{keys}[0]')"), 'new', "the home's key is not held");
	$repair->();
	is_settled_without_coordinator($transaction, 'decided');
	overwrite_participant($transaction);
	return is_final($transaction, 'decided');
}

my (@sleepers, @coordinators, @leaders, @settlers, @outages);
for my $step (qw(prepared decided answered))
{
	for my $role (qw(home participant))
	{
		for my $how (qw(killed paused))
		{
			push @leaders, { name => "$step: the ${role}'s leader is $how", run => [ \&leader_fails, $step, $role, $how, 1 ] };
			next if $step eq 'answered';
			push @leaders, { name => "$step: the ${role}'s leader is $how, and the coordinator terminated", run => [ \&leader_fails, $step, $role, $how, 0 ] };
		}
		next if $step eq 'answered';
		push @settlers, { name => "$step and settled: the ${role}'s leader is $_", run => [ \&leader_fails_while_settling, $step, $role, $_ ] }
		  for qw(killed paused), $role eq 'participant' ? 'deposed' : ();
	}
	push @coordinators, { name => "$step: the coordinator is $_", run => [ \&coordinator_fails, $step, $_, 'home' ] }
	  for qw(killed paused), $step eq 'answered' ? () : qw(terminated canceled);
	next if $step eq 'answered';
	push @{ $step eq 'prepared' ? \@sleepers : \@coordinators },
	  { name => "$step: the coordinator wakes late, and shard b is the $_", run => [ \&coordinator_fails, $step, 'suspended', $_ ] }
	  for qw(home participant);
	push @outages, { name => "$step: the home is down", run => [ \&home_is_down, $step ] };
}
push @outages, { name => 'decided: the participant is down', run => [ \&participant_is_down ] };

for my $case (PaxosKV::ShardFaults::choose_cases($seed, \@sleepers, \@coordinators, \@leaders, [ @settlers, @outages ]))
{
	my ($function, @arguments) = @{ $case->{run} };
	subtest $case->{name} => $function, @arguments;
}
is_deeply([ $store->alarms ], [], 'no server has reported an internal error');

done_testing();
