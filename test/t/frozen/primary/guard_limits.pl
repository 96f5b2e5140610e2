# Statements whose effects depend on a node's OIDs or on other sessions must neither stop replay nor leave a difference.

use strict;
use warnings;

use PaxosKV::Primary;
use PaxosKV::Session;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2);
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;

PaxosKV::Primary::install_package(
	$cluster->query($primary, "SELECT setting FROM pg_config WHERE name = 'SHAREDIR'"), 'registers', '1',
	'1' => "CREATE TABLE jobs (a int); SELECT pg_extension_config_dump('jobs', '');",
	'1--2' => 'SELECT;',
	'2--3' => q{DO 'BEGIN INSERT INTO registry VALUES (1); EXCEPTION WHEN undefined_table THEN END';});
$cluster->query($_, 'SELECT pg_reload_conf()') for $cluster->ids;
$cluster->comes_to_show($primary, "SELECT count(*) FROM paxoskv.kv WHERE value ~ ' registers='", 2, 'all nodes have a package');

sub on_secondary { return $cluster->try($secondary, "SET statement_timeout = '20s'; SELECT FROM paxos_sync(); $_[0]")->{out} =~ s/^\n//r; }

$cluster->query($primary, 'CREATE TABLE registry (a int); CREATE EXTENSION registers');
my $session = PaxosKV::Session->new($cluster->node($primary), 'postgres');
$session->run(60, 'BEGIN', "ALTER EXTENSION registers UPDATE TO '2'");
$cluster->try($primary, "SET lock_timeout = '100ms'; INSERT INTO jobs VALUES (1)");
$session->run(60, 'COMMIT');
is(on_secondary('SELECT count(*) FROM jobs'), $cluster->query($primary, 'SELECT count(*) FROM jobs'),
	"an extension's update loses no concurrent write");
$cluster->query($primary, "ALTER EXTENSION registers UPDATE TO '3'");
is(on_secondary('SELECT count(*) FROM registry'), 1, "a script's write to another table arrives once");

$cluster->as_app(<<'SQL');
CREATE SCHEMA tenant CREATE TABLE t (); CREATE TYPE tenant.pair AS (a int); ALTER TABLE tenant.t ADD p tenant.pair;
SET quote_all_identifiers = on;
CREATE TABLE a (id serial, s varchar(9) DEFAULT 'x' CHECK (s IN ('x', 'y')), n numeric(9, 2) DEFAULT -1 CHECK (n BETWEEN -1 AND 1e3 AND id > 0));
RESET quote_all_identifiers;
ALTER TABLE a ALTER s TYPE text, ALTER n TYPE float8;
CREATE TABLE b (s varchar(9) DEFAULT NULL, n numeric(9, 2) DEFAULT NULL, c char(3) DEFAULT 'a', i interval(0) DEFAULT '1.5s', l varchar(3)[] DEFAULT '{}');
CREATE TABLE c (LIKE b INCLUDING ALL); ALTER TABLE c ALTER s TYPE text, ALTER c TYPE varchar(5), ALTER l TYPE text[];
CREATE TABLE d (t timestamp(0) DEFAULT now(), l varchar(3)[] DEFAULT ARRAY[]::varchar[], m varchar(3)[] DEFAULT ARRAY['a'], b bit(2) DEFAULT '01');
CREATE MATERIALIZED VIEW m AS SELECT 'a' AS k, s, NULL::numeric(3) AS n FROM b UNION SELECT 'b', NULL, 1;
CREATE VIEW v AS SELECT date(t), t AT TIME ZONE 'UTC' AS z, s SIMILAR TO 'a' AS m, (n, s) IN ((1, 'a')) AS r, ARRAY[s]::varchar(2)[] FROM b FULL JOIN d USING (l);
CREATE FUNCTION f(a varchar DEFAULT NULL) RETURNS void SET search_path = '' BEGIN ATOMIC INSERT INTO b (s, n) VALUES (a, 1), ('b', DEFAULT); END;
SELECT set_config('search_path', 'public,Tenant', false); ALTER ROLE app SET search_path FROM CURRENT; ALTER ROLE app SET datestyle = iso, dmy;
ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
SQL
$cluster->query($secondary, 'SELECT paxos_sync(); SELECT paxos_resync()');
is($cluster->disagreements, '', 'definitions that a dump rewrites raise no alarm');
is($cluster->try_as_app("CREATE TABLE sizes AS SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'a'")->{state},
	'0A000', 'the name of a TOAST table, which contains an OID, is refused');
$cluster->as_app(<<'SQL');
CREATE DOMAIN relation AS regclass; CREATE TYPE target AS (gone int, n int, r relation[]); ALTER TYPE target DROP ATTRIBUTE gone;
CREATE TABLE targets (t target); INSERT INTO targets VALUES ((1, '{a, NULL}')), ((2, NULL)), (NULL);
SQL
is($cluster->try_as_app("CREATE TEMP TABLE scratch (); INSERT INTO targets VALUES ((3, '{a, scratch}'))")->{state},
	'0A000', '... and so is that of a local table inside a nested value');
$cluster->as_app('DROP SCHEMA tenant CASCADE');
on_secondary('');
is($cluster->new_complaints, '', 'the order in which objects are dropped raises no alarm');

$cluster->as_app(<<'SQL');
CREATE TABLE orders (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE items (id int REFERENCES orders);
CREATE TABLE old_orders (id int PRIMARY KEY); ALTER TABLE old_orders ADD UNIQUE (id); REINDEX INDEX CONCURRENTLY old_orders_pkey;
ALTER TABLE orders ATTACH PARTITION old_orders DEFAULT;
SQL
my $key_index = "SELECT conindid::regclass FROM pg_constraint WHERE confrelid = 'old_orders'::regclass";
is(on_secondary($key_index), $cluster->query($primary, $key_index), 'a foreign key follows the index that the primary has attached');
$cluster->as_app(<<'SQL');
CREATE TABLE model (a text UNIQUE, b text); ALTER TABLE model ADD UNIQUE (a) DEFERRABLE;
CREATE INDEX ON model (lower(a)); CREATE INDEX ON model (lower(b)); CREATE INDEX ON model (lower(b));
REINDEX INDEX CONCURRENTLY model_lower_idx; REINDEX INDEX CONCURRENTLY model_a_key;
SET quote_all_identifiers = on; CREATE TABLE imitation (LIKE model INCLUDING ALL);
SQL
on_secondary('');
is($cluster->new_complaints, '', "LIKE numbers its indexes in the primary's order");

SKIP:
{
	skip 'pg_repack is not installed', 1 if !$cluster->query($primary, "SELECT 1 FROM pg_available_extensions WHERE name = 'pg_repack'");
	my $oid = $cluster->query($primary, "CREATE EXTENSION pg_repack; CREATE TABLE bloated AS SELECT generate_series(1, 9) AS a; SELECT 'bloated'::regclass::oid");
	$cluster->query($primary, <<"SQL");
UPDATE bloated SET a = -a; CREATE TABLE repack.table_$oid AS TABLE bloated; DELETE FROM bloated WHERE a = -1;
BEGIN; LOCK bloated; DELETE FROM repack.table_$oid WHERE a = -1; SELECT repack.repack_swap($oid); COMMIT;
DROP TABLE repack.table_$oid; DROP EXTENSION pg_repack;
SQL
	on_secondary('');
	is($cluster->new_complaints, '', 'pg_repack can apply its last changes and swap the files in one transaction');
}

$cluster->query($secondary, "SELECT paxos_transfer_primary($secondary); GRANT SELECT ON ALL TABLES IN SCHEMA public TO PUBLIC");
$cluster->is_same_everywhere('after a switchover');
$cluster->is_restorable('at the end');

done_testing();
