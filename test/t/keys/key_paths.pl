# Random calls on keys, leases and locks get the answers that PaxosKV::KeyModel predicts, on every path that a call can take.
#
# PAXOSKV_TEST_CALLS is the number of calls on each path, and PAXOSKV_TEST_SEED repeats a run.

use strict;
use warnings;

use JSON::PP;
use PaxosKV::KeyModel;
use PaxosKV::Physical;
use PaxosKV::Session;
use PaxosKV::Shards;
use Test::More;

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
my $calls_per_path = $ENV{PAXOSKV_TEST_CALLS} // 400;
my $json = JSON::PP->new->allow_nonref;
my $quiet = "log_statement = none\n";
note "PAXOSKV_TEST_SEED=$seed";

# The state of the path that is being tested.
my ($session, $model, $calls, @recent);

sub try_sql
{
	my ($sql) = @_;
	my $result = $session->run(PaxosKV::Cluster::patience(), $sql);
	push @recent, "$sql\n    => $result->{out}$result->{err}";
	shift @recent if @recent > 10;
	return $result;
}

sub run_sql { my ($sql) = @_; return try_sql($sql)->{ok} || die "the last statement failed\n"; }

# Returns whether the call has succeeded, and dies if the model disagrees.
sub check_call
{
	my ($call) = @_;
	my $result = try_sql("SELECT coalesce(to_jsonb($call->{sql}), 'null')");
	$calls++;
	return 0 if grep { $result->{err} =~ /ERROR:  $_/ } @{ $call->{errors} // [] };
	return 1 if $result->{ok} && !$call->{errors} && PaxosKV::KeyModel::matches($call->{expected}, $json->decode($result->{out}));
	die 'call ', $calls, ' should have given ', explain($call->{errors} // $call->{expected} // 'NULL'), "\n";
}

sub check_path
{
	my ($name, $node, $round, %flags) = @_;
	my $administered = delete $flags{primary} // $node;
	($session, $model, $calls, @recent) = (PaxosKV::Session->new($node, 'postgres'), PaxosKV::KeyModel->new(partition => $name, %flags), 0);
	srand $seed;
	{
		delete local $ENV{PGUSER};
		$administered->safe_psql('postgres', "SELECT paxos_keep_history('$_', '1 day', '$name')") for PaxosKV::KeyModel::history_prefixes();
	}
	my $agrees = eval {
		while ($calls < $calls_per_path)
		{
			check_call($model->draw_lease_call) for 1 .. 4;
			$round->();
			check_call($model->read_all);
			check_call($model->read_history);
		}
		1;
	};
	my $difference = $@;
	return ok($agrees, "$name: $calls calls") || diag join "\n", "PAXOSKV_TEST_SEED=$seed", @recent, $difference;
}

sub draw_call { return rand() < 0.4 ? $model->draw_read : $model->draw_write; }

sub immediate_calls
{
	check_call(draw_call()) for 1 .. 10;
	return;
}

# One transaction, which begins with the given statements and has savepoints.
sub deferred_calls
{
	my @statements = @_;
	local $model->{deferred} = 1;
	my $before = my $savepoint = $model->savepoint;
	run_sql($_) for 'BEGIN', 'SET LOCAL paxoskv.in_transaction = join', @statements, 'SAVEPOINT s';
	for (1 .. 15)
	{
		if (!check_call(draw_call()) || rand() < 0.05)
		{
			run_sql('ROLLBACK TO s');
			$model->roll_back($savepoint);
		}
		elsif (rand() < 0.3)
		{
			run_sql('SAVEPOINT s');
			$savepoint = $model->savepoint;
		}
	}
	my $end = rand() < 0.8 ? 'COMMIT' : 'ROLLBACK';
	run_sql($end);
	$model->roll_back($before) if $end eq 'ROLLBACK';
	return $model->commit;
}

my $store = PaxosKV::Shards->new(shards => 2, join => 0, conf => $quiet);

# Splits the partition over both shards, or reunites it, between some writes and their retries.
sub retried_calls
{
	my @applied;
	for (1 .. ($calls_per_path > 10_000 ? 300 : 50))
	{
		my $call = $model->draw_write;
		$call->{sql} =~ s/\)\z/, request_id => 'call $calls')/;
		push @applied, $call if check_call($call);
	}
	my ($shard, $key) = $model->{split} ? ('a', $model->{split}) : ('b', PaxosKV::KeyModel::pick('a', 'm'));
	$store->query('a', "SELECT paxos_split('m', 'retried'); SELECT paxos_move_range('$shard', 'retried', '$key')");
	$model->{split} = $shard eq 'b' && $key;
	check_call($_) for @applied;
	return;
}

my ($first, $second) = map { $store->shard($_)->node(1) } qw(a b);
check_path('direct', $first, \&immediate_calls);
check_path('deferred', $first, \&deferred_calls);

$store->add($_) for qw(a b);
$store->query('a', "SELECT paxos_split('m', 'across shards'); SELECT paxos_move_range('b', 'across shards', 'm')");
check_path('forwarded', $second, \&immediate_calls);
check_path('across shards', $second, \&immediate_calls, split => 1);
check_path('retried', $second, \&retried_calls, moves => 1);

my $physical = PaxosKV::Physical->new(nodes => 2, conf => $quiet);

local $ENV{PGUSER} = 'app';
check_path('physical', $physical->node(2), sub { immediate_calls(); deferred_calls(); }, primary => $physical->node(1));
is(try_sql('SHOW paxoskv.node_id')->{out}, 1, '... and that session did run on the primary, through a standby');

done_testing();
