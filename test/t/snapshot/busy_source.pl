# A node sends one snapshot at a time, and a resync waits for its turn.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "autovacuum = off\n");
$cluster->put(1, 'a', 'b');
$cluster->wait_until_equal;

my %release = map { ($_ => $cluster->hold_table($_, 'paxoskv.closed_sessions')) } 1, 2;
my $first = $cluster->patient_client(3);
$first->send('SELECT paxos_resync()');
my $source = $cluster->wait_for('a source', sub { (grep { $cluster->query($_, 'SELECT count(*) FROM paxoskv.snapshot_progress') } 1, 2)[0] });
my $other = 3 - $source;
$release{$other}->();

# Node 3 cannot send either while it is loading.
my $next = $cluster->patient_client($other);
$next->send('SELECT paxos_resync()');
$cluster->comes_to_show($other, 'SELECT sum(failed) > 2 FROM paxoskv.stat_transfers', 't', 'a node keeps trying after both others have refused');
$release{$source}->();
is($_->await($cluster->patience)->{state}, '00000', 'both resyncs succeed') for $first, $next;

done_testing();
