# A shard can have a host name, and a name server that does not answer keeps no call from being canceled or timing out.

use strict;
use warnings;

use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2, join => 0, cluster => { faults => [1] });
my $first = $store->shard('a');
my $get = q{SELECT paxos_get('k', 'far')};

$store->add('a');
$store->query('a', "SELECT paxos_add_shard('b', 'localhost:${\ $store->shard('b')->node(1)->port}')");
$store->query('a', q{SELECT paxos_put('k', 'v', 'far'); SELECT paxos_move_range('b', 'far')});
is($store->query('a', $get), 'v', 'a shard is reached by its name');

$first->fault(1, 'lookup hold localhost');
my $client = $first->client(1);
$first->ask($client, q{SET statement_timeout = '200ms'});
is($first->ask($client, $get)->{state}, '57014', 'a call whose lookup has stalled can be canceled');
$first->ask($client, q{RESET statement_timeout; SET paxoskv.commit_timeout = '300ms'});
like("@{ $first->ask($client, $get)->{rows} }", qr/could not translate host name "localhost"/, '... or times out, and says why');
$first->fault(1);
$first->ask($client, 'RESET paxoskv.commit_timeout');
is($first->ask($client, $get)->{value}, 'v', 'the session goes on when the name server answers');

done_testing();
