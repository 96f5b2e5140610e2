# A large transaction is sent and replayed while it runs.  Nothing of it counts before COMMIT, and it holds up nobody (M20, M47).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

# Parts have a quarter of this size.
my $cluster = PaxosKV::Primary->new(conf => "paxoskv.max_command_size = '256kB'\nautovacuum = off\n");
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;
$cluster->as_app(<<'SQL');
CREATE TABLE big (id int PRIMARY KEY, n int);
INSERT INTO big SELECT generate_series(1, 12000), 0;
CREATE TABLE small (n int);
CREATE TABLE refilled AS SELECT 1 AS n;
SQL
my $writer = $cluster->patient_client($primary);
my $update = 'UPDATE big SET n = n + 1';
my $speculation = "SELECT backend_xid FROM pg_stat_activity WHERE query = 'replaying a transaction ahead of its commit' AND wait_event_type = 'Extension'";

sub run { return join ' ', grep { $_ ne '00000' } map { $writer->ask($_)->{state} } @_; }

sub await_empty_queues
{
	for my $id ($cluster->up_ids)
	{
		$cluster->wait_for("an empty queue on node $id", sub { $cluster->query($id, 'SELECT count(*) FROM paxos_sync(), paxoskv.replay_queue WHERE slot > 0') == 0 });
	}
	return;
}

# Leaves the transaction open, and returns the secondary's transaction ID for it.  Replay may pause, or give up on a busy machine.
sub speculate
{
	my (@statements) = @_;
	return $cluster->wait_for(
		'a speculative replay',
		sub {
			run('ROLLBACK');
			await_empty_queues();
			run('BEGIN', @statements) eq '' or die "@statements has failed";
			for (1 .. 30)
			{
				my $xid = $cluster->query($secondary, "SELECT FROM pg_sleep(0.1); $speculation") =~ s/\s//gr;
				return $xid if $xid;
			}
			return 0;
		});
}

sub agrees
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $sums = 'SELECT count(*), sum(n), sum(n::bigint * id), (SELECT sum(n) FROM small), (SELECT sum(n) FROM refilled) FROM big';
	return is($cluster->query($secondary, $sums), $cluster->query($primary, $sums), $name);
}

# The DELETE has no key, and needs a row that apply has written after the speculation began.
my $survives = sub {
	my $xid = speculate($update);
	$cluster->query($primary, 'INSERT INTO small VALUES (1), (2)');
	agrees('a small transaction overtakes the large one, which is not visible');
	run('DELETE FROM small WHERE n = 1', "COMMENT ON TABLE big IS 'steps that wait'", $update, 'COMMIT');
	agrees('the large one is complete after COMMIT');
	return $cluster->query($secondary, 'SELECT DISTINCT xmin::text FROM big') eq $xid;
};
ok($cluster->wait_for('a speculation that commits', $survives), '... in the transaction that replayed it ahead');

speculate($update);
$cluster->query($primary, 'TRUNCATE small');
agrees('a queued transaction does not wait for it, or commit it');
is(run('COMMIT'), '', '... and it can still commit');
agrees('... with all its rows');

ok(speculate('TRUNCATE small', 'COMMIT', 'BEGIN', $update), 'a transaction that directly follows DDL is replayed ahead too');

speculate($update, 'SAVEPOINT s', 'DELETE FROM big');
is(run('ROLLBACK TO s', 'UPDATE big SET id = -id', 'COMMIT'), '', 'parts that were sent can be rolled back to a savepoint');
agrees('... and have no effect');

run('BEGIN', "SET LOCAL temp_file_limit = '1kB'", 'INSERT INTO small VALUES (3)', 'SAVEPOINT s');
is(run($update), '53400', 'a statement fails if its parts do not fit into the temporary file');
is(run('ROLLBACK TO s', 'COMMIT'), '', '... but the rest of its transaction can commit');
agrees('... on all nodes');

speculate($update);
run('ROLLBACK', 'UPDATE big SET n = -5 WHERE id = -1');
agrees('after a rollback, others can change the same rows');

speculate('TRUNCATE refilled', 'INSERT INTO refilled SELECT generate_series(1, 20000)');
is($cluster->query($secondary, 'SELECT count(*) FROM refilled'), 1, 'a reader does not wait for an uncommitted TRUNCATE');
$cluster->query($primary, "BEGIN; $update; ROLLBACK");
$cluster->wait_for('a cleanup', sub { $cluster->query($primary, "SELECT count(*) FROM pg_stat_activity, pg_sleep(2) WHERE backend_type ~ 'checker'") == 0 });
is(run('COMMIT'), '', "the cleanup after a rollback spares an open transaction's parts");
agrees('... also on a secondary');
await_empty_queues();

my $pid = $writer->ask('SELECT pg_backend_pid()')->{value};
$writer->send('INSERT INTO small SELECT i FROM generate_series(1, 20000) AS i WHERE i < 20000 OR pg_sleep(600) IS NULL');
$cluster->comes_to_show($secondary, 'SELECT count(*) > 0 FROM paxoskv.replay_queue WHERE NOT is_last', 't', 'parts arrive while the statement runs');
$cluster->query($primary, "SELECT pg_cancel_backend($pid)");
is($writer->await->{state}, '57014', '... which can still be canceled');
await_empty_queues();

