# With shards, a range fetches only the rows that its query needs, and the gets of a query share a round trip (R7).

use strict;
use warnings;

use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2, nodes => 3);
my $first = $store->shard('a');
$store->query('a', q{
	SELECT paxos_batch(array_agg('k/' || 10000 + i), array_agg(repeat('v', 100)), 'far') FROM generate_series(0, 4999) AS i;
	SELECT paxos_move_range('b', 'far');
	SELECT paxos_keep_history('k/', '1 day', 'far');
	SELECT paxos_put('k/10000', 'v', 'near');
	SELECT paxos_move_range('a', 'near')});

# All rows together would need a temporary file.
my $far = q{paxos_prefix('k/', partition => 'far')};
for (
	[ "SELECT key FROM $far LIMIT 2 OFFSET 1", 'k/10001 k/10002' ],
	[ "SELECT key FROM $far WHERE key > 'k/12000' ORDER BY key LIMIT 2", 'k/12001 k/12002' ],
	[ "SELECT key FROM $far WHERE key <= 'k/10002' ORDER BY key DESC LIMIT 2", 'k/10002 k/10001' ],
	[ "SELECT key FROM paxos_history(prefix => 'k/', partition => 'far') LIMIT 2", 'k/10000 k/10001' ],
	[ "SELECT key FROM paxos_as_of_time(now(), prefix => 'k/', partition => 'far') ORDER BY key LIMIT 1 OFFSET 1", 'k/10001' ],
	[ "SELECT kind, key, seen FROM paxos_watch(NULL, 'k/', partition => 'far') LIMIT 2", 'clear|| put|k/10000|' ],
	[ "SELECT count(*) FROM $far WHERE key > 'k/2' AND key < 'k/1'", '0' ])
{
	is($first->query(1, "SET work_mem = '64kB'; SET temp_file_limit = 0; $_->[0]") =~ s/\n/ /gr, $_->[1], $_->[0]);
}
is($first->query(1, "SELECT key FROM $far WHERE key LIKE '%999' LIMIT 1"), 'k/10999', 'a LIMIT counts only the rows that pass a filter');
is($first->query(1, "SELECT string_agg((SELECT max(key) FROM $far WHERE key < k), ' ') FROM unnest('{k/10002,k/14000}'::text[]) AS k"),
	'k/10001 k/13999', 'a subquery gets the rows for each of its bounds');

# Once the other nodes are paused, only a get that needs no round trip can finish.
my ($session, $gate) = map { $first->patient_client(1) } 1, 2;
$session->ask(q{SET paxoskv.commit_timeout = '1s'});
for ([ 'near', '00000', "gets in this shard share a round trip" ], [ 'far', '53000', '... but not with one after a get in another shard' ])
{
	my ($middle, $expected, $name) = @$_;
	$first->wait_for('a read', sub { $first->try(1, 'SELECT paxos_sync()')->{ok} });
	$gate->ask('SELECT pg_advisory_lock(3)');
	$session->send("SELECT count(paxos_get('k/10000' || pg_advisory_xact_lock(i::int)::text, p)) FROM unnest('{near,$middle,near}'::text[]) WITH ORDINALITY AS r (p, i)");
	$first->wait_for('the last get', sub { $first->query(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted AND objid = 3') == 1 });
	$first->pause($_) for 2, 3;
	$gate->ask('SELECT pg_advisory_unlock(3)');
	is($session->await->{state}, $expected, $name);
	$first->resume($_) for 2, 3;
}

done_testing();
