# A sync of the leader's log that does not end: the other two disks are a majority, so the clients of the other nodes go on,
# under the same leader.  Its own clients wait for its own disk (A5), and learn that the outcome is unknown.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

# half of it is the time after which another node leads
my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [ 1 .. 3 ], conf => "paxoskv.election_timeout = '30s'\n");
my $leader = $cluster->wait_until_formed;
my ($near, $far) = grep { $_ != $leader } $cluster->ids;
$cluster->put($_, "before, by $_", 'x') for $cluster->ids;

$cluster->fault($leader, 'sync hold pgsql_tmp_log/segment');
for my $i (1 .. 20)
{
	$cluster->put($near, "near $i", 'while it stalls');
	$cluster->put($far, "far $i", 'while it stalls');
}
is($cluster->get($far, 'near 20'), 'while it stalls', "the leader's disk stalls: the clients of the others write and read");
my $own = $cluster->try($leader, "SET paxoskv.commit_timeout = '1s'; SELECT paxos_put('own', 'by the leader')");
is($own->{state}, '40003', '... one of its own is told that nobody knows yet');
is($cluster->get($near, 'own'), 'by the leader', '... though the others have it');
is($cluster->status($near, 'leader_id'), $leader, '... and it leads all the while');
$cluster->fault($leader);
$cluster->wait_until_equal;
is($cluster->get($leader, 'own'), 'by the leader', 'with its disk back it has all of it');
is($cluster->status($leader, 'elections') + $cluster->status($near, 'elections') + $cluster->status($far, 'elections'), 1,
	'... after one election, the first');

# A slow disk under load: when one sync ends, writes wait for the next one already.
$cluster->fault($far, 'sync 200 pgsql_tmp_log/segment');
my $writer = $cluster->patient_client($near);
$writer->send(q{DO $$ BEGIN WHILE paxos_get('enough') IS NULL LOOP PERFORM paxos_put('load', 'x'), pg_sleep(0.002); END LOOP; END $$});
1 until $cluster->query($far, "SELECT paxos_get('load') IS NOT NULL") eq 't';
is($cluster->try($far, "SET paxoskv.commit_timeout = '20s'; SELECT paxos_trim()")->{state}, '00000',
	'a log that syncs without a pause is trimmed all the same');
$cluster->put($leader, 'enough', 'yes');
is(($cluster->answers_of($writer))[0]{state}, '00000', '... while a client wrote');
$cluster->fault($far);

# What a node lacks counts, whether it is on its way there or not.
$cluster->kill($far);
$cluster->query($leader, "SELECT paxos_put('large', repeat('x', 100000))");
ok($cluster->wait_for('the lag to show',
		sub { $cluster->query($leader, "SELECT lag_bytes >= 100000 FROM paxoskv.nodes WHERE node_id = $far") eq 't' }),
	'the leader says how many bytes a node lacks that is down');

done_testing();
