# Keys and locks, on a cluster that "paxosctl init" and "join" have made, with default settings.
# Meanwhile nodes fail, one is replaced, and an archive is written, whose restore must equal the cluster.
#
# PAXOSKV_TEST_SECONDS sets the duration.  Node 1 is never restarted, so that leaks would add up there.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Ctl;
use PaxosKV::Setup;
use PaxosKV::Soak qw(private_kb succeed);
use PaxosKV::Workload;
use PostgreSQL::Test::Utils;
use Test::More;

my $seconds = $ENV{PAXOSKV_TEST_SECONDS} or plan skip_all => 'set PAXOSKV_TEST_SECONDS';
my $work = PostgreSQL::Test::Utils::tempdir();
my $cluster = PaxosKV::Setup->new;
my $workload = PaxosKV::Workload->new($cluster, table => undef);
my $soak = PaxosKV::Soak->new($cluster, $workload);

sub create_role { my ($id) = @_; return $cluster->query($id, 'CREATE ROLE app LOGIN IN ROLE paxoskv_writer, paxoskv_locker'); }

for my $id (1 .. 3)
{
	$cluster->plain_server($id);
	succeed($cluster->set_up($id, $id == 1 ? 'init' : 'join', '--yes'));
	create_role($id);
}

$soak->fill_log($seconds);
my $ctl = PaxosKV::Ctl->new($cluster);
my $archiver = IPC::Run::start([ $ctl->command('archive', "$work/archive") ], '<', '/dev/null');
$workload->start;
$soak->run(
	$seconds,
	events => {
		kill => sub { $soak->while_away(2 + int rand 2, 'kill', 'start') },
		restart => sub { $soak->while_away(2 + int rand 2, 'stop', 'start') },
		pause => sub { $soak->while_away(1 + int rand 3, 'pause', 'resume') },
		handover => sub { $cluster->wait_for('a handover', sub { $cluster->try(1, 'SELECT paxos_transfer_leader()')->{ok} }) }
	},
	midway => sub { $soak->replace_node_3; create_role(3) },
	measure => sub {
		return ($soak->measure_workers(1),
			'private kB of the archiver' => private_kb($archiver->{KIDS}[0]{PID}),
			'kB of the database' => $cluster->query(1, "SELECT pg_database_size('postgres') / 1024"),
			'kB of the log' => $cluster->query(1, 'SELECT log_bytes / 1024 FROM paxoskv.stat_log'));
	},
	# libpq's buffer keeps the size of the largest reply until the connection ends, and the compressor's window fills anew for each file.
	# Each accounts for about a megabyte.
	steps => { 'private kB of the archiver' => 2048 });
$workload->stop_and_check;
is($cluster->agreeing(1), 3, 'the nodes agree at the end');

my $keys = "SELECT key, value FROM paxos_prefix('')";
my $revision = $cluster->put(1, 'end', 'x');
$cluster->wait_for('the archive', sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, "$work/archive"))[0] == 0 });
$archiver->signal('TERM');
ok($archiver->finish, 'the archiver has run throughout');
is(PaxosKV::Cluster->restored("$work/archive")->query(1, $keys), $cluster->query(1, $keys), 'a restore of the archive equals the cluster');

done_testing();
