# The libraries of clients/ keep their promises under kills and partitions in physical mode.

use strict;
use warnings;

use PaxosKV::Libraries;
use PaxosKV::Physical;
use PaxosKV::Recipes;
use Test::More;

plan skip_all => 'a language or its driver is missing: test/drivers/make-retry' if !PaxosKV::Recipes::are_available();
PaxosKV::Libraries::run_scenarios(PaxosKV::Physical->new(nodes => 3, links => 1));
done_testing();
