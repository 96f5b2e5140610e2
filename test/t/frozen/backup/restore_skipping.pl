# With --skip-failed-ddl, a restore sets aside each object, row and archived transaction that fails, and restores the rest (Z7).
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $archive = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $old = PaxosKV::Primary->new(nodes => 1);
my $ctl = PaxosKV::Ctl->new($old);

# The loader needs the first of these settings, and must not use the second for rows.
$old->query(1, <<'SQL');
ALTER DATABASE postgres SET app.pepper = 'secret';
ALTER DATABASE postgres SET array_nulls = off;
SQL
$old->as_app(<<'SQL');
CREATE FUNCTION blind(text) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT md5(current_setting('app.pepper') || $1)$$;
CREATE TABLE users (email text, tags int[]);
CREATE INDEX users_blind ON users (blind(email));
INSERT INTO users VALUES ('ann', ARRAY[NULL::int]);
SQL
my $found = q{SET enable_seqscan = off; SELECT tags[1] IS NULL FROM users WHERE blind(email) = blind('ann')};
my $settings_backup = $old->back_up;

$old->query(1, <<'SQL');
CREATE ROLE intern;
CREATE TABLE "saved 'acls'" (id int PRIMARY KEY, acl aclitem);
INSERT INTO "saved 'acls'" SELECT i, CASE WHEN i IN (1, 7000, 12000) THEN 'intern=r/app'::aclitem END FROM generate_series(1, 12000) AS i;
DROP ROLE intern;
CREATE ROLE demoted SUPERUSER;
SET ROLE demoted;
CREATE FUNCTION announce() RETURNS event_trigger LANGUAGE plpgsql AS
	'BEGIN IF current_setting(''session_replication_role'') = ''replica'' THEN RAISE ''fired in a worker''; END IF; END';
CREATE EVENT TRIGGER announce ON ddl_command_end EXECUTE FUNCTION announce();
ALTER EVENT TRIGGER announce ENABLE ALWAYS;
RESET ROLE;
ALTER ROLE demoted NOSUPERUSER;
SQL
$old->as_app(<<'SQL');
CREATE TABLE orders AS SELECT generate_series(1, 100) AS id;
CREATE VIEW circle AS SELECT id FROM orders;
CREATE OR REPLACE VIEW circle AS SELECT id FROM circle;
CREATE FUNCTION gross(int) RETURNS int LANGUAGE sql AS 'SELECT $1';
CREATE VIEW prices AS SELECT gross(id) FROM orders;
CREATE FUNCTION gross(int, int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT $1';
CREATE FUNCTION salted(int) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT $1 + current_setting('app.salt')::int$$;
SET app.salt = 1;
CREATE INDEX orders_salted ON orders (salted(id));
CREATE FUNCTION hungry(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
CREATE INDEX orders_hungry ON orders (hungry(id));
CREATE OR REPLACE FUNCTION hungry(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RAISE out_of_memory; END';
CREATE TABLE late (id int PRIMARY KEY);
CREATE TABLE index_names AS VALUES ('orders_salted'::regclass), ('late_pkey');
SQL

my $warnings = ($ctl->run('replicate', 'public'))[2];
like($warnings, qr/WARNING: .*$_/, qq{"replicate" warns about $_}) for 'public\.circle', 'public\.gross\(integer\)', 'announce';
unlike($warnings, qr/prices|salted|text search/, '... but not about harmless objects');

my $archiver = $ctl->start('archive', $archive);
$old->wait_for('the base backup', sub { () = glob "$archive/*.pxb" });
$old->query(1, "ALTER DATABASE postgres SET app.later = '1'");
$old->as_app(<<'SQL');
CREATE FUNCTION later(int) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT $1 + current_setting('app.later')::int$$;
CREATE INDEX ON late (later(id));
INSERT INTO late VALUES (1);
DELETE FROM late;
SET app.salt = 1;
CREATE INDEX late_salted ON late (salted(id));
INSERT INTO late VALUES (2);
DROP INDEX late_salted;
INSERT INTO late VALUES (3);
UPDATE late SET id = 4 WHERE id = 2;
INSERT INTO late VALUES (5);
SQL
my $revision = $old->put(1, 'marker', 'x');
$old->wait_for('the archiver', sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, $archive))[0] == 0 });
$archiver->{handle}->signal('INT');
PaxosKV::Ctl::finish($archiver);

