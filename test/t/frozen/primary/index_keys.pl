# Every node has the same keys in an index that calls a user's function (M50).  The judge is a query that has to use the index.
use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, conf => "timezone = 'America/New_York'\nenable_seqscan = off\n");
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;

sub orders_of { my ($day) = @_; return "SELECT count(*) FROM orders WHERE day_of(placed) = '$day'"; }

subtest 'settings' => sub {
	$cluster->as_app(<<'SQL');
CREATE FUNCTION day_of(timestamptz) RETURNS date IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1::date; END';
CREATE TABLE orders (id int PRIMARY KEY, placed timestamptz);
CREATE INDEX ON orders (day_of(placed));
INSERT INTO orders SELECT i, '2026-03-01 21:00' FROM generate_series(1, 100) AS i;
UPDATE orders SET placed = '2026-04-01 21:00' WHERE id > 90;
SQL
	is($cluster->query($secondary, orders_of('2026-03-01')), 90, "replay computes the keys of new rows in the server's time zone");
	is($cluster->query($secondary, orders_of('2026-04-01')), 10, '... and those of updated rows');
	$cluster->resync($secondary, 'orders');
	is($cluster->query($secondary, orders_of('2026-03-01')), 90, '... and so does a snapshot');

	my $tokyo = "SET timezone = 'Asia/Tokyo'";
	$cluster->as_app("$tokyo; TRUNCATE orders; INSERT INTO orders VALUES (1, '2026-05-01 01:00')");
	is($cluster->query($secondary, "$tokyo; " . orders_of('2026-05-01')), 1, "replay follows a session's own time zone");

	$cluster->query($primary, "ALTER DATABASE postgres $tokyo");
	my $restored = PaxosKV::Primary->restored([ $cluster->back_up ], conf => "enable_seqscan = off\n");
	is($restored->query(1, orders_of('2026-05-01')), 1, "a restore follows the database's time zone");
	$restored->discard;
};

