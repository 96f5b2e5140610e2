# Leases and locks that many clients use at once: what a waiter costs and may do, and what a keep-alive must not disturb.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Wire qw(statement sync);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "max_prepared_transactions = 2\n");
my ($client, $other) = map { $cluster->patient_client(1) } 1, 2;

sub value { my ($session, $statement) = @_; return $cluster->ask($session, $statement)->{value}; }
sub commands { return $cluster->query($_[0], 'SELECT commands FROM paxos_status()'); }
sub passes { return value($client, qq{SELECT paxos_txn('[$_[0]]', '[]', '[]') -> 'succeeded'}); }

sub wait_for_queue
{
	my ($name, $n) = @_;
	$cluster->wait_for("$n in the queue", sub { $cluster->query(1, "SELECT count(*) FROM paxoskv.locks WHERE name = '$name'") == $n });
	return;
}

# Returns the number of pages that a query reads on its second run.
sub pages
{
	my ($query) = @_;
	my $plan = $cluster->query(1, "$query \\g /dev/null\nEXPLAIN (ANALYZE, BUFFERS, FORMAT YAML) $query");
	return ($plan =~ /Shared Hit Blocks: (\d+)/)[0] + ($plan =~ /Shared Read Blocks: (\d+)/)[0];
}

# ---------------------------------------------------------------- waiters

my $token = value($client, q{SELECT paxos_lock('queue', '1 h')});
my @waiters = map { $cluster->patient_client(1) } 0 .. 2;
my $last_pid = value($waiters[2], 'SELECT pg_backend_pid()');
for my $i (0 .. 2)
{
	$waiters[$i]->send(q{SELECT paxos_lock('queue') AS token});
	wait_for_queue('queue', $i + 2);
}
my @tokens = split /\n/, $cluster->query(1, q{SELECT token FROM paxoskv.locks WHERE NOT held ORDER BY 1});
is(passes(qq{{"lock": "queue", "token": $token}}), 'true', "the holder's token passes the fencing check");
is(passes(qq{{"lock": "queue", "token": $tokens[0]}}), 'false', "a waiter's token does not");

# A waiter also wakes once a second.
sub wakeups { return (slurp_file("/proc/$last_pid/status") =~ /^voluntary_ctxt_switches:\s*(\d+)/m)[0] - time; }
my $wakeups = wakeups();
$other->ask(q{SET lock_timeout = '1ms'});
$other->ask(q{SELECT paxos_lock('queue')}) for 1 .. 30;
$other->ask('RESET lock_timeout');
wait_for_queue('queue', 4);
cmp_ok(wakeups() - $wakeups, '<', 15, 'a waiter sleeps while others join and leave the queue');

value($client, "SELECT paxos_end_lease($tokens[1])");
is(($cluster->answers_of($waiters[1]))[0]->{state}, '42704', 'a waiter notices that its own lease was ended');
is($waiters[2]->await(0.2), undef, '... and its successor keeps waiting');
value($client, "SELECT paxos_end_lease($token)");
is(($cluster->answers_of($waiters[0]))[0]->{value}, $tokens[0], 'the first waiter gets the lock');
my $last_write = "SELECT revision FROM paxoskv.kv WHERE key LIKE 'lease/%' AND create_revision = $tokens[2]";
value($waiters[0], q{SELECT paxos_unlock('queue')});
is(($cluster->answers_of($waiters[2]))[0]->{value}, $tokens[2], 'the last one follows');
is($cluster->query(1, $last_write), $tokens[2], '... without a further write');
value($waiters[2], q{SELECT paxos_unlock('queue')});

# ---------------------------------------------------------------- ending a lease through a node that is behind

