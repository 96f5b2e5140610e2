# The five minutes of request IDs wait for the cluster version, because a node of 0.7.0 drops IDs by their number alone (O8, X7).

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $released);
my $charge = q{SELECT paxos_increment('charges', request_id => 'from 0.7.0')};
my $has_rule = q{SELECT count(*) FROM paxoskv.kv WHERE key = 'old_requests'};

$cluster->query(3, $charge);
$cluster->restart_with(undef, 1, 2);
$cluster->wait_until_formed;
$cluster->query(1, 'SELECT paxos_transfer_leader(1); ALTER EXTENSION paxoskv UPDATE');
$cluster->at_once((q{SELECT count(paxos_put('k', '', request_id => gen_random_uuid()::text)) FROM generate_series(1, 50)}) x 24);

# This expiry takes a later turn of the leader's keeper.
$cluster->query(1, q{SELECT paxos_put('timer', '', ttl => '1 s')});
$cluster->wait_for('the key to expire', sub { $cluster->get(1, 'timer') eq '' });
is($cluster->query(1, $has_rule), 0, 'an upgraded leader keeps the old rule while a member runs 0.7.0');
my $lock = q{SELECT paxos_lease_lock(paxos_lease('1 h'), 'new') > 0};
is($cluster->try(1, $lock)->{state}, '55000', '... and refuses a lock that belongs to a lease (K19)');

$cluster->restart_with(undef, 3);
$cluster->comes_to_show($_, $has_rule, 1, "node $_ has the new rule once all are upgraded") for $cluster->ids;
is($cluster->query(1, $lock), 't', '... and the lock works');
is($cluster->query(3, $charge), 1, 'an ID that 0.7.0 has stored is still remembered');
is($cluster->query(1, 'SELECT count(*) FILTER (WHERE agrees) FROM paxos_verify()'), 3, 'the nodes agree');

done_testing();
