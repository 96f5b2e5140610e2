# kill -9 of a diverged node around the commit of a snapshot (T5).  That can be of the very slot that the node has applied, and
# then the slot does not tell its next start whether the rows are the old ones.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [3], conf => "autovacuum = off\n");
my $log = $cluster->node(3)->logfile;

sub finished { return scalar(() = slurp_file($log) =~ /paxoskv finished loading a snapshot/g); }

sub bring_to_commit
{
	my $client = $cluster->patient_client(3);
	$cluster->query(3, 'CHECKPOINT');
	$cluster->fault(3, 'write hold /pg_wal/');
	$client->send('SELECT paxos_resync()');
	$cluster->wait_for(
		'the loader to commit',
		sub {
			$cluster->query(3, "SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'paxoskv snapshot receiver'") =~
			  /^WALWrite$/i;
		});
	return $client;
}

$cluster->put(1, 'key', 'sound');
$cluster->wait_until_equal;
my $node = $cluster->node(3);
$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
$cluster->stop(3);
$cluster->start(3);
$cluster->expect(3, 'difference');
$node->safe_psql('postgres', "UPDATE paxoskv.kv SET value = 'forged' WHERE key = 'key'");
$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'\n");
$cluster->stop(3);
$cluster->start(3);
$cluster->wait_until_formed;
$cluster->put(3, 'other', 'so that its session is open');
$cluster->wait_until_equal;
$cluster->query(1, 'SELECT paxos_verify()');
$cluster->comes_to_show(3, 'SELECT diverged IS NOT NULL FROM paxoskv.state', 't', 'node 3 has diverged');

my $client = bring_to_commit();
$cluster->kill(3);
$cluster->fault(3);
$cluster->start(3);
$cluster->wait_for('node 3 to follow a leader', sub { $cluster->status(3, 'leader_id') });
is($cluster->get(3, 'key', 'local') . finished(), 'forged0', 'killed before the commit, it does not take its rows for loaded');

$client = bring_to_commit();
CORE::kill('STOP', $cluster->worker_pid(3, 'consensus'));
$cluster->fault(3);
$cluster->wait_for('the new rows', sub { $cluster->query(3, "SELECT value FROM paxoskv.kv WHERE key = 'key'") eq 'sound' });
$cluster->kill(3);
$cluster->start(3);
$cluster->wait_until_equal;
is($cluster->get(3, 'key') . finished(), 'sound1', 'killed after the commit, it finishes the load');

done_testing();
