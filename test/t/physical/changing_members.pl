# A cluster grows from one node, and replaces all its nodes under load.  A node returns after the log and the WAL have left it behind.

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 1, grows => 1, conf => "paxoskv.log_retention = '16MB'\n");
my ($rows, $puts) = (0, 0);

sub work
{
	my $primary = $cluster->primary;
	$cluster->query($primary, "INSERT INTO t VALUES (1); SELECT paxos_increment('n')");
	return ++$rows;
}

sub has_everything
{
	my ($what) = @_;
	$cluster->is_everywhere("SELECT count(*), paxos_get('n', consistency => 'local') FROM t", "$rows|$rows", $what);
	return;
}

sub voters { return $cluster->query($cluster->primary, "SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM paxoskv.nodes WHERE voter"); }

work();
$cluster->stop(1);
$cluster->start(1);
work();
has_everything('a single node commits without a standby, also after a restart');

for my $id (2, 3)
{
	my $address = $cluster->new_server($id);
	$cluster->query(1, "SELECT paxos_add_node($id, '$address')");
	work();
}
has_everything('two more nodes clone it');
is(voters(), '1 2 3', '... and vote');
is($cluster->query(1, "SELECT string_agg(sync_state, ' ') FROM pg_stat_replication"), 'quorum quorum', '... on the WAL too');

# ---------------------------------------------------------------- retention (U19, U25)

my $kept = "SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = 'paxoskv'";

# Waiting for their restartpoints would leave bulk loads without segments to recycle.
$cluster->query(1, 'CHECKPOINT');
ok($cluster->wait_for('the slot to advance', sub { $cluster->query(1, "SELECT ($kept) = redo_lsn FROM pg_control_checkpoint()") eq 't' }),
	'the primary keeps no WAL from before a checkpoint that the standbys have replayed');

sub write_a_lot
{
	for (1 .. 3)
	{
		$cluster->query(1, "SELECT count(paxos_put('k', repeat(md5(i::text), 30000))) FROM generate_series(1, 12) i");
		$cluster->query(1, 'CREATE TABLE IF NOT EXISTS filler (); SELECT pg_switch_wal(); INSERT INTO filler DEFAULT VALUES') for 1 .. 3;
		$cluster->settle;
		$cluster->query($_, 'CHECKPOINT') for $cluster->up_ids;
	}
	return work();
}

$cluster->rejoins(3);
my $slot = $cluster->status(3, 'last_slot');
$cluster->kill(3);
write_a_lot();
$cluster->wait_for("node $_ to trim its log", sub { $cluster->query(1, "SELECT paxos_put('k', repeat('x', 500000))"); $cluster->status($_, 'first_slot') > $slot + 20 })
  for 1, 2;
for my $successor (2, 1, 2)
{
	my $session = $cluster->client(3 - $successor);
	$session->ask('CREATE TEMPORARY TABLE scratch ()');
	is($cluster->try($successor, "SELECT paxos_transfer_primary($successor)")->{err}, '', "node $successor takes over although only two voters run");
	$cluster->settle;
}
$cluster->start(3);
has_everything('a node returns after the log was trimmed and the primary has changed');
is($cluster->rejoins(3), '', '... by streaming the WAL that a standby has retained');
like(PostgreSQL::Test::Utils::slurp_file($cluster->node(3)->logfile), qr/has fetched the control state/, '... and by fetching the control state');
$cluster->transfer(3);
work();
has_everything('... and can then apply the keys as the primary');

$cluster->transfer(1);
$cluster->settle;
$cluster->configure($_, "max_slot_wal_keep_size = '32MB'\n") for $cluster->ids;
$cluster->rejoins(3);
$cluster->kill(3);
write_a_lot();
cmp_ok($cluster->query(1, "SELECT pg_current_wal_lsn() - ($kept)"), '<', 48 << 20, 'a dead node holds only a limited amount of WAL');
$cluster->start(3);
has_everything('... and returns');
is($cluster->rejoins(3), 'clone', '... by a clone');

# ---------------------------------------------------------------- replacing every node (U11)

$cluster->configure($_, "max_slot_wal_keep_size = -1\n") for $cluster->ids;
my @addresses = map { "$_=" . $cluster->new_server($_) } 4 .. 6;
my $caller = $cluster->client(1);
$caller->send("SELECT paxos_set_nodes('${\join ',', @addresses}')");
$cluster->wait_for('the new nodes to take over', sub {
		my $primary = $cluster->primary;
		$cluster->try($primary, 'INSERT INTO filler DEFAULT VALUES');
		return $primary > 3 && $cluster->try($primary, 'SELECT count(*) FROM paxoskv.nodes')->{out} eq '3';
	}, 3 * $cluster->patience);
$cluster->forget_node($_) for 1 .. 3;
is(voters(), '4 5 6', 'all nodes can be replaced at once');
work();
has_everything('... without a loss');

my $lost = $cluster->settle;
$cluster->kill($lost);
work();
$cluster->forget_node($lost);
{
	local $cluster->{keeps_data} = 1;
	delete $cluster->{read}{$lost};
	my $address = $cluster->new_server($lost);
	$caller = $cluster->client($cluster->primary);
	$caller->send("SELECT paxos_replace_node($lost, $lost, '$address')");
}
ok($cluster->wait_for_log($lost, qr/has data that is not the cluster's/), 'a new server keeps its data until the operator agrees');
$cluster->permit_replacing($lost);
is($caller->await($cluster->patience)->{state}, '00000', '... and then replaces a lost primary');
has_everything('... with all data');

$cluster->query($cluster->primary, "SELECT paxos_alter_node($lost, preference => 5)");
ok($cluster->wait_for('the preferred node', sub { $cluster->primary == $lost }), 'the primary moves to a preferred node');

done_testing();
