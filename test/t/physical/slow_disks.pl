# If all disks are slow, the cluster is slow and still has a leader (E9) and a primary (M2), with the default timeouts.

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
	my ($name, $seconds) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return ok(eval { $cluster->wait_for($name, sub { grep { commits_on($_) } $cluster->up_ids }, $seconds) }, $name);
}

$cluster->fault($_, 'sync 1000 pgsql_tmp_log') for $cluster->ids;
commits('the primary commits on slow disks');

my ($next) = $cluster->standbys;
$cluster->query($next, "SELECT paxos_transfer_primary($next)");
is($cluster->primary, $next, 'a switchover succeeds');
commits('... and the new primary commits');
$cluster->settle;

$cluster->kill($next);
TODO:
{
	local $TODO = 'pulses need every member, and renewals alone are too slow to keep the lease';
	commits('so does its successor after a failover', 30);
}
$cluster->start($next);
commits('the cluster commits again once all nodes are back');
$cluster->fault($_) for $cluster->ids;

done_testing();
