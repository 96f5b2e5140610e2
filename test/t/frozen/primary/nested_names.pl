# A regclass value reads as each node's own OID once its table is dropped.  That must do no harm inside other values either.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2);
my ($secondary) = $cluster->secondaries;

# The dropped table's OID on the primary is that of another table on the secondary.
for ([ $cluster->primary, 20003 ], [ $secondary, 20000 ])
{
	$cluster->query($_->[0], qq{SELECT paxos_sync();
		DO \$\$BEGIN WHILE pg_nextoid('pg_am', 'oid', 'pg_am_oid_index') < $_->[1] LOOP END LOOP; END\$\$});
}
$cluster->as_app(<<'SQL');
CREATE TYPE gone AS (); CREATE TYPE kept AS ();
CREATE DOMAIN relation AS regclass; CREATE TYPE target AS (x int, n int, r regclass); ALTER TYPE target DROP ATTRIBUTE x;
CREATE TABLE keyless (t target, l relation[]); CREATE TABLE keyed (t target PRIMARY KEY, l target[]);
INSERT INTO keyless VALUES ((1, 'gone'), '{kept, NULL, gone}'), ((2, 'gone'), '{}'), ((3, NULL), NULL), ((4, 'kept'), '{gone}');
INSERT INTO keyed SELECT t, ARRAY[t, NULL] FROM keyless;
DROP TYPE gone;
SQL
is($cluster->disagreements, '', 'the nodes agree after the drop');
$cluster->as_app('DELETE FROM keyless WHERE (t).n = 1; UPDATE keyed SET l = l || t; DELETE FROM keyed WHERE (t).n = 2');
is($cluster->disagreements, '', 'such rows can be changed');
is($cluster->try($secondary, "SELECT (t).n FROM keyed WHERE (t).r = 'kept'::regclass")->{out}, 4, '... and name no other relation then');
$cluster->query($cluster->primary, "CREATE SCHEMA hidden CREATE TABLE t (); INSERT INTO keyed VALUES ((5, 'hidden.t'))");
is($cluster->disagreements, '', "the table's owner needs no access to the named schema");

# DDL must not overtake rows that it would break (M11).
my $primary = $cluster->primary;
$cluster->query($primary, <<'SQL');
CREATE TABLE audit (r regclass, u regrole, p regproc); CREATE TABLE scratch ();
CREATE TABLE first (n int); CREATE INDEX i ON first (n); CREATE UNIQUE INDEX j ON first (n); CREATE ROLE u;
CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
CREATE TABLE indexed (n int); CREATE INDEX ON indexed (f(n)); ALTER TABLE indexed OWNER TO app;
CREATE TABLE handlers (p regproc PRIMARY KEY); INSERT INTO handlers VALUES ('f');
SQL
my ($writer, $migration) = map { $cluster->patient_client($primary) } 1, 2;
$writer->ask($_) for 'BEGIN', "INSERT INTO audit SELECT 'first' FROM generate_series(1, 50000)";
$cluster->query($primary, 'ALTER TABLE first RENAME TO a');
is($writer->ask('COMMIT')->{state}, '00000', 'a rename does not wait for a large transaction');

# TRUNCATE converts the earlier rows to steps.
for (
	[ "audit VALUES ('a')", 'ALTER TABLE a RENAME TO b' ],
	[ "audit VALUES ('i')", 'DROP INDEX CONCURRENTLY i' ],
	[ "audit VALUES ('j')", 'ALTER TABLE b ADD CONSTRAINT c UNIQUE USING INDEX j' ],
	[ "audit VALUES ('b')", 'DROP TABLE b' ],
	[ "audit (u) VALUES ('u')", 'ALTER ROLE u RENAME TO v' ],
	[ "audit (p) VALUES ('f')", 'CREATE FUNCTION f() RETURNS int RETURN 1' ],
	[ 'indexed VALUES (1)', 'REVOKE EXECUTE ON FUNCTION f(int) FROM PUBLIC' ])
{
	my ($row, $ddl) = @$_;
	$writer->ask($_) for 'BEGIN', "INSERT INTO $row", 'TRUNCATE scratch';
	$migration->send($ddl);
	$cluster->comes_to_show($primary, "SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype <> 'advisory'", 1, "$ddl waits for converted rows");
	$cluster->query($primary, "INSERT INTO audit VALUES ('audit'); COMMENT ON TABLE audit IS 'other DDL'");
	is($writer->ask('COMMIT')->{state} . $migration->await->{state}, '0' x 10, '... without blocking other writers');
}
$migration->ask($_) for 'BEGIN', 'ALTER INDEX handlers_pkey RENAME TO renamed';
$writer->ask($_) for 'BEGIN', "INSERT INTO audit VALUES ('handlers_pkey')", 'TRUNCATE scratch';
$migration->send('COMMIT');
$cluster->comes_to_show($primary, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1, 'COMMIT waits for rows that were converted after its DDL');
is($writer->ask('COMMIT')->{state} . $migration->await->{state}, '0' x 10, '... and then succeeds');

# Replay gives index functions a search_path, which must not shorten the names in old rows.
$cluster->query($primary, <<'SQL');
GRANT EXECUTE ON FUNCTION f(int) TO app; SET ROLE app;
CREATE TABLE by_key (r regclass PRIMARY KEY, n int); CREATE INDEX ON by_key (f(n)); CREATE TABLE by_hash (LIKE by_key); CREATE INDEX ON by_hash (f(n));
INSERT INTO by_key VALUES ('audit', 1); INSERT INTO by_hash TABLE by_key;
SQL
$cluster->query($primary, 'DELETE FROM by_key; DELETE FROM by_hash');

# The name in this key is now ambiguous.
$cluster->query($primary, 'DELETE FROM handlers');
is($cluster->disagreements, '', 'the secondary has replayed all of that');

done_testing();
