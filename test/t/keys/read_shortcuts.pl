# Reads that pass a long delete (R6), share a round trip (R7), or need none (Q10), are still linearizable.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_connected($_) for $cluster->ids;
my $leader = $cluster->leader;
my $follower = $leader % 3 + 1;
my $impatient = "SET paxoskv.commit_timeout = '300ms'";

subtest 'a long delete' => sub {
	for my $delete ("paxos_clear('old')", "paxos_delete_prefix('k', 'old')")
	{
		$cluster->query($leader, <<'SQL');
SELECT paxos_batch(ARRAY(SELECT 'k' || generate_series(1, 3000)), array_fill(''::text, '{3000}'), 'old'), paxos_batch('{a,b,c}', '{1,1,1}')
SQL
		$cluster->query($follower, 'SELECT paxos_sync()');
		$cluster->suspend_at($follower, 'long_delete');
		$cluster->query($leader, "SELECT $delete");
		$cluster->wait_until_suspended($follower);
		$cluster->query($leader, "SELECT paxos_put('c', 2)");
		is($cluster->query($follower, "SELECT paxos_get('a'), (SELECT count(*) FROM paxos_range('a', 'c')), (SELECT count(*) FROM paxos_get_many('{b,a}'))"),
			'1|2|2', "$delete does not hold up reads of other keys");
		is($cluster->try($follower, "$impatient; SELECT $_")->{state}, '53000', "... but it does hold up $_")
		  for "paxos_get('k7', 'old')", "paxos_prefix('', partition => 'old')", "paxos_get('c')", "paxos_range('b', 'd')", "paxos_get_many('{c,a}')";
		$cluster->resume($follower);
		is($cluster->query($follower, "SELECT paxos_get('c'), paxos_get('k7', 'old')"), '2|', '... until it is done');
	}
};

# Once the other nodes are paused, only a get that needs no round trip can finish.
subtest 'the gets of a query' => sub {
	my @others = grep { $_ != $follower } $cluster->ids;
	my ($session, $gate) = map { $cluster->patient_client($follower) } 1, 2;
	$cluster->query($follower, "CREATE FUNCTION wrapped(key text) RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN paxos_get(key); END'");
	my $rows = "SELECT count(*) FROM generate_series(1, 2) AS i WHERE %s('a' || pg_advisory_xact_lock(i)::text) = '1'";
	for (
		[ sprintf($rows, 'paxos_get'), '00000', 'the rows share a round trip' ],
		[ sprintf($rows, 'wrapped'), '53000', 'a function asks for each row' ],
		[ "SELECT paxos_get('a'), pg_advisory_xact_lock(2), paxos_get('a')", '53000', 'another get asks again' ])
	{
		my ($query, $expected, $name) = @$_;
		$cluster->query($follower, 'SELECT paxos_sync()');
		$gate->ask('SELECT pg_advisory_lock(2)');
		$session->send($query);
		$cluster->wait_for('the second get', sub { $cluster->query($follower, "SELECT count(*) FROM pg_locks WHERE NOT granted AND objid = 2") == 1 });
		$cluster->pause($_) for @others;
		$gate->ask('SELECT pg_advisory_unlock(2)');
		my $result = $session->await;
		$cluster->resume($_) for @others;
		is($result->{state}, $expected, $name);
	}
};
$cluster->stop($_) for $cluster->ids;

subtest 'a single voter' => sub {
	my $alone = PaxosKV::Cluster->new(nodes => 1);
	$alone->put(1, 'a', 1);
	my $worker = $alone->worker_pid(1, 'consensus');
	kill 'STOP', $worker;
	my $result = $alone->try(1, "$impatient; SELECT paxos_get('a')");
	kill 'CONT', $worker;
	is($result->{out}, 1, 'it reads without its consensus worker');
};

done_testing();