# Runs the statement on node 1 after node 2 has built the command that ends the lease.  Returns how many commands node 2 needed.
sub end_despite
{
	my ($lease, $statement) = @_;
	my $ender = $cluster->patient_client(2);
	$cluster->wait_until_equal;
	my ($before, $apply) = (commands(2), $cluster->worker_pid(2, 'apply'));
	kill 'STOP', $apply;
	value($client, $statement);
	$ender->send("SELECT paxos_end_lease($lease) AS behind");
	$cluster->wait_for('the call to wait',
		sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%AS behind%' AND wait_event_type = 'Extension'}) == 1 });
	kill 'CONT', $apply;
	is(($cluster->answers_of($ender))[0]->{value}, 't', "a lease ends despite $statement");
	return commands(2) - $before;
}

my $lease = value($client, q{SELECT paxos_lease('1 h')});
value($client, "SELECT paxos_lease_put($lease, 'raced/old', '')");
is(end_despite($lease, "SELECT paxos_keep_alive($lease)"), 1, '... with one command');
$lease = value($client, q{SELECT paxos_lease('1 h')});
end_despite($lease, "SELECT paxos_lease_put($lease, 'raced/put', '')");
$lease = value($client, q{SELECT paxos_lease('1 h')});
end_despite($lease, qq{SELECT paxos_txn('[]', '[{"op": "put", "key": "raced/txn", "value": "", "lease": $lease}]', '[]')});
is(value($client, q{SELECT count(*) FROM paxos_prefix('raced/')}), 0, 'no key has outlived its lease');

$token = $cluster->query(1, q{SELECT paxos_lock('busy', '1 h')});
my @holders = map { $cluster->patient_client(1) } 1 .. 4;
$_->send("DO \$\$ BEGIN LOOP PERFORM paxos_lease_put($token, 'busy/' || (random() * 500)::int, ''); END LOOP; END \$\$") for @holders;
$waiters[0]->send(q{SELECT paxos_lock('busy')});
wait_for_queue('busy', 2);
$cluster->wait_for('the holders to write', sub { $cluster->query(1, "SELECT paxos_sync() > $token + 100") eq 't' });
my $commands = commands(2);
my @enders = map { $cluster->patient_client($_) } 2, 3, 3, 3;
$_->send("SELECT paxos_end_lease($token, 'break'), (SELECT count(*) FROM paxos_prefix('busy/'))") for @enders;
is(join(' ', map { $_->{value} } $cluster->answers_of(@enders)), join(' ', ("t\t0") x 4), 'a busy lock can be broken, and each retry waits for its keys');
cmp_ok(commands(2) - $commands, '<=', 3, '... with three commands at most');
is(join(' ', map { $_->{state} } $cluster->answers_of($waiters[0], @holders)), '00000 42704 42704 42704 42704', '... and passes on');
is($cluster->query(1, "SELECT count(*) FROM paxoskv.kv WHERE key LIKE 'busy/%' OR create_revision = $token"), 0, '... leaving no row behind');
value($waiters[0], q{SELECT paxos_unlock('busy')});

# ---------------------------------------------------------------- locks that belong to a lease (K19)

my ($ann, $bob) = map { value($client, q{SELECT paxos_lease('1 h')}) } 1, 2;
$token = value($client, "SELECT paxos_lease_lock($ann, 'owned')");
$waiters[0]->send(q{SELECT paxos_lock('owned')});
wait_for_queue('owned', 2);
$waiters[1]->send("SELECT paxos_lease_lock($bob, 'owned')");
wait_for_queue('owned', 3);
value($other, "SELECT paxos_lease_unlock('owned', $token), paxos_lease_lock($ann, 'owned', '0')");
cmp_ok(($cluster->answers_of($waiters[0]))[0]->{value}, '>', $token, 'a lock passes on although its lease lasts, and has joined the queue again');
value($waiters[0], q{SELECT paxos_unlock('owned')});
$token = ($cluster->answers_of($waiters[1]))[0]->{value};
is(value($other, "SELECT paxos_lease_lock($bob, 'owned')"), $token, 'a retry on another node returns the same token');

# Node 2 still has the place when it is asked.
my $behind = $cluster->patient_client(2);
$cluster->wait_until_equal;
$cluster->suspend_worker(2, 'apply worker');
value($client, "SELECT paxos_lease_unlock('owned', $token)");
$behind->send("SELECT paxos_lease_lock($bob, 'owned', '0')");
$behind->await(0.3);
$cluster->resume(2);
is(($cluster->answers_of($behind))[0]->{value} // '', '', 'a node that is behind does not grant a lock that was released');

for my $call ("paxos_lease_put(%d, 'leader', 'stale')", 'paxos_keep_alive(%d)', 'count(remaining) FROM paxos_keep_alive_many(ARRAY[%d])',
	'paxos_end_lease(%d)', q{paxos_txn('[{"lease": %d}]', '[{"op": "delete", "key": "leader"}]', '[]') -> 'succeeded'})
{
	$token = value($client, "SELECT paxos_lease_lock($bob, 'released')");
	$cluster->wait_until_equal;
	$cluster->suspend_worker(2, 'apply worker');
	value($client, "SELECT paxos_lease_unlock('released', $token)");
	$behind->send(sprintf("SELECT $call", $token));
	$behind->await(0.3);
	$cluster->resume(2);
	my ($answer) = $cluster->answers_of($behind);
	like("$answer->{state} $answer->{value}", qr/^(42704 .*|00000 (0|f|false))$/s, "... nor accept its token in $call");
}

$token = value($client, "SELECT paxos_lease_lock($ann, 'retried')");
$cluster->suspend_at(2, 'lock_leaving');
$behind->send("SELECT paxos_lease_try_lock($bob, 'retried')");
$cluster->wait_until_suspended(2);
value($client, "SELECT paxos_lease_unlock('retried', $token)");
$token = value($client, "SELECT paxos_lease_try_lock($bob, 'retried')");
$cluster->resume(2);
is(($cluster->answers_of($behind))[0]->{value}, $token, 'a stalled attempt does not give up the lock that its retry has got');

my $wire = PaxosKV::Wire->new($cluster->node(1));
$wire->send(statement(q{SET default_transaction_isolation = 'repeatable read'}), sync());
$wire->await;
$wire->send(statement("SELECT paxos_lease_lock($ann, 'retried')"), statement(q{SELECT value FROM paxoskv.data WHERE key = 'guarded'}), sync());
wait_for_queue('retried', 2);
value($client, "SELECT paxos_put('guarded', 'new'), paxos_lease_unlock('retried', $token)");
is($wire->await->{values}[1], 'new', 'a query that follows the lock in a pipeline sees what the last holder wrote');

# Each holder goes on until its token no longer finds the lease, which has to be closed first.
$token = value($client, "SELECT paxos_lease_lock($ann, 'owned')");
$_->send("DO \$\$ BEGIN LOOP PERFORM paxos_lease_put($token, 'busy/' || (random() * 500)::int, ''); END LOOP; END \$\$") for @holders;
$cluster->wait_for('the holders to write', sub { $cluster->query(1, "SELECT count(*) > 50 FROM paxos_prefix('busy/')") eq 't' });
$commands = commands(2);
is(value($behind, "SELECT paxos_end_lease($token), (SELECT count(*) FROM paxos_prefix('busy/'))"), "t\t0", 'a busy lease can be ended by its token');
cmp_ok(commands(2) - $commands, '<=', 3, '... with three commands at most');
is(join(' ', map { $_->{state} } $cluster->answers_of(@holders)), '42704 42704 42704 42704', '... after which the token is useless');
value($client, "SELECT paxos_end_lease($bob)");
is($cluster->query(1, "SELECT count(*) FROM paxoskv.kv WHERE key ~ '^(lock|number|key|closed)/'"), 0, '... and no row is left');

# ---------------------------------------------------------------- finding a lease among many

value($client, q{SELECT count(paxos_lease_put(paxos_lease('1 h'), 'sessions/' || i, '')) FROM generate_series(1, 300) AS i});
$lease = value($client, q{SELECT paxos_lease('1 h')});
value($client, "SELECT paxos_lease_put($lease, 'sessions/last', '')");
is(value($client, q{SELECT paxoskv.lease_of('default', 'sessions/last')}), $lease, 'paxoskv.lease_of()');
cmp_ok(pages(q{SELECT paxoskv.lease_of('default', 'sessions/last')}), '<', 20, '... does not read the keys of older leases');
value($client, "SELECT paxos_end_lease($lease)");
cmp_ok(pages("SELECT paxos_end_lease($lease)"), '<', 10, 'a call on an ended lease does not read the other leases');

# ---------------------------------------------------------------- arguments

$lease = value($client, q{SELECT paxos_lease('1 h')});
is(passes(qq{{"lease": "$lease"}}), 'true', 'a lease can be a JSON string');
is($client->ask(qq{SELECT paxos_txn('[{"lease": "$_"}]', '[]', '[]')})->{state}, '22023', "... but not \"$_\"") for '', '7 up', '-1';
is($client->ask(qq{SELECT paxos_lease_put($lease, 'typed/' || i, v) FROM (VALUES (1, '[1,2]'::jsonb), (2, '{}')) AS t (i, v)})->{state},
	'00000', 'paxos_lease_put() takes jsonb');
$client->ask(qq{SELECT paxos_lease_put($lease, 'typed/' || i, 7) FROM generate_series(3, 4) AS i});
is(value($client, q{SELECT string_agg(value, ' ' ORDER BY key) FROM paxos_prefix('typed/')}), '[1, 2] {} 7 7', '... and integers');
is($client->ask(q{SELECT paxos_lease('1 s')})->{state}, '00000', 'a TTL of one second');
$lease = value($client, q{SELECT paxos_lease('1 year')});
is(value($client, "SELECT extract(epoch FROM ttl) = extract(epoch FROM interval '1 year') FROM paxoskv.leases WHERE lease = $lease"), 't',
	'a TTL of one year is as long as that of a key');
is($client->ask("SELECT paxos_lease('$_->[0]')")->{state}, $_->[1], "a TTL of $_->[0]") for [ '101 years 8 months', '00000' ], [ '102 years', '22023' ];

# ---------------------------------------------------------------- deferred writes

$client->ask('SET paxoskv.in_transaction = join');
for my $case ([ 'paxos_keep_alive', '00000' ], [ 'paxos_end_lease', '40001' ])
{
	$client->ask($_) for 'BEGIN', qq{SELECT paxos_txn('[{"lease": $lease}]', '[{"op": "put", "key": "checked", "value": ""}]', '[]')};
	value($other, "SELECT $case->[0]($lease)");
	is($client->ask('COMMIT')->{state}, $case->[1], "COMMIT after a check of the lease and $case->[0]()");
}

$lease = value($client, q{SELECT paxos_lease('1 h')});
$client->ask($_) for 'BEGIN', q{SELECT paxos_put('twice', 'first'), paxos_put('once', 'kept')}, "SELECT paxos_lease_put($lease, 'twice', 'second')", 'COMMIT';
is(value($other, q{SELECT concat_ws(' ', paxos_get('twice'), paxoskv.lease_of('default', 'twice'), paxos_get('once'))}),
	"second $lease kept", 'paxos_lease_put() replaces a deferred write of its key');

my $n_keys = 0;
for my $level ('READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE')
{
	for my $call (q{paxos_insert('%s/new', '1')}, q{paxos_insert('%s', '1')}, q{paxos_increment('%s')}, q{paxos_delete('%s')})
	{
		my $name = 'depended/' . ++$n_keys;
		my $key = $call =~ /new/ ? "$name/new" : $name;
		value($other, "SELECT paxos_put('$name', '7')");
		$client->ask($_) for "BEGIN ISOLATION LEVEL $level", 'SELECT ' . sprintf($call, $name), "SELECT paxos_put('$name/other', 'kept')",
		  map { "SELECT paxos_lease_put($lease, '$key', '$_')" } 'first', 'last';
		is($client->ask('COMMIT')->{state}, '00000', "$level: COMMIT after $call and paxos_lease_put()");
		is(value($other, "SELECT concat_ws(' ', paxos_get('$key'), paxoskv.lease_of('default', '$key'), paxos_get('$name/other'))"),
			"last $lease kept", '... leaves the key attached');
	}
}

$client->ask($_) for 'BEGIN', q{SELECT paxos_increment('counted')}, "SELECT paxos_lease_put($lease, 'counted', 10)";
is(value($client, q{SELECT paxos_increment('counted')}) . ' ' . $client->ask('COMMIT')->{state}, '11 00000', 'a later write sees the put');
$client->ask($_) for 'BEGIN ISOLATION LEVEL REPEATABLE READ', q{SELECT paxos_increment('counted')}, "SELECT paxos_lease_put($lease, 'counted', 20)";
is(value($client, q{SELECT paxos_increment('counted')}) . ' ' . $client->ask('COMMIT')->{state}, '21 00000', '... even above READ COMMITTED');
$client->ask($_) for 'BEGIN ISOLATION LEVEL REPEATABLE READ', "SELECT paxos_lease_put($lease, 'counted', 30)";
is(value($client, q{SELECT paxos_increment('counted')}) . ' ' . $client->ask('COMMIT')->{state}, '31 00000', '... and without an earlier one');

$client->ask($_) for 'BEGIN', q{SELECT paxos_insert('claimed', 'mine')};
value($other, q{SELECT paxos_put('claimed', 'theirs')});
is($client->ask("SELECT paxos_lease_put($lease, 'claimed', 'mine')")->{state}, '40001', 'a real conflict fails paxos_lease_put()');
$client->ask('ROLLBACK');
is(value($other, q{SELECT paxos_get('claimed')}), 'theirs', '... which has written nothing');
$client->ask($_) for 'BEGIN', q{SELECT paxos_delete('claimed')}, "SELECT paxos_lease_put($lease, 'claimed', 'mine')";
value($other, q{SELECT paxos_put('claimed', 'theirs')});
is($client->ask('COMMIT')->{state}, '40001', 'a later conflict fails the COMMIT');

for my $case ([ 'NULL', 'ROLLBACK', '' ], [ q{'1 h'}, 'ROLLBACK', '' ], [ 'NULL', 'COMMIT', 'done' ], [ q{'1 h'}, 'COMMIT', 'done' ])
{
	my ($ttl, $end, $result) = @$case;
	$client->ask('BEGIN');
	$token = value($client, "SELECT paxos_try_lock('job', $ttl)");
	$client->ask(qq{SELECT paxos_txn('[{"lock": "job", "token": $token}]', '[{"op": "put", "key": "result/$token", "value": "done"}]', '[]')});
	is(value($client, q{SELECT paxos_unlock('job') AND NOT paxos_unlock('job')}), 't', "paxos_unlock() after a deferred check of the token, with TTL $ttl");
	is(value($other, q{SELECT paxos_try_lock('job') IS NULL}), 't', '... keeps the lock for the transaction');
	is($client->ask($end)->{state}, '00000', "... until $end");
	value($other, q{SELECT paxos_lock('job')});
	is(value($other, "SELECT coalesce(paxos_get('result/$token'), '')") // '', $result, '... and the next holder sees the outcome');
	value($other, q{SELECT paxos_unlock('job')});
}

# The lease keeper would end the lock a moment later, so it is suspended.
$cluster->query(1, 'CREATE TABLE local_jobs (id int)');
for my $case ([ 'READ COMMITTED', 'NULL', 'SELECT' ], [ 'READ COMMITTED', q{'1 h'}, 'INSERT INTO local_jobs VALUES (1)' ], [ 'SERIALIZABLE', 'NULL', 'SELECT' ])
{
	my ($level, $ttl, $statement) = @$case;
	$token = value($client, "SELECT paxos_lock('job', $ttl)");
	value($client, "SELECT count(paxos_lease_put($token, 'job/' || k, 'attached')) FROM unnest('{a, b}'::text[]) AS k");
	$client->ask($_) for "BEGIN ISOLATION LEVEL $level", $statement,
	  qq{SELECT paxos_txn('[{"lock": "job", "token": $token}]', '[{"op": "put", "key": "job/b", "value": "detached"}]', '[]')},
	  q{SELECT paxos_unlock('job')};
	$cluster->suspend_worker(1, 'lease keeper');
	is($client->ask('COMMIT')->{state}, '00000', "COMMIT releases a lock: $level, TTL $ttl, $statement");
	is($cluster->query(2, q{SELECT paxos_try_lock('job', '1 h') IS NOT NULL AND paxos_unlock('job')}), 't', '... which is free at once');
	is($cluster->query(2, q{SELECT key, value FROM paxos_prefix('job/')}), 'job/b|detached', '... and has taken its keys with it');
	$cluster->resume(1);
}
$token = value($client, q{SELECT paxos_lock('job')});
$client->ask($_) for 'BEGIN', qq{SELECT paxos_txn('[{"lock": "job", "token": $token}]', '[]', '[]')}, q{SELECT paxos_unlock('job'), paxos_lock('job')}, 'COMMIT';
is(passes(qq{{"lock": "job", "token": $token}}), 'true', 'a lock that was taken again outlasts the COMMIT');

$cluster->wait_until_equal;
done_testing();
