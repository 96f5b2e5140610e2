# Nodes far from each other: with the settings as they are a cluster forms, and every node writes and reads, where a round
# trip takes 150 ms, and 300.  A linearizable read takes two of them, longer than a node waits until it asks again.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

# How long one statement took, in round trips.
sub note_round_trips
{
	my ($what, $answer, $round_trip_ms) = @_;
	note(sprintf '%s: %.0f ms, %.1f round trips', $what, 1000 * $answer->{seconds}, 1000 * $answer->{seconds} / $round_trip_ms);
	return;
}

for my $round_trip_ms (150, 300)
{
	my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => 'paxoskv.delay = ' . $round_trip_ms / 2 . "ms\n");
	my $leader = $cluster->wait_until_formed;
	pass("$round_trip_ms ms: a cluster forms, and says so");
	for my $round (1 .. 3)
	{
		for my $id ($cluster->ids)
		{
			my $who = "$round_trip_ms ms, round $round: " . ($id == $leader ? 'the leader' : "follower $id");
			my $put = $cluster->answer($id, "SELECT paxos_put('x', '$round from $id') > 0");
			is($put->{out}, 't', "$who puts") or diag($put->{err});
			note_round_trips("$who puts", $put, $round_trip_ms);
			my $get = $cluster->answer($id, "SELECT paxos_get('x')");
			is($get->{out}, "$round from $id", "$who reads") or diag($get->{err});
			note_round_trips("$who reads", $get, $round_trip_ms);
		}
	}
	$cluster->wait_until_equal;
	$cluster->stop($_) for $cluster->ids;
}

done_testing();
