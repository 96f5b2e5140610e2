# In physical mode, a relayed session behaves like a direct one, or else it fails (M38, M39, M41, U21, U24).

use strict;
use warnings;

use PaxosKV::Moving qw(ask check);
use PaxosKV::Physical;
use PaxosKV::Wire qw(message parse prepared query statement sync);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

# The primary must not resign while its WAL is held back.
my $cluster = PaxosKV::Physical->new(conf => "paxoskv.primary_timeout = '120s'\npaxoskv.relay_roles = 'app, boss, tenant, other_tenant'\n");
$cluster->change(q{
	CREATE ROLE boss LOGIN SUPERUSER; CREATE ROLE tenant LOGIN; CREATE ROLE other_tenant LOGIN; CREATE ROLE reader ROLE app, other_tenant;
	ALTER ROLE other_tenant SET role = reader;
	CREATE PROCEDURE put(INOUT n int) LANGUAGE plpgsql AS 'BEGIN INSERT INTO t VALUES (n); COMMIT; END';
	CREATE DATABASE shop; CREATE DATABASE shop_new});
my $insert = 'INSERT INTO t VALUES (1)';
my $flush = message('H', '');

subtest 'replies while a commit waits for the standbys' => sub {
	my $describe = parse('p', $insert) . message('D', "Sp\0") . $flush;
	my $rows = sub { "INSERT INTO t SELECT generate_series(1, $_[0]) RETURNING repeat('x', $_[1])" };
	my %requests = (
		'Describe and Flush first' => [ $describe, prepared('p') . sync() ],
		'... and a simple query' => [ $describe, query("$insert RETURNING n") ],
		'... and COMMIT' => [ $describe, statement('BEGIN') . prepared('p') . statement('COMMIT') . sync() ],
		'... and a procedure' => [ $describe, statement('CALL put(1)') . sync() ],
		'a pipeline' => [ '', statement($insert) x 1000 . sync() ],
		'a setting that fills the buffer' => [ $describe, prepared('p') . statement("SELECT FROM set_config('a.b', repeat('x', 9000), true), pg_backend_pid()") . sync() ],
		map { ("@$_[0] rows of @$_[1] bytes" => [ '', statement($rows->(@$_)) . sync() ], "... in a simple query (@$_)" => [ '', query($rows->(@$_)) ]) }
		  [ 100, 100 ], [ 1, 10_000 ], [ 1, 100_000 ]);
	my %pairs = map { $_ => [ $cluster->wire(1), $cluster->wire(3) ] } keys %requests;
	$cluster->hold_wal(1);
	for my $name (keys %requests)
	{
		my ($first, $second) = @{ $requests{$name} };
		$_->send($first), $first && $_->await('n'), $_->send($second) for @{ $pairs{$name} };
	}
	$cluster->wait_for_commits(1, 2 * keys %requests);
	# This is only the time that an early reply gets to arrive.
	my $deadline = time + 1;
	for my $name (sort keys %pairs)
	{
		$_->await(undef, $deadline) for @{ $pairs{$name} };
		my ($direct, $relayed) = map { $_->{partial}{types} } @{ $pairs{$name} };
		is($relayed, substr($direct, 0, length $relayed), "$name: no message arrives early");
	}
	$cluster->resume(1);
	is($pairs{$_}[1]->await->{types}, $pairs{$_}[0]->await->{types}, "$_: all arrive afterwards") for sort keys %pairs;
};

subtest 'replies that PostgreSQL flushes' => sub {
	my ($holder, $wire) = map { $cluster->wire($_) } 1, 3;
	my $wait = 'SELECT pg_advisory_xact_lock(1)';
	ask($holder, 'SELECT pg_advisory_lock(1)');
	for my $case (
		[ 'a Flush', statement($insert) . $flush . statement($wait) . sync(), 'C' ],
		[ 'a notice', query("DO 'BEGIN RAISE NOTICE ''hello''; END'; $wait"), 'N' ],
		[ 'a full buffer', query("SELECT repeat('x', 1000) FROM generate_series(1, 20); $wait"), 'D' ])
	{
		my ($name, $request, $type) = @$case;
		$wire->send($request);
		ok($wire->await($type, time + $cluster->patience), "$name is not held back");
		$cluster->wait_for_sessions(1, "wait_event = 'advisory'", 1);
		$wire->cancel;
		$wire->await;
	}
};

