package PaxosKV::Workload;

# An application that uses keys, a lock and tables through all three nodes, as the relayed role "app".  Its clients are separate
# processes, so they keep working while the test waits for a restart.  Each checks every result against its previous one.
#
#   my $workload = PaxosKV::Workload->new($cluster);    # a PaxosKV::Physical
#   $workload->start;
#   ... restart nodes, and call $workload->migrate ...
#   $workload->stop_and_check;

use strict;
use warnings;

use POSIX ();
use PaxosKV::Session;
use PostgreSQL::Test::Utils ();
use Test::More;
use Time::HiRes qw(sleep time);

# Each returns the statements of one operation, given the client's name.  The last statement commits, and the output is a number:
# the client's own counter, or a fencing token.
my %default_scripts = (
	key => sub { "SELECT paxos_increment('$_[0]')" },
	lock => sub { "SELECT paxos_lock('shared', '3 s')" },
	table => sub {
		my $account = 1 + int rand 999;
		return ('BEGIN', "UPDATE accounts SET balance = balance - 1 WHERE id = $account",
			"UPDATE accounts SET balance = balance + 1 WHERE id = $account + 1", "DELETE FROM jobs WHERE client = '$_[0]'",
			"INSERT INTO jobs (client) VALUES ('$_[0]')",
			"INSERT INTO counters AS c VALUES ('$_[0]', 1) ON CONFLICT (client) DO UPDATE SET n = c.n + 1 RETURNING n", 'COMMIT');
	});

# The given scripts add to the default ones, or replace them.  A cluster of keys passes "table => undef", and grants the privileges itself.
sub new
{
	my ($class, $cluster, %scripts) = @_;
	return bless { cluster => $cluster, scripts => { %default_scripts, %scripts }, directory => PostgreSQL::Test::Utils::tempdir() }, $class;
}

# After each acknowledged operation of that kind, the client calls the function with its name and the output.  It returns whether another
# session sees the operation as it should.  The wait for that counts as part of the operation's latency.
sub observe { my ($self, $kind, $function) = @_; $self->{observers}{$kind} = $function; return; }

sub kinds { my ($self) = @_; my @kinds = grep { $self->{scripts}{$_} } sort keys %{ $self->{scripts} }; return @kinds; }

# A counter must have advanced by one, plus at most the number of attempts whose outcome is unknown.  A key command of a paused
# node is applied when that resumes, so it stays in doubt for a while after later ones have succeeded.  A transaction does not (M1).
sub run_client
{
	my ($self, $kind, $name, $history, $test) = @_;
	my $cluster = $self->{cluster};
	my $seconds_in_doubt = $kind eq 'key' ? 15 : 0;
	my ($previous, $session, @unknown_since) = (0);
	local $ENV{PGUSER} = 'app';
	for (; !-e "$self->{directory}/stop" && getppid == $test; sleep 0.05)
	{
		$session //= PaxosKV::Session->new($cluster->node(1 + int rand 3), 'postgres');
		my $begun = time;
		my $login = $session->run($cluster->patience);
		my $result = $login->{ok} ? $session->run($cluster->patience, $self->{scripts}{$kind}->($name)) : $login;
		if (!$result->{ok})
		{
			push @unknown_since, time if $login->{ok} && $result->{err} !~ /ERROR:  (?!40003|08006)/;
			undef $session;
			next;
		}
		my $skipped = $result->{out} - $previous - 1;
		my $is_right = $skipped >= 0 && ($kind eq 'lock' || $skipped <= @unknown_since);
		$is_right &&= $self->{observers}{$kind}->($name, $result->{out}) if $self->{observers}{$kind};
		syswrite $history, sprintf "%s %.3f %.2f\n", $is_right ? 'ok' : "wrong:$name:$previous:$result->{out}", $begun, 1000 * (time - $begun)
		  or die "could not record an operation: $!";
		$previous = $result->{out};
		splice @unknown_since, 0, $skipped;
		@unknown_since = grep { $_ > $begun - $seconds_in_doubt } @unknown_since;
		undef $session if $kind eq 'lock' && !$session->run($cluster->patience, "SELECT paxos_unlock('shared')")->{ok};
		# Otherwise all sessions would end up on the node that has been running longest.
		undef $session if $name =~ /2$/ && rand 100 < 1;
	}
	return;
}

