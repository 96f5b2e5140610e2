# When the primary fails, a relayed request is acknowledged, sent again, or ends its session, and never takes effect twice (M41 to M43).

use strict;
use warnings;

use PaxosKV::Moving qw(ask check send_all);
use PaxosKV::Serving;
use PaxosKV::Wire qw(message query parse prepared statement execute sync);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Serving->moving(tls => 1);
my $insert = 'INSERT INTO t VALUES (<#>)';
my @lives = (after => [ 'SELECT 1' => 1 ]);
my @in_transaction = (before => ["BEGIN; $insert"]);
my @boss = (login => { user => 'boss' });
my $marked = qr/^ended 08006: .*effect outside the replicated tables/;
my $use_workers = "SELECT set_config(name, 'on', true) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')";
my $reply_lost = qr/^ended 08006: .*its reply was lost/;

my $outside = PaxosKV::Node->new('outside');
$outside->init;
$outside->start;
$outside->safe_psql('postgres', 'CREATE TABLE outside (n int)');
my ($host, $port, $superuser) = ($outside->host, $outside->port, scalar getpwuid $<);
$cluster->change(qq{
	CREATE ROLE boss LOGIN SUPERUSER IN ROLE apps; ALTER ROLE boss SET paxoskv.relay_server_access = on;
	CREATE EXTENSION dblink; CREATE EXTENSION postgres_fdw;
	CREATE SERVER elsewhere FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '$host', port '$port', dbname 'postgres');
	CREATE USER MAPPING FOR boss SERVER elsewhere OPTIONS (user '$superuser');
	CREATE TABLE routed (n int) PARTITION BY LIST (n);
	CREATE FOREIGN TABLE outside PARTITION OF routed DEFAULT SERVER elsewhere;
	CREATE PROCEDURE twice(n int) LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO t VALUES (n); COMMIT; PERFORM stall(1); INSERT INTO t VALUES (n); END';
	CREATE FUNCTION reset_stats() RETURNS void PARALLEL SAFE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_stat_reset(); END';
	CREATE FUNCTION one() RETURNS int STABLE PARALLEL SAFE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT 1); END';
	CREATE TABLE pruned (n int) PARTITION BY LIST (n);
	CREATE TABLE pruned_1 PARTITION OF pruned FOR VALUES IN (1); CREATE TABLE pruned_2 PARTITION OF pruned FOR VALUES IN (2);
	INSERT INTO pruned VALUES (1);
	CREATE TABLE deferring (n int);
	CREATE FUNCTION run_prepared() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN EXECUTE ''EXECUTE p''; RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER late AFTER INSERT ON deferring INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION run_prepared()});

# ---------------------------------------------------------------- a crash

my @committed = (
	'the extended protocol' => { chosen => statement("$insert RETURNING n") . sync(), answer => '<#>', @lives, rows => 1 },
	'COMMIT in the extended protocol' => { @in_transaction, chosen => statement('COMMIT') . sync(), answer => 'COMMIT', @lives, rows => 1 },
	'a block in one message' => { chosen => "BEGIN; $insert; COMMIT;", answer => 'BEGIN, INSERT 0 1, COMMIT', rows => 1 },
	'EXECUTE' => { before => ["PREPARE p AS $insert; PREPARE q AS SELECT 1"], chosen => 'EXECUTE p', answer => 'INSERT 0 1', rows => 1 },
	'a statement that the same request has parsed' =>
	  { chosen => parse('p', $insert) . prepared('p') . sync(), answer => 'INSERT 0 1', after => [ 'EXECUTE p' => 'INSERT 0 1' ], rows => 2 },
	'a pipeline' => { chosen => join('', (statement($insert), sync()) x 3), answer => [ ('INSERT 0 1') x 3 ], rows => 3 },
	'COPY' => { chosen => query('COPY t FROM STDIN') . message('d', "<#>\n") . message('c', ''), answer => 'COPY 1', @lives, rows => 1 },
	'a large reply' => { chosen => "$insert RETURNING n, repeat('x', 100000)", answer => '<#>', @lives, rows => 1 },
	'SET LOCAL' => { chosen => "SET LOCAL work_mem = '9MB'; $insert", answer => 'SET, INSERT 0 1', after => [ 'SHOW work_mem' => '4MB' ] },
	'SET' => { chosen => "SET work_mem = '9MB'; $insert", answer => [ 'SET, INSERT 0 1', qr/^ended .*state may have changed/ ], rows => 1 },
	'a statement after COMMIT' => { @in_transaction, chosen => "COMMIT; $insert", answer => $reply_lost, rows => 1 },
	'... in the extended protocol' =>
	  { @in_transaction, chosen => statement('COMMIT') . statement($insert) . sync(), answer => $reply_lost, rows => 1 },
	'... with EXECUTE in a deferred trigger' => {
		@boss,
		before => [ 'PREPARE p AS SELECT 1', "BEGIN; $insert; INSERT INTO deferring VALUES (1)" ],
		chosen => "COMMIT; $insert",
		answer => $reply_lost,
		rows => 1
	},
	'COMMIT AND CHAIN' => { @in_transaction, chosen => 'COMMIT AND CHAIN', answer => $reply_lost, rows => 1 },
	'a procedure that has committed' => { stalled => 'CALL twice(<#>)', answer => $reply_lost, rows => 1 });

