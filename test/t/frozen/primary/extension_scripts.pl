# Every node runs the script of a replicated extension, and only one node runs that of a local extension.  Neither may rely on the other kind of object.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
$cluster->as_app('CREATE TABLE shared (id serial PRIMARY KEY); INSERT INTO shared DEFAULT VALUES; CREATE MATERIALIZED VIEW moment AS SELECT random()');
$cluster->as_app(<<'SQL');
CREATE FUNCTION needs_session() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ASSERT current_setting('application_name') ~ '[.]pl'; RETURN new; END $$;
CREATE TRIGGER needs_session BEFORE INSERT ON shared FOR EACH ROW EXECUTE FUNCTION needs_session();
SQL
$cluster->query($primary, 'CREATE SCHEMA side; CREATE TYPE mood AS ENUM ()');
$cluster->query($primary, 'SET paxoskv.new_objects = local; CREATE SCHEMA own; CREATE TABLE own.notes (n int); CREATE ROLE resident');

my %changing_replicated = (
	add => 'ALTER EXTENSION scripted ADD TABLE public.shared',
	alter => 'ALTER TABLE public.shared ADD z int',
	caught => 'DO $$ BEGIN DROP ROLE app; EXCEPTION WHEN dependent_objects_still_exist THEN END $$',
	comment => "COMMENT ON TABLE public.shared IS 'x'",
	defaults => 'ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO app',
	grant => 'GRANT SELECT ON public.shared TO PUBLIC',
	identity => 'ALTER TABLE public.shared REPLICA IDENTITY FULL',
	member => 'GRANT pg_read_all_data TO app',
	others => 'GRANT UPDATE (id) ON public.shared TO PUBLIC; GRANT USAGE ON public.shared_id_seq TO PUBLIC;'
	  . 'REVOKE EXECUTE ON FUNCTION public.needs_session FROM PUBLIC; REVOKE USAGE ON TYPE public.mood FROM PUBLIC; GRANT USAGE ON SCHEMA side TO PUBLIC',
	refresh => 'REFRESH MATERIALIZED VIEW public.moment',
	security => 'ALTER TABLE public.shared ENABLE ROW LEVEL SECURITY',
	setting => 'ALTER ROLE app SET work_mem = 64',
	truncate => 'TRUNCATE public.shared');
my %unrepeatable = (
	column => 'ALTER TABLE own.notes ADD z int',
	create => 'CREATE TABLE own.more ()',
	drop => 'DROP TABLE own.notes',
	leftover => 'CREATE TEMP TABLE leftover ()',
	privilege => 'GRANT SELECT ON own.notes TO app',
	registry => q{CREATE TABLE r (); CREATE FUNCTION r() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN CREATE VIEW v AS SELECT; RETURN new; END';}
	  . 'CREATE TRIGGER r AFTER INSERT ON r EXECUTE FUNCTION r(); INSERT INTO r DEFAULT VALUES',
	read => 'SELECT FROM own.notes',
	write => 'DO $$ BEGIN INSERT INTO own.notes VALUES (1); END $$');
my %harmless = (
	absent => 'DROP TABLE IF EXISTS own.absent',
	builtin => 'REVOKE EXECUTE ON FUNCTION pg_sleep_for FROM PUBLIC',
	dynamic => q{DO $$ DECLARE t regclass; BEGIN FOR t IN SELECT oid FROM pg_class WHERE relname = 'notes' LOOP EXECUTE 'ANALYZE ' || t; END LOOP; END $$},
	grantee => 'CREATE TABLE granted (); GRANT SELECT ON granted TO resident',
	handler => 'DO $$ BEGIN CREATE ROLE resident; GRANT pg_monitor TO resident; EXCEPTION WHEN duplicate_object THEN END $$',
	insert => 'INSERT INTO public.shared DEFAULT VALUES',
	schema => 'CREATE SCHEMA fresh; CREATE TABLE fresh.t (); ALTER TABLE fresh.t ADD n int; INSERT INTO fresh.t VALUES (1); GRANT SELECT ON fresh.t TO app',
	scratch => 'CREATE SCHEMA scratch; DROP SCHEMA scratch',
	temporary => 'CREATE TEMP TABLE scratch (n int); INSERT INTO scratch VALUES (1); ALTER TABLE scratch ADD z int; DROP TABLE scratch');
my %scripts = (%changing_replicated, %unrepeatable, %harmless, become => 'SET ROLE app; RESET ROLE', seeded => <<'SQL');
CREATE ROLE keeper;
ALTER ROLE keeper LOGIN;
GRANT pg_monitor TO keeper;
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY REFERENCES parent ON DELETE CASCADE INITIALLY DEFERRED);
CREATE TABLE audit (id int);
CREATE DOMAIN label AS text CHECK (VALUE IS NOT NULL);
CREATE SCHEMA api;
PREPARE seed AS SELECT;
RESET session_replication_role;
CREATE FUNCTION number() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.id = 1; RETURN new; END';
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit VALUES (new.id); RETURN NULL; END';
CREATE TRIGGER number BEFORE INSERT ON parent FOR EACH ROW EXECUTE FUNCTION number();
CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON parent INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit();
INSERT INTO child VALUES (1);
INSERT INTO parent DEFAULT VALUES;
DELETE FROM parent;
INSERT INTO child VALUES (1);
INSERT INTO parent DEFAULT VALUES;
SQL
PaxosKV::Primary::install_package($cluster->node($primary)->config_data('--sharedir'), 'scripted', 1, 1 => 'SELECT',
	'seeded--renewed' => 'DROP SCHEMA api; CREATE SCHEMA api; DELETE FROM parent; INSERT INTO parent DEFAULT VALUES; INSERT INTO child VALUES (1)',
	map { ("1--$_" => $scripts{$_}) } keys %scripts);
