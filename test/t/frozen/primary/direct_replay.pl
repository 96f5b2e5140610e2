# A secondary's apply worker replays simple transactions itself, and leaves to the replay worker whatever could hold up keys (M46).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my ($secondary, $other) = $cluster->secondaries;
$cluster->as_app(<<'SQL');
CREATE TABLE journal (id serial PRIMARY KEY, note text);
CREATE TABLE counter (id int PRIMARY KEY, n int);
INSERT INTO counter VALUES (1, 0);
CREATE FUNCTION traced(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
	AS $$ BEGIN RAISE LOG 'traced in process %.', pg_backend_pid(); RETURN n; END $$;
CREATE DOMAIN checked AS int CHECK (traced(VALUE) > 0);
CREATE TABLE indexed (n int);
CREATE INDEX ON indexed (traced(n));
CREATE TABLE costly (t text);
CREATE INDEX ON costly (translate(t, t, ''));
CREATE TYPE span AS RANGE (subtype = int);
CREATE TABLE ranged (s span);
CREATE TABLE tagged (id int PRIMARY KEY, tags int[], n int UNIQUE);
INSERT INTO tagged VALUES (1, array_fill(1, '{70000}'));
CREATE INDEX ON tagged USING gin (tags);
CREATE EXTENSION intarray;
CREATE TABLE sets (a int[]);
CREATE INDEX ON sets USING gist (a);
CREATE TABLE keyless AS SELECT 1 AS n;
CREATE SEQUENCE ring MAXVALUE 10 CYCLE;
CREATE TYPE mood AS ENUM ('good');
CREATE TABLE ordinary (m mood[], c checked, t text, j jsonb, r regclass, l checked[] DEFAULT '{1}');
CREATE INDEX ON journal (lower(note)) WHERE id > 0;
SQL

sub commit_often
{
	my ($times, $sql) = @_;
	return "DO \$\$ BEGIN FOR i IN 1 .. $times LOOP $sql; COMMIT; END LOOP; END \$\$";
}

# Commits the statement with a row and a key.  On the secondary, those have the same xmin only if apply has written both.
sub is_direct
{
	my ($sql) = @_;
	$cluster->query($primary, "SET paxoskv.in_transaction = 'join'; BEGIN; UPDATE counter SET n = n + 1; $sql; SELECT paxos_put('k', 'v'); COMMIT");
	return $cluster->query($secondary, "SELECT counter.xmin = kv.xmin FROM counter, paxoskv.kv WHERE key = 'k'") eq 't';
}

# After an error, apply lets a number of transactions pass.
sub await_direct
{
	my ($sql) = @_;
	return $cluster->wait_for(
		'direct replay',
		sub {
			return 1 if is_direct($sql // 'SELECT');
			$cluster->query($primary, commit_often(600, 'UPDATE counter SET n = n + 1'));
			$cluster->query($secondary, 'SELECT paxos_sync()');
			return 0;
		});
}

ok(await_direct("INSERT INTO journal (note) VALUES ('a'); DELETE FROM journal WHERE id < lastval()"), 'rows and sequences bypass the queue');
ok(await_direct("INSERT INTO ordinary VALUES ('{good}', 1, repeat('x', 9000), '{}', 'journal')"), '... also with enums, domains and large values');

my $apply = $cluster->worker_pid($secondary, 'apply');
for (
	[ "an index on a user's function", 'INSERT INTO indexed VALUES (1)' ],
	[ 'an index on a function that cannot be canceled', "INSERT INTO costly VALUES ('a')" ],
	[ "a user's range type", "INSERT INTO ranged VALUES ('[1,2]')" ],
	[ "an extension's operator class", "INSERT INTO sets VALUES ('{1}')" ],
	[ 'an update without a key', 'UPDATE keyless SET n = 2' ],
	[ 'a cycling sequence', "SELECT nextval('ring')" ],
	[ 'a large transaction', "INSERT INTO ordinary (t) VALUES (repeat('x', 20000))" ],
	[ 'a small update of a large row', 'UPDATE tagged SET n = 2' ],
	[ 'TRUNCATE', 'TRUNCATE keyless' ])
{
	await_direct();
	ok(!is_direct($_->[1]), "$_->[0] is left to the replay worker");
}
ok($cluster->node($secondary)->log_contains(qr/traced in process/), "the user's function has run");
ok(!$cluster->node($secondary)->log_contains(qr/traced in process $apply\./), '... but never in the apply worker');

subtest 'a locked table' => sub {
	await_direct();
	my $release = $cluster->hold_table($secondary, 'journal');
	$cluster->query($primary, "INSERT INTO journal (note) VALUES ('locked'); UPDATE counter SET n = -1; SELECT paxos_put('after', 'lock')");
	is($cluster->get($secondary, 'after'), 'lock', 'does not hold up keys');
	isnt($cluster->query($secondary, "SET paxoskv.read_consistency = local; SELECT n FROM counter"), -1, '... and is overtaken by no later transaction');
	$release->();
	is($cluster->query($secondary, "SELECT count(*) FROM journal WHERE note = 'locked'"), 1, '... and gets its row once');
};

subtest 'a snapshot that was used before the commit' => sub {
	await_direct();
	my $reader = $cluster->patient_client($secondary);
	$reader->ask($_) for 'SET paxoskv.read_consistency = local', 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT count(*) FROM pg_class';
	$cluster->query($primary, 'UPDATE counter SET n = 0');
	$reader->ask('SET paxoskv.read_consistency = linearizable');
	is($reader->ask('SELECT n FROM counter')->{state}, '40001', 'does not pass for current');
	$reader->ask('ROLLBACK');
};

subtest 'a replay worker that hangs' => sub {
	await_direct();
	my $replay = $cluster->worker_pid($secondary, 'replay');
	kill 'STOP', $replay;
	my $lags = sub {
		$cluster->query($primary, 'UPDATE counter SET n = n + 1');
		return $cluster->query($secondary, 'SELECT count(*) FROM paxoskv.replay_queue') > 0;
	};
	my $has_lagged = eval { $cluster->wait_for('a backlog', $lags) };
	kill 'CONT', $replay;
	ok($has_lagged, 'is not hidden');
};

subtest 'under load' => sub {
	await_direct();
	my $writer = $cluster->patient_client($primary);
	$writer->send(commit_often(3000, "INSERT INTO keyless VALUES (i); UPDATE counter SET n = i; IF i % 500 = 0 THEN DELETE FROM keyless WHERE n = i - 1; END IF"));
	is($cluster->disagreements, '', 'the nodes are compared at the same slot');
	$cluster->query($secondary, "SELECT pg_cancel_backend($apply), pg_sleep(0.003) FROM generate_series(1, 50)");
	$cluster->query($other, 'SELECT pg_terminate_backend(' . $cluster->worker_pid($other, 'apply') . ')');
	$cluster->kill($secondary);
	$cluster->start($secondary);
	is($writer->await->{state}, '00000', 'all transactions commit');
	$cluster->query($primary, "SELECT paxos_transfer_primary($secondary)");
	($primary, $secondary) = ($secondary, $primary);
	ok(await_direct(), 'a former primary replays directly');
	$cluster->is_same_everywhere('after cancels, a restart of apply, a crash and a switchover');
};

done_testing();
