# The test logins between the nodes notice errors that come after authentication.  Only the logical engine makes them.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.relay_roles = 'app'\n");
my $primary = $cluster->primary;
my ($secondary, $witness) = $cluster->secondaries;
my $database = $cluster->query($primary, 'SELECT current_database()');
my $library = 'session_preload_libraries';

for my $case (
	[ $secondary, 'degraded', 'missing', "SYSTEM SET $library = missing", "SYSTEM RESET $library" ],
	[ $primary, 'unavailable', 'too many connections', map { "DATABASE $database CONNECTION LIMIT $_" } 0, -1 ])
{
	my ($id, $verdict, $reason, $fault, $repair) = @$case;
	my $admin = $cluster->patient_client($id);
	$admin->ask($_) for "ALTER $fault", 'SELECT pg_reload_conf()';
	comes_to_report($cluster, $witness, "$verdict $witness relay .* to node $id.*$reason", "ALTER $fault");
	$admin->ask($_) for "ALTER $repair", 'SELECT pg_reload_conf()';
	comes_to_be_healthy($cluster, $witness);
}

my $admin = $cluster->patient_client($primary);
$admin->ask("ALTER DATABASE $database SET default_transaction_read_only = yes");
comes_to_report($cluster, $witness, 'unavailable database .*read-only', 'a database that is read-only by default');
$admin->ask('ALTER ROLE app SET default_transaction_read_only = off');
comes_to_be_healthy($cluster, $witness, '... unless a role is exempt');
$admin->ask($_) for "ALTER DATABASE $database RESET default_transaction_read_only", 'ALTER ROLE app RESET default_transaction_read_only';
comes_to_be_healthy($cluster, $witness);

# VACUUM FULL takes such a lock.
$admin->ask($_) for 'BEGIN', 'LOCK pg_db_role_setting';
$cluster->node($_)->reload for $secondary, $witness;
comes_to_report($cluster, $witness, "unavailable $witness relay .* to node $primary.*lock timeout", 'a locked catalog that blocks logins');
$admin->ask('COMMIT');
comes_to_be_healthy($cluster, $witness);
is($cluster->primary, $primary, '... causes no failover');

# A node that has just joined can publish its first report before its address.  Here, one node is made to lack that key.
my $node = $cluster->node($witness);
$cluster->expect_refusals;
$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
$node->restart;
$node->safe_psql($database, "DELETE FROM paxoskv.kv WHERE key = 'primary/node/$secondary'");
$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'\n");
$admin->ask("ALTER DATABASE $database CONNECTION LIMIT 0");
$node->restart;
comes_to_report($cluster, $secondary, "\\w+ $witness relay .* to node $primary.*too many connections", 'a node probes although it lacks an address');

done_testing();