$cluster->query($_, 'SELECT pg_reload_conf()') for $cluster->ids;
$cluster->comes_to_show($primary, "SELECT count(*) FROM paxoskv.kv WHERE value ~ ' scripted='", 3, 'all nodes have the package');

# Returns the SQLSTATEs of running the script when the extension is created, and as an update.
sub outcomes
{
	my ($schema, $script, $end) = @_;
	return join ' ', map { $cluster->try($primary, "BEGIN; SET LOCAL search_path = $schema; $_; DROP EXTENSION scripted; $end")->{state} || '00000' }
	  "CREATE EXTENSION scripted VERSION '$script'", "CREATE EXTENSION scripted; ALTER EXTENSION scripted UPDATE TO '$script'";
}

is(outcomes('own', $_, 'ROLLBACK'), '0A000 0A000', "a local script cannot run $scripts{$_}") for sort keys %changing_replicated;
is(outcomes('own', $_, 'ROLLBACK'), '00000 00000', "a local script can run $scripts{$_}") for sort(keys %unrepeatable), sort keys %harmless;
is(outcomes('public', $_, 'ROLLBACK'), '0A000 0A000', "a replicated script cannot run $scripts{$_}") for sort keys %unrepeatable;
like($cluster->try($primary, 'SET paxoskv.new_objects = local; CREATE EXTENSION scripted VERSION grantee')->{err}, qr/local extension in replicated schema/,
	'a local extension needs a local schema');
is(outcomes('public', 'become', 'ROLLBACK'), '42501 42501', 'a replicated script cannot change its role');
is(outcomes('public', $_, 'COMMIT'), '00000 00000', "a replicated script can run $scripts{$_}") for grep { !/^(add|alter)$/ } sort(keys %changing_replicated), sort keys %harmless;
is($cluster->try($primary, <<'SQL')->{state}, '0A000', "an event trigger cannot run DDL inside a script");
BEGIN;
CREATE FUNCTION publish() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN GRANT SELECT ON granted TO PUBLIC; END';
CREATE EVENT TRIGGER publish ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION publish();
CREATE EXTENSION scripted VERSION grantee;
SQL
is($cluster->try($primary, <<'SQL')->{err}, '', '... except to use a temporary table');
BEGIN;
CREATE FUNCTION inspect() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN CREATE TEMP TABLE seen AS SELECT 1; DROP TABLE seen; END';
CREATE EVENT TRIGGER inspect ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION inspect();
CREATE EXTENSION scripted VERSION grantee;
DROP EXTENSION scripted;
DROP EVENT TRIGGER inspect;
COMMIT;
SQL
is($cluster->try($primary, <<'SQL')->{state}, '0A000', '... which it cannot share with the script');
BEGIN;
CREATE FUNCTION tidy() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN DROP TABLE leftover; END';
CREATE EVENT TRIGGER tidy ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION tidy();
CREATE EXTENSION scripted VERSION leftover;
SQL
$cluster->is_same_everywhere('afterwards');

