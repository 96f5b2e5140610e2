# Only a quorum ends a commit's wait, so nobody is told of a commit, or reads one, that a failover can still lose (U12, U13).

use strict;
use warnings;

use PaxosKV::Moving qw(ask outcome);
use PaxosKV::Physical;
use PaxosKV::Wire ();
use PostgreSQL::Test::Utils;
use Test::More;

# The standbys must not give up on the primary while its WAL is held.
my $cluster = PaxosKV::Physical->new(database => 'shop', conf => "max_prepared_transactions = 5\npaxoskv.primary_timeout = '60s'\n");
my $count = 'SELECT count(*) FROM t';

sub post { my ($wire, $sql) = @_; $wire->send(PaxosKV::Wire::query($sql)); return $wire; }

$cluster->query(
	1, q{
	CREATE PROCEDURE commit_inside() LANGUAGE plpgsql AS 'BEGIN INSERT INTO t VALUES (1); COMMIT; END';
	SET ROLE app; BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'p'; RESET ROLE;
	ALTER SYSTEM SET synchronous_standby_names = ''; ALTER SYSTEM SET synchronous_commit = local; ALTER SYSTEM SET fsync = off});
$cluster->reload(1);

# These sessions are the primary's own, so that they need no mark in the WAL.
my $insert = 'INSERT INTO t VALUES (1)';
my %requests = (
	'a plain commit' => $insert,
	'synchronous_commit = off' => "SET synchronous_commit = off; $insert",
	'statement_timeout' => $insert,
	'a commit in a procedure' => 'CALL commit_inside()',
	'COMMIT PREPARED' => "COMMIT PREPARED 'p'",
	'a terminated backend' => $insert);
my %wires = map { $_ => $cluster->wire(1) } keys %requests;
my @impatient = map { $cluster->wire($_) } 1, 2;
my @extended = map { $cluster->wire($_) } 1, 2;
ask($_, "SET paxoskv.commit_timeout = '300ms'") for @impatient, @extended;
ask($wires{statement_timeout}, "SET statement_timeout = '2s'; BEGIN; $insert");
$requests{statement_timeout} = 'COMMIT';

my $impostor = IPC::Run::start(
	[   $cluster->node(1)->installed_command('pg_receivewal'), '--synchronous', '-D', PostgreSQL::Test::Utils::tempdir(),
		'-d', $cluster->node(1)->connstr . " application_name='paxoskv node 2'"
	],
	'>&', \my $ignored);
$cluster->wait_for('pg_receivewal', sub { $cluster->query(1, 'SELECT count(flush_lsn) FROM pg_stat_replication') == 3 });
$cluster->freeze_asleep(1, split ' ', $cluster->query(1, 'SELECT pid FROM pg_stat_replication WHERE client_addr IS NOT NULL'));

