# A secondary finds the old rows of a table without a unique key by reading about as many rows as the primary did (M10).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

# A comparison of the nodes would read the tables too.
my $cluster = PaxosKV::Primary->new(conf => "paxoskv.verify_interval = 0\n");
my ($secondary) = $cluster->secondaries;
my $rows = 10000;

# Each case has a name, the indexes, a condition, the number of rows that satisfy it, and how many tuples replay may read.
my @cases = (
	[ 'a selective index after a useless one', [ '(kind)', '(id)' ], 'id > 9950', 50, 200 ],
	[ 'indexes that each suit other rows', [ '(low)', '(high)' ], 'low > 4990 OR high > 9990', 20, 200 ],
	[ 'a unique index with nulls', [ 'UNIQUE (low)', '(id)' ], 'id > 9950', 50, 200 ],
	[ 'many rows with the same key', ['(hundred)'], 'hundred = 70', 100, 200 ],
	[ 'the heads of two queues', ['((id % 2))'], 'id <= 2', 2, 50 ],
	[ 'a null key', ['(gap)'], 'gap IS NULL', 1, 10 ],
	[ 'a hash index', [ 'USING hash (low)', 'USING hash (name)' ], q{name = 'N9999'}, 1, 10 ],
	[ 'an expression index', ['(lower(name))'], q{lower(name) = 'n9999'}, 1, 10 ],
	[ 'a partial index', [ '(kind) WHERE id < 10', '(kind) WHERE id > 9990' ], 'id > 9995', 5, 20 ],
	[ 'a row outside a partial index', ['((1 / (id - 9999))) WHERE id <> 9999'], 'id >= 9999', 2, $rows + 10 ],
	[ 'only a useless index', ['(kind)'], 'id > 9950', 50, 1.5 * $rows ],
	[ 'a BRIN index', ['USING brin (id)'], 'id > 9950', 50, $rows ],
	[ 'no index', [], 'id > 9950', 50, $rows ],
	[ 'a change of all rows', [ '(kind)', '(id)' ], 'true', $rows, $rows ]);

