# Three of five are lost.  Of the two that are left, only the one that has more may begin a new cluster (C15).

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 5);
my $leader = $cluster->wait_until_formed;
my ($more, $less, @lost) = grep { $_ != $leader } $cluster->ids;
my $old_id = $cluster->status($more, 'cluster_id');

$cluster->kill($less);
$cluster->put($more, 'fig', 'blue');
$cluster->kill($_) for $leader, @lost;

# The survivor may have been elected while the others were dying, and as a leader it would bring the returning node up to date.
$cluster->wait_for("node $more to lose its majority", sub { $cluster->status($more, "NOT quorum AND role = 'follower'") eq 't' });
$cluster->start($less);

# What a node says once the outage is no short one.
sub force
{
	my ($id) = @_;
	return $cluster->wait_for("node $id to give the majority up", sub {
			my $try = $cluster->try($id, q{SELECT paxos_force_new_cluster('cluster1', 'three disks burnt')});
			return ($try->{ok} || $try->{err} =~ /has more/) && $try;
		});
}

like(force($less)->{err}, qr/Node $more is reachable and has more recent data/, 'who has less is refused, and told where to go');
ok(force($more)->{ok}, 'there a new cluster begins');
isnt($cluster->status($more, 'cluster_id'), $old_id, '... under another id');
is($cluster->get($more, 'fig'), 'blue', '... with the last write');

done_testing();