post($wires{$_}, $requests{$_}) for keys %requests;
like(ask($_, $insert), qr/^ended 40003: .*may or may not/, 'a commit without a quorum ends as unknown') for @impatient;
for my $answer (map { $_->ask(PaxosKV::Wire::statement($insert) . PaxosKV::Wire::sync()) } @extended)
{
	is("$answer->{state} @{ $answer->{tags} }", '40003 ', '... and in the extended protocol, without a CommandComplete first');
}
my @pids = $cluster->wait_for_commits(1, @impatient + @extended + keys %requests);
CORE::kill 'INT', @pids;
CORE::kill 'TERM', $wires{'a terminated backend'}->pid;
$cluster->query(1, 'SELECT pg_sleep(0.3)');
is($cluster->query(1, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"),
	scalar @pids, 'no cancel, termination, setting or impostor ends a wait');
is($cluster->query(1, $count), 0, '... and nobody sees those commits');

$cluster->resume(1);
is(outcome(delete $wires{'a commit in a procedure'}), '57014', 'the cancel request ends a procedure after its commit');
like(outcome($wires{$_}), qr/^(SET, )?(INSERT|COMMIT)/, "the quorum acknowledges $_") for sort keys %wires;
like(ask($wires{'a terminated backend'}, 'SELECT 1'), qr/^ended/, '... which ends afterwards');
$cluster->is_everywhere($count, 10, 'all nodes have them');
$impostor->kill_kill;

# ---------------------------------------------------------------- another extension gets in the way

my $library = PostgreSQL::Test::Utils::tempdir() . '/interference.so';
system_or_bail(qw(cc -shared -fPIC -pthread -I), `pg_config --includedir-server` =~ s/\n//r, '-o', $library, $0 =~ s,[^/]*\z,interference.c,r);
$cluster->query(1, "CREATE FUNCTION $_() RETURNS void LANGUAGE c AS '$library'") for qw(start_thread cancel_on_sigusr2 warn_on_sigusr2);
$cluster->query(1, 'GRANT SET ON PARAMETER log_min_messages TO app');

sub cancel_commit
{
	my ($setup, $signal) = @_;
	my $primary = $cluster->settle;
	my $wire = $cluster->wire($primary);
	ask($wire, $setup);
	$cluster->hold_wal($primary);
	post($wire, $insert);
	CORE::kill $signal, $cluster->wait_for_commits($primary, 1);
	return $wire;
}

my $threaded = cancel_commit('SELECT start_thread()', 'INT');
$cluster->query(1, 'SELECT pg_sleep(0.3)');
is($cluster->query(1, $count), 10, "a cancel request that reaches another thread does not end a commit's wait");
$cluster->resume(1);
is(outcome($threaded), 'INSERT 0 1', '... so the quorum acknowledges it');

my $talkative = cancel_commit('SELECT warn_on_sigusr2()', 'USR2');
$cluster->wait_for_log(1, qr/a signal has arrived/);
$cluster->resume(1);
is(outcome($talkative), 'INSERT 0 1', 'a message that does not end the wait is harmless');

$cluster->expect([ $cluster->ids ], 'crash', like => qr/before a majority had it|terminated by signal 6/);
for my $silence ('', 'SET client_min_messages = error; SET log_min_messages = error;')
{
	my $primary = $cluster->settle;
	like(outcome(cancel_commit("$silence SELECT cancel_on_sigusr2()", 'USR2')), qr/^ended 40003: .*before a majority had it/,
		'a wait that ends without a quorum crashes the server' . ($silence && ', even if PostgreSQL does not warn'));
	$cluster->resume($primary);
	$cluster->wait_for_log($primary, qr/all server processes terminated/);
	$cluster->rejoins($primary);
}

# ---------------------------------------------------------------- the server stops while a commit waits

sub begin_unreplicated_commit
{
	my $primary = $cluster->settle;
	my @wires = map { $cluster->wire($primary) } 1, 2;
	$cluster->pause($_) for $cluster->standbys;
	$cluster->query($primary, 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication');
	$cluster->wait_for('the senders to exit', sub { $cluster->query($primary, 'SELECT count(*) FROM pg_stat_replication') == 0 });
	$wires[0]->send(PaxosKV::Wire::statement('INSERT INTO t VALUES (-1)') . PaxosKV::Wire::sync());
	$cluster->wait_for_commits($primary, 1);
	return ($primary, @wires);
}

my ($primary, $writer, $reader) = begin_unreplicated_commit();
$cluster->stop($primary);
my $answer = $writer->await;
ok($answer->{is_closed} && !@{ $answer->{tags} }, 'a fast shutdown ends without acknowledging the commit');
$cluster->start($primary);
like($cluster->try($primary, "SET paxoskv.commit_timeout = '200ms'; $_")->{err}, qr/53000: .*cannot tell whether its data/, "the restarted server refuses $_")
  for $count, 'COPY t TO STDOUT', 'DO $$ BEGIN PERFORM FROM t; END $$', 'SELECT pg_try_advisory_lock(1)', 'SELECT lo_get(1)';
is($cluster->status($primary, 'quorum'), 'f', '... but can be monitored');
$cluster->resume($_) for $cluster->ids;

($primary, $writer, $reader) = begin_unreplicated_commit();
post($reader, "SELECT pg_sleep(0), pg_advisory_xact_lock(0); LOCK t; $count");
$cluster->wait_for_sessions($primary, "wait_event = 'relation'", 1);
$cluster->kill_postmaster($primary);
like(outcome($_), qr/^ended/, "after the postmaster's death, the commit is neither acknowledged nor seen") for $writer, $reader;

done_testing();
