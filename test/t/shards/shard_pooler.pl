# Calls, transactions and moves work through a pooler that keeps no session state, although a direct link prepares its query.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Ctl;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;

my $pgbouncer = $ENV{PAXOSKV_TEST_PGBOUNCER} or plan skip_all => 'test/t/shards/with-pgbouncer runs this test';
my $store = PaxosKV::Shards->new(shards => 2, conf => "log_statement = all\n");
my $node = $store->shard('b')->node(1);
my $directory = PostgreSQL::Test::Utils::tempdir_short();
my $puts = "SELECT count(paxos_put(k::text, 'v', 'far')) FROM generate_series(1, 10) AS k";

$store->query('a', "SELECT paxos_move_range('b', 'far'); $puts");
like(slurp_file($node->logfile), qr/execute paxoskv_shard_call:/, 'a direct link uses a prepared statement');

append_to_file("$directory/users", qq{"shards" ""\n});
append_to_file("$directory/pgbouncer.ini", <<"SETTINGS");
[databases]
* = host=@{[ $node->host ]} port=@{[ $node->port ]}
[pgbouncer]
unix_socket_dir = $directory
listen_port = 6432
auth_type = trust
auth_file = $directory/users
pool_mode = transaction
default_pool_size = 2
server_reset_query_always = 1
SETTINGS
my $pooler = IPC::Run::start([ $pgbouncer, "$directory/pgbouncer.ini" ]);
END { local $? = $?; $pooler->kill_kill(grace => 1) if $pooler; }
$store->shard('a')->wait_for('the pooler', sub { -S "$directory/.s.PGSQL.6432" });
$store->query('a', "SELECT paxos_add_shard('b', '$directory:6432')");

my $transaction = q{SELECT paxos_txn('[]', '[{"op": "put", "key": "k", "value": "both"},}
  . q{ {"op": "put", "key": "1", "partition": "far", "value": "both"}]', '[]') IS NOT NULL};
is($store->query('a', $puts), 10, 'one session forwards many writes through the pooler');
is($store->query('a', "$transaction; $transaction; SELECT paxos_get('k'), paxos_get('1', 'far')"),
	"t\nt\nboth|both", 'transactions span both shards');
$store->query('a', "SELECT paxos_move_range('a', 'far')");
is($store->query('a', "SELECT count(*) FROM paxoskv.owned_keys WHERE partition = 'far'"), 10, 'a range moves');
like(slurp_file($node->logfile), qr/DISCARD ALL/, 'while the pooler discarded the state of its sessions');

$store->query('b', 'GRANT pg_monitor TO shards');
like(join('|', PaxosKV::Ctl->new($store->shard('b'))->run('-h', $directory, '-p', 6432, '-U', 'shards', 'health')),
	qr/^1\|.*degraded/s, 'paxosctl health works although the pooler rejects startup options');

# The pooler now stands before the first shard, and ignores startup options.
my $first = $store->shard('a')->node(1);
$store->query('a', "SELECT paxos_add_shard('b', '" . $store->addresses('b') . "')");
$store->query($_, 'GRANT paxoskv_locker TO shards') for $store->names;
$pooler->kill_kill(grace => 1);
append_to_file("$directory/first.ini",
	slurp_file("$directory/pgbouncer.ini") =~ s/ port=\d+/ port=@{[ $first->port ]}/r =~ s/= 6432/= 6433/r . "ignore_startup_parameters = options\n");
$pooler = IPC::Run::start([ $pgbouncer, "$directory/first.ini" ]);
$store->shard('a')->wait_for('the pooler', sub { -S "$directory/.s.PGSQL.6433" });
$store->query('a', "SELECT paxos_add_shard('a', '$directory:6433')");
like(join('|', PaxosKV::Ctl->new($store->shard('b'))->run('-U', 'shards', 'lock', 'job', '--', 'echo', 'ran')),
	qr/^2\|\|.*through a pooler/s, 'paxosctl does not follow that address to take a lock');

done_testing;
