# A cluster that was set up by hand with too few worker slots cannot commit, so it has no health report, and only the log can say why.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 2, conf => "max_worker_processes = 8\n", start => 0);
$cluster->start($cluster->ids);
ok($cluster->wait_for_log(1, qr/could not start the role keeper\n.*HINT:  Increase max_worker_processes/), 'the log names the setting');

$cluster->stop($_) for $cluster->ids;
$cluster->node($_)->append_conf('postgresql.conf', 'max_worker_processes = 22') for $cluster->ids;
$cluster->start($cluster->ids);
ok($cluster->primary, '... and the cluster gets a primary once it has been increased');

done_testing();
