package PaxosKV::Repository;

# A pgBackRest repository that the nodes of a cluster in physical mode share.
#
#   my $repository = PaxosKV::Repository->new;
#   $node->append_conf('postgresql.conf', "archive_mode = on\narchive_command = '" . $repository->archive_command . "'");
#   $repository->run($node, $_) for 'stanza-create', 'backup';

use strict;
use warnings;

use PostgreSQL::Test::Utils;

sub new
{
	my ($class) = @_;
	my $files = PostgreSQL::Test::Utils::tempdir();
	append_to_file("$files/pgbackrest.conf", "[global]\nrepo1-path=$files/repo\nlock-path=$files/lock\nspool-path=$files/spool\ncompress-type=lz4\nlog-level-file=off\n");
	return bless { path => "$files/repo", config => "$files/pgbackrest.conf", program => "pgbackrest --config=$files/pgbackrest.conf --stanza=main" }, $class;
}

sub path { return $_[0]{path}; }
sub config { return $_[0]{config}; }

# The nodes share a machine, so each takes its data directory from the archiver's working directory.
sub archive_command { return qq{$_[0]{program} --pg1-path="\$PWD" archive-push %p}; }

sub run
{
	my ($self, $node, $command, @options) = @_;
	push @options, '--pg1-port=' . $node->port, '--pg1-socket-path=' . $node->host if $command !~ /^(restore|archive-push)/;
	return system_or_bail('sh', '-c', "$self->{program} --pg1-path=" . $node->data_dir . " @options $command");
}

# Waits until the archive has all that the primary has written so far.
sub archive_all
{
	my ($self, $primary) = @_;
	my $segment = $primary->safe_psql('postgres', "SELECT pg_walfile_name(pg_create_restore_point('end')); SELECT FROM pg_switch_wal()") =~ s/\s+//gr;
	return $primary->poll_query_until('postgres', "SELECT last_archived_wal >= '$segment' FROM pg_stat_archiver") || die "$segment was not archived";
}

# Replaces the data of a node with the latest backup, and starts it.
sub restore
{
	my ($self, $node, @options) = @_;
	$node->stop('immediate');
	$self->run($node, 'restore', '--delta', @options);
	$node->append_conf('postgresql.conf', 'port = ' . $node->port);
	return $node->start;
}

1;
