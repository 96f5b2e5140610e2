package PaxosKV::Relay;

# The methods of PaxosKV::Physical for logins and their configuration.
#
#   my $cluster = PaxosKV::Serving->relay(nodes => 2);
#   is($cluster->login(2, 'user=app password=apple'), 'app on 1');

use strict;
use warnings;

use parent 'PaxosKV::Cluster';

use File::Temp;
use IPC::Run;
use PaxosKV::Wire;

use constant ROLE => 'paxoskv_relay_carries_the_sessions_of_other_roles_between_nodes';

# Reloads the configuration, and waits until new sessions have it.
sub reload
{
	my ($self, $id) = @_;
	my $before = $self->query($id, 'SELECT pg_conf_load_time()');
	kill 'HUP', ($self->node($id)->pid_file)[0];
	$self->wait_for("node $id to reload", sub { $self->query($id, 'SELECT pg_conf_load_time()') ne $before });
	return;
}

sub configure
{
	my ($self, $id, $settings) = @_;
	$self->node($id)->append_conf('postgresql.conf', $settings);
	return $self->reload($id);
}

# Replaces pg_hba.conf.  The test's own superuser keeps its access.
sub set_hba
{
	my ($self, $id, @lines) = @_;
	PaxosKV::Cluster::write_lines($self->node($id)->data_dir . '/pg_hba.conf', 'local all ' . getpwuid($<) . ' trust', @lines);
	return $self->reload($id);
}

# Runs psql over TCP, unless the connection string names a host.  Returns its output, followed by its error messages.  By
# default it shows the session's user and node.
sub login
{
	my ($self, $id, $connection, $script) = @_;
	my $node = $self->node($id);
	my ($out, $err) = ('', '');
	$script //= "SELECT session_user || ' on ' || current_setting('paxoskv.node_id')";
	my @command = ($node->installed_command('psql'), '-XAtqw', '-d', "host=127.0.0.1 port=${\$node->port} dbname=postgres $connection");
	# With a pipe, a psql that exits before it reads the script would end the run early, and its error message would be lost.
	my $input = File::Temp->new;
	print {$input} $script;
	$input->flush;
	IPC::Run::run(\@command, '<', $input->filename, '>', \$out, '2>', \$err, IPC::Run::timeout($self->patience));
	return "$out$err" =~ s/\n\z//r;
}

# A PaxosKV::Wire session of role "app".
sub wire
{
	my ($self, $id, %settings) = @_;
	return PaxosKV::Wire->new($self->node($id), user => 'app', database => $self->database, %settings);
}

1;
