# Locks: one holder in the whole cluster, in the order of their calls, with tokens that rise.  A holder that is gone is replaced
# at once, and one that is cut off from the majority is ended before others can have what it had.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PaxosKV::Cluster->new(nodes => 3, links => 1);
my @ids = $cluster->ids;

sub lock_of { my ($client, $name) = @_; return $cluster->ask($client, "SELECT paxos_lock('$name')")->{value}; }

sub wait_for_queue
{
	my ($name, $n) = @_;
	$cluster->wait_for("$n in the queue", sub { $cluster->query(1, "SELECT count(*) FROM paxoskv.locks WHERE name = '$name'") == $n });
	return;
}

# ---------------------------------------------------------------- the queue

my @clients = map { $cluster->patient_client($_) } 1, 2, 3;
my @tokens = lock_of($clients[0], 'report');
like($tokens[0], qr/^\d+$/, 'a free lock');
is($clients[1]->ask(q{SELECT paxos_try_lock('report') IS NULL})->{value}, 't', '... is nobody else\'s');
$clients[1]->ask(q{SET lock_timeout = '200ms'});
is($clients[1]->ask(q{SELECT paxos_lock('report')})->{state}, '55P03', 'lock_timeout');
$clients[1]->ask('RESET lock_timeout');
wait_for_queue('report', 1);
for my $i (1, 2)
{
	$clients[$i]->send(q{SELECT paxos_lock('report')});
	wait_for_queue('report', $i + 1);
}
my $waiting = $cluster->patient_client(2);
$waiting->send(q{SELECT paxos_lock('report') AS cancelled});
wait_for_queue('report', 4);
$cluster->query(2, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE '%AS cancelled%' AND pid <> pg_backend_pid()});
my ($cancelled) = $cluster->answers_of($waiting);
is($cancelled->{state}, '57014', 'a cancel while it waits');
wait_for_queue('report', 3);
is($clients[0]->ask(q{SELECT paxos_unlock('report')})->{value}, 't', 'it is given back');
push @tokens, map { ($cluster->answers_of($_))[0]->{value} } $clients[1];
is($clients[2]->await(0.5), undef, 'the next one has it alone');
my $begun = time;
kill 'KILL', $clients[1]->{pid};
push @tokens, ($cluster->answers_of($clients[2]))[0]->{value};
note(sprintf 'another one had it %.3f s after kill -9 of its holder', time - $begun);
ok($tokens[0] < $tokens[1] && $tokens[1] < $tokens[2], "tokens rise: @tokens");
is($cluster->query(1, qq{SELECT paxos_txn('[{"lock": "report", "token": $tokens[1]}]', '[]', '[]') -> 'succeeded'}), 'false', 'the old token is no longer good');
is($cluster->query(1, qq{SELECT paxos_txn('[{"lock": "report", "token": $tokens[2]}]', '[]', '[]') -> 'succeeded'}), 'true', '... the new one is');

# ---------------------------------------------------------------- kept alive through a node that is behind

