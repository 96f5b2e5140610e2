# Calls stay truthful while apply or a link is stuck, and a transaction whose home is down holds up only its own keys.

use strict;
use warnings;

use PaxosKV::ShardFaults;
use Test::More;

my $store = PaxosKV::ShardFaults->new(shards => 2);
my ($first, $home) = $store->clusters;

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }

on('a', "SELECT paxos_move_range('b', 'orders'); SELECT paxos_put('k', 'text', 'orders')");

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
	$coordinator->ask("SET paxoskv.suspend_at = 'prepared'");
	$coordinator->send($reading);
	$store->wait_until_suspended('a');

	is($store->try($_, $reading)->{out}, 'true', "does not delay the same transaction through shard $_") for qw(a b);
	is($store->try('a', $reading =~ s/orders/stock/r)->{out}, 'true', '... nor one within that shard');
	is($state_of->("SELECT paxos_put('$_', 'new', 'stock')"), '53000', "a write of the $_ key waits") for qw(checked read);
	$writer->send("SELECT paxos_put('read', 'new', 'stock')");
	is($store->try('a', $reading)->{out}, 'true', 'readers do not queue behind a writer that a lasting intent blocks');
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
	$coordinator->ask("SET paxoskv.suspend_at = 'prepared'");
	my $puts = join ', ', map { qq({"op": "put", "partition": "$_", "key": "k", "value": 1}) } qw(orders stock);
	$coordinator->send(qq{SELECT paxos_txn('[{"lock": "fence", "token": $token}]', '[$puts]', '[]')});
	$first->wait_for('the intent', sub { on('a', "SELECT count(*) FROM paxoskv.kv WHERE key LIKE 'shard/intent/%'") });
	$home->kill(1);

	$_->close for $holder, $bystander;
	$first->comes_to_show(1, 'SELECT name FROM paxoskv.locks', 'fence', 'other locks still end');
	is($store->try('a', "SET paxoskv.commit_timeout = '1s'; SELECT paxos_get('k', 'stock')")->{state}, '53000', 'a read of its key waits');
	is($store->try('a', "SET paxoskv.commit_timeout = '1s'; SELECT paxos_delete_prefix('k', 'stock')")->{state}, '53000', '... as does a range delete');
	is(on('a', "SELECT count(*) FROM paxos_log(${\ ($token + 1)}) WHERE kind = 'put' AND key = 'shard/pause'"), 0,
		'... without pausing other transactions');

	on('a', "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_txn%'");
	$home->start(1);
	$store->wake('a');
	$first->comes_to_show(1, 'SELECT count(*) FROM paxoskv.locks', 0, 'its own lock ends once it is settled');
};

# From here on, no intent gets old enough for the first shard to settle it, or for its lease keeper to skip a lease.
$store->wait_until_settled;
$first->stop(1);
$first->node(1)->append_conf('postgresql.conf', "paxoskv.election_timeout = '1min'");
$first->start(1);
$first->wait_until_formed;

# Leaves an intent with that check in the first shard.  Returns a function that aborts it.
sub hold
{
	my ($check) = @_;
	my $coordinator = $first->patient_client(1);
	my $pid = $coordinator->ask('SELECT pg_backend_pid()')->{value};
	my $offset = -s $first->node(1)->logfile;
	$coordinator->ask("SET paxoskv.suspend_at = 'prepared'");
	$coordinator->send(qq{SELECT paxos_txn('[$check]', '[{"op": "get", "partition": "orders", "key": "n"}]', '[]')});
	$first->node(1)->wait_for_log(qr/suspended at step "prepared"/, $offset);
	return sub { kill 'INT', $pid; $coordinator->await; $coordinator->close; };
}

subtest 'the lease keeper meets a new intent' => sub {
	my $holder = $first->patient_client(1);
	my $token = $holder->ask("SELECT paxos_lock('fence')")->{value};
	my $abort = hold(qq({"lock": "fence", "token": $token}));
	my $waiting = "SELECT xact_start FROM pg_stat_activity WHERE backend_type = 'paxoskv lease keeper' AND xact_start < now() - interval '50 ms'";
	my %turns;
	$holder->close;
	$first->wait_for('the keeper to begin new turns', sub { $turns{ on('a', $waiting) } = 1; 4 <= grep { $_ } keys %turns });
	is(on('a', 'SELECT name FROM paxoskv.locks'), 'fence', 'it gives up its turn instead of waiting for the intent');
	my $bystander = $first->patient_client(1);
	$bystander->ask("SELECT paxos_lock('free')");
	$bystander->close;
	$first->comes_to_show(1, 'SELECT name FROM paxoskv.locks', 'fence', '... ends other locks');
	$abort->();
	$first->comes_to_show(1, 'SELECT count(*) FROM paxoskv.locks', 0, '... and ends the lock later');
};