my @lost = (
	'a running transaction' =>
	  { @in_transaction, stalled => 'SELECT stall(1)', answer => '40001', after => [ $insert => '40001', COMMIT => '40001' ], rows => 0 },
	'an error that the driver ignores' => { @in_transaction, after => [ 'DEALLOCATE ALL' => '40001', COMMIT => '40001', 'SELECT 1' => 1 ], rows => 0 },
	pings => {
		before => ['BEGIN; SELECT pg_advisory_xact_lock(<#>)'],
		after => [ (map { $_ => '40001' } sync(), ('-- ping', statement('') . sync()) x 2), ROLLBACK => 'ROLLBACK', '-- ping' => '', sync() => '' ]
	},
	"libpq's recovery of a pipeline" => { @in_transaction, after => [ statement($insert) . sync() => '40001', sync() => '', ROLLBACK => 'ROLLBACK' ] },
	'an empty query first' => { @in_transaction, after => [ ';' => '40001', COMMIT => '40001' ], rows => 0 },
	'a ROLLBACK that is prepared first' => { @in_transaction, after => [ parse('r', 'ROLLBACK') . sync() => '', prepared('r') . sync() => 'ROLLBACK' ] },
	'a savepoint' => {
		before => ["BEGIN; $insert; SAVEPOINT s"],
		after => [ 'RELEASE s' => '40001', 'ROLLBACK TO s' => '40001', COMMIT => '40001', 'SELECT 1' => 1 ],
		rows => 0
	},
	'a portal' => {
		before => [ 'BEGIN', statement('VALUES (1), (2)', portal => 'c', rows => 1) . sync() ],
		after => [ execute(portal => 'c') . sync() => '40001', ROLLBACK => 'ROLLBACK', 'SELECT 1 / 0' => '22012' ]
	},
	'settings and statements of a lost transaction' => {
		before => [ "BEGIN; SET work_mem = '9MB'; PREPARE p AS SELECT 1" ],
		after => [ statement('COMMIT') . sync() => '40001', 'SHOW work_mem; EXECUTE p' => '4MB, 1' ]
	},
	'a lock that a lost transaction took' => { before => ['BEGIN; SELECT pg_advisory_lock(<#>)'], answer => qr/^ended .*state may have changed/ });

my @running = (
	'a running pipeline' => {
		stalled => join('', map { statement($_) . sync() } $insert, "$insert RETURNING stall(1)", $insert),
		answer => [ 'INSERT 0 1', 't', 'INSERT 0 1' ],
		rows => 3
	},
	'a request of 5 MB' => { stalled => "$insert RETURNING stall(1) -- " . 'x' x 5_000_000, answer => 't', @lives, rows => 1 },
	'a request of 40 MB' => { stalled => "$insert RETURNING stall(1) -- " . 'x' x 40_000_000, answer => qr/^ended .*too large/, rows => 0 },
	'half a reply' => { stalled => statement($insert) . message('H', '') . statement('SELECT stall(1)') . sync(), answer => qr/^ended .*already been sent/ },
	map { ($_ => { @boss, stalled => "BEGIN; $_; COMMIT; SELECT stall(1)", answer => $marked }) } 'SELECT pg_stat_reset()',
	"$use_workers; SELECT reset_stats()",
	"$use_workers; SELECT reset_stats() FROM pruned WHERE n = one()",
	"SELECT pg_logical_emit_message(false, 'jobs', '')",
	'NOTIFY jobs',
	"SELECT pg_notify('jobs', '')",
	"SELECT paxos_put('<#>', '')",
	"COPY (SELECT) TO PROGRAM 'cat >/dev/null'",
	"SELECT dblink_exec('elsewhere', 'INSERT INTO outside VALUES (<#>)')",
	'INSERT INTO outside VALUES (<#>)',
	'INSERT INTO routed VALUES (<#>)');