sub start_client
{
	my ($self, $kind, $number) = @_;
	my ($test, $seed) = ($$, int rand 2**31);
	my $pid = fork // die "could not fork: $!";
	return $pid if $pid;
	srand $seed;
	local $SIG{PIPE} = 'IGNORE';
	open my $history, '>', "$self->{directory}/$kind.$number" or POSIX::_exit(1);
	my $has_finished = eval { $self->run_client($kind, "$kind$number", $history, $test); 1 };
	return POSIX::_exit(close($history) && $has_finished ? 0 : 1);
}

sub create_tables
{
	my ($cluster) = @_;
	$cluster->query($cluster->primary, 'GRANT paxoskv_writer, paxoskv_locker TO app');
	$cluster->query($cluster->primary, <<'SQL');
SET SESSION AUTHORIZATION app;
CREATE TABLE accounts (id int PRIMARY KEY, balance int);
INSERT INTO accounts SELECT generate_series(1, 1000), 0;
CREATE TABLE jobs (id bigserial PRIMARY KEY, client text UNIQUE);
CREATE TABLE counters (client text PRIMARY KEY, n bigint);
SQL
	return;
}

sub start
{
	my ($self) = @_;
	create_tables($self->{cluster}) if $self->{scripts}{table};
	$self->{pids} = [ map { ($self->start_client($_, 1), $self->start_client($_, 2)) } $self->kinds ];
	return;
}

# A statement may be repeated, because the primary can change under it.
sub migrate
{
	my ($self) = @_;
	my $cluster = $self->{cluster};
	for my $ddl ('ALTER TABLE accounts DROP IF EXISTS note', 'ALTER TABLE accounts ADD IF NOT EXISTS note float8 DEFAULT random()',
		'CREATE INDEX IF NOT EXISTS notes ON accounts (note)', 'DROP TABLE IF EXISTS report; CREATE TABLE report AS SELECT generate_series(1, 30000) AS n')
	{
		$cluster->wait_for($ddl, sub { $cluster->try($cluster->primary, "SET SESSION AUTHORIZATION app; $ddl")->{ok} });
	}
	return;
}

# Returns [verdict, start time, milliseconds] for each acknowledged operation of that kind, by the given client or by both.
sub operations
{
	my ($self, $kind, $number) = @_;
	my @files = glob "$self->{directory}/$kind.[" . ($number // '12') . ']';
	return map { [ split ' ' ] } map { PostgreSQL::Test::Utils::slurp_file($_) =~ /(.*)\n/g } @files;
}

# Waits until every client has begun and completed that many more operations.
sub make_progress
{
	my ($self, $count) = @_;
	my $now = time;
	for my $client (map { ([ $_, 1 ], [ $_, 2 ]) } $self->kinds)
	{
		$self->{cluster}->wait_for("client @$client", sub { $count <= grep { $_->[1] > $now } $self->operations(@$client) });
	}
	return;
}

sub stop_and_check
{
	my ($self) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	# A lost write shows only in the same client's next result.
	$self->make_progress(1);
	PostgreSQL::Test::Utils::append_to_file("$self->{directory}/stop", '');
	is(join(' ', grep { waitpid($_, 0) && $? } @{ $self->{pids} }), '', 'all clients have run until the end');
	for my $kind ($self->kinds)
	{
		is(join(' ', grep { $_ ne 'ok' } map { $_->[0] } $self->operations($kind)), '', "no $kind operation was lost or repeated");
	}
	return if !$self->{scripts}{table};
	return is($self->{cluster}->query($self->{cluster}->primary, 'SELECT sum(balance) FROM accounts'), 0, 'the balances add up');
}

1;
