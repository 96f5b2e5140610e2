# PostgreSQL's own suites pass unchanged in physical mode: the regression suite through a standby's relay, and the isolation suite on
# the primary.  Afterwards, the suite's database has the same dump after a failover, and on the former primary when that has rejoined.
#
# test/postgres-suites/run downloads the suites and runs this file.

use strict;
use warnings;

use Cwd qw(abs_path);
use File::Basename;
use File::Path qw(make_path);
use IPC::Run;
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => 'test/postgres-suites/run runs this test' if !$ENV{PAXOSKV_TEST_SUITES};

my $source = $ENV{PAXOSKV_TEST_SUITES_DIRECTORY};
my $programs = dirname(dirname(`pg_config --pgxs`)) . '/test';
my $logs = abs_path($PostgreSQL::Test::Utils::log_path);
my $settings = <<'SETTINGS';
log_statement = none
shared_buffers = '128MB'
max_connections = 100
max_prepared_transactions = 10
max_wal_size = '1GB'
max_worker_processes = 30
wal_level = replica
SETTINGS

my %suites = (
	regress => { program => 'pg_regress', schedule => 'parallel_schedule', database => 'regression', is_relayed => 1 },
	isolation => { program => 'pg_isolation_regress', schedule => 'isolation_schedule', database => 'isolation_regression' });

# The suites expect their role to own the system catalogs.  The test's own sessions, which are not relayed, get a new superuser.
sub create_role
{
	my ($node) = @_;
	my $user = getpwuid $<;
	$node->safe_psql(
		'postgres', qq{
		CREATE ROLE tester LOGIN SUPERUSER;
		BEGIN;
		SET SESSION AUTHORIZATION tester;
		ALTER ROLE "$user" RENAME TO suite;
		SET SESSION AUTHORIZATION suite;
		ALTER ROLE tester RENAME TO "$user";
		COMMIT});
	return;
}

# Returns the names of the tests that have failed.  The suite's files are in folder $name of the logs.
sub run_suite
{
	my ($node, $suite, $name) = @_;
	my $output = "$logs/$name";
	make_path($output);
	IPC::Run::run(
		[   "$programs/$suite/$suites{$suite}{program}", "--schedule=$source/$suite/$suites{$suite}{schedule}",
			"--dbname=$suites{$suite}{database}", '--bindir=' . ($ENV{PAXOSKV_TEST_PSQL_DIRECTORY} // ''),
			'--user=suite', '--host=' . $node->host, '--port=' . $node->port,
			"--inputdir=$source/$suite", "--outputdir=$output", "--dlpath=$source/regress"
		],
		'&>', "$output/report");
	my $report = slurp_file("$output/report");
	note $report;
	my $total = () = $report =~ /^(?:test | {5}|(?:not )?ok ).*\d ms$/mg;
	my @failed = ($report =~ /^(?:test)? +(\S+) +\.\.\. FAILED/mg, $report =~ /^not ok \d+ +[-+] (\S+)/mg);
	is($total, scalar(map { split ' ' } slurp_file("$source/$suite/$suites{$suite}{schedule}") =~ /^test:(.*)/mg), "$name: all tests have run");
	diag "$name: " . @failed . " of $total tests have failed: @failed";
	return @failed;
}

# A test can fail on any server here, if the suite is of another minor version.
sub differing_from_plain_server
{
	my ($suite, @failed) = @_;
	return if !@failed;
	my $node = PaxosKV::Node->new("plain_$suite");
	$node->init;
	$node->append_conf('postgresql.conf', $settings);
	$node->start;
	create_role($node);
	run_suite($node, $suite, "$suite-plain");
	$node->stop('immediate');
	return grep { slurp_file("$logs/$suite/results/$_.out") ne slurp_file("$logs/$suite-plain/results/$_.out") } @failed;
}

# Returns the path of the dump.  The session stays on the node.
sub dump_database
{
	my ($node, $database, $name) = @_;
	my @command = ($node->installed_command('pg_dump'), '--no-unlogged-table-data', '-d', $node->connstr($database));
	IPC::Run::run(\@command, '>', \my $dump) or die "pg_dump has failed on ${\$node->name}";
	append_to_file("$logs/$database.$name", $dump =~ s/^\\(?:un)?restrict .*//mgr);
	return "$logs/$database.$name";
}

my $cluster = PaxosKV::Physical->new(conf => $settings . "paxoskv.relay_roles = 'suite'\npaxoskv.relay_server_access = on\n");
create_role($cluster->node($cluster->primary));

for my $suite (split ' ', $ENV{PAXOSKV_TEST_SUITES})
{
	my $database = ($suites{$suite} // die "there is no suite \"$suite\"")->{database};
	my ($primary, $standby) = ($cluster->settle, $cluster->standbys);
	my @failed = run_suite($cluster->node($suites{$suite}{is_relayed} ? $standby : $primary), $suite, $suite);
	is(join(' ', differing_from_plain_server($suite, @failed)), '', "$suite: all tests have a plain server's output");
	is($cluster->primary, $primary, "$suite: the primary has stayed in office");

	# The WAL has a sequence's position up to 32 values ahead, unless setval() has written it.
	$cluster->query($primary, 'SELECT setval(seqrelid, nextval(seqrelid)) FROM pg_sequence', database => $database);
	my $before = dump_database($cluster->node($primary), $database, 'before');
	$cluster->kill($primary);
	my $next = $cluster->primary(not => $primary);
	$cluster->start($primary);
	$cluster->settle;
	for ([ $next, 'new' ], [ $primary, 'former' ])
	{
		my ($id, $role) = @$_;
		my $after = dump_database($cluster->node($id), $database, $role);
		is(scalar `diff -u '$before' '$after' 2>&1 | head -n 50`, '', "$suite: the $role primary has the same dump after a failover");
	}
	unlike($cluster->rejoins($primary, unless_diverged => 1), qr/clone/, "$suite: the former primary has made no needless clone");
}

done_testing();