# That node knows the lease as a place in the queue, which lives with its connection.
lock_of($clients[2], 'by ttl');
$clients[0]->ask('BEGIN');    # it changes the ttl later on
$clients[0]->send(q{SELECT paxos_lock('by ttl', '1 h')});
wait_for_queue('by ttl', 2);
$cluster->wait_until_equal;
my $apply = $cluster->worker_pid(2, 'apply');
kill 'STOP', $apply;
$cluster->ask($clients[2], q{SELECT paxos_unlock('by ttl')});
my $by_ttl = ($cluster->answers_of($clients[0]))[0]->{value};
$waiting->send("SELECT paxos_keep_alive($by_ttl) > '30 min' AS behind");
$cluster->wait_for('the call to wait',
	sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%AS behind%' AND wait_event_type = 'Extension'}) == 1 });
kill 'CONT', $apply;
is(($cluster->answers_of($waiting))[0]->{value}, 't', 'a lock is kept alive through a node that has not heard of its ttl');
is($cluster->query(2, q{SELECT ttl FROM paxoskv.locks WHERE name = 'by ttl'}), '01:00:00', '... and keeps that');

# Whichever of the two is chosen first, the ttl is the holder's.
my $keeps = $cluster->patient_client(3);
$keeps->send("DO \$\$ BEGIN WHILE paxos_get('changed', consistency => 'local') IS NULL LOOP PERFORM paxos_keep_alive($by_ttl); END LOOP; END \$\$");
my $changes = $cluster->ask($clients[0], <<'SQL' =~ s/\n/ /gr);
DO $$
BEGIN
	FOR i IN 2 .. 40 LOOP
		PERFORM paxos_lock('by ttl', i * interval '1 h');
		PERFORM paxos_put('changes', i);
		IF (SELECT ttl FROM paxoskv.locks WHERE name = 'by ttl') <> i * interval '1 h' THEN
			RAISE 'an old ttl is back';
		END IF;
	END LOOP;
END
$$
SQL
$clients[0]->ask('COMMIT');
$cluster->put(1, 'changed', 'yes');
is($changes->{state}, '00000', 'keep-alives put no old ttl back while the holder changes it');
is(($cluster->answers_of($keeps))[0]->{state}, '00000', '... and none of them fails');
$cluster->query(1, "SELECT paxos_end_lease($by_ttl)");

# ---------------------------------------------------------------- two at once, again and again

# Whoever has it counts under the check of his token: a count that is lost would be one that two had at once.
$cluster->put(1, 'count', 0);
my @racers = map { $cluster->patient_client($_) } 1, 2, 3, 1, 2;
my $race = <<'SQL';
DO $$
DECLARE
	token bigint;
	result jsonb;
BEGIN
	FOR i IN 1 .. 6 LOOP
		token := paxos_lock('race');
		result := paxos_txn(format('[{"lock": "race", "token": %s}]', token)::jsonb,
			format('[{"op": "put", "key": "count", "value": "%s"}]', paxos_get('count')::int + 1)::jsonb, '[]');
		IF NOT (result ->> 'succeeded')::boolean OR NOT paxos_unlock('race') THEN
			RAISE 'the lock was lost';
		END IF;
	END LOOP;
END
$$
SQL
$race =~ s/;\s*\z//;
$_->send($race) for @racers;
my @answers = $cluster->answers_of(@racers);
is(join(' ', map { $_->{state} } @answers), join(' ', ('00000') x 5), 'five take a lock six times each') or diag(map { @{ $_->{rows} } } @answers);
is($cluster->get(2, 'count'), 30, 'no two had it at once');

# ---------------------------------------------------------------- a holder without a majority

my $leader = $cluster->wait_for_leader;
my ($far, $near) = grep { $_ != $leader } @ids;
my $holder = $cluster->patient_client($far);
my $old = lock_of($holder, 'far');
my $next = $cluster->patient_client($near);
$next->send(q{SELECT paxos_lock('far') || ' ' || extract(epoch FROM clock_timestamp())});
wait_for_queue('far', 2);
$cluster->cut([ $far, $leader ], [ $far, $near ]);
my ($answer) = $cluster->answers_of($next);
is($answer->{state}, '00000', 'another one has the lock of a holder that was cut off');
my ($token, $granted) = split ' ', $answer->{value};
cmp_ok($token, '>', $old, '... with a higher token');
# by the node's own log, as it may be seen later
my ($ended) = slurp_file($cluster->node($far)->logfile) =~ /^(\S+ \S+ \S+) .*paxoskv is terminating 1 connections whose leases/m;
ok($ended, '... whose connection has been ended') or die "node $far has ended nothing\n";
cmp_ok($cluster->query($near, "SELECT extract(epoch FROM timestamptz '$ended')"), '<=', $granted, '... before that');
is($holder->ask('SELECT 1')->{state}, 'lost', '... as its client finds');
$cluster->cut;
$cluster->wait_until_formed;

# ---------------------------------------------------------------- functions and transactions of the holder

$holder = $cluster->patient_client(1);
$holder->ask($_) for 'BEGIN', q{SELECT paxos_lock('kept')}, 'ROLLBACK';
is($holder->ask('SHOW client_connection_check_interval')->{value}, '1s', 'ROLLBACK takes back neither a lock nor how its client is watched');
$holder->ask(q{DO $$ BEGIN PERFORM paxos_lock('kept', '3 seconds'); END $$});
is($cluster->query(1, q{SELECT ttl || ' ' || node_id FROM paxoskv.locks WHERE name = 'kept'}), '00:00:10 1',
	'... and a function that asks for it with a ttl does not shorten it');
$holder->ask(q{DO $$ BEGIN FOR i IN 1..5 LOOP PERFORM paxos_end_lease(paxos_lease()); PERFORM paxos_end_lease(paxos_lock('short', '5 s')); END LOOP; END $$});
$holder->ask(q{SELECT paxos_unlock('kept')});
is($holder->ask(q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()})->{value}, 0, 'nothing is left of leases that have ended');

# ---------------------------------------------------------------- a holder that stands still

# Its whole server does, as in a paused virtual machine, and does not know it when it wakes.
$holder = $cluster->patient_client($far);
$old = lock_of($holder, 'paused');
$next = $cluster->patient_client($near);
$next->send(q{SELECT paxos_lock('paused')});
wait_for_queue('paused', 2);
$cluster->pause($far);
($answer) = $cluster->answers_of($next);
$cluster->resume($far);
cmp_ok($answer->{value}, '>', $old, 'another one has the lock of a holder that stands still');
my $check = qq{SELECT paxos_txn('[{"lock": "paused", "token": $old}]', '[{"op": "put", "key": "late", "value": "1"}]', '[]') -> 'succeeded'};
my $late = $cluster->answer($far, $check);
is($late->{out}, 'false', '... whose token is good for nothing when it wakes');
$cluster->wait_for('the end of its connection', sub { $holder->ask('SELECT 1')->{state} eq 'lost' });
pass('... and whose connection is ended');
$cluster->wait_until_formed;
$cluster->wait_until_equal;
done_testing();
