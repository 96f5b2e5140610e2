# If all disks are slow, the cluster is slow and still has a leader (E9) and a primary, with the default timeouts.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(faults => [ 1 .. 3 ]);
$cluster->configure($_, "paxoskv.primary_timeout = '2s'") for $cluster->ids;

sub commits_on { my ($id) = @_; return $cluster->try($id, 'INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)')->{ok}; }

sub commits
{
	my ($name) = @_;
	return ok($cluster->wait_for($name, sub { grep { commits_on($_) } $cluster->up_ids }), $name);
}

$cluster->fault($_, 'sync 1000 pgsql_tmp_log') for $cluster->ids;
commits('the primary commits on slow disks');

my $old = $cluster->primary;
$cluster->kill($old);
commits('so does its successor after a failover');

my ($next) = $cluster->standbys;
$cluster->query($next, "SELECT paxos_transfer_primary($next)");
is($cluster->primary, $next, 'a switchover succeeds');
commits('... and the new primary commits');
$cluster->fault($_) for $cluster->ids;

done_testing();
