# A node whose log has no space waits with loading another node's rows, and keeps its promises meanwhile (A6).  A node whose
# database has no room for them does not begin.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Health;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes;

my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [3], conf => "paxoskv.segment_size = '1MB'\npaxoskv.log_retention = '1GB'\n");
$cluster->wait_until_formed;

# Node 3 is stopped below while clients wait, so it must not lead.
$cluster->query(1, 'SELECT paxos_transfer_leader(1)');

# Promises are written there, and each file is written anew.
sub metadata_written_at
{
	my $directory = $cluster->node(3)->data_dir . '/paxoskv/pgsql_tmp_log';
	return join ' ', map { (Time::HiRes::stat("$directory/metadata.$_"))[9] } 1, 2;
}

$cluster->fault(3, 'grow ENOSPC pgsql_tmp_log/');
my $values = 0;
$cluster->wait_for("node 3's disk to be full", sub {
	$cluster->try(1, "SELECT paxos_put('large', repeat('x', 200000) || " . ++$values . ')');
	return $cluster->status(3, 'detail') =~ /disk is full/;
});

my $client = $cluster->client(3);
$client->send("SET paxoskv.commit_timeout = '180s'; SELECT paxos_resync()");
$cluster->wait_for('the load to need the log', sub {
	return $cluster->query(3, "SELECT count(*) FROM paxoskv.snapshot_progress WHERE phase = 'committing'") > 0;
});
my $before = metadata_written_at();
my $leader = $cluster->wait_for_leader;
$cluster->kill($leader);
$cluster->start($leader);
$cluster->wait_for("node 3's promise to the next leader to be written", sub { metadata_written_at() ne $before });
pass('promises are written while a load waits for space');

$cluster->fault(3);
my ($answer) = $cluster->answers_of($client);
is($answer->{state}, '00000', 'with space again the rows are loaded');
$cluster->wait_until_equal;

# The database's own files count as room, so the new rows have to be larger than those.
my $left_at = $cluster->status(3, 'last_slot');
$cluster->stop(3);
$cluster->query(1, "SELECT paxos_put('k' || k, string_agg(md5(k || ' ' || i), '')) FROM generate_series(1, 30) AS k, generate_series(1, 16000) AS i GROUP BY k");
$cluster->wait_for("node $_ to trim its log", sub { $cluster->query($_, 'SELECT paxos_trim()') > $left_at + 1 }) for 1, 2;
$cluster->fault(3, 'free 1000000');
$cluster->expect(3, 'snapshot');
$cluster->expect(3, 'failed_snapshot', like => qr/not enough disk space/);
$cluster->start(3);
comes_to_report($cluster, 1, 'degraded 3 node .* cannot load a snapshot', 'a node whose database has no room loads no snapshot');
ok($cluster->node(3)->log_contains(qr/not enough disk space for the copy.*It needs about 1\d MB/s), '... and says how much it needs');
$cluster->fault(3);
comes_to_be_healthy($cluster, 1);
is($cluster->agreeing(1), 3, '... and it then has the rows');

done_testing();
