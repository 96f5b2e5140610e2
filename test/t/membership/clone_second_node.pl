# A single server grows by a clone.  The new node can catch up from the log and get a vote at any time, and is then needed for a quorum.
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

PaxosKV::Cluster::write_lines($faults, 'write hold copying/pg_wal');
my $run = do
{
	local @ENV{qw(LD_PRELOAD PAXOSKV_DISK_FAULTS)} = ("$ENV{TESTDIR}/disk_faults.so", $faults);
	$ctl->start('clone', $data, $address);
};
$cluster->wait_for('the copy', sub { -e "$data/pgsql_tmp_clone/copying/PG_VERSION" });
ok($cluster->is_up(2), 'the new node runs during the copy');
is($cluster->try(1, "SELECT paxos_put('during', 'x')")->{err}, '', '... and the cluster accepts writes');
PaxosKV::Cluster::write_lines($faults);
like(join(' ', PaxosKV::Ctl::finish($run)), qr/^0 /, 'the clone completes');
$cluster->node(2)->{_pid} = ($cluster->node(2)->pid_file)[0];
is($cluster->get(2, 'during'), 'x', '... and has those writes');

# A leader that shuts down cleanly starts a new epoch, which would outdate the copy.
$cluster->query(2, 'SELECT paxos_transfer_leader(2)');
like(join(' ', $ctl->run('clone', $data)), qr/^0 /, 'the running leader is cloned');
$cluster->node(2)->{_pid} = ($cluster->node(2)->pid_file)[0];

done_testing();
