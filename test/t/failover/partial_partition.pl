# Two of three nodes can't reach each other, and the third one reaches both: each of them writes and reads by way of it,
# whoever leads.  When the link is mended they speak directly again; when the third one dies each is alone.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, links => 1);

# What a node says of its way to another one.
sub trouble
{
	my ($id, $other) = @_;
	return $cluster->query($id, "SELECT connected || ' ' || coalesce(trouble, '') FROM paxoskv.nodes WHERE node_id = $other");
}

sub wait_for_way
{
	my ($one, $other, $via) = @_;
	for ([ $one, $other ], [ $other, $one ])
	{
		my ($id, $to) = @$_;
		$cluster->wait_for("node $id to speak with node $to by way of node $via",
			sub { trouble($id, $to) =~ /^true relayed through node $via\b/ });
	}
	return;
}

sub all_serve
{
	my ($what) = @_;
	for my $id ($cluster->ids)
	{
		$cluster->put($id, "key $id", $what);
		is($cluster->get($_, "key $id"), $what, "$what: node $_ reads what node $id wrote") for $cluster->ids;
	}
	return;
}

# A follower without the leader, which is the chain with the leader at its end; then one whose middle leads.
for my $case ('the leader at an end', 'the leader in the middle')
{
	my $leader = $cluster->wait_until_formed;
	my ($one, $other) = grep { $_ != $leader } $cluster->ids;
	my ($a, $b, $middle) = $case =~ /middle/ ? ($one, $other, $leader) : ($leader, $one, $other);
	note("node $leader leads; nodes $a and $b lose each other");
	$cluster->cut([ $a, $b ]);
	wait_for_way($a, $b, $middle);
	all_serve($case);
	$cluster->wait_until_equal;
	$cluster->cut;
	$cluster->wait_for("node $a to speak with node $b again", sub { trouble($a, $b) eq 'true ' && trouble($b, $a) eq 'true ' });
	all_serve("$case, mended");
}

# Without the one in the middle nobody has a majority; with it all is well again.
my ($one, $middle, $other) = $cluster->ids;
$cluster->cut([ $one, $other ]);
wait_for_way($one, $other, $middle);
$cluster->kill($middle);
for my $id ($one, $other)
{
	$cluster->wait_for("node $id to refuse", sub { $cluster->refuses($id) });
	pass("node $id refuses without the one that reached both");
}
$cluster->start($middle);
wait_for_way($one, $other, $middle);
all_serve('the middle is back');
is($cluster->agreeing($middle), 3, 'all nodes agree');

done_testing();
