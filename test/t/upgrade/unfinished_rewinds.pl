# A cluster of 0.7.0 in physical mode is upgraded node by node under load.  That release rewinds a former primary, so a node can be
# upgraded in any phase of a rewind.

use strict;
use warnings;

use File::Path qw(make_path);
use PaxosKV::Health;
use PaxosKV::Physical;
use PaxosKV::Workload;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $cluster = PaxosKV::Physical->new(install_path => $released, conf => "log_statement = none\npaxoskv.primary_timeout = '3s'\n");
my $volume = $cluster->node(1)->basedir . '/volume';
make_path($volume);
$cluster->change("CREATE TABLESPACE big LOCATION '$volume'; CREATE TABLE orders TABLESPACE big AS SELECT generate_series(1, 1000) AS n");

my %phases = (1 => 'was ordered', 2 => 'was about to move the data', 3 => 'had moved the data', 5 => 'had yet to be installed');
for my $phase (sort keys %phases)
{
	my $id = $cluster->settle;
	my $node = $cluster->node($id);
	$cluster->diverge('UPDATE orders SET n = 0');
	$node->append_conf('postgresql.auto.conf', "paxoskv.suspend_at = 'rejoin_phase_$phase'");
	$cluster->rejoins($id);
	$node->launch;
	$cluster->wait_for_log($id, qr/suspended at rejoin_phase_$phase/);
	$cluster->kill($id);
	$node->adjust_conf('postgresql.auto.conf', 'paxoskv.suspend_at', undef);
	$cluster->restart_with(undef, $id);
	$cluster->is_everywhere('SELECT sum(n) FROM orders', 500500, "a node rejoins if it is upgraded when its rewind $phases{$phase}");
	$cluster->restart_with($released, $id);
}

my $workload = PaxosKV::Workload->new($cluster);
$workload->start;
for my $id ($cluster->standbys, $cluster->primary)
{
	$cluster->rejoins($id);
	$cluster->restart_with(undef, $id);
	$cluster->settle;
	$workload->make_progress(5);
	is($cluster->query($id, 'SELECT count(*) FROM orders') . $cluster->rejoins($id), 1000, "node $id is upgraded, and serves its own data");
	comes_to_be_healthy($cluster, $id);
}
$cluster->change('ALTER EXTENSION paxoskv UPDATE');
$workload->stop_and_check;
comes_to_be_healthy($cluster, $cluster->primary, 'the upgraded cluster is healthy');

done_testing();
