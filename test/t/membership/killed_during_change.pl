# Servers die in the middle of a change of the members: what was declared comes to its end by itself, and every write that was
# acknowledged is there.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $voters = q{SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM paxoskv.nodes WHERE state = 'voter'};
my @all_writers;

sub lines_of { my ($id, $text) = @_; return scalar(() = slurp_file($cluster->node($id)->logfile) =~ /\Q$text\E/g); }

# Until a node's log has one more such line; looks so often that little else happens in between.
sub await_line
{
	my ($id, $text, $before) = @_;
	my $until = time + $cluster->patience;
	while (lines_of($id, $text) <= $before)
	{
		die "waited in vain for \"$text\" of node $id\n" if time > $until;
		sleep 0.001;
	}
	return;
}

# Until exactly these nodes vote, as each of those that are up says, and nothing is left to do.
sub wait_for_voters
{
	my ($what, @ids) = @_;
	for my $id (grep { my $up = $_; grep { $_ == $up } @ids } $cluster->up_ids)
	{
		$cluster->wait_for("nodes @ids to vote, as node $id says", sub {
				my $answer = $cluster->try($id, "$voters; SELECT count(*) FROM paxoskv.changes");
				return $answer->{out} eq "@ids\n0";
			});
	}
	pass($what);
	return;
}

sub begin_writing
{
	my (@ids) = @_;
	my $writers = PaxosKV::Writers->new($cluster, nodes => \@ids);
	push @all_writers, $writers;
	$writers->run_until_done(@ids);
	return $writers;
}

sub check_rows
{
	my @ids = $cluster->ids;
	$cluster->wait_until_formed;
	$cluster->wait_until_equal;
	is_deeply([ map { my $id = $_; map { $_->mistakes($id) } @all_writers } @ids ], [], "... nodes @ids have all that was acknowledged");
	return;
}

# ---- the leader, at each stage of a change that a client of another node asks for

my @stages = (
	[ 'when it was just asked', undef ],
	[ 'when it proposes the change', "changing cluster membership" ],
	[ 'when the next epoch has begun', 'paxoskv: epoch' ]);

# Node 1 leads, and dies; "then" vote in the end.
sub kill_leader_during
{
	my ($stage, $statement, @then) = @_;
	my ($when, $line) = @$stage;
	$cluster->query(2, 'SELECT paxos_transfer_leader(1)');
	my $writers = begin_writing(2, 3);
	my $before = defined $line ? lines_of(1, $line) : 0;
	my $client = $cluster->patient_client(2);
	$client->send($statement);
	await_line(1, $line, $before) if defined $line;
	$cluster->kill(1);
	$writers->run_until_done(2, 3);
	wait_for_voters("$statement: the leader dies $when", @then);
	my $answer = $client->await(5 * $cluster->patience);
	is($answer->{state}, '00000', '... the client has its answer') or diag(@{ $answer->{rows} });
	ok($writers->finish, '... and every write came to an end');
	$cluster->start(1);
	return;
}

for my $stage (@stages)
{
	my $address = $cluster->new_server(4);
	kill_leader_during($stage, "SELECT paxos_add_node(4, '$address')", 1 .. 4);
	check_rows();
	kill_leader_during($stage, 'SELECT paxos_remove_node(4)', 1 .. 3);
	$cluster->forget_node(4);
	check_rows();
}

# ---- the node that joins, while it copies

# Who sends a table waits in front of its last part.
my $address = $cluster->new_server(5);
my @release = map { $cluster->hold_table($_, 'paxoskv.closed_sessions') } 1 .. 3;
my $writers = begin_writing(1 .. 3);
my $client = $cluster->patient_client(1);
$client->send("SELECT paxos_add_node(5, '$address')");
$cluster->wait_for('node 5 to copy', sub { $cluster->try(5, 'SELECT detail FROM paxos_status()')->{out} =~ /A snapshot from node \d+ is being loaded/ });
$writers->run(1);
is($cluster->query(1, 'SELECT state FROM paxoskv.nodes WHERE node_id = 5'), 'copying', 'a node that has no rows yet does not vote');
$cluster->kill(5);
$writers->run_until_done(1 .. 3);
$_->() for @release;
$cluster->start(5);
is($client->await(5 * $cluster->patience)->{state}, '00000', 'a node that died while it copied is added all the same');
ok($writers->finish, '... every write came to an end');
wait_for_voters('... and it votes', 1, 2, 3, 5);
check_rows();

# ---- the node whose client asked

$address = $cluster->new_server(6);
$cluster->stop(6);
$writers = begin_writing(1, 2);
$client = $cluster->client(3);
$client->send("SELECT paxos_replace_node(5, 6, '$address')");
$cluster->wait_for('another node to know what is declared', sub { $cluster->query(1, 'SELECT count(*) FROM paxoskv.changes WHERE node_id = 6') });
$cluster->kill(3);
is($client->await($cluster->patience)->{state}, 'lost', 'the node dies whose client asked for a change');
$cluster->start(6);
wait_for_voters('... which is made all the same', 1, 2, 3, 6);
ok($writers->finish, '... every write came to an end');
$cluster->forget_node(5);
$cluster->start(3);
check_rows();

# ---- the node that is asked leads, and dies

$cluster->query(2, 'SELECT paxos_transfer_leader(1)');
my $call = "SELECT paxos_remove_node(6, request_id => 'six goes')";
$client = $cluster->client(1);
$client->send("$call, pg_sleep(600)");    # the change can be quicker than the kill
$cluster->kill(1);
is($client->await($cluster->patience)->{state}, 'lost', 'the leader dies whose client asked');
cmp_ok($cluster->query(2, $call), '>', 1, 'the same request through another node says when it is done');
wait_for_voters('... and it is', 1, 2, 3);
$cluster->forget_node(6);
$cluster->start(1);
check_rows();

done_testing();
