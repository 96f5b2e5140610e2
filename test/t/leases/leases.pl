# Leases: one that lives with its connection ends when that does, whatever ends it; one with a ttl lasts so long after each sign
# of life, whoever leads and whatever stands still, and no longer than that when all is well.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;
use Time::HiRes qw(time sleep);

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
srand $seed;
note "PAXOSKV_TEST_SEED=$seed";

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my @ids = $cluster->ids;

sub wait_until_gone
{
	my ($id, $key, $what) = @_;
	my $begun = time;
	$cluster->wait_for("the end of $key", sub { $cluster->get($id, $key) eq '' }, 4 * $cluster->patience);
	pass(sprintf '%s: its key is gone after %.3f s', $what, time - $begun);
	return;
}

# ---------------------------------------------------------------- of a connection

sub holder
{
	my ($id, $key) = @_;
	my $client = $cluster->patient_client($id);
	my $answer = $cluster->ask($client, "SELECT paxos_lease_put(paxos_lease(), '$key', 'here')");
	is($answer->{state}, '00000', "a connection of node $id has a lease") or diag(join "\n", @{ $answer->{rows} });
	return $client;
}

my $client = holder(1, 'exits');
my $other = holder(2, 'stays');
$client->close;
wait_until_gone(3, 'exits', 'the client ends');
$client = holder(1, 'killed');
kill 'KILL', $client->{pid};
wait_until_gone(3, 'killed', 'kill -9 of the client');
$client = holder(1, 'terminated');
$cluster->query(1, q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE '%terminated%' AND pid <> pg_backend_pid()});
wait_until_gone(3, 'terminated', 'its backend is terminated');
$client = holder(1, 'discarded');
$client->ask('DISCARD ALL');
wait_until_gone(3, 'discarded', 'DISCARD ALL');
$client = holder(1, 'crashed');
$cluster->kill(1);
$cluster->start(1);
wait_until_gone(3, 'crashed', 'its server is killed, and back');
is($cluster->get(3, 'stays'), 'here', 'one whose connection lives is there all the time');

# Long after its 10 s its node has renewed it, though a VACUUM FULL keeps that from applying anything.
my $changes = $cluster->patient_client(3);
$changes->ask('BEGIN');    # only the transaction that took a lock with a ttl can change its terms
$cluster->ask($changes, q{SELECT paxos_lock('changes', '1 h')});
my $leaves = holder(2, 'leaves');
my $let_go = $cluster->hold_table(2, 'paxoskv.kv');
$leaves->close;
sleep 12;
$let_go->();
is($cluster->get(3, 'stays'), 'here', '... and after more than its time');
wait_until_gone(3, 'leaves', 'one whose connection has ended meanwhile');
is($other->ask('SELECT 1')->{state}, '00000', '... its connection, too');

# Node 3 has had no connection to speak for in that time.
$cluster->ask($changes, q{SELECT paxos_lock('changes')});
$changes->ask('COMMIT');
my $renewal = q{SELECT revision FROM paxos_get_row('node/3', 'paxoskv:leases')};
my $last = $cluster->query(3, $renewal);
$cluster->wait_for('its keeper to renew it', sub { $cluster->query(3, $renewal) > $last });
is($changes->ask(q{SELECT paxos_unlock('changes')})->{value}, 't', 'a lock that had a ttl lives with its connection from then on');

# ---------------------------------------------------------------- by a ttl

my $ttl = 4;
my $lease = $cluster->query(1, "SELECT paxos_lease('$ttl s')");
my $called = time;
$cluster->query(1, "SELECT paxos_lease_put($lease, 'flag', 'on')");
$cluster->wait_for('the flag to go', sub { $cluster->get(2, 'flag') eq '' }, 4 * $cluster->patience);
cmp_ok(time - $called, '>=', $ttl, 'a lease that nobody keeps alive lasts its ttl');
is($cluster->try(2, "SELECT paxos_keep_alive($lease)")->{state}, '42704', '... and then there is none');

