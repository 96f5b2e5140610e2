# Keys, locks and an application with migrations, on a cluster that "paxosctl init" and "join" have made, with default settings.
# Meanwhile nodes fail, one is replaced, and an archive is written, whose restore must equal the cluster.
#
# PAXOSKV_TEST_SECONDS sets the duration.  Node 1 is never restarted, so that leaks would add up there.

use strict;
use warnings;

use IPC::Run;
use List::Util qw(sum0);
use POSIX ();
use PaxosKV::Ctl;
use PaxosKV::Session;
use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep time);

my $seconds = $ENV{PAXOSKV_TEST_SECONDS} or plan skip_all => 'set PAXOSKV_TEST_SECONDS';
my $checks_growth = $seconds >= 1200;
my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
diag "seed $seed";
srand $seed;

my $work = PostgreSQL::Test::Utils::tempdir();
my $cluster = PaxosKV::Setup->new;

sub succeed { my ($result) = @_; return $result =~ /^0 / || die "paxosctl has failed: $result"; }
sub median { my (@values) = @_; return (sort { $a <=> $b } @values)[ @values / 2 ]; }

sub wait_until_healthy
{
	return $cluster->wait_for('a healthy cluster', sub { $cluster->try(1, 'TABLE paxoskv.stat_health')->{out} eq 'healthy' });
}

# ---------------------------------------------------------------- clients

# The last statement commits, and the output is a number: the client's own counter, or a fencing token.
my %workloads = (
	key => sub { "SELECT paxos_increment('$_[0]')" },
	lock => sub { "SELECT paxos_lock('shared', '3 s')" },
	table => sub {
		my $account = 1 + int rand 999;
		return ('BEGIN', "UPDATE accounts SET balance = balance - 1 WHERE id = $account",
			"UPDATE accounts SET balance = balance + 1 WHERE id = $account + 1", "DELETE FROM jobs WHERE client = '$_[0]'",
			"INSERT INTO jobs (client) VALUES ('$_[0]')",
			"INSERT INTO counters AS c VALUES ('$_[0]', 1) ON CONFLICT (client) DO UPDATE SET n = c.n + 1 RETURNING n", 'COMMIT');
	});

# A counter must have advanced by one, plus at most the number of attempts whose outcome is unknown.
sub run_client
{
	my ($kind, $name, $history, $test) = @_;
	my ($previous, $unknown, $session) = (0, 0);
	local $ENV{PGUSER} = 'app';
	for (; !-e "$work/stop" && getppid == $test; sleep 0.05)
	{
		$session //= PaxosKV::Session->new($cluster->node(1 + int rand 3), 'postgres');
		my $begun = time;
		my $result = $session->run($cluster->patience, $workloads{$kind}->($name));
		if (!$result->{ok})
		{
			$unknown++ if $result->{err} !~ /ERROR:  (?!40003|08006)/;
			undef $session;
			next;
		}
		my $is_right = $result->{out} > $previous && ($kind eq 'lock' || $result->{out} <= $previous + 1 + $unknown);
		printf $history "%s %d %.2f\n", $is_right ? 'ok' : "wrong:$name:$previous:$result->{out}", $begun, 1000 * (time - $begun);
		($previous, $unknown) = ($result->{out}, 0);
		undef $session if $kind eq 'lock' && !$session->run($cluster->patience, "SELECT paxos_unlock('shared')")->{ok};
		# Otherwise all sessions would end up on node 1.
		undef $session if $name =~ /2$/ && rand 100 < 1;
	}
	return;
}

sub start_client
{
	my ($kind, $number) = @_;
	my ($test, $own_seed) = ($$, int rand 2**31);
	my $pid = fork // die "could not fork: $!";
	return $pid if $pid;
	srand $own_seed;
	local $SIG{PIPE} = 'IGNORE';
	open my $history, '>', "$work/$kind.$number" or POSIX::_exit(1);
	my $has_finished = eval { run_client($kind, "$kind$number", $history, $test); 1 };
	return POSIX::_exit(close($history) && $has_finished ? 0 : 1);
}

# ---------------------------------------------------------------- events

sub while_away
{
	my ($id, $leave, $return) = @_;
	$cluster->$leave($id);
	sleep 1 + rand 5;
	return $cluster->$return($id);
}

# A statement may be repeated, because the primary can change under it.
sub migrate
{
	for my $ddl ('ALTER TABLE accounts DROP IF EXISTS note', 'ALTER TABLE accounts ADD IF NOT EXISTS note float8 DEFAULT random()',
		'CREATE INDEX IF NOT EXISTS notes ON accounts (note)', 'DROP TABLE IF EXISTS report; CREATE TABLE report AS SELECT generate_series(1, 30000) AS n')
	{
		$cluster->wait_for($ddl, sub { $cluster->try_as_app($ddl)->{ok} });
	}
	return;
}

sub replace_node
{
	$cluster->discard(3);
	$cluster->wait_for('node 3 to be missed', sub { $cluster->query(1, 'SELECT connected FROM paxoskv.nodes WHERE node_id = 3') eq 'f' });
	$cluster->plain_server(3);
	return succeed($cluster->set_up(3, 'join', '--yes', '--force'));
}

my %events = (
	kill => sub { while_away(2 + int rand 2, 'kill', 'start') },
	restart => sub { while_away(2 + int rand 2, 'stop', 'start') },
	pause => sub { while_away(1 + int rand 3, 'pause', 'resume') },
	switchover => sub { $cluster->wait_for('a switchover', sub { $cluster->ctl(1, 'transfer-primary', $cluster->primary % 3 + 1) =~ /^0 / }) },
	migration => \&migrate);

