# The update from 0.7.0 changes the collation of the keys while they are written and read, and that of users' views with it.
#
# PAXOSKV_TEST_KEYS sets the number of keys.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $keys = $ENV{PAXOSKV_TEST_KEYS} // 20_000;
my $cluster = PaxosKV::Cluster->new(nodes => 3, start => 0);
$cluster->start($_) for $cluster->ids;
$cluster->query($_, q{CREATE EXTENSION paxoskv VERSION '0.7.0'}) for $cluster->ids;
$cluster->wait_for('a write', sub { $cluster->try(1, q{SELECT paxos_batch('{a,B,c,é}', '{1,2,3,4}')})->{ok} });
$cluster->query(1, "SELECT paxos_batch(array_agg('k/' || 1000000 + i), array_agg(repeat('v', 100))) FROM generate_series(1, $keys) AS i GROUP BY i / 10000");
$cluster->query(1, q{
	CREATE SCHEMA tenant;
	CREATE DOMAIN tenant.checked AS integer CHECK (VALUE > 0);
	CREATE TABLE tenant.seen (id integer PRIMARY KEY, pair paxoskv.key_value);
	CREATE TABLE tenant.words (word text COLLATE ucs_basic);
	CREATE EXTENSION citext;
	CREATE TABLE tenant.users (email citext);
	CREATE VIEW tenant.keys AS SELECT key, value, '1234567'::real AS constant FROM paxoskv.data;
	CREATE VIEW tenant.first_keys WITH (security_barrier) AS SELECT key FROM tenant.keys UNION ALL SELECT key FROM paxos_prefix('a');
	ANALYZE paxoskv.kv});

for (
	[ 'MATERIALIZED VIEW copy', 'AS SELECT key FROM tenant.first_keys', '2BP01' ],
	[ 'FUNCTION first_key()', 'RETURNS text RETURN (SELECT min(key) FROM paxoskv.data)', '2BP01' ],
	[ 'TABLE saved', '(pair paxoskv.key_value PRIMARY KEY)', '2BP01' ],
	[ 'TABLE nested', '(pairs paxoskv.data[] UNIQUE)', '2BP01' ],
	[ 'TABLE typed', 'OF paxoskv.key_value', '2BP01' ],
	[ 'VIEW running_code', q{AS SELECT key, '{1}'::tenant.checked[] FROM paxoskv.data}, '2BP01' ],
	[ 'VIEW conflicting', 'AS SELECT value FROM paxoskv.data JOIN tenant.words ON word = key', '2BP01' ],
	[ 'VIEW by_email', 'AS SELECT key FROM paxoskv.data, tenant.users AS a JOIN tenant.users AS b USING (email)', '2BP01' ],
	[ 'VIEW tree', q{AS WITH RECURSIVE r (k) AS (SELECT '' UNION SELECT key FROM r, paxoskv.data) TABLE r}, '42P21' ])
{
	my ($object, $definition, $state) = @$_;
	$cluster->query(1, "CREATE $object $definition");
	is($cluster->try(1, 'ALTER EXTENSION paxoskv UPDATE')->{state}, $state, "the update refuses a \L$object");
	$cluster->query(1, "DROP $object");
}

is($cluster->query(1, q{BEGIN; ALTER EXTENSION paxoskv UPDATE;
	SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND relation < 16384; ROLLBACK}), 0, 'it locks no system catalog');

my $page = q{SELECT key FROM paxoskv.data WHERE key ~>=~ 'k/1000100' ORDER BY key USING ~<~ LIMIT 2};
sub plan_of { return $cluster->query(1, "EXPLAIN (COSTS OFF) $_[0]"); }
like(plan_of($page), qr/\ALimit\s+->  Index/, 'before the update, the new library uses the old index');

my $loop = <<'SQL';
DO $$ DECLARE n bigint; BEGIN
	WHILE paxos_get('stop') IS NULL LOOP
		n := paxos_increment('counter/' || pg_backend_pid());
		ASSERT n::text = (SELECT value FROM paxoskv.data WHERE key = 'counter/' || pg_backend_pid());
		COMMIT;
	END LOOP;
END $$
SQL
my @clients = map { $cluster->patient_client($_) } $cluster->ids;
$_->send($loop) for @clients;
$cluster->wait_for('the load', sub { $cluster->query(1, q{SELECT count(*) FROM paxos_prefix('counter/')}) == 3 });
is($cluster->try($_, 'SET extra_float_digits = 0; ALTER EXTENSION paxoskv UPDATE')->{err}, '', "node $_ is updated under load") for $cluster->ids;
$cluster->query(1, q{SELECT paxos_put('stop', '')});
is(join(' ', map { $_->{state} } $cluster->answers_of(@clients)), '00000 00000 00000', '... and no client has failed');
$cluster->wait_until_equal;
is($cluster->try(1, q{CREATE EXTENSION amcheck; SELECT bt_index_check('paxoskv.kv_key', heapallindexed => true)})->{err}, '', 'the index is in the new order');

like(plan_of($_), qr/\ALimit\s+->  Index/, "the new index serves $_") for $page, $page =~ s/~>=~/>=/r =~ s/ USING ~<~//r;
like(plan_of(q{SELECT key FROM tenant.keys WHERE key > 'a' ORDER BY key LIMIT 1}), qr/\ALimit\s+->  Index/, "... and a user's view");
is($cluster->query(1, 'SELECT constant::integer FROM tenant.keys LIMIT 1'), 1234567, '... whose constants are unchanged');
my $view = 'tenant.first_keys';
is($cluster->try(1, "CREATE OR REPLACE VIEW $view AS " . $cluster->query(1, "SELECT pg_get_viewdef('$view')"))->{err}, '', 'a view on that one matches its dump');

done_testing();
