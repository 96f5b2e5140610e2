# Calls that meet a change which still waits, or a node that is down.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my %address = map { $_ => '127.0.0.1:' . $cluster->peer_port($_) } $cluster->ids;
my ($unused, $corrected) = map { '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
my $changes = q{SELECT string_agg(node_id || ' ' || wanted, ', ' ORDER BY node_id) FROM paxoskv.changes};
my $declared = q{SELECT max(revision) FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key LIKE 'node/%'};

# The SQLSTATE of a call on node 1.  One that has declared something is cancelled, if it still waits.
sub call
{
	my ($call) = @_;
	my $before = $cluster->query(1, $declared);
	my $client = $cluster->patient_client(1);
	my $backend = "FROM pg_stat_activity WHERE pid = " . $cluster->ask($client, 'SELECT pg_backend_pid()')->{value};
	$client->send("SELECT $call AS change");
	$cluster->wait_for("$call to end", sub {
			$cluster->query(1, "SELECT pg_cancel_backend(pid) $backend") if $cluster->query(1, $declared) ne $before;
			return $cluster->query(1, "SELECT state = 'idle' AND query LIKE '%AS change%' $backend") eq 't';
		});
	return ($cluster->answers_of($client))[0]{state};
}

# ---- node 4 is to take the place of node 3, and has not come yet

call("paxos_replace_node(3, 4, '$unused')");
is(call("paxos_add_node(5, '$unused')"), '22023', 'the address of a node that is still to come is taken');
is(call("paxos_move_node(3, '$address{3}')"), '55000', 'a node that is to go is not moved');
is($cluster->query(1, $changes), '3 false, 4 true', '... and is still to go');
call("paxos_replace_node(4, 5, '$unused')");
$cluster->wait_for('node 5 to be awaited in the place of node 4', sub { $cluster->query(1, $changes) =~ /5 true/ });
my $all_three = "SELECT paxos_set_nodes('1=$address{1},2=$address{2},3=$address{3}')";
$cluster->query(1, $all_three);

# ---- node 3 is down

$cluster->kill(3);
$cluster->node(1)->restart;    # it forgets what node 3 has said of its address
$cluster->wait_until_formed;
is(call("paxos_set_nodes('1=$address{1},3=$address{3}')"), '55000', 'a shorter list without a majority that answers is refused');
is($cluster->query(1, $changes), '', '... and leaves nothing that would happen later');
$cluster->query(1, $all_three);

call("paxos_replace_node(3, 3, '$unused')");
call("paxos_move_node(3, '$corrected')");
like($cluster->query(1, 'SELECT waits_for FROM paxoskv.changes'), qr/an empty server/,
	'a lost disk is still to be replaced when the address was corrected');

my $lag = 'SELECT lag_bytes FROM paxoskv.changes';
$cluster->put(1, 'large', 'x' x 100_000);
$cluster->comes_to_show(1, "SELECT ($lag) > 100000", 't', 'what a node lacks is shown');

# ---- more changes than are kept

$cluster->query(1, "SELECT paxos_remove_node(3, force_reason => 'it is gone')");
$address{4} = $cluster->new_server(4);
$cluster->query(1, "SELECT paxos_add_node(4, '$address{4}')");
$cluster->kill(4);
for my $id (1, 2)    # they forget what node 4 has said of its address
{
	$cluster->node($id)->restart;
	$cluster->wait_until_formed;
}
$cluster->query(1, "SELECT paxos_move_node(4, '" . ($_ % 2 ? $unused : $corrected) . "')") for 1 .. 110;
$cluster->comes_to_show(1, 'SELECT count(*) FROM paxoskv.configurations WHERE reason LIKE \'%has moved\'', '100', 'the last 100 changes are kept');

done_testing();
