# What sessions keep in a switchover, and what happens to the requests that meet one (M38 to M40).
#
# PAXOSKV_COPY_MB is the size of the COPY during which a relay's memory must stay flat.

use strict;
use warnings;

use IO::Select;
use List::Util qw(uniq);
use PaxosKV::Moving qw(ask check outcome send_all);
use PaxosKV::Serving;
use PaxosKV::Wire qw(message query parse prepared statement sync);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Serving->moving(tls => 1, conf => "paxoskv.commit_timeout = '100s'\n");
my $all = [ 1, 2, 3 ];
my $insert = 'INSERT INTO t VALUES (<#>)';
my @lives = (after => [ 'SELECT 1' => 1 ]);
my $not_in_latin1 = "\xc5\xbcubr";

$cluster->change(
	join('', map { qq{CREATE ROLE "$_" LOGIN IN ROLE apps;} } qw(boss demoted limited renamed replaced operator), $not_in_latin1) . q{
	ALTER ROLE boss SUPERUSER; ALTER ROLE demoted SUPERUSER; ALTER ROLE limited CONNECTION LIMIT 3; GRANT paxoskv_admin TO operator;
	CREATE ROLE reader ROLE app; CREATE ROLE revoked ROLE app;
	CREATE TYPE mood AS ENUM ('calm'); CREATE SEQUENCE ids CACHE 10;
	CREATE TABLE shape AS SELECT 1 AS v; CREATE TABLE secret AS SELECT 1 AS v; CREATE TABLE counted (); CREATE TABLE closed (n int);
	CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END';
	CREATE TRIGGER refuse BEFORE INSERT ON closed EXECUTE FUNCTION refuse();
	CREATE TABLE wide (line text);
	GRANT ALL ON ids, shape, secret, counted, closed, wide TO app});
my $primary = $cluster->change(q{CREATE DATABASE bytes ENCODING SQL_ASCII LOCALE 'C' TEMPLATE template0});

# Looking for a statement's name among all those of the session would take a second transaction.
for my $login ([ database => 'bytes', client_encoding => 'UTF8' ], [ client_encoding => 'SQL_ASCII' ])
{
	my $wire = $cluster->wire($primary, @$login);
	my $count = q{SELECT split_part(virtualxid, '/', 2) FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'virtualxid'};
	my $before = ask($wire, $count);
	ask($wire, parse("s$_", 'SELECT 1') . sync()) for 1 .. 100;
	cmp_ok(ask($wire, $count) - $before, '<', 150, "a Parse does not read the other statements with @$login");
}

# ---------------------------------------------------------------- state, there and back

