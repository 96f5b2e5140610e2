# A new cluster gets a primary although paxoskv.database does not exist, so that it can be created there.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 2, conf => "paxoskv.database = 'keys'\n", start => 0);
$cluster->start($cluster->ids);
ok($cluster->wait_for_log(1, qr/waiting for database "keys"/), 'the log names the missing database');

$cluster->change('CREATE DATABASE keys');
$cluster->query($cluster->primary, 'CREATE EXTENSION paxoskv', database => 'keys');
$cluster->query($cluster->primary, "SELECT paxos_put('apple', 'green')", database => 'keys');
is($cluster->query($cluster->settle, "SELECT paxos_get('apple')", database => 'keys'), 'green', '... and keys work once it has been created');

done_testing();
