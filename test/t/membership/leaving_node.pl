# A node that leaves is needed until a majority of those that stay has gone on (C10): who removes it waits for that, also on that
# node itself.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

# Node 3 is down, and node 1 removes itself: nodes 1 and 2 agree on that, and node 2 alone is no majority of what is left.
sub leave_too_few
{
	my $cluster = PaxosKV::Cluster->new(nodes => 3);
	$cluster->kill(3);
	$cluster->put(1, 'fig', 'blue');
	my $caller = $cluster->patient_client(1);
	my $pid = $cluster->ask($caller, 'SELECT pg_backend_pid()')->{value};
	$cluster->wait_until_formed;
	$caller->send(q{SELECT paxos_remove_node(1, force_reason => 'it is sold')});
	$cluster->wait_for('node 1 to leave', sub { $cluster->status(1, 'role') =~ /leaving|removed/ });
	return ($cluster, $caller, $pid);
}

# ---- the others go on

my ($cluster, $caller, $pid) = leave_too_few();
is($cluster->status(1, 'role'), 'leaving', 'a node that the others may still need is not called removed');
like($cluster->status(1, 'detail'), qr/Keep its log/, '... and says so');
is($cluster->query(1, "SELECT state FROM pg_stat_activity WHERE pid = $pid"), 'active', 'the call that removes it waits');
$cluster->start(3);
my ($answer) = $cluster->answers_of($caller);
is($answer->{state}, '00000', '... until they have a majority');
is($cluster->status(1, 'role'), 'removed', 'then it is removed');
$cluster->forget_node(1);
is($cluster->get(3, 'fig'), 'blue', 'the others have all');
is($answer->{value}, $cluster->query(3, 'SELECT max(epoch) FROM paxoskv.configurations'), 'the call has said since which epoch');

# ---- more is to be done when the asked node has left

my %address = map { $_ => $cluster->new_server($_) } 1, 4;
$address{$_} = '127.0.0.1:' . $cluster->peer_port($_) for 2, 3;
$cluster->query(3, "SELECT paxos_add_node(1, '$address{1}')");
$address{5} = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
sub set_nodes { return "SELECT paxos_set_nodes('" . join(',', map { "$_=$address{$_}" } @_) . "')"; }
$cluster->wait_for('node 1 to serve', sub { $cluster->try(1, 'SELECT paxos_sync()')->{ok} });
like($cluster->answer(1, set_nodes(2 .. 5))->{err}, qr/55000: this node left the cluster before the membership change completed\nDETAIL:  The change to node 5/,
	'a node that leaves does not say that all is done while another one is still to come');
$cluster->forget_node(1);
$cluster->query(2, set_nodes(2, 3));
$cluster->forget_node(4);

$cluster->query(2, 'SELECT paxos_remove_node(3)');
my $only = $cluster->answer(2, "SELECT paxos_replace_node(2, 2, '$address{2}')");
is($only->{state}, '55000', 'the only voter does not make way for an empty server of its id');
$cluster->stop($_) for 2, 3;

# ---- they never do

($cluster, $caller, $pid) = leave_too_few();
$cluster->query(1, "SELECT pg_cancel_backend($pid)");
is(($cluster->answers_of($caller))[0]{state}, '57014', 'that wait can be cancelled');
$cluster->kill(2);
$cluster->node(1)->restart;
$cluster->wait_for('node 1 to be back', sub { $cluster->status(1, 'role') eq 'leaving' });
is($cluster->get(1, 'fig', 'local'), 'blue', 'the node that leaves goes on keeping its rows');

done_testing();
