# Nothing blocks replay during an election, and the time that replay would take is known and limited (U4, U37).

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Health;
use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep);

my $cluster = PaxosKV::Physical->new(
	nodes => 3,
	conf => "paxoskv.primary_timeout = '4s'\nmax_standby_streaming_delay = -1\nallow_in_place_tablespaces = on\nmax_wal_size = '1GB'\n");
my $load = 'INSERT INTO t SELECT generate_series(1, 300000)';

sub pid_of { my ($id, $type) = @_; return $cluster->query($id, "SELECT pid FROM pg_stat_activity WHERE backend_type = '$type'"); }
sub await_event { my ($id, $event) = @_; return $cluster->wait_for($event, sub { $cluster->query($id, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = '$event'") }); }

# A statement that reloads the configuration could itself be canceled by the new limit, so the signal comes from outside.
sub limit_backlog
{
	my ($limit) = @_;
	for my $id ($cluster->up_ids)
	{
		$cluster->query($id, "ALTER SYSTEM SET paxoskv.max_replay_backlog = '$limit'");
		$cluster->node($id)->reload;
	}
	return;
}

$cluster->comes_to_show(2, 'SELECT expected_ms, replay_ms FROM paxoskv.stat_failover', '4000|0', 'without a backlog, a failover takes the timeout');

subtest 'a query that holds up replay on a voter' => sub {
	my $report = $cluster->client(3);
	$report->ask('BEGIN; SELECT count(*) FROM t');
	$cluster->query(1, "TRUNCATE t; $load");
	$cluster->comes_to_show(2, 'SELECT awaited_id, replay_ms > 0 FROM paxoskv.stat_failover', '3|t', 'shows in the expected time');
	is($report->ask('SELECT 1')->{state}, '00000', '... and goes on while the backlog is within the limit');
	limit_backlog('2ms');
	$cluster->comes_to_show(2, 'SELECT replay_ms FROM paxoskv.stat_failover', 0, 'beyond the limit, replay goes on');
	isnt($report->ask('SELECT 1')->{state}, '00000', '... at the cost of the query');
};

subtest 'a voter whose replay is slow' => sub {
	my $replay = pid_of(3, 'startup');
	my $writer = $cluster->client(1);
	my $delayed = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'INSERT%' AND state = 'active' AND wait_event_type = 'Extension'";
	my $is_delayed = sub {
		$writer->send('INSERT INTO t SELECT generate_series(1, 2000)');
		my $result = grep { $cluster->query(1, "SELECT pg_sleep(0.05); $delayed") =~ /1/ } 1 .. 4;
		$writer->await($cluster->patience);
		return $result;
	};
	# Replay gets just enough time to advance, so that it does not count as stalled.  If it stops while it holds the spinlock of its
	# position, the whole server hangs, so it then gets another turn.
	my $reader = $cluster->client(3);
	$reader->ask('SELECT 1');
	my $advance = sub {
		while (1)
		{
			kill 'CONT', $replay;
			sleep 0.001;
			$cluster->freeze(3, $replay);
			$reader->send('SELECT pg_sleep(0.02), pg_last_wal_replay_lsn()');
			return 1 if $reader->await(1);
			kill 'CONT', $replay;
			$reader->await($cluster->patience);
		}
	};
	$advance->();
	$cluster->query(1, $load) for 1 .. 3;
	ok($cluster->wait_for('a delay', sub { $advance->() && $is_delayed->() }), 'delays commits');
	comes_to_report($cluster, 2, 'degraded 3 failover A failover would take at least \d+ s.* node 3, which has not advanced', 'once it has stalled, health says so');
	ok($cluster->wait_for('the end of the delays', sub { !$is_delayed->() }), '... and commits are no longer delayed in vain');
	limit_backlog('10s');

	$cluster->kill(1);
	comes_to_report($cluster, 2, 'unavailable primary .*waits for replay on node 3', 'health names the node that an election awaits');
	# A vote counts as late after a timeout.
	sleep 4.5;
	$cluster->resume(3);
	is($cluster->primary, 2, '... which then lets the faster node win');
	$cluster->start(1);
	$cluster->settle;
};

subtest 'a client that blocks replay outside any transaction' => sub {
	my $primary = $cluster->primary;
	my ($standby) = $cluster->standbys;
	my $backup = IPC::Run::start([ 'pg_basebackup', '-d', $cluster->node($standby)->connstr, qw(-D - -Ft -X none -c fast) ], '>pipe', \*UNREAD, '2>', '/dev/null');
	await_event($standby, 'ClientWrite');
	$cluster->query($primary, "SELECT pg_sleep(1); CREATE TABLESPACE spare LOCATION ''; DROP TABLESPACE spare");
	await_event($standby, 'ProcSignalBarrier');
	$cluster->kill($primary);
	ok($cluster->primary, 'is ended for an election');
	is(scalar(() = slurp_file($cluster->node($standby)->logfile) =~ /is blocking its replay/g), 0, '... without a restart');
	close UNREAD;
	$backup->kill_kill;
	$cluster->start($primary);
	$cluster->settle;
};

subtest "the caller of a transfer" => sub {
	my $primary = $cluster->change('CREATE DATABASE brief');
	my ($standby) = $cluster->standbys;
	my ($caller, $writer) = map { $cluster->client($_) } $standby, $primary;
	$writer->ask('BEGIN; INSERT INTO t VALUES (1)');
	$caller->send("SELECT paxos_transfer_primary($standby)");
	$cluster->wait_for_sessions($standby, "query LIKE 'SELECT paxos_transfer%' AND wait_event IS NOT NULL AND state = 'active'", 1);
	$cluster->query($primary, 'DROP DATABASE brief');
	$cluster->comes_to_show($standby, "SELECT count(*) FROM pg_database WHERE datname = 'brief'", 0, 'does not block the replay of DROP DATABASE');
	$writer->ask('COMMIT');
	is($caller->await($cluster->patience)->{state}, '00000', '... so the transfer succeeds');
	$cluster->settle;
};

subtest 'a client that cannot be ended' => sub {
	my $primary = $cluster->primary;
	my ($standby) = $cluster->standbys;
	my $reader = $cluster->client($standby);
	$reader->ask('BEGIN; LOCK t IN ACCESS SHARE MODE');
	my $pid = $cluster->query($standby, "SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction'");
	$cluster->freeze($standby, $pid);
	$cluster->query($primary, 'TRUNCATE t');
	$cluster->kill($primary);
	ok($cluster->wait_for_log($standby, qr/is blocking its replay/), 'costs its node a restart');
	ok($cluster->primary, '... after which there is a primary');
};

done_testing();
