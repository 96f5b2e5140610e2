# What PostgreSQL's own views say of the workers: changes are counted also when nothing more comes, so that autovacuum knows of
# them, and no transaction is older than it is.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);

# ---------------------------------------------------------------- counted when idle

$cluster->query(1, "SELECT count(paxos_put(i::text, 'v')) FROM generate_series(1, 50) AS i");
is($cluster->query(1, "SELECT paxos_clear('default')"), 50, 'fifty rows are deleted, and nothing comes after that');
$cluster->wait_for('the deleted rows to be counted', sub {
		$cluster->query(1, "SELECT n_tup_del FROM pg_stat_all_tables WHERE relid = 'paxoskv.kv'::regclass") == 50;
	});
pass('they are counted all the same');

# ---------------------------------------------------------------- activity

my $workers = "FROM pg_stat_activity WHERE backend_type = 'paxoskv apply worker'";
is($cluster->query(1, "SELECT state, xact_start IS NULL, backend_xmin IS NULL $workers"), 'idle|t|t',
	'between transactions the apply worker is idle, and holds no snapshot');

# A put waits for a lock, long after the worker has begun.
my $release = $cluster->hold_table(1, 'paxoskv.kv');
my $begun = $cluster->query(1, 'SELECT clock_timestamp()');
my $client = $cluster->patient_client(1);
$client->send("SELECT paxos_put('a', 'b')");
$cluster->wait_for('a transaction of the apply worker', sub {
		$cluster->query(1, "SELECT state, query $workers AND xact_start IS NOT NULL") eq 'active|applying commands';
	});
is($cluster->query(1, "SELECT coalesce(min(xact_start), clock_timestamp()) > '$begun' $workers"), 't',
	'the transaction is as old as it is, not as the worker');
$release->();
is($client->await($cluster->patience)->{state}, '00000', 'the put is applied');

# ---------------------------------------------------------------- memory

$cluster->query(1, "SELECT paxos_lease('1 day')");
my $keeper = $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv lease keeper'");
ok($cluster->wait_for('a period without growth', sub {
			my ($before) = $cluster->memory_in_use(1, $keeper);
			sleep 2;
			return ($cluster->memory_in_use(1, $keeper))[0] == $before;
		}), 'what a worker allocates after a commit is freed');

done_testing();
