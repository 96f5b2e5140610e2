# A successor takes the last WAL of a primary that is in reach, and a node that clones counts for commits (U48, U50, U51).

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "paxoskv.primary_timeout = '4s'\n");
my $total = 0;

sub insert { my ($id) = @_; $total++; return $cluster->query($id, 'INSERT INTO t VALUES (1)'); }

# The cluster version, which all of this needs, rises shortly after the cluster has formed.
$cluster->wait_for('cluster version 8', sub { $cluster->query(1, "SELECT count(*) FROM paxoskv.kv WHERE key = 'version/8'") });

subtest 'a backend crashes while a commit is only on the primary' => sub {
	my $primary = $cluster->settle;
	my $client = $cluster->client($primary);
	# The former primary cannot finish its recovery, as if that took long.
	$cluster->suspend_at($primary, 'replay_start');
	my @senders = $cluster->hold_wal($primary);
	$client->send('INSERT INTO t VALUES (1)');
	$cluster->signal($primary, 'KILL', $cluster->wait_for_commits($primary, 1), @senders);
	$total++;
	my $next = $cluster->primary(not => $primary);
	is($cluster->query($next, 'SELECT count(*) FROM t'), $total, 'the successor has that commit');
	ok($cluster->wait_for_log($next, qr/has fetched WAL from node $primary/), '... from the former primary');
	$cluster->kill($primary);
	$cluster->node($primary)->append_conf('postgresql.conf', "paxoskv.suspend_at = ''");
	$cluster->start($primary);
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, 'all nodes follow it');
	is(join('', map { $cluster->rejoins($_) } $cluster->ids), '', '... without a clone');
};

subtest 'the other standby fails while a node clones' => sub {
	$cluster->settle;
	my ($id) = $cluster->standbys;
	$cluster->transfer($id);
	$cluster->suspend_at($id, 'clone_staged');
	my $primary = $cluster->diverge('INSERT INTO t VALUES (1)');
	my ($other) = $cluster->standbys;
	$cluster->start($id);
	$cluster->wait_for_staged_clone($id);
	$cluster->kill($other);
	insert($primary), $cluster->query($primary, 'SELECT pg_switch_wal()') for 1 .. 2;
	insert($primary);
	pass('commits go on');

	$cluster->kill($primary);
	$cluster->start($other);
	is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), $total, '... and survive the loss of the primary');
	ok($cluster->wait_for_log($other, qr/has fetched WAL from node $id/), '... because the node has stored them');
	$cluster->node($id)->append_conf('postgresql.conf', "paxoskv.suspend_at = ''");
	$cluster->node($id)->reload;
	$cluster->start($primary);
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, 'all nodes have them in the end');
};

subtest 'only a standby that nobody can follow has the last commits' => sub {
	my $primary = $cluster->settle;
	my ($closed, $behind) = $cluster->standbys;
	$cluster->stop($behind);
	insert($primary);
	PaxosKV::Cluster::write_lines($cluster->node($closed)->data_dir . '/pg_hba.conf', 'local all all trust');
	$cluster->node($closed)->reload;
	$cluster->kill($primary);
	$cluster->start($behind);
	is($cluster->primary, $behind, 'the other one takes over');
	is($cluster->query($behind, 'SELECT count(*) FROM t'), $total, '... with those commits');
};

done_testing();
