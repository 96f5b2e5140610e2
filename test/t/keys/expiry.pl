# Keys with a TTL expire, never early, and at the same revision on all nodes (K12).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Shards;
use Test::More;
use Time::HiRes qw(time);

my $conf = "paxoskv.election_timeout = 300\npaxoskv.heartbeat_interval = 50\npaxoskv.max_leases = 5\n";
my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => $conf);
$cluster->wait_until_connected($_) for $cluster->ids;
$cluster->expect_refusals;

# Returns the time at which the key was first seen to be gone.
sub gone_at
{
	my ($server, $id, $key, $partition) = @_;
	$cluster->wait_for("$key to expire", sub { $server->query($id, "SELECT paxos_get('$key', '@{[ $partition // 'default' ]}') IS NULL") eq 't' });
	return time;
}

# The range delete makes apply store the first version.  No other key may be due on that page, so this case comes first.
subtest 'a long TTL, and a command that shortens the one which it has set' => sub {
	$cluster->query(1, "SELECT paxos_put('idle', 'x', ttl => '1 year')");
	is($cluster->query(1, "SELECT ceil(extract(epoch FROM paxos_ttl('idle')) / 86400)"), 366, 'a year is not cut short');
	# The leader reads all pages again after its first tick.
	$cluster->wait_for('the second tick', sub { $cluster->query(1, "SELECT paxos_get('clock', 'paxoskv:leases')::bigint > 0") eq 't' });
	my $begun = time;
	$cluster->query(1, <<'SQL');
SELECT paxos_txn('[]', '[{"op": "put", "key": "twice", "value": 1, "ttl": 3600}, {"op": "delete_prefix", "prefix": "none/"},
	{"op": "put", "key": "twice", "value": 2, "ttl": 1}]', '[]')
SQL
	cmp_ok(gone_at($cluster, 1, 'twice') - $begun, '>=', 1, 'the later TTL counts');
};

subtest 'expiry' => sub {
	my $begun = time;
	my $seen = $cluster->query(1, <<'SQL');
SELECT FROM paxos_put('e/rewritten', 'x', ttl => '1 s') AS a, paxos_put('e/prolonged', 'x', ttl => '1 s') AS b, paxos_increment('e/rate', ttl => '2 s');
SELECT FROM paxos_put('e/rewritten', 'y') AS a, paxos_put('e/prolonged', 'y', ttl => '1 hour');
SELECT paxos_put('e/short', 'x', ttl => '3 s')
SQL
	$cluster->wait_for('the counter to start over', sub { $cluster->query(2, "SELECT paxos_increment('e/rate', ttl => '1 hour')") == 1 });
	cmp_ok(time - $begun, '>=', 2, 'a counter expires although it is incremented, and not early');
	cmp_ok(gone_at($cluster, 3, 'e/short') - $begun, '>=', 3, 'a key does not expire early');
	my @events = map { $cluster->query($_, "SELECT paxos_sync() > 0; SELECT kind, value, revision FROM paxos_watch($seen, 'e/short')") } $cluster->ids;
	like($events[0], qr/^delete\|x\|\d+$/m, 'watchers hear of it');
	is_deeply(\@events, [ ($events[0]) x 3 ], '... at the same revision on every node');
	is($cluster->query(1, "SELECT string_agg(key, ' ') FROM paxos_prefix('e/')"), 'e/prolonged e/rate e/rewritten', 'a later write replaces the TTL');
};

subtest 'many keys' => sub {
	$cluster->query(1, <<'SQL');
SELECT paxos_set_quota('many', max_keys => 3000);
SELECT FROM paxos_txn('[]', (SELECT jsonb_agg(jsonb_build_object('op', 'put', 'partition', 'many', 'key', i::text, 'value', i, 'ttl', 2))
	FROM generate_series(1, 3000) AS i), '[]')
SQL
	is($cluster->query(1, "SELECT paxos_try_lock('free') > 0, paxos_unlock('free')"), 't|t', 'they use no leases');
	$cluster->query($_, 'VACUUM FULL paxoskv.kv') for $cluster->ids;
	$cluster->wait_for('all to expire', sub { $cluster->query(1, "SELECT count(*) FROM paxos_range(partition => 'many')") == 0 });
	is($cluster->query(1, "SELECT keys, bytes FROM paxoskv.quotas"), '0|0', 'they expire after VACUUM FULL has moved them, and free their quota');
};

# No process lives for half of the TTL, so only the cluster's clock can end it.
subtest 'restarts' => sub {
	my $begun = time;
	$cluster->query(1, "SELECT paxos_put('long', 'x', ttl => '16 s')");
	my $clock = q{SELECT coalesce(paxos_get('clock', 'paxoskv:leases')::bigint, 0)};
	my ($restarted, $restarts) = ($cluster->query(1, $clock), 0);
	$cluster->wait_for('the key to expire', sub {
			return 1 if $cluster->get(1, 'long') eq '';
			return 0 if $cluster->query(1, $clock) < $restarted + 5000;
			$cluster->kill($_) for $cluster->ids;
			$cluster->start($_) for $cluster->ids;
			$restarted = $cluster->query(1, $clock);
			$restarts++;
			return 0;
		});
	cmp_ok($restarts, '>=', 2, 'a key keeps its age when all nodes restart');
	cmp_ok(time - $begun, '>=', 16, '... and still does not expire early');
	$cluster->wait_until_equal;
};

subtest 'copies' => sub {
	my $hours = "SELECT round(extract(epoch FROM paxos_ttl('e/prolonged')) / 3600)";
	$cluster->query(2, 'SELECT paxos_resync()');
	is($cluster->query(2, $hours), 1, 'a snapshot has the TTL');

	my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
	my $copy = PaxosKV::Cluster->new(nodes => 1, conf => $conf);
	$copy->query(1, "SELECT count(paxos_put('earlier', i, ttl => '1 s')) FROM generate_series(1, 500) AS i");
	gone_at($copy, 1, 'earlier');
	my $begun = time;
	$cluster->query(1, "SELECT paxos_put('saved', 'x', ttl => '6 s')");
	is((PaxosKV::Ctl->new($cluster, 1)->run('backup', '--fast', $file))[0], 0, 'a backup');
	is((PaxosKV::Ctl->new($copy)->run('restore', $file))[0], 0, 'its restore, into a cluster that has its own revisions');
	is($copy->query(1, $hours), 1, '... has the TTL');
	cmp_ok(gone_at($copy, 1, 'saved') - $begun, '>=', 6, '... and expires a key, but not early');
};
$cluster->stop($_) for $cluster->ids;

# The destination has had the source's revisions long ago.
subtest 'a move between shards' => sub {
	my $store = PaxosKV::Shards->new(shards => 2);
	$store->query('a', "SELECT paxos_move_range('b', 'busy')");
	$store->query('b', "SELECT count(paxos_put('k', i, ttl => '3 s', partition => 'busy')) FROM generate_series(1, 500) AS i");
	gone_at($store, 'a', 'k', 'busy');
	my $begun = time;
	$store->query('a', "SELECT paxos_put('k', 'x', ttl => '3 s', partition => 'moved'), paxos_put('long', 'x', ttl => '5 hours', partition => 'moved')");
	$store->query('a', "SELECT paxos_move_range('b', 'moved')");
	cmp_ok(gone_at($store, 'a', 'k', 'moved') - $begun, '>=', 3, 'a key expires in its new shard, but not early');
	is($store->query('a', "SELECT round(extract(epoch FROM paxos_ttl('long', 'moved')) / 3600)"), 5, 'another keeps its TTL');
};

done_testing();
