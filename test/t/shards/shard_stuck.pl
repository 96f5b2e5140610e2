# Calls stay truthful while apply or a link is stuck, and a transaction whose home is down holds up only its own keys.

use strict;
use warnings;

use PaxosKV::ShardFaults;
use Test::More;

my $store = PaxosKV::ShardFaults->new(shards => 2);
my ($first, $home) = $store->clusters;

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }

on('a', "SELECT paxos_move_range('b', 'orders'); SELECT paxos_put('k', 'text', 'orders')");

subtest 'the first increment, which has to enable the feature' => sub {
	my $apply = $home->worker_pid(1, 'apply');
	$store->wait_until_settled;
	on('b', 'SELECT paxos_sync()');
	kill 'STOP', $apply;
	my $answer = $store->try('b', "SET paxoskv.commit_timeout = '1s'; SELECT paxos_increment('n', 1, 'orders')");
	kill 'CONT', $apply;
	is($answer->{state}, '53000', "does not report that command's unknown outcome as its own");
};

subtest 'locking again after the link to the first shard was lost' => sub {
	my $holder = $home->patient_client(1);
	$holder->ask($_) for 'BEGIN', "SELECT paxos_lock('long', '1 hour')";
	on('a', "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'shards'");
	$holder->ask("SELECT paxos_lock('long', '2 hours')");
	is(on('a', 'SELECT ttl FROM paxoskv.locks'), '02:00:00', 'changes the TTL');
	$holder->ask($_) for "SELECT paxos_unlock('long')", 'COMMIT';
};

subtest 'the outcome of a command by its name' => sub {
	on('b', "SELECT paxos_increment('n', 1, 'orders')");
	my $apply = $home->worker_pid(1, 'apply');
	kill 'STOP', $apply;
	my @errors = map { $store->try('b', "SET paxoskv.commit_timeout = '2s'; SELECT paxos_increment('$_', 1, 'orders')")->{err} } qw(n k);
	kill 'CONT', $apply;
	unlike($errors[1], qr/will be applied/, 'an increment that is chosen may still fail');
	my @questions = map { "SELECT outcome FROM paxos_outcome('$_')" } map { /40003.*?\b(s\d+-\d+)/s } @errors;
	is(join(', ', map { on('b', $_) } @questions), 'applied, not applied', 'its own shard knows the outcome');
	like($store->try('a', $questions[1])->{err}, qr/55000: .* belongs to shard "b"/, 'another shard refers to that one');
};

subtest 'a transaction that only reads and checks keys of a shard' => sub {
	on('a', "SELECT paxos_put('read', 'old', 'stock')");
	my $reading = q{SELECT paxos_txn('[{"partition": "stock", "key": "checked", "exists": false}]',
		'[{"op": "get", "partition": "stock", "key": "read"}, {"op": "get", "partition": "orders", "key": "k"}]', '[]') -> 'succeeded'};
	my $state_of = sub { $store->try('a', "SET paxoskv.commit_timeout = '1s'; $_[0]")->{state} };
	$store->suspend_at('a', 'settled');
	my ($coordinator, $writer) = map { $first->patient_client(1) } 1 .. 2;
	$coordinator->ask("SET paxoskv.shard_suspend_at = 'prepared'");
	$coordinator->send($reading);
	$store->wait_until_suspended('a');

	is($store->try($_, $reading)->{out}, 'true', "does not delay the same transaction through shard $_") for qw(a b);
	is($store->try('a', $reading =~ s/orders/stock/r)->{out}, 'true', '... nor one within that shard');
	is($state_of->("SELECT paxos_put('$_', 'new', 'stock')"), '53000', "a write of the $_ key waits") for qw(checked read);
	$writer->send("SELECT paxos_put('read', 'new', 'stock')");
	$first->wait_for('new readers to queue behind the writer', sub { $state_of->($reading) eq '53000' });
	on('a', "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_txn%'");
	$store->wake('a');
	$first->comes_to_show(1, "SELECT paxos_get('read', 'stock')", 'new', 'the write follows the transaction');
	is($store->try('a', $reading)->{out}, 'true', '... and readers continue');
	$store->wait_until_settled;
};

subtest 'a fenced transaction whose home is down' => sub {
	my ($holder, $bystander) = map { $first->patient_client(1) } 1 .. 2;
	my $token = $holder->ask("SELECT paxos_lock('fence')")->{value};
	$bystander->ask("SELECT paxos_lock('other')");
	# The first shard's worker must not settle the transaction before its home is gone.
	$store->suspend_at('a', 'settled');
	my $coordinator = $first->patient_client(1);
	$coordinator->ask("SET paxoskv.shard_suspend_at = 'prepared'");
	my $puts = join ', ', map { qq({"op": "put", "partition": "$_", "key": "k", "value": 1}) } qw(orders stock);
	$coordinator->send(qq{SELECT paxos_txn('[{"lock": "fence", "token": $token}]', '[$puts]', '[]')});
	$first->wait_for('the intent', sub { on('a', "SELECT count(*) FROM paxoskv.kv WHERE key LIKE 'shard/intent/%'") });
	$home->kill(1);

	$_->close for $holder, $bystander;
	$first->comes_to_show(1, 'SELECT name FROM paxoskv.locks', 'fence', 'other locks still end');
	is($store->try('a', "SET paxoskv.commit_timeout = '1s'; SELECT paxos_get('k', 'stock')")->{state}, '53000', 'a read of its key waits');
	is(on('a', "SELECT count(*) FROM paxos_log(${\ ($token + 1)}) WHERE kind = 'put' AND key = 'shard/pause'"), 0,
		'... without pausing other transactions');

	on('a', "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_txn%'");
	$home->start(1);
	$store->wake('a');
	$first->comes_to_show(1, 'SELECT count(*) FROM paxoskv.locks', 0, 'its own lock ends once it is settled');
};

done_testing();
