# A cluster has grown from one server, whose paxoskv.peers still lists only itself.  That server loses its data but not its
# configuration, and must not accept writes as a second cluster (F1).

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, grows => 1);
$cluster->put(1, 'apple', 'green');
my %address = (1 => '127.0.0.1:' . $cluster->peer_port(1), map { $_ => $cluster->new_server($_) } 2, 3);
$cluster->query(1, "SELECT paxos_add_node($_, '$address{$_}')") for 2, 3;

my $health = q{SELECT verdict, node_id, problem ~ 'second cluster' FROM paxos_health()};
$cluster->comes_to_show(1, $health, 'healthy|1|t', 'health on the first node warns of its configuration');
$cluster->comes_to_show(2, $health, 'healthy||', '... but not on a node that has joined');
$cluster->query(1, qq{ALTER SYSTEM SET "paxoskv.join" = '$address{2}'});
$cluster->comes_to_show(1, $health, 'healthy||', '... nor once paxoskv.join is in its files');

$cluster->discard(1);
my $node = $cluster->add_node(1);
$cluster->start(1);
$cluster->create_extension(1);
$cluster->comes_to_show(1, 'SELECT role FROM paxos_status()', 'outsider', 'the empty server hears of the cluster');
my $refused = $cluster->try(1, "SELECT paxos_put('apple', 'red')");
is($refused->{state}, '55000', '... and refuses writes');
like($refused->{err}, qr/DETAIL: .*Node [23] .*HINT: .*paxoskv\.join/s, '... saying what to do');

$node->append_conf('postgresql.conf', "paxoskv.join = '$address{2}'\n");
$node->restart;
$cluster->expect_snapshot(1);
$cluster->query(2, "SELECT paxos_replace_node(1, 1, '$address{1}')");
is($cluster->get(1, 'apple'), 'green', 'the hint works');

done_testing();
