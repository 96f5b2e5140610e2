# F5: rows that were loaded before formation, and then dropped with the extension, are not part of the cluster's initial data.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $source = PaxosKV::Cluster->new(nodes => 1);
my $cluster = PaxosKV::Cluster->new(nodes => 1, start => 0, secret => 0);
my $rows = $cluster->node(1)->data_dir . '/rows';

$source->put(1, 'k', 'v');
$source->query(1, "COPY paxoskv.kv TO '$rows'");
$cluster->start(1);
$cluster->query(1, "BEGIN; CREATE EXTENSION paxoskv; COPY paxoskv.kv FROM '$rows'; COMMIT");
$cluster->comes_to_show(1, "SELECT seq_tup_read > 0 FROM pg_stat_all_tables WHERE relid = 'paxoskv.kv'::regclass", 't', 'apply has read the rows');
is($cluster->try(1, "BEGIN; DROP EXTENSION paxoskv; CREATE EXTENSION paxoskv; COMMIT; SELECT paxos_put('a', '1')")->{err}, '',
	'a write right after the extension is recreated forms the cluster');

done_testing();
