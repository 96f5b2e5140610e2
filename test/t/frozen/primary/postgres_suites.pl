# PostgreSQL's own regression and isolation suites, run on a replicated schema through a secondary.  Only the tests in
# postgres-suites.differences may have other output than on a plain server, replay never stops, and all nodes end up the same,
# including one that joins afterwards and a restored backup.  The suite of each contrib module runs on the primary of a new
# cluster, whose secondary must have the same dump after replay, and again after a snapshot.
#
# test/postgres-suites/run downloads the suites and runs this file.

use strict;
use warnings;

use Cwd qw(abs_path);
use File::Basename;
use File::Path qw(make_path);
use IPC::Run;
use PaxosKV::Dump;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $source = !$ENV{PAXOSKV_TEST_SUITES_PHYSICAL} && $ENV{PAXOSKV_TEST_SUITES_DIRECTORY} or plan skip_all => 'test/postgres-suites/run runs this test';
my $programs = dirname(dirname(`pg_config --pgxs`)) . '/test';
my $logs = abs_path($PostgreSQL::Test::Utils::log_path);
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
	my $command = $suites{$suite} // [ "$programs/regress/pg_regress", "--schedule=$source/$suite/schedule" ];
	make_path($output);
	local $ENV{PGISOLATIONTIMEOUT} = 30;
	local $ENV{LD_PRELOAD} = $suite eq 'isolation' ? "$source/backend_pid.so" : '';
	IPC::Run::run(
		[   @$command, '--use-existing', '--bindir=' . ($ENV{PAXOSKV_TEST_PSQL_DIRECTORY} // ''),
			'--dbname=postgres', '--user=suite', '--host=' . $node->host, '--port=' . $node->port, "--inputdir=$source/$suite",
			"--outputdir=$output", "--dlpath=$source/regress"
		],
		'&>', "$output/report", init => sub { chdir "$source/$suite" or die "$suite: $!" if !$suites{$suite} });
	my $report = slurp_file("$output/report");
	note $report;
	my $total = () = $report =~ /^(?:test | {5}|(?:not )?ok ).*\d ms$/mg;
	cmp_ok($total, '>', $suites{$suite} ? 100 : 0, "$name: the suite has run");
	return $report =~ /^(?:test)? +(\S+) +\.\.\. FAILED/mg, $report =~ /^not ok \d+ +[-+] (\S+)/mg;
}

# The settings that a contrib module's Makefile asks for.
sub module_settings
{
	my ($suite) = @_;
	return '' if $suites{$suite};
	return join '', map { slurp_file("$source/$suite/$_") } slurp_file("$source/$suite/Makefile") =~ m{^REGRESS_OPTS.*--temp-config\W.*/(\S+)}m;
}

# Some tests fail on any server here, because the database has another name or the suite is of another minor version.
sub run_on_plain_server
{
	my ($suite) = @_;
	my $node = PaxosKV::Node->new('plain_' . basename($suite));
	$node->init;
	$node->append_conf('postgresql.conf', $settings . module_settings($suite));
	$node->start;
	$node->safe_psql('postgres', 'CREATE ROLE suite LOGIN SUPERUSER');
	run_suite($node, $suite, "$suite-plain");
	$node->stop('immediate');
	$node->clean_node;
	return;
}

sub differs_from_plain_server
{
	my ($suite, $test) = @_;
	return slurp_file("$logs/$suite/results/$test.out") ne slurp_file("$logs/$suite-plain/results/$test.out");
}

sub only_listed_tests_differ
{
	my ($node, $suite) = @_;
	my %listed = listed_differences($suite);
	my @failed = run_suite($node, $suite, $suite);
	run_on_plain_server($suite) if @failed;
	my @differing = grep { differs_from_plain_server($suite, $_) } @failed;
	diag "$suite: " . @differing . " tests differ: @differing" if @differing;
	return is(join(' ', grep { !$listed{$_} && !$listed{'*'} } @differing), '', "$suite: only listed tests differ");
}

sub test_core_suite
{
	my ($suite) = @_;
	my $cluster = PaxosKV::Primary->new(conf => $settings . <<'SETTINGS');
paxoskv.relay_roles = 'suite'
paxoskv.verify_interval = 0
SETTINGS
	$cluster->query($cluster->primary, 'CREATE ROLE suite LOGIN SUPERUSER; DROP OWNED BY app; DROP ROLE app');
	my ($secondary) = $cluster->secondaries;
	$cluster->query($secondary, 'SELECT paxos_sync()');
	only_listed_tests_differ($cluster->node($secondary), $suite);

	is($cluster->new_complaints, '', "$suite: replay has never failed, and no process has crashed") or return;
	# The last numbers of these went to statements that failed, and only one that succeeds moves a sequence on other nodes (M19).
	$cluster->query($cluster->primary, "SELECT nextval(to_regclass('clstr_tst_a_seq')), nextval(to_regclass('insert_seq'))");
	$cluster->is_same_everywhere("after $suite");
	$cluster->join_node;
	$cluster->is_same_everywhere("with a node that has joined after $suite");
	$cluster->is_restorable("after $suite", conf => $settings)->stop(1, 'immediate');
	$cluster->stop($_, 'immediate') for $cluster->ids;
	return;
}

# Returns the first sign that the secondary is not a copy of the primary.
sub faults
{
	my ($cluster) = @_;
	my @ids = ($cluster->secondaries, $cluster->primary);
	my $error = $cluster->try($ids[0], 'SELECT paxos_sync()')->{err};
	my $faults = $cluster->new_complaints || $error || $cluster->disagreements;
	return $faults . $cluster->new_complaints if $faults;
	my ($copy, $original) = map { PaxosKV::Dump->new($cluster->node($_)) } @ids;
	return $copy->differences($original) . $cluster->new_complaints;
}

sub test_module
{
	my ($suite) = @_;
	my $conf = $settings . module_settings($suite) =~ s/shared_preload_libraries = '\K/paxoskv,/r;
	my $cluster = PaxosKV::Primary->new(nodes => 2, name => basename($suite), conf => $conf . "paxoskv.verify_interval = 0\n");
	my ($secondary) = $cluster->secondaries;
	$cluster->query($cluster->primary, 'CREATE ROLE suite LOGIN SUPERUSER; DROP OWNED BY app; DROP ROLE app');
	only_listed_tests_differ($cluster->node($cluster->primary), $suite);
	if (is(faults($cluster), '', "$suite: the secondary is the same after replay"))
	{
		$cluster->expect_snapshot($secondary);
		my $error = $cluster->try($secondary, 'SELECT paxos_resync()')->{err};
		is(faults($cluster) . $error, '', "$suite: the secondary is the same after a snapshot");
	}
	$cluster->discard;
	return;
}

# The transforms need procedural languages that are packaged separately, and sepgsql needs SELinux.
my @modules = grep { !/_plperl|_plpython|sepgsql/ } map { m{(contrib/[^/]+)/schedule$} } glob "$source/contrib/*/schedule";

for my $suite (map { $_ eq 'contrib' ? @modules : $_ } split ' ', $ENV{PAXOSKV_TEST_SUITES})
{
	$suites{$suite} ? test_core_suite($suite) : test_module($suite);
}

done_testing();
