package PaxosKV::Config;

# The configuration of the tests' servers.  The worker slots and pg_hba.conf are read from the manual, so that a test fails
# if a user who follows the manual would.  Every deviation of a fixture is in this file, with its reason.

use strict;
use warnings;

use PostgreSQL::Test::Utils qw(slurp_file);

my $guide = 'operating/configuration';

# Besides these, PostgreSQL::Test::Cluster logs every statement and sets wal_level to minimal.
my %deviations = (
	all => <<'SETTINGS',
# These restore defaults that PostgreSQL::Test::Cluster changes, because a node has to survive kill -9.
fsync = on
restart_after_crash = on
# A test must not be reachable from other machines.
listen_addresses = '127.0.0.1'
# POSIX shared memory would outlive a killed server.
dynamic_shared_memory_type = mmap
# These are small because every start initializes them.
shared_buffers = '32MB'
paxoskv.segment_size = '2MB'
SETTINGS
	moving => <<'SETTINGS',
# A test has to wait this long after each crash.
paxoskv.primary_timeout = '8s'
# Each case has its own sessions, and some statements have many megabytes.
max_connections = 250
log_statement = none
SETTINGS
	physical => <<'SETTINGS',
# A test has to wait this long after each crash, and must not lose its primary to a busy machine.
paxoskv.primary_timeout = '6s'
# Each clone copies the WAL.
max_wal_size = '64MB'
min_wal_size = '32MB'
log_statement = none
SETTINGS
	shard_faults => <<'SETTINGS',
# The tests search the server log for SQLSTATEs.
log_line_prefix = '%m [%p] %e '
# The logs and the WAL must stay small in a long run.
log_statement = none
max_wal_size = '48MB'
min_wal_size = '32MB'
paxoskv.log_retention = '16MB'
SETTINGS
);

# The value of paxoskv.commit_timeout.  The default of 5 s can expire on a busy machine when nothing is wrong.
use constant COMMIT_TIMEOUT_SECONDS => 60;

sub deviations { my ($fixture) = @_; return $deviations{$fixture} // die "there is no fixture \"$fixture\""; }

# Returns the lines of a page's code blocks.
sub code_lines { my ($page) = @_; return slurp_file("$ENV{TESTDIR}/docs/$page.md") =~ /^ {4,}(\S.*)$/mg; }

# Returns the guide's lines for postgresql.conf, except for the names, addresses and files that each cluster chooses.
sub guide_settings
{
	return join '', map { "$_\n" } grep { /^(?!listen_addresses)[a-z_]+ = / } code_lines($guide);
}

# Returns the lines of pg_hba.conf.  The test's own connections use the Unix socket, which stands for "sudo -u postgres psql".
# TCP connections need a line from the manual.  The loopback address stands for its networks, and the user who runs the tests
# for role postgres.
sub hba_lines
{
	my $superuser = getpwuid $<;
	my @lines = ('local all all trust', 'local replication all trust');
	for my $line (grep { /^host / } map { code_lines($_) } $guide, 'operating/shards')
	{
		my ($type, $database, $role, undef, $method) = split ' ', $line;
		push @lines, join ' ', $type, $database, $role eq 'postgres' ? $superuser : $role, '127.0.0.1/32', $method;
	}
	return @lines;
}

1;