subtest 'renewing a held lease and a free one' => sub {
	my ($held, $free) = map { on('a', "SELECT paxos_lease('1 hour')") } 1 .. 2;
	my $abort = hold(qq({"lease": $held}));
	is($store->try('a', "SET paxoskv.commit_timeout = '1s'; SELECT paxos_keep_alive_many(ARRAY[$held, $free])")->{state}, '53000', 'fails');
	is(on('a', "SELECT revision > $free FROM paxoskv.kv WHERE key LIKE 'lease/%' AND create_revision = $free"), 't', '... but renews the free one');
	$abort->();
};

subtest 'a range delete beside an old intent on other keys' => sub {
	my $abort_old = hold('{"partition": "stock", "key": "old", "exists": false}');
	my $since = on('a', "SELECT paxos_put('mark', '') + 1 FROM pg_sleep(0.6)");
	my $pauses = "SELECT count(*) FROM paxos_log($since) WHERE kind = 'put' AND key = 'shard/pause'";
	my $session = $first->patient_client(1);
	$session->ask("SET paxoskv.commit_timeout = '300ms'");
	# On a slow machine, the second intent can be old as well by the time of the delete.
	$first->wait_for('a pause', sub {
		my $abort_new = hold('{"partition": "stock", "key": "new", "exists": false}');
		$session->ask("SELECT paxos_delete_prefix('new', 'stock')");
		$abort_new->();
		return on('a', $pauses);
	});
	pass('still pauses new transactions');
	$abort_old->();
};

subtest 'deferred writes' => sub {
	my $session = $first->patient_client(1);
	on('a', "SELECT paxos_lease_put(paxos_lease('1 hour'), 'n', '100')");
	$session->ask($_) for 'SET paxoskv.in_transaction = "join"', 'BEGIN', 'SAVEPOINT s', "SELECT paxos_increment('n', 1000)";
	is($session->ask("SELECT count(paxoskv.lease_of('default', 'n'))")->{value}, 0, 'detach their key');
	is(on('a', "SELECT paxos_increment('n')"), 101, 'are invisible to other sessions');
	$session->ask($_) for 'ROLLBACK TO s', "SELECT paxos_put('m', '1')";
	is($session->ask('COMMIT')->{state}, '40001', 'keep their checks after a rollback to a savepoint');

	$session->ask($_) for 'BEGIN', 'SAVEPOINT s', ("SELECT paxos_increment('often')", 'ROLLBACK TO s') x 3, "SELECT paxos_put('m', '1')", 'COMMIT';
	my $revision = on('a', "SELECT revision FROM paxoskv.data WHERE key = 'm'");
	is(on('a', "SELECT count(*) FROM paxos_log($revision) WHERE key = 'often'"), 1, '... but only one for each key');

	$session->ask($_) for 'BEGIN', 'SAVEPOINT s', "SELECT paxos_increment('often')", 'ROLLBACK TO s', 'NOTIFY done';
	is($session->ask('COMMIT')->{state}, '00000', '... and none if all of them were rolled back');
};

subtest 'readers stop yielding to a writer' => sub {
	my $session = $first->patient_client(1);
	my $check = '{"partition": "stock", "key": "read", "exists": true}';
	my $reading = qq{SELECT paxos_txn('[$check]', '[{"op": "get", "partition": "orders", "key": "n"}]', '[]')};
	my $value_of = sub { $session->ask($_[0])->{value} };
	my $retries = 'SELECT retries FROM paxoskv.stat_shard';
	my $retries_of_reader = sub {
		$first->wait_for('the finish', sub { $value_of->('SELECT intents FROM paxoskv.stat_shard') == 0 });
		my ($before, undef, $after) = map { $value_of->($_) } $retries, $reading, $retries;
		return $after - $before;
	};

	my $abort = hold($check);
	$session->ask($_) for $reading, 'SET paxoskv.commit_timeout = 40', "SELECT paxos_put('read', 'x', 'stock')", "SET paxoskv.commit_timeout = '1min'";
	$abort->();
	is($retries_of_reader->(), 0, 'once the last reader before it is aborted');

	$abort = hold($check);
	$session->send("SELECT paxos_put('read', 'y', 'stock')");
	$first->wait_for('new readers to queue behind the writer',
		sub { $store->try('a', "SET paxoskv.commit_timeout = '1s'; $reading")->{state} eq '53000' });
	$abort->();
	$session->await;

	my $reader = $first->patient_client(1);
	$session->ask("SET paxoskv.suspend_at = ''");
	$store->suspend_at('a', 'prepared');
	$first->wait_for('the setting', sub { $reader->ask('SHOW paxoskv.suspend_at')->{value} });
	$reader->send($reading);
	$store->wait_until_suspended('a');
	my $before = on('a', $retries);
	my $puts = join ', ', map { qq({"op": "put", "partition": "$_", "key": "read", "value": 1}) } qw(orders stock);
	$session->send("SELECT paxos_txn('[]', '[$puts]', '[]')");
	$first->wait_for('the writer to be refused', sub { on('a', $retries) > $before });
	$store->wake('a');
	is($session->await->{state} . ' ' . $retries_of_reader->(), '00000 0', 'once its transaction across shards has finished');
};

done_testing();
