# All machines move to other addresses, and paxoskv.peers is corrected: the cluster goes on, also after a node was out of
# reach.  A list that nobody corrected does no harm where the cluster's own addresses are right, and a name may stand for
# several addresses of which some lead nowhere.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my @ids = $cluster->ids;
my %first = map { $_ => $cluster->peer_port($_) } @ids;
my %moved = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } @ids;

# Nodes listen at these ports from their next start, and each has the list that is given for it.
sub move
{
	my ($ports, %host) = @_;
	$cluster->stop($_) for $cluster->up_ids;
	for my $id (@ids)
	{
		my $list = join ',', map { "$_=" . ($host{$id} // '127.0.0.1') . ":$ports->{$_}" } @ids;
		$cluster->node($id)->append_conf('postgresql.conf',
			"paxoskv.peers = '$list'\npaxoskv.listen = '127.0.0.1:$ports->{$id}'\n");
	}
	$cluster->start($_) for @ids;
	return;
}

sub all_serve
{
	my ($what) = @_;
	$cluster->wait_until_formed;
	$cluster->wait_until_connected($_) for @ids;
	for my $id (@ids)
	{
		$cluster->put($id, "key $id", $what);
		is($cluster->get($_, "key $id"), $what, "$what: node $_ reads what node $id wrote") for @ids;
	}
	return;
}

sub connections
{
	my ($id, $other) = @_;
	return $cluster->query($id, "SELECT connected FROM paxoskv.nodes WHERE node_id = $other");
}

# The cluster takes over what each node's list says of that node.
sub wait_until_known
{
	my ($ports) = @_;
	my $addresses = join ',', map { "127.0.0.1:$ports->{$_}" } @ids;
	$cluster->wait_for("addresses $addresses to be known to all", sub {
			!grep {
				$cluster->query($_, "SELECT string_agg(address, ',' ORDER BY node_id) FROM paxoskv.nodes") ne $addresses
			} @ids;
		});
	return;
}

$cluster->put(1, 'before', 'kept');
move(\%moved);
all_serve('moved');
wait_until_known(\%moved);
is($cluster->get(2, 'before'), 'kept', 'the rows of before are there');
is($cluster->status(1, 'detail'), '', 'nobody calls the new list a mistake');

# Every connection ends, and each must be found again by what is set.
$cluster->pause(3);
$cluster->wait_for('node 1 to miss node 3', sub { connections(1, 3) eq 'f' });
$cluster->resume(3);
all_serve('after a break');

# localhost may stand for ::1 too, where nobody listens.
move(\%moved, 1 => 'localhost', 3 => 'localhost');
all_serve('by name');

# Back where they were; of the others the lists of nodes 1 and 3 still name the other place.
move(\%first);
$cluster->stop($_) for 1, 3;
for my $id (1, 3)
{
	my $stale = join ',', map { "$_=127.0.0.1:" . ($_ == $id ? $first{$_} : $moved{$_}) } @ids;
	$cluster->node($id)->append_conf('postgresql.conf', "paxoskv.peers = '$stale'\n");
	$cluster->start($id);
}
all_serve('with stale lists');
$cluster->wait_until_equal;

done_testing();
