# A read on a secondary sees all of every acknowledged transaction or fails, and does not deadlock with replay (M21).

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Primary;
use PaxosKV::Wire qw(query statement execute sync);
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.max_apply_delay = -1\nmax_connections = 60\n");
my $primary = $cluster->primary;
my ($secondary, $other) = $cluster->secondaries;
$cluster->as_app(<<'SQL');
CREATE TABLE obstacle ();
CREATE TABLE account (id int PRIMARY KEY, n int);
INSERT INTO account VALUES (1, 0), (2, 0);
CREATE MATERIALIZED VIEW totals AS TABLE account;
CREATE UNIQUE INDEX ON totals (id);
CREATE FUNCTION balance(i int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM account WHERE id = i); END';
CREATE FUNCTION latest(i int) RETURNS int LANGUAGE sql AS 'SELECT n FROM account WHERE id = i';
CREATE FUNCTION nested_balance(i int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN balance(i); END';
CREATE FUNCTION nested_latest(i int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN latest(i); END';
SQL

sub session { return PaxosKV::Wire->new($cluster->node($secondary), 'paxoskv.commit_timeout' => $cluster->patience . 's', @_); }
sub shown { my ($answer) = @_; return $answer->{state} eq '00000' ? "@{ $answer->{values} }" : $answer->{state}; }
sub ask { my ($session, $sql) = @_; return shown($session->ask(query($sql))); }
sub run_prepared { return PaxosKV::Wire::message('B', pack 'Z* Z* n3', '', 'prepared', 0, 0, 0) . execute() . sync(); }
sub replayed { $cluster->as_app($_[0]); return $cluster->query($secondary, 'SELECT paxos_sync()'); }

# Replay stands still until the returned session ends its transaction.
sub hold_replay
{
	my $holder = session();
	ask($holder, $_) for 'SELECT paxos_sync()', 'BEGIN; TABLE obstacle';
	$cluster->as_app('TRUNCATE obstacle');
	return $holder;
}

sub dumped
{
	my ($settings, @options) = @_;
	my $node = $cluster->node($secondary);
	local $ENV{PGOPTIONS} = join ' ', map { "-c paxoskv.$_" } @$settings;
	my @command = ($node->installed_command('pg_dump'), @options, '-d', $node->connstr('postgres'));
	return IPC::Run::run(\@command, '>', \my $dump, '2>', \my $errors) ? 'dumped' : 'refused';
}

sub wait_for_readers
{
	my $running = "SELECT count(*) FROM pg_stat_activity WHERE wait_event IS NULL AND backend_type = 'client backend'";
	return $cluster->wait_for('the readers to wait', sub { $cluster->query($secondary, $running) == 1 });
}

# Sends each read at each isolation level while replay has yet to run the change.
sub all_see
{
	my ($change, $expected, %reads) = @_;
	my @cases;
	$cluster->query($secondary, 'SELECT paxos_sync()');
	for my $level ('read committed', 'repeatable read', 'serializable')
	{
		push @cases, map { [ session(default_transaction_isolation => $level), $reads{$_}, "$_, $level" ] } sort keys %reads;
	}
	ask($_->[0], 'PREPARE prepared AS SELECT n FROM account; EXECUTE prepared') for @cases;
	my $holder = hold_replay();
	$cluster->as_app($change);
	$_->[0]->send($_->[1]) for @cases;
	wait_for_readers();
	ask($holder, 'COMMIT');
	is(shown($_->[0]->await), $expected, $_->[2]) for @cases;
	return;
}

subtest 'a pending transaction' => sub {
	all_see(
		'UPDATE account SET n = 1', '1 1',
		'two statements' => query('SELECT n FROM account WHERE id = 1; SELECT n FROM account WHERE id = 2'),
		'nested functions' => query('SELECT nested_latest(1) UNION ALL SELECT nested_balance(2)'));
};

subtest 'a pending migration' => sub {
	all_see(
		'ALTER TABLE account ADD added int DEFAULT 2; UPDATE account SET n = 2; CREATE TABLE created AS TABLE account', '2 2',
		'a new column' => query('SELECT added FROM public.account'),
		'a new table' => statement('SELECT n FROM created') . sync(),
		'EXECUTE' => query('EXECUTE prepared'),
		'Bind' => run_prepared(),
		'functions' => statement('SELECT latest(1) UNION ALL SELECT balance(2)') . sync(),
		'COPY' => query('COPY created TO STDOUT; VALUES (2), (2)'),
		'a cursor' => query('BEGIN; DECLARE c CURSOR FOR SELECT n FROM account; FETCH ALL c; COMMIT'));
};

subtest 'a pending change of schemas' => sub {
	my $live = q{CREATE SCHEMA live; CREATE TABLE live.t AS SELECT %d AS n;
		CREATE FUNCTION live.f() RETURNS int LANGUAGE sql AS 'SELECT %1$d FROM public.t'};
	replayed('CREATE TABLE t AS SELECT 1 AS n; ' . sprintf $live, 1);
	my @cases = map { [ session(search_path => $_->[0]), @$_ ] } [ 'tenant, public', 'TABLE t' ], [ 'live', 'TABLE t' ],
	  [ 'public', 'SELECT live.f()' ];
	my $holder = hold_replay();
	$cluster->as_app('CREATE SCHEMA tenant; CREATE TABLE tenant.t AS SELECT 2; ALTER SCHEMA live RENAME TO retired; ' . sprintf $live, 2);
	$_->[0]->send(query($_->[2])) for @cases;
	wait_for_readers();
	ask($holder, 'COMMIT');
	for my $case (@cases)
	{
		my ($reader, $path, $read) = @$case;
		my $answer = shown($reader->await);
		is($answer eq '40001' ? ask($reader, $read) : $answer, 2, "$read, with path $path");
	}
};

subtest 'a wait in the middle of a scan' => sub {
	$cluster->query($secondary, 'SET paxoskv.new_objects = local; CREATE SCHEMA own; CREATE TABLE own.t AS SELECT generate_series(1, 1000) AS i');
	my ($reader, $holder) = (session(), hold_replay());
	$cluster->as_app('UPDATE account SET n = 5');
	$reader->send(query('SELECT sum(nested_balance(i % 2 + 1)) FROM own.t'));
	wait_for_readers();
	$cluster->query($secondary, 'UPDATE own.t SET i = i');
	ask($holder, 'COMMIT');
	is(shown($reader->await), 5000, 'each local row is seen once, and the replicated ones are current');
	ask($reader, 'BEGIN; DECLARE c CURSOR FOR SELECT nested_balance(i % 2 + 1) FROM own.t; FETCH c');
	replayed('UPDATE account SET n = 2');
	is(ask($reader, 'SELECT balance(1); FETCH c; COMMIT'), '2 5', 'the functions of a cursor keep their snapshot');
};

subtest 'replay is behind' => sub {
	my $holder = hold_replay();
	is(dumped(['commit_timeout=1s'], $_, '-t', 'account'), 'refused', "pg_dump $_") for '--data-only', '--schema-only';
	is($cluster->try($secondary, "SET paxoskv.commit_timeout = '1s'; BEGIN ISOLATION LEVEL REPEATABLE READ; COPY account TO STDOUT")->{state},
		'53000', 'COPY');
	my $monitor = session('paxoskv.commit_timeout' => '10min', statement_timeout => $cluster->patience . 's');
	is(ask($monitor, $_), 1, "no wait in: $_")
	  for "SELECT count(*) FROM paxos_get('account')", 'WITH s AS (SELECT FROM paxos_status()) SELECT count(*) FROM s',
	  'CREATE TEMP TABLE mine AS SELECT 1; TABLE mine';
	is(ask($holder, 'TABLE account'), '40001', 'a reader does not wait for replay that waits for it');
};

subtest 'older snapshots' => sub {
	my $reader = session();
	is(ask($reader, 'BEGIN; DECLARE c CURSOR FOR SELECT nested_balance(i) FROM generate_series(1, 2) AS i; FETCH c'), 2, 'a cursor');
	replayed('UPDATE account SET n = 3');
	is(ask($reader, 'FETCH c; SELECT balance(2); COMMIT'), '2 3', '... keeps its snapshot, and the next query gets a new one');
	for my $case ([ 'CONCURRENTLY', 'SELECT n FROM totals', '0 0' ], [ '', 'TABLE totals', '40001' ], [ '', 'COPY created TO STDOUT', '40001' ])
	{
		my ($option, $read, $expected) = @$case;
		ask($reader, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
		replayed("REFRESH MATERIALIZED VIEW $option totals; ALTER TABLE created ALTER n TYPE int USING n + 1");
		is(ask($reader, $read), $expected, "not empty after a refill: $read");
		ask($reader, 'ROLLBACK');
	}
	ask($reader, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$cluster->query($secondary, 'SELECT paxos_resync()');
	is(ask($reader, 'TABLE account'), '40001', 'not empty after a load');
};

subtest 'a read that only a parallel worker makes' => sub {
	replayed(<<'SQL');
CREATE TABLE hidden AS SELECT 1 AS n;
CREATE FUNCTION sum_of(source text) RETURNS int STABLE PARALLEL SAFE LANGUAGE plpgsql AS
	'DECLARE s int; BEGIN EXECUTE ''SELECT coalesce(sum(n), 0) FROM '' || source INTO s; RETURN s; END';
SQL
	my $reader = session();
	ask($reader, "SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')");
	ask($reader, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	replayed('ALTER TABLE hidden ALTER n TYPE bigint');
	is(ask($reader, "SELECT sum_of('hidden')"), '40001', 'is not empty after a refill');
	ask($reader, $_) for 'ROLLBACK', "SET paxoskv.commit_timeout = '1s'";
	my $holder = hold_replay();
	$cluster->as_app('UPDATE hidden SET n = 2');
	is(ask($reader, "SELECT sum_of('hidden')"), '53000', 'is not stale');
	ask($holder, 'COMMIT');
};

subtest 'catalogs that change during a late wait, or one at BEGIN' => sub {
	replayed(<<'SQL');
CREATE TABLE parted (n int) PARTITION BY LIST (n);
CREATE TABLE shadowed AS SELECT 1 AS n;
CREATE TABLE unaltered AS SELECT 1 AS n;
CREATE FUNCTION rate() RETURNS int LANGUAGE sql AS 'SELECT 1';
SQL
	my %readers = map { $_ => session(search_path => 'tenant, public') } qw(live.t parted shadowed unaltered);
	my $block = session();
	ask($block, 'SELECT rate()');
	my $holder = hold_replay();
	$cluster->as_app(<<'SQL');
ALTER SCHEMA live RENAME TO former;
CREATE SCHEMA live;
CREATE TABLE live.t AS SELECT 3 AS n;
CREATE TABLE tenant.shadowed AS SELECT 3 AS n;
CREATE TABLE part AS SELECT 3 AS n;
ALTER TABLE parted ATTACH PARTITION part FOR VALUES IN (3);
UPDATE unaltered SET n = 3;
CREATE OR REPLACE FUNCTION rate() RETURNS int LANGUAGE sql AS 'SELECT 3';
SQL
	$readers{$_}->send(query("SELECT sum_of('$_')")) for keys %readers;
	$block->send(query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT rate(); COMMIT'));
	wait_for_readers();
	ask($holder, 'COMMIT');
	is(shown($block->await), 3, 'a replaced function');
	for my $table (sort keys %readers)
	{
		my $answer = shown($readers{$table}->await);
		is($answer eq '40001' ? ask($readers{$table}, "SELECT sum_of('$table')") : $answer, 3, $table);
	}
};

subtest 'a function that is replaced during its own wait' => sub {
	my $define = q{CREATE OR REPLACE FUNCTION %s() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 0 * latest(1) + %d; END';};
	my %readers = map { $_ => session() } qw(replaced recreated live.swapped);
	replayed(join '', map { sprintf $define, $_, 1 } keys %readers);
	my $holder = hold_replay();
	$cluster->as_app(join '', 'DROP FUNCTION recreated; ALTER SCHEMA live RENAME TO previous; CREATE SCHEMA live;',
		map { sprintf $define, $_, 2 } keys %readers);
	$readers{$_}->send(query("SELECT $_()")) for keys %readers;
	wait_for_readers();
	ask($holder, 'COMMIT');
	for my $function (sort keys %readers)
	{
		my $answer = shown($readers{$function}->await);
		is($answer eq '40001' ? ask($readers{$function}, "SELECT $function()") : $answer, 2, $function);
	}
};

subtest 'definitions that were used before a late wait' => sub {
	my $define = q{CREATE OR REPLACE FUNCTION factor() RETURNS int STABLE LANGUAGE sql AS 'SELECT %1$d'; UPDATE price SET n = %1$d;};
	replayed('CREATE TABLE price AS SELECT 1 AS n;' . sprintf($define, 1) . <<'SQL');
CREATE FUNCTION cost() RETURNS int LANGUAGE plpgsql AS
	$$DECLARE n int; BEGIN FOR n IN SELECT nested_latest(1) LOOP END LOOP; EXECUTE 'TABLE pri' || 'ce' INTO n; RETURN n; END$$;
CREATE FUNCTION stubborn() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN cost(); EXCEPTION WHEN OTHERS THEN RETURN cost(); END';
SQL
	my @late = map { [ session(), "SELECT factor() * $_" ] } 'n FROM mine', 'cost()', 'stubborn()';
	my ($early, $cursor, $block) = map { session() } 1 .. 3;
	ask($late[0][0], 'CREATE TEMP VIEW mine AS TABLE price');
	ask($block, 'BEGIN; SELECT cost()');
	my $holder = hold_replay();
	$cluster->as_app(sprintf $define, 2);
	ask($cursor, 'BEGIN; DECLARE c CURSOR FOR SELECT factor() * nested_balance(1)');
	$_->[0]->send(query($_->[1])) for @late;
	$early->send(query('BEGIN; SELECT factor() * n FROM price; COMMIT; SELECT factor() * cost()'));
	wait_for_readers();
	ask($holder, 'COMMIT');
	is(shown($_->[0]->await) . ' ' . ask(@$_), '40001 4', "fails once: $_->[1]") for @late;
	is(ask($cursor, 'FETCH c'), '40001', 'a plan from an earlier message');
	is(shown($early->await), '4 4', 'an early wait is no conflict, even for the next transaction of its message');
	is(ask($block, 'SELECT cost(); COMMIT'), 2, '... nor is DDL between two statements');
};

subtest 'a transaction that begins without a quorum' => sub {
	$cluster->stop($secondary);
	$cluster->as_app('UPDATE account SET n = 4');
	$cluster->pause($_) for $primary, $other;
	$cluster->start($secondary);
	$cluster->wait_for('the lack of a quorum', sub { $cluster->refuses($secondary) });
	my $reader = session();
	is(ask($reader, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM paxos_status()'), 1, 'can read the status');
	$cluster->resume($_) for $primary, $other;
	$cluster->query($secondary, 'SELECT paxos_sync()');
	is(ask($reader, 'SELECT n FROM account'), '40001', '... but no stale rows');
};

subtest 'a snapshot from before the promotion' => sub {
	($secondary) = $cluster->secondaries;
	my ($gate, $block, $copy, $single) = map { session(default_transaction_isolation => 'repeatable read') } 1 .. 4;
	ask($gate, 'SELECT pg_advisory_lock(1)');
	ask($_, 'BEGIN; TABLE account') for $block, $copy;
	$single->send(query("SELECT sum_of('totals' || pg_advisory_lock(1)::text) FROM account WHERE id = 1"));
	$cluster->wait_for('the reader', sub { $cluster->query($secondary, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted") });
	replayed('REFRESH MATERIALIZED VIEW totals; ALTER TABLE hidden ALTER n TYPE int');
	$cluster->query($cluster->primary, "SELECT paxos_transfer_primary($secondary)");
	$cluster->wait_for('the promotion', sub { $cluster->try($secondary, 'DELETE FROM obstacle')->{ok} });
	ask($gate, 'SELECT pg_advisory_unlock(1)');
	is(shown($single->await), '40001', 'a single statement does not find a refilled table empty');
	is(ask($block, 'TABLE totals'), '40001', '... nor does a transaction block');
	is($copy->ask(query('COPY account TO STDOUT'))->{state}, '00000', 'COPY goes on');
	is(ask($copy, 'COPY hidden TO STDOUT'), '40001', '... unless its table was refilled');
};

subtest 'a node that differs' => sub {
	($secondary) = $cluster->secondaries;
	# The local column keeps the node from repairing itself.
	$cluster->query($secondary, <<'SQL');
BEGIN;
SET paxoskv.new_objects = local;
CREATE TABLE information_schema.anchor (a account);
UPDATE pg_trigger SET tgenabled = 'D' WHERE tgrelid = 'created'::regclass;
UPDATE pg_class SET relnamespace = 'information_schema'::regnamespace WHERE oid = 'created'::regclass;
INSERT INTO information_schema.created VALUES (99);
COMMIT AND CHAIN;
UPDATE pg_class SET relnamespace = 'public'::regnamespace WHERE oid = 'information_schema.created'::regclass;
UPDATE pg_trigger SET tgenabled = 'A' WHERE tgrelid = 'created'::regclass;
COMMIT;
SQL
	$cluster->expect([ $cluster->ids ], 'difference');
	$cluster->expect($secondary, 'snapshot');
	$cluster->query($cluster->primary, 'SELECT paxos_verify()');
	$cluster->wait_for('the verdict', sub { $cluster->status($secondary, 'replay_error') =~ /differ/ });
	my $reader = session('paxoskv.read_consistency' => 'local');
	is(ask($reader, $_), '53000', "refuses $_") for 'TABLE account', 'COPY account TO STDOUT';
	is(dumped([ 'read_consistency=local', 'new_objects=local' ], '-n', 'public'), 'dumped', 'a superuser can rescue its copy');
};

done_testing();
