# Only a node that can serve holds the term (M34), replay lag is bounded (M36), and a transfer waits for its successor (M37).

use strict;
use warnings;

use PaxosKV::Primary;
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
	my ($successor) = $cluster->secondaries;
	my $session = $cluster->patient_client($primary);
	$session->ask('SET SESSION AUTHORIZATION app');
	my $replay = $cluster->query($successor, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv replay worker'");
	kill 'STOP', $replay;
	$session->ask('INSERT INTO t VALUES (1)');
	like($cluster->try($primary, "SET paxoskv.commit_timeout = '1500ms'; SELECT paxos_transfer_primary($successor)")->{err},
		qr/did not catch up in time/, 'gives up');
	is($session->ask('INSERT INTO t VALUES (2)')->{state}, '00000', '... and has ended no session');
	my $caller = $cluster->patient_client($primary);
	$caller->send("SELECT paxos_transfer_primary($successor)");
	$cluster->comes_to_show($primary, "SELECT value FROM paxoskv.kv WHERE key = 'primary/successor'", $successor, 'another one waits');
	kill 'CONT', $replay;
	is($caller->await->{state}, '00000', '... until the node has caught up');
	like($cluster->try($successor, "SELECT paxos_transfer_leader($primary)")->{err}, qr/still the primary/, 'moving only the leader gets a warning');
};

subtest 'pacing' => sub {
	my $primary = settled_primary();
	my $writer = $cluster->patient_client($primary);
	$writer->ask('SET SESSION AUTHORIZATION app');
	$writer->send('DO $$BEGIN LOOP INSERT INTO slow VALUES (100); COMMIT; PERFORM pg_sleep(0.03); END LOOP; END$$');
	# Before PostgreSQL 17 the wait has no name, but unlike that of a COMMIT it comes before the transaction has an ID.
	$cluster->comes_to_show($primary,
		"SELECT count(*) FROM pg_stat_activity WHERE query ~ '^DO' AND wait_event IN ('Extension', 'PaxoskvReplayLag') AND backend_xid IS NULL",
		1, 'a writer is held to the pace of replay');
	$cluster->query($primary, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ~ '^DO'");
	is($writer->await->{state}, '57014', '... and can be canceled');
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

my $apply;
hands_over('... or whose apply worker does',
	sub { kill 'STOP', $apply = $cluster->query($_[0], "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv apply worker'") },
	'this node has stopped applying|it could not be renewed');
kill 'CONT', $apply;

$old = hands_over('... or that no other node can connect to',
	sub { $cluster->query($_[0], "ALTER SYSTEM SET paxoskv.sql_address = '127.0.0.1:" . PostgreSQL::Test::Cluster::get_free_port() . "'; SELECT pg_reload_conf()") },
	'the server does not accept logins');
$cluster->query($old, 'ALTER SYSTEM RESET paxoskv.sql_address; SELECT pg_reload_conf()');

my $idle;
$old = hands_over('... or that is in a smart shutdown',
	sub { ($idle = $cluster->client($_[0]))->ask('SELECT'); kill 'TERM', ($cluster->node($_[0])->pid_file)[0] },
	'the server does not accept logins');
$cluster->kill($old);

done_testing();
