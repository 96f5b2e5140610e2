# If all disks are slow, the cluster is slow and keeps its leader (E9) and its primary (M2), with the default timeouts.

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

sub slow_down { $cluster->fault($_, 'sync 1000 pgsql_tmp_log') for $cluster->ids; return; }

sub recovers_from
{
	my ($event) = @_;
	TODO:
	{
		local $TODO = 'a new primary gets no valid lease while renewals are this slow';
		commits("the new primary commits after $event", 20);
	}
	$cluster->fault($_) for $cluster->ids;
	return commits('... and does once the disks are fast again');
}

my $next = $cluster->settle % 3 + 1;
slow_down();
commits('the primary commits on slow disks');
$cluster->query($next, "SELECT paxos_transfer_primary($next)");
is($cluster->status($next, 'primary_id'), $next, 'a switchover succeeds');
recovers_from('a switchover');

my $primary = $cluster->settle;
slow_down();
$cluster->kill($primary);
recovers_from('a failover');

done_testing();
