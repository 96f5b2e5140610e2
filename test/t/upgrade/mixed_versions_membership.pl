# Nodes of the released version and new ones in one cluster, under load: as long as an old one answers, nothing that changes the
# members is begun, and the error names it.  Once all are new the cluster grows from three to five and shrinks again.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.2.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Cluster->new(nodes => 3, start => 0);
for my $id ($cluster->ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
}
my $first = $cluster->wait_until_formed;
my ($second, $last) = grep { $_ != $first } $cluster->ids;

sub upgrade
{
	my ($id) = @_;
	$cluster->stop($id) if $cluster->is_up($id);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->start($id);
	is($cluster->try($id, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', "node $id is upgraded");
	return;
}

# Through a new node, all that there is; any of the old ones may be named.
sub refuses_changes
{
	my ($id, @old) = @_;
	my ($old, $names) = ($old[0], join '|', @old);
	my ($one, $other) = grep { $_ != $id } $cluster->ids;
	my $free = '127.0.0.1:9';
	$cluster->wait_for("all to answer node $id", sub {
			$cluster->query($id, q{SELECT bool_and(self OR connected AND last_heard_at > now() - interval '0.5 s') FROM paxoskv.nodes}) eq 't';
		});
	for my $call ("paxos_add_node(4, '$free')", "paxos_remove_node($id)", "paxos_remove_node($old)",
		"paxos_remove_node($old, force_reason => 'old')", "paxos_replace_node($old, 4, '$free')", "paxos_replace_node($old, $old, '$free')",
		"paxos_move_node($old, '$free')", "paxos_set_nodes('1=a:1,2=b:2,3=c:3,4=d:4')", "paxos_transfer_leader($one)",
		"paxos_transfer_leader($other)")
	{
		# who leads already is told so, and nothing changes
		next if $call =~ /transfer_leader\((\d)\)/ && $1 == $cluster->wait_for_leader;
		my $answer = $cluster->answer($id, "SELECT $call");
		is($answer->{state}, '55000', "$call through node $id is refused beside node $old");
		like($answer->{err}, qr/HINT:  Upgrade node (?:$names) first\./, '... with what to do');
	}
	is($cluster->query($id, "SELECT (SELECT count(*) FROM paxoskv.changes), (SELECT max(epoch) FROM paxoskv.nodes),
		(SELECT count(*) FROM paxoskv.kv WHERE partition <> 'default')"), '0|1|0', '... and nothing has changed');
	return;
}

# ---------------------------------------------------------------- both versions

my $writers = PaxosKV::Writers->new($cluster, clients => 1);
$writers->run_until_done($cluster->ids);
upgrade($first);
$writers->run_until_done($cluster->ids);
refuses_changes($first, $second, $last);

# One that is down while the others are upgraded
$cluster->stop($last);
upgrade($second);
$writers->run_until_done($first, $second);
$cluster->node($cluster->wait_for_leader)->restart;    # which hands over to nobody: the old one would not know what that is
$writers->run_until_done($first, $second);
$cluster->start($last);
$writers->run_until_done($cluster->ids);
pass('an old node that was down meanwhile takes part again');
refuses_changes($_, $last) for $first, $second;
$cluster->wait_until_equal;
upgrade($last);

# ---------------------------------------------------------------- all new

my $states = q{SELECT string_agg(node_id || ' ' || state, ', ' ORDER BY node_id) FROM paxoskv.nodes};
$writers->run_until_done($cluster->ids);
my %address = map { $_ => $cluster->new_server($_) } 4, 5;
my @clients = map { $cluster->patient_client($_ - 3) } 4, 5;
$clients[ $_ - 4 ]->send("SELECT paxos_add_node($_, '$address{$_}')") for 4, 5;
$writers->run_until_done(1 .. 3);
is(join(' ', map { $_->{state} } $cluster->answers_of(@clients)), '00000 00000', 'two more nodes are added');
$cluster->comes_to_show(1, $states, '1 voter, 2 voter, 3 voter, 4 voter, 5 voter', '... and vote');
$cluster->put(5, 'five', 'nodes');
is($cluster->get($_, 'five'), 'nodes', "... node $_ has what is written through another") for 2, 4;
$writers->run_until_done(1 .. 3);

for my $id (5, $last)
{
	$cluster->query(4, "SELECT paxos_remove_node($id)");
	$cluster->forget_node($id);
}
my @left = $cluster->ids;
$cluster->comes_to_show(4, $states, join(', ', map { "$_ voter" } @left), 'three are left');
$writers->run_until_done($first, $second);
ok($writers->finish, '... the last puts ended');
is_deeply([ $writers->mistakes(4) ], [], '... and what was acknowledged through any of this is there');
$cluster->wait_until_equal;
is($cluster->agreeing(4), 3, '... on all of them');
done_testing();