subtest "one server's files and configuration" => sub {
	my $file = PostgreSQL::Test::Utils::tempdir() . '/file';
	my ($direct, $relayed, $local) = map { $cluster->wire(@$_, user => 'boss') } [1], [3], [ 3, 'paxoskv.relay' => 'off' ];
	my @backup = ("SELECT pg_backup_start('nightly', true)", 'SELECT pg_backup_stop(false)');
	my @statements = (
		'ALTER SYSTEM RESET work_mem', 'SELECT pg_reload_conf()',
		"COPY t TO '$file'", "COPY t TO PROGRAM 'cat >/dev/null'", "SELECT pg_read_file('$file')", "SELECT pg_ls_dir('.')",
		"SELECT pg_drop_replication_slot(slot_name) FROM pg_create_physical_replication_slot('s')");
	is(ask($relayed, $_), '0A000', "$_ is refused") for @statements, "COPY t FROM '$file'", "SELECT lo_import('$file')", "SELECT lo_export(1, '$file')";
	my $parallel = $cluster->wire(3, user => 'boss');
	ask($parallel, "SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')");
	is(ask($parallel, "SELECT pg_read_file('$file')"), '0A000', "so is a call that a parallel worker would make, attempt $_") for 1, 2;
	$cluster->query(1, q{CREATE FUNCTION reload() RETURNS bool PARALLEL SAFE LANGUAGE plpgsql AS 'BEGIN RETURN pg_reload_conf(); END'});
	is(ask($parallel, 'SELECT reload()'), '0A000', 'and a call that only the worker sees');
	ask($parallel, 'SET paxoskv.relay_server_access = on');
	is(ask($parallel, 'SELECT reload()'), 't', '... unless the session has allowed it');
	ask($direct, "SELECT pg_create_physical_replication_slot('kept', true)");
	is(ask($relayed, $_), '0A000', "$_ is refused") for "SELECT pg_drop_replication_slot('kept')", "SELECT pg_replication_slot_advance('kept', '1/0')";
	ask($direct, "SELECT pg_drop_replication_slot('kept')");
	ask($relayed, 'SET paxoskv.relay_server_access = on');
	is(ask($relayed, $_), '0A000', "$_ is refused even with paxoskv.relay_server_access") for @backup;
	for my $case ([ $direct, 'a direct session' ], [ $local, 'paxoskv.relay=off' ], [ $relayed, 'paxoskv.relay_server_access' ])
	{
		is(join("\n", grep { $case->[0]->ask(query($_))->{state} ne '00000' } @statements, $case->[0] == $relayed ? () : @backup), '', "all work with $case->[1]");
	}
	is(ask($cluster->wire(3, user => 'boss'), 'SELECT count(*) > 0 FROM pg_ls_waldir()'), 't', 'monitoring still sees the primary');
};

subtest 'a login through a standby that has not replayed a swap of names' => sub {
	$cluster->query(3, 'SELECT pg_wal_replay_pause()');
	$cluster->wait_for('the pause', sub { $cluster->query(3, 'SELECT pg_get_wal_replay_pause_state()') eq 'paused' });
	$cluster->query(1, 'ALTER DATABASE shop RENAME TO shop_old; ALTER DATABASE shop_new RENAME TO shop');
	$cluster->query(1, 'ALTER ROLE tenant RENAME TO former_tenant; ALTER ROLE other_tenant RENAME TO tenant');
	my @logins = ([ database => 'shop' ], [ user => 'tenant' ]);
	is($cluster->wire(3, @$_)->login->{state}, '57P03', "is sent on: @$_") for @logins;
	$cluster->query(3, 'SELECT pg_wal_replay_resume()');
	$cluster->settle;
	is($cluster->wire(3, @$_)->login->{state}, '00000', "... until it has: @$_") for @logins;
};

subtest 'a switchover' => sub {
	my @boss = (login => { user => 'boss' });
	my @sessions = $cluster->sessions(
		[ 2, 3 ],
		'a replication origin' =>
		  { @boss, before => [ map { "SELECT pg_replication_origin_$_('o<#>')" } qw(create session_setup) ], after => [ 'SELECT 1' => qr/^ended 57P01: .*function that may have left state/ ] },
		(map { ($_ => { before => [$_], after => [ 'SELECT 1' => qr/^ended 57P01: .*seed/ ] }) } "SELECT set_config('seed', '0.5', false)", 'BEGIN; SET seed = 0.5; ROLLBACK'),
		'harmless functions' => { before => ['SELECT random(), clock_timestamp(), gen_random_uuid()'], after => [ 'SELECT 1' => 1 ] },
		'SET ROLE, whose name is reused' => { before => ['SET ROLE reader'], after => [ 'SELECT current_user' => 'former_reader' ] },
		'a default role likewise' => { login => { user => 'tenant' }, after => [ 'SELECT current_user' => 'former_reader' ] },
		'SET SESSION AUTHORIZATION likewise' => { @boss, before => ['SET SESSION AUTHORIZATION reader'], after => [ 'SELECT session_user' => 'former_reader' ] });
	$cluster->change('ALTER ROLE reader RENAME TO former_reader; CREATE ROLE reader ROLE app, tenant');
	$cluster->transfer(2);
	check('afterwards', @sessions);
};

subtest 'a new primary that does not apply the log' => sub {
	$cluster->settle;
	my ($keys, $other) = map { $cluster->wire(3, database => $_, 'paxoskv.commit_timeout' => '3s') } qw(postgres shop);
	$cluster->suspend_at(3, 'paxoskv apply worker');
	$cluster->transfer(3);
	like(ask($keys, 'SELECT 1'), qr/^ended 57P01: .*could miss keys/, 'ends a session that could miss keys');
	is(ask($other, 'SELECT 1'), 1, '... but none in another database');
	$cluster->resume(3);
};

done_testing();
