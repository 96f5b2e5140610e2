# If two machines issue the same process ID, a signal hits the right session or none.  Each node has a PID namespace of its own.

use strict;
use warnings;

use IPC::Open2;
use PaxosKV::Moving qw(ask);
use PaxosKV::Serving;
use Test::More;

my @unshare = qw(unshare --map-current-user --keep-caps --pid --fork);
my $last_pid = '/proc/sys/kernel/ns_last_pid';
plan skip_all => 'PID namespaces are unavailable' if system("@unshare sh -c 'echo 9 >$last_pid' 2>/dev/null") != 0;

package IsolatedNode    ## no critic (RequireFilenameMatchesPackage)
{
	use parent 'PaxosKV::Node';

	# The namespace's first process starts the server, which prints its outer PID, and then serves set_next_pid().
	sub launch
	{
		my ($self) = @_;
		my $script = '(read pid rest </proc/self/stat; echo $pid; exec "$@" >>"$0" 2>&1) &' . "while read n; do echo \$n >$last_pid; echo; done";
		local %ENV = $self->_get_env(PGAPPNAME => undef);
		IPC::Open2::open2($self->{replies}, $self->{requests}, @unshare, 'sh', '-c', $script, $self->logfile,
			$self->installed_command('postgres'), '-D', $self->data_dir);
		chomp($self->{_pid} = readline $self->{replies});
		return;
	}

	sub pid_file
	{
		my ($self) = @_;
		my @lines = $self->SUPER::pid_file;
		$lines[0] = $self->{_pid} if @lines;
		return @lines;
	}

	sub set_next_pid
	{
		my ($self, $pid) = @_;
		print { $self->{requests} } $pid - 1, "\n";
		return scalar readline $self->{replies};
	}
}

package IsolatedCluster
{
	use parent 'PaxosKV::Serving';

	sub add_node { my ($self, $id) = @_; return bless $self->SUPER::add_node($id), 'IsolatedNode'; }
}

my $cluster = IsolatedCluster->moving;
$cluster->change('CREATE ROLE other LOGIN IN ROLE apps');
my $primary = 1;
my $logins = 0;

# Returns a session through node $id that is told one ID, and whose backend has the other.  Another process may take an ID first.
sub session
{
	my ($id, $told, $backend, %login) = @_;
	my $wire;
	$cluster->wait_for(
		"a session with process ID $told",
		sub {
			my $name = 'login' . ++$logins;
			undef $wire;
			$cluster->node($primary)->set_next_pid($backend);
			$cluster->node($id)->set_next_pid($told);
			$wire = $cluster->wire($id, application_name => $name, %login);
			return $wire->pid == $told && $cluster->query($primary, "SELECT pid FROM pg_stat_activity WHERE application_name = '$name'") == $backend;
		});
	return $wire;
}

# Returns the answer to the call, and what has become of each session.
sub outcomes
{
	my ($call, @sessions) = @_;
	my $answer = ask($cluster->wire(3), $call);
	return join ' ', $answer, map { ask($_, "SELECT 'alive'") =~ s/^ended.*/ended/sr } @sessions;
}

sub terminate { my ($pid, @sessions) = @_; return outcomes("SELECT pg_terminate_backend($pid, 100000)", @sessions); }

is(terminate(1000, session(2, 1000, 1100), session(3, 1000, 1200)), '21000 alive alive', 'an ID from two secondaries is ambiguous');
is(terminate(2000, session(2, 2000, 2100), session(1, 2000, 2000)), '21000 alive alive', '... as is one from a secondary and the primary');
is(terminate(3000, session(2, 3000, 3100), session(3, 3200, 3000)), 't ended alive', 'a backend whose session does not know its ID is spared');
is(terminate(4000, session(2, 4000, 4100), map { session(@$_, user => 'other') } [ 1, 4000, 4000 ], [ 3, 4000, 4200 ]),
	't ended alive alive', "... as are another role's sessions");
is(terminate(5000, session(2, 5000, 5000)), 't ended', 'a session does not collide with its own backend');
is(terminate(5500, session(3, 5700, 5500)), 'f alive', 'the ID of a session that has gone hits nobody');
my $use_workers = "SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')";
is(outcomes("$use_workers; SELECT pg_terminate_backend(5800, 100000)", session(3, 5900, 5800)), 'on, f alive', '... even from a parallel worker');

my @pair = (session(2, 6000, 6100), session(3, 6200, 6000));
my $name = ask($pair[1], 'SHOW application_name');
ask($pair[1], 'SELECT pg_backend_pid()');
is(terminate(6000, @pair), '21000 alive alive', 'pg_backend_pid() makes the ID of a backend count');
is(outcomes("SELECT pg_terminate_backend(pid, 100000) FROM pg_stat_activity WHERE application_name = '$name'", @pair),
	't alive ended', 'an ID from pg_stat_activity is not ambiguous');

for my $case ([ 7000, 3, 7200, 7000 ], [ 7300, 1, 7300, 7300 ], [ 7500, 3, 7500, 7600 ])
{
	my ($told, @namesake) = @$case;
	@pair = (session(2, $told, $told + 50), session(@namesake));
	shift @pair;
	$cluster->wait_for_sessions(1, 'pid = ' . ($told + 50), 0);
	is(terminate($told, @pair), '21000 alive', "an ID stays ambiguous after one of its sessions has ended: @namesake");
}

@pair = (session(2, 8000, 8100), session(3, 8200, 8000));
like(outcomes('SELECT count(*) FROM pg_locks; SELECT pg_terminate_backend(8000, 100000)', @pair), qr/alive$/, 'an unrelated listing changes nothing');

@pair = (session(3, 9200, 9000), session(2, 9000, 9100));
$name = ask($pair[0], 'SHOW application_name');
like(terminate(ask($cluster->wire(2), "SELECT pid FROM pg_stat_activity WHERE application_name = '$name'"), @pair),
	qr/alive$/, 'an ID that another connection of a pool has listed hits no stranger');

@pair = (session(3, 10000, 10200), session(2, 10000, 10100));
my $moved = session(3, 11100, 11000);
ask($moved, 'SELECT pg_backend_pid()');
$cluster->PaxosKV::Moving::transfer($primary = 2);
is(outcomes('SELECT pg_cancel_backend(10000)'), '21000', 'a cancel waits for the idle sessions to arrive');
is(terminate(10000, @pair), '21000 alive alive', 'an ID stays ambiguous right after a switchover');
ask($moved, 'SELECT 1');
is(terminate(11000, $moved, session(3, 11200, 11000)), 't ended alive', "an old primary's ID spares the new one's backend");

done_testing();
