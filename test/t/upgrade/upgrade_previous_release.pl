# A cluster of the previous release with PostgreSQL's default number of worker slots is upgraded as docs/operating/upgrading.md describes, while clients
# use keys and a lock.  Afterwards, the backup and the archive that it wrote are restored.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Config;
use PaxosKV::Ctl;
use PaxosKV::Health;
use PaxosKV::Workload;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0";
plan skip_all => "$released was not built: test/upgrade/make-released" if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Cluster->new(install_path => "$released/pg", conf => <<'SETTINGS');
max_worker_processes = 8
log_statement = none
SETTINGS
my $archive = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $keys = "SELECT paxos_sync() > 0; SELECT key, value FROM paxoskv.data ORDER BY key";

sub state_of { my ($of) = @_; return $of->query(1, $keys); }

$cluster->query($_, 'CREATE ROLE app LOGIN IN ROLE paxoskv_writer, paxoskv_locker') for $cluster->ids;
$cluster->put(1, 'flag', 'on');
my ($backup, $backed_up) = ($cluster->back_up(1), state_of($cluster));
my $archiver = PaxosKV::Ctl->new($cluster)->start('archive', $archive);
$cluster->wait_for('the base backup', sub { () = glob "$archive/*.pxb" });

my @readiness_checks = grep { /^SELECT .*lag\w* > 100/ } PaxosKV::Config::code_lines('operating/restarting');
is(scalar @readiness_checks, 1, 'the manual has a query for a rolling restart');

sub upgrade
{
	my ($id, $path) = @_;
	$cluster->restart_with($path, $id);
	$cluster->wait_until_formed;
	for my $other ($cluster->ids)
	{
		$cluster->wait_for("node $other to catch up", sub { $cluster->query($other, "@readiness_checks") eq '' });
	}
	return;
}

my $leader = $cluster->wait_for_leader;
my ($first, @others) = ((grep { $_ != $leader } $cluster->ids), $leader);
upgrade($first);
is( $cluster->try($first, q{
		BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL paxoskv.in_transaction = join;
		SELECT paxos_put('copy', value) FROM paxoskv.data; COMMIT})->{err},
	'', 'a serializable query on keys commits beside old nodes');

# With so few worker slots, an old node has a problem of its own.
my $other_problems = q{SELECT string_agg(problem, ' ') FROM paxos_health() WHERE "check" <> 'workers'};
$cluster->comes_to_show($_, $other_problems, '', "node $_ hears both versions, and reports no difference between them") for $first, $others[0];

$cluster->expect_snapshot($first, $others[0]);
$cluster->query($_, 'SELECT paxos_resync()') for $first, $others[0];
is($cluster->agreeing($first), 3, 'the nodes agree after a snapshot for each version');

my $workload = PaxosKV::Workload->new($cluster, table => undef);
$workload->start;
for my $id (@others)
{
	$workload->make_progress(10);
	upgrade($id);
}

# Until the extension is updated, a node can go back with what the new version has written.
for my $path ("$released/pg", undef)
{
	upgrade($first, $path);
	$workload->make_progress(10);
}
for my $id ($cluster->ids)
{
	$workload->make_progress(5);
	is($cluster->try($id, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', "node $id updates the extension");
}
$workload->stop_and_check;
comes_to_be_healthy($cluster, 1, 'the upgraded cluster is healthy');
is($cluster->agreeing(1), 3, 'the state hashes agree');

my $revision = $cluster->put(1, 'last', 'x');
my $archived = state_of($cluster);
$cluster->wait_for('the archiver', sub { $cluster->query(1, "SELECT revision >= $revision FROM paxoskv.archives") eq 't' });
$archiver->{handle}->signal('TERM');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'the old archiver has run throughout the upgrade');
$cluster->discard;

my $restored = PaxosKV::Cluster->restored($backup);
is(state_of($restored), $backed_up, 'the old backup is restored');
$restored->put(1, 'flag', 'off');
PaxosKV::Ctl->new($restored)->run('restore', $backup, '--prefix', 'flag');
is($restored->get(1, 'flag'), 'on', '... also in part');
is(state_of(PaxosKV::Cluster->restored($archive)), $archived, '... and so is its archive');

done_testing();
