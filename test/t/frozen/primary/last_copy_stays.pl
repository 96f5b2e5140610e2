# The primary keeps its vote until a node that stays could take over.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
$cluster->expect([ $cluster->secondaries ], 'stall', like => qr/division by zero/);
$cluster->as_app(<<"SQL");
CREATE TABLE t (a int);
CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN \$1 / (current_setting('paxoskv.node_id') = '$primary')::int;
CREATE INDEX ON t (f(a));
INSERT INTO t VALUES (1);
SQL
comes_to_report($cluster, $primary, 'degraded successor', 'replay fails on all secondaries');
ok(!$cluster->try($primary, "SET statement_timeout = '3s'; SELECT paxos_remove_node($primary)")->{ok}, "the primary's removal waits");
like($cluster->query($primary, 'TABLE paxoskv.changes'), qr/take over as the primary/, '... and says why');
ok($cluster->try($primary, 'INSERT INTO t VALUES (2)')->{ok}, 'the primary keeps serving');

done_testing();
