# paxos_verify() must not keep a table locked by waiting for a comparison that is waiting for its own snapshot.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Primary;
use PaxosKV::Session;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 1);
$cluster->query(1, 'CREATE TABLE t (a int)');
my $session = PaxosKV::Session->new($cluster->node(1), 'postgres');
$session->run(60, 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1');
my @waiting;
for my $sql ('CREATE INDEX CONCURRENTLY ON t (a)', 'BEGIN; LOCK t; COMMIT')
{
	push @waiting, IPC::Run::start([ 'psql', '-Xq', '-d', $cluster->node(1)->connstr('postgres'), '-c', $sql ]);
	$cluster->comes_to_show(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted', scalar @waiting, "$sql waits");
}
like($session->run(90, 'SELECT * FROM paxos_verify()')->{err}, qr/is waiting for this transaction/, 'the deadlock is reported');
$session->run(60, 'ROLLBACK');
$_->finish for @waiting;
is($cluster->disagreements, '', 'the hint works');

done_testing();
