# Sessions that move in rare circumstances: changed defaults, repeated crashes, and what has gone wrong in proxies and poolers (M38 to M43).

use strict;
use warnings;

use PaxosKV::Moving qw(ask check send_all);
use PaxosKV::Serving;
use PaxosKV::Wire qw(message query parse prepared statement sync);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Serving->moving(conf => "paxoskv.commit_timeout = '100s'\ncpu_tuple_cost = 1.0000004\n");
my $all = [ 1, 2, 3 ];
my $insert = 'INSERT INTO t VALUES (<#>)';
my @lives = (after => [ 'SELECT 1' => 1 ]);

$cluster->change(
	q{
	CREATE ROLE tenant LOGIN IN ROLE apps; ALTER ROLE tenant SET app.tenant = 'old'; ALTER ROLE tenant SET work_mem = '9MB';
	CREATE ROLE reader ROLE app;
	CREATE SCHEMA aside AUTHORIZATION app; CREATE TABLE aside.hidden AS SELECT 7 AS v; GRANT ALL ON aside.hidden TO app;
	CREATE FUNCTION enter(tenant text) RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN set_config(''app.tenant'', tenant, false); END';
	CREATE FUNCTION add(n int) RETURNS int LANGUAGE sql AS 'INSERT INTO t VALUES (n) RETURNING n';
	CREATE PROCEDURE put(INOUT n int) LANGUAGE plpgsql AS 'BEGIN PERFORM add(n); END'});

my @reported = (
	'a statement that needs search_path (CockroachDB 173334)' =>
	  { before => [ 'SET search_path = aside', parse('p', 'TABLE hidden') . sync() ], after => [ prepared('p') . sync() => 7 ] },
	'an unused parameter (CockroachDB 101332)' => { before => ['PREPARE p (int) AS SELECT 1'], after => [ 'EXECUTE p (5)' => 1 ] },
	'empty and utility statements (CockroachDB 84945, 108503)' => {
		before => [ 'PREPARE p AS SELECT 1', parse('a', ';') . parse('b', 'EXECUTE p') . parse('c', 'CALL put(2)') . sync() ],
		after => [ join('', map { prepared($_) } qw(a b c)) . sync() => '1, 2' ]
	},
	'a Parse after a pipelined DEALLOCATE ALL (PgBouncer 974, 1535)' => {
		before => [ parse('p', 'SELECT 1') . sync(), statement('DEALLOCATE ALL') . parse('p', 'SELECT 2') . sync() ],
		after => [ prepared('p') . sync() => 2 ]
	},
	'DEALLOCATE of a parsed statement (PgBouncer 991)' =>
	  { before => [ parse('p', 'SELECT 1') . sync() ], after => [ 'DEALLOCATE p' => 'DEALLOCATE', parse('p', 'SELECT 1') . sync() => '' ] },
	'two round trips (PgBouncer 1118)' =>
	  { before => [ parse('', 'SELECT 1') . message('D', "S\0") . sync() ], after => [ prepared('') . sync() => 1 ] },
	'settings that were rolled back (Multigres 1134, 1138)' => {
		before => [ "BEGIN; SET a.b = 'kept'; SAVEPOINT s", "SET a.b = 'undone'; SET ROLE reader", 'ROLLBACK TO s', 'COMMIT' ],
		after => [ 'SHOW a.b; SELECT current_user' => 'kept, app' ]
	},
	'RESET ALL keeps the role (Multigres 729, PgDog 1341)' =>
	  { before => [ "SET ROLE reader; SET work_mem = '9MB'", 'RESET ALL' ], after => [ 'SELECT current_user; SHOW work_mem' => 'reader, 4MB' ] },
	'a setting from a cached function' => {
		before => [ 'PREPARE p AS SELECT enter($1)', map { "EXECUTE p ('$_')" } 1 .. 8 ],
		after => [ 'SHOW app.tenant' => 8 ]
	});

# ---------------------------------------------------------------- requests without a Sync

