# Version 0.3.0 would promote a replica and cannot read a write quorum, so neither is declared beside it, and it cannot join later (X7).
use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.3.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Cluster->new(nodes => 3, start => 0);
$cluster->node(3)->{_install_path} = "$released/pg";
for my $id ($cluster->ids)
{
	$cluster->start($id);
	$cluster->create_extension($id);
}
$cluster->wait_until_formed;

for my $call (q{paxos_alter_node(1, zone => 'east')}, 'paxos_set_write_quorum(2)')
{
	like($cluster->answer(1, "SELECT $call")->{err}, qr/55000: node 3 is not known to support/, "$call is refused beside an older node");
}

$cluster->query(1, 'SELECT paxos_remove_node(3)');
$cluster->stop(3);
$cluster->wait_for('the older node to be gone', sub { $cluster->try(1, q{SELECT paxos_alter_node(1, zone => 'east')})->{ok} });
pass('once it has been removed, options can be set');

my $node = $cluster->node(3);
$node->append_conf('postgresql.conf', sprintf "paxoskv.log_directory = 'new_log'\npaxoskv.peers = ''\npaxoskv.join = '127.0.0.1:%d'\npaxoskv.listen = '127.0.0.1:%d'\n",
	$cluster->peer_port(1), $cluster->peer_port(3));
$cluster->start(3);
my $admin = $cluster->patient_client(1);
$admin->send("SELECT paxos_add_node(3, '127.0.0.1:" . $cluster->peer_port(3) . "')");
$cluster->comes_to_show(1, 'SELECT waits_for FROM paxoskv.changes', 'an upgrade of node 3', 'it cannot join again without an upgrade');

done_testing();