{
	my @sessions = $cluster->sessions(
		$all,
		'settings of each type' => {
			before => [
				"SET random_page_cost = 1.25; SET enable_seqscan = off; SET lock_timeout = '90s'; SET search_path = \"a b\", public",
				"SET TIME ZONE -8; SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY",
				"BEGIN; SET a.b = 'session'; SET LOCAL a.b = 'local'; COMMIT"
			],
			after => [
				'SHOW random_page_cost; SHOW enable_seqscan; SHOW lock_timeout; SHOW search_path' => '1.25, off, 90s, "a b", public',
				'SELECT extract(timezone_hour FROM now()); SHOW transaction_isolation; SHOW a.b' => '-8, serializable, session',
				$insert => '25006'
			]
		},
		'RESET returns to the startup options' => {
			login => { work_mem => '5MB' },
			before => ["SET work_mem = '6MB'"],
			after => [ "SHOW work_mem; RESET work_mem; SHOW work_mem; SET work_mem = '6MB'" => '6MB, 5MB' ]
		},
		'LATIN1' => {
			before => [ 'SET client_encoding = LATIN1', "SET a.b = '\xe9'", parse("\xe4", "SELECT '\xfc' || ascii('\xfc')") . sync() ],
			after => [ 'SHOW a.b' => "\xe9", prepared("\xe4") . sync() => "\xfc252" ]
		},
		'a database that converts nothing' => {
			login => { database => 'bytes', client_encoding => 'UTF8' },
			before => [ parse($not_in_latin1, "SELECT '$not_in_latin1'") . sync() ],
			after => [ prepared($not_in_latin1) . sync() => $not_in_latin1 ]
		},
		'a parameter that the client encoding lacks' => { login => { user => $not_in_latin1 }, before => ['SET client_encoding = LATIN1'], @lives },
		'the unnamed statement' => {
			login => { client_encoding => 'LATIN1' },
			before => [ parse('', "SELECT ascii('\xfc')") . sync() ],
			after => [ prepared('') . sync() => 252 ]
		},
		'an outdated unnamed statement' =>
		  { before => [ parse('', 'SELECT v FROM shape') . sync() ], after => [ prepared('') . sync() => qr/^(?:08P01|26000|0A000)$/ ] },
		'unusual statements' => {
			before => [
				parse('empty', '') . parse('show', 'SHOW work_mem') . parse('x' x 80, "SELECT '{calm}'::mood[]") . sync(),
				parse('closed', 'SELECT 1') . message('C', "Sclosed\0") . sync(),
				'BEGIN; PREPARE survivor AS SELECT 3; ROLLBACK'
			],
			after => [
				join('', map { prepared($_) } 'empty', 'show', 'x' x 80, 'survivor') . sync() => '4MB, {calm}, 3',
				prepared('closed') . sync() => '26000'
			]
		},
		'SET SESSION AUTHORIZATION' => {
			login => { user => 'boss' },
			before => ['SET log_temp_files = 7; SET SESSION AUTHORIZATION app; SET ROLE reader'],
			after => [
				'SELECT session_user; SELECT current_user; SHOW is_superuser; SHOW log_temp_files' => 'app, reader, off, 7kB',
				'BEGIN; RESET SESSION AUTHORIZATION; SELECT current_user; ROLLBACK; SET ROLE reader' => 'boss'
			]
		},
		'no gain of privilege' => {
			before => ['PREPARE peek AS TABLE secret; EXECUTE peek'],
			after => [
				(map { $_ => '42501' } 'EXECUTE peek', 'SET ROLE boss', 'SET SESSION AUTHORIZATION boss', 'SET log_temp_files = 7'),
				'RESET SESSION AUTHORIZATION; SELECT current_user' => 'app'
			]
		},
		'CONNECTION LIMIT' => { login => { user => 'limited' }, @lives },
		'released pins' => {
			before => [
				'LISTEN a; CREATE TEMP TABLE x (); DECLARE c CURSOR WITH HOLD FOR SELECT pg_advisory_lock(<#>)',
				'UNLISTEN a; DROP TABLE x; CLOSE c; SELECT pg_advisory_unlock_all()'
			],
			@lives
		},
		'lastval() fails' => { before => ["SELECT nextval('ids')"], after => [ 'SELECT lastval()' => '55000' ] },
		'a Flush after the Sync' => { before => [ statement('SELECT 1') . sync() . message('H', '') ], @lives });
	my $not_restored = [ 'SELECT 1' => qr/^ended 57P01: .*could not restore the session.*permission denied/ ];
	my @ending = $cluster->sessions(
		$all,
		'a revoked role' => { before => ['SET ROLE revoked'], after => $not_restored },
		'a former superuser' => { login => { user => 'demoted' }, before => ['SET log_temp_files = 7'], after => $not_restored },
		'a role whose name now belongs to a superuser' =>
		  { login => { user => 'renamed' }, after => [ 'SELECT current_user' => qr/^former$|^ended .*dropped or renamed/ ] },
		'LOAD' => { login => { user => 'boss' }, before => ["LOAD 'plpgsql'"], answer => qr/^ended 57P01: .*LOAD/ },
		'a row type' => { before => [ parse('rows', 'SELECT t FROM t') . sync() ], @lives },
		'paxos_lock()' => { before => ["SELECT paxos_lock('<#>')"], answer => qr/^ended 57P01: .*lock of paxoskv/ },
		'paxos_lock() with a TTL' => { before => ["SELECT paxos_lock('<#>', '1h')"], answer => qr/^ended 57P01: .*lock of paxoskv/ });
	my @discarding = $cluster->sessions(
		$all,
		'DISCARD ALL on the other primary' => {
			before => ["SET ROLE reader; SET application_name = 'a'; PREPARE p AS SELECT 1"],
			after => [ 'SELECT current_user; SHOW application_name' => 'app, ', 'EXECUTE p' => '26000' ]
		});

	$cluster->configure(2, "intervalstyle = 'iso_8601'");
	$cluster->change(q{
		ALTER TABLE shape ALTER v TYPE real; REVOKE ALL ON secret FROM app; REVOKE revoked FROM app; ALTER ROLE demoted NOSUPERUSER;
		ALTER ROLE renamed RENAME TO former; CREATE ROLE renamed LOGIN SUPERUSER IN ROLE apps});
	my $parameters = sub { join ' ', uniq map { $_->parameter('IntervalStyle') . '/' . $_->parameter('application_name') } $cluster->survivors(@discarding) };
	$cluster->transfer(2);
	check('there', @sessions, @ending);
	my $replacement = $cluster->wire(3, user => 'limited');
	is($cluster->wire(3, user => 'limited')->login->{state}, '53300', 'moved sessions count against CONNECTION LIMIT');
	ask($_, 'SELECT 1') for $cluster->survivors(@discarding);
	is($parameters->(), 'postgres/a', 'clients are told the parameters that have moved');
	ask($_, 'DISCARD ALL') for $cluster->survivors(@discarding);
	undef $replacement;
	$cluster->transfer(1);
	check('and back', @sessions, @discarding);
	is($parameters->(), 'postgres/', '... and those that have been reset');
	is($discarding[2]->ask(query(q{DO 'BEGIN RAISE WARNING admin_shutdown; END'}))->{notices}, 1, 'a warning is not taken for a crash');
}