$old->query(1, <<'SQL');
DROP TABLE "saved 'acls'", index_names;
CREATE TABLE history (relid oid, version xid);
CREATE EXTENSION dict_int;
CREATE EXTENSION unaccent;
ALTER TEXT SEARCH DICTIONARY intdict (MAXLEN = 10);
CREATE PUBLICATION everything FOR ALL TABLES;
ALTER TEXT SEARCH CONFIGURATION french ALTER MAPPING FOR word WITH simple;
ALTER TEXT SEARCH DICTIONARY german_stem (StopWords = english);
SQL
my ($status, $out, $err) = $ctl->run('replicate', 'public');
like("$status $err", qr/^0 .*WARNING: [^\n]*$_/s, qq{"replicate" warns about $_})
  for 'public\.history\.relid', 'public\.history\.version', 'everything', 'french', 'german_stem', 'intdict';
unlike($err, qr/unaccent|spanish/, '... but not about unchanged text search objects');
$old->query(1, 'DROP VIEW circle, prices; DROP INDEX orders_salted, orders_hungry');
my $owner_backup = $old->back_up;
$old->stop(1);

my $new = PaxosKV::Primary->new(nodes => 2, replicate => 0);
$ctl = PaxosKV::Ctl->new($new);
like(join(' ', $ctl->run('restore', $settings_backup)), qr/^0 /, "an index function can read a setting of the database");
$new->primary;
is($new->query(1, $found), 't', '... which does not change how rows are read');
is($new->query(2, $found), 't', 'the same goes for the node that has loaded a snapshot');
$new->stop($_, 'immediate') for $new->ids;

$new = PaxosKV::Primary->new(nodes => 1, replicate => 0);
$ctl = PaxosKV::Ctl->new($new);
like(join(' ', $ctl->run('restore', $archive)), qr/^2 .*HINT: [^\n]*--skip-failed-ddl/s, 'a restore that fails names the option');
$new->expect(1, 'difference', like => qr/is skipping/);
($status, $out, $err) = $ctl->run('restore', '--skip-failed-ddl', $archive);
is($status, 0, 'with the option, it succeeds') or diag $err;
like($err, qr/WARNING:  skipped $_/, "... and lists $_")
  for q{3 of the rows of table public."saved 'acls'": role "\d+" does not exist}, '1 of the rows of table public.index_names',
  'a statement: .*\n.*VIEW public.circle', 'a statement: .*not unique\n.*VIEW public.prices', 'a statement: .*owner of event trigger',
  'a statement: .*app.salt.*\n.*INDEX orders_salted', 'a statement: out_of_memory', 'the transaction of revision \d+: .*app.salt',
  'the transaction of revision \d+: .*missing or different';
$new->primary;
is($new->query(1, q{SELECT count(*), sum(id) FROM "saved 'acls'"}), '11997|' . (6000 * 12001 - 19001), "a table's other rows are restored");
is($new->query(1, 'SELECT count(*) FROM orders; TABLE index_names'), "100\nlate_pkey", 'an index that fails costs no row');
is($new->query(1, 'TABLE late ORDER BY 1'), "3\n5", 'the other transactions are replayed');
is($new->query(1, "SELECT data -> 'insert' ->> 0 FROM paxoskv.displaced_rows WHERE relation ~ 'acls|late' AND data -> 'insert' IS NOT NULL"),
	"1\n7000\n12000\n2\n4", 'the skipped rows are saved');
like($new->query(1, "SELECT data ->> 'sql' FROM paxoskv.displaced_rows"), qr/CREATE INDEX orders_salted/, '... and so are the statements');
$new->stop(1);

# This SQLSTATE could also be an error of the client's session.
$new = PaxosKV::Primary->new(nodes => 1, replicate => 0);
$ctl = PaxosKV::Ctl->new($new);
like(join(' ', $ctl->run('restore', $owner_backup)), qr/^2 .*owner of event trigger.*did not finish/s, "the worker's error is definite");
$new->expect(1, 'difference', like => qr/is skipping/);
like(join(' ', $ctl->run('restore', '--skip-failed-ddl', $owner_backup)), qr/^0 /, 'setting something aside fires no event trigger');
$new->primary;
like(join(' ', $ctl->run('backup', '--verify', '--restore', $new->back_up)), qr/^0 /, 'the next backup needs no option');

done_testing();
