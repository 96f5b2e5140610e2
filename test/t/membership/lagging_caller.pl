# A membership call takes earlier calls into account, even on a node that has not applied them yet.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($lagging) = grep { $_ != $leader } $cluster->ids;
my $caller = $cluster->client($lagging);
my $pid = $caller->ask('SELECT pg_backend_pid()')->{value};
my $address = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $wanted = 'SELECT count(*) FROM paxoskv.changes WHERE wanted AND node_id > 3';

# Returns the SQLSTATE of a call that begins before its node knows that an absent server is to be added.
sub call_after_adding
{
	my ($id, $call) = @_;
	my $adder = $cluster->client($leader);
	$cluster->suspend_worker($lagging, 'apply worker');
	$adder->send("SELECT paxos_add_node($id, '$address')");
	$cluster->wait_for('the declaration', sub { $cluster->query($leader, $wanted) });
	$caller->send("SELECT $call /* $id */");
	$cluster->wait_for('the call to wait or end', sub {
		$cluster->query($lagging, "SELECT 1 FROM pg_stat_activity WHERE pid = $pid AND wait_event IS NOT NULL AND query LIKE '%/* $id */%'");
	});
	$cluster->resume($lagging);
	return ($cluster->answers_of($caller))[0]{state};
}

is(call_after_adding(4, 'paxos_remove_node(4)'), '00000', 'paxos_remove_node() knows the new node');
$cluster->comes_to_show($leader, $wanted, 0, '... and removes it');
is(call_after_adding(5, "paxos_set_nodes(current_setting('paxoskv.peers'))"), '00000', 'paxos_set_nodes() succeeds');
$cluster->comes_to_show($leader, $wanted, 0, '... and removes the node that it does not list');

my $adder = $cluster->client($leader);
$cluster->suspend_at($lagging, 'members_checked');
$caller->send("SELECT paxos_set_nodes(current_setting('paxoskv.peers'))");
$cluster->wait_until_suspended($lagging);
$adder->send("SELECT paxos_add_node(6, '$address')");
$cluster->wait_for('the declaration', sub { $cluster->query($leader, $wanted) });
$cluster->resume($lagging);
is(($cluster->answers_of($caller))[0]{state}, '55000', 'paxos_set_nodes() fails if a concurrent call has added a node that it does not list');
$cluster->query($lagging, "SELECT paxos_set_nodes(current_setting('paxoskv.peers'))");
$cluster->comes_to_show($leader, $wanted, 0, '... and removes that node when it is repeated');

done_testing();
