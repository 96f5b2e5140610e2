# A large delete in a shard takes as long as it needs, and transactions across shards keep out of its range meanwhile (T10).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2);
my ($first, $owner) = map { $store->shard($_) } 'a', 'b';
my $impatient = "SET paxoskv.commit_timeout = '1s'";

$store->query('a', "SELECT paxos_move_range('b', 'old')");

# Each value counts as 26 rows, so these 800 keys make a large delete.
sub load_and_suspend
{
	$owner->query(1, join ';',
		map { "SELECT paxos_batch(ARRAY(SELECT 'k' || generate_series($_ * 10 + 1, $_ * 10 + 10)), array_fill(repeat('v', 50000), '{10}'), 'old')" } 0 .. 79);
	return $owner->suspend_at(1, 'rows_deleted');
}

sub begin_delete
{
	my ($session) = @_;
	load_and_suspend();
	$session->send("SELECT paxos_delete_prefix('k', 'old')");
	return $owner->wait_until_suspended(1);
}

sub write_across
{
	my ($key) = @_;
	return qq{SELECT paxos_txn('[]', '[{"op": "put", "key": "x", "value": ""}, {"op": "put", "partition": "old", "key": "$key", "value": ""}]', '[]')};
}

subtest 'a forwarded delete' => sub {
	my $session = $first->patient_client(1);
	$session->ask($impatient);
	begin_delete($session);
	my $early = $session->await(3);
	is($early, undef, 'may take longer than paxoskv.commit_timeout');
	$owner->resume(1);
	is(($early // $session->await)->{rows}[-1], 800, '... and returns the number of keys');
};

for my $name ('a', 'b')
{
	subtest "paxosctl in shard $name" => sub {
		load_and_suspend();
		my $run = PaxosKV::Ctl->new($store->shard($name))->start(qw(--timeout 4 clear old));
		$owner->wait_until_suspended(1);
		$run->{handle}->pump while $run->{handle}->pumpable && $run->{err} !~ /still deleting.*still deleting/s;
		$owner->resume(1);
		is(join(' ', (PaxosKV::Ctl::finish($run))[ 0, 1 ]), "0 800\n", 'waits beyond --timeout');
	};
}

subtest 'a transaction across shards' => sub {
	my $session = $owner->patient_client(1);
	begin_delete($session);
	$store->query('a', write_across('m'));
	is($store->try($_, "$impatient; " . write_across('k0'))->{state}, '53000', "through shard $_, it has to wait if it writes in the range") for 'a', 'b';
	$owner->resume(1);
	is($session->await->{rows}[-1], 800, 'the delete succeeds');
	$store->query('a', write_across('k0'));
	is($store->query('a', "SELECT string_agg(key, ' ') FROM paxos_prefix('', partition => 'old')"), 'k0 m', 'the range can be written again');
};

$store->wait_until_settled;
done_testing();
