# The primary keeps its vote and goes on serving until a voter that stays can take over (M34).

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(faults => [ 2, 3 ], conf => "shared_buffers = '4MB'\nautovacuum = off\n");

sub declare
{
	my ($id, $call, $changes) = @_;
	$cluster->try($id, "SET statement_timeout = '3s'; SELECT $call");
	return $cluster->comes_to_show($id, 'SELECT count(*) FROM paxoskv.changes', $changes, "$changes changes are pending");
}

sub serves { my ($id, $name) = @_; return is($cluster->try($id, 'INSERT INTO t VALUES (1)')->{err}, '', $name); }

my $absent = join ',', map { "$_=127.0.0.1:" . PostgreSQL::Test::Cluster::get_free_port() } 7 .. 9;
declare(1, "paxos_set_nodes('$absent')", 6);
serves(1, 'the primary serves while all voters wait for their replacements');
like($cluster->try(1, 'SELECT paxos_transfer_primary(2)')->{err}, qr/It is leaving the cluster/, '... and does not hand over to one of them');
declare(1, "paxos_set_nodes('$cluster->{peers}')", 0);

# A node whose storage is failing is no successor.
$cluster->change("CREATE TABLE large WITH (fillfactor = 10) AS SELECT repeat('x', 700) FROM generate_series(1, 1000)");
my $path = $cluster->query(1, "SELECT pg_relation_filepath('large')");
for my $id (2, 3)
{
	$cluster->fault($id, "read EIO $path");
	$cluster->wait_for("node $id to confirm its fault",
		sub { $cluster->try($id, 'SELECT count(*) FROM large'); -e $cluster->node($id)->data_dir . '/pgsql_tmp_paxoskv_fault' });
}
comes_to_report($cluster, 1, '\w+ successor', 'no standby can take over');
declare(1, 'paxos_remove_node(1)', 1);
like($cluster->query(1, 'TABLE paxoskv.changes'), qr/^1\|f\|voter\|.*node 2 is behind, node 3 is behind/, "... so the primary keeps its vote, and says why");
serves(1, '... while it goes on serving');
$cluster->fault($_) for 2, 3;
$cluster->comes_to_show($cluster->primary(not => 1), 'SELECT count(*) FROM paxoskv.nodes', 2, 'it is removed once a standby has taken over');

done_testing();
