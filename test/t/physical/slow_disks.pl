# If all disks are slow, the cluster is slow and keeps its leader (E9) and its primary (M2), with the default timeouts.  Pulses do not begin
# a lease, so a new primary needs a timeout that outlasts a renewal (docs/known-issues.md).

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(faults => [ 1 .. 3 ]);
$cluster->configure($_, "paxoskv.primary_timeout = '2s'") for $cluster->ids;

# The pause outlasts any lease from before the call.
sub commits_on { my ($id) = @_; return $cluster->try($id, 'INSERT INTO t VALUES (1); SELECT pg_sleep(3); INSERT INTO t VALUES (2)')->{ok}; }

sub commits
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return ok(eval { $cluster->wait_for($name, sub { grep { commits_on($_) } $cluster->up_ids }) }, $name);
}

my $next = $cluster->settle % 3 + 1;
$cluster->fault($_, 'sync 1000 pgsql_tmp_log') for $cluster->ids;
commits('the primary commits on slow disks');

$cluster->configure($_, "paxoskv.primary_timeout = '15s'") for $cluster->ids;
$cluster->query($next, "SELECT paxos_transfer_primary($next)");
is($cluster->status($next, 'primary_id'), $next, 'a switchover succeeds');
commits('... and the new primary commits, with a longer timeout');
$cluster->settle;
$cluster->kill($next);
commits('so does its successor after a failover');
$cluster->fault($_) for $cluster->ids;

done_testing();