my $copy = 'COPY t FROM STDIN';
my ($line, $done) = (message('d', "<#>\n"), message('c', ''));
my $copy_out = "COPY (SELECT repeat('x', 999), i < 20 OR stall(1) FROM generate_series(1, 20) i) TO STDOUT";
my @retries = (query($copy) . $line . $done => 'COPY 1');
my @copying = (
	'COPY FROM' => { copy => query($copy) . $line, after => [ $line . $done => '40001', @retries ], rows => 1 },
	'... in a transaction' =>
	  { @in_transaction, copy => query($copy) . $line, after => [ $done => '40001', $insert => '40001', COMMIT => '40001' ], rows => 0 },
	'... in the extended protocol' => { copy => statement($copy) . sync() . $line, after => [ $done . sync() => '40001', @retries ], rows => 1 },
	'... with another statement before the Sync' => { copy => statement($copy), after => [ $done . statement($insert) . sync() => '40001' ], rows => 0 },
	(map { ("... after $_ bytes of a message" => { copy => query($copy) . substr($line, 0, $_), after => [ substr($line, $_) . $done => '40001', @retries ], rows => 1 }) } 3, 8),
	'... after BEGIN in the same message' => { copy => query("BEGIN; $copy") . $line, answer => qr/^ended .*already been sent/, rows => 0 },
	'... with a named Parse' => { copy => parse('p', $copy) . prepared('p'), answer => qr/^ended .*already been sent/ },
	'COPY TO' => { stalled => $copy_out, answer => '40001', @lives },
	'... in a pipeline' => { stalled => statement($copy_out) . sync() . query($insert), answer => [ '40001', 'INSERT 0 1' ], rows => 1 });

{
	# One of the two nodes takes its sessions over.
	my @sessions = $cluster->sessions([ 2, 3 ], @committed, @lost, @running, @copying);
	$_->await('G') for send_all('copy', @sessions);
	my @canceled = $cluster->sessions([ 2, 3 ],
		'a cancel request while there is no primary' => { stalled => "$insert RETURNING stall(1)", answer => '57014', @lives, rows => 0 },
		'... that is too late' => { chosen => $insert, answer => 'INSERT 0 1', @lives, rows => 1 });
	my @terminated = $cluster->sessions([ 2, 3 ],
		'a relay that is terminated meanwhile' => { stalled => "$insert RETURNING stall(1)", answer => qr/^ended 57P01/, rows => 0 });
	$cluster->crash(1, @sessions, @canceled, @terminated);
	$_->cancel for @canceled;
	kill 'TERM', map { $_->pid } @terminated;
	check('after a crash', @sessions, @canceled, @terminated);
	is($outside->safe_psql('postgres', 'SELECT count(*), count(DISTINCT n) FROM outside'), '6|6', 'no outside effect is repeated');
}

sub restore_first_node { $cluster->start(1) if !$cluster->is_up(1); return $cluster->transfer(1); }

# ---------------------------------------------------------------- shutdowns

my @idle = ('an idle session' => { before => ["SET a.b = 'c'"], after => [ "$insert; SHOW a.b" => 'c' ], rows => 1 });
for my $mode (qw(fast immediate))
{
	restore_first_node();
	my @sessions = $cluster->sessions(
		[ 2, 3 ], @idle,
		'a running statement' => { stalled => "$insert RETURNING stall(1)", answer => 't', rows => 1 },
		'an open transaction' => { @in_transaction, after => [ COMMIT => '40001' ], rows => 0 });
	$cluster->stall(1, @sessions);
	$cluster->stop(1, $mode);
	check("after a shutdown in $mode mode", @sessions);
}

# ---------------------------------------------------------------- a primary that hangs, and comes back

{
	restore_first_node();
	my @direct = $cluster->sessions([1], @idle);
	my @sessions = $cluster->sessions(
		[ 2, 3 ],
		'a commit that was chosen' => { chosen => $insert, answer => 'INSERT 0 1', rows => 1 },
		'a request that the primary has yet to read' => { held => $insert, answer => 'INSERT 0 1', rows => 1 },
		'... which is a COMMIT' => { @in_transaction, held => 'COMMIT', answer => '40001', rows => 0 },
		'... which writes a key' => { held => "SELECT paxos_increment('<#>')", answer => 1, after => [ "SELECT paxos_get('<#>')" => 1 ] },
		'an abandoned transaction' => { login => { idle_in_transaction_session_timeout => '10s' }, @in_transaction, answer => qr/^ended 25P03/, rows => 0 });
	$cluster->suspend(1, @sessions);
	send_all('held', @sessions);
	check('while the primary hangs', @sessions);
	$cluster->resume(1);
	$cluster->retire(1);
	check('when it is back', @direct, @sessions);
}

# ---------------------------------------------------------------- under load

$cluster->transfer(1);
$cluster->survives_pgbench(
	'with retries when the primary is killed',
	[ map { "$_ --max-tries=3" } '2 -Msimple', '2 -Mprepared', '3 -Mextended', '3 -Mprepared' ],
	sub { $cluster->kill(1) });

done_testing();
