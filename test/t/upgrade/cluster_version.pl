# The cluster version rises once all members support it, never goes back, and keeps out nodes of 0.7.0 from then on (X7).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
my $older = "$ENV{TESTDIR}/released/0.4.0/pg";
plan skip_all => 'the releases were not built: test/upgrade/make-released' if grep { !-x "$_/bin/postgres" } $released, $older;

my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $released);
my $versions = q{SELECT max(key) FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key LIKE 'version/%'};
my $refusal = qr/runs paxoskv older than the cluster version; upgrade/;
my $ctl = PaxosKV::Ctl->new($cluster, 1);
my $old_backup = PostgreSQL::Test::Utils::tempdir() . '/old.pxb';

sub restart_with { $cluster->restart_with(@_); return $cluster->wait_until_formed; }
sub comes_to_log { my ($id, $pattern, $name) = @_; return ok($cluster->wait_for($name, sub { slurp_file($cluster->node($id)->logfile) =~ $pattern }), $name); }

sub make_leader
{
	my ($id) = @_;
	return $cluster->wait_for("node $id to lead", sub { $cluster->answer($id, "SELECT paxos_transfer_leader($id)")->{ok} });
}

# The leader's lease keeper would raise the version.  It ends a lease in the same turn, so two leases take at least one whole turn.
sub stays_unraised
{
	my ($leader, $name) = @_;
	make_leader($leader);
	for (1, 2)
	{
		$cluster->query($leader, q{SELECT paxos_lease(3 * current_setting('paxoskv.election_timeout')::interval)});
		$cluster->wait_for('the lease to end', sub { $cluster->query($leader, 'SELECT count(*) FROM paxoskv.leases') == 0 });
	}
	return is($cluster->query($leader, $versions), 'version/6', $name);
}

$cluster->put(1, 'apple', 'green');
like(join(' ', $ctl->run('backup', '--fast', $old_backup)), qr/^0 /, 'a backup is taken before the upgrade');

restart_with(undef, 1);
like(join(' ', $ctl->run('restore', $old_backup)), qr/cannot restore while node [23] is not known to run this version/,
	'a restore, which could raise the version, is refused beside nodes of 0.7.0');
restart_with(undef, $_) for 2, 3;
stays_unraised(1, 'the version stays while the cluster can be downgraded');
restart_with($released, 3);
$cluster->query(1, 'ALTER EXTENSION paxoskv UPDATE');
stays_unraised(1, '... and while a member runs 0.7.0');
$cluster->stop(3);
$cluster->stop(1);
$cluster->start(1);
$cluster->wait_until_formed;
stays_unraised(1, '... even if that member is down, and the leader has not met it since its start');

# Node 1 knows that node 2 runs the new version.  That node misses the change, and is downgraded in the meantime.
$cluster->stop(2);
$cluster->restart_with(undef, 3);
make_leader(1);
$cluster->comes_to_show($_, $versions, 'version/8', "it rises on node $_ once all members are known to be upgraded") for 1, 3;

$cluster->restart_with($released, 2);
comes_to_log(2, qr/this node $refusal this node$/m, 'a member cannot come back with 0.7.0');
$cluster->comes_to_show(1, "SELECT connected, trouble ~ 'older than the cluster version' FROM paxoskv.nodes WHERE node_id = 2",
	'f|t', '... and paxoskv.nodes says why');

$cluster->put(1, 'apple', 'red');
$cluster->restart_with(undef, 1, 3);
$cluster->put(1, 'apple', 'yellow');
$cluster->comes_to_show($_, "SELECT connected, trouble ~ 'older than the cluster version' FROM paxoskv.nodes WHERE node_id = 2",
	'f|t', "node $_ still refuses it after a restart") for 1, 3;
is($cluster->query(2, q{SELECT value FROM paxoskv.kv WHERE key = 'apple'}), 'green', '... and it has applied nothing new');
restart_with(undef, 2);
is($cluster->get(2, 'apple'), 'yellow', 'it catches up once it is upgraded');
$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for 2, 3;

$cluster->query(1, q{SELECT paxos_delete('apple')});
$cluster->expect_snapshot($cluster->ids);
like(join(' ', PaxosKV::Ctl->new($cluster, 1)->run('restore', $old_backup)), qr/^0 /, 'the backup of 0.7.0 is restored');
$cluster->wait_until_formed;
is($cluster->query($_, "SELECT paxos_get('apple'); $versions"), "green\nversion/8", "... and node $_ keeps the version") for $cluster->ids;

