# Secondaries build the index of a CREATE INDEX CONCURRENTLY beside replay (M26).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my ($secondary, $other) = $cluster->secondaries;

# A node's build waits in gate() while a session there holds advisory lock 1.
$cluster->as_app(<<'SQL');
CREATE TABLE large (id int PRIMARY KEY, padding text) WITH (fillfactor = 10);
INSERT INTO large SELECT i, repeat('x', 500) FROM generate_series(1, 1100) AS i;
CREATE TABLE small (id int);
CREATE FUNCTION gate(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE id = 500 AND EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = 1 AND objsubid = 1) LOOP
		PERFORM pg_sleep(0.02);
	END LOOP;
	IF id = 500 THEN RAISE LOG 'gate() runs as %', current_user; END IF;
	RETURN id;
END $$;
CREATE FUNCTION checked(int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RAISE LOG 'checked() runs as %', current_user; RETURN true; END$$;
CREATE DOMAIN watched AS int CHECK (checked(VALUE));
SQL

$cluster->query($other, <<'SQL');
SET paxoskv.new_objects = local;
CREATE SCHEMA audit;
CREATE FUNCTION audit.note() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE LOG 'note() runs as %', current_user; END$$;
CREATE EVENT TRIGGER note ON ddl_command_end WHEN TAG IN ('CREATE INDEX') EXECUTE FUNCTION audit.note();
ALTER EVENT TRIGGER note ENABLE ALWAYS;
SQL

my $BUILDER = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv index builder' AND wait_event = 'PgSleep'};
my %keeper;

sub is_valid { return $cluster->query($_[0], "SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('$_[1]')") eq 't'; }
sub wait_until_valid { my @index = @_; return $cluster->wait_for("index $_[1] on node $_[0]", sub { is_valid(@index) }); }
sub open_gate { return delete($keeper{ $_[0] })->ask('SELECT pg_advisory_unlock(1)'); }

# Returns the PID of the builder, which is held up on that node.
sub build_slowly
{
	my ($id, $sql) = @_;
	my $pid;
	($keeper{$id} = $cluster->patient_client($id))->ask('SELECT pg_advisory_lock(1)');
	$cluster->as_app($sql);
	$cluster->wait_for('the index builder', sub { $pid = $cluster->query($id, $BUILDER) });
	return $pid;
}

subtest 'rows are replayed meanwhile, and DDL waits' => sub {
	build_slowly($secondary, q{CREATE INDEX CONCURRENTLY "an INDEX" ON large (gate(id)) WHERE id <> ALL ('{0}'::watched[])});
	$cluster->as_app('INSERT INTO large VALUES (2000); UPDATE large SET id = -id WHERE id < 10; TRUNCATE small');
	is($cluster->query($secondary, 'SELECT min(id), max(id) FROM large'), '-9|2000', 'a reader sees the new rows');
	$cluster->as_app('INSERT INTO small VALUES (1); ALTER INDEX "an INDEX" RENAME TO first');
	is($cluster->try($secondary, q{SET paxoskv.commit_timeout = '300ms'; TABLE small})->{state}, '53000', 'replay waits at DDL');
	is($cluster->query($secondary, 'SET paxoskv.read_consistency = local; TABLE small'), 1, '... and not before it');
	open_gate($secondary);
	wait_until_valid($secondary, 'first');
	is($cluster->query($secondary, q{SET enable_seqscan = off; SELECT count(*) FROM large WHERE gate(id) IN (-9, 2000, 77) AND id <> ALL ('{0}'::watched[])}),
		3, 'the index has old and new rows');
	wait_until_valid($other, 'first');
	my $log = PostgreSQL::Test::Utils::slurp_file($cluster->node($other)->logfile);
	like($log, qr/checked\(\) runs as app.*gate\(\) runs as app/s, 'its functions have run as their owner');
	unlike($log, qr/\(\) runs as (?!app|%)/, '... and never as a superuser');
	$cluster->as_app('DROP INDEX first');
};

subtest 'an interrupted build is repeated' => sub {
	my $pid = build_slowly($secondary, 'CREATE INDEX CONCURRENTLY terminated ON large (gate(id))');
	$cluster->query($secondary, "SELECT pg_terminate_backend($pid, 10000)");
	open_gate($secondary);
	wait_until_valid($secondary, 'terminated');
	$cluster->as_app('DROP INDEX terminated');

	build_slowly($secondary, 'CREATE INDEX CONCURRENTLY crashed ON large (gate(id))');
	$cluster->query($secondary, 'CHECKPOINT');
	$cluster->kill($secondary);
	$cluster->start($secondary);
	wait_until_valid($secondary, 'crashed');
	wait_until_valid($other, 'crashed');
	$cluster->is_same_everywhere('after a crash');
	$cluster->as_app('DROP INDEX crashed');
};

subtest 'a reader is canceled only if replay needs the index' => sub {
	$cluster->query($secondary, q{ALTER SYSTEM SET paxoskv.max_apply_delay = '100ms'; SELECT pg_reload_conf(), paxos_sync()});
	my $reader = $cluster->patient_client($secondary);
	$reader->ask('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$cluster->as_app('CREATE INDEX CONCURRENTLY awaited ON large (padding)');
	$cluster->wait_for('the builder to wait for the reader',
		sub { $cluster->query($secondary, q{SELECT phase FROM pg_stat_progress_create_index}) =~ /old snapshots/ });
	is($reader->ask('SELECT pg_sleep(0.4)')->{state}, '00000', 'the builder waits for an old snapshot');
	$cluster->as_app('DROP INDEX awaited');
	$cluster->query($secondary, 'SELECT paxos_sync()');
	isnt($reader->ask('SELECT 1')->{state}, '00000', '... until DDL follows');
};

subtest 'what cannot go on without the index' => sub {
	my $node = $cluster->node($primary);
	my $script = $node->basedir . '/pipeline.sql';
	PaxosKV::Cluster::write_lines($script, '\\startpipeline', 'CREATE UNIQUE INDEX CONCURRENTLY piped ON large (id);',
		'CREATE TABLE after_piped ();', '\\endpipeline');
	$node->command_ok([ 'pgbench', '-n', '-t1', '-Mextended', '-Uapp', '-f', $script, 'postgres' ], 'a pipeline has more DDL');
	$cluster->query($secondary, 'SELECT paxos_sync()');
	ok(is_valid($secondary, 'piped'), '... which waits for the index in the same transaction');

	# The builder waits for the reader's snapshot, and the primary finds old rows by the new index.
	$cluster->as_app('DROP INDEX piped; ALTER TABLE large DROP CONSTRAINT large_pkey');
	$cluster->query($other, 'SELECT paxos_sync()');
	my $reader = $cluster->patient_client($other);
	$reader->ask('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$cluster->as_app(q{CREATE UNIQUE INDEX CONCURRENTLY new_key ON large (id); UPDATE large SET padding = 'y' WHERE id = 100});
	like($cluster->try($other, q{SET paxoskv.commit_timeout = '500ms'; SELECT FROM large LIMIT 1})->{state},
		qr/^(53000|40001)$/, 'replay waits for a new key, instead of scanning the table for each row');
	$reader->ask('COMMIT');
	is($cluster->query($other, 'SELECT padding FROM large WHERE id = 100'), 'y', '... and then goes on');
};

subtest 'promotion' => sub {
	build_slowly($secondary, 'CREATE UNIQUE INDEX CONCURRENTLY is_unique ON large (gate(id))');
	wait_until_valid($other, 'is_unique');
	like($cluster->try($secondary, "SET paxoskv.commit_timeout = '1s'; SELECT paxos_transfer_primary($secondary)")->{err},
		qr/did not become the primary/, 'waits for a unique index');
	open_gate($secondary);
	$cluster->as_app('DROP INDEX is_unique');

	($secondary) = $cluster->secondaries;
	build_slowly($secondary, 'CREATE INDEX CONCURRENTLY plain ON large (gate(id))');
	$cluster->query($secondary, "SELECT paxos_transfer_primary($secondary)");
	ok($cluster->try_as_app('INSERT INTO large VALUES (3000)')->{ok}, '... but not for another one');
	is($cluster->try_as_app('CREATE TABLE later ()')->{state}, '55006', 'the new primary rejects DDL meanwhile');
	open_gate($secondary);
	wait_until_valid($secondary, 'plain');
	$cluster->as_app('CREATE TABLE later ()');
	$cluster->is_same_everywhere('after it has finished');
};

done_testing();
