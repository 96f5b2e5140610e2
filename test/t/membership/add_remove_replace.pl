# Members come and go: one server grows to three, one is removed, one gets a new disk, another leads.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, grows => 1);
my $states = q{SELECT string_agg(node_id || ' ' || state, ', ' ORDER BY node_id) FROM paxoskv.nodes};
$cluster->put(1, 'apple', 'green');

# ---- from one to three

my %address = map { $_ => $cluster->new_server($_) } 2, 3;
my $call = "SELECT paxos_add_node(2, '$address{2}')";
$cluster->wait_for('the new server to say which call is missing', sub {
		$cluster->status(2, 'role') eq 'joining' && index($cluster->status(2, 'detail'), $call) >= 0;
	});
pass('an empty server says which call is missing');
is(join('|', map { $cluster->query($_, 'SELECT paxoskv.read_join_state()') } 1, 2), '|new', 'and a script can read that as a value');
my $refused = $cluster->try(2, q{SELECT paxos_put('a', 'b')});
is($refused->{state}, '55000', 'it takes no writes');
like($refused->{err}, qr/not a member of the cluster yet/, 'and says why');
my @clients = map { $cluster->patient_client(1) } 2, 3;
$clients[ $_ - 2 ]->send("SELECT paxos_add_node($_, '$address{$_}')") for 2, 3;
is(join(' ', map { $_->{state} } $cluster->answers_of(@clients)), '00000 00000', 'two are added at once');
is($cluster->query(1, $states), '1 voter, 2 voter, 3 voter', 'and vote');
$cluster->wait_until_formed;
$cluster->put(3, 'pear', 'yellow');
is($cluster->get(2, 'apple'), 'green', 'a new node has the old rows');
is($cluster->get(1, 'pear'), 'yellow', 'and takes writes');

# ---- who leads

my $leader = $cluster->leader;
my ($other) = grep { $_ != $leader } $cluster->ids;
is($cluster->query($other, "SELECT paxos_transfer_leader($other)"), $other, 'another node is to lead');
is($cluster->wait_for_leader, $other, 'and does');
isnt($cluster->query($other, 'SELECT paxos_transfer_leader()'), $other, 'the best placed other one, if none is named');

# ---- one goes

is($cluster->try(1, 'SELECT paxos_remove_node(9)')->{state}, '22023', 'a node that there is not');
cmp_ok($cluster->query(1, 'SELECT paxos_remove_node(3)'), '>', 3, 'a node is removed');
$cluster->wait_for('it to know', sub { $cluster->status(3, 'role') eq 'removed' });
is($cluster->get(3, 'apple', 'local'), 'green', 'it shows its rows as they were');
$refused = $cluster->try(3, q{SELECT paxos_put('a', 'b')});
is($refused->{state}, '55000', 'and takes no writes');
like($refused->{err}, qr/this node was removed from the cluster/, 'as it says');
$cluster->node(3)->restart;
$cluster->wait_for('it to know after a restart', sub { $cluster->status(3, 'role') eq 'removed' });
$cluster->forget_node(3);
$cluster->comes_to_show(1, $states, '1 voter, 2 voter', 'two are left');
$cluster->put(2, 'fig', 'blue');

# ---- a disk is lost

$refused = $cluster->try(1, 'SELECT paxos_remove_node(1)');
is($refused->{state}, '00000', 'one that removes itself is told so');
$cluster->forget_node(1);
$cluster->comes_to_show(2, $states, '2 voter', 'one is left');
is($cluster->try(2, 'SELECT paxos_remove_node(2)')->{state}, '55000', 'which cannot be removed');
$address{4} = $cluster->new_server(4);
$cluster->query(2, "SELECT paxos_add_node(4, '$address{4}')");
$cluster->kill(4);
$cluster->wait_for('one of two to refuse writes', sub { $cluster->refuses(2) });
$cluster->start(4);
$cluster->wait_until_formed;
is($cluster->query(4, "SELECT paxos_get('fig')"), 'blue', 'both have all that was written');

# ---- who is not as declared

my $waiting = $cluster->client(2);
$waiting->send("SELECT paxos_add_node(5, '127.0.0.1:9')");
$cluster->wait_for('a node that does not call to be shown', sub {
		$cluster->query(2, 'SELECT node_id, wanted, state FROM paxoskv.changes') eq '5|t|absent';
	});
$cluster->wait_until_equal;
is($cluster->query(4, 'SELECT paxos_remove_node(5)'), $cluster->query(4, 'SELECT max(epoch) FROM paxoskv.configurations'),
	'the opposite undoes a declaration');
$cluster->comes_to_show(2, 'SELECT count(*) FROM paxoskv.changes', 0, 'and nothing is waited for');
done_testing();
