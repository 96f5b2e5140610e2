# paxosctl clone: its checks, an interruption at each stage, a destroyed member in Debian's layout, and new nodes.
use strict;
use warnings;

use Cwd qw(realpath);
use PaxosKV::Ctl;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "wal_level = replica\nmax_wal_senders = 10\n");
my $leader = $cluster->wait_for_leader;
my ($donor, $id) = grep { $_ != $leader } $cluster->ids;
my $ctl = PaxosKV::Ctl->new($cluster, $donor);
my $data = $cluster->node($id)->data_dir;
my $scratch = realpath(PostgreSQL::Test::Utils::tempdir());

# Returns the exit status and all output.  The fixture has to learn of the server that the command has started.
sub clone
{
	my ($node_id, @arguments) = @_;
	my $result = join ' ', $ctl->run('clone', @arguments);
	note $result;
	$cluster->node($node_id)->{_pid} = ($cluster->node($node_id)->pid_file)[0];
	return $result;
}

sub with_fault
{
	my ($fault, $action) = @_;
	PaxosKV::Cluster::write_lines("$scratch/faults", $fault);
	local @ENV{qw(LD_PRELOAD PAXOSKV_DISK_FAULTS)} = ("$ENV{TESTDIR}/disk_faults.so", "$scratch/faults");
	return $action->();
}

sub set_hba
{
	PaxosKV::Cluster::write_lines($cluster->node($donor)->data_dir . '/pg_hba.conf', @_);
	$cluster->node($donor)->reload;
	return;
}

sub holds { return $cluster->query($donor, 'SELECT count(*) FROM paxoskv.archives'); }

sub increment { return $cluster->query($donor, q{SELECT paxos_increment('n')}); }

increment();
$cluster->query($id, "ALTER SYSTEM SET work_mem = '7MB'");

# ---------------------------------------------------------------- checks

like(clone($donor, $cluster->node($donor)->data_dir), qr/^2 .*cannot be the donor/s, 'a node is not its own donor');
like(with_fault('room ENOSPC /', sub { clone($id, $data) }), qr/^2 .*not enough disk space/s, 'disk space is checked');
symlink $scratch, "$data/backup_label.old";
like(clone($id, $data), qr/^2 .*is a symbolic link/s, 'a link among the files is refused');
unlink "$data/backup_label.old";
$cluster->query($donor,
	"SELECT pg_create_physical_replication_slot('s' || i) FROM generate_series(1, current_setting('max_replication_slots')::int) AS i");
