# A resync that must fail gives the lagging nodes one chance to catch up, however many they are.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 4, conf => "autovacuum = off\n");
$cluster->put(1, 'a', 'b');

# Without a free background worker, node 1 fails to load any snapshot.
$cluster->node(1)->append_conf('postgresql.conf', 'max_worker_processes = 3');
$cluster->node(1)->restart;
$cluster->wait_until_formed;
$cluster->expect(1, 'failed_snapshot', like => qr/workers are in use/);
$cluster->wait_until_connected(1);
$cluster->query(2, 'SELECT paxos_transfer_leader(2)');
$cluster->wait_until_equal;
$cluster->suspend_worker($_, 'apply worker') for 3, 4;
$cluster->put(1, 'a', 'c');

like($cluster->try(1, 'SELECT paxos_resync()')->{err}, qr/Node 2: all background workers/, 'the resync fails');
cmp_ok($cluster->query(1, 'SELECT sum(failed) FROM paxoskv.stat_transfers'), '<=', 2, '... after at most one more attempt');
$cluster->resume($_) for 3, 4;

done_testing();
