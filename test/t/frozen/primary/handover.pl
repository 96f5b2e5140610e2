# Only a node that can serve holds the term (M34), replay lag is bounded (M36), and a transfer waits for its successor (M37).

use strict;
use warnings;

use PaxosKV::Drain qw(enter_drain);
use PaxosKV::Primary;
use PaxosKV::Wire ();
use Test::More;

my $cluster = PaxosKV::Primary->new(faults => [ 1 .. 3 ], conf => "paxoskv.primary_timeout = '4s'\npaxoskv.relay_roles = app\nlisten_addresses = '127.0.0.1'\n");
$cluster->as_app(<<'SQL');
CREATE TABLE t (n int);
CREATE FUNCTION slow(ms int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
	$$BEGIN PERFORM pg_sleep(ms / 1000.0) WHERE session_user <> 'app'; RETURN ms; END$$;
CREATE TABLE slow (ms int); CREATE INDEX ON slow (slow(ms));
SQL

sub settled_primary
{
	$cluster->wait_for("node $_ to catch up", sub { $cluster->try($_, 'SELECT paxos_sync()')->{ok} }) for $cluster->up_ids;
	return $cluster->primary;
}

sub app_session
{
	my $session = $cluster->patient_client($_[0]);
	$session->ask('SET SESSION AUTHORIZATION app');
	return $session;
}

sub key { return $cluster->query($_[0], "SELECT value FROM paxoskv.kv WHERE key = 'primary/$_[1]'"); }
sub cancel { return $cluster->query($_[0], "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ~ '^$_[1]'"); }

# Returns the PID of a process that meets the condition.
sub await_process
{
	my ($id, $condition) = @_;
	return $cluster->wait_for("a process with $condition", sub { $cluster->query($id, "SELECT min(pid) FROM pg_stat_activity WHERE $condition") });
}

sub hands_over
{
	my ($name, $break, $reason) = @_;
	my $old = settled_primary();
	my ($other) = $cluster->secondaries;
	my $offset = -s $cluster->node($old)->logfile;
	$break->($old);
	my $new = $cluster->wait_for('another primary', sub { my $id = $cluster->term_holder($other); $id != $old && $id });
	$cluster->wait_for('a write', sub { $cluster->try($new, 'INSERT INTO t VALUES (1)')->{ok} });
	ok($cluster->node($old)->log_contains(qr/term as primary: (?:$reason)/, $offset), $name);
	return $old;
}

subtest 'a transfer to a node that lags' => sub {
	my $primary = settled_primary();
	my ($successor, $third) = $cluster->secondaries;
	my ($session, $impatient) = (app_session($primary), PaxosKV::Wire->new($cluster->node($third), 'paxoskv.commit_timeout' => undef));
	$cluster->pause_replay($successor);
	$session->ask('INSERT INTO t VALUES (1)');
	# The short timeout must end the wait for the successor, but not the later one for the primary to confirm the withdrawal.
	$cluster->query($third, "ALTER SYSTEM SET paxoskv.commit_timeout = '1500ms'");
	$cluster->suspend_at($third, 'transfer_pending');
	$impatient->send(PaxosKV::Wire::query("SELECT paxos_transfer_primary($successor)"));
	$cluster->wait_until_suspended($third);
	$cluster->query($third, 'ALTER SYSTEM RESET paxoskv.commit_timeout');
	$cluster->resume($third);
	is(join('|', @{ $impatient->await }{qw(state message detail)}),
		"55000|node $successor did not become the primary|It did not catch up in time. The primary and its sessions are unchanged.", 'gives up');
	is($session->ask('INSERT INTO t VALUES (2)')->{state}, '00000', '... and has ended no session');
	my $caller = $cluster->patient_client($primary);
	$caller->send("SELECT paxos_transfer_primary($successor)");
	$cluster->comes_to_show($primary, "SELECT value FROM paxoskv.kv WHERE key = 'primary/successor'", $successor, 'another one waits');
	$cluster->resume($successor);
	is($caller->await->{state}, '00000', '... until the node has caught up');
	like($cluster->try($successor, "SELECT paxos_transfer_leader($primary)")->{err}, qr/still the primary/, 'moving only the leader gets a warning');
};

subtest 'a transfer beside a batch job' => sub {
	my $primary = settled_primary();
	my ($successor) = $cluster->secondaries;
	my $job = app_session($primary);
	$job->send('DO $$BEGIN LOOP INSERT INTO slow VALUES (2000); PERFORM pg_sleep(2.5); COMMIT; END LOOP; END$$');
	await_process($primary, "wait_event = 'PgSleep'");
	is($cluster->try($primary, "SET paxoskv.commit_timeout = '6s'; SELECT paxos_transfer_primary($successor)")->{state},
		'00000', 'succeeds although each commit makes the successor lag');
	cancel($primary, 'DO');
};

subtest 'a transfer that is canceled while it drains the writers' => sub {
	my $primary = settled_primary();
	my ($successor) = $cluster->secondaries;
	my ($open, $writer, $caller) = (app_session($primary), app_session($primary), $cluster->patient_client($primary));
	$writer->ask("SET paxoskv.commit_timeout = '500ms'");
	$writer->send('DO $$BEGIN LOOP INSERT INTO t VALUES (1); COMMIT; PERFORM pg_sleep(0.1); END LOOP; END$$');
	enter_drain($cluster, $primary, sub { $caller->send("SELECT paxos_transfer_primary($successor)") }, sub { $open->ask('BEGIN; INSERT INTO t VALUES (1)') });
	await_process($primary, "query ~ '^DO' AND backend_xid IS NULL AND (wait_event IN ('Extension', 'PaxoskvPrimary') OR state = 'idle')");
	$open->ask('SELECT pg_sleep(1)');
	cancel($primary, 'SELECT paxos_transfer');
	is($caller->await->{state} . key($primary, 'successor'), '57014', 'is withdrawn');
	await_process($primary, "query ~ '^DO' AND (wait_event = 'PgSleep' OR state = 'idle')");
	cancel($primary, 'DO');
	is($writer->await->{state}, '57014', '... and has refused no writer');
	$open->ask('COMMIT');
};

subtest 'a full disk while all other nodes build a unique index' => sub {
	my $primary = settled_primary();
	my @others = $cluster->secondaries;
	my $session = app_session($primary);
	$session->ask('CREATE TABLE one AS SELECT 3000 AS ms');
	$session->ask('CREATE UNIQUE INDEX CONCURRENTLY ON one (slow(ms))');
	my @builders = map { await_process($_, "wait_event = 'PgSleep'") } @others;
	kill 'STOP', @builders;
	$cluster->fault($primary, 'free 0');
	is($session->ask('SELECT pg_sleep(3.5)')->{state}, '00000', 'ends no session, because no node could take over');
	kill 'CONT', @builders;
	$cluster->primary(not => $primary);
	$cluster->fault($primary);
};

subtest 'a transfer to a node that has just restarted' => sub {
	settled_primary();
	my ($next) = $cluster->secondaries;
	$cluster->kill($next);
	$cluster->start($next);
	$cluster->wait_for('the node', sub { $cluster->try($next, 'SELECT paxos_sync()')->{ok} });
	ok($cluster->try($next, "SELECT paxos_transfer_primary($next)")->{ok}, 'succeeds');
};

subtest 'pacing' => sub {
	my $primary = settled_primary();
	my $writer = app_session($primary);
	$writer->send('DO $$BEGIN LOOP INSERT INTO slow VALUES (100); COMMIT; PERFORM pg_sleep(0.03); END LOOP; END$$');
	# Before PostgreSQL 17 the wait has no name, but unlike the wait for the log it comes when the transaction has no ID any more.
	$cluster->comes_to_show($primary,
		"SELECT count(*) FROM pg_stat_activity WHERE query ~ '^DO' AND wait_event IN ('Extension', 'PaxoskvReplayLag') AND backend_xid IS NULL",
		1, 'a writer is held to the pace of replay');
	cancel($primary, 'DO');
	is($writer->await->{state}, '57014', '... and can be canceled');
};

# Returns the fields of a node's report, once it shows a lag of more than that many milliseconds.
sub await_lag
{
	my ($primary, $id, $ms) = @_;
	my @report;
	$cluster->wait_for('a lag', sub { (@report = split ' ', key($primary, "report/$id"))[1] > $ms });
	return @report;
}

# A node's report trails its replay.
sub await_no_lag
{
	my $primary = settled_primary();
	for my $id ($cluster->secondaries) { $cluster->wait_for('no lag', sub { key($primary, "report/$id") =~ /^\d+ 0 / }); }
	return;
}

subtest 'pacing of large transactions' => sub {
	my $primary = settled_primary();
	my @others = $cluster->secondaries;
	my $job = app_session($primary);
	# All of these are in the medium class, which ranges from 32 kB to 1 MB.
	my $insert_kb = sub { "INSERT INTO wide SELECT repeat('x', 1000) FROM generate_series(1, $_[0])" };
	$job->ask('CREATE TABLE wide (x text)');
	$job->ask($_) for 'BEGIN', 'INSERT INTO slow VALUES (1500)', $insert_kb->(40), 'COMMIT';
	await_no_lag();
	$cluster->pause_replay(@others);
	$job->ask('INSERT INTO t VALUES (1)');
	await_lag($primary, $_, 4000) for @others;
	my @bulk = map { app_session($primary) } 1 .. 2;
	$_->send($insert_kb->(800)) for @bulk;
	my $waiting = "FROM pg_stat_activity WHERE query ~ '^INSERT INTO wide' AND state = 'active'";
	$cluster->comes_to_show($primary, 'SELECT count(*) FROM wide', 1640, 'the first transaction of a session commits');
	is($job->ask('BEGIN; LOCK wide; INSERT INTO t VALUES (4); COMMIT')->{state}, '00000', '... holds up no small one');
	is($cluster->query($primary, "SELECT count(*) $waiting"), 2, '... and waits');
	$cluster->query($primary, "SELECT pg_cancel_backend(min(pid)), pg_terminate_backend(max(pid)) $waiting");
	is(join(' ', map { $_->await->{state} } @bulk), '00000 00000', 'it is acknowledged even if it is canceled or terminated');
	$cluster->resume($_) for @others;
};

subtest 'pacing of small transactions that are slow only in replay' => sub {
	my $primary = settled_primary();
	my ($other) = $cluster->secondaries;
	my $job = app_session($primary);
	my $slowest = "SELECT max(cost::bigint) FROM paxoskv.kv, unnest((string_to_array(value, ' '))[8:15]) AS cost WHERE key = 'primary/report/$other'";
	$job->ask('CREATE TABLE slower (LIKE slow INCLUDING INDEXES)');
	await_no_lag();
	$job->ask('INSERT INTO slower VALUES (1500)') for 1 .. 3;
	$cluster->comes_to_show($primary, "SELECT ($slowest) >= 1500000", 't', 'goes by their cost');
	await_no_lag();
	$job->ask('CREATE TABLE long AS SELECT 3000 AS ms; CREATE INDEX ON long (slow(ms))');
	my $replay = await_process($other, "wait_event = 'PgSleep'");
	kill 'STOP', $replay;
	$cluster->comes_to_show($primary, $slowest, 1000, '... but not during a long index build');
	kill 'CONT', $replay;
};

subtest 'pacing of a slow change beside faster ones' => sub {
	my $primary = settled_primary();
	my @others = $cluster->secondaries;
	my ($job, $fast) = map { app_session($primary) } 1 .. 2;
	# This node forgets the earlier slow changes, so the two report the new ones at different positions.
	$cluster->stop($others[0]);
	$cluster->start($others[0]);
	$job->ask("CREATE TABLE $_ (LIKE slow INCLUDING INDEXES); INSERT INTO $_ VALUES (0)") for qw(heavy mixed light);
	$job->ask('BEGIN; UPDATE heavy SET ms = 4000; INSERT INTO light VALUES (0); COMMIT');
	$job->ask("INSERT INTO mixed VALUES ($_)") for 500, (0) x 30, 500;
	await_no_lag();
	$cluster->pause_replay($others[0]);
	$fast->ask('INSERT INTO light VALUES (0)');
	$cluster->query($others[1], 'TABLE light');
	await_lag($primary, $others[0], 1000);
	$cluster->pause_replay($others[1]);
	my $keeper = await_process($others[0], "backend_type = 'paxoskv term keeper'");
	$fast->ask('INSERT INTO light VALUES (0)');
	await_lag($primary, $_, 4000) for @others;
	$job->send('UPDATE heavy SET ms = 0');
	$cluster->comes_to_show($primary, 'TABLE heavy', 0, 'the slow change commits');
	# It must keep waiting when another node becomes the best successor, here because its report stands still.
	$cluster->freeze($others[0], $keeper);
	await_lag($primary, $others[1], 1500 + (await_lag($primary, $others[0], 0))[1]);
	for ([ light => 'another table' ], [ heavy => 'the same table' ], [ mixed => 'a table where a few are slow' ])
	{
		$fast->ask("INSERT INTO $_->[0] VALUES (0)");
		is($cluster->query($primary, "SELECT state FROM pg_stat_activity WHERE query ~ '^UPDATE heavy'"),
			'active', "... and is overtaken by an insertion into $_->[1]");
	}
	$cluster->resume($_) for @others;
};

subtest 'pacing of a background worker' => sub {
	my $primary = settled_primary();
	my $source = PaxosKV::Node->new('source');
	$source->init(allows_streaming => 'logical');
	$source->start;
	$source->safe_psql('postgres', 'CREATE TABLE slower (ms int); CREATE PUBLICATION p FOR TABLE slower');
	$cluster->try($primary, 'CREATE SUBSCRIPTION s CONNECTION $$' . $source->connstr('postgres') . '$$ PUBLICATION p WITH (copy_data = off)');
	# A node that has restarted no longer knows that this change is slow.
	$cluster->as_app('INSERT INTO slower VALUES (1500)');
	await_no_lag();
	$cluster->pause_replay($cluster->secondaries);
	$cluster->as_app('INSERT INTO light VALUES (0)');
	await_lag($primary, $_, 4000) for $cluster->secondaries;
	$source->safe_psql('postgres', 'INSERT INTO slower VALUES (0);' x 20);
	ok(await_process($primary, "backend_type ~ '^logical replication' AND wait_event IN ('Extension', 'PaxoskvReplayLag') AND backend_xid IS NULL"),
		"a subscription's worker waits like a client");
	$cluster->resume($_) for $cluster->ids;
	$cluster->query($primary, 'DROP SUBSCRIPTION s');
	$source->stop;
};

subtest 'a login with relay=off during a drain that is given up' => sub {
	my $primary = settled_primary();
	my ($successor) = $cluster->secondaries;
	my ($open, $caller) = (app_session($primary), $cluster->patient_client($primary));
	$caller->ask("SET statement_timeout = '8s'");
	enter_drain($cluster, $primary, sub { $caller->send("SELECT paxos_transfer_primary($successor)") }, sub { $open->ask('BEGIN; INSERT INTO t VALUES (1)') });
	$open->ask('SELECT pg_sleep(1.5)');
	my $node = $cluster->node($primary);
	my (undef, undef, $err) = $node->psql('postgres', "SELECT pg_sleep(3);\nINSERT INTO t VALUES (1);",
		connstr => $node->connstr('postgres') . " user=app options='-c paxoskv.relay=off'");
	is($caller->await->{state}, '57014', 'the transfer is canceled');
	is($err, '', 'the session can write');
	$open->ask('COMMIT');
};

subtest 'a job whose transactions contain DDL' => sub {
	my $primary = settled_primary();
	my ($other) = $cluster->secondaries;
	my $job = app_session($primary);
	$job->ask("CREATE TABLE quick$_ ()") for 1 .. 16;
	await_no_lag();
	$job->ask("BEGIN; CREATE TABLE d$_ (n int); INSERT INTO slow VALUES (1500); COMMIT") for 1 .. 3;
	$cluster->comes_to_show($primary, "SELECT split_part(value, ' ', 7)::int >= 1500000 FROM paxoskv.kv WHERE key = 'primary/report/$other'",
		't', 'is paced by its own cost, and not by that of earlier DDL');
};

subtest 'a clock that is set back after a promotion' => sub {
	settled_primary();
	my ($next) = $cluster->secondaries;
	$cluster->fault($next, 'clock 3600');
	$cluster->query($next, "SELECT paxos_transfer_primary($next); INSERT INTO t VALUES (1)");
	$cluster->fault($next);
	ok($cluster->try($next, 'BEGIN ISOLATION LEVEL REPEATABLE READ; UPDATE t SET n = 0; COMMIT')->{ok}, 'fails no transaction');
};

my $old = hands_over('a primary with a full disk hands over', sub { $cluster->fault($_[0], 'free 0') }, "the database's disk is full");
like($cluster->try($old, "SELECT paxos_transfer_primary($old)")->{err}, qr/disk is full/, '... and cannot be given the term back');
$cluster->fault($old);

$old = hands_over('so does one whose disk alone hangs', sub { $cluster->fault($_[0], 'sync hold pgsql_tmp_log') },
	'it could not be renewed|this node has stopped applying|a transaction was aborted');
$cluster->fault($old);

$old = hands_over('... or whose apply worker does', sub { $cluster->suspend_worker($_[0], 'apply worker') },
	'this node has stopped applying|it could not be renewed');
$cluster->resume($old);

$old = settled_primary();
$cluster->query($old, "SELECT paxos_alter_node($old, preference => 1)");
$cluster->wait_for('the primary to lead', sub { $cluster->wait_for_leader == $old });
hands_over('... or that no other node can connect to',
	sub { $cluster->query($_[0], "ALTER SYSTEM SET paxoskv.sql_address = '127.0.0.1:" . PostgreSQL::Test::Cluster::get_free_port() . "'; SELECT pg_reload_conf()") },
	'the server does not accept logins');
$cluster->query($old, 'SELECT pg_sleep(2)');
ok(!$cluster->node($old)->log_contains(qr/is asking node/), '... which does not ask for the term back, even if it is preferred');
$cluster->query($old, "SELECT paxos_alter_node($old, preference => 0); ALTER SYSTEM RESET paxoskv.sql_address; SELECT pg_reload_conf()");

my $idle;
$old = hands_over('... or that is in a smart shutdown',
	sub { ($idle = $cluster->client($_[0]))->ask('SELECT'); kill 'TERM', ($cluster->node($_[0])->pid_file)[0] },
	'the server does not accept logins');
$cluster->kill($old);

done_testing();