subtest 'rebuilds' => sub {
	my $define = q{CREATE OR REPLACE FUNCTION shifted(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN plus($1, %d); END'};
	my $files = q{SELECT pg_relation_filenode('"it''s_pkey"')};
	$cluster->as_app(sprintf(<<'SQL', sprintf $define, 0));
CREATE FUNCTION plus(int, int) RETURNS int IMMUTABLE RETURN $1 + $2;
%s SET search_path = public;
CREATE TABLE "it's" (n int PRIMARY KEY);
CREATE UNIQUE INDEX "by ""key""" ON "it's" (shifted(n));
INSERT INTO "it's" VALUES (1);
SQL
	my $file = $cluster->query($secondary, "SELECT FROM \"it's\" LIMIT 0; $files");
	my $shift = 0;
	for my $rebuild ('REINDEX INDEX "by ""key"""', q{REINDEX TABLE CONCURRENTLY "it's"}, 'REINDEX SCHEMA public', q{VACUUM FULL "it's"},
		q{CLUSTER "it's" USING "it's_pkey"}, q{BEGIN READ ONLY; REINDEX TABLE "it's"; COMMIT})
	{
		$cluster->as_app(sprintf "$define SET search_path = public", ++$shift);
		$cluster->query($primary, $rebuild);
		is($cluster->query($secondary, qq{SELECT count(*) FROM "it's" WHERE shifted(n) = 1 + $shift}), 1, $rebuild);
	}
	is($cluster->query($secondary, $files), $file, 'an index on plain columns is not rebuilt on other nodes');
	is($cluster->try($secondary, q{REINDEX TABLE "it's"})->{err}, '', 'a secondary can still rebuild its own indexes');

	$cluster->as_app(qq{INSERT INTO "it's" VALUES (-1)});
	$cluster->as_app($define =~ s/plus\(\$1, %d\)/abs(\$1)/r);
	$cluster->as_app(qq{BEGIN; DELETE FROM "it's" WHERE n = -1; REINDEX TABLE "it's"; COMMIT});
	is($cluster->query($secondary, qq{SELECT count(*) FROM "it's" WHERE shifted(n) = 1}), 1, 'a rebuild follows the rows of its transaction');

	my $inlined = 'CREATE OR REPLACE FUNCTION inlined(int) RETURNS int IMMUTABLE RETURN $1';
	$cluster->as_app("$inlined + 1; CREATE TABLE cached (n int); CREATE INDEX ON cached (inlined(n)); INSERT INTO cached VALUES (1)");
	$cluster->as_app("$inlined + 2");
	$cluster->node($primary)->safe_psql('postgres', 'REINDEX TABLE cached; INSERT INTO cached VALUES (2)');
	is($cluster->node($secondary)->safe_psql('postgres', 'SET enable_seqscan = off; SELECT count(*) FROM cached WHERE inlined(n) IN (3, 4)'),
		2, 'replay uses the new body of a function that PostgreSQL inlines');

	# A new primary analyzes the tables that have no statistics, which would clear the cache.
	$cluster->query($secondary, 'ANALYZE cached');
	$cluster->as_app('INSERT INTO cached VALUES (100)');
	$cluster->query($secondary, "SELECT paxos_transfer_primary($secondary)");
	$cluster->query($secondary, "$inlined + 10");
	$cluster->query($primary, "SELECT paxos_transfer_primary($primary)");
	$cluster->node($primary)->safe_psql('postgres', 'REINDEX TABLE cached');
	is($cluster->node($secondary)->safe_psql('postgres', 'SELECT count(*) FROM cached WHERE inlined(n) IN (11, 12)'),
		2, '... also if it was replaced while this node was the primary');

	$cluster->as_app('CREATE DOMAIN small AS int CHECK (inlined(VALUE) < 200); CREATE INDEX ON cached ((n::small))');
	$cluster->as_app("$inlined / 10");
	$cluster->node($primary)->safe_psql('postgres', 'INSERT INTO cached VALUES (1000)');
	is($cluster->query($secondary, 'SELECT max(n) FROM cached'), 1000, "... and in a domain's constraint");

	# From PostgreSQL 17 on, CREATE INDEX ignores the session's search_path, so the primary itself rejects this index.
	return if $cluster->node($primary)->pg_version >= 17;
	$cluster->query($primary, <<'SQL');
CREATE ROLE librarian;
CREATE SCHEMA library AUTHORIZATION librarian;
GRANT USAGE ON SCHEMA library TO app;
CREATE FUNCTION library.helper(int) RETURNS int IMMUTABLE RETURN $1;
SQL
	$cluster->as_app(<<'SQL');
SET search_path = public, library;
CREATE FUNCTION needs_path(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT helper($1)';
CREATE TABLE unused (n int);
CREATE INDEX ON unused (needs_path(n));
ALTER FUNCTION needs_path COST 1; -- makes replay inline it again
VACUUM FULL unused;
DROP TABLE unused;
SQL
	is($cluster->try($secondary, 'SELECT paxos_sync(); TABLE unused')->{state}, '42P01',
		'replay does not rebuild the index of an empty table, whose function it may be unable to run');
};

subtest 'a difference in computed keys' => sub {
	$cluster->as_app(<<'SQL');
CREATE TABLE items (id int PRIMARY KEY, project int);
CREATE TABLE projects (id int PRIMARY KEY, tenant int);
CREATE FUNCTION tenant_of(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT tenant FROM public.projects WHERE id = $1';
CREATE INDEX items_tenant ON items USING hash (tenant_of(project));
SQL
	$cluster->expect($secondary, 'difference stall snapshot');
	# Replay inserts the item first, because it takes the tables in the order of their OIDs.
	$cluster->as_app('BEGIN; INSERT INTO projects VALUES (1, 7); INSERT INTO items VALUES (1, 1); COMMIT');
	$cluster->wait_for('the row', sub { $cluster->try($secondary, 'SELECT count(*) FROM items')->{out} eq '1' });
	like(slurp_file($cluster->node($secondary)->logfile), qr/keys of index "items_tenant" differ from the primary's/, 'is detected');
	is($cluster->query($secondary, 'SELECT count(*) FROM items WHERE tenant_of(project) = 7'), 1, '... and repaired');

	$cluster->as_app(<<'SQL');
CREATE FUNCTION node_of(int) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT $1 * current_setting('paxoskv.node_id')::int$$;
CREATE TABLE counters (id int PRIMARY KEY, factor int, n int);
CREATE INDEX counters_node ON counters (n) WHERE node_of(factor) = 1;
SQL
	$cluster->as_app('INSERT INTO counters SELECT i, 0, 0 FROM generate_series(1, 500) AS i; UPDATE counters SET n = 1');
	is($cluster->query($secondary, 'SELECT sum(n) FROM counters'), 500, 'equal keys of a large statement raise no alarm');
	unlike(slurp_file($cluster->node($secondary)->logfile), qr/"counters_node" differ/, '... nor does an update of other columns');
	$cluster->as_app('UPDATE counters SET factor = 1 WHERE id = 1');
	$cluster->wait_for('the update', sub { $cluster->try($secondary, 'SELECT sum(factor) FROM counters')->{out} eq '1' });
	like(slurp_file($cluster->node($secondary)->logfile), qr/"counters_node" differ/, 'a predicate that differs for an updated row is detected');
};

subtest 'a recovery' => sub {
	my $three = PaxosKV::Primary->new(conf => "paxoskv.max_apply_delay = -1\n");
	my ($lost, $chosen, $other) = ($three->primary, $three->secondaries);
	$three->as_app(<<'SQL');
CREATE FUNCTION node_of(int) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT $1 * current_setting('paxoskv.node_id')::int$$;
CREATE TABLE t (n int);
CREATE INDEX ON t (node_of(n));
SQL
	$three->expect([ $chosen, $other ], 'difference stall snapshot failed_snapshot');
	$three->pause_replay($chosen, $other);
	$three->as_app('INSERT INTO t VALUES (1)');
	$three->kill($lost);
	$three->resume($_) for $chosen, $other;
	$three->wait_for('the recovery', sub { $three->try($chosen, 'SELECT paxos_recover(force => true)')->{ok} });
	is($three->query($three->primary, 'TABLE t'), 1, 'skips no transaction for the sake of its keys');
};

done_testing();
