# The server of a leader shuts down: another node leads before.  A majority is lost for good: the survivor that has most begins
# a new cluster, which grows again, and to which the old nodes are strangers.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $leader = $cluster->leader;
$cluster->put($leader, 'apple', 'green');

# ---- a shutdown

my $writer = $cluster->patient_client($leader % 3 + 1);
$cluster->node($leader)->stop('fast');
is($cluster->ask($writer, q{SELECT paxos_put('pear', 'yellow') > 0})->{value}, 't', 'writes go on when the leader shuts down');
my $next = $cluster->wait_for_leader(not => $leader);
is($cluster->status($next, 'epoch'), 2, 'because it had handed over');
is($cluster->query($next, q{SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:cluster'}), 0, 'which leaves no rows behind');
$cluster->start($leader);
$cluster->wait_until_equal;

# ---- nothing is lost

my $refused = $cluster->try(1, q{SELECT paxos_force_new_cluster('cluster1', 'by a slip')});
is($refused->{state}, '55000', 'no new cluster where a majority answers');
like($refused->{err}, qr/can reach a majority/, 'which is the reason');
is($cluster->try(1, q{SELECT paxos_force_new_cluster('another', 'x')})->{state}, '22023', 'nor of another name');

# ---- two are lost

my ($first, $second, $survivor) = $cluster->ids;
my $writers = PaxosKV::Writers->new($cluster, nodes => [$survivor], clients => 4);
$writers->run_until_done($survivor);
$cluster->kill($first);
$writers->run_until_done($survivor);
$cluster->put($survivor, 'fig', 'blue');
$writers->run(0.1);
$cluster->kill($second);
$cluster->wait_for('the majority to be missed', sub { $writers->run(0.1); $cluster->refuses($survivor) });
my $force = q{SELECT paxos_force_new_cluster('cluster1', 'two disks burnt')};
my $lost = 5 + $cluster->status($survivor, 'chosen_slot');    # as if the others had gone on without it
my $id = $cluster->wait_for('a survivor to begin a new cluster, once the outage is no short one',
	sub { $writers->run(0.1); my $try = $cluster->try($survivor, $force); return $try->{ok} && $try->{out} });
like($id, qr/^[0-9a-f]{32}$/, 'a survivor begins a new cluster');
is($cluster->status($survivor, 'cluster_id'), $id, 'and is in it');
is($cluster->get($survivor, $_->[0]), $_->[1], "$_->[0] is there") for [ 'apple', 'green' ], [ 'pear', 'yellow' ], [ 'fig', 'blue' ];
$writers->run_until_done($survivor);
$writers->finish;
is_deeply([ $writers->mistakes($survivor) ], [], 'so is all that it has acknowledged under load, and nothing that it has refused');
$cluster->put($survivor, 'plum', 'red');
is($cluster->query($survivor, "SELECT kind FROM paxos_watch($lost, 'none', '0')"), 'clear', 'a watcher that has seen lost writes starts over');
cmp_ok($cluster->query($survivor, q{SELECT paxos_lock('token')}), '>', 1e6, 'fencing tokens skip the lost ones');
is($cluster->query($survivor, 'SELECT voters FROM paxoskv.configurations ORDER BY epoch DESC LIMIT 1'),
	"$survivor=127.0.0.1:" . $cluster->peer_port($survivor), 'it votes alone');

# ---- the others come back, and are strangers

$cluster->start($first);
$cluster->wait_for('the old node to come up', sub { $cluster->try($first, 'SELECT paxos_status()')->{ok} });
ok($cluster->refuses($first) || $cluster->wait_for('its refusal', sub { $cluster->refuses($first) }), 'one that comes back takes no part');
$cluster->forget_node($_) for $first, $second;
my $address = $cluster->new_server(1);
$cluster->query($survivor, "SELECT paxos_add_node(1, '$address')");
$cluster->wait_until_formed;
is($cluster->get(1, 'plum'), 'red', 'a new server under its id joins');
$cluster->node($survivor)->restart;
$cluster->wait_until_equal;
pass('and both are the same after a restart');

# ---- a crash before the jump, and one before the tables have followed it

my $data = $cluster->node($survivor)->data_dir;
$cluster->stop($survivor);
system_or_bail('cp', '-a', $data, "$data.other");
$cluster->start($survivor);
$cluster->put($survivor, 'last', 'word');
$cluster->kill(1);
$cluster->suspend_at($survivor, 'before_forced_jump');
$cluster->wait_for('the majority to be missed', sub { $cluster->refuses($survivor) });
my $caller = $cluster->patient_client($survivor);
$cluster->wait_for('the call to be accepted', sub { $caller->send($force); !$caller->await(2) });
$cluster->wait_until_suspended($survivor);
$cluster->kill($survivor);
$cluster->disarm($survivor);
$cluster->node($survivor)->append_conf('postgresql.conf', "paxoskv.suspend_at = 'after_forced_jump'");
$cluster->start($survivor);
$cluster->wait_for('the jump', sub { slurp_file($cluster->node($survivor)->logfile) =~ /suspended at step "after_forced_jump"/ });
$cluster->kill($survivor);
$cluster->node($survivor)->append_conf('postgresql.conf', "paxoskv.suspend_at = ''");

# Exchanges the database for the other one, and keeps the log.
sub exchange_database
{
	my $log = 'paxoskv/pgsql_tmp_log';
	system_or_bail('sh', '-ec', "rm -rf '$data.other/$log'; mv '$data/$log' '$data.other/$log'; mv '$data' '$data.old'; mv '$data.other' '$data'; mv '$data.old' '$data.other'");
	return $cluster->start($survivor);
}
exchange_database();
$cluster->comes_to_show($survivor, 'SELECT role FROM paxos_status()', 'dormant', 'an older copy of the database does not follow the jump');
$cluster->stop($survivor);
exchange_database();
$cluster->wait_for('writes', sub { $cluster->try($survivor, q{SELECT paxos_put('after', 'all')})->{ok} });
$cluster->kill($survivor);
$cluster->start($survivor);
is($cluster->query($survivor, q{SELECT paxos_get('last'), paxos_get('after')}), 'word|all', 'crashes around the jump lose nothing');
done_testing();
