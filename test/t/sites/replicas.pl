# A replica serves all calls, is never promoted, and counts in no quorum (G10).

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.segment_size = '1MB'\npaxoskv.log_retention = '16MB'\n");
my $states = q{SELECT string_agg(node_id || ' ' || state, ', ' ORDER BY node_id) FROM paxoskv.nodes WHERE state <> 'leaving'};
my $voters = '1 voter, 2 voter, 3 voter';

# ---------------------------------------------------------------- bad input

for my $case ([ '1', '22023' ], [ 'NULL, voter => true', '22004' ], [ '0, voter => true', '22023' ], [ '1, preference => 1001', '22023' ],
	[ q{1, zone => repeat('ä', 32)}, '42622' ], [ q{1, zone => E'a\nb'}, '22023' ])
{
	is($cluster->answer(1, "SELECT paxos_alter_node($case->[0])")->{state}, $case->[1], "paxos_alter_node($case->[0]) is refused");
}
is($cluster->answer(1, 'CREATE ROLE app; SET ROLE app; SELECT paxos_alter_node(1, voter => false)')->{state}, '42501', 'so is an ordinary role');

# ---------------------------------------------------------------- adding one

$cluster->put(1, 'fig', 'blue');
like($cluster->answer(1, q{SELECT paxos_alter_node(4, zone => 'far', voter => false, request_id => 'once')})->{err},
	qr/NOTICE: .*node 4 is not a member/, 'options can be set before a node is added');
ok($cluster->answer(2, q{SELECT paxos_alter_node(4, zone => 'far', voter => false, request_id => 'once')})->{ok}, 'the call can be repeated');
$cluster->query(1, "SELECT paxos_add_node(4, '" . $cluster->new_server(4) . "')");
is($cluster->get(4, 'fig', 'local'), 'blue', 'when paxos_add_node() returns, the replica has the data');
$cluster->comes_to_show($_, $states, "$voters, 4 replica", "node $_ lists it as a replica") for 1, 4;
$cluster->comes_to_show(1, 'SELECT count(*) FROM paxoskv.changes', 0, 'no change is pending');
is($cluster->query(1, 'SELECT * FROM paxoskv.zones ORDER BY zone'), "far|0|1|f|t\n|3|0|t|f", 'the zones count it apart');

$cluster->put(4, 'plum', 'red');
is($cluster->query(4, q{SELECT paxos_get('plum'), paxos_lock('door') > 0}), 'red|t', 'it serves writes, reads and locks');
is($cluster->answer(1, 'SELECT paxos_transfer_leader(4)')->{state}, '22023', 'it cannot lead');

# A joining node would keep the log from the start of its epoch, up to four times the retention.
my $epoch_start = $cluster->query(1, 'SELECT max(slot) FROM paxoskv.configurations');
$cluster->query(1, q{SELECT count(paxos_put('large', repeat(md5(i::text), 20000))) FROM generate_series(1, 32) AS i});
ok($cluster->wait_for('the log to be trimmed', sub { $cluster->status(1, 'first_slot') > $epoch_start + 1 }), 'the log is trimmed beside it');

# A leader that has just started knows the configuration before it knows the declarations.
$cluster->kill($_) for 1 .. 3;
$cluster->start(1 .. 3);
$cluster->wait_until_formed;
is($cluster->query(1, q{SELECT count(*) FROM paxoskv.configurations WHERE voters LIKE '%4=%'}), 0, 'it has never voted, even after a restart');

# ---------------------------------------------------------------- changing roles

$cluster->query(4, 'SELECT paxos_alter_node(4, voter => true)');
my $leader = $cluster->wait_for_leader;
$cluster->query($leader, "SELECT paxos_alter_node($leader, voter => false)");
isnt($cluster->wait_for_leader(not => $leader), $leader, 'a leader that becomes a replica hands over');
$cluster->query(1, "SELECT paxos_alter_node($leader, voter => true), paxos_alter_node(4, voter => false)");

$cluster->query(1, 'SELECT paxos_alter_node(5, preference => 7)');
$cluster->query(1, "SELECT paxos_replace_node(4, 5, '" . $cluster->new_server(5) . "')");
$cluster->forget_node(4);
$cluster->comes_to_show(1, $states, "$voters, 5 replica", 'the replacement of a replica is a replica');
is($cluster->query(1, 'SELECT zone, preference FROM paxoskv.nodes WHERE node_id = 5'), 'far|7', '... in the same zone, and keeps its own options');
like($cluster->answer(1, 'SELECT paxos_alter_node(4, preference => 1)')->{err}, qr/no longer a replica/, 'the old options are dropped with a notice');
is($cluster->query(1, q{SELECT string_agg(key, ' ') FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key LIKE '%/4'}),
	'preference/4', 'the ID of a removed node starts afresh');

# ---------------------------------------------------------------- the loss of the voters

$cluster->wait_until_equal;
$cluster->kill(3);
$cluster->wait_for('node 3 to be missed', sub { $cluster->try(1, 'SELECT paxos_transfer_leader(3)')->{err} =~ /not reachable/ });
$cluster->wait_for_leader;
like($cluster->answer(1, 'SELECT paxos_alter_node(2, voter => false)')->{err}, qr/no reachable majority/, 'a voter that is needed keeps its vote');
$cluster->kill(2);
ok($cluster->wait_for('the majority to be missed', sub { $cluster->refuses(1) }), 'a voter and a replica are no quorum');
$cluster->kill(1);
is($cluster->get(5, 'plum', 'local'), 'red', 'the replica alone serves local reads');
$cluster->wait_for('the replica to be forced',
	sub { $cluster->try(5, q{SELECT paxos_force_new_cluster(current_setting('paxoskv.cluster_name'), 'a flood')})->{ok} });
$cluster->put(5, 'fig', 'green');
is($cluster->query(5, q{SELECT paxos_get('fig'), paxos_get('plum')}), 'green|red', 'a new cluster can start from it');
like($cluster->answer(5, 'SELECT paxos_alter_node(5, voter => false)')->{err}, qr/last voter/, 'its only voter stays one');

done_testing();
