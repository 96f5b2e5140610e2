package PaxosKV::Moving;

# The methods of PaxosKV::Physical for tests that take many sessions through one change of primary.
#
#   my @sessions = $cluster->sessions([ 1, 2, 3 ],
#       'a setting' => { before => ["SET work_mem = '9MB'"], after => [ 'SHOW work_mem' => '9MB' ] });
#   $cluster->transfer(2);
#   check('after a switchover', @sessions);
#
# A request is SQL or protocol messages.  In it, <#> stands for a number that is unique to the session.  A case can have:
#
#   login       startup parameters
#   before      requests that must succeed
#   held        a request for send_all() during a drain
#   stalled     a request that is still in stall() when the primary fails
#   chosen      a request whose row in table t is in the log when the primary fails, without its knowledge
#   answer      the expected outcome() of that request, or a list of them for a pipeline
#   after       pairs of a request and its expected outcome(), which can be a pattern
#   rows        how many rows with its number table t must have

use strict;
use warnings;

use parent 'PaxosKV::Relay';

use Exporter 'import';
use IO::Select;
use IPC::Run;
use List::Util qw(pairs sum0);
use PaxosKV::Certificates;
use PaxosKV::Drain qw(enter_drain);
use PaxosKV::Wire ();
use POSIX ();
use PostgreSQL::Test::Utils ();
use Test::More;

our @EXPORT_OK = qw(ask check outcome post send_all);

sub tls_settings
{
	my $files = PaxosKV::Certificates->new;
	$files->ca('server');
	return "ssl = on\nssl_cert_file = '${\$files->file('server.crt')}'\nssl_key_file = '${\$files->file('server.key')}'\n";
}

# ---------------------------------------------------------------- sessions

sub post
{
	my ($wire, $request) = @_;
	local $SIG{PIPE} = 'IGNORE';
	$request =~ s/<#>/$wire->{number}/g;
	return $wire->send($request =~ /\0/ ? $request : PaxosKV::Wire::query($request));
}

