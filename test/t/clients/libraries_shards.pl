# The libraries of clients/ keep their promises under kills and partitions in a store with shards.

use strict;
use warnings;

use PaxosKV::Libraries;
use PaxosKV::Recipes;
use PaxosKV::Shards;
use Test::More;

plan skip_all => 'a language or its driver is missing: test/drivers/make-retry' if !PaxosKV::Recipes::are_available();
my $store = PaxosKV::Shards->new(nodes => { a => 3 }, cluster => { links => 1 }, conf => "log_statement = none\n");
# These callers connect to the first shard, so their calls on keys are forwarded.  The others have it the other way round.
$store->query('a', "SELECT paxos_move_range('b', 'caller''s $_')") for @PaxosKV::Libraries::languages;
PaxosKV::Libraries::run_scenarios($store->shard('a'), shard => $store->shard('b'));
done_testing();
