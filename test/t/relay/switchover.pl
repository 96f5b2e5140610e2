# Sessions survive a switchover and a crash of the primary (M38 to M43).  moving_state.pl and moving_failover.pl have the rarer cases.

use strict;
use warnings;

use PaxosKV::Moving qw(ask check);
use PaxosKV::Serving;
use PaxosKV::Wire qw(parse prepared sync);
use Test::More;

my $cluster = PaxosKV::Serving->moving;
$cluster->change('CREATE ROLE reader ROLE app; CREATE TABLE shape AS SELECT 1 AS v; GRANT SELECT ON shape TO PUBLIC');

# ---------------------------------------------------------------- a switchover

# Node 1 restarts or becomes a relay, node 2 takes its sessions over, and node 3 goes on relaying.
my @moving = $cluster->sessions(
	[ 1, 2, 3 ],
	'settings, role and statements' => {
		before => [
			"SET timezone = 'Asia/Tokyo'",
			q{DO $$BEGIN PERFORM set_config('shop.tenant', 'o''neil', false); END$$},
			"BEGIN; SET work_mem = '9MB'; ROLLBACK",
			'INSERT INTO t VALUES (<#>); PREPARE by_sql (int) AS SELECT $1 + 1',
			parse('by_parse', 'SELECT 7') . parse('gone', 'SELECT 8') . parse('outdated', 'SELECT v FROM shape') . sync(),
			'DEALLOCATE gone',
			'SET ROLE reader'
		],
		after => [
			'SELECT current_user; SHOW timezone; SHOW shop.tenant; SHOW work_mem' => "reader, Asia/Tokyo, o'neil, 4MB",
			'EXECUTE by_sql (1)' => 2,
			prepared('by_parse') . sync() => 7,
			prepared('gone') . sync() => '26000',
			prepared('outdated') . sync() => '0A000',
			'RESET ROLE; SELECT current_user; SET ROLE reader' => 'app'
		],
		rows => 1
	});

my %pins = (
	'SELECT pg_advisory_lock(<#>)' => 'The session holds an advisory lock, or a lease or lock of paxoskv.',
	'CREATE TEMP TABLE t ()' => 'The session has temporary objects.',
	'DECLARE c CURSOR WITH HOLD FOR SELECT 5' => 'The session has a cursor WITH HOLD.',
	'LISTEN jobs' => 'The session has executed LISTEN.');
my @pinned = $cluster->sessions([ 1, 2, 3 ], map { $_ => { before => [$_], answer => qr/^ended 57P01: .*: \Q$pins{$_}\E$/ } } sort keys %pins);
is( $cluster->query(1, "SELECT reason, count(*) FROM paxoskv.pinned_sessions WHERE usename = 'app' GROUP BY 1 ORDER BY 1"),
	join("\n", map { "$_|3" } sort values %pins),
	'paxoskv.pinned_sessions lists the sessions that cannot move');
like($cluster->try(2, 'TABLE paxoskv.pinned_sessions')->{err}, qr/only the primary knows/, '... warns on a secondary');
is(ask($moving[0], 'TABLE paxoskv.pinned_sessions'), '42501', '... and is not public');

$cluster->query(1, 'ALTER TABLE shape ALTER v TYPE real');
$cluster->transfer(2);
check('after a switchover', @moving, @pinned);
is(ask($_, 'SHOW paxoskv.node_id'), 2, "the session through node $_->{id} runs on the new primary") for $cluster->survivors(@moving);

# ---------------------------------------------------------------- a crash

my $insert = 'INSERT INTO t VALUES (<#>)';
my @in_doubt = $cluster->sessions(
	[ 1, 3 ],
	'a COMMIT that was chosen' => { before => ["BEGIN; $insert"], chosen => 'COMMIT', answer => 'COMMIT', rows => 1 },
	'an autocommit that was chosen' => { chosen => "$insert RETURNING n", answer => '<#>', after => [ 'SELECT 1' => 1 ], rows => 1 },
	'an autocommit that was running' => { stalled => 'INSERT INTO t SELECT <#> WHERE stall(2)', answer => 'INSERT 0 1', rows => 1 },
	'an open transaction' => { before => ["BEGIN; $insert"], after => [ COMMIT => '40001', 'SELECT 1' => 1 ], rows => 0 },
	'a statement that has written a key' =>
	  { stalled => "SELECT paxos_increment('calls'), stall(2)", answer => qr/^ended 08006: .* effect outside .* unknown/ });
$cluster->crash(2, @in_doubt);
check('after a crash', @in_doubt, @moving[ 0, 2 ]);
is(ask($cluster->wire(1), "SELECT paxos_get('calls')"), 2, 'the key was written once by each session');

done_testing();
