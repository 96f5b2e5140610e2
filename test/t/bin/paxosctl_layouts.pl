# Larger and smaller layouts with witnesses, and those that are refused (G14).

use strict;
use warnings;

use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new(physical => 1);
my @small = ("paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '5s'", 'shared_buffers = 16MB');
$cluster->plain_server($_, @small) for 1 .. 5;

sub on { my ($id, $sql) = @_; return $cluster->node($id)->safe_psql('shop', $sql); }
sub error_of { my ($id, $sql) = @_; return ($cluster->node($id)->psql('shop', $sql))[2]; }
sub voters { return on(1, "SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM paxoskv.nodes WHERE voter"); }
my $outnumber = qr/the voters with data must outnumber the witnesses/;

# The command would refuse, so the server gets the setting after it has been configured as a data node.
sub configure_witness
{
	my ($id) = @_;
	$cluster->set_up($id, 'join', '-y', '--force', '--restart-command', 'true');
	$cluster->node($id)->append_conf('postgresql.conf', 'paxoskv.witness = on');
	return $cluster->node($id)->restart;
}

subtest 'a cluster of keys' => sub {
	like($cluster->set_up(5, 'init', '-y'), qr/^0 /, 'is set up');
	like($cluster->set_up(4, 'join', '--witness', '-y'), qr/^2 .*--witness is only for a cluster in physical mode/s, '... and can have no witness');
	$cluster->stop(5);
	$cluster->plain_server(5, @small);
};

subtest 'the keys are in another database' => sub {
	$cluster->node(1)->safe_psql('postgres', 'CREATE DATABASE shop');
	$cluster->set_up(1, 'init', '--physical', '-y', '-d', 'shop');
	$cluster->ctl(1, '-d', 'shop', 'settings', 'set', 'paxoskv.max_replay_backlog', '20s', 'work_mem', '5MB');
	$cluster->set_up(2, 'join', '-y');
	$cluster->node(3)->safe_psql('postgres', 'CREATE TABLE precious ()');
	like($cluster->set_up(3, 'join', '--witness', '--discard-old', '-y'), qr/^2 .*not empty.*needs a new data directory/s, 'a server with data is refused');
	$cluster->node(3)->safe_psql('postgres', 'DROP TABLE precious');
	like($cluster->set_up(3, 'join', '--witness', '-y', '--restart-command', 'true'), qr/^3 .*has not been restarted/s, 'a join is interrupted');
	like($cluster->set_up(3, 'join', '--witness', '-y'), qr/^0 .*node 3, a witness.*healthy/s, '... and resumed');
	is(on(3, "SELECT current_setting('paxoskv.max_replay_backlog'), current_setting('work_mem')"), '20s|4MB', "of the shared settings, it has paxoskv's");
	like($cluster->ctl(3, '-d', 'shop', 'status'), qr/^0 .*\bwitness\b/s, 'it answers in that database');
};

subtest 'a second witness that is added by hand' => sub {
	configure_witness(4);
	like(error_of(1, "SELECT paxos_add_node(4, '" . $cluster->address(4) . "')"), qr/$outnumber.*continues/s, 'the call gives the reason instead of waiting');
	like(on(1, 'SELECT waits_for FROM paxoskv.changes'), qr/more voters with data/, '... as does the view');
	is(voters(), '1 2 3', '... and the node has no vote');
	like($cluster->set_up(5, 'join', '-y'), qr/^0 .*healthy/s, 'a third data node joins');
	is(voters(), '1 2 3 4 5', '... and then both vote');
	like(error_of(1, 'SELECT paxos_remove_node(5)'), $outnumber, 'that node has to stay');
	on(1, 'SELECT paxos_remove_node(4)');
	$cluster->stop(4);
	ok($cluster->wait_for('health', sub { $cluster->ctl(1, '-d', 'shop', 'health') =~ /^0 / }), 'three data nodes and one witness are healthy');
};

subtest 'a data node is lost for good' => sub {
	on(1, 'SELECT paxos_remove_node(5)');
	$cluster->stop(5);
	$cluster->kill(2);
	$cluster->wait_for('its absence', sub { on(1, 'SELECT connected FROM paxoskv.nodes WHERE node_id = 2') eq 'f' });
	$cluster->plain_server(2, @small);
	configure_witness(2);
	like(error_of(1, "SELECT paxos_replace_node(2, 2, '" . $cluster->address(2) . "')"), $outnumber, 'a witness does not get its vote');
	like($cluster->ctl(1, '-d', 'shop', 'health'), qr/^1 .*Only 1 of 2 voters have data/s, '... and health says what is missing');
	$cluster->stop(2);
	like($cluster->ctl(1, 'leave', '--keep', '-y'), qr/^0 .*open to its applications/s, 'the other one removes all others at once');
	is(on(1, 'CREATE TABLE alone AS SELECT 1 AS n; TABLE alone'), 1, '... and goes on alone');
	like($cluster->ctl(3, 'leave', '-y'), qr/^0 .*plain server/s, 'the witness leaves too');
	ok(!-e $cluster->node(3)->data_dir . '/pg_wal/pgsql_tmp_stored', '... without its WAL');
};

done_testing();
