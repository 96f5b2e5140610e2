package PaxosKV::Setup;

# Plain servers, which become a cluster through "paxosctl init" and "join" alone.
#
#   my $cluster = PaxosKV::Setup->new;
#   $cluster->plain_server($_) for 1, 2;
#   $cluster->set_up(1, 'init', '--yes');    # returns the exit status and all output, as one string
#   $cluster->set_up(2, 'join', '--yes');

use strict;
use warnings;

use parent 'PaxosKV::Cluster';

use PaxosKV::Ctl;
use PaxosKV::Node;
use PostgreSQL::Test::Utils ();

sub new
{
	my ($class, %options) = @_;
	my $self = $class->SUPER::new(nodes => 0, secret => 0, start => 0);
	$self->{join_file} = PostgreSQL::Test::Utils::tempdir() . '/cluster.join';
	@$self{qw(is_physical install_path)} = @options{qw(physical install_path)};
	return $self;
}

sub join_file { return $_[0]{join_file}; }
sub address { return '127.0.0.1:' . $_[0]->peer_port($_[1]); }

# Starts a server with default settings, except for its sockets and those given.  A successor keeps the ports.
sub plain_server
{
	my ($self, $id, @settings) = @_;
	my $port = $self->{sql_port}{$id} //= PostgreSQL::Test::Cluster::get_free_port();
	my $node = $self->{node}{$id} = PaxosKV::Node->new("$self->{name}_server${id}_" . ++$self->{servers}{$id}, port => $port,
		defined $self->{install_path} ? (install_path => $self->{install_path}) : ());
	$self->{peer_port}{$id} //= PostgreSQL::Test::Cluster::get_free_port();
	$node->init;
	PaxosKV::Cluster::write_lines($node->data_dir . '/pg_hba.conf', 'local all all trust');
	# POSIX shared memory would outlive a killed server.
	PaxosKV::Cluster::write_lines($node->data_dir . '/postgresql.conf', 'port = ' . $node->port, "listen_addresses = ''",
		"unix_socket_directories = '" . $node->host . "'", 'dynamic_shared_memory_type = mmap', @settings);
	$self->start($id);
	return $node;
}

sub begin_ctl
{
	my ($self, $id, $input, @arguments) = @_;
	$self->expect_snapshot($id) if !$self->{is_physical} && grep({ $_ eq 'join' } @arguments) && !$self->{joining}{ $self->node($id)->name }++;
	my $run = PaxosKV::Ctl->new($self, $id)->start_with($input, @arguments);
	$run->{node} = $self->node($id);
	return $run;
}

sub finish_ctl
{
	my ($self, $run) = @_;
	my ($status, $out, $err) = PaxosKV::Ctl::finish($run);
	# The command may have restarted the server.
	$run->{node}->_update_pid(-1);
	print "# paxosctl exited with $status:\n$err$out";
	return "$status $err$out";
}

sub ctl { my ($self, $id, @arguments) = @_; return $self->finish_ctl($self->begin_ctl($id, undef, @arguments)); }

sub begin_set_up
{
	my ($self, $id, $input, $command, @options) = @_;
	return $self->begin_ctl($id, $input, $command, $self->join_file, $self->address($id), @options);
}

sub set_up { my ($self, $id, @arguments) = @_; return $self->finish_ctl($self->begin_set_up($id, undef, @arguments)); }

# Returns what a setup command could change on that server.
sub footprint
{
	my ($self, $id) = @_;
	my $data = $self->node($id)->data_dir;
	return join "\n", (map { PostgreSQL::Test::Utils::slurp_file($_) } grep { -f } glob "$data/*.conf $data/paxoskv_credentials/{,*/}*"),
	  $self->query($id, 'SELECT pg_postmaster_start_time(), ARRAY(SELECT datname FROM pg_database), ARRAY(SELECT a FROM pg_authid AS a)');
}

1;