# The tables have no statistics, and their indexes are built while they are empty.
for my $i (0 .. $#cases)
{
	my (undef, $indexes, $condition) = @{ $cases[$i] };
	my $create_indexes = join '', map { s/^(UNIQUE |)(.*)/CREATE $1 INDEX ON t$i $2;/r } @$indexes;
	$cluster->as_app(<<"SQL");
CREATE TABLE t$i (kind text, id int, low int, high int, hundred int, gap int, name text, seen bool) WITH (autovacuum_enabled = off);
$create_indexes
INSERT INTO t$i SELECT 'click', i, CASE WHEN i <= 5000 THEN i END, greatest(i, 5000), i / 100, nullif(i, 9999), 'N' || i
	FROM generate_series(1, $rows) AS i;
UPDATE t$i SET seen = true WHERE $condition;
SQL
}
for my $i (0 .. $#cases)
{
	my ($name, undef, undef, $changed, $limit) = @{ $cases[$i] };
	my $reads = 'SELECT seq_tup_read + (SELECT coalesce(sum(idx_tup_read), 0) FROM pg_stat_user_indexes WHERE relid = t.relid) '
	  . "FROM pg_stat_user_tables AS t WHERE relname = 't$i' AND n_tup_del = $changed";
	$cluster->wait_for('the statistics of replay', sub { $cluster->query($secondary, $reads) ne '' });
	cmp_ok($cluster->query($secondary, $reads), '<=', $limit, "tuples read with $name");
}

$cluster->as_app(<<'SQL');
CREATE TABLE twins (a int, b text);
INSERT INTO twins SELECT i % 2, 'x' FROM generate_series(1, 20) AS i;
DELETE FROM twins WHERE ctid IN (SELECT ctid FROM twins LIMIT 5);
CREATE INDEX ON twins (a);
CREATE INDEX ON twins (b);
DELETE FROM twins WHERE ctid IN (SELECT ctid FROM twins LIMIT 11);

-- A deletion calls no index function and checks no domain on the primary, so neither may stop replay.
CREATE FUNCTION fickle(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1';
CREATE DOMAIN amount AS int;
CREATE TABLE outdated (a int, b amount[]);
CREATE INDEX ON outdated (fickle(a));
CREATE INDEX ON outdated USING hash (b);
INSERT INTO outdated VALUES (1, '{1}');
CREATE OR REPLACE FUNCTION fickle(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1 / ($1 - 1)';
ALTER DOMAIN amount ADD CHECK (VALUE > 1) NOT VALID;
DELETE FROM outdated;

-- These values are not stored as their text is read, or not stored at all.
CREATE TABLE odd (gone int, f float8, c "char", s smallint, o oid, long text);
INSERT INTO odd SELECT 0, 'inf'::float8 - 'inf', (-i)::"char", -i, 4000000000, repeat('x', 50000 * i) FROM generate_series(0, 3) AS i;
ALTER TABLE odd DROP gone, ADD added float8 DEFAULT 'inf'::float8 - 'inf';
DELETE FROM odd WHERE s > -2;
CREATE INDEX ON odd ((odd IS NULL));
DELETE FROM odd WHERE s = -2;
SQL
$cluster->query($cluster->primary, <<'SQL');
CREATE FUNCTION magnitude(int) RETURNS int IMMUTABLE STRICT LANGUAGE internal AS 'int4abs';
CREATE INDEX ON twins (magnitude(a));
DROP INDEX twins_a_idx, twins_b_idx;
REVOKE EXECUTE ON FUNCTION magnitude FROM PUBLIC;
DELETE FROM twins;
SQL
like($cluster->try($cluster->primary, 'INSERT INTO twins (a) VALUES (1)')->{err},
	qr/owner of table "twins" may not execute function public.magnitude\(integer\)/, 'a row that replay could not index is refused');
$cluster->as_app('CREATE TABLE folded (a int PRIMARY KEY)');
is($cluster->try($cluster->primary, 'CREATE INDEX ON folded (magnitude(a))')->{state}, '42501', '... as is such an index on an empty table');
$cluster->as_app('INSERT INTO folded VALUES (1)');
$cluster->query($cluster->primary,
	'GRANT EXECUTE ON FUNCTION magnitude TO app; CREATE INDEX ON folded (a) WHERE a > magnitude(coalesce(5, a)); REVOKE EXECUTE ON FUNCTION magnitude FROM app');
like($cluster->try($cluster->primary, 'DELETE FROM folded')->{err}, qr/owner of table "folded" may not/, '... as is a deletion, if opening the index calls the function');
$cluster->query($cluster->primary, <<'SQL');
CREATE FUNCTION secret(int) RETURNS int IMMUTABLE LANGUAGE internal AS 'int4abs';
CREATE FUNCTION wrapper(a int) RETURNS int IMMUTABLE RETURN a + secret(1);
CREATE DOMAIN guarded AS int CHECK (secret(VALUE) > 0);
SQL
for ([ 'wrapper(a)', 'DELETE FROM indirect' ], [ 'a + secret(a + NULL)', 'DELETE FROM indirect' ], [ 'a::guarded', 'INSERT INTO indirect VALUES (2)' ])
{
	my ($expression, $write) = @$_;
	$cluster->as_app("CREATE TABLE indirect AS SELECT 1 AS a; CREATE INDEX ON indirect (($expression))");
	$cluster->query($cluster->primary, 'REVOKE EXECUTE ON FUNCTION secret FROM PUBLIC');
	is($cluster->try($cluster->primary, $write)->{state}, '42501', "... as is $write with an index on $expression");
	$cluster->query($cluster->primary, 'DROP TABLE indirect; GRANT EXECUTE ON FUNCTION secret TO PUBLIC');
}

# PostgreSQL compares the second column only if the first is equal.
$cluster->as_app(<<'SQL');
CREATE TYPE place AS (name text);
CREATE TABLE tagged AS SELECT i AS id, ARRAY[ROW('a')::place] AS tags FROM generate_series(1, 2) AS i;
CREATE TABLE placed AS SELECT i AS id, ROW('a')::place AS place FROM generate_series(1, 2) AS i;
CREATE INDEX ON tagged (id, tags);
ALTER TABLE placed ADD PRIMARY KEY (id, place);
ALTER TYPE place ADD ATTRIBUTE at point;
DELETE FROM tagged WHERE id = 1;
DELETE FROM placed WHERE id = 1;
INSERT INTO tagged VALUES (3, NULL);
SQL
like($cluster->try_as_app($_)->{err}, qr/cannot compare/, "... as is $_, if an index cannot compare the values")
  for 'UPDATE tagged SET id = id', 'UPDATE placed SET id = id', 'CREATE TABLE documents (id int, parts json[], UNIQUE (id, parts))';

$cluster->as_app(<<'SQL') if $cluster->node(1)->pg_version >= 18;
CREATE TABLE backfilled (email text UNIQUE, name text);
INSERT INTO backfilled VALUES (NULL, 'ann'), (NULL, 'bob'), (NULL, 'cy');
ALTER TABLE backfilled ADD NOT NULL email NOT VALID;
UPDATE backfilled SET email = 'cy@example.org' WHERE name = 'cy';
DELETE FROM backfilled WHERE name = 'bob';
SQL
$cluster->is_same_everywhere('after the changes');

done_testing();
