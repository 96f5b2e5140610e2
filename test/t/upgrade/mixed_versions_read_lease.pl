# Version 0.3.0 does not know read leases, so none is granted while such a node is connected (Q8).
use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.3.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $lease = "paxoskv.read_lease = '500ms'";
my $cluster = PaxosKV::Cluster->new(nodes => 3, start => 0, node_conf => { 1 => $lease, 2 => $lease });
$cluster->node(3)->{_install_path} = "$released/pg";
for my $id ($cluster->ids)
{
	$cluster->start($id);
	$cluster->create_extension($id);
}
$cluster->wait_until_formed;

sub reads_under_lease
{
	my $count = q{SELECT coalesce(sum(calls), 0) FROM paxoskv.stat_calls WHERE kind = 'read_lease'};
	my $before = $cluster->query(1, $count);
	$cluster->query(1, q{SELECT paxos_get('key'), pg_sleep(0.05) FROM generate_series(1, 20)});
	return $cluster->query(1, $count) - $before;
}

$cluster->put(3, 'key', 'first');
is(reads_under_lease(), 0, 'beside an older node, reads take the ordinary path');

$cluster->stop(3);
ok($cluster->wait_for('a lease', \&reads_under_lease), 'they use a lease while that node is down');

$cluster->start(3);
$cluster->put(3, 'key', 'second');
is($cluster->get(1, 'key'), 'second', 'its writes are seen when it returns');
ok($cluster->wait_for('the lease to end', sub { reads_under_lease() == 0 }), '... and the lease ends');

$cluster->stop(3);
$cluster->node(3)->{_install_path} = undef;
$cluster->start(3);
$cluster->put(3, 'key', 'third');
ok($cluster->wait_for('a lease', \&reads_under_lease), 'after its upgrade, leases are granted');

done_testing();
