# Once health has found a cluster healthy after a change of its voters, that change does not make it degraded again (U11, U34).

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 4, conf => "paxoskv.election_timeout = '3s'\npaxoskv.primary_timeout = '20s'\nmax_prepared_transactions = 2\n");

comes_to_be_healthy($cluster, 1, 'the cluster is healthy');
my ($major, $minor) = $cluster->query(1, 'SHOW server_version_num') =~ /^(\d\d)0*(\d+)$/;
my $fixed = { 15 => 20, 16 => 16, 17 => 12, 18 => 7 }->{$major} // 0;
like($cluster->query(1, 'SELECT verdict, "check", problem FROM paxos_health()'),
	$minor < $fixed ? qr/\Ahealthy\|release\|Node 1 runs PostgreSQL $major\.$minor, which has a bug.*\z/ : qr/\Ahealthy\|\|\z/,
	'... and advice on its minor release does not change that');

# The primary replaces all its senders, and only the startup process can launch the next receiver.
$cluster->freeze(2, $cluster->pids_like(2, qr/startup/));
$cluster->query(1, 'SELECT paxos_alter_node(4, voter => false)');
$cluster->comes_to_show(1, 'SELECT count(*) FROM pg_stat_replication', 2, 'a standby is slow to reconnect after a change of the voters');
$cluster->query(1, 'SELECT pg_sleep(0.5)');
unlike(health_of($cluster, 1), qr/Node 2 does not stream/, '... which is no fault at first');
comes_to_report($cluster, 1, 'degraded 2 standby Node 2 does not stream', '... but only if it lasts');
$cluster->resume(2);
comes_to_be_healthy($cluster, 1);

# The WAL keeper invites the test logins, and can be late.
$cluster->freeze(4, $cluster->pids_like(4, qr/WAL keeper/));
$cluster->query(1, 'SELECT paxos_alter_node(4, voter => true)');
$cluster->comes_to_show(1, 'SELECT count(*) FROM paxoskv.nodes WHERE voter', 4, 'a replica becomes a voter');
like(health_of($cluster, 1), qr/has not logged in at node 4/, '... and health awaits the logins that the others have yet to begin');
$cluster->resume(4);
comes_to_be_healthy($cluster, 1, '... until they have made them');

done_testing();
