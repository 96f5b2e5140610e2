# A backup does not get in the way of a migration or a failover, and an application cannot get in its way.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir();

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.primary_timeout = '3s'\ndeadlock_timeout = '100ms'\n");
my ($primary, @secondaries) = ($cluster->primary, $cluster->secondaries);
$cluster->as_app('CREATE TABLE big AS SELECT md5(i::text) FROM generate_series(1, 300000) AS i; CREATE TABLE t (a int)');

sub wait_for_lock
{
	my ($id, $condition) = @_;
	$cluster->wait_for('a lock', sub { $cluster->query($id, "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE $condition") });
	return;
}

like($cluster->try_as_app(q{CREATE FUNCTION paxos_backup(text, boolean, int DEFAULT 0) RETURNS int RETURN 1})->{err}, qr/is reserved/,
	'an application cannot make the call of a backup function ambiguous');
like($cluster->try_as_app(q{CREATE FUNCTION f(int DEFAULT 0) RETURNS int RETURN 1; ALTER FUNCTION f RENAME TO paxos_restore_finish})->{err},
	qr/is reserved/, '... nor by renaming a function');

my $session = PaxosKV::Session->new($cluster->node($primary), 'postgres');
$session->run(60, 'BEGIN', 'TRUNCATE t');
my $backup = PaxosKV::Ctl->new($cluster, $primary)->start('backup', "$directory/b");
wait_for_lock($primary, q{NOT granted AND now() - waitstart > '500 ms'});
my $answer = $session->run(60, 'CREATE INDEX ON t (a)');
$session->run(60, 'COMMIT');
ok($answer->{ok}, 'a waiting backup does not deadlock with a migration') or diag($answer->{err});
is((PaxosKV::Ctl::finish($backup))[0], 0, '... and finishes');

# Nobody reads the output of these.
$cluster->query($_, 'SELECT paxos_sync(); SELECT count(*) FROM big') for @secondaries;
my @backups = map { PaxosKV::Ctl->new($cluster, $_)->start('backup', '-') } @secondaries;
wait_for_lock($_, q{relation = 'big'::regclass AND backend_type LIKE '%backup%'}) for @secondaries;
$cluster->as_app('ALTER TABLE big ADD later int');
$cluster->kill($primary);
my $write = q{SET statement_timeout = '1s'; INSERT INTO t VALUES (1)};
ok(eval { $cluster->wait_for('a write', sub { grep { $cluster->try($_, $write)->{ok} } @secondaries }); 1 }, 'backups do not block a failover');
$_->{handle}->kill_kill(grace => 1) for @backups;

done_testing();
