# paxos_health() covers every shard.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2, nodes => { b => 3 });
my ($first, $other) = map { $store->shard($_) } qw(a b);

comes_to_report($first, 1, '\Adegraded quorum With fewer than three voters.*\z', 'a healthy shard adds no problem');
comes_to_report($other, 1, 'degraded quorum In shard "a"', "another shard's problem is reported");
$first->query(1, 'ALTER SYSTEM SET pre_auth_delay = 1; SELECT pg_reload_conf()');
$first->wait_for('the reload', sub { $first->query(1, 'SHOW pre_auth_delay') eq '1s' });
comes_to_report($other, 2, 'degraded quorum In shard "a"', '... even if a login there takes as long as at a distant site');
$first->query(1, 'ALTER SYSTEM RESET pre_auth_delay; SELECT pg_reload_conf()');
$other->pause(3);
comes_to_report($first, 1, 'degraded node In shard "b": Node 3 does not answer', 'so is its frozen node');
$other->kill(2);
like(health_of($first, 1), qr/^unavailable\|\|shard\|Shard "b"/, 'a shard without a majority makes the store unavailable');
$other->kill(3);
$other->wait_for('a new cluster', sub { $other->try(1, "SELECT paxos_force_new_cluster(current_setting('paxoskv.cluster_name'), 'a test')")->{ok} });
comes_to_report($other, 1, 'unavailable shard .* detached', 'a detached shard says so');
like(health_of($first, 1), qr/^unavailable/, '... and is unavailable to the others');

done_testing();