{
	$cluster->change(q{
		CREATE DOMAIN logged AS int CHECK (add(VALUE) > 0);
		CREATE DOMAIN recoding AS int CHECK (set_config('client_encoding', getdatabaseencoding(), false) <> '')});
	my $flush = message('H', '');
	my @sessions = $cluster->sessions(
		[ 1, 2 ],
		'no timeout is reported for a write that commits' => {
			before => ["SET statement_timeout = '200ms'"],
			held => parse('p', 'RESET statement_timeout') . $flush,
			after => [ prepared('p') . statement($insert) . sync() => 'RESET, INSERT 0 1' ],
			rows => 1
		},
		'what a Parse has written is not committed' =>
		  { held => parse('p', "SELECT '{<#>}'::logged[]") . $flush, after => [ statement('SELECT 1 / 0') . sync() => '22012' ], rows => 0 },
		'a listener that has sent Close' => { before => ['LISTEN a'], held => message('C', "Sp\0"), @lives },
		'a Parse that changes the encoding' => {
			before => [ 'SET client_encoding = LATIN1', "SELECT 1 -- ${\('z' x 1000)}" ],
			held => parse('p', "SELECT cardinality('{1}'::recoding[]) -- ${\('z' x 200)}") . $flush,
			after => [ prepared('p') . sync() => 1 ]
		});
	send_all('held', @sessions);
	$cluster->query(1, $_) for 'NOTIFY b', 'SELECT pg_sleep(1)';
	check('after a pause', @sessions);
}

# ---------------------------------------------------------------- under one primary

{
	$cluster->change(q{
		CREATE FUNCTION memory() RETURNS numeric LANGUAGE sql SECURITY DEFINER
			AS $$SELECT sum(used_bytes) FROM pg_backend_memory_contexts WHERE name IN ('TopMemoryContext', 'TopTransactionContext', 'SPI Proc')$$;
		CREATE PROCEDURE commits(INOUT growth numeric = 0) LANGUAGE plpgsql AS $$BEGIN
			FOR i IN -10 .. 200 LOOP
				COMMIT;
				IF i IN (0, 200) THEN growth = memory() - growth; END IF;
			END LOOP;
		END$$});
	my @sessions = $cluster->sessions(
		[ 1, 2 ],
		'a listener that notifies itself' => { before => ['LISTEN own'], step => 'NOTIFY own' },
		'named statements in one transaction' => { before => ['BEGIN'], step => parse('p', 'SELECT 1') . message('C', "Sp\0") . sync() },
		'writes with a setting' => { step => statement("SELECT enter(random()::text), add(0)") . sync() });
	my $little = qr/^(-\d+|\d{1,3})$/;
	for my $wire (@sessions)
	{
		my @used = map { ask($wire, $wire->{step}) for 1 .. $_; ask($wire, 'SELECT memory()') } 10, 10, 200;
		like($used[2] - $used[1], $little, "memory does not grow: $wire->{name}");
	}
	check('memory does not grow',
		$cluster->sessions([ 1, 2 ], 'commits in a procedure' => { before => ["SET work_mem = '9MB'"], after => [ 'CALL commits()' => $little ] }));
}

{
	$cluster->change('GRANT SET ON PARAMETER temp_file_limit TO app');
	my @sessions = $cluster->sessions(
		[ 1, 2 ],
		'statements in another encoding need no temporary file' => {
			before => ["SET client_encoding = LATIN1; SET work_mem = '64kB'; SET temp_file_limit = 0"],
			after => [ parse('p', "SELECT 1 -- ${\('z' x 90_000)}") . sync() => '', 'EXECUTE p; SHOW work_mem' => '1, 64kB' ]
		});
	check('at an idle point', @sessions);
}

# ---------------------------------------------------------------- defaults that change while a session is away from its node

