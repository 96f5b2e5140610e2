package PaxosKV::Machines;

# Three servers with default settings, each in a network namespace of its own and with test/faults/disk_faults.c preloaded.  The
# caller must be root, and in a new network namespace itself, which gets the bridge.  Role "app" is relayed.

use strict;
use warnings;

use parent 'PaxosKV::Local';

use Cwd qw(abs_path);
use File::Basename qw(dirname);

my $top = abs_path(dirname(__FILE__) . '/../../..');

sub host { return "10.0.0.$_[1]"; }
sub peer_address { return $_[0]->host($_[1]) . ':7432'; }
sub data { return "$_[0]{base}/n$_[1]"; }

# Runs a script with the functions of tools/servers.sh and tools/machines.sh, and returns its output.  Unless the ID is 0, it runs on
# that node's machine, and $data is its data directory.
sub shell
{
	my ($self, $id, $script) = @_;
	local @ENV{qw(base data machines subnet)} = ($self->{base}, $self->data($id), "$self->{base}/machines", '10.0.0');
	my @bash = ('bash', '-c', '. "$0/common.sh"; . "$0/servers.sh"; . "$0/machines.sh"; pg_bin=$base/pg/bin; ' . $script, "$top/tools");
	open my $output, '-|', $id ? ('bash', '-c', '. "$0"; machine_run "$@"', "$top/tools/machines.sh", $id) : (), @bash
	  or die "could not run bash: $!\n";
	my $text = join '', <$output>;
	close $output or die "command failed: $script\n";
	return $text =~ s/\n\z//r;
}

sub new
{
	my ($class) = @_;
	my $self = bless { nodes => 3, port => 5432, base => '' }, $class;
	$self->{base} = $self->shell(0, 'server_dir paxoskv.XXXXXX');
	return $self;
}

sub up
{
	my ($self) = @_;
	$self->shell(0, <<'SCRIPT');
use_tree "$base" && cc -shared -fPIC -o "$base/faults.so" "$top/test/faults/disk_faults.c" -ldl &&
	as_server sh -c 'umask 077; mkdir "$base/s" && openssl rand -hex 32 >"$base/secret"' && create_switch
SCRIPT
	my $peers = join ',', map { "$_=" . $self->peer_address($_) } $self->ids;
	for my $id ($self->ids)
	{
		$self->shell(0, "machine_create $id $$");
		$self->create_server($id, "paxoskv.peers = '$peers'");
	}
	return;
}

# Starts an empty server in place of whatever the machine had.
sub create_server
{
	my ($self, $id, $membership) = @_;
	my ($host, $address, $port) = ($self->host($id), $self->peer_address($id), $self->{port} + $id);
	$self->shell($id, <<"SCRIPT");
server_forget "\$data"; rm -rf "\$data" "\$base/s/.s.PGSQL.$port.lock"; server_init "\$data" "\$base/secret"
echo 'host all all 10.0.0.0/24 scram-sha-256' >>"\$data/pg_hba.conf"
server_settings "\$data" <<SETTINGS
\$(server_common_settings $port "\$base/s")
listen_addresses = '$host'
shared_preload_libraries = 'paxoskv'
max_worker_processes = 22
paxoskv.node_id = $id
paxoskv.cluster_name = 'machines'
paxoskv.listen = '$address'
paxoskv.secret_file = '\$base/secret'
paxoskv.relay_roles = 'app'
$membership
SETTINGS
SCRIPT
	$self->start($id);
	$self->query($id, 'CREATE EXTENSION paxoskv');
	return;
}

sub start
{
	my ($self, $id) = @_;
	return $self->shell($id, 'server_is_up "$data" || LD_PRELOAD=$base/faults.so PAXOSKV_DISK_FAULTS=$data.faults server_start "$data"');
}

# Replaces the node's faults with these lines, which disk_faults.c describes.
sub fault
{
	my ($self, $id, @lines) = @_;
	open my $file, '>', $self->data($id) . '.faults' or die "could not write the faults of node $id: $!\n";
	chmod 0644, $file;
	print $file map { "$_\n" } @lines;
	close $file;
	return;
}

sub unplug { my ($self, $id) = @_; return $self->shell(0, "machine_cut_off $id"); }
sub plug { my ($self, $id) = @_; return $self->shell(0, "machine_reconnect $id"); }

# Removes everything but the logs, which go to that directory.
sub down
{
	my ($self, $logs) = @_;
	local $ENV{logs} = $logs;
	return $self->shell(0, 'kill_under "$base"; mkdir -p "$logs"; cp "$base"/*.log "$logs"; rm -rf "$base"');
}

1;