$cluster->{new_install_path} = $released;
my $address = $cluster->new_server(4);
comes_to_log(4, qr/this node $refusal this node$/m, 'a server of 0.7.0 cannot join');
like($cluster->try(1, "SET statement_timeout = '3s'; SELECT paxos_add_node(4, '$address')")->{err},
	qr/too old for this cluster/, '... and paxos_add_node() says so');
restart_with(undef, 4);
is($cluster->get(4, 'apple'), 'green', 'it joins once it is upgraded');
$cluster->discard;

# In the first epoch, paxos_clear_all() used to clear the cluster's own partition too.  The nodes crash, because a leader that shuts down hands
# over, which begins the second epoch.  The leases are in the format of the releases before 0.6.0.
$cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $older);
my $old_token = $cluster->query(1, q{SELECT paxos_lock('queue', '1 h')});
$cluster->query(1, "SELECT paxos_lease_put($old_token, 'leased', '')");
$cluster->stop($_, 'immediate') for $cluster->ids;

# The version cannot rise while node 3 is down.
$cluster->restart_with(undef, 1, 2);
$cluster->query($_, q{ALTER EXTENSION paxoskv UPDATE TO '0.7.0'}) for 1, 2;
$cluster->wait_until_formed;
my @waiters = ($cluster->patient_client(2));
$waiters[0]->send(q{SELECT paxos_lock('queue')});
$cluster->comes_to_show(1, 'SELECT count(*) FROM paxoskv.locks', 2, 'a lock of 0.4.0 gets a waiter before the version rises');
$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for 1, 2;
$cluster->restart_with(undef, 3);
$cluster->query(3, 'ALTER EXTENSION paxoskv UPDATE');
$cluster->wait_until_formed;
push @waiters, $cluster->patient_client(3);
$cluster->comes_to_show(1, $versions, 'version/8', 'the version rises after an upgrade with all nodes stopped');
$waiters[1]->send(q{SELECT paxos_lock('queue')});
$cluster->comes_to_show(1, q{SELECT count(*), (SELECT count(*) FROM paxoskv.kv WHERE key LIKE 'number/%') FROM paxoskv.locks}, '3|1',
	'... and another afterwards, whose lease alone is indexed');
is($cluster->query(1, "SELECT paxoskv.lease_of('default', 'leased'), paxos_end_lease($old_token), paxos_get('leased')"), "$old_token|t|",
	'the lease of 0.4.0 ends with its key');
for my $i (0, 1)
{
	is(($cluster->answers_of($waiters[$i]))[0]->{value}, $cluster->query(2 + $i, 'SELECT token FROM paxoskv.locks WHERE held'), "waiter $i gets the lock");
	is($waiters[1]->await(0.2), undef, '... while the next one waits') if $i == 0;
	$cluster->ask($waiters[$i], q{SELECT paxos_unlock('queue')});
}
$cluster->query(1, q{SELECT paxos_keep_history('', '1 day'); SELECT paxos_put('pear', 'ripe')});
is($cluster->query(1, q{SELECT value FROM paxos_history('pear')}), 'ripe', 'a history is recorded although the cluster has skipped version 6');
$cluster->query(1, q{SELECT paxos_clear_all(current_setting('paxoskv.cluster_name'))});
is($cluster->query(1, "SELECT epoch FROM paxos_status(); $versions"), "1\nversion/8", '... and paxos_clear_all() keeps it');
$cluster->discard;

# A node of 0.7.0 can get the entry from a leader that has not applied it yet.  Here it gets it from another downgraded node.
$cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $released);
restart_with(undef, $_) for $cluster->ids;
make_leader(1);
$cluster->wait_until_equal;
$cluster->wait_until_connected(1);
$cluster->stop(3);
$cluster->query(1, 'ALTER EXTENSION paxoskv UPDATE');
$cluster->comes_to_show(1, $versions, 'version/8', 'the version rises while an upgraded member is down');
my $revision = $cluster->put(1, 'later', 'x');
$cluster->query(2, "SELECT paxos_wait($revision)");
$cluster->stop(1);
$cluster->expect(3, 'stall', like => qr/requires paxoskv 0\.8\.0/);
$cluster->restart_with($released, 2, 3);
comes_to_log(3, qr/the cluster requires paxoskv 0\.8\.0 or later/, '0.7.0 stops at the entry that raises the version');
is($cluster->query(3, q{SELECT count(*) FROM paxoskv.kv WHERE key = 'later'}), 0, '... and applies nothing after it');

done_testing();