# The leader stands still for several ttl, then all nodes are killed: who keeps it alive meanwhile has it all the time.
my $kept = 0;
my $refused = '';

sub keep_alive_for
{
	my ($lease, $seconds, @through) = @_;
	my $until = time + $seconds;
	while (time < $until)
	{
		my $begun = time;
		my $answer = $cluster->try($through[ rand @through ], "SET paxoskv.commit_timeout = '1s'; SELECT paxos_keep_alive($lease)");
		$refused = "$answer->{err}, " . ($begun - $kept) . ' s after the last one' if $answer->{state} eq '42704' && $begun - $kept < 10;
		$kept = $begun if $answer->{ok};
		sleep 0.2;
	}
	return;
}

$lease = $cluster->query(1, q{SELECT paxos_lease('10 s')});
$cluster->query(1, "SELECT paxos_lease_put($lease, 'kept', 'yes')");
$kept = time;
my $leader = $cluster->wait_for_leader;
$cluster->pause($leader);
keep_alive_for($lease, 12, grep { $_ != $leader } @ids);
$cluster->resume($leader);
keep_alive_for($lease, 3, @ids);
$cluster->kill($_) for @ids;
$cluster->start($_) for @ids;
$cluster->wait_until_formed;
keep_alive_for($lease, 2, @ids);
is($refused, '', 'no lease ends within its ttl after a sign of life');
my $there = $cluster->get(2, 'kept');
ok($there eq 'yes' || time - $kept > 10, 'what is kept alive is there after a paused leader and a restart of all');
$cluster->query(1, "SELECT paxos_end_lease($lease)");
is($cluster->get(3, 'kept'), '', 'its end takes its keys along');

# ---------------------------------------------------------------- many keys, written while it ends

$lease = $cluster->query(2, q{SELECT paxos_lease('1 h')});
$cluster->query(2, "SELECT count(paxos_lease_put($lease, 'many/' || i, 'x')) FROM generate_series(1, 30) i");
my ($first, $second) = $cluster->at_once("SELECT paxos_end_lease($lease)",
	"SELECT count(paxos_put('many/' || i, 'mine')) FROM generate_series(1, 5) i");
