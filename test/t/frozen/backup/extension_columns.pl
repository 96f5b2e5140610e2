# A snapshot recreates the columns and tables that were added to an extension after its script, which pg_dump omits.
use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

# The small lock table makes a load commit as it goes.
my $cluster = PaxosKV::Primary->new(nodes => 1, grows => 1, conf => "max_locks_per_transaction = 10\nmax_connections = 20\n");
my $share = $cluster->node(1)->config_data('--sharedir');
PaxosKV::Primary::install_package($share, 'widened', 1, 1 => <<'SQL');
CREATE DOMAIN label AS text CHECK (VALUE <> '');
CREATE TABLE typed AS SELECT 1 AS id;
CREATE TABLE computed AS SELECT 1 AS id;
CREATE TABLE collated AS SELECT 1 AS id;
CREATE TABLE retyped AS SELECT 1 AS id, 'seed' AS digits, 'a'::varchar(4) COLLATE "C" AS code, '1' COLLATE "C" AS rank;
CREATE UNLOGGED TABLE volatile (id int);
SQL
append_to_file("$share/extension/widened.control", "superuser = false\n");
$cluster->as_app(<<'SQL');
CREATE EXTENSION widened;
CREATE TYPE mood AS ENUM ('calm');
CREATE DOMAIN tenant AS text NOT NULL DEFAULT 'x' CHECK (VALUE IS NOT NULL);
CREATE COLLATION bytewise (locale = 'C');
CREATE TABLE factors AS SELECT 2 AS factor;
CREATE FUNCTION scaled(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN IF current_user <> 'app' THEN RAISE WARNING 'called as %', 'another role'; END IF; RETURN $1 * (TABLE factors); END $$;
ALTER TABLE typed ADD twice int GENERATED ALWAYS AS (2 * id) STORED, ADD mood mood NOT NULL DEFAULT 'calm', ADD tenant tenant;
ALTER TABLE computed ADD note text, ADD scaled int NOT NULL GENERATED ALWAYS AS (scaled(id)) STORED;
CREATE FUNCTION notes() RETURNS bigint RETURN (SELECT count(note) FROM computed);
ALTER TABLE retyped ALTER id TYPE bigint, ALTER code TYPE text COLLATE "POSIX", ALTER rank TYPE int USING rank::int;
UPDATE retyped SET id = 5e9, digits = '12';
ALTER TABLE retyped ADD number int GENERATED ALWAYS AS (digits::int) STORED;
ALTER TABLE collated ADD name text COLLATE bytewise;
ALTER TABLE volatile ADD tenant tenant;
CREATE TABLE joined (mood mood, factors factors);
ALTER EXTENSION widened ADD TABLE joined;
CREATE TABLE heir (own int) INHERITS (typed);
INSERT INTO heir (id, own) VALUES (2, 3);
CREATE VIEW everything AS SELECT typed.mood, scaled, name, volatile.tenant, factors FROM typed, computed, collated, volatile, joined;

SELECT format('CREATE TABLE filler%s (a text)', i) FROM generate_series(1, 100) AS i \gexec
CREATE FUNCTION gate() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN 1; END';
CREATE TABLE waits (a int GENERATED ALWAYS AS (gate()) STORED);
SQL

my $members = <<'SQL';
SELECT table_name, column_name, udt_name, domain_name, collation_name, is_nullable, column_default, generation_expression
FROM information_schema.columns WHERE table_schema = 'public' AND table_name !~ 'filler' ORDER BY 1, ordinal_position;
SELECT * FROM typed, computed, collated, retyped ORDER BY 1;
SQL
my $expected = $cluster->query(1, $members);
is($cluster->is_restorable('with added columns')->query(1, $members), $expected, "... including the extension's tables");
$cluster->join_node;
is($cluster->query(2, $members), $expected, 'a new node has them too');
ok(!$cluster->node(2)->log_contains('called as another role'), '... or called a function with more privileges');

# Parsing the constant evaluates the CHECK, which fails for a superuser.
$cluster->as_app(<<'SQL');
CREATE TABLE with_constant (labels label[] DEFAULT '{a}');
ALTER DOMAIN label ADD CHECK (NOT has_table_privilege('pg_authid', 'SELECT')) NOT VALID;
SQL
$cluster->query(2, 'SELECT paxos_sync(); SET paxoskv.new_objects = local; CREATE SCHEMA own; CREATE TABLE own.labels (label label)');
my ($gate, $resync) = map { $cluster->patient_client(2) } 1, 2;
my $violation = "INSERT INTO own.labels VALUES ('')";
$gate->ask('SELECT pg_advisory_lock(1)');
$resync->send('SELECT paxos_resync()');
$cluster->wait_for('the loader to reach the gate',
	sub { $cluster->query(2, q{SELECT count(*) FROM pg_locks WHERE (locktype, objid, objsubid) = ('advisory', 1, 1) AND NOT granted}) });
like($cluster->try(2, 'TABLE filler1')->{err}, qr/has not finished loading/, 'a staged load keeps an extension that a local table needs');
is($cluster->try(2, $violation)->{state}, '23514', '... whose domain is still checked there');
$gate->ask('SELECT pg_advisory_unlock(1)');
is(($cluster->answers_of($resync))[0]{state}, '00000', '... but not by the loader');
is($cluster->try(2, $violation)->{state}, '23514', '... and is checked afterwards');
$cluster->as_app('INSERT INTO heir (id, own) VALUES (4, 5)');
is($cluster->query(2, 'SELECT id, mood, tenant, twice, own FROM heir ORDER BY 1'), "2|calm|x|4|3\n4|calm|x|8|5", 'a child of its table has the same rows');
$cluster->is_same_everywhere('after the resync');
$cluster->comes_to_show(1, 'SELECT count(*) FROM paxos_verify() WHERE agrees', 2, 'paxos_verify() agrees');

done_testing();
