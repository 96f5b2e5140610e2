# What the functions that change members refuse; and a server that began alone, and listens after a reload.

use strict;
use warnings;

use File::Path ();
use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);

# [ statement, SQLSTATE, a part of the message ]
my @refused = (
	[ q{SELECT paxos_add_node(0, 'db2:7432')}, '22023', 'invalid node ID' ],
	[ q{SELECT paxos_add_node(NULL, 'db2:7432')}, '22004', 'must not be null' ],
	[ q{SELECT paxos_add_node(2, 'db2')}, '22023', 'invalid address' ],
	[ q{SELECT paxos_add_node(2, 'db''2:7432; DROP TABLE x')}, '22023', 'invalid address' ],
	[ q{SELECT paxos_remove_node(7)}, '22023', 'has no node 7' ],
	[ q{SELECT paxos_remove_node(1)}, '55000', 'last node' ],
	[ q{SET statement_timeout = '20s'; SELECT paxos_remove_node(1, 'all the same')}, '55000', 'last node' ],
	[ q{SELECT paxos_remove_node(1, '')}, '22023', 'must be 1 to' ],
	[ q{SELECT paxos_replace_node(7, 8, 'db8:7432')}, '22023', 'has no node 7' ],
	[ q{SELECT paxos_set_nodes('')}, '22023', 'is empty' ],
	[ q{SELECT paxos_set_nodes('1=a:1,1=b:1')}, '22023', 'listed twice' ],
	[ q{SELECT paxos_set_nodes('1=a:1,2=b:1', '1 second')}, '22023', 'must be between 10 seconds' ],
	[ q{SELECT paxos_transfer_leader(2)}, '22023', 'is not a voting member' ],
	[ q{SELECT paxos_transfer_leader()}, '55000', 'no other node can become the leader' ],
	[ q{SELECT paxos_force_new_cluster('cluster1', 'because')}, '55000', 'can reach a majority' ],
	[ q{SELECT paxos_put('node/2', 'in', 'paxoskv:cluster')}, '42501', 'is reserved for paxoskv' ],
	[ q{SELECT paxos_clear('paxoskv:cluster')}, '42501', 'is reserved for paxoskv' ],
	[ q{BEGIN READ ONLY; SELECT paxos_add_node(2, 'db2:7432')}, '25006', 'read-only' ],
);
for (@refused)
{
	my ($statement, $state, $part) = @$_;
	my $answer = $cluster->try(1, $statement);
	is($answer->{state}, $state, $statement);
	like($answer->{err}, qr/\Q$part\E/, '... and says why');
}
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.changes'), 0, 'none of that has left anything behind');

# ---- from one that does not listen to two

my $port = $cluster->peer_port(1);
$cluster->write_secret($cluster->{secret_file}, 'apple');
$cluster->query(1, "ALTER SYSTEM SET $_") for "paxoskv.listen = '127.0.0.1:$port'", "paxoskv.secret_file = '$cluster->{secret_file}'";
$cluster->query(1, 'SELECT pg_reload_conf()');
$cluster->put(1, 'apple', 'green');
my $address = $cluster->new_server(2);
my $waiting = $cluster->client(1);
$waiting->send("SELECT paxos_add_node(2, '$address', request_id => 'add two')");
my ($added) = $cluster->answers_of($waiting);
is($added->{state}, '00000', 'a server that began to listen with a reload gets another node');
$cluster->wait_until_equal;
is($cluster->query(2, "SELECT paxos_add_node(2, '$address', request_id => 'add two')"),
	$cluster->query(1, 'SELECT max(epoch) FROM paxoskv.configurations'), 'the same request again changes nothing');
is($cluster->query(1, 'SELECT voters FROM paxoskv.configurations ORDER BY epoch DESC LIMIT 1'),
	"1=127.0.0.1:$port,2=$address", 'the first one has an address now');
$cluster->wait_until_formed;

# ---- a wait is cancelled, the change goes on

$waiting->send(q{SELECT paxos_add_node(3, '127.0.0.1:9')});
$cluster->wait_for('it to be declared', sub { $cluster->query(1, 'SELECT node_id FROM paxoskv.changes') eq '3' });
$cluster->query(1, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE '%paxos_add_node(3%' AND pid <> pg_backend_pid()});
my ($cancelled) = $cluster->answers_of($waiting);
is($cancelled->{state}, '57014', 'a wait can be cancelled');
$cluster->comes_to_show(2, 'SELECT node_id, wanted FROM paxoskv.changes', '3|t', 'what was declared goes on');
$cluster->query(2, 'SELECT paxos_remove_node(3)');
$cluster->wait_until_equal;

# ---- a server that has a cluster of its own

my $other = PaxosKV::Cluster->new(nodes => 1, grows => 1, start => 0, conf => "paxoskv.cluster_name = 'cluster1'\n");
my $taken = '127.0.0.1:' . $other->peer_port(1);
$other->node(1)->append_conf('postgresql.conf', "paxoskv.node_id = 4\npaxoskv.peers = '4=$taken'\n");
$other->start(1);
$other->create_extension(1);

# On a busy machine its answer may come too late: the call then waits as for a server that is not there yet.
sub try_to_add
{
	my ($id, $expected) = @_;
	return $cluster->wait_for("the other server's answer", sub {
			my $answer = $cluster->try(1, "SET statement_timeout = '3s'; SELECT paxos_add_node($id, '$taken')");
			$cluster->answer(1, "SELECT paxos_remove_node($id)") if $answer->{state} ne '55000';
			return $answer->{err} =~ $expected && $answer;
		});
}
like(try_to_add(4, qr/not configured to join as node 4/)->{err}, qr/DETAIL:  It does not have paxoskv.join set/, 'a notice names a missing setting');
$other->put(1, 'pear', 'its own');
like(try_to_add(5, qr/not configured to join as node 5/)->{err}, qr/DETAIL:  It has a different paxoskv.node_id/, 'a notice names a wrong id');
my $not_empty = try_to_add(4, qr/server at "\Q$taken\E" is not empty/);
is($not_empty->{state}, '55000', 'a server of another cluster is refused');
like($not_empty->{err}, qr/HINT: .*remove its log directory/, '... with the way out');
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.changes WHERE wanted'), 0, '... and is not declared');
is($other->get(1, 'pear'), 'its own', '... nor changed');

$other->node(1)->stop('fast');
File::Path::rmtree($other->node(1)->data_dir . '/paxoskv/pgsql_tmp_log');
$other->node(1)->append_conf('postgresql.conf', "paxoskv.join = '127.0.0.1:$port'\n");
$other->start(1);
$other->wait_for('it to keep its rows', sub { $other->status(1, 'role') eq 'outsider' });
$other->query(1, 'DROP EXTENSION paxoskv; CREATE EXTENSION paxoskv');
$other->node(1)->restart;
$other->expect_snapshot(1);
$cluster->query(1, "SELECT paxos_add_node(4, '$taken')");
is($other->query(1, q{SELECT paxos_get('apple'), paxos_get('pear')}), 'green|', 'as the hint says it joins, and has the rows of this cluster');
done_testing();
