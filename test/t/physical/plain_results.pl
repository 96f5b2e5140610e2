# SQL that logical replication refuses or gets wrong has a plain server's results in physical mode: through a relay, after a
# switchover, after a failover, and on a former primary and a new copy once they are the primary.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

# Each case has a database, in which role "app" runs "setup" once, after a superuser has run "admin".  Then "check" runs in each
# round, and must print what it does on the plain server.  That has to be "result", so that an error on both sides does not pass.
my %cases = (
	text_search_mapping => {
		admin => 'CREATE EXTENSION unaccent; ALTER TEXT SEARCH CONFIGURATION french ALTER MAPPING FOR word WITH unaccent, french_stem',
		setup => q{CREATE TABLE pages AS SELECT to_tsvector('french', U&'for\00EAt') AS words},
		check => q{SELECT words, words @@ to_tsquery('french', U&'for\00EAt') FROM pages},
		result => q{'foret':1|t} },
	dictionary_option => {
		admin => 'CREATE EXTENSION dict_int; ALTER TEXT SEARCH DICTIONARY intdict (MAXLEN = 10)',
		check => q{SELECT ts_lexize('intdict', '987654321')},
		result => '{987654321}' },
	circular_view => {
		setup => 'CREATE VIEW v AS SELECT 1 AS n; CREATE OR REPLACE VIEW v AS SELECT n FROM v',
		check => 'TABLE v',
		result => 'ERROR:  infinite recursion detected in rules for relation "v"' },
	demoted_owner => {
		admin => q{
			CREATE ROLE migrator SUPERUSER; SET ROLE migrator;
			CREATE FUNCTION report() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE INFO ''%'', tg_tag; END';
			CREATE EVENT TRIGGER report ON ddl_command_end EXECUTE FUNCTION report();
			RESET ROLE; ALTER ROLE migrator NOSUPERUSER},
		check => 'SELECT evtowner::regrole FROM pg_event_trigger; BEGIN; CREATE TABLE t (); ROLLBACK',
		result => "migrator\nINFO:  CREATE TABLE" },
	detach_concurrently => {
		setup => q{
			CREATE TABLE log (day int) PARTITION BY LIST (day); CREATE TABLE old PARTITION OF log FOR VALUES IN (1);
			INSERT INTO log VALUES (1); ALTER TABLE log DETACH PARTITION old CONCURRENTLY},
		check => 'SELECT (SELECT count(*) FROM log), count(*) FROM old',
		result => '0|1' },
	index_reads_table => {
		setup => q{
			CREATE TABLE child (parent int); CREATE TABLE parent (id int, tenant int);
			CREATE FUNCTION tenant(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT tenant FROM public.parent WHERE id = $1';
			CREATE INDEX ON child (tenant(parent));
			BEGIN; INSERT INTO parent VALUES (1, 7); INSERT INTO child VALUES (1); COMMIT},
		check => 'SELECT count(*) FROM child WHERE tenant(parent) = 7',
		result => 1 },
	ambiguous_overload => {
		setup => q{
			CREATE FUNCTION twice(n int) RETURNS int RETURN 2 * n; CREATE VIEW v AS SELECT twice(4);
			CREATE FUNCTION twice(n int, plus int DEFAULT 1) RETURNS int RETURN 2 * n + plus},
		check => 'TABLE v',
		result => 8 },
	publication => {
		admin => 'CREATE PUBLICATION everything FOR ALL TABLES',
		setup => 'CREATE TABLE orders (id serial PRIMARY KEY)',
		check => q{
			SELECT FROM pg_create_logical_replication_slot('capture', 'pgoutput'); INSERT INTO orders DEFAULT VALUES;
			SELECT count(*) FROM pg_logical_slot_get_binary_changes('capture', NULL, NULL, 'proto_version', '1', 'publication_names', 'everything')
			WHERE chr(get_byte(data, 0)) IN ('I', 'U', 'D');
			SELECT FROM pg_drop_replication_slot('capture')},
		result => 1 },
	row_versions => {
		setup => "CREATE TABLE notes (id serial);\n" . "INSERT INTO notes DEFAULT VALUES;\n" x 20 . 'CREATE TABLE seen AS SELECT id, xmin AS version FROM notes',
		check => 'SELECT count(*) FROM notes JOIN seen USING (id) WHERE notes.xmin = version',
		result => 20 },
	schema_reset => {
		setup => 'CREATE TABLE t (old int); DROP SCHEMA public CASCADE; CREATE SCHEMA public; CREATE TABLE t AS SELECT 1 AS new',
		check => 'SELECT new FROM t',
		result => 1 },
	stored_oid => {
		setup => q{CREATE TEMP TABLE scratch (t text); CREATE TABLE pay (); CREATE TABLE audit AS SELECT 'pay'::regclass::oid AS relid},
		check => 'SELECT relid::regclass FROM audit',
		result => 'pay' },
	index_reads_session_setting => {
		setup => q{
			SET app.salt = 'x'; CREATE TABLE t (name text);
			CREATE FUNCTION salted(text) RETURNS text IMMUTABLE RETURN current_setting('app.salt') || $1;
			CREATE INDEX i ON t (salted(name)); INSERT INTO t VALUES ('a'); DROP INDEX i; INSERT INTO t VALUES ('b')},
		check => 'SELECT count(*) FROM t',
		result => 2 },
	index_reads_database_setting => {
		admin => q{ALTER DATABASE index_reads_database_setting SET app.salt = 'x'},
		setup => q{
			CREATE FUNCTION salted(text) RETURNS text IMMUTABLE RETURN current_setting('app.salt') || $1;
			CREATE TABLE t (name text); CREATE INDEX ON t (salted(name)); INSERT INTO t VALUES ('a')},
		check => q{SELECT name FROM t WHERE salted(name) = 'xa'},
		result => 'a' },
	index_reads_time_zone => {
		setup => q{
			SET timezone = 'America/New_York'; CREATE FUNCTION day(timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT $1::date';
			CREATE TABLE t (at timestamptz); CREATE INDEX ON t (day(at)); INSERT INTO t VALUES ('2020-01-01 22:00')},
		check => q{SET timezone = 'America/New_York'; SELECT count(*) FROM t WHERE day(at) = '2020-01-01'},
		result => 1 },
	citext_join => {
		setup => q{
			CREATE EXTENSION citext; CREATE FUNCTION round(float8, int) RETURNS numeric RETURN round($1::numeric, $2);
			CREATE TABLE a AS SELECT 'Ann'::citext AS name; CREATE TABLE b AS SELECT 'ann'::citext AS name;
			CREATE VIEW v AS SELECT name FROM a JOIN b USING (name)},
		check => 'TABLE v',
		result => 'Ann' },
	equal_composite_keys => {
		setup => q{
			CREATE TYPE pair AS (a int, b int); CREATE TABLE t (key pair PRIMARY KEY, fate text);
			INSERT INTO t VALUES ((1, 1), 'kept'), ((1, 2), 'deleted');
			ALTER TYPE pair DROP ATTRIBUTE b; DELETE FROM t WHERE fate = 'deleted'},
		check => 'SELECT fate FROM t',
		result => 'kept' },
	substring_syntax => {
		setup => q{
			CREATE TABLE t (email text CHECK (substring(email FROM '@(.*)') <> ''), host text GENERATED ALWAYS AS (substring(email FROM '@(.*)')) STORED);
			INSERT INTO t VALUES ('a@b')},
		check => 'ALTER TABLE t ADD n int DEFAULT 1; SELECT host, n FROM t; ALTER TABLE t DROP n',
		result => 'b|1' },
	foreign_key_with_cast => {
		setup => q{
			CREATE TYPE size AS ENUM ('small'); CREATE FUNCTION box_for(size) RETURNS int IMMUTABLE RETURN 7;
			CREATE CAST (size AS int) WITH FUNCTION box_for AS IMPLICIT;
			CREATE TABLE boxes (id int PRIMARY KEY); CREATE TABLE parcels (size size REFERENCES boxes); INSERT INTO boxes VALUES (7)},
		check => q{BEGIN; INSERT INTO parcels VALUES ('small') RETURNING size::int; ROLLBACK},
		result => 7 },
	privilege_of_dropped_role => {
		admin => q{
			CREATE ROLE intern; CREATE TABLE saved AS SELECT makeaclitem('intern'::regrole, 'app'::regrole, 'SELECT', false) AS item;
			GRANT SELECT ON saved TO app; DROP ROLE intern},
		check => q{SELECT item::text ~ '^\d+=r/app$' FROM saved},
		result => 't' },
	# REINDEX needs a new session, because the first one has cached the old function's body with the index.
	reindex => {
		setup => q{
			CREATE FUNCTION canonical(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT btrim($1)';
			CREATE TABLE t (name text); CREATE UNIQUE INDEX i ON t (canonical(name)); INSERT INTO t VALUES ('Ann');
			CREATE OR REPLACE FUNCTION canonical(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)';
			\connect
			REINDEX INDEX i},
		check => q{INSERT INTO t VALUES ('ANN') ON CONFLICT DO NOTHING; SELECT name FROM t WHERE canonical(name) = 'ann'},
		result => 'Ann' },
	sort_in_memory => {
		setup => q{
			CREATE TABLE t (token text); INSERT INTO t SELECT md5(a || ' ' || b) FROM generate_series(1, 250) AS a, generate_series(1, 250) AS b;
			SET maintenance_work_mem = '64MB'; CREATE INDEX i ON t (token)},
		check => q{SELECT count(*), to_regclass('i') FROM t WHERE token = md5('7 7')},
		result => '1|i' },
	outbox => {
		setup => 'CREATE TABLE outbox (id serial, xact xid8 DEFAULT pg_current_xact_id())',
		check => "INSERT INTO outbox DEFAULT VALUES;\n" x 20
		  . 'SELECT bool_and(rises) FROM (SELECT xact > lag(xact) OVER (ORDER BY id) AS rises FROM outbox) AS steps',
		result => 't' },
	truncate_loop => {
		setup => q{
			CREATE TABLE t (n int PRIMARY KEY, note text);
			DO 'BEGIN FOR i IN 1..500 LOOP TRUNCATE t; INSERT INTO t VALUES (i); END LOOP; END'},
		check => 'SELECT n FROM t',
		result => 500 });

my $settings = "wal_level = logical\ntemp_file_limit = '1MB'\nmaintenance_work_mem = '1MB'\nenable_seqscan = off\njit = off\n";
my $cluster = PaxosKV::Physical->new(conf => $settings);
$cluster->change('ALTER ROLE app REPLICATION');
my $plain = PaxosKV::Node->new('plain');
$plain->init;
$plain->append_conf('postgresql.conf', $settings . "max_wal_senders = 1\nlog_statement = none\n");
$plain->start;
$plain->safe_psql('postgres', 'CREATE ROLE app LOGIN CREATEDB REPLICATION');

# Runs a script as role "app", and returns its output, followed by its messages.
sub run_script
{
	my ($node, $database, $script) = @_;
	my (undef, $out, $err) = $node->psql($database, $script, on_error_stop => 0, extra_params => [ '-U', 'app' ]);
	return join "\n", grep { $_ ne '' } $out =~ s/^\n+|\n+$//gr, $err =~ s/^psql:<stdin>:\d+: //mgr;
}

sub relay { return $cluster->node(($cluster->standbys)[0]); }

sub set_up
{
	my ($name, $primary, $entry) = @_;
	my $created = run_script($entry, 'postgres', "CREATE DATABASE $name ENCODING 'UTF8' TEMPLATE template0");
	$primary->safe_psql($name, $cases{$name}{admin}) if $cases{$name}{admin};
	return $created . run_script($entry, $name, "SET client_min_messages = warning;\n" . ($cases{$name}{setup} // ''));
}

sub compare
{
	my ($when) = @_;
	my $relay = relay();
	for my $name (sort keys %cases)
	{
		my @results = map { run_script($_, $name, $cases{$name}{check}) } $relay, $plain;
		is_deeply(\@results, [ ($cases{$name}{result}) x 2 ], "$name: $when");
	}
	return;
}

is(set_up($_, $plain, $plain) . set_up($_, $cluster->node(1), $cluster->node(2)), '', "$_: no statement fails") for sort keys %cases;
compare('on the first primary');

$cluster->kill(1);
$cluster->primary(not => 1);
compare('after a failover');

$cluster->start(1);
$cluster->settle;
unlike($cluster->rejoins(1, unless_diverged => 1), qr/clone/, 'the former primary rejoins without a needless clone');

# A crash may repeat a number that no commit has stored, on a plain server too.  A clean restart does not, and so a switchover must not.
my $draw = q{BEGIN; SELECT nextval('ids'); ROLLBACK};
is(run_script(relay(), 'postgres', "CREATE SEQUENCE ids INCREMENT 50; $draw; $draw"), "1\n51", 'two transactions draw numbers and roll back');
$cluster->transfer(1);
$cluster->settle;
cmp_ok(run_script(relay(), 'postgres', $draw), '>', 51, 'a switchover does not repeat those numbers');
compare('on the former primary');

$cluster->rejoins(2);
$cluster->permit_replacing(2);
$cluster->wait_for_log(2, qr/has replaced the data directory/);
$cluster->settle;
$cluster->transfer(2);
$cluster->settle;
compare('on a new copy');

done_testing();
