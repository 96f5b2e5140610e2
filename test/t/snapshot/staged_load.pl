# A large snapshot is loaded in stages (M28).  Until the last one, the node serves keys, but no tables, and nobody counts on it.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

# With this lock table, a copy cannot lock all tables, and one transaction cannot drop them.
my $conf = "max_locks_per_transaction = 10\nmax_connections = 20\nlog_statement = none\n";
my $cluster = PaxosKV::Primary->new(faults => [3], conf => $conf);
$cluster->query(1, 'SELECT paxos_transfer_primary(1)');
$cluster->as_app(<<'SQL');
CREATE FUNCTION gate(a int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN a; END';
CREATE TABLE gated AS SELECT 1 AS a;
CREATE INDEX ON gated (gate(a));
CREATE FUNCTION whoami() RETURNS name SECURITY DEFINER RETURN current_user;
DO $$ BEGIN FOR i IN 1..300 LOOP
	EXECUTE format('CREATE TABLE t%s (id int PRIMARY KEY); INSERT INTO t%1$s VALUES (%1$s)', i);
	IF i % 10 = 0 THEN COMMIT; END IF;
END LOOP; END $$;
SQL
$cluster->query(3, 'SELECT paxos_sync()');

sub close_gate
{
	my ($of, $id) = @_;
	my $gate = $of->client($id);
	$gate->ask('SELECT pg_advisory_lock(1)');
	return $gate;
}

sub wait_at_gate
{
	my ($of, $id) = @_;
	return $of->wait_for('the index build',
		sub { $of->query($id, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND (objid, objsubid) = (1, 1) AND NOT granted") });
}

sub local_state { my ($id, $sql) = @_; return $cluster->try($id, "SET paxoskv.read_consistency = local; $sql")->{state}; }
my @reads = ('TABLE t1', 'COPY t1 TO STDOUT', 'BEGIN; LOCK t1 IN ACCESS SHARE MODE', 'SELECT whoami()', "SELECT paxos_sync('linearizable')");

# ---------------------------------------------------------------- a new node

my $address = $cluster->new_server(4);
my $gate = close_gate($cluster, 4);
$cluster->expect(4, 'failed_snapshot', like => qr/its own objects/);
$cluster->query(4, 'CREATE TABLE in_the_way ()');
my $adding = PaxosKV::Ctl->new($cluster, 1)->start('members', 'add', 4, $address);
$cluster->node(4)->wait_for_log(qr/this node has its own objects in it/);
is($cluster->query(4, 'SELECT count(*) FROM paxoskv.replicated_objects'), 0, 'a load that is bound to fail commits nothing');
$cluster->query(4, 'DROP TABLE in_the_way');
wait_at_gate($cluster, 4);
is($cluster->query(4, 'SET ROLE pg_monitor; SELECT phase FROM paxoskv.snapshot_progress'), 'building indexes', 'a new node builds its indexes last');
$cluster->comes_to_show($_, 'SELECT count(*) FROM paxoskv.snapshot_progress', 0, "... when node $_ is no longer sending") for 1 .. 3;
is(local_state(4, $_), '53000', "... and refuses $_") for @reads;
is($cluster->status(4, 'replay_error'), '', '... without raising an alert');
is($cluster->query(4, 'SELECT count(*) FROM paxoskv.schemas'), 0, '... lists no schema');
$cluster->put(1, 'key', 'meanwhile');
$cluster->as_app('INSERT INTO t1 VALUES (0); ALTER TABLE t2 ADD b int');
is($cluster->get(4, 'key'), 'meanwhile', '... but serves keys');
is($cluster->query(1, 'SELECT voter, coalesce(applied_slot, 0) FROM paxoskv.nodes WHERE node_id = 4'), 'f|0', '... and is not promoted');
like(join(' ', PaxosKV::Ctl->new($cluster, 4)->run('backup', PostgreSQL::Test::Utils::tempdir() . '/b')), qr/^2 .*not finished loading/s, '... nor backed up');

my $reader = $cluster->client(4);
$reader->ask($_) for 'SET paxoskv.read_consistency = local', 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1';
$gate->ask('SELECT pg_advisory_unlock(1)');
is((PaxosKV::Ctl::finish($adding))[0], 0, 'then it becomes a voter');
is($reader->ask('TABLE t1')->{state}, '40001', '... and a transaction from before cannot read the tables');
$reader->ask('ROLLBACK');
is($cluster->query(4, 'SELECT paxos_sync() > 0; SELECT count(*), max(b) FROM t1, t2'), "t\n2|", '... which have the writes that came meanwhile');

$cluster->expect(3, 'failed_snapshot', like => qr/obstacle|not enough disk space/);
$cluster->query(3, 'SET paxoskv.new_objects = local; CREATE SCHEMA own CREATE TABLE obstacle (a public.t1)');
like($cluster->try(3, 'SELECT paxos_resync()')->{err}, qr/obstacle/, 'a local table is in the way of a snapshot');
is(local_state(3, 'TABLE t300'), '00000', '... which is noticed before the old copy is dropped');
$cluster->query(3, 'DROP SCHEMA own CASCADE');

# ---------------------------------------------------------------- a crash

$gate = close_gate($cluster, 3);
my $resync = $cluster->client(3);
$resync->send('SELECT paxos_resync()');
wait_at_gate($cluster, 3);
$cluster->query(3, 'CHECKPOINT');
$cluster->expect(3, 'stall', like => qr/was interrupted/);
$cluster->expect(3, 'snapshot');
$cluster->kill(3);
$cluster->as_app('CREATE TABLE large AS SELECT md5(i::text) FROM generate_series(1, 200000) AS i');
$cluster->query(1, 'ALTER DATABASE postgres SET app.salt = 1');
$cluster->query($_, 'SELECT paxos_sync()') for 2, 4;
$cluster->fault(3, 'free 1000000');
$cluster->start(3);
$cluster->node(3)->wait_for_log(qr/not enough disk space for the copy: It needs about \d+ MB/);
is(local_state(3, $_), '53000', "after a crash, and while its disk has no room, a node refuses $_") for @reads;
like($cluster->status(3, 'replay_error'), qr/until a snapshot has been loaded/, '... and says why');
$cluster->fault(3);
$cluster->comes_to_show(3, 'SELECT count(*) FROM paxoskv.schemas', 1, 'it recovers by itself');
$cluster->is_same_everywhere('afterwards');
$cluster->node(1)->safe_psql('postgres', <<'SQL');
CREATE FUNCTION salted(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN $1 + current_setting('app.salt')::int; END$$;
CREATE INDEX ON t3 (salted(id));
INSERT INTO t3 VALUES (0);
SQL
is($cluster->query(3, 'SELECT count(*) FROM t3'), 2, "... and replay has the database's settings from that snapshot");

# ---------------------------------------------------------------- the last copies

$cluster->stop(4);
$cluster->comes_to_show(3, 'SELECT count(*) FROM paxoskv.nodes WHERE NOT connected', 1, 'a node is down');
$cluster->fault(3, 'free 1000000');
like($cluster->try(3, 'SELECT paxos_resync()')->{err}, qr/not enough disk space/, '... so another does not drop its copy to make room');
is($cluster->query(3, 'TABLE t300'), 300, '... and goes on serving it');

# ---------------------------------------------------------------- an interrupted restore

my $backup = $cluster->back_up;
my $expected = $cluster->contents($cluster->primary);
$cluster->stop($_, 'immediate') for 1 .. 3;
$cluster = PaxosKV::Primary->new(nodes => 1, replicate => 0, faults => [1], conf => $conf);
my $ctl = PaxosKV::Ctl->new($cluster);
$cluster->fault(1, 'free 1000000');
like(join(' ', $ctl->run('restore', $backup)), qr/^2 .*not enough disk space/s, 'a restore checks the disk');
is($cluster->get(1, 'key'), '', '... before it closes the cluster');
$cluster->fault(1);
$gate = close_gate($cluster, 1);
my $restore = $ctl->start('restore', $backup);
wait_at_gate($cluster, 1);
$cluster->query(1, 'CHECKPOINT');
$restore->{handle}->kill_kill(grace => 1);
$cluster->expect(1, 'stall', like => qr/was interrupted/);
$cluster->kill(1);
$cluster->start(1);
is(local_state(1, 'TABLE t1'), '55000', 'after a crash, part of a restore cannot be read');
like(join(' ', $ctl->run('restore', $backup)), qr/^0 /, 'the restore is repeated');
is(PaxosKV::Primary::first_difference($cluster->contents(1), $expected), '', '... and is complete');

done_testing();