# The second statement is too soon after the first for its statistics to be flushed at once.
my @counting = $cluster->sessions($all, 'statistics' => { before => [ ('TABLE counted') x 2 ] });
$cluster->comes_to_show(1, "SELECT seq_scan >= 6 FROM pg_stat_user_tables WHERE relname = 'counted'", 't', 'idle sessions flush their statistics');

# ---------------------------------------------------------------- requests during a drain

sub of_size { my ($bytes) = @_; return { held => "$insert RETURNING length('" . 'x' x $bytes . "')", answer => $bytes, rows => 1 }; }

# As libpq does, this sends a Sync both before and after the data in the extended protocol.
sub fail_copy
{
	my ($wire) = @_;
	my $sync = $wire->{copy} =~ /^P/ ? sync() : '';
	$wire->send($wire->{copy}, $sync);
	$wire->await('G');
	$wire->send(message('d', "not a number\n"));
	$wire->await('E');
	$wire->send(message('d', "1\n"), message('c', ''), $sync);
	$wire->await for 1 .. $wire->{readies} // 1;
	return;
}

my @cancel = ('a canceled request' => { held => "$insert RETURNING stall(2)", answer => '57014', @lives, rows => 0 });
{
	my @sessions = $cluster->sessions(
		$all,
		(map { ("a request of $_ bytes" => of_size($_)) } 10, 9000, 5_000_000, 40_000_000),
		'a pipeline' => {
			held => join('', map { statement("$insert RETURNING 6 / $_") . sync() } (1, 0, 2) x 10),
			answer => [ (6, '22012', 3) x 10 ],
			rows => 20
		},
		'half a message' => { held => substr(query('SELECT 1'), 0, 3), after => [ substr(query('SELECT 1'), 3) => 1 ] },
		'a COPY' => { held => query('COPY t FROM STDIN') . message('d', "<#>\n") . message('c', ''), answer => 'COPY 1', rows => 1 },
		'a failed COPY' => { copy => query('COPY t FROM STDIN'), @lives },
		'a failed COPY in the extended protocol' => { copy => statement('COPY t FROM STDIN'), @lives },
		'a COPY that fails before it reads' => { copy => statement('COPY closed FROM STDIN'), readies => 2, @lives });
	my @canceled = $cluster->sessions($all, @cancel);
	my @open = $cluster->sessions(
		$all,
		'an open transaction, and lastval() after it' => {
			held => query("$insert RETURNING nextval('ids') > 0; COMMIT") . query('SELECT lastval() > 0'),
			answer => [ 't', 't' ]
		});
	my @ended = $cluster->sessions(
		$all,
		'pg_terminate_backend()' => { login => { application_name => 'victim' }, answer => qr/^ended 57P01: .*administrator command/ },
		'idle_session_timeout' => { before => ['SET idle_session_timeout = 1'], answer => qr/^ended 57P05/ },
		'idle_in_transaction_session_timeout' => { before => ['BEGIN; SET idle_in_transaction_session_timeout = 1'], answer => qr/^ended 25P03/ });
	fail_copy($_) for grep { $_->{copy} } @sessions;

	my ($blocker, $caller) = $cluster->begin_drain(1, 2, sub { ask($_, 'BEGIN') for @open });
	send_all('held', @canceled, @open);
	check('during a drain', @open);
	$cluster->wait_for_sessions(1, "state = 'idle' AND wait_event_type = 'Extension'", 1 + @canceled);
	$_->cancel for @canceled;
	$cluster->query(1, "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'victim'");
	send_all('held', @sessions);
	is(ask($blocker, 'COMMIT') . ' ' . outcome($caller), 'COMMIT t', 'the transfer waits for the last transaction');
	check('during a drain', @ended);
	$cluster->retire(1);
	check('after a drain', @sessions, @canceled);
	@open = $cluster->survivors(@open);

	$_->send(query('SELECT stall(2)')) for @open;
	$cluster->wait_for_sessions(2, "wait_event = 'PgSleep'", scalar @open);
	$_->cancel for @open;
	is(join(' ', map { outcome($_) } @open), join(' ', ('57014') x @open), 'the cancel key works after a move');
	ask($_, 'SET idle_session_timeout = 1') for @open;
	like(outcome($_), qr/^ended 57P05/, "... and so does idle_session_timeout, through node $_->{id}") for @open;
}