my $parts = 'SELECT count(*) FROM paxoskv.replay_queue WHERE NOT is_last AND slot > 0';
my @discarded = ('SAVEPOINT s', $update, 'ROLLBACK TO s');
run('BEGIN', @discarded);
my $n_parts = $cluster->query($primary, $parts);
run(@discarded);
is($cluster->query($primary, $parts), $n_parts, 'a transaction that has discarded parts sends no more before COMMIT');
my $rollback = q{BEGIN; INSERT INTO wide SELECT repeat('x', 1000) FROM generate_series(1, 10000); ROLLBACK;};
$cluster->query($primary, 'CREATE TABLE wide (t text);' . $rollback x 4);
cmp_ok($cluster->query($primary, $parts), '<', 450, 'while it prevents a cleanup, rollbacks do not keep filling the queue');
run('ROLLBACK');
await_empty_queues();

# Without its trigger, the table behaves as if C code wrote to it (M30).
my $set_trigger = sub { "UPDATE pg_trigger SET tgenabled = '$_[0]' WHERE tgrelid = 'big'::regclass; UPDATE pg_class SET relname = relname WHERE relname = 'big'" };
$cluster->query($primary, join ';', 'BEGIN', 'SET LOCAL paxoskv.new_objects = local', $set_trigger->('D'), 'UPDATE big SET id = -id', $set_trigger->('A'), $update, 'COMMIT');
agrees('an update is not sent ahead of a write that has fired no trigger');

# M11: the steps have the old number of fields, so they must reach the log first.
$cluster->as_app(<<'SQL');
CREATE TABLE parent (a int, b int);
CREATE TABLE child () INHERITS (parent);
CREATE TYPE label AS ENUM ('a');
CREATE TYPE pair AS (a int, b label);
CREATE TABLE typed OF pair;
CREATE VIEW narrow AS SELECT 1 AS a;
CREATE TABLE nested (c child, t typed, v narrow);
INSERT INTO nested VALUES ('(1,2)', '(1,a)', '(1)');
SQL
my $migration = $cluster->patient_client($primary);
for my $ddl ('ALTER TABLE parent DROP a', 'ALTER TYPE pair ADD ATTRIBUTE c int CASCADE', 'DROP TYPE label CASCADE',
	'CREATE OR REPLACE VIEW narrow AS SELECT 1 AS a, 2 AS b')
{
	run('BEGIN', 'INSERT INTO nested SELECT n.* FROM (TABLE nested LIMIT 1) AS n, generate_series(1, 10000)');
	$migration->send($ddl);
	$cluster->comes_to_show($primary, "SELECT count(*) FROM pg_locks WHERE relation = 'nested'::regclass AND NOT granted", 1, "$ddl waits for rows that were sent");
	is(run('COMMIT') . $migration->await->{state}, '00000', '... and both commit');
}
agrees('... in an order that can be replayed');

PaxosKV::Primary::install_package(
	$cluster->query($primary, "SELECT setting FROM pg_config WHERE name = 'SHAREDIR'"), 'renames', '1',
	'1' => "CREATE SCHEMA early; CREATE TYPE mood AS ENUM ('a', 'b')",
	'1--2' => "ALTER TYPE mood RENAME VALUE 'a' TO 'c'; ALTER TYPE mood RENAME VALUE 'b' TO 'a'",
	'2--3' => 'ALTER SCHEMA early RENAME TO late',
	'3--reuse' => 'ALTER SCHEMA late RENAME TO later; CREATE SCHEMA late',
	'3--drop' => 'ALTER SCHEMA late RENAME TO later; DROP TABLE later.moods',
	'3--role' => 'ALTER ROLE app RENAME TO other');
$cluster->query($_, 'SELECT pg_reload_conf()') for $cluster->ids;
$cluster->comes_to_show($primary, "SELECT count(*) FROM paxoskv.kv WHERE value ~ ' renames='", 3, 'all nodes have a package');
$cluster->query($primary, 'CREATE EXTENSION renames; CREATE TABLE early.moods (m mood)');
for my $version (2, 3)
{
	run('BEGIN', "INSERT INTO early.moods SELECT 'a' FROM generate_series(1, 10000)");
	$migration->send("ALTER EXTENSION renames UPDATE TO '$version'");
	$cluster->comes_to_show($primary, "SELECT count(*) FROM pg_locks WHERE locktype = 'relation' AND NOT granted", 1, "the rename in script $version waits too");
	is(run('COMMIT') . $migration->await->{state}, '00000', '... and both commit');
}
is(run("ALTER EXTENSION renames UPDATE TO '$_'"), '0A000', "a rename that other nodes cannot follow is refused ($_)") for qw(reuse drop role);
run("INSERT INTO late.moods VALUES ('c')");
agrees('the renames are replayed');
$cluster->comes_to_show($secondary, "SELECT count(*), count(*) FILTER (WHERE m = 'c') FROM late.moods", '20001|10001', 'the renamed schema is still replicated');

my $release = $cluster->hold_table($primary, 'paxoskv.replay_queue');
is(run('BEGIN', $update), '', 'a statement does not depend on apply');
$release->();
is(run('COMMIT'), '', '... and its transaction commits later');
agrees('... once');

speculate($update);
my $restored = PaxosKV::Primary->restored([ $cluster->back_up ]);
my $sum = $cluster->query($primary, 'SELECT sum(n) FROM big');
is($restored->query(1, 'SELECT sum(n) FROM big'), $sum, 'a backup lacks the open transaction');
$restored->stop(1);
$cluster->stop($primary);
$primary = $cluster->primary(not => $primary);
is($cluster->query($primary, 'UPDATE big SET n = n; SELECT sum(n) FROM big'), $sum, 'so does the next primary');
await_empty_queues();

done_testing();
