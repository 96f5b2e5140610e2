# The largest calls of one cluster also work across shards, and those beyond a shard's limits are refused.

use strict;
use warnings;

use PaxosKV::ShardFaults;
use Test::More;

my $store = PaxosKV::ShardFaults->new(shards => 2, conf => "paxoskv.election_timeout = '5s'");
$store->query('a', "SELECT paxos_batch('{a,z}', '{1,2}'), paxos_split('m'); SELECT paxos_move_range('b', 'default', 'm')");

sub answer
{
	my ($sql) = @_;
	my $answer = $store->try('a', "SET paxoskv.commit_timeout = '1min'; $sql");
	return $answer->{err} || $answer->{out};
}

sub get_many
{
	my ($prefix, $n, $length) = @_;
	return answer("SELECT count(*) FROM paxos_get_many(ARRAY(SELECT rpad('$prefix' || i, $length) FROM generate_series(1, $n) i) || '{a,z}')");
}

is(get_many($_, 6000, 1000), 2, "a read with 6 MB of key names that begin with $_") for qw(a z);
like(get_many('z', 9000, 1000), qr/54000.*shard "b".*limit is \d+ bytes/s, 'the limit on their size');
like(get_many('z', 65000, 8), qr/54000.*Shard "b".*limit is 65000/s, 'the limit on their number');

# In these calls, all keys but one are in the home.
my $batch = "SELECT paxos_batch(array_agg('b' || i) || '{z}', array_agg(i::text) || '{z}') IS NULL FROM generate_series(1, 65534) i";
is(answer($batch), 't', 'a batch of 65,535 keys');
is(answer("SELECT count(*), paxos_get('z') FROM paxos_prefix('b')"), '65534|z', '... is written');

# The keys repeat, so the order of the writes matters.
sub txn
{
	my ($id, $distinct) = @_;
	return "SELECT paxos_txn('[]', jsonb_agg(jsonb_build_object('op', 'put', 'value', '$id' || i,
		'key', CASE i WHEN 0 THEN 'z' ELSE 'a' || i % $distinct END)), '[]') -> 'succeeded' FROM generate_series(0, 65534) i";
}
my $values = "SELECT string_agg(value, ' ') FROM paxos_get_many('{a0,a1,z}')";
is(answer(txn('x', 1000)), 'true', 'a transaction of 65,535 operations');
is(answer($values), 'x65000 x65001 x0', '... is written');
like(answer(txn('y', 1)), qr/54000.*Shard "a".*limit is 65532/s, 'the limit on the operations on one key');

for my $case ([ prepared => 'x' ], [ decided => 'decided' ])
{
	my ($step, $kept) = @$case;
	my $coordinator = $store->shard('a')->patient_client(1);
	my $pid = $coordinator->ask('SELECT pg_backend_pid()')->{value};
	my $log = -s $store->shard('a')->node(1)->logfile;
	$coordinator->ask("SET paxoskv.$_") for "suspend_at = '$step'", "commit_timeout = '1min'";
	$coordinator->send(txn($step, 1000));
	$store->shard('a')->node(1)->wait_for_log(qr/suspended at step "$step"/, $log);
	$store->query('a', "SELECT pg_terminate_backend($pid)");
	$store->wait_until_settled;
	is(answer($values), "${kept}65000 ${kept}65001 ${kept}0", "the workers settle such a transaction once it is $step");
}

# The home is the shard of the smallest key.  A prepare returns the other shard's values, and the decision those of the home.
$store->query('a', "SELECT paxos_put(p || ' large ' || i, repeat('x', 1000000)) FROM unnest('{c,x}'::text[]) AS p, generate_series(1, 68) AS i");

sub read_and_put
{
	my ($prefix) = @_;
	return answer(qq{SELECT paxos_txn('[]', jsonb_agg(jsonb_build_object('op', 'get', 'key', '$prefix large ' || i))
		|| '{"op": "put", "key": "a", "value": "large"}', '[]') IS NULL FROM generate_series(1, 68) AS i});
}
my $too_much = qr/54000: .* too much data\nDETAIL:  In shard/;
like(read_and_put('x'), qr/$too_much "b", .* exceed 64 MB/, 'the limit on the values that a write reads');
is(answer("SELECT paxos_get('a')"), 1, '... refuses it before it takes effect');
like(answer("SELECT count(*) FROM paxos_get_many(ARRAY(SELECT 'c large ' || generate_series(1, 68)) || '{z}')"),
	qr/$too_much "a"/, 'the limit on those that a read finds in its home');
like(read_and_put('c'), qr/40003: .*CONSTRAINT NAME:  result_size/s, 'within one shard, the error names the limit by which other shards recognize it');

done_testing();
