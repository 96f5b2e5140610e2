# A name server that does not answer holds up neither an election nor a shutdown.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3, faults => [ 1, 2, 3 ], conf => "paxoskv.primary_timeout = '3s'\n");
my $address = 'localhost:' . $cluster->node(1)->port;

$cluster->configure(1, "paxoskv.sql_address = '$address'");
$cluster->comes_to_show($_, 'SELECT sql_address FROM paxoskv.stat_physical WHERE node_id = 1', $address, "node $_ knows a name for the primary") for 2, 3;
comes_to_be_healthy($cluster, 1, '... which works');

$cluster->fault(3, 'lookup hold localhost');
$cluster->query(1, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = 'paxoskv node 3'");
comes_to_report($cluster, 1, 'degraded 3 standby', 'a standby whose lookup stalls gets no WAL');
$cluster->query(1, 'INSERT INTO t VALUES (1)');
$cluster->kill(1);
is($cluster->primary, 2, '... but votes');

$cluster->fault(3);
$cluster->fault(2, 'lookup hold localhost');
$cluster->start(1);
comes_to_report($cluster, 2, 'degraded 1 login Node 2 cannot log in at node 1.*Could not resolve', 'a test login gives up');
$cluster->stop(2);
ok($cluster->primary, '... and does not keep the primary from stopping');

done_testing();