$cluster->query($primary, <<'SQL');
SET paxoskv.new_objects = local;
CREATE FUNCTION own.note_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO own.notes VALUES (1); END';
CREATE EVENT TRIGGER note_ddl ON ddl_command_end EXECUTE FUNCTION own.note_ddl();
SQL
$cluster->query($primary, 'CREATE EXTENSION scripted VERSION seeded; ALTER ROLE keeper NOLOGIN; REVOKE pg_monitor FROM keeper');
my $state = "SELECT rolcanlogin, pg_has_role(oid, 'pg_monitor', 'MEMBER'), (SELECT id FROM child), (SELECT count(*) FROM audit) FROM pg_roles WHERE rolname = 'keeper'";
is($cluster->query($_, $state), 'f|f|1|2', "node $_ has a script's seed data, and later changes to its role") for $cluster->ids;
$cluster->query($primary, 'DROP EVENT TRIGGER note_ddl');
my ($secondary) = $cluster->secondaries;
$cluster->query($primary, 'CREATE UNLOGGED TABLE queue (id int GENERATED ALWAYS AS IDENTITY, twice int GENERATED ALWAYS AS (2 * id) STORED, item shared);'
	  . 'GRANT INSERT (id) ON queue TO app; GRANT USAGE ON queue_id_seq TO app; ALTER EXTENSION scripted ADD TABLE queue');
$cluster->query($primary, <<'SQL');
CREATE DOMAIN tenant AS label NOT NULL DEFAULT 'x';
ALTER TABLE child ADD tenant tenant;
ALTER TABLE parent ADD half int GENERATED ALWAYS AS (id / 2) STORED;
CREATE FUNCTION tenant(name text = current_setting('only.in_sessions')) RETURNS label IMMUTABLE RETURN name;
ALTER DOMAIN tenant SET DEFAULT tenant();
SQL
# The dump's GRANT precedes the deferred table and is skipped, although the privilege arrives later.
$cluster->expect($secondary, 'difference', like => qr/skipping .*queue_id_seq/);
$cluster->query($secondary, 'SELECT paxos_resync()');
is($cluster->query($secondary, "SELECT string_agg(attname, ' ') FROM pg_attribute WHERE attname IN ('half', 'tenant') AND atthasdef"),
	'half', "a snapshot copies added columns without evaluating a domain's default");
is($cluster->query($secondary, "SELECT typnotnull, pg_get_expr(typdefaultbin, 0) FROM pg_type WHERE typname = 'tenant'"), 't|tenant()', '... and keeps the domain');
$cluster->query($primary, 'ALTER DOMAIN tenant SET DEFAULT user');
is($cluster->query($secondary, $state), 'f|f|1|2', '... also after a resync');
is($cluster->query($secondary, "SELECT has_sequence_privilege('app', 'queue_id_seq', 'USAGE'), has_any_column_privilege('app', 'queue', 'INSERT'), "
	  . "attgenerated FROM pg_attribute WHERE attname = 'twice'"),
	't|t|s', '... which includes an unlogged table that has joined the extension');

# pg_dump omits a privilege that an extension's script has granted, so the comparison would not see it on the original.
my $restored = PaxosKV::Primary->restored([ $cluster->back_up ], skips => qr/queue_id_seq/);
$cluster->query($primary, "SET paxoskv.new_objects = local; DELETE FROM pg_init_privs "
	  . "WHERE pg_describe_object(classoid, objoid, 0) ~ ' (shared|needs_session|mood|side)'; RESET paxoskv.new_objects");
is(PaxosKV::Primary::first_difference($restored->contents(1), $cluster->contents($primary)), '', 'a restored backup is the same');
is($restored->query(1, $state), 'f|f|1|2', "... and has the script's data");
is($restored->query(1, "SELECT has_table_privilege('public', 'shared', 'SELECT')"), 't', '... and what a script has granted on another table');
is($restored->query(1, "SELECT has_column_privilege('public', 'shared', 'id', 'UPDATE'), has_sequence_privilege('public', 'shared_id_seq', 'USAGE'), "
	  . "has_function_privilege('public', 'needs_session()', 'EXECUTE'), has_type_privilege('public', 'mood', 'USAGE'), "
	  . "has_schema_privilege('public', 'side', 'USAGE')"),
	't|t|f|f|t', '... or on a column, sequence or schema, and what it has revoked');

# Without the user's trigger, the update's DELETE would cascade to a table that is not sent again.
$cluster->query($primary, <<'SQL');
ALTER TABLE parent DISABLE TRIGGER number;
INSERT INTO parent VALUES (2);
ALTER TABLE parent ENABLE TRIGGER number;
CREATE TABLE orders (id int REFERENCES parent ON DELETE CASCADE);
INSERT INTO orders VALUES (2);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER keep BEFORE DELETE ON parent FOR EACH ROW WHEN (old.id = 2) EXECUTE FUNCTION keep();
ALTER EXTENSION scripted UPDATE TO renewed;
CREATE TABLE api.later AS SELECT 3;
SQL
is($cluster->query($secondary, 'TABLE orders'), 2, "a cascade in replay spares the application's rows");
is($cluster->query($secondary, 'TABLE api.later'), 3, 'a schema that was dropped and created again is still replicated');

done_testing();
