package PaxosKV::Recipes;

# Runs the recipe programs of examples/ against a PaxosKV::Cluster.
#
#   my $recipes = PaxosKV::Recipes->new($cluster);               # undef: a language or its driver can't be had
#   my $run = $recipes->start('go', 'elect', 2, 'bob');         # connects to node 2 first
#   output($run) =~ /^bob leads/m;                               # what it has printed up to now
#   kill_program($run);                                          # kill -9
#   $recipes->kill_node(2);                                      # ... of a whole server
#   my @events = $recipes->history($revision, 'results/');       # what has happened to these keys since then

use strict;
use warnings;

use Exporter 'import';
use IPC::Run;

our @EXPORT_OK = qw(output kill_program);

my $drivers = "$ENV{TESTDIR}/drivers";
my @runs;

sub are_available { return !grep { -r "$drivers/$_/missing" || !-d "$drivers/$_" } qw(psycopg pgx node-postgres); }

sub new
{
	my ($class, $cluster) = @_;
	return if !are_available();
	return bless { cluster => $cluster, killed => {} }, $class;
}

sub run_command
{
	my ($self, $name, @command) = @_;
	my $run = { name => $name, out => '', err => '' };
	local $ENV{PYTHONPATH} = "$drivers/psycopg/packages";
	local $ENV{NODE_PATH} = "$drivers/node-postgres/node_modules";
	$run->{handle} = IPC::Run::start(\@command, '<', \undef, '>', \$run->{out}, '2>', \$run->{err});
	push @runs, $run;
	return $run;
}

# In "python", "go" or "node"; it is called by its first argument.
sub start
{
	my ($self, $language, $recipe, $node, @arguments) = @_;
	my @ids = $self->{cluster}->ids;
	my @nodes = map { socket_url($self->{cluster}->node($ids[ ($node - 1 + $_) % @ids ])) } 0 .. $#ids;
	my %command = (
		python => [ '/usr/bin/python3', program("python/$recipe.py") ],
		go => ["$drivers/pgx/$recipe"],
		node => [ 'node', program("node/$recipe.js") ]);
	return $self->run_command($arguments[0], @{ $command{$language} }, @arguments, @nodes);
}

# The URL with which the superuser connects to a PaxosKV::Node.
sub socket_url { my ($node) = @_; return sprintf 'postgresql:///postgres?user=%s&host=%s&port=%d', scalar getpwuid($<), $node->host, $node->port; }

# The command of a language's adapter for PaxosKV::Libraries.
sub adapter
{
	my ($language) = @_;
	my %command = (
		python => [ '/usr/bin/python3', "$drivers/psycopg/adapter.py" ],
		asyncio => [ '/usr/bin/python3', "$drivers/psycopg/adapter.py" ],
		go => ["$drivers/pgx/adapter"],
		node => [ 'node', "$drivers/node-postgres/adapter.js" ]);
	return @{ $command{$language} };
}

sub program { my ($name) = @_; return "$ENV{TESTDIR}/examples/$name"; }

# The program can exit between the two calls, which IPC::Run reports as an error.
sub output
{
	my ($run) = @_;
	eval { $run->{handle}->pump_nb if $run->{handle}->pumpable; 1 } or $@ =~ /^process ended prematurely/ or die $@;
	return $run->{out};
}

# Most recipes run until they are killed.
sub kill_program
{
	for my $run (grep { $_->{handle}->pumpable } @_)
	{
		$run->{handle}->signal('KILL');
		$run->{handle}->finish;
	}
	return;
}

sub kill_node { my ($self, $id) = @_; $self->{cluster}->kill($id); $self->{killed}{$id} = 1; return; }

# Of the leader, which comes back when there is another one.
sub kill_leader
{
	my ($self) = @_;
	my $leader = $self->{cluster}->wait_for_leader;
	$self->kill_node($leader);
	$self->{cluster}->wait_for_leader(not => $leader);
	$self->{cluster}->start($leader);
	$self->{cluster}->wait_until_formed;
	return;
}

# [kind, key, value] of each, as a node tells it that has seen all of it.
sub history
{
	my ($self, $after, $prefix) = @_;
	my ($witness) = grep { !$self->{killed}{$_} } $self->{cluster}->ids;
	my $client = $self->{cluster}->client($witness);
	my @events;
	while (1)
	{
		my $watch = "SELECT kind, key, value, seen FROM paxos_watch($after, '$prefix', '100 ms')";
		my @rows = map { [ split /\t/, $_, -1 ] } @{ $self->{cluster}->ask($client, $watch)->{rows} };
		return @events if $rows[0][0] eq 'idle';
		die "node $witness does not know what has happened\n" if $rows[0][0] eq 'clear';
		push @events, @rows;
		$after = $rows[-1][3];
	}
}

# They would go on for ever.
END
{
	local $?;
	kill_program(@runs);
}

1;
