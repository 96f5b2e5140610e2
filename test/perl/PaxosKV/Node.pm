package PaxosKV::Node;

# A PostgreSQL::Test::Cluster that is cheap to create, start and stop.  It copies a template data directory instead of
# running initdb, and it watches postmaster.pid itself, because pg_ctl polls only every 100 ms.

use strict;
use warnings;

use parent 'PostgreSQL::Test::Cluster';

use Fcntl qw(:flock);
use PostgreSQL::Test::Utils qw(slurp_file system_or_bail);
use Time::HiRes qw(time sleep);

my $poll_interval = 0.01;

# ---------------------------------------------------------------- data directory

# Without parameters, the node has encoding UTF8 and no locale, and is a copy of the template.  With parameters, initdb runs.
sub init
{
	my ($self, %params) = @_;
	return $self->SUPER::init(%params) if %params;

	# The first node of a test run provides the template for all tests.
	my $template = "$PostgreSQL::Test::Utils::tmp_check/template_" . $self->pg_version;
	open my $lock, '>', "$template.lock" or die "$template.lock: $!";
	flock $lock, LOCK_EX or die "$template.lock: $!";
	if (!-d $template)
	{
		$self->SUPER::init(extra => [qw(--encoding=UTF8 --no-locale)]);
		system_or_bail('cp', '-RT', '--sparse=always', $self->data_dir, "$template.new");
		rename "$template.new", $template or die "$template: $!";
		return;
	}
	close $lock;

	mkdir $_ for $self->backup_dir, $self->archive_dir;
	system_or_bail('cp', '-RT', $template, $self->data_dir);
	$self->adjust_conf('postgresql.conf', port => $self->port);
	$self->adjust_conf('postgresql.conf', unix_socket_directories => "'" . $self->host . "'");
	$self->new_system_identifier;
	return;
}

my @crc32c_table = map {
	my $crc = $_;
	$crc = $crc & 1 ? ($crc >> 1) ^ 0x82F63B78 : $crc >> 1 for 1 .. 8;
	$crc;
} 0 .. 255;

# The CRC-32C of each prefix of the bytes, indexed by its length.
sub prefix_crcs
{
	my $crc = 0xFFFFFFFF;
	return 0, map { ($crc = $crc32c_table[ ($crc ^ $_) & 0xFF ] ^ ($crc >> 8)) ^ 0xFFFFFFFF } unpack 'C*', $_[0];
}

sub overwrite
{
	my ($file, $offset, $bytes) = @_;
	open my $handle, '+<:raw', $file or die "$file: $!";
	seek $handle, $offset, 0;
	print $handle $bytes;
	close $handle or die "$file: $!";
	return;
}

# paxoskv tells servers apart by their system identifier, so a copy needs its own, built as initdb builds one.  It is the
# first field of pg_control, and it is repeated in the header of each WAL segment.
sub new_system_identifier
{
	my ($self) = @_;
	my $file = $self->data_dir . '/global/pg_control';
	my $control = substr slurp_file($file), 0, 512;
	my $now = time;
	my $identifier = pack 'Q', int($now) << 32 | int(($now - int $now) * 1e6) << 12 | $$ & 0xFFF;

	# The offset of the CRC depends on the major version.  It is the field that matches all bytes before it.
	my @crcs = prefix_crcs($control);
	my ($crc_offset) = grep { unpack("x$_ L", $control) == $crcs[$_] } map { 4 * $_ } 2 .. 127 or die "$file has no valid CRC";
	my $fields = $identifier . substr $control, 8, $crc_offset - 8;
	overwrite($file, 0, $fields . pack 'L', (prefix_crcs($fields))[-1]);
	overwrite($_, 24, $identifier) for grep { -f } glob $self->data_dir . '/pg_wal/0*';
	return;
}

# ---------------------------------------------------------------- starting and stopping

# A postmaster that nobody has reaped yet still accepts signals, but it has no working directory.
sub is_running { my ($pid) = @_; return defined readlink "/proc/$pid/cwd"; }

# The lines of postmaster.pid; none if the file does not exist.
sub pid_file
{
	my ($self) = @_;
	open my $handle, '<', $self->data_dir . '/postmaster.pid' or return;
	chomp(my @lines = <$handle>);
	return @lines;
}

sub poll_until
{
	my ($condition) = @_;
	my $until = time + ($ENV{PGCTLTIMEOUT} // 60);
	sleep $poll_interval while !$condition->() && time < $until;
	return $condition->();
}

# PostgreSQL's version writes the query to psql, and dies if that has already exited because the server accepts no connections yet.
sub poll_query_until
{
	my ($self, $database, $query, $expected) = @_;
	my @psql = ($self->installed_command('psql'), '-XAt', '-d', $self->connstr($database), '-c', $query);
	my $until = time + $PostgreSQL::Test::Utils::timeout_default;
	until ((PostgreSQL::Test::Utils::run_command(\@psql))[0] eq ($expected // 't'))
	{
		return 0 if time > $until;
		sleep 0.1;
	}
	return 1;
}

# Starts the postmaster as a daemon, as pg_ctl does, but does not wait for it: await_start() does.
sub launch
{
	my ($self) = @_;
	die "node \"@{[ $self->name ]}\" is already running" if defined $self->{_pid};
	print "### Starting node \"@{[ $self->name ]}\"\n";
	local %ENV = $self->_get_env(PGAPPNAME => undef);
	open my $shell, '-|', 'sh', '-c', 'setsid "$@" </dev/null >>"$0" 2>&1 & echo $!', $self->logfile,
	  $self->installed_command('postgres'), '-D', $self->data_dir, '--cluster-name=' . $self->name
	  or die "sh: $!";
	chomp($self->{_pid} = <$shell>);
	close $shell;
	return;
}

sub await_start
{
	my ($self, %params) = @_;
	my $pid = $self->{_pid};
	my $ready;
	poll_until(sub {
			my @lines = $self->pid_file;
			$ready ||= @lines >= 8 && $lines[0] == $pid && $lines[7] =~ /^(ready|standby)/;
			return $ready || !is_running($pid);
		});
	return 1 if $ready;
	$self->{_pid} = undef if !is_running($pid);
	print "# The server did not start; its log:\n", slurp_file($self->logfile);
	die "node \"@{[ $self->name ]}\" did not start" if !$params{fail_ok};
	return 0;
}

sub start
{
	my ($self, %params) = @_;
	$self->launch;
	return $self->await_start(%params);
}

# Returns when the postmaster has exited.  A server that was not running, or that died without shutting down, is an error.
sub stop
{
	my ($self, $mode, %params) = @_;
	my $pid = $self->{_pid} // return 1;
	$mode //= 'fast';
	print "### Stopping node \"@{[ $self->name ]}\" using mode $mode\n";
	my $signalled = $self->pid_file && is_running($pid) && kill { smart => 'TERM', fast => 'INT', immediate => 'QUIT' }->{$mode}, $pid;
	$self->{_pid} = undef if !$signalled || poll_until(sub { !is_running($pid) });
	return 1 if $signalled && !$self->pid_file;
	die "node \"@{[ $self->name ]}\" did not shut down" if !$params{fail_ok};
	return 0;
}

sub restart
{
	my ($self, %params) = @_;
	$self->stop;
	return $self->start(%params);
}

# The inherited method removes a thousand files one by one, in Perl.
sub clean_node
{
	my ($self) = @_;
	system('rm', '-rf', $self->basedir) if !defined $self->{_pid};
	return;
}

1;
