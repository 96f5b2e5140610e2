# Operator mistakes during membership changes are refused or harmless: an unusable listen address, contradictory and repeated
# calls, a removed node that returns with its old database, and a node that still has the rows of another cluster.

use strict;
use warnings;

use File::Path qw(rmtree);
use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);
my $port = $cluster->peer_port(1);

sub refused
{
	my ($id, $statement, $state, $part) = @_;
	my $answer = $cluster->try($id, $statement);
	is($answer->{state}, $state, $statement);
	like($answer->{err}, $part, '... and says why');
	return;
}

# Its database stays as it is.
sub lose_log
{
	my ($id) = @_;
	$cluster->kill($id) if $cluster->is_up($id);
	rmtree($cluster->node($id)->data_dir . '/paxoskv/pgsql_tmp_log');
	$cluster->start($id);
	return;
}

# ---- a reload of settings that can't be used

$cluster->put(1, 'apple', 'green');
$cluster->query(1, "ALTER SYSTEM SET paxoskv.listen = '*:$port'");
$cluster->query(1, 'SELECT pg_reload_conf()');
$cluster->wait_for('the node to say that a secret is missing', sub { $cluster->status(1, 'detail') =~ /requires a secret/ });
$cluster->put(1, 'apple', 'red');
pass('a server that cannot begin to listen goes on serving');
$cluster->query(1, 'ALTER SYSTEM RESET paxoskv.listen');
$cluster->query(1, 'SELECT pg_reload_conf()');
$cluster->wait_for('nothing to be wrong where it is not to listen', sub { $cluster->status(1, 'detail') eq '' });
$cluster->write_secret($cluster->{secret_file}, 'apple');
$cluster->query(1, "ALTER SYSTEM SET $_") for "paxoskv.listen = '127.0.0.1:$port'", "paxoskv.secret_file = '$cluster->{secret_file}'";
$cluster->query(1, 'SELECT pg_reload_conf()');
$cluster->wait_for('the next reload to mend it', sub { $cluster->status(1, 'detail') eq '' });

# ---- two who want the opposite

my %address = map { $_ => $cluster->new_server($_) } 2, 3;
my $waiting = $cluster->client(1);
$waiting->send(q{SELECT paxos_add_node(7, '127.0.0.1:9')});
$cluster->wait_for('node 7 to be waited for', sub { $cluster->query(1, 'SELECT node_id FROM paxoskv.changes') eq '7' });
$cluster->query(1, 'SELECT paxos_remove_node(7)');
my ($undone) = $cluster->answers_of($waiting);
is($undone->{state}, '55000', 'who waits for a node that another call does not want any more is told so');
$cluster->query(1, "SELECT paxos_add_node($_, '$address{$_}')") for 2, 3;
$waiting->send(q{SELECT paxos_add_node(8, '127.0.0.1:9')});
$cluster->wait_for('node 8 to be waited for', sub { $cluster->query(1, 'SELECT node_id FROM paxoskv.changes') eq '8' });
kill KILL => $waiting->{pid};
$cluster->wait_for('the wait to end with its client', sub {
		$cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_add_node(8%'}) eq '0';
	});
$cluster->query(1, 'SELECT paxos_remove_node(8)');
refused(1, q{SELECT paxos_replace_node(2, 3, '127.0.0.1:9')}, '22023', qr/node 3 is already a member/);

# ---- a server that was removed comes back with its old database

$cluster->query(1, 'SELECT paxos_remove_node(3)');
$cluster->wait_for('it to know', sub { $cluster->status(3, 'role') eq 'removed' });
$cluster->put(1, 'pear', 'yellow');
lose_log(3);
$cluster->wait_for('it to ask for the call', sub { index($cluster->status(3, 'detail'), 'SELECT paxos_add_node(3') >= 0 });
$cluster->expect_snapshot(3);
$cluster->query(1, "SELECT paxos_add_node(3, '$address{3}')");
is($cluster->get(3, 'pear'), 'yellow', 'a removed server joins again with an empty log directory');

# ---- a lost log, and the call twice

lose_log(3);
$cluster->wait_for('it to report the loss', sub { $cluster->query(3, 'SELECT paxoskv.read_join_state()') eq 'lost' });
$cluster->expect_snapshot(3);
$cluster->query(1, "SELECT paxos_replace_node(3, 3, '$address{3}')") for 1, 2;
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.changes'), 0, 'a replacement that is asked for again is there already');
$cluster->wait_until_equal;

# ---- the rows of another cluster

$cluster->kill($_) for 2, 3;
$cluster->wait_for('the majority to be gone', sub { $cluster->refuses(1) });
$cluster->wait_for('a new cluster, once the outage is no short one',
	sub { $cluster->try(1, qq{SELECT paxos_force_new_cluster('$cluster->{name}', E'it''s "burnt"\\n')})->{ok} });
lose_log(2);
$cluster->wait_for('the old node to keep its rows',
	sub { $cluster->status(2, 'detail') =~ /the database contains the data of another cluster/i });
is($cluster->get(2, 'pear', 'local'), 'yellow', 'rows of another cluster stay until somebody drops them');
$cluster->query(2, 'DROP EXTENSION paxoskv');
$cluster->create_extension(2);
$cluster->node(2)->restart;
$cluster->expect_snapshot(2);
$cluster->query(1, "SELECT paxos_add_node(2, '$address{2}')");
$cluster->wait_until_equal;
done_testing();
