# A logical subscriber has exactly the rows of the store, whatever changes them: commands of all kinds, a node's rows taken
# anew, and the table loaded from another node.  A publication that could not tell what is deleted (version 0.2.0 let it be
# made, and so does a server without the library) keeps nothing from being applied.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Node;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "wal_level = logical\nmax_wal_senders = 5\npaxoskv.commit_timeout = '60s'\n");
my $node = $cluster->node(3);

# Statements in a server that does not know of paxoskv's protection.
sub behind_its_back
{
	my (@statements) = @_;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$node->restart;
	$node->safe_psql('postgres', $_) for @statements;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'\n");
	$node->restart;
	$cluster->wait_until_formed;
	return;
}

my $other = PaxosKV::Node->new('subscriber');
$other->init;
$other->start;
$other->safe_psql('postgres', <<'SQL');
CREATE SCHEMA paxoskv;
CREATE TABLE paxoskv.kv (partition text, key text, value text, value_kind smallint, revision bigint,
	create_revision bigint, written_at timestamptz, hash bytea, PRIMARY KEY (partition, key));
SQL

sub same_rows
{
	my ($what) = @_;
	my $all = "SELECT count(*), md5(string_agg(kv::text, ' ' ORDER BY partition COLLATE \"C\", key COLLATE \"C\")) FROM paxoskv.kv";
	$cluster->wait_until_equal;
	my $expected = $cluster->query(3, $all);
	$cluster->wait_for("the subscriber to have the rows: $what", sub { $other->safe_psql('postgres', $all) eq $expected });
	pass("$what: the subscriber has the " . ($expected =~ s/\|.*//r) . ' rows of the store');
	return;
}

# ---------------------------------------------------------------- commands, also beside publications of an earlier version

behind_its_back("CREATE PUBLICATION old_filter FOR TABLE paxoskv.kv WHERE (value <> 'x')",
	'CREATE PUBLICATION old_columns FOR TABLE paxoskv.kv (partition, value), paxoskv.state (applied_slot),'
	  . ' paxoskv.requests (slot), paxoskv.void_numbers (number), paxoskv.closed_sessions (node_id)');
$cluster->query(3, 'CREATE PUBLICATION kv FOR TABLE paxoskv.kv');
$cluster->query(1, q{SELECT paxos_batch('{a,b,c,x}', '{1,2,3,x}'), paxos_put('a', 'apart', 'other')});
$other->safe_psql('postgres', "CREATE SUBSCRIPTION kv CONNECTION '" . $node->connstr . " dbname=postgres' PUBLICATION kv");
same_rows('as it begins');

$cluster->query(1, $_) for q{SELECT paxos_put('a', repeat('long ', 10000))}, q{SELECT paxos_put('a', 'short', request_id => 'once')},
  q{SELECT paxos_delete('x')}, q{SELECT paxos_insert('d', '4')}, q{SELECT paxos_cas('b', '2', '22')};
same_rows('after puts and a delete');
$cluster->query(2, q{SELECT paxos_batch(array_agg('k' || i), array_agg(i::text)) FROM generate_series(1, 3000) AS i});
$cluster->query(2, q{SELECT paxos_txn('[{"key": "k1", "exists": true}]',
	'[{"op": "put", "key": "t", "value": "1"}, {"op": "delete", "key": "k2"}, {"op": "put", "key": "k3", "value": "3!"}]', '[]')});
same_rows('after a batch and a transaction');
$cluster->query(3, q{SELECT paxos_clear('other')});
same_rows('after a clear');
$cluster->query(3, "SELECT paxos_clear_all('$cluster->{name}')");
$cluster->query(3, q{SELECT paxos_put('k3', 'again')});
same_rows('after a clear of all');
is($cluster->query(3, q{SELECT outcome FROM paxos_outcome('never used', give_up => true)}), 'not applied', 'a request id is given up');
$cluster->query(3, q{SELECT paxos_put('k4', 'behind it')});
same_rows('after that');
is($cluster->status(3, 'detail'), '', 'nothing is wrong with apply');

# ---------------------------------------------------------------- rows of another node

$cluster->query(1, q{SELECT paxos_batch(array_agg('k' || i), array_agg(i::text)) FROM generate_series(1, 2000) AS i});
same_rows('before it changes');
behind_its_back('DROP PUBLICATION old_filter, old_columns', "DELETE FROM paxoskv.kv WHERE key IN ('k7', 'k8')", "UPDATE paxoskv.kv SET value = 'forged' WHERE key < 'k2'");
$cluster->wait_until_connected(3);
$cluster->wait_for('node 3 to take the rows of another one', sub { $cluster->try(3, 'SELECT paxos_resync()')->{ok} });
is($cluster->query(3, q{SELECT count(*) FROM paxoskv.kv WHERE value = 'forged'}), 0, 'what was changed on the publisher is mended');
same_rows('after a resync');

$cluster->wait_until_equal;
my $left_at = $cluster->status(3, 'last_slot');
$cluster->stop(3);
$cluster->expect_snapshot(3);
$cluster->query(1, q{SELECT paxos_batch(array_agg('k' || i), array_agg('new'::text)) FROM generate_series(1000, 3000) AS i});
$cluster->query(1, q{SELECT paxos_delete('k' || i) FROM generate_series(1, 20) AS i});
for my $id (1, 2)
{
	$cluster->wait_until_equal(1, 2);
	$cluster->wait_for("the log of node $id to begin behind what node 3 has",
		sub { $cluster->query($id, 'SELECT paxos_trim()') > $left_at + 1 });
}
$cluster->start(3);
$cluster->wait_for('node 3 to load the table',
	sub { slurp_file($node->logfile) =~ /has loaded the rows of node \d.*has loaded the rows of node \d/s });
same_rows('after a snapshot');
is($cluster->agreeing(3), 3, 'all nodes agree');

$other->safe_psql('postgres', 'DROP SUBSCRIPTION kv');
$other->stop;
done_testing();
