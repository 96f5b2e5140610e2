# The role that has installed paxoskv can be replicated, and later leave.  Reassigning paxoskv's tables would lock out the apply worker
# that the COMMIT waits for, so each node does that separately (M27).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, replicate => 0, start => 0);
$cluster->start($_) for 1, 2;
$cluster->query($_, 'CREATE ROLE installer SUPERUSER; SET ROLE installer; CREATE EXTENSION paxoskv') for 1, 2;
$cluster->wait_until_formed;
$cluster->query(1, "SET ROLE installer; SELECT paxos_define('CREATE TABLE shared (n int PRIMARY KEY)'); SELECT paxos_replicate('public'); CREATE TABLE t ()");

my $reassign = 'REASSIGN OWNED BY installer TO CURRENT_USER';
my $locally = 'SET default_transaction_read_only = off; SET paxoskv.new_objects = local';
my $owned = "SELECT FROM paxos_sync(); TABLE t; SELECT relname FROM pg_class WHERE relowner = to_regrole('installer') AND relname IN ('t', 'kv')";

$cluster->query(2, "$locally; CREATE SCHEMA notes AUTHORIZATION installer");
is($cluster->answer(1, "$locally; $reassign")->{state}, '0A000', 'replicated objects cannot be reassigned on one node');
like($cluster->try(1, $reassign)->{err}, qr/\AWARNING: .*paxoskv keeps its owner.*new_objects/s, 'the replicated statement warns');
is($cluster->query($_, $owned), 'kv', "... and leaves out paxoskv on node $_") for 1, 2;
is($cluster->query(2, "SELECT nspowner = 'installer'::regrole FROM pg_namespace WHERE nspname = 'notes'"), 'f', '... but not a local schema');

$cluster->query(1, "$locally; $reassign");
$cluster->query(1, 'DROP OWNED BY installer');
is($cluster->query(2, $owned), 'kv', 'replay of DROP OWNED spares it too');
$cluster->query(2, "$locally; $reassign");
$cluster->query(1, 'DROP ROLE installer');
$cluster->comes_to_show(2, "SELECT to_regrole('installer')", '', 'with the hint, the role can be dropped');

$cluster->query(1, 'CREATE ROLE updater SUPERUSER');
$cluster->query(1, "$locally; ALTER FUNCTION paxos_health OWNER TO updater");
like($cluster->try(1, 'REASSIGN OWNED BY updater TO CURRENT_USER')->{err}, qr/paxoskv keeps its owner/,
	'the same goes for a role that owns only the objects of an update');
is($cluster->disagreements, '', 'the nodes agree');

done_testing();
