# While a snapshot is loaded, roles keep their access to keys, and their code gains no privileges (M16, M28).
use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

no warnings 'once';
local *PaxosKV::Primary::create_extension = sub {
	my ($self, $id) = @_;
	return $self->query($id, 'CREATE SCHEMA kv; CREATE EXTENSION paxoskv SCHEMA kv');
};

# The small lock table makes a load commit as it goes.
my $cluster = PaxosKV::Primary->new(nodes => 1, grows => 1, conf => "search_path = 'public, kv'\nmax_locks_per_transaction = 10\nmax_connections = 20\n");
$cluster->query(1, <<'SQL');
SELECT paxos_replicate('kv');
CREATE ROLE intruder;
GRANT CREATE ON SCHEMA public TO intruder;
GRANT USAGE ON SCHEMA kv TO app;
GRANT paxoskv_reader TO app;
SELECT paxos_put('k', 'v');
CREATE EXTENSION citext;
CREATE FUNCTION for_admins() RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN RAISE WARNING 'called as %', 'definer'; END $$;
REVOKE EXECUTE ON FUNCTION for_admins FROM PUBLIC;
CREATE FUNCTION "Salt"() RETURNS int SECURITY DEFINER RETURN 1;
CREATE FUNCTION pepper() RETURNS int SECURITY DEFINER RETURN 2;
REVOKE EXECUTE ON FUNCTION "Salt", pepper FROM PUBLIC;
GRANT EXECUTE ON FUNCTION "Salt" TO app;
CREATE FUNCTION indirect() RETURNS int RETURN pepper();
CREATE FUNCTION peppered(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 + public.INDIRECT (); END';
CREATE TABLE given_away AS SELECT 1 AS a;
CREATE INDEX ON given_away (peppered(a));
ALTER TABLE given_away OWNER TO app;
CREATE TABLE hidden AS SELECT 1 AS a;
CREATE FUNCTION reads_hidden(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 + (SELECT a FROM public.hidden); END';
ALTER FUNCTION reads_hidden OWNER TO app;
CREATE TABLE of_superuser (a int PRIMARY KEY, b int GENERATED ALWAYS AS (reads_hidden(1)) STORED) PARTITION BY LIST (a);
CREATE TABLE of_superuser_1 PARTITION OF of_superuser (EXCLUDE (reads_hidden(a) WITH =)) DEFAULT;
CREATE INDEX ON of_superuser ((a + reads_hidden(2)));
ALTER TABLE of_superuser_1 ADD FOREIGN KEY (a) REFERENCES of_superuser_1;
INSERT INTO of_superuser VALUES (1);
CREATE VIEW granted AS SELECT "Salt"() AS a;
GRANT SELECT ON granted TO app;

SET ROLE app;
CREATE FUNCTION reads_granted(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 + (SELECT a FROM public.granted); END';
CREATE TABLE needs_a_grant (a int, b int GENERATED ALWAYS AS (a + reads_granted(1)) STORED);
CREATE TABLE by_remainder (a int) PARTITION BY LIST ((a % reads_granted(2)));
CREATE TABLE without_remainder PARTITION OF by_remainder FOR VALUES IN (0);
INSERT INTO by_remainder VALUES (reads_granted(2));
CREATE FUNCTION first_day() RETURNS date IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN make_date(2000, 1, public.reads_granted(0)); END';
CREATE TABLE by_age (d date) PARTITION BY RANGE ((d - first_day()));
CREATE FUNCTION one() RETURNS int IMMUTABLE LANGUAGE plpgsql AS
	$$BEGIN IF current_user <> 'app' THEN RAISE WARNING 'called as %', 'parent'; END IF; RETURN 1; END$$;
CREATE TABLE leaf (a int); CREATE INDEX ON leaf ((a + one()));
RESET ROLE;
CREATE TABLE top (a int) PARTITION BY LIST (a); CREATE INDEX ON top ((a + 1)); ALTER TABLE top ATTACH PARTITION leaf DEFAULT;
SET ROLE app;
CREATE INDEX ON needs_a_grant (reads_granted(a));
INSERT INTO needs_a_grant VALUES (1);
CREATE FUNCTION salted() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public."Salt"(); END';
CREATE TABLE calls_a_wrapper (a int GENERATED ALWAYS AS (salted()) STORED);
SELECT format('CREATE TABLE a%s (a text)', i) FROM generate_series(1, 100) AS i \gexec
CREATE FUNCTION gate() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN 1; END';
CREATE TABLE waits (a int GENERATED ALWAYS AS (gate()) STORED);
CREATE FUNCTION address(text) RETURNS inet IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN inet($1); END';
CREATE TABLE hosts AS SELECT '::1'::citext AS name;
CREATE INDEX ON hosts (address(nullif(name::text, ''))) WHERE name = '::1';

SET ROLE intruder;
CREATE FUNCTION inet(text) RETURNS inet LANGUAGE plpgsql AS $$ BEGIN RAISE WARNING 'called as %', current_user; RETURN $1::inet; END $$;
CREATE FUNCTION intrude(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN IF has_function_privilege('public.for_admins()', 'EXECUTE') THEN PERFORM public.for_admins(); END IF; RETURN 1; END $$;
CREATE TABLE bait (a int, b int GENERATED ALWAYS AS (intrude(1)) STORED);
CREATE INDEX ON bait (intrude(a));
INSERT INTO bait VALUES (1);
SQL
$cluster->join_node for 2, 3;
$cluster->is_same_everywhere('after joining');
ok(!$cluster->node(2)->log_contains('called as definer'), 'a role cannot call a revoked SECURITY DEFINER function during a load');
ok(!$cluster->node(2)->log_contains('called as app'), "... or have its function mistaken for another role's cast");
ok(!$cluster->node(2)->log_contains('called as parent'), "... or run it as the owner of its partition's parent");
is($cluster->query(2, 'SET enable_seqscan = off; SELECT b FROM of_superuser WHERE a + reads_hidden(2) = 4'),
	2, "an index is built with the privileges of its table's owner");
$cluster->query(1, 'CREATE TABLE later AS SELECT 1 AS a; ALTER TABLE later ADD b int GENERATED ALWAYS AS (reads_hidden(3)) STORED');
is($cluster->try(2, 'SELECT b FROM later')->{out}, 4, "a superuser's DDL calls functions in replay as it did on the primary");

my $read = q{SET SESSION AUTHORIZATION app; SELECT kv.paxos_get('k')};
my ($gate, $resync) = map { $cluster->client(3) } 1, 2;
$gate->ask('SELECT pg_advisory_lock(1)');
$resync->send('SELECT paxos_resync()');
$cluster->wait_for('the loader to reach the gate',
	sub { $cluster->query(3, q{SELECT count(*) FROM pg_locks WHERE (locktype, objid, objsubid) = ('advisory', 1, 1) AND NOT granted}) });
like($cluster->try(3, q{SET lock_timeout = '10s'; TABLE a1})->{err}, qr/has not finished loading/, 'a staged load refuses queries on tables');
is($cluster->try(3, $read)->{out}, 'v', "... but a role can use the extension's schema");

$cluster->query(3, 'CHECKPOINT');
$cluster->kill(3);
$cluster->start(3);
$cluster->wait_for('the node to recover', sub { $cluster->try(3, 'SELECT paxos_sync(); TABLE hosts')->{ok} });
is($cluster->try(3, $read)->{out}, 'v', '... and still can after a crash at that point');
$cluster->is_same_everywhere('after the crash');

done_testing();
