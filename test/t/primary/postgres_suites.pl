# PostgreSQL's own regression and isolation suites, run on a replicated schema through a secondary.  Only the tests in
# postgres-suites.differences may differ from their expected output, replay never stops, and all nodes end up the same, including
# one that joins afterwards.  test/postgres-suites/run downloads the suites and runs this file.

use strict;
use warnings;

use File::Basename;
use IPC::Run;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $source = $ENV{PAXOSKV_TEST_SUITES_DIRECTORY} or plan skip_all => 'test/postgres-suites/run runs this test';
my $programs = dirname(dirname(`pg_config --pgxs`)) . '/test';

my %suites = (
	regress => [ "$programs/regress/pg_regress", "--schedule=$source/regress/parallel_schedule", '--max-connections=1' ],
	isolation => [ "$programs/isolation/pg_isolation_regress", "--schedule=$source/isolation/isolation_schedule" ]);

# Each line of the list is: suite, test, reason.
sub listed_differences
{
	my ($suite) = @_;
	return map { /^$suite\s+(\S+)\s+\S/ ? ($1 => 1) : () } split /\n/, slurp_file(dirname(__FILE__) . '/postgres-suites.differences');
}

sub run_suite
{
	my ($cluster, $suite, $id) = @_;
	my $node = $cluster->node($id);
	my $output = "$PostgreSQL::Test::Utils::log_path/$suite";
	mkdir $output;
	local $ENV{PG_ISOLATION_TIMEOUT} = local $ENV{PGISOLATIONTIMEOUT} = 20;
	IPC::Run::run(
		[   @{ $suites{$suite} }, '--use-existing', '--bindir=', '--dbname=postgres', '--user=suite',
			'--host=' . $node->host, '--port=' . $node->port, "--inputdir=$source/$suite",
			"--outputdir=$output", "--dlpath=$source/regress"
		],
		'&>', \my $report);
	note $report;
	my $total = () = $report =~ /^(?:test | {5}|(?:not )?ok ).*\d ms$/mg;
	cmp_ok($total, '>', 100, "$suite: the suite has run");
	return $report =~ /^(?:test)? +(\S+) +\.\.\. FAILED/mg, $report =~ /^not ok \d+ +[-+] (\S+)/mg;
}

for my $suite (split ' ', $ENV{PAXOSKV_TEST_SUITES})
{
	my $cluster = PaxosKV::Primary->new(conf => <<'SETTINGS');
paxoskv.relay_roles = 'suite'
paxoskv.verify_interval = 0
log_statement = none
fsync = off
shared_buffers = '128MB'
max_connections = 40
max_locks_per_transaction = 256
max_worker_processes = 24
wal_level = replica
SETTINGS
	$cluster->query($cluster->primary, 'CREATE ROLE suite LOGIN SUPERUSER; DROP OWNED BY app; DROP ROLE app');
	my ($secondary) = $cluster->secondaries;
	$cluster->query($secondary, 'SELECT paxos_sync()');
	my %listed = listed_differences($suite);
	my @failed = run_suite($cluster, $suite, $ENV{PAXOSKV_TEST_DIRECT} ? $cluster->primary : $secondary);
	is(join(' ', grep { !$listed{$_} } @failed), '', "$suite: only listed tests differ");

	my @errors = map { slurp_file($cluster->node($_)->logfile) =~ /(could not replay .*(?:\n.*(?:DETAIL|CONTEXT): .*)*)/g } $cluster->ids;
	is(join("\n", @errors), '', "$suite: replay has never failed") or next;
	$cluster->is_same_everywhere("after $suite");
	$cluster->query($cluster->primary, 'SELECT paxos_add_node(4, ' . PaxosKV::Cluster::quote($cluster->new_server(4)) . ')');
	$cluster->is_same_everywhere("with a node that has joined after $suite");
	$cluster->stop($_, 'immediate') for $cluster->ids;
}

done_testing();