# Only the plan shows all digits of cpu_tuple_cost.
my $show = q{SELECT (current_user, current_setting('app.tenant', true) IS NULL, string_agg(concat_ws(' ', name, setting, reset_val), ';'))
	FROM pg_settings WHERE name !~ '^(application_name|tcp_)';
	EXPLAIN SELECT FROM generate_series(1, 1000000) LIMIT 1};
# A session stays with the role that it has, not with its name.
my $replace_reader = 'DROP ROLE IF EXISTS former_reader; ALTER ROLE reader RENAME TO former_reader; CREATE ROLE reader ROLE app, tenant';

# The server's values of the first settings are built in, come from its configuration file, or are set during the login.
$cluster->transfer(1);
for my $case (
	{ name => 'removed defaults', defaults => [ "work_mem = '9MB'", 'role = apps', "paxoskv.commit_timeout = '30s'", 'client_encoding = LATIN1' ] },
	{ name => 'a real number', defaults => ['cpu_tuple_cost = 2'] },
	{ name => 'a partial value', defaults => ['DateStyle = SQL, DMY'], change => 'ALTER ROLE tenant SET DateStyle = ISO' },
	{ name => 'a replaced default role', defaults => ['role = reader'], change => $replace_reader },
	{ name => 'a replaced role among the options', options => '-c role=reader', change => $replace_reader },
	{ name => 'a default role that is granted later', defaults => ['role = former_reader'], change => 'GRANT former_reader TO tenant' },
	{ name => 'a default that becomes valid', defaults => ["default_text_search_config = 'public.late'"],
		change => 'CREATE TEXT SEARCH CONFIGURATION public.late (COPY = simple)' },
	{ name => 'an invalid default', defaults => ['default_tablespace = missing'], change => "ALTER ROLE tenant SET lock_timeout = '9min'" },
	{ name => 'a removed custom setting', defaults => ['app.tenant = 1'] },
	{ name => 'a reload', defaults => ["lock_timeout = '9min'"], conf => "lock_timeout = '5min'" })
{
	my $name = $case->{name};
	$cluster->change(join ';', 'GRANT reader TO tenant; ALTER ROLE tenant RESET ALL', map { "ALTER ROLE tenant SET $_" } @{ $case->{defaults} // [] });
	my @login = (3, user => 'tenant', options => $case->{options} // '');
	my ($pooled, $customized) = map { $cluster->wire(@login, application_name => $_) } $name, 'customized';
	ask($customized, "SET work_mem = '7MB'");
	my ($settings, $work_mem) = map { ask($pooled, $_) } $show, 'SHOW work_mem';
	my $is_renamed = ($case->{change} // '') eq $replace_reader;
	$settings =~ s/^\(reader,/(former_reader,/ if $is_renamed;
	$cluster->transfer(2);
	$cluster->configure(1, $case->{conf}) if $case->{conf};
	$cluster->query(2, $case->{change} // 'ALTER ROLE tenant RESET ALL');
	$cluster->transfer(1);
	ok(!$pooled->ask(query('SELECT 1'))->{notices}, "$name: the move causes no warning");
	is(ask($pooled, $show), $settings, '... and the session keeps its settings');
	is(ask($customized, 'SHOW work_mem; RESET work_mem; SHOW work_mem'), "7MB, $work_mem", '... and what RESET restores');
	is($cluster->query(1, "SELECT count(*) FROM pg_stat_activity WHERE application_name = '$name'"), 1, '... and takes one connection slot');
	$cluster->change('REVOKE former_reader FROM tenant') if $is_renamed;
}

# ---------------------------------------------------------------- sessions that have changed their identity

{
	$cluster->change('CREATE ROLE boss SUPERUSER LOGIN IN ROLE apps; ALTER ROLE boss SET role = reader; CREATE ROLE deputy LOGIN IN ROLE boss');
	my $identity = "SELECT (session_user, current_user, current_setting('temp_file_limit'))";
	my @sessions;
	for my $case (
		[ boss => 'SET SESSION AUTHORIZATION tenant' ],
		[ boss => 'SET SESSION AUTHORIZATION tenant; RESET ROLE' ],
		[ boss => 'SET ROLE NONE; SET temp_file_limit = 999; RESET ROLE' ],
		[ deputy => 'SET ROLE boss; SET temp_file_limit = 999' ])
	{
		my ($user, $sql) = @$case;
		for my $id (@$all)
		{
			my $wire = $cluster->wire($id, user => $user);
			push @sessions, { wire => $wire, before => ask($wire, "$sql; $identity"), name => "$user via node $id: $sql" };
		}
	}
	$cluster->transfer(2);
	is(ask($_->{wire}, $identity), $_->{before}, $_->{name}) for grep { $cluster->survivors($_->{wire}) } @sessions;
}

# ---------------------------------------------------------------- switchovers

{
	my @sessions = $cluster->sessions($all, @reported);
	$cluster->transfer($_) for 1, 2, 1;
	check('after switchovers in a row', @sessions);
}

{
	my @sessions = $cluster->sessions($all,
		'Describe of an unnamed statement that was not kept' =>
		  { before => [ statement('SELECT 1') . sync() ], after => [ message('D', "S\0") . sync() => '26000' ] });
	$cluster->transfer($_) for 2, 1;
	check('back on the first primary', @sessions);
}

{
	my @sessions = $cluster->sessions([ 1, 2 ], 'a temporary table' => { login => { 'paxoskv.commit_timeout' => '10s' }, before => [ 'CREATE TEMP TABLE scratch (n int)', 'SELECT pg_sleep(1.1)' ] });
	$cluster->stop(1);
	$cluster->start(1);
	$cluster->settle;
	is($cluster->query(1, "SELECT count(*) FROM pg_class WHERE relname = 'scratch'"), 0, 'a shutdown drops temporary tables');
	$cluster->transfer(1);
}

# ---------------------------------------------------------------- two crashes

{
	my @sessions = $cluster->sessions(
		[ 2, 3 ], @reported,
		'a function that writes' => { chosen => 'SELECT WHERE add(<#>) < 0', answer => 'SELECT 0', rows => 1 },
		'CALL' => { chosen => 'CALL put(<#>)', answer => '<#>', @lives, rows => 1 },
		'MERGE' => { chosen => 'MERGE INTO t USING (SELECT) s ON false WHEN NOT MATCHED THEN INSERT VALUES (<#>)', answer => 'MERGE 1', rows => 1 },
		'an empty transaction' => { before => ['BEGIN'], after => [ $insert => '40001', ROLLBACK => 'ROLLBACK' ], rows => 0 },
		'a setting of a chained commit' => { before => [ "BEGIN; SELECT enter('a')", 'COMMIT AND CHAIN' ], answer => qr/^ended .*state may have changed/ },
		'a chain does not lose its isolation level' => {
			before => ['BEGIN ISOLATION LEVEL SERIALIZABLE'],
			after => [ 'ROLLBACK AND CHAIN; SHOW transaction_isolation' => qr/^ended 57P01: .*isolation level/ ]
		});
	my @twice = $cluster->sessions(
		[ 2, 3 ],
		'a request is resent only once' => { stalled => "$insert RETURNING stall(1), stall(2), stall(3)", answer => qr/^ended .*Two primaries/, rows => 0 },
		'a transaction stays lost' => { before => [ "SET a.b = 'c'", "BEGIN; $insert" ], after => [ COMMIT => '40001', 'SHOW a.b' => 'c' ], rows => 0 });
	$cluster->crash(1, @sessions, @twice);
	check('after a crash', @sessions);
	my $primary = ask($sessions[0], 'SHOW paxoskv.node_id');
	$cluster->start(1);
	$cluster->settle;
	$cluster->wait_for_sessions($primary, "wait_event = 'PgSleep'", 2);
	$cluster->pause($primary);
	$cluster->kill($primary);
	check('after two crashes', grep { $_->{id} != $primary } @twice, @sessions[ 0 .. @reported - 1 ]);
}

done_testing();
