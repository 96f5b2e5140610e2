# A secondary that differs remembers that, and repairs itself in its turn (M24).  The primary warns while no node could take over, and
# paxos_recover() gets a new one if it is lost then (M32).
use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.max_apply_delay = -1\n");
my $primary = $cluster->primary;
my ($secondary, $other) = $cluster->secondaries;
my $marks = "SELECT count(*) FROM paxoskv.replicated_objects WHERE kind = 'd'";
my $turn = "SELECT value FROM paxoskv.kv WHERE key = 'primary/healing'";
$cluster->as_app(
	q{
	CREATE TYPE mood AS ENUM ('calm');
	CREATE TABLE t (id serial PRIMARY KEY, n int);
	CREATE TABLE u (body text);
	INSERT INTO t (n) VALUES (0), (0)});

sub requests { my ($id) = @_; return scalar(() = slurp_file($cluster->node($id)->logfile) =~ /is requesting a snapshot/g); }

sub lose_row
{
	my ($id) = @_;
	$cluster->expect($primary, 'difference', like => qr/of node $id differ/);
	$cluster->expect($id, 'difference stall snapshot failed_snapshot');
	return $cluster->query(
		$id, q{
		SELECT paxos_sync();
		BEGIN READ WRITE;
		SET paxoskv.new_objects = local;
		UPDATE pg_trigger SET tgenabled = 'D' WHERE tgrelid = 't'::regclass;
		UPDATE pg_class SET relnamespace = 'information_schema'::regnamespace WHERE relname = 't';
		DELETE FROM information_schema.t WHERE id = 1;
		COMMIT AND CHAIN;
		UPDATE pg_class SET relnamespace = 'public'::regnamespace WHERE relname = 't';
		UPDATE pg_trigger SET tgenabled = 'A' WHERE tgrelid = 't'::regclass;
		COMMIT});
}

# No snapshot can be loaded while a local table has a column of a replicated type.
sub prevent_copy { return $cluster->query($_[0], 'SET paxoskv.new_objects = local; CREATE SCHEMA own; CREATE TABLE own.t (m mood)'); }
sub allow_copy { return $cluster->query($_[0], 'DROP SCHEMA own CASCADE'); }

sub wait_until_healed
{
	for my $id (@_)
	{
		$cluster->wait_for("the repair of node $id",
			sub { $cluster->try($id, "SELECT replay_error IS NULL AND ($marks) = 0 FROM paxos_status(), t LIMIT 1")->{out} eq 't' });
	}
	return;
}

subtest 'a difference that a comparison finds' => sub {
	lose_row($secondary);
	prevent_copy($secondary);
	$cluster->query($primary, 'SELECT paxos_verify()');
	$cluster->comes_to_show($secondary, $marks, 1, 'the node records it');
	$cluster->kill($secondary);
	$cluster->start($secondary);
	$cluster->comes_to_show($secondary, "SELECT replay_error ~ 'differ' FROM paxos_status()", 't', '... and knows it after a crash');
	allow_copy($secondary);
	wait_until_healed($secondary);
	is($cluster->query($secondary, 'SELECT count(*) FROM t'), 2, 'it repairs itself');
};

