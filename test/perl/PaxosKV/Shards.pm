package PaxosKV::Shards;

# A store of several shards for the TAP tests.  Each shard is a PaxosKV::Cluster.
#
#   my $store = PaxosKV::Shards->new(shards => 2, nodes => 1);    # shards a and b; a is the first
#   $store->shard('a')->query(1, "SELECT paxos_move_range('b', 'users')");
#   $store->query('b', "SELECT paxos_get('k', 'users')");         # on some running node of shard b
#   $store->wait_until_settled;

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils ();

# new(shards => 2, nodes => 1 or { a => 3 }, conf => 'settings of all', join => 1, cluster => { more options of each cluster })
sub new
{
	my ($class, %options) = @_;
	my $self = bless { shards => 2, nodes => 1, conf => '', join => 1, cluster => {}, %options }, $class;
	# The servers inherit this password file.  It also has the administrator's password, with which paxosctl reaches other shards.
	$ENV{PGPASSFILE} //= PaxosKV::Cluster->write_secret(PostgreSQL::Test::Utils::tempdir() . '/pgpass', '*:*:*:*:secret');
	for my $name (map { chr(ord('a') + $_) } 0 .. $self->{shards} - 1)
	{
		$self->new_cluster($name);
		$self->add($name) if $self->{join};
	}
	return $self;
}

# Starts a cluster that can become the shard of that name.  The shards log in to each other as an ordinary role, and over
# TCP, so that the manual's pg_hba.conf applies.
sub new_cluster
{
	my ($self, $name, %options) = @_;
	my $cluster = PaxosKV::Cluster->new(
		nodes => ref $self->{nodes} ? $self->{nodes}{$name} // 1 : $self->{nodes},
		conf => "paxoskv.shard_conninfo = 'user=shards'\n$self->{conf}",
		sql_host => '127.0.0.1',
		%{ $self->{cluster} }, %options);
	$cluster->query($_, "CREATE ROLE shards LOGIN PASSWORD 'secret' IN ROLE paxoskv_shard; ALTER ROLE CURRENT_USER PASSWORD 'secret'")
	  for $cluster->ids;
	return $self->{cluster_of}{$name} = $cluster;
}

sub names
{
	my ($self) = @_;
	my @names = sort keys %{ $self->{cluster_of} };
	return @names;
}

sub shard
{
	my ($self, $name) = @_;
	return $self->{cluster_of}{$name} // die "there is no shard $name\n";
}

# Returns the second argument of paxos_add_shard().
sub addresses
{
	my ($self, $name) = @_;
	my $cluster = $self->shard($name);
	return join ',', map { ($cluster->{sql_host} // $cluster->node($_)->host) . ':' . $cluster->node($_)->port } $cluster->ids;
}

sub add
{
	my ($self, $name) = @_;
	return $self->query('a', "SELECT paxos_add_shard('$name', '" . $self->addresses($name) . "')");
}

# As the methods of PaxosKV::Cluster, on the first running node of a shard.
sub query
{
	my ($self, $name, $sql) = @_;
	return $self->shard($name)->query(($self->shard($name)->up_ids)[0], $sql);
}

sub try
{
	my ($self, $name, $sql) = @_;
	return $self->shard($name)->try(($self->shard($name)->up_ids)[0], $sql);
}

# Waits until no intent, commit record or move is left.
sub wait_until_settled
{
	my ($self) = @_;
	my $sql = 'SELECT (SELECT bool_and(coalesce(intents + commit_records = 0, false)) FROM paxoskv.shards) '
	  . 'AND NOT EXISTS (SELECT FROM paxoskv.ranges WHERE moving_to IS NOT NULL)';
	return $self->shard('a')->wait_for('the shards to settle', sub { $self->try('a', $sql)->{out} eq 't' });
}

1;
