# A clone that is interrupted, and then no longer needed, leaves no files behind.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3);
my $data = $cluster->node(3)->data_dir;
my @stages = ("$data/paxoskv/pgsql_tmp_physical/stage", "$data/pg_wal/pgsql_tmp_stage");

# The backup waits for its checkpoint.
my $checkpointer = $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
$cluster->freeze_asleep(1, $checkpointer);
$cluster->permit_replacing(3);
$cluster->wait_for('the stage', sub { 2 == grep { -d } @stages });
unlink "$data/paxoskv_replace.signal";
$cluster->settle;
CORE::kill('CONT', $checkpointer);
ok($cluster->wait_for('the removal', sub { !grep { -e } @stages }), 'the stage is removed after the order has been withdrawn');
is($cluster->rejoins(3), '', '... and the node keeps its data');

done_testing();
