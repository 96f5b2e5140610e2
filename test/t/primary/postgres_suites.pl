# PostgreSQL's own regression and isolation suites, run on a replicated schema through a secondary.  Only the tests in
# postgres-suites.differences may have other output than on a plain server, replay never stops, and all nodes end up the same,
# including one that joins afterwards and a restored backup.  test/postgres-suites/run downloads the suites and runs this file.

use strict;
use warnings;

use File::Basename;
use IPC::Run;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $source = $ENV{PAXOSKV_TEST_SUITES_DIRECTORY} or plan skip_all => 'test/postgres-suites/run runs this test';
my $programs = dirname(dirname(`pg_config --pgxs`)) . '/test';
my $logs = $PostgreSQL::Test::Utils::log_path;
my $settings = <<'SETTINGS';
log_statement = none
fsync = off
shared_buffers = '128MB'
max_connections = 40
max_locks_per_transaction = 256
max_worker_processes = 24
wal_level = replica
SETTINGS

my %suites = (
	regress => [ "$programs/regress/pg_regress", "--schedule=$source/regress/parallel_schedule", '--max-connections=1' ],
	isolation => [ "$programs/isolation/pg_isolation_regress", "--schedule=$source/isolation/isolation_schedule" ]);

# Each line of the list is: suite, test, range of major versions, reason.
sub listed_differences
{
	my ($suite) = @_;
	my ($major) = `pg_config --version` =~ /(\d+)/;
	return map { /^$suite\s+(\S+)\s+(\d+)-(\d+)\s+\S/ && $2 <= $major && $major <= $3 ? ($1 => 1) : () }
	  split /\n/, slurp_file(dirname(__FILE__) . '/postgres-suites.differences');
}

# Returns the names of the tests that pg_regress reports as failed.  Its files are in folder $name of the logs.
sub run_suite
{
	my ($node, $suite, $name) = @_;
	my $output = "$logs/$name";
	mkdir $output;
	local $ENV{PGISOLATIONTIMEOUT} = 30;
	local $ENV{LD_PRELOAD} = $suite eq 'isolation' ? "$source/backend_pid.so" : '';
	IPC::Run::run(
		[   @{ $suites{$suite} }, '--use-existing', '--bindir=' . ($ENV{PAXOSKV_TEST_PSQL_DIRECTORY} // ''),
			'--dbname=postgres', '--user=suite', '--host=' . $node->host, '--port=' . $node->port, "--inputdir=$source/$suite",
			"--outputdir=$output", "--dlpath=$source/regress"
		],
		'&>', "$output/report");
	my $report = slurp_file("$output/report");
	note $report;
	my $total = () = $report =~ /^(?:test | {5}|(?:not )?ok ).*\d ms$/mg;
	cmp_ok($total, '>', 100, "$name: the suite has run");
	return $report =~ /^(?:test)? +(\S+) +\.\.\. FAILED/mg, $report =~ /^not ok \d+ +[-+] (\S+)/mg;
}

# Some tests fail on any server here, because the database has another name or the suite is of another minor version.
sub run_on_plain_server
{
	my ($suite) = @_;
	my $node = PaxosKV::Node->new("plain_$suite");
	$node->init;
	$node->append_conf('postgresql.conf', $settings);
	$node->start;
	$node->safe_psql('postgres', 'CREATE ROLE suite LOGIN SUPERUSER');
	run_suite($node, $suite, "$suite-plain");
	$node->stop('immediate');
	return;
}

sub differs_from_plain_server
{
	my ($suite, $test) = @_;
	return slurp_file("$logs/$suite/results/$test.out") ne slurp_file("$logs/$suite-plain/results/$test.out");
}

sub failures
{
	my ($cluster) = @_;
	my $failure = qr/could not replay |TRAP: |was terminated by signal /;
	return join "\n", map { slurp_file($cluster->node($_)->logfile) =~ /($failure.*(?:\n.*(?:DETAIL|CONTEXT): .*)*)/g } $cluster->ids;
}

for my $suite (split ' ', $ENV{PAXOSKV_TEST_SUITES})
{
	run_on_plain_server($suite);
	my $cluster = PaxosKV::Primary->new(conf => $settings . <<'SETTINGS');
paxoskv.relay_roles = 'suite'
paxoskv.verify_interval = 0
SETTINGS
	$cluster->query($cluster->primary, 'CREATE ROLE suite LOGIN SUPERUSER; DROP OWNED BY app; DROP ROLE app');
	my ($secondary) = $cluster->secondaries;
	$cluster->query($secondary, 'SELECT paxos_sync()');
	my %listed = listed_differences($suite);
	my @differing = grep { differs_from_plain_server($suite, $_) } run_suite($cluster->node($secondary), $suite, $suite);
	diag "$suite: " . @differing . " tests differ: @differing";
	is(join(' ', grep { !$listed{$_} } @differing), '', "$suite: only listed tests differ");

	is(failures($cluster), '', "$suite: replay has never failed, and no process has crashed") or next;
	# The last numbers of these went to statements that failed, and only one that succeeds moves a sequence on other nodes (M19).
	$cluster->query($cluster->primary, "SELECT nextval(to_regclass('clstr_tst_a_seq')), nextval(to_regclass('insert_seq'))");
	$cluster->is_same_everywhere("after $suite");
	$cluster->join_node;
	$cluster->is_same_everywhere("with a node that has joined after $suite");
	is(failures($cluster), '', "$suite: nothing has failed during the join");
	$cluster->is_restorable("after $suite", conf => $settings)->stop(1, 'immediate');
	$cluster->stop($_, 'immediate') for $cluster->ids;
}

done_testing();
