# If all disks are slow, the cluster is slow and still has a leader (E9) and a primary (M2), with the default timeouts.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $flush_ms = $ENV{PAXOSKV_TEST_FLUSH_MS} // 1000;
my $cluster = PaxosKV::Primary->new(faults => [ 1 .. 3 ]);
$cluster->as_app('CREATE TABLE t (n int)');
$cluster->query($_, "SELECT paxos_sync(); ALTER SYSTEM SET paxoskv.primary_timeout = '2s'; SELECT pg_reload_conf()") for $cluster->ids;

sub commits
{
	my ($name) = @_;
	return ok($cluster->wait_for($name, sub { $cluster->try_as_app('INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)')->{ok} }), $name);
}

$cluster->comes_to_show(1, "SELECT value FROM paxoskv.kv WHERE key = 'primary/alive'", 2000, 'the term has the default timeout');
$cluster->fault($_, "sync $flush_ms pgsql_tmp_log") for $cluster->ids;
commits('the primary commits on slow disks');

my $old = $cluster->primary;
$cluster->kill($old);
commits('so does its successor after a failover');

my ($next) = $cluster->secondaries;
$cluster->query($next, "SELECT paxos_transfer_primary($next)");
is($cluster->primary, $next, 'a switchover succeeds');
commits('... and the new primary commits');
$cluster->fault($_) for $cluster->ids;

done_testing();
