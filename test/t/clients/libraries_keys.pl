# The libraries of clients/ keep their promises under kills and partitions.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Libraries;
use PaxosKV::Recipes;
use Test::More;

plan skip_all => 'a language or its driver is missing: test/drivers/make-retry' if !PaxosKV::Recipes::are_available();
PaxosKV::Libraries::run_scenarios(PaxosKV::Cluster->new(nodes => 3, links => 1, conf => "log_statement = none\n"));
done_testing();
