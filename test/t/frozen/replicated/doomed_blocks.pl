# A transaction that has been rolled back for apply fails until its client ends it, however many errors the driver swallows (W8, M43).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Moving qw(ask outcome);
use PaxosKV::Wire qw(query);
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);
my ($winner, $loser) = map { PaxosKV::Wire->new($cluster->node(1)) } 1, 2;
my $update = 'UPDATE replicated.stock SET n = n + 1';
ask($winner, $_) for "SELECT paxos_define('CREATE TABLE stock (id int PRIMARY KEY, n int)')", 'INSERT INTO replicated.stock VALUES (1, 0)';
ask($winner, 'CREATE TABLE kept (); CREATE RULE keep AS ON DELETE TO kept DO INSTEAD NOTHING');

sub wait_for_loser
{
	my ($condition) = @_;
	my $sql = "SELECT count(*) FROM pg_stat_activity WHERE pid = ${\$loser->pid} AND $condition";
	return $cluster->wait_for("a session with $condition", sub { $cluster->query(1, $sql) });
}

# The loser locks the row after the winner's COMMIT has released it, and before apply writes it.  Returns the answers to all requests.
sub conflict
{
	my ($first, $condition, @requests) = @_;
	my $apply = $cluster->worker_pid(1, 'apply');
	ask($winner, "BEGIN; $update");
	kill 'STOP', $apply;
	$loser->send(query($first));
	$winner->send(query('COMMIT'));
	wait_for_loser($condition);
	kill 'CONT', $apply;
	return join ' | ', outcome($winner), outcome($loser), map { ask($loser, $_) } @requests;
}

my @ignored = ('DEALLOCATE ALL', '-- ping', $update);
my $failures = join ' | ', ('40001') x @ignored;
is( conflict("BEGIN; $update", "state = 'idle in transaction'", @ignored, 'COMMIT', 'SELECT n FROM replicated.stock'),
	"COMMIT | BEGIN, UPDATE 1 | $failures | 40001 | 1", 'an idle transaction');
is( conflict("BEGIN; SAVEPOINT s; $update; SELECT pg_sleep(1000)", "wait_event = 'PgSleep'", @ignored, 'COMMIT', 'SELECT n FROM replicated.stock'),
	"COMMIT | 40001 | $failures | 40001 | 2", 'a running statement');
is( conflict("BEGIN; SAVEPOINT s; $update; SELECT pg_sleep(1000)", "wait_event = 'PgSleep'", 'ROLLBACK TO s', $update, 'COMMIT'),
	'COMMIT | 40001 | ROLLBACK | UPDATE 1 | COMMIT', '... can still return to a savepoint');
is( conflict("BEGIN; $update", "state = 'idle in transaction'", 'DELETE FROM kept', 'COMMIT'),
	'COMMIT | BEGIN, UPDATE 1 | 40001 | 40001', 'a statement that a rule discards');

done_testing();