{
	my @sessions = $cluster->sessions(
		[ 2, 3 ], @cancel,
		'a held request' => { held => "$insert; SHOW paxoskv.node_id", answer => 2, rows => 1 },
		'a pinned session' => { before => ['LISTEN a'], @lives });
	my ($blocker, $caller) = $cluster->begin_drain(2, 1);
	$cluster->wait_for_sessions(2, "state = 'idle' AND wait_event_type = 'Extension'", 1 + send_all('held', @sessions));
	$_->cancel for @sessions[ 0, 1 ];
	$caller->cancel;
	isnt(outcome($caller), 't', 'a transfer is withdrawn');
	check('after that', @sessions);
}

# ---------------------------------------------------------------- statements that wait

{
	my $revision = $cluster->put(2, 'start', '');
	my @watch = (held => "SELECT 1 FROM paxos_watch($revision, 'watched', '10 min')", answer => qr/^1(?:, 1)*$/, @lives);
	my @watchers = $cluster->sessions($all, 'paxos_watch() returns' => {@watch}, '... after a write' => { before => ["SELECT paxos_put('k', '')"], @watch });
	my $lock = 'SELECT 1 FROM pg_advisory_xact_lock(1)';
	my @waiters = (
		$cluster->sessions([ 1, 3 ], 'a waiter for an advisory lock' => { held => $lock, answer => 1 }),
		$cluster->sessions($all, 'a waiter in paxos_lock()' => { held => "SELECT paxos_lock('taken')", answer => qr/^ended (?:57P01|40003)/ }),
		$cluster->sessions([2], 'a waiter for an advisory lock' => { held => $lock, answer => qr/^ended 57P01: .*not idle/ }));
	my $holder = PaxosKV::Wire->new($cluster->node(2));
	my $operator = $cluster->wire(3, user => 'operator');
	ask($holder, "SELECT pg_advisory_lock(1), paxos_lock('taken')");
	$cluster->wait_for_sessions(2, "state = 'active' AND wait_event_type IN ('Extension', 'Lock')", scalar send_all('held', @watchers, @waiters));

	# The caller is relayed, and then taken over.
	my $former = 2;
	for my $id (1, 3)
	{
		is(ask($operator, "SELECT paxos_transfer_primary($id) > 0") . ask($operator, 'SHOW paxoskv.node_id'),
			"t$id", "the caller of a transfer moves to node $id");
		$cluster->retire($former);
		$former = $id;
		check('in a switchover', splice(@waiters), @watchers);
	}
	$cluster->transfer(1);
}

# ---------------------------------------------------------------- logins that have changed

{
	my $wire = $cluster->wire(3, user => 'replaced');
	my $release = $cluster->hold_replay(3);
	eval {
		$cluster->query(1, 'DROP ROLE replaced; CREATE ROLE replaced LOGIN SUPERUSER IN ROLE apps');
		$cluster->PaxosKV::Moving::transfer(2);
		$wire->send(query('SHOW is_superuser'));
		IO::Select->new($wire->{socket})->can_read(2);
		1;
	} or fail($@);
	$release->();
	like(outcome($wire), qr/^ended .*dropped or renamed/, 'a lagging relay does not give a session the namesake of its role');
}

$cluster->survives_pgbench(
	'in switchovers after a change of password',
	[ '3 -Mextended', '3 -Msimple', '3 -Mprepared' ],
	sub { $cluster->query(2, "ALTER ROLE app PASSWORD 'pear'") },
	map { my $id = $_; sub { $cluster->transfer($id) } } 1, 2, 1);

# ---------------------------------------------------------------- a relay's memory

{
	my $rows = 16 * ($ENV{PAXOSKV_COPY_MB} // 100);
	my $wire = $cluster->wire(2);
	my $peak_kb = sub { (slurp_file("/proc/${\$wire->pid}/status") =~ /^VmHWM:\s*(\d+)/m)[0] };
	my $before = $peak_kb->();
	my $line = message('d', 'x' x 65535 . "\n");
	$wire->send(query('COPY wide FROM STDIN WHERE false'));
	$wire->await('G');
	$wire->send($line) for 1 .. $rows;
	is(ask($wire, message('c', '')), 'COPY 0', 'a large COPY FROM');
	is(ask($wire, "COPY (SELECT repeat('x', 65535) FROM generate_series(1, $rows)) TO STDOUT"), "COPY $rows", 'a large COPY TO');
	cmp_ok($peak_kb->() - $before, '<', 8192, "the relay's memory stays flat");
}

done_testing();
