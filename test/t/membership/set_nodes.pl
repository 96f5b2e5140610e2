# A list of all nodes and a new address, under load while the leader dies; what the calls say when they refuse; and a smart
# shutdown of the leader.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my %address = map { $_ => '127.0.0.1:' . $cluster->peer_port($_) } $cluster->ids;
my $voters = q{SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM paxoskv.nodes WHERE state = 'voter'};
my @all_writers;

sub unused_address { return '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(); }
sub set_nodes { return "SELECT paxos_set_nodes('" . join(',', map { "$_=$address{$_}" } @_) . "')"; }

# ---- a smart shutdown

# A leader hands over only to a node that has caught up just then; an election begins no epoch.
$cluster->wait_for('a leader to hand over at a smart shutdown', sub {
		my $leader = $cluster->wait_until_formed;
		$cluster->wait_until_connected($leader);
		my $before = $cluster->status($leader, 'epoch');
		$cluster->stop($leader, 'smart');
		my $after = $cluster->status($cluster->wait_for_leader(not => $leader), 'epoch');
		$cluster->start($leader);
		return $after > $before;
	});
$cluster->wait_until_formed;
like(join('', map { slurp_file($cluster->node($_)->logfile) } $cluster->ids), qr/Reason: node \d leads, as node \d shuts down/, 'a smart shutdown of the leader hands over');

# ---- refusals

$cluster->wait_until_connected(2);
my $moved = $cluster->answer(2, "SELECT paxos_move_node(3, '" . unused_address() . "')");
is($moved->{state}, '55000', 'a node that tells its own address is not moved by a call');
like($moved->{err}, qr/node 3 advertises a different address, "127\.0\.0\.1:@{[ $cluster->peer_port(3) ]}"/, '... and that is the reason');

$address{$_} = unused_address() for 4 .. 10;
my $client = $cluster->patient_client(2);
my $pid = $cluster->ask($client, 'SELECT pg_backend_pid()')->{value};
$cluster->ask($client, 'SET log_min_messages = notice');
$client->send(set_nodes(1 .. 9));
$cluster->wait_for('the call to wait for six more nodes',
	sub { slurp_file($cluster->node(2)->logfile) =~ /NOTICE:  node \d is waiting for an empty server/ });
my $tenth = $cluster->answer(2, "SELECT paxos_add_node(10, '$address{10}')");
is($tenth->{state}, '22023', 'a tenth node is refused');
like($tenth->{err}, qr/cannot have more than 9 nodes/, '... as one too many');
$cluster->query(2, "SELECT pg_cancel_backend($pid)");
my ($cancelled) = $cluster->answers_of($client);
like("@{ $cancelled->{rows} }", qr/recorded in slot \d+ and continues/, 'a cancelled wait says that the change goes on');
$cluster->query(2, set_nodes(1 .. 3));

# ---- the leader dies

# Node 1 leads, and dies when node 2 has taken the call.
sub kill_leader_during
{
	my ($statement, $what) = @_;
	my $declared = q{SELECT max(revision) FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key LIKE 'node/%'};
	$cluster->wait_for('node 1 to lead', sub { $cluster->try(2, 'SELECT paxos_transfer_leader(1)')->{ok} });
	my $writers = PaxosKV::Writers->new($cluster, nodes => [ 2, 3 ]);
	push @all_writers, $writers;
	$writers->run_until_done(2, 3);
	my $before = $cluster->query(2, $declared);
	my $caller = $cluster->patient_client(2);
	$caller->send($statement);
	$writers->run($cluster->patience, sub { $cluster->query(2, $declared) ne $before });
	$cluster->kill(1);
	$writers->run_until_done(2, 3);
	is($caller->await(5 * $cluster->patience)->{state}, '00000', "$what, though the leader dies");
	ok($writers->finish, '... every write came to an end');
	$cluster->start(1);
	return;
}

$address{$_} = $cluster->new_server($_) for 4, 5;
kill_leader_during(set_nodes(1 .. 5), 'a list of five is followed');
$cluster->wait_for('all five to vote', sub { $cluster->query(2, $voters) eq '1 2 3 4 5' });

$address{4} = unused_address();
$cluster->stop(4);
$cluster->node(4)->append_conf('postgresql.conf', "paxoskv.listen = '$address{4}'\n");
$cluster->start(4);
kill_leader_during("SELECT paxos_move_node(4, '$address{4}')", 'a node gets another address');
$cluster->wait_until_formed;
$cluster->wait_for('node 1 to know the new address',
	sub { $cluster->query(1, 'SELECT address FROM paxoskv.nodes WHERE node_id = 4') eq $address{4} });
$cluster->wait_until_equal;
is_deeply([ map { my $id = $_; map { $_->mistakes($id) } @all_writers } 1 .. 5 ], [], 'all nodes have all that was acknowledged');

# ---- two of five are away

$cluster->kill($_) for 4, 5;
$cluster->wait_until_formed;
for my $id (4, 5)
{
	my $refused = $cluster->wait_for("node $id to be missed", sub {
			my $answer = $cluster->try(2, "SET paxoskv.commit_timeout = '2s'; SELECT paxos_transfer_leader($id)");
			return $answer->{err} =~ /node $id cannot become the leader now\nDETAIL:  It is not reachable/ && $answer;
		});
	is($refused->{state}, '55000', "node $id is away, and can't be made to lead");
}
my $too_few = $cluster->answer(2, 'SELECT paxos_remove_node(1)');
is($too_few->{state}, '55000', 'a third one is not removed meanwhile');
like($too_few->{err}, qr/DETAIL: .*unreachable: .*4, 5\)\. Nothing was changed\.\nHINT:  Start node 4, or .*force_reason/, '... with the way out');

# ---- a node that was removed

$cluster->start(4);
$cluster->wait_until_formed;
$cluster->wait_for('two nodes to be removed', sub { $cluster->try(2, set_nodes(1 .. 3))->{ok} });
$cluster->wait_for('node 4 to know it', sub { $cluster->status(4, 'role') eq 'removed' });
like($cluster->try(4, q{SELECT paxos_get('apple', consistency => 'local')})->{err},
	qr/NOTICE: .*this node was removed from the cluster\nDETAIL:  Its data is as of slot \d+/, 'its local reads say how old they are');

done_testing();
