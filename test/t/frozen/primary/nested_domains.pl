# Replay evaluates no constraint of a domain, even inside an array, a row or a range (M10).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, conf => "paxoskv.verify_interval = 0\n");
my ($primary, $secondary) = ($cluster->primary, $cluster->secondaries);

$cluster->as_app(<<'SQL');
CREATE DOMAIN part AS int CHECK (VALUE > 0);
CREATE TABLE paths (path part[] PRIMARY KEY) WITH (autovacuum_enabled = off);
INSERT INTO paths SELECT ARRAY[i] FROM generate_series(1, 1000) AS i;
ALTER DOMAIN part ADD CHECK (VALUE < 0) NOT VALID;
DELETE FROM paths WHERE path[1] = 1000;
SQL
$cluster->comes_to_show($secondary, "SELECT seq_tup_read FROM pg_stat_user_tables WHERE relname = 'paths' AND n_tup_del = 1",
	0, 'a key that violates its domain is found by its index');

# The table's owner may neither execute the constraint's function nor look into the schema.
$cluster->query($primary, <<'SQL');
CREATE SCHEMA hidden CREATE TABLE t ();
CREATE FUNCTION is_fine(text) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN true; END';
REVOKE EXECUTE ON FUNCTION is_fine FROM PUBLIC;
CREATE DOMAIN word AS text COLLATE "C" CHECK (is_fine(VALUE));
CREATE DOMAIN words AS word[];
CREATE DOMAIN area AS box;
CREATE DOMAIN flags AS bit(3);
CREATE DOMAIN relation AS regclass;
CREATE TYPE span AS RANGE (subtype = word);
CREATE TYPE lone AS (w word);
CREATE TYPE entry AS (gone int, w word, n numeric(4, 2), l words, s span, last int);
ALTER TYPE entry DROP ATTRIBUTE gone, DROP ATTRIBUTE last;
CREATE TABLE nested (a word[], l lone, e entry[], s span, m span_multirange, aa words[], b area[], f flags[], r relation[]);
ALTER TABLE nested OWNER TO app;
INSERT INTO nested
SELECT ARRAY[w, NULL], ROW(w)::lone, ARRAY[(w, 1, ARRAY[w], span(w, w, '[]'))::entry, (NULL, NULL, '{}', 'empty')::entry, NULL], span(w, NULL, '()'),
	span_multirange(span(NULL, w), span(w || 'a', w || 'b', '(]')), ARRAY[ARRAY[w]::words]
FROM unnest(ARRAY[NULL, '', ' ', 'NULL', 'empty', '"', '""', '\', '\"', ',', ')', ']', 'a]b', '[(', '{}', E'\n', chr(233), repeat('x', 9000)]::word[]) AS w;
INSERT INTO nested (a, m, b, f, r) VALUES ('[0:1][2:2]={{a},{b}}', '{}', '{(1,1),(0,0);(2,2),(0,0)}', '{101}', '{hidden.t}');
UPDATE nested SET f = '{111}';
SQL
$cluster->is_same_everywhere('with domains inside other types');
$cluster->is_restorable('with such rows');

done_testing();