# Returns the next answer as its values, or else its command tags, or as a SQLSTATE, or as "ended SQLSTATE: MESSAGE: DETAIL".
sub outcome
{
	my ($wire) = @_;
	local $SIG{ALRM} = sub { die 'no answer for ' . ($wire->{name} // 'a session') };
	alarm PaxosKV::Cluster::patience();
	my $answer = $wire->await;
	alarm 0;
	return 'ended ' . join ': ', @$answer{qw(state message detail)} if $answer->{is_closed};
	return $answer->{state} if $answer->{state} ne '00000';
	return join ', ', @{ $answer->{ @{ $answer->{values} } ? 'values' : 'tags' } };
}

sub ask { my ($wire, $request) = @_; post($wire, $request); return outcome($wire); }

# Opens a session for each case on each of the nodes.
sub sessions
{
	my ($self, $ids, @cases) = @_;
	my @sessions;
	for my $pair (pairs @cases)
	{
		my ($name, $case) = @$pair;
		for my $id (@$ids)
		{
			my $wire = $self->wire($id, %{ $case->{login} // {} });
			# The number is as long as its placeholder, so that messages keep their length.
			%$wire = (%$wire, %$case, cluster => $self, id => $id, name => "$name, through node $id", number => 100 + $self->{sessions}++);
			for my $request (@{ $case->{before} // [] })
			{
				post($wire, $request);
				my $answer = $wire->await;
				fail("$wire->{name}: $answer->{state} $answer->{message}") if $answer->{state} ne '00000';
			}
			push @sessions, $wire;
		}
	}
	return @sessions;
}

# Sends the requests of one kind, and returns the sessions that have one.  A large one may block, so a child process sends it.
sub send_all
{
	my ($kind, @sessions) = @_;
	my @senders = grep { defined $_->{$kind} } @sessions;
	for my $wire (@senders)
	{
		my $is_large = length $wire->{$kind} > 100_000;
		next if $is_large && ($wire->{writer} = fork // die "fork: $!");
		post($wire, $wire->{$kind});
		POSIX::_exit(0) if $is_large;
	}
	return @senders;
}

# One check for each session.
sub check
{
	my ($when, @sessions) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my %readers;
	for my $wire (@sessions)
	{
		if (${ $wire->{node_has_retired} // \0 })
		{
			next if $wire->{has_ended}++;
			# The drain may have let its last request finish, and after a failover the restart can overtake its error message.
			my $end = outcome($wire);
			$end = outcome($wire) if $end !~ /^ended/;
			like($end, qr/^ended (?:57P01|40003|lost)/, "$when: $wire->{name}, which has restarted");
			waitpid delete $wire->{writer}, 0 if $wire->{writer};
			next;
		}
		my @expected = map { ref eq 'ARRAY' ? @$_ : $_ } delete $wire->{answer} // ();
		my @got = map { outcome($wire) } @expected;
		waitpid delete $wire->{writer}, 0 if $wire->{writer};
		for my $step (pairs @{ $wire->{after} // [] })
		{
			push @got, ask($wire, $step->[0]);
			push @expected, $step->[1];
		}
		if (defined $wire->{rows})
		{
			my $reader = $readers{ $wire->{id} } //= $wire->{cluster}->wire($wire->{id});
			push @got, 'rows: ' . ask($reader, "SELECT count(*) FROM t WHERE n = $wire->{number}");
			push @expected, "rows: $wire->{rows}";
		}
		$expected[$_] = $got[$_] for grep { ref $expected[$_] && $got[$_] =~ $expected[$_] } 0 .. $#got;
		is(join(' | ', @got), join(' | ', @expected) =~ s/<#>/$wire->{number}/gr, "$when: $wire->{name}");
	}
	return;
}

sub wait_for_sessions
{
	my ($self, $id, $condition, $count) = @_;
	my $sql = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND $condition";
	return $self->wait_for("$count sessions on node $id with $condition", sub { $self->query($id, $sql) == $count });
}

# ---------------------------------------------------------------- changes of primary

sub transfer
{
	my ($self, $id) = @_;
	return $self->wait_for("node $id to be the primary", sub { $self->try($id, "SELECT paxos_transfer_primary($id)", database => 'postgres')->{ok} });
}

# Begins a transfer, and returns once new requests are held.  Returns the session whose transaction keeps it so, and the caller.
# The optional function can begin more transactions.  The drain lasts a fifth of paxoskv.commit_timeout.
sub begin_drain
{
	my ($self, $from, $to, $before_drain) = @_;
	my ($blocker, $probe) = map { $self->wire($from) } 1, 2;
	my $caller = PaxosKV::Wire->new($self->node($to));
	my $is_held = "SELECT count(*) FROM pg_stat_activity WHERE pid = ${\$probe->pid} AND state = 'idle' AND wait_event_type = 'Extension'";
	enter_drain(
		$self, $from,
		sub { post($caller, "SELECT paxos_transfer_primary($to) > 0") },
		sub { ask($blocker, 'BEGIN'); $before_drain->() if $before_drain });
	post($probe, 'SELECT 1');
	$self->wait_for(
		'the drain',
		sub {
			# A session looks the same during its early login, which takes half a second at most.
			return $self->query($from, $is_held) if !IO::Select->new($probe->{socket})->can_read(1);
			outcome($probe);
			post($probe, 'SELECT 1');
			return 0;
		});
	return ($blocker, $caller);
}

sub stall
{
	my ($self, $primary, @sessions) = @_;
	return $self->wait_for_sessions($primary, "wait_event = 'PgSleep'", scalar send_all('stalled', @sessions));
}

# None of the primary's processes can notice that another one has died.
sub crash
{
	my ($self, $primary, @sessions) = @_;
	$self->suspend($primary, @sessions);
	return $self->kill($primary);
}

# ---------------------------------------------------------------- pgbench

# survives_pgbench(NAME, [ 'NODE OPTION...', ... ], CODE...): runs each piece of code once every client has made progress.
# The clients stop by failing at the beginning of a transaction, so that the test does not depend on the machine's speed.
sub survives_pgbench
{
	my ($self, $name, $runs, @events) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	local @ENV{qw(PGPASSWORD PGSSLMODE)} = ('apple', $self->{tls} ? 'require' : 'disable');
	my $directory = PostgreSQL::Test::Utils::tempdir();
	my $wire = $self->wire($runs->[0] =~ /^(\d+)/);
	my $check = 'SELECT 1 / running FROM total;';
	my $insert = 'INSERT INTO history VALUES (:run, :client_id)';
	my $update = 'UPDATE total SET n = n + 1;';
	ask($wire, 'CREATE TABLE history (run int, client int); CREATE TABLE total AS SELECT 0 AS n, 1 AS running');
	PaxosKV::Cluster::write_lines("$directory/block", $check, 'BEGIN;', "$insert;", $update, 'END;');
	PaxosKV::Cluster::write_lines("$directory/single", $check, "WITH i AS ($insert RETURNING '${\('x' x 12000)}') $update");
	PaxosKV::Cluster::write_lines("$directory/pipeline", $check, '\startpipeline', "$insert;", $update, '\endpipeline');
	my (@outputs, @programs);
	for my $run (0 .. $#$runs)
	{
		my ($id, @options) = split ' ', $runs->[$run];
		my $node = $self->node($id);
		push @options, map { "--file=$directory/$_" } 'block', 'single', $runs->[$run] =~ /simple/ ? () : 'pipeline';
		my @command = ($node->installed_command('pgbench'), qw(-n -h 127.0.0.1 -U app -c 2 -R 25 -T 1000), '-p', $node->port);
		push @programs, IPC::Run::start([ @command, "-Drun=$run", @options, $self->database ], '>&', \$outputs[$run]);
	}
	for my $event (@events, sub { ask($wire, 'UPDATE total SET running = 0') })
	{
		my $counts = sub { grep { /^\d+$/ } split /, /, ask($wire, 'SELECT count(*) FROM history GROUP BY run, client ORDER BY run, client') };
		my @before = $counts->();
		my $has_advanced = sub { my @now = $counts->(); 2 * @$runs == grep { $now[$_] > ($before[$_] // 0) + 2 } 0 .. $#now };
		eval { $self->wait_for('every client of pgbench', $has_advanced) } or fail($@);
		$event->();
	}
	$_->finish for @programs;
	my @errors = grep { /error:|failed transactions: [1-9]/ && !/division by zero|Run was aborted/ } map { split /\n/ } @outputs;
	my $acknowledged = sum0 map { /actually processed: (\d+)/ } @outputs;
	is(join("\n", @errors), '', "pgbench has no failures $name");
	is(ask($wire, 'SELECT count(*) FROM history; SELECT n FROM total'), "$acknowledged, $acknowledged", '... and each transaction is stored once');
	return;
}

1;
