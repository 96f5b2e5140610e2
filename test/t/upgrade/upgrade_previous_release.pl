# A cluster of the previous release with PostgreSQL's default number of worker slots is upgraded as docs/operating/upgrading.md describes, while clients
# use keys, a lock and both kinds of tables.  Afterwards, the backup and the archive that it wrote are restored.

use strict;
use warnings;

use PaxosKV::Config;
use PaxosKV::Ctl;
use PaxosKV::Health;
use PaxosKV::Primary;
use PaxosKV::Workload;
use PostgreSQL::Test::Utils;
use Test::More;

# upgrade_oldest_peer.pl runs this file with another release.
our $released //= "$ENV{TESTDIR}/released/0.7.0";
plan skip_all => "$released was not built: test/upgrade/make-released" if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Primary->new(install_path => "$released/pg", conf => <<'SETTINGS');
paxoskv.relay_roles = 'app'
max_worker_processes = 8
log_statement = none
SETTINGS
my $archive = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $keys = "SELECT paxos_sync() > 0; SELECT key, value FROM paxoskv.data ORDER BY key";

sub state_of { my ($of) = @_; return $of->query($of->primary, $keys) . $of->contents($of->primary); }

$cluster->as_app('CREATE TABLE orders (id serial PRIMARY KEY, item text); INSERT INTO orders DEFAULT VALUES');
$cluster->put(1, 'flag', 'on');
$cluster->query(
	$cluster->primary, q{
	SELECT paxos_define('CREATE TABLE counters (client text PRIMARY KEY, n int)');
	INSERT INTO replicated.counters VALUES ('multiwriter1', 0), ('multiwriter2', 0)});
my ($backup, $backed_up) = ($cluster->back_up, state_of($cluster));
my $archiver = PaxosKV::Ctl->new($cluster)->start('archive', $archive);
$cluster->wait_for('the base backup', sub { () = glob "$archive/*.pxb" });

my @readiness_checks = grep { /^SELECT .*lag\w* > 100/ } map { PaxosKV::Config::code_lines($_) } qw(operating/failover frozen/operating);
is(scalar @readiness_checks, 2, 'the manual has two queries for a rolling restart');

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

my ($first, @others) = ($cluster->secondaries, $cluster->primary);
upgrade($first);
is( $cluster->try($first, q{
		BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL paxoskv.in_transaction = join;
		SELECT paxos_put('copy', value) FROM paxoskv.data; COMMIT})->{err},
	'', 'a serializable query on keys commits beside old nodes');

# With so few worker slots, an old node has a problem of its own.
my $other_problems = q{SELECT string_agg(problem, ' ') FROM paxos_health() WHERE "check" <> 'workers'};
$cluster->comes_to_show($_, $other_problems, '', "node $_ hears both versions, and reports no difference between them") for $first, $others[0];

$cluster->expect_snapshot($cluster->secondaries);
$cluster->resync($_, 'orders') for $cluster->secondaries;
$cluster->is_same_everywhere('after a snapshot for each version');

$cluster->query($_, 'SELECT paxos_sync(); GRANT USAGE ON SCHEMA replicated TO app; GRANT SELECT, UPDATE ON replicated.counters TO app')
  for $cluster->ids;
my $workload = PaxosKV::Workload->new($cluster,
	multiwriter => sub { "UPDATE replicated.counters SET n = n + 1 WHERE client = '$_[0]' RETURNING n" });
$workload->start;
for my $id (@others)
{
	$workload->migrate;
	$workload->make_progress(10);
	upgrade($id);
}

# Until the extension is updated, a node can go back with what the new version has written.
for my $path ("$released/pg", undef)
{
	$workload->migrate;
	upgrade($first, $path);
	$workload->make_progress(10);
}
for my $id ($cluster->ids)
{
	$workload->make_progress(5);
	is($cluster->query($id, 'SHOW local_preload_libraries'), $released =~ /0\.5\.0$/ ? '' : 'paxoskv_login_guard',
		"node $id has the login guard only if the release to which it can be downgraded has that");
	is($cluster->try($id, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', '... updates the extension');
	$cluster->comes_to_show($id, 'SHOW local_preload_libraries', 'paxoskv_login_guard', '... and then has the guard');
}
$workload->stop_and_check;
comes_to_be_healthy($cluster, 1, 'the upgraded cluster is healthy');
$cluster->is_same_everywhere('after the upgrade');
is($cluster->agreeing(1), 3, 'the state hashes agree');

my $revision = $cluster->put(1, 'last', 'x');
my $archived = state_of($cluster);
$cluster->wait_for('the archiver', sub { $cluster->query(1, "SELECT revision >= $revision FROM paxoskv.archives") eq 't' });
$archiver->{handle}->signal('TERM');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'the old archiver has run throughout the upgrade');
$cluster->discard;

is(state_of(PaxosKV::Primary->restored([$backup])), $backed_up, 'the old backup is restored');
is(state_of(PaxosKV::Primary->restored([$archive])), $archived, '... and so is its archive');

done_testing();
