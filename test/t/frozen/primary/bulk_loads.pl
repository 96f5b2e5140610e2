# Large transactions take shortcuts: their parts are compressed, their rows are sent before the statement ends, and secondaries
# insert them in groups (M9, M20).  The result must be the same as without them.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;

# A replay error would be healed by a snapshot, so equal contents alone prove little.
sub replays
{
	my ($name, $sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->as_app($sql);
	return $cluster->is_same_everywhere("after $name");
}

replays('a load of short and toasted rows', <<'SQL');
CREATE TABLE mixed (id int PRIMARY KEY, code char(3), label varchar(4), body text);
CREATE INDEX ON mixed (lower(label));
INSERT INTO mixed SELECT i, (ARRAY['abc', 'a', 'äb', 'äöü'])[i % 4 + 1], (ARRAY['abcd', 'äöüß', '', NULL])[i % 4 + 1],
	CASE WHEN i % 300 = 0 THEN repeat(md5(i::text), 500) END FROM generate_series(1, 1000) AS i;
SQL
is($cluster->query($secondary, q{SET enable_seqscan = off; SELECT count(*) FROM mixed WHERE lower(label) = 'abcd'}),
	250, 'grouped rows have their index entries');

replays('arrays whose text is as long as their elements', <<'SQL');
CREATE TABLE codes (countries char(2)[], unknown char(6)[]);
INSERT INTO codes VALUES ('{}', '{NULL}');
SQL

# The trigger changes the last row when the first row's event fires, long before the last row's insertion has been noted.
# A plain INSERT notes each row as it is written, and one with a data-modifying CTE does not.
replays('a load whose trigger changes a later row', <<'SQL');
CREATE TABLE triggered (id int PRIMARY KEY, touched bool);
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE triggered SET touched = true WHERE id = 50100; RETURN NULL; END';
CREATE TRIGGER touch AFTER INSERT ON triggered FOR EACH ROW WHEN (NEW.id = 1) EXECUTE FUNCTION touch();
WITH nothing AS (DELETE FROM triggered) INSERT INTO triggered SELECT generate_series(1, 50100);
SQL
replays('... and the same as a plain INSERT', 'TRUNCATE triggered; INSERT INTO triggered SELECT generate_series(1, 50100)');

# The deletion is noted after the whole load, so the trigger's row must not be sent with the load's first rows.  Replay would
# delete whichever row of that key comes first, and the gap that VACUUM leaves makes that the new one.
$cluster->as_app(q{CREATE TABLE latest (id int PRIMARY KEY, label text); INSERT INTO latest VALUES (0, 'gap'), (1, 'old')});
$cluster->as_app('DELETE FROM latest WHERE id = 0');
$cluster->wait_for('the gap', sub { $cluster->try($secondary, 'TABLE latest; VACUUM VERBOSE latest')->{err} =~ / 1 remain, 0 are dead/ });
replays('a load whose trigger reuses a key that the statement has freed', <<'SQL');
CREATE TABLE imported (id int);
CREATE FUNCTION renew() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO latest VALUES (1, ''new''); RETURN NULL; END';
CREATE TRIGGER renew AFTER INSERT ON imported FOR EACH ROW WHEN (NEW.id = 1) EXECUTE FUNCTION renew();
WITH added AS (INSERT INTO imported SELECT generate_series(1, 10100) RETURNING id) DELETE FROM latest WHERE id = (SELECT min(id) FROM added);
SQL

replays('a load that fails after its first rows were sent', <<'SQL');
CREATE TABLE checked (id int);
CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''too many''; END';
CREATE TRIGGER fail AFTER INSERT ON checked FOR EACH ROW WHEN (NEW.id = 50100) EXECUTE FUNCTION fail();
BEGIN;
INSERT INTO checked VALUES (0);
SAVEPOINT a;
\set ON_ERROR_STOP off
INSERT INTO checked SELECT generate_series(1, 50100);
\set ON_ERROR_STOP on
ROLLBACK TO a;
COMMIT;
SQL
is($cluster->query($secondary, 'SELECT array_agg(id) FROM checked'), '{0}', 'the row from before the savepoint is kept');

# Each comment turns the rows before it into steps.  The rollbacks end in the middle of parts that are in the temporary file.
for my $body (q{repeat('x', 1600)}, q{(SELECT string_agg(md5(i || '/' || j), '') FROM generate_series(1, 50) AS j)})
{
	my $load = "INSERT INTO spilled SELECT i, $body FROM generate_series(1, 1000) AS i; COMMENT ON TABLE spilled IS 'sent';";
	replays('rollbacks into spilled parts', <<"SQL");
CREATE TABLE IF NOT EXISTS spilled (id int, body text);
BEGIN; $load SAVEPOINT a; $load SAVEPOINT b; $load ROLLBACK TO b; ROLLBACK TO a; $load COMMIT;
BEGIN; $load SAVEPOINT a; $load ROLLBACK TO a; COMMIT;
BEGIN; SAVEPOINT a; $load ROLLBACK TO a; $load COMMIT;
SQL
}

replays('changes of adjacent rows, with gaps and chains', <<'SQL');
BEGIN;
UPDATE triggered SET touched = false WHERE id < 2000 AND id % 7 <> 0;
DELETE FROM triggered WHERE id BETWEEN 1000 AND 3000 AND id % 5 <> 0;
UPDATE triggered SET id = -id WHERE id BETWEEN 500 AND 2500;
COMMIT;
SQL

replays('a large update', <<'SQL');
CREATE UNIQUE INDEX ON triggered (abs(id)) WHERE touched;
UPDATE triggered SET touched = id % 2 = 0 WHERE id > 30100;
SQL
is( $cluster->query(
		$secondary, q{SET enable_seqscan = off; SELECT count(*) FROM triggered WHERE id > 30100;
		SELECT count(*) FROM triggered WHERE abs(id) > 30100 AND touched}),
	"20000\n10000",
	'its rows have their index entries');

replays('integers around the limits of their shortcut', <<'SQL');
CREATE TABLE numbers (small int, large bigint);
INSERT INTO numbers VALUES (0, 0), (-1, -1), (999999999, 999999999999999999), (2147483647, 9223372036854775807),
	(-2147483648, -9223372036854775808);
SQL

# A table without a key finds old rows by the hash of their text, which therefore must not depend on the session.
my $changes = join '', map {
	"SET datestyle = '$_->[0]'; SET timezone = '$_->[1]'; INSERT INTO times VALUES (now(), now(), '0003-02-01');"
	  . "UPDATE times SET day = day + 1; UPDATE stamps SET at = at + '1 day';\n"
} [ 'ISO, DMY', 'UTC' ], [ 'ISO, MDY', 'Asia/Kathmandu' ], [ 'German', 'UTC' ], [ 'ISO, YMD', 'Europe/London' ];
replays('changes under other date settings', <<"SQL");
CREATE TABLE times (zoned timestamptz, plain timestamp, day date);
CREATE TABLE stamps AS SELECT timestamp '2020-07-01' AS at;
$changes
SQL

replays("an index function that needs the writer's settings", <<'SQL');
CREATE FUNCTION day_of(text) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT $1::date';
CREATE TABLE texts (day text);
CREATE INDEX ON texts (day_of(day));
SET datestyle = 'ISO, DMY';
INSERT INTO texts VALUES ('31/12/2020');
DELETE FROM texts;
SQL

SKIP:
{
	skip 'PostgreSQL was built without LZ4', 2
	  if $cluster->query($primary, q{SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression'}) ne 't';
	my $reader = $cluster->patient_client($secondary);
	$reader->ask('BEGIN; LOCK mixed IN ACCESS SHARE MODE');
	$cluster->as_app(q{TRUNCATE mixed; INSERT INTO mixed (id, body) SELECT i, repeat('x', 1000) FROM generate_series(1, 3000) AS i});
	my $ratio = 'SELECT sum(length(steps)) / sum(pg_column_size(steps)) FROM paxoskv.replay_queue HAVING sum(length(steps)) > 3e6';
	$cluster->wait_for('the parts to be queued', sub { $cluster->query($secondary, $ratio) ne '' });
	cmp_ok($cluster->query($secondary, $ratio), '>', 10, 'parts stay compressed in the queue');
	$reader->ask('COMMIT');
	$cluster->is_same_everywhere('after compressed parts');
}

done_testing();