# Under writes, the last heartbeat of a healthy node usually reports less than the receiver has applied.
subtest 'a resync while the other secondary cannot send' => sub {
	my $keeper = $cluster->query($secondary, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper'");
	my $writer = $cluster->patient_client($primary);
	my $pid = $writer->ask('SELECT pg_backend_pid()')->{value};
	lose_row($secondary);
	prevent_copy($secondary);
	$cluster->as_app('UPDATE t SET n = 0');
	$cluster->comes_to_show($secondary, $marks, 1, 'its replay stops');
	kill 'STOP', $keeper;
	$writer->send(q{DO $$ BEGIN LOOP PERFORM paxos_put('k', 'v'), pg_sleep(0.01); COMMIT; END LOOP; END $$});
	is(join('', map { $cluster->try($other, 'SELECT paxos_resync()')->{err} } 1 .. 8), '', 'each resync turns to the primary');
	$cluster->query($primary, "SELECT pg_terminate_backend($pid)");
	kill 'CONT', $keeper;
	allow_copy($secondary);
	wait_until_healed($secondary, $other);
};

subtest 'a row that both secondaries lack' => sub {
	$cluster->comes_to_show($primary, $turn, '', 'no node has the turn');
	my %before = map { $_ => requests($_) } $secondary, $other;
	lose_row($_) for $secondary, $other;
	my @readers = map { $cluster->patient_client($_) } $secondary, $other;
	$_->ask('BEGIN; TABLE u') for @readers;
	$cluster->as_app('UPDATE t SET n = 1');
	$cluster->comes_to_show($_, $marks, 1, "node $_ knows that it differs") for $secondary, $other;
	$cluster->comes_to_show($primary, "SELECT detail LIKE 'No other node could take over%' FROM paxos_status()", 't', 'the status warns');
	my $answer = $cluster->try_as_app('UPDATE t SET n = 2; UPDATE t SET n = 3');
	is(scalar(() = $answer->{err} =~ /WARNING: .*no other node could take over/g), 1, 'a client is warned once');
	$cluster->wait_for('a request', sub { grep { requests($_) > $before{$_} } keys %before });
	is(scalar(grep { requests($_) > $before{$_} } keys %before), 1, 'only one node loads a snapshot');
	$_->ask('COMMIT') for @readers;
	wait_until_healed($secondary, $other);
	$cluster->comes_to_show($primary, 'SELECT detail FROM paxos_status()', '', 'the warning ends');
	is($cluster->try_as_app('UPDATE t SET n = 0')->{err}, '', '... for clients too');
};

subtest 'the primary is lost while replay has stopped' => sub {
	my $port = $cluster->node($primary)->port;
	$cluster->as_app(<<"SQL");
CREATE FUNCTION fragile(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
	'BEGIN IF n = 13 AND current_setting(''port'') <> ''$port'' THEN RAISE data_corrupted; END IF; RETURN n; END';
CREATE INDEX ON t (fragile(n));
INSERT INTO u VALUES ('before');
BEGIN;
CREATE TABLE lost AS SELECT repeat('x', 600000) FROM generate_series(1, 2);
INSERT INTO t (n) VALUES (13);
DELETE FROM t WHERE id = 2;
DELETE FROM u;
COMMIT;
INSERT INTO u VALUES ('between');
UPDATE t SET n = 14 WHERE id = 3;
INSERT INTO u VALUES ('after');
SQL
	$cluster->comes_to_show($secondary, "SELECT count(*) FROM paxoskv.kv WHERE key ~ '^primary/node/' AND value ~ 'stopped'", 2, 'replay stops');
	is($cluster->query($secondary, $marks), 0, "a function's SQLSTATE does not count as a difference");
	like($cluster->try($secondary, 'SELECT paxos_recover(true)')->{err}, qr/Node $primary is the primary/, 'there is no recovery beside a primary');
	$cluster->query($primary, "ALTER SYSTEM SET paxoskv.primary_timeout = '4s'; SELECT pg_reload_conf()");
	$cluster->wait_for('the new timeout', sub { $cluster->query($secondary, "SELECT value FROM paxoskv.kv WHERE key = 'primary/alive'") eq '4000' });
	$cluster->kill($primary);
	$cluster->wait_for('the demand for force', sub { $cluster->try($secondary, 'SELECT paxos_recover()')->{err} =~ /use force => true/ });
	like(
		$cluster->query($secondary, 'SELECT given_up FROM paxos_recover(force => true) WHERE slot IS NOT NULL'),
		qr/^a transaction.*data_corrupted\na transaction.*missing or different here$/,
		'the recovery lists what it has skipped');
	is($cluster->primary, $secondary, 'the node becomes the primary');
	is($cluster->as_app("SELECT string_agg(body, ' ' ORDER BY body) FROM u"), 'after before between', '... with all other transactions');
	is($cluster->as_app('INSERT INTO t (n) VALUES (0) RETURNING id'), 4, '... and does not repeat a skipped number');
	my $saved = $cluster->query($secondary, 'SELECT relation, left(data::text, 200) FROM paxoskv.displaced_rows');
	like($saved, $_, "it has saved $_")
	  for qr/"sql": "CREATE +TABLE/, qr/public.lost\|.*"insert": \["xxx/, qr/"delete": \["2"\]/, qr/"update": \["3"\], "to": \[\{\}, "14"\]/;

	$cluster->start($primary);
	wait_until_healed($primary, $other);
	$cluster->is_same_everywhere('after the old primary has returned');
};

done_testing();
