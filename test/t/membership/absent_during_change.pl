# Who was away while the members changed: an old member catches up over several epochs, one that was removed meanwhile learns
# it and harms nothing, its id belongs to a new server by then; and an empty server takes over the id of a lost disk by itself.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.segment_size = '1MB'\npaxoskv.log_retention = '16MB'\n");
my $voters = q{SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM paxoskv.nodes WHERE state = 'voter'};
my $epoch = 'SELECT max(epoch) FROM paxoskv.configurations';
my $n_keys = 0;

sub put_more { $cluster->put($_, 'key ' . ++$n_keys, $n_keys) for @_; return; }

# Each of those that are up, and members, has all keys.
sub check_rows
{
	my ($what) = @_;
	my @ids = $cluster->up_ids;
	put_more(@ids);
	$cluster->wait_until_equal;
	is(join(' ', map { $cluster->query($_, q{SELECT count(*) FROM paxos_prefix('key ')}) } @ids), join(' ', map { $n_keys } @ids),
		"$what: nodes @ids have all rows");
	return;
}

# ---- a member that was away for several epochs

for my $trimmed (0, 1)
{
	put_more(1 .. 3);
	$cluster->stop(3, 'immediate');
	my $before = $cluster->query(1, $epoch) || 1;
	my $address = $cluster->new_server(4);
	$cluster->query(1, "SELECT paxos_add_node(4, '$address')");
	for my $id (1, 2, 4, 1)
	{
		$cluster->query($id, "SELECT paxos_transfer_leader($id)");
		put_more($id);
	}
	$cluster->query(2, 'SELECT paxos_remove_node(4)');
	$cluster->forget_node(4);
	if ($trimmed)
	{
		$cluster->query($_, q{SELECT paxos_put('large', repeat('x', 1000000)) FROM generate_series(1, 12)}) for 1, 2;
		$cluster->wait_for("node $_ to forget the old epochs", sub { $cluster->query($_, 'SELECT paxos_trim()') > $cluster->query($_, 'SELECT max(slot) FROM paxoskv.configurations') }) for 1, 2;
	}
	cmp_ok($cluster->query(1, $epoch), '>', $before + 4, 'a member is away for several epochs');
	$cluster->expect_snapshot(3);
	$cluster->start(3);
	$cluster->wait_until_formed;
	check_rows($trimmed ? '... and comes back when the logs begin behind them' : '... and comes back');
}

# ---- one that was removed while it was away

$cluster->stop(3, 'immediate');
my $removed_in = $cluster->query(1, q{SELECT paxos_remove_node(3, force_reason => 'It''s "lost"')});
$cluster->wait_until_equal;
is($removed_in, $cluster->query(2, $epoch), 'a node that is down is removed');
like($cluster->query(1, 'SELECT reason FROM paxoskv.configurations ORDER BY epoch DESC LIMIT 1'), qr/node 3 leaves: It's "lost"/, '... with its reason kept');
put_more(1, 2);
my $led = 'SELECT leader_id, epoch, ballot FROM paxos_status()';
my $before = $cluster->query(1, $led);
$cluster->start(3);
$cluster->wait_for('the removed node to know', sub { $cluster->status(3, 'role') eq 'removed' });
is($cluster->try(3, q{SELECT paxos_put('a', 'b')})->{state}, '55000', '... it learns so when it comes back');
put_more(1, 2);
is($cluster->query(1, $led), $before, '... and the others go on as if it were not there');

# ---- its id belongs to another server

# The old one runs on, under the same id.
my $old = $cluster->node(3);
my %address = map { $_ => $cluster->new_server($_) } 3, 4, 5;
$cluster->query(1, "SELECT paxos_add_node(3, '$address{3}')");
$cluster->comes_to_show(3, $voters, '1 2 3', 'a new server has the id of a removed one');
is($old->safe_psql('postgres', 'SELECT role FROM paxos_status()'), 'removed', '... which still knows that it is none');
$old->restart;
$cluster->wait_for('the old one to come back', sub { $old->safe_psql('postgres', 'SELECT role FROM paxos_status()') eq 'removed' });
$old->stop;

# ---- two changes at once, through two nodes

my @clients = map { $cluster->patient_client($_) } 1, 2, 2;
$clients[0]->send("SELECT paxos_add_node(4, '$address{4}')");
$clients[1]->send("SELECT paxos_replace_node(3, 5, '$address{5}')");
$clients[2]->send('SELECT paxos_transfer_leader(2)');
is(join(' ', map { $_->{state} } $cluster->answers_of(@clients)), '00000 00000 00000', 'two changes at once, and another leader');
$cluster->forget_node(3);
$cluster->comes_to_show(1, $voters, '1 2 4 5', '... are both made');
check_rows('two at once');

# ---- an empty server takes over the id of a lost disk by itself

my $nodes = $cluster->query(1, q{SELECT string_agg(node_id || '=' || address, ',') FROM paxoskv.nodes WHERE node_id <> 2});
$cluster->query(1, "SELECT paxos_set_nodes('$nodes', replace_lost_after => '10 seconds')");
is($cluster->query(1, $voters), '1 4 5', 'who is not in the list goes');
$cluster->stop(2);
$cluster->forget_node(4);
$cluster->new_server(4);
$cluster->wait_for('the empty server to vote', sub {
		$cluster->query(1, $voters) eq '1 4 5' && $cluster->try(4, $voters)->{out} eq '1 4 5' && $cluster->status(4, 'role') eq 'follower';
	}, 5 * $cluster->patience);
pass('an empty server takes over the id of a lost disk by itself');
check_rows('a disk is lost');

# ---- a removed server joins again, with its old rows, as the hint in its log says

PostgreSQL::Test::Utils::system_or_bail('rm', '-r', $cluster->node(2)->data_dir . '/paxoskv');
$cluster->node(2)->append_conf('postgresql.conf', "paxoskv.join = '127.0.0.1:" . $cluster->peer_port(5) . "'\n");
$cluster->start(2);
$cluster->expect_snapshot(2);
$cluster->query(5, "SELECT paxos_add_node(2, '127.0.0.1:" . $cluster->peer_port(2) . "')");
$cluster->comes_to_show(2, $voters, '1 2 4 5', 'a removed server joins again');
check_rows('... with its old rows');

done_testing();
