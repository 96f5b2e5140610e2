# A cluster of 0.2.0 is upgraded and becomes a shard.  Its keys and request IDs move to another shard.

use strict;
use warnings;

use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.2.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $store = PaxosKV::Shards->new(shards => 0, join => 0);
my $cluster = $store->{cluster_of}{a} =
  PaxosKV::Cluster->new(nodes => 2, start => 0, conf => "paxoskv.shard_conninfo = 'user=shards'\n");
for my $id ($cluster->ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
	$cluster->query($id, 'CREATE ROLE shards LOGIN SUPERUSER');    # 0.2.0 has no role paxoskv_shard
}
$cluster->wait_until_formed;

sub update_extension
{
	my ($id) = @_;
	return $cluster->query($id, 'ALTER EXTENSION paxoskv UPDATE; GRANT paxoskv_shard TO shards; ALTER ROLE shards NOSUPERUSER');
}

my $add_first = "SELECT paxos_add_shard('a', '" . $store->addresses('a') . "')";

my $put = q{SELECT paxos_put('k', 'first', 'old', 'put by 0.2.0')};
my $cas = q{SELECT paxos_cas('k', 'first', 'second', 'old', 'cas by 0.2.0')};
my $revision = $cluster->query(1, $put);
$cluster->query(2, $cas);
my $row = q{SELECT value, revision, create_revision, written_at FROM paxos_get_row('k', 'old')};
my $old_row = $cluster->query(1, $row);

subtest 'after the upgrade' => sub {
	$cluster->restart_with(undef, $cluster->ids);
	update_extension($_) for $cluster->ids;
	$cluster->wait_until_formed;
	$cluster->wait_for('the cluster to become a shard', sub { $cluster->answer(1, $add_first)->{ok} });
	$store->new_cluster('b');
	$store->add('b');
	$cluster->query(2, q{SELECT paxos_move_range('b', 'old')});
	is($store->query('b', q{SELECT value FROM paxoskv.owned_keys}), 'second', 'the old key has moved');
	for my $name ($store->names)
	{
		is($store->query($name, "$put; $cas"), "$revision\nt", "shard $name recognizes the old request IDs");
		is($store->query($name, q{SELECT outcome FROM paxos_outcome('put by 0.2.0')}), 'applied', '... and reports their outcome');
		is($store->query($name, $row), $old_row, '... and the row is as it was');
	}
};

done_testing;
