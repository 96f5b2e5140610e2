# A node that was removed while it was away learns of it, and whoever gives a node a wrong address is warned.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);

$cluster->stop(3);
$cluster->wait_until_formed;
$cluster->query(1, 'SELECT paxos_remove_node(3)');

# With this change the configuration ceases to list node 3.
my $address = $cluster->new_server(4);
my $wrong = '127.0.0.1:' . $cluster->node(4)->port;
like($cluster->answer(1, "SELECT paxos_add_node(4, '$wrong')")->{err}, qr/WARNING: .*node 4 does not answer at "\Q$wrong\E"/,
	'a node that is added with PostgreSQL\'s port causes a warning');
unlike($cluster->answer(1, "SELECT paxos_move_node(4, '$address')")->{err}, qr/WARNING|ERROR/, '... and its right address none');

$cluster->start(3);
$cluster->comes_to_show(3, 'SELECT role FROM paxos_status()', 'removed', 'a node that is no longer listed is told that it was removed');

done_testing();
