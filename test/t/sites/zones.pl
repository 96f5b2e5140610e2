# Two data centers and a tie-breaker: the cluster loses each zone in turn under load (G11).  Then the same five nodes get a write
# quorum of two, which lets one site go on alone, and keeps a majority from electing a leader (G12, G13).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Writers;
use Test::More;

my %zones = (east => [ 1, 2 ], west => [ 3, 4 ], "tie's" => [5]);
my $cluster = PaxosKV::Cluster->new(nodes => 5, links => 1, conf => "paxoskv.segment_size = '1MB'\n");

sub outside { my %inside = map { $_ => 1 } @_; return grep { !$inside{$_} } $cluster->ids; }

sub cut_off
{
	my @inside = @_;
	return $cluster->cut(map { my $id = $_; map { [ $id, $_ ] } outside(@inside) } @inside);
}

sub lead
{
	my ($id) = @_;
	return $cluster->wait_for("node $id to lead", sub { $cluster->try($id, "SELECT paxos_transfer_leader($id)")->{ok} });
}

sub force { return $cluster->try($_[0], q{SELECT paxos_force_new_cluster(current_setting('paxoskv.cluster_name'), 'a fire')}); }

# ---------------------------------------------------------------- zones

my $zones = 'SELECT * FROM paxoskv.zones ORDER BY zone';
is($cluster->query(1, $zones), '', 'there are no zones at first');
for my $zone (sort keys %zones)
{
	$cluster->query(1, "SELECT paxos_alter_node($_, zone => " . PaxosKV::Cluster::quote(" $zone ") . ')') for @{ $zones{$zone} };
}
$cluster->comes_to_show(5, $zones, "east|2|0|f|t\ntie's|1|0|f|t\nwest|2|0|f|t", 'every node knows that 2 + 2 + 1 depend on no zone');

like($cluster->answer(1, q{SELECT paxos_alter_node(5, zone => 'EAST')})->{err},
	qr/WARNING: .*would not survive the loss of zone "east".*3 of 5 voters.*may exist only there/s,
	'a third voter in one zone draws a warning');
is($cluster->answer(1, q{SELECT paxos_alter_node(5, zone => 'tie''s')})->{err}, '', 'a sound placement draws none');

my $writers = PaxosKV::Writers->new($cluster, clients => 1);
for my $zone (sort keys %zones)
{
	my @inside = @{ $zones{$zone} };

	lead($inside[0]);
	$writers->run_until_done($cluster->ids);
	cut_off(@inside);
	$writers->run_until_done(outside(@inside));
	ok($cluster->wait_for("zone $zone to refuse clients", sub { $cluster->refuses($inside[0]) }), "the others go on without zone $zone");
	$cluster->cut;
	$writers->run_until_done($cluster->ids);
}
$writers->finish;
is_deeply([ $writers->mistakes(1) ], [], 'no acknowledged write is lost');

# ---------------------------------------------------------------- a write quorum of two

my $quorums = 'SELECT * FROM paxoskv.quorums';
is($cluster->answer(1, "SELECT paxos_set_write_quorum($_)")->{state}, '22023', "a write quorum of $_ is refused") for -1, 1, 4;
lead(1);
$cluster->wait_until_connected(1);
like($cluster->answer(1, 'SELECT paxos_set_write_quorum(2)')->{err}, qr/zone "east".*zone "west"/s, 'both sites are warned about');
is($cluster->query(1, $quorums), '5|2|4|2', 'elections now need four');

# A pair that is alone could not replace a leader that a busy machine has stalled.
$cluster->node($_)->append_conf('postgresql.conf', "paxoskv.election_timeout = '3s'") for $cluster->ids;
$cluster->stop($_) for $cluster->ids;
$cluster->start($cluster->ids);
$cluster->wait_until_formed;
$cluster->comes_to_show(3, $quorums, '5|2|4|2', 'the write quorum survives a restart of all nodes');

lead(1);
$cluster->wait_until_equal;
my $applied_by_all = $cluster->status(1, 'applied_slot');
cut_off(1, 2);
$cluster->wait_for('the pair to be alone', sub { $cluster->query(1, 'SELECT count(*) FROM paxoskv.nodes WHERE connected') == 2 });
$cluster->put($_, 'fig', "from $_") for 1, 2;
is($cluster->get(1, 'fig'), 'from 2', 'the leader and one follower go on alone');
like($cluster->wait_for('the other three to refuse clients', sub { ($cluster->try(3, 'SELECT paxos_sync()')->{err} =~ /(cannot reach .*)/)[0] }),
	qr/a working leader or an election quorum/, 'the other three say why they cannot');
cmp_ok($cluster->query(1, 'SELECT paxos_trim()'), '<=', $applied_by_all + 1, 'what only the pair has applied is not trimmed');
like(force(2)->{err}, qr/can reach a working leader/, 'the pair cannot be forced');
$cluster->cut;
$cluster->wait_until_formed;
is($cluster->get(4, 'fig'), 'from 2', 'the others catch up');

# ---------------------------------------------------------------- the leader's site is lost for good

lead(1);
$cluster->wait_until_equal;
$cluster->kill($_) for 2, 1;    # in the other order, four would be left for an election
my $survivor = $cluster->wait_for('one of the three to be forced', sub { (grep { force($_)->{ok} } 3)[0] || (grep { force($_)->{ok} } 4, 5)[0] });
is($cluster->get($survivor, 'fig'), 'from 2', 'three of five can neither elect a leader nor keep one of them from being forced');
$cluster->comes_to_show($survivor, $quorums, '1|1|1|', 'the new cluster has no write quorum');
is($cluster->query($survivor, $zones), '', '... and no zones');

done_testing();
