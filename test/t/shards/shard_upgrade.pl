# Shards and version 0.3.0: a cluster becomes a shard only once all its members have updated the extension (V7).

use strict;
use warnings;

use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.3.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

# Shard a is upgraded from 0.3.0.  Until then, it also tries to become a new shard of another store.
my $store = PaxosKV::Shards->new(shards => 0, join => 0);
my $other_store = PaxosKV::Shards->new(shards => 1);
my $cluster = $store->{cluster_of}{a} =
  PaxosKV::Cluster->new(nodes => 2, start => 0, conf => "paxoskv.shard_conninfo = 'user=shards'\n");
for my $id ($cluster->ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
	$cluster->query($id, 'CREATE ROLE shards LOGIN SUPERUSER');    # 0.3.0 has no role paxoskv_shard
}
$cluster->wait_until_formed;

sub update_extension
{
	my ($id) = @_;
	return $cluster->query($id, 'ALTER EXTENSION paxoskv UPDATE; GRANT paxoskv_shard TO shards; ALTER ROLE shards NOSUPERUSER');
}

my $add_first = "SELECT paxos_add_shard('a', '" . $store->addresses('a') . "')";

sub refused_as_new
{
	my ($id, $expected, $what) = @_;
	my $address = $cluster->node($id)->host . ':' . $cluster->node($id)->port;
	return like($other_store->try('a', "SELECT paxos_add_shard('old', '$address')")->{err}, $expected, "as a new shard: $what");
}

sub refused_as_either
{
	my ($expected, $what) = @_;
	like($cluster->answer(1, $add_first)->{err}, $expected, "as the first shard: $what");
	return refused_as_new(1, $expected, $what);
}

my $put = q{SELECT paxos_put('k', 'first', 'old', 'put by 0.3.0')};
my $cas = q{SELECT paxos_cas('k', 'first', 'second', 'old', 'cas by 0.3.0')};
my $revision = $cluster->query(1, $put);
$cluster->query(2, $cas);
my $row = q{SELECT value, revision, create_revision, written_at FROM paxos_get_row('k', 'old')};
my $old_row = $cluster->query(1, $row);

subtest 'a cluster with an old member' => sub {
	refused_as_new(1, qr/ERROR:  55000: .*does not support shards.*Upgrade the server/s, 'all nodes are old');
	$cluster->restart_with(undef, $cluster->ids);
	$cluster->wait_until_formed;
	update_extension(1);
	refused_as_either(qr/ERROR:  55000: .*node 2.*ALTER EXTENSION paxoskv UPDATE/s, 'one node has the old extension');
	refused_as_new(2, qr/ERROR:  55000: .*does not support shards.*ALTER EXTENSION paxoskv UPDATE/s, 'through that node');
	is($cluster->query(1, 'SELECT count(*) FROM paxos_shard_addresses()'), 0, 'it has not become a shard');
	is($other_store->query('a', 'SELECT count(*) FROM paxos_shard_addresses()'), 1, 'and the other store does not list it');
	$other_store->shard('a')->stop(1);
};

subtest 'after the upgrade' => sub {
	update_extension(2);
	$cluster->wait_for('the cluster to become a shard', sub { $cluster->answer(1, $add_first)->{ok} });
	$store->new_cluster('b');
	$store->add('b');
	$cluster->query(2, q{SELECT paxos_move_range('b', 'old')});
	is($store->query('b', q{SELECT value FROM paxoskv.owned_keys}), 'second', 'the old key has moved');
	for my $name ($store->names)
	{
		is($store->query($name, "$put; $cas"), "$revision\nt", "shard $name recognizes the old request IDs");
		is($store->query($name, q{SELECT outcome FROM paxos_outcome('put by 0.3.0')}), 'applied', '... and reports their outcome');
		is($store->query($name, $row), $old_row, '... and the row is as it was');
	}
};

done_testing;
