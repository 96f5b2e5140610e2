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
	[ "SELECT key FROM $far ORDER BY key DESC LIMIT 2 OFFSET 1", 'k/14998 k/14997' ],
	[ "SELECT max(key) FROM $far", 'k/14999' ],
	[ "SELECT key FROM $far WHERE key IN ('k/14000', NULL, 'k/10001', 'k/1', 'k/14000')", 'k/10001 k/14000' ],
	[ "SELECT count(*) FROM $far WHERE key = ANY ('{}')", '0' ],
	[ "SELECT key FROM generate_series(14998, 15000) AS i JOIN $far ON key = 'k/' || i WHERE key > 'k/14990'", 'k/14998 k/14999' ],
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

$store->query('a', q{
	SELECT paxos_batch(array_agg('k/' || 10000 + i), array_agg(repeat('v', 100)), 'split') FROM generate_series(0, 999) AS i;
	SELECT paxos_split('k/' || 10000 + i * 100, 'split') FROM generate_series(1, 9) AS i;
	SELECT paxos_move_range('b', 'split', 'k/' || 10000 + i * 100) FROM unnest('{1,3,4,6,9}'::int[]) AS i;
	SELECT paxos_batch(array_agg('k/' || 10000 + i), array_agg(repeat('v', 100)), 'own') FROM generate_series(0, 999) AS i;
	CREATE TABLE plain AS SELECT key FROM paxos_prefix('k/', partition => 'split');
	CREATE TABLE wanted AS SELECT 'k/' || 9990 + i * 7 || repeat('x', i % 2) AS k FROM generate_series(0, 150) AS i UNION SELECT NULL;
	ANALYZE wanted});
my $split = q{paxos_prefix('k/', partition => 'split')};
for my $query (
	'SELECT key FROM %s ORDER BY key DESC',
	'SELECT key FROM %s ORDER BY key DESC LIMIT 150 OFFSET 100',
	q{SELECT key FROM %s WHERE key < 'k/10600' AND key >= 'k/10099' ORDER BY key DESC LIMIT 600},
	q{SELECT key FROM %s WHERE key IN ('k/10000', 'k/10100', 'k/10350', 'k/10500', 'k/10999', 'l') ORDER BY key DESC LIMIT 4},
	q{SELECT k, ARRAY(SELECT key FROM %s WHERE key = ANY (ARRAY[k, 'k/10300']) ORDER BY key) FROM wanted ORDER BY k},
	'SELECT k, key FROM wanted LEFT JOIN %s ON key = k ORDER BY k',
	'SELECT k, (SELECT max(key) FROM %s WHERE key < k) FROM wanted ORDER BY k',
	q{SELECT k, ARRAY(SELECT key FROM %s WHERE key >= k AND key < 'k/10900' ORDER BY key LIMIT 2) FROM wanted ORDER BY k})
{
	my $expected = $first->query(1, sprintf($query, 'plain'));
	is($first->query(1, "SET work_mem = '$_'; " . sprintf($query, $split)), $expected, "$query, across shards and in $_") for '64kB', '4MB';
}

my $forwarded = 'SELECT forwarded_calls FROM paxoskv.stat_shard';
my ($before, $last, $after) = split /\n/, $first->query(1, "$forwarded; SELECT max(key) FROM $split; $forwarded");
is("$last " . ($after - $before), 'k/10999 1', 'the last key takes one call, however many ranges precede it');

for my $partition ('own', 'far')
{
	my $plan = $first->query(1, "EXPLAIN (ANALYZE, COSTS OFF, TIMING OFF) SELECT FROM wanted JOIN paxos_prefix('k/', partition => '$partition') ON key = k");
	like($plan, qr/Custom Scan .*rows=[01][. ]\S* ?loops=152\)\n.*Filter: .*\n(?!.*Removed)/, "a join looks up its keys in partition \"$partition\"");
}
my $lookups = "SELECT FROM generate_series(14900, 14999) AS i JOIN $far ON key = 'k/' || i";
my ($blocks) = $first->query(1, "SET work_mem = '64kB'; EXPLAIN (ANALYZE, BUFFERS) $lookups") =~ /temp read=(\d+)/;
cmp_ok($blocks, '<', 500, 'each lookup reads only a part of the fetched rows');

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
