package PaxosKV::Machines;

# Three servers with default settings, each in a network namespace of its own and with test/faults/disk_faults.c preloaded.  The
# caller must be root, and in a new network namespace itself, which gets the bridge.  Role "app" is relayed.

use strict;
use warnings;

use parent 'PaxosKV::Local';

use Cwd qw(abs_path);
use File::Basename qw(dirname);
use Time::HiRes qw(sleep);

my $top = abs_path(dirname(__FILE__) . '/../../..');

sub host { return "10.0.0.$_[1]"; }
sub peer_address { return $_[0]->host($_[1]) . ':7432'; }
sub data { return "$_[0]{base}/n$_[1]"; }

# Runs a script with the functions of tools/servers.sh, and returns its output.  Unless the ID is 0, it runs on that node's
# machine, and $data is its data directory.
sub shell
{
	my ($self, $id, $script) = @_;
	local @ENV{qw(base data)} = ($self->{base}, $self->data($id));
	open my $output, '-|', $id ? ('nsenter', '-n', '-t', $self->{holder}{$id}) : (), 'bash', '-c',
	  '. "${0%/*}/common.sh"; . "$0"; pg_bin=$base/pg/bin; ' . $script, "$top/tools/servers.sh"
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
	as_server sh -c 'umask 077; mkdir "$base/s" && openssl rand -hex 32 >"$base/secret"' &&
	ip link add name switch type bridge && ip address add 10.0.0.100/24 dev switch && ip link set switch up
SCRIPT
	my $peers = join ',', map { "$_=" . $self->peer_address($_) } $self->ids;
	for my $id ($self->ids)
	{
		$self->add_machine($id);
		$self->create_server($id, "paxoskv.peers = '$peers'");
	}
	return;
}

# The namespace lasts as long as "cat" does, which ends with this program.
sub add_machine
{
	my ($self, $id) = @_;
	my $pid = $self->{holder}{$id} = open $self->{pipe}{$id}, '|-', qw(unshare -n cat) or die "could not run unshare: $!\n";
	sleep 0.01 while readlink "/proc/$pid/ns/net" eq readlink '/proc/self/ns/net';
	$self->shell(0, "ip link add name port$id type veth peer name eth0 netns $pid && ip link set port$id master switch up");
	$self->shell($id, 'ip link set lo up && ip link set eth0 up && ip address add ' . $self->host($id) . '/24 dev eth0');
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

# An unplugged machine keeps its carrier, so its packets vanish without an error.
sub unplug { my ($self, $id) = @_; return $self->shell(0, "ip link set port$id nomaster"); }
sub plug { my ($self, $id) = @_; return $self->shell(0, "ip link set port$id master switch"); }

# Removes everything but the logs, which go to that directory.
sub down
{
	my ($self, $logs) = @_;
	local $ENV{logs} = $logs;
	return $self->shell(0, 'kill_under "$base"; mkdir -p "$logs"; cp "$base"/*.log "$logs"; rm -rf "$base"');
}

1;
