# A single server grows by a clone.  The new node is then needed for a quorum, so a copy that it rejects would stop the cluster.
use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, grows => 1, conf => "wal_level = replica\nmax_wal_senders = 10\n");
my $ctl = PaxosKV::Ctl->new($cluster, 1);
my $faults = PostgreSQL::Test::Utils::tempdir() . '/faults';
$cluster->put(1, 'before', 'x');
my $address = $cluster->new_server(2);
my $data = $cluster->node(2)->data_dir;

# Starts a clone, and returns when it has all of the donor's data but cannot flush it.
sub start_clone
{
	my @arguments = @_;
	PaxosKV::Cluster::write_lines($faults, 'sync hold copying/PG_VERSION');
	local @ENV{qw(LD_PRELOAD PAXOSKV_DISK_FAULTS)} = ("$ENV{TESTDIR}/disk_faults.so", $faults);
	my $run = $ctl->start('clone', $data, @arguments);
	$cluster->wait_for('the copy',
		sub { -e "$data/pgsql_tmp_clone/copying/PG_VERSION" && !$cluster->query(1, 'SELECT count(*) FROM pg_stat_replication') });
	return $run;
}

sub finish_clone
{
	my ($run) = @_;
	PaxosKV::Cluster::write_lines($faults);
	my $result = join ' ', PaxosKV::Ctl::finish($run);
	$cluster->node(2)->{_pid} = ($cluster->node(2)->pid_file)[0];
	return $result;
}

my $run = start_clone('127.0.0.1:' . $cluster->node(2)->port);
ok($cluster->is_up(2), 'the new node runs during the copy');
is($cluster->try(1, "SELECT paxos_put('during', 'x')")->{err}, '', '... and the cluster accepts writes');
my $result = finish_clone($run);
like($result, qr/^0 /, 'the command completes');
unlike($result, qr/no quorum/, '... without costing the cluster its quorum');
like($result, qr/WARNING.*paxos_move_node/s, '... and reports the wrong address');
is($cluster->get(2, 'during'), 'x', 'the node has those writes');
$cluster->query(1, "SELECT paxos_move_node(2, '$address')");

$run = start_clone();
$cluster->query(2, "SELECT paxos_transfer_leader($_)") for 2, 1;
$result = finish_clone($run);
like($result, qr/^0 .*copying.*too old.*copying.*stopping/s, 'a copy of an earlier epoch is taken again');
like($result, qr/WARNING.*no quorum/, 'stopping a member that the quorum needs is reported');

# The node has been running since a run that ended just before the exchange.
mkdir "$data/$_" for qw(pgsql_tmp_clone pgsql_tmp_clone/copied);

# A leader that shuts down cleanly starts a new epoch, which would outdate the copy.
$cluster->query(2, 'SELECT paxos_transfer_leader(2)');
# Node 2 has only just restarted, and the donor takes over only once it has noticed that it has a quorum again.
$cluster->wait_for('the donor to follow', sub { $cluster->query(1, 'SELECT quorum, leader_id FROM paxos_status()') eq 't|2' });
like(join(' ', $ctl->run('clone', $data)), qr/^0 (?!.*failover).*node 1 the leader.*copying/s,
	'the running leader hands over and is cloned, with a new copy');
$cluster->node(2)->{_pid} = ($cluster->node(2)->pid_file)[0];

done_testing();