like(clone($id, $data, '--discard-old'), qr/^2 (?!.*deleting).*replication slot/s, 'a lack of slots is found before anything is deleted');
$cluster->query($donor, 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots');
set_hba('local all all trust');
my ($line) = clone($id, $data) =~ /^2 .*Add this line[^:]*: ([^\n]*)/s;
like($line, qr/^local replication/, 'the missing line of pg_hba.conf is named');
set_hba(grep({ !/^local replication/ } PaxosKV::Config::hba_lines()), $line);

my $other = PaxosKV::Cluster->new(nodes => 1, conf => "paxoskv.node_id = $id\npaxoskv.peers = '$id=127.0.0.1:1'\n");
$other->put(1, 'other', 'x');
like(clone($id, '--discard-old', $other->node(1)->data_dir), qr/^2 .*does not belong/s, 'a node of another cluster is refused');
is($other->get(1, 'other'), 'x', '... and unharmed');
$other->stop(1);

# ---------------------------------------------------------------- interruptions

for my $signal (qw(TERM KILL))
{
	my $run = with_fault('write hold copying/pg_wal', sub { $ctl->start('clone', $data) });
	$cluster->wait_for('the copy', sub { -e "$data/pgsql_tmp_clone/copying/PG_VERSION" });
	is(holds(), 1, 'a clone holds the log');
	like(($cluster->node($id)->psql('postgres', 'SELECT paxos_resync()'))[2], qr/being cloned/, '... and prevents snapshots');
	$run->{handle}->signal($signal);
	PaxosKV::Ctl::finish($run);
	$cluster->comes_to_show($donor, 'SELECT count(*) FROM pg_stat_replication', 0, "SIG$signal ends the copy");
	is(holds(), 0, '... and the hold') if $signal eq 'TERM';
}
ok($cluster->put($id, 'still', 'there'), 'the node has kept running');
for my $file (qw(pgsql_tmp_clone/old paxoskv_clone.signal pgsql_tmp_clone/installing))
{
	like(with_fault("sync EIO $file", sub { clone($id, $data) }), qr/^3 .*not completely installed/s, "a failure at $file");
}
like(clone($id, $data, '--start-command', 'false'), qr/^3 .*did not start/s, 'a failure to start');
increment();
$cluster->query($_, 'SELECT paxos_trim()') for $donor, $leader;
like(clone($id, $data, '--verify'), qr/^0 .*resuming.*comparing/s, 'the next run completes the clone');
unlike(slurp_file("$data/paxoskv_clone.log"), qr/has loaded the rows/, '... without a snapshot');
is($cluster->query($id, 'SHOW work_mem'), '7MB', '... with its own configuration');
ok(-e "$data/pgsql_tmp_before_clone.1/global/pg_control", '... and keeps the old database');
is(holds(), 0, '... but not the hold');

# ---------------------------------------------------------------- configuration, log, WAL and a tablespace elsewhere

my $etc = qq{$scratch/it's a "dir" = \$x};
my $quoted = $etc =~ s/'/''/gr;
$cluster->stop($id);
mkdir $_ for $etc, "$scratch/table = space";
$cluster->query($donor, "CREATE TABLESPACE elsewhere LOCATION '$scratch/table = space'");
system_or_bail('mv', map({ "$data/$_" } qw(postgresql.conf pg_hba.conf pg_ident.conf paxoskv/pgsql_tmp_log pg_wal)), $etc);
symlink "$etc/pg_wal", "$data/pg_wal";
append_to_file("$etc/postgresql.conf", "data_directory = '$data'\npaxoskv.log_directory = '$quoted/pgsql_tmp_log'\n");
system_or_bail('rm', '-r', "$data/global", "$data/PG_VERSION");
like(clone($id, $etc, '--discard-old'), qr/^0 .*copied \d+ of \d+ MB.* left/s, 'a destroyed member is cloned, with progress');
like(readlink "$data/pg_wal", qr/^\Q$etc\E/, '... its WAL stays on the other disk');
ok(!-e "$data/pgsql_tmp_before_clone.2", '... and the old files are gone');

# ---------------------------------------------------------------- empty servers

my $address = $cluster->new_server(4);
$data = $cluster->node(4)->data_dir;
$cluster->query(4, 'DROP EXTENSION paxoskv CASCADE');
$cluster->stop(4);
like(clone(4, $data), qr/^2 .*HOST:PORT/s, 'a new node needs an address');
$cluster->node(4)->append_conf('postgresql.conf', "paxoskv.node_id = $leader");
like(clone(4, $data, $address), qr/^2 .*another server is running/s, '... and an unused ID');
$cluster->node(4)->append_conf('postgresql.conf', 'paxoskv.node_id = 4');
my $seeding = with_fault('write hold copying/pg_wal', sub { $ctl->start('clone', $data, $address) });
$cluster->wait_for('the copy', sub { -e "$data/pgsql_tmp_clone/copying/PG_VERSION" });
ok(-e "$data/postmaster.pid", 'a new node runs during the copy');
PaxosKV::Cluster::write_lines("$scratch/faults", '');
like(join(' ', PaxosKV::Ctl::finish($seeding)), qr/^0 .*adding node 4/s, '... and is added and cloned');
$cluster->node(4)->{_pid} = ($cluster->node(4)->pid_file)[0];

$cluster->forget_node($id);
$address = $cluster->new_server($id);
$cluster->stop($id);
like(clone($id, $cluster->node($id)->data_dir, $address), qr/^0 (?!.*paxos_move_node).*replacing/s, 'so is a node whose log is lost');
$cluster->comes_to_show($donor, "SELECT count(*) FROM paxoskv.nodes WHERE state = 'voter'", 4, 'both vote');
$cluster->query(4, 'SELECT paxos_transfer_leader(4)');
increment();
is($cluster->agreeing(4), 4, 'all nodes agree with a clone as the leader');
like(clone(4, $data), qr/^0 (?!.*failover).*making node \d the leader.*copying/s, 'the running leader hands over and is cloned');
increment();

# ---------------------------------------------------------------- too few other copies

$data = $cluster->node($id)->data_dir;
$cluster->stop($leader);
$cluster->comes_to_show($donor, "SELECT connected FROM paxoskv.nodes WHERE node_id = $leader", 'f', 'a voter is down');
mkdir "$data/$_" for qw(pgsql_tmp_clone pgsql_tmp_clone/installed);
utime 1, 1, "$data/pgsql_tmp_clone/installed";
my $refusal = clone($id, $data, '--discard-old');
unlike($refusal, qr/resuming/, 'a run of long ago is not resumed');
like($refusal, qr/^2 .*cannot discard.*Too few/s, 'a database that the cluster needs is not discarded');
ok($cluster->put($id, 'not', 'discarded'), '... and its node keeps running');

done_testing();