# ---------------------------------------------------------------- resources

my %samples;    # for each measure, pairs of a time and a value

sub private_kb { my (@pids) = @_; return sum0(map { eval { slurp_file("/proc/$_/status") =~ /^RssAnon:\s*(\d+)/m } } @pids); }

# Until the log has reached its retention, its size, its cache and its open segments grow, which would hide a leak.
sub fill_log
{
	my $filler = "(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 30000))";
	$cluster->try(1, "SELECT count(paxos_cas('filler', 'absent', $filler)) FROM generate_series(1, 50)")
	  while $cluster->query(1, 'SELECT log_bytes FROM paxoskv.stat_log') < 1024**3;
	return;
}

sub sample
{
	my ($archiver_pid) = @_;
	my @pids = split /\n/, $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE backend_type ~ '^paxoskv (consensus|apply|replay|term|lease)'");
	my %values = (
		'private kB of the workers' => private_kb(@pids),
		'private kB of the archiver' => private_kb($archiver_pid),
		"kB in the workers' memory contexts" => int(sum0(map { ($cluster->memory_in_use(1, $_))[1] // 0 } @pids) / 1024),
		'file descriptors of the workers' => sum0(map { scalar(() = glob "/proc/$_/fd/*") } @pids),
		'kB of the database' => $cluster->query(1, "SELECT pg_database_size('postgres') / 1024"),
		'kB of the log' => $cluster->query(1, 'SELECT log_bytes / 1024 FROM paxoskv.stat_log'));
	push @{ $samples{$_} }, [ time, $values{$_} ] for keys %values;
	return;
}

# Prints and returns the medians of the four quarters of the run.
sub report
{
	my ($measure, $begun) = @_;
	my @quarters;
	push @{ $quarters[ 4 * ($_->[0] - $begun) / $seconds ] }, $_->[1] for @{ $samples{$measure} };
	my @medians = map { median(@{ $_ // [0] }) } @quarters[ 0 .. 3 ];
	diag "$measure: @medians";
	return @medians;
}

# ---------------------------------------------------------------- the run

for my $id (1 .. 3)
{
	$cluster->plain_server($id);
	succeed($cluster->set_up($id, $id == 1 ? 'init' : 'join', '--yes'));
}
succeed($cluster->ctl(1, 'replicate', '--role', 'app', '--yes'));
$cluster->query($cluster->primary, 'GRANT paxoskv_writer, paxoskv_locker TO app');
$cluster->as_app(<<'SQL');
CREATE TABLE accounts (id int PRIMARY KEY, balance int);
INSERT INTO accounts SELECT generate_series(1, 1000), 0;
CREATE TABLE jobs (id bigserial PRIMARY KEY, client text UNIQUE);
CREATE TABLE counters (client text PRIMARY KEY, n bigint);
SQL

fill_log() if $checks_growth;
my $ctl = PaxosKV::Ctl->new($cluster);
my $archiver = IPC::Run::start([ $ctl->command('archive', "$work/archive") ], '<', '/dev/null');
my $begun = int time;
my @clients = map { (start_client($_, 1), start_client($_, 2)) } sort keys %workloads;
my %counts;
while (time < $begun + $seconds)
{
	my $event = !$counts{replacement} && time > $begun + $seconds / 2 ? 'replacement' : (sort keys %events)[ rand keys %events ];
	note $event;
	($events{$event} // \&replace_node)->();
	$counts{$event}++;
	wait_until_healthy();
	sleep 5;
	sample($archiver->{KIDS}[0]{PID});
}
append_to_file("$work/stop", '');
is(join(' ', map { waitpid($_, 0) && $? } @clients), '0 0 0 0 0 0', 'all clients have run until the end');
diag join ', ', map { "$_: $counts{$_}" } sort keys %counts;

for my $kind (sort keys %workloads)
{
	my @lines = map { [ split ' ' ] } map { split /\n/, slurp_file($_) } glob "$work/$kind.*";
	my $measure = 'ms of ' . @lines . " $kind operations";
	is(join(' ', grep { $_ ne 'ok' } map { $_->[0] } @lines), '', "no $kind operation was lost or repeated");
	$samples{$measure} = [ map { [ @$_[ 1, 2 ] ] } @lines ];
	is(scalar(grep { $_ > 0 } report($measure, $begun)), 4, '... and some succeeded in each quarter');
}
is($cluster->as_app('SELECT sum(balance) FROM accounts'), 0, 'the balances add up');

# The first quarter fills the caches, and autovacuum needs some minutes to reach a steady state.
for my $measure (sort grep { !/^ms / } keys %samples)
{
	my @medians = report($measure, $begun);
	cmp_ok($medians[3], '<=', 1.1 * $medians[1], "$measure: no growth") if $checks_growth;
}
$cluster->is_same_everywhere('at the end');

my $keys = "SELECT key, value FROM paxos_prefix('')";
my $revision = $cluster->put(1, 'end', 'x');
$cluster->wait_for('the archive', sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, "$work/archive"))[0] == 0 });
$archiver->signal('TERM');
ok($archiver->finish, 'the archiver has run throughout');
my $restored = PaxosKV::Primary->restored(["$work/archive"]);
is(PaxosKV::Primary::first_difference(map { $_->contents($_->primary) . $_->query(1, $keys) } $restored, $cluster), '',
	'a restore of the archive equals the cluster');

done_testing();