is($first->{value}, 't', 'a lease ends while its keys are written');
is($second->{value}, 5, '... by somebody else');
is($cluster->query(1, q{SELECT string_agg(DISTINCT value, ' ') FROM paxos_prefix('many/')}), 'mine', 'whose values stay');
$cluster->wait_for('all leases to have ended', sub { $cluster->query(1, 'SELECT count(*) FROM paxoskv.leases') == 0 });
is($cluster->query(1, q{SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:leases' AND key NOT LIKE 'node/%' AND key <> 'begun'}), 0, 'nothing is left of them');
$cluster->wait_until_equal;

# ---------------------------------------------------------------- asked twice

# Its node has not heard of the lease's end when the first call is made.
$lease = $cluster->query(1, q{SELECT paxos_lease('1 h')});
$cluster->wait_until_equal;
my $apply = $cluster->worker_pid(1, 'apply');
my $caller = $cluster->client(1);
my $put = "SELECT paxos_lease_put($lease, 'late', 'x', request_id => 'once')";
kill 'STOP', $apply;
$cluster->query(2, "SELECT paxos_end_lease($lease)");
$caller->send($put);
$cluster->wait_for('the call to wait for its command',
	sub { $cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%''once''%' AND wait_event_type = 'Extension'}) == 1 });
kill 'CONT', $apply;
my ($late) = $cluster->answers_of($caller);
is($late->{state}, '42704', 'a key for a lease that has ended meanwhile');
is($cluster->answer(1, $put)->{state}, '42704', '... is not there when the same is asked again');

# The same call is repeated at a node that has not applied the first one, so its command is chosen as well.
sub ask_twice
{
	my ($statement) = @_;
	my @callers = map { $cluster->patient_client($_) } 2, 1;
	$cluster->wait_until_equal;
	kill 'STOP', $apply;
	my $first = $cluster->ask($callers[0], $statement);
	$callers[1]->send("$statement AS twice");
	$cluster->wait_for('the call to wait for its command',
		sub { $cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%AS twice%' AND wait_event_type = 'Extension'}) == 1 });
	kill 'CONT', $apply;
	my ($second) = $cluster->answers_of($callers[1]);
	is("$second->{state} $second->{value}", "00000 $first->{value}", "the first answer at another node: $statement");
	return ($first->{value}, @callers);
}

($lease) = ask_twice(q{SELECT paxos_lease('1 h', 'by ttl')});
my ($own, @callers) = ask_twice(q{SELECT paxos_lease(NULL, 'of a connection')});
is($cluster->query(3, q{SELECT paxos_sync(); SELECT string_agg(lease || ' ' || coalesce(node_id, 0), ', ' ORDER BY lease) FROM paxoskv.leases}) =~ s/.*\n//r,
	"$lease 0, $own 2", 'there is no second lease');
is($callers[1]->ask(q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()})->{value},
	0, '... and the second connection holds none');
ask_twice(qq{SELECT paxos_txn('[{"key": "t", "exists": false}]', '[{"op": "put", "key": "t", "value": 1, "lease": $lease}]', '[]', 'txn')});
is((ask_twice("SELECT paxos_end_lease($lease, 'end')"))[0], 't', '... which is true');
is($cluster->get(3, 't'), '', 'the key of a transaction has gone with the lease');
$cluster->wait_until_equal;

# ---------------------------------------------------------------- a server that keeps no changes

# It reads the table now and then in their place.  More run out at once than one command ends.
my $forgetful = PaxosKV::Cluster->new(nodes => 1, conf => "paxoskv.watch_buffer = 0\n");
$forgetful->query(1, q{SELECT count(paxos_lease('1 h')) FROM generate_series(1, 20)});
$lease = $forgetful->query(1, q{SELECT paxos_lease('5 s')});
my $short = q{SELECT count(*) FROM paxoskv.leases WHERE ttl = '3 s'};
$forgetful->query(1, q{SELECT count(paxos_lease('3 s')) FROM generate_series(1, 250)});
$refused = '';
$forgetful->wait_for('them to run out', sub {
		my $begun = time;
		my $answer = $forgetful->try(1, "SELECT paxos_keep_alive($lease)");
		$refused = $answer->{err} if !$answer->{ok} && $begun - $kept < 5;
		$kept = $begun if $answer->{ok};
		return $forgetful->query(1, $short) == 0;
	});
is($refused, '', 'without a ring of changes leases run out, and not the one that is kept alive');
is($forgetful->query(1, q{SELECT count(*) FROM paxoskv.leases WHERE ttl = '1 h'}), 20, '... nor others');
$client = $forgetful->patient_client(1);
$forgetful->ask($client, q{SELECT paxos_lease_put(paxos_lease(), 'here', 'yes')});
$client->close;
$forgetful->wait_for('the end of a connection\'s', sub { $forgetful->get(1, 'here') eq '' });
pass('... and that of a connection ends with it');
$forgetful->query(1, q{SELECT paxos_lock('long', '1 h'), paxos_lock('short', '3 s')});
$forgetful->wait_for('the end of a lock', sub { $forgetful->query(1, q{SELECT string_agg(name, ' ') FROM paxoskv.locks}) eq 'long' });
pass('... and locks by their ttl');

# ---------------------------------------------------------------- keep-alives of many leases

# A keep-alive that waits for others leaves in a later twentieth of an election timeout than it was called in.
$forgetful->query(1, q{SELECT count(paxos_lease('1 h')) FROM generate_series(1, 1000)});
$forgetful->query(1, <<'SQL');
CREATE FUNCTION later_ones(ttl int, pause int) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
	timeout interval := current_setting('paxoskv.election_timeout');
	step numeric := extract(epoch FROM timeout) / 20;
	kept bigint := paxos_lease(ttl * timeout);
	called numeric;
	n int := 0;
BEGIN
	FOR i IN 1 .. 10 LOOP
		PERFORM pg_sleep(pause * step * (1.1 + random()));
		called := extract(epoch FROM clock_timestamp());
		PERFORM paxos_keep_alive(kept);
		n := n + (SELECT floor(extract(epoch FROM renewed_at) / step) > floor(called / step) FROM paxoskv.leases WHERE lease = kept)::int;
	END LOOP;
	RETURN n;
END
$$
SQL
for ([ 50, 1, 'keep-alives of many leases wait for each other', sub { $_[0] == 10 } ],
	[ 50, 0, '... but not those that follow each other at once', sub { $_[0] < 5 } ],
	[ 60, 1, '... nor those of long leases', sub { $_[0] < 5 } ])
{
	my ($timeouts, $pause, $what, $is_right) = @$_;
	ok($forgetful->wait_for($what, sub { $is_right->($forgetful->query(1, "SELECT later_ones($timeouts, $pause)")) }), $what);
}

# ---------------------------------------------------------------- ends that no one command can hold

sub thousand_keys
{
	my ($lease, $prefix) = @_;
	return "SELECT paxos_txn('[]', jsonb_agg(jsonb_build_object('op', 'put', 'key', rpad('large/$prefix/' || i, 1000, '.'), 'value', '', "
	  . "'lease', $lease)), '[]') ->> 'succeeded' FROM generate_series(1, 1000) AS i";
}
my $large = PaxosKV::Cluster->new(nodes => 1);
my $count = q{SELECT (SELECT count(*) FROM paxoskv.data WHERE key LIKE 'large/%'), (SELECT count(*) FROM paxoskv.leases)};
$client = $large->patient_client(1);
$large->ask($client, thousand_keys($large->ask($client, 'SELECT paxos_lease()')->{value}, $_)) for 1 .. 5;
is($large->query(1, $count), '5000|5', 'a connection has five leases with long keys');
$client->close;
$large->comes_to_show(1, $count, '0|0', '... which all end with it');

# Calls at the same moment don't see each other's keys, and each may come up to the limit.
my $crowded = $large->query(1, q{SELECT paxos_lease('1 h')});
my @crowd = map { $large->patient_client(1) } 1 .. 5;
my $applier = $large->worker_pid(1, 'apply');
kill 'STOP', $applier;
$crowd[$_]->send(thousand_keys($crowded, $_)) for 0 .. $#crowd;
$large->wait_for('five commands', sub {
		$large->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_txn%' AND wait_event_type = 'Extension'}) == 5;
	});
kill 'CONT', $applier;
$large->answers_of(@crowd);
is($large->query(1, $count), '5000|1', 'one lease has more keys than it should');
is($large->query(1, "SELECT paxos_end_lease($crowded)"), 't', '... and ends');
is($large->try(1, "SELECT paxos_keep_alive($crowded)")->{state}, '42704', '... at once');
$large->comes_to_show(1, $count, '0|0', '... and all its keys go');

# ---------------------------------------------------------------- a server without a place for the lease keeper

my $alone = PaxosKV::Cluster->new(nodes => 1, conf => "max_worker_processes = 3\n");
my $answer = $alone->try(1, q{SET paxoskv.commit_timeout = '3s'; SELECT paxos_lease()});
is($answer->{state}, '55000', 'no connection gets a lease that nobody would keep alive');
like($answer->{err}, qr/lease keeper is not running on this node/, '... and is told so');
like($alone->query(1, q{SELECT paxos_lease('1 h')}), qr/^\d+$/, 'one with a ttl works');
done_testing();
