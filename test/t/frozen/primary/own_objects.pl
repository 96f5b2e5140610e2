# What a node has of its own neither blocks replay for good (M21), nor is lost without a trace (M27).

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "max_prepared_transactions = 2\npaxoskv.max_apply_delay = 100\n");
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;

sub log_of_secondary { return slurp_file($cluster->node($secondary)->logfile); }
sub locally { my ($sql) = @_; return $cluster->query($secondary, "SELECT paxos_sync(); SET paxoskv.new_objects = local; $sql"); }
sub resync { return $cluster->query($secondary, 'SELECT paxos_resync()'); }

subtest 'prepared transactions' => sub {
	$cluster->as_app('CREATE TABLE read (id int PRIMARY KEY)');
	locally('CREATE SCHEMA notes AUTHORIZATION app');
	$cluster->query($secondary, <<'SQL');
SET SESSION AUTHORIZATION app;
CREATE TABLE notes.t (n bigint);
BEGIN; SAVEPOINT s; INSERT INTO notes.t SELECT count(*) FROM read WHERE id = 1; PREPARE TRANSACTION 'reader';
SQL
	$cluster->as_app('ALTER TABLE read ADD a int; INSERT INTO read VALUES (1, 2)');
	is($cluster->query($secondary, 'SELECT a FROM read'), 2, 'one that has read a table does not block its DDL');
	is($cluster->query($secondary, "COMMIT PREPARED 'reader'; TABLE notes.t"), 0, '... and can be committed');
	is($cluster->try($secondary, "BEGIN; $_; PREPARE TRANSACTION 'other'")->{state}, '0A000', "one is refused after $_")
	  for 'ANALYZE read', 'REINDEX TABLE read', 'CREATE VIEW notes.v AS TABLE read';
};

subtest 'a client that has stopped reading' => sub {
	$cluster->as_app('CREATE TABLE exported AS SELECT 1 AS a');
	my $reader = $cluster->patient_client($secondary);
	$reader->send("COPY (SELECT repeat('x', 5000000), generate_series(1, 100) FROM exported) TO STDOUT");
	$cluster->comes_to_show($secondary, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'ClientWrite'", 1, 'its query waits');
	$cluster->as_app('ALTER TABLE exported ADD b int DEFAULT 2');
	is($cluster->query($secondary, 'SELECT paxos_sync() > 0; SELECT b FROM exported'), "t\n2", 'replay goes on');
};

subtest 'views' => sub {
	$cluster->as_app('CREATE TABLE viewed (a int, b int)');
	locally(<<'SQL');
CREATE SCHEMA reports;
CREATE VIEW reports.of_a AS SELECT a FROM viewed;
CREATE MATERIALIZED VIEW reports.of_b AS SELECT b FROM viewed;
SQL
	$cluster->as_app('ALTER TABLE viewed DROP a');
	$cluster->query($secondary, 'SELECT paxos_sync()');
	like(log_of_secondary(), qr/WARNING:  paxoskv is dropping local view reports.of_a\n.*SELECT viewed.a|of_a\n.*SELECT a/s,
		'replay drops one that is in the way, and logs its query');
	resync();
	is(join(', ', log_of_secondary() =~ /WARNING:  paxoskv is dropping local (.*)/g),
		'view reports.of_a, materialized view reports.of_b', 'so does a snapshot');
};

subtest 'DROP OWNED and REASSIGN OWNED' => sub {
	$cluster->query($primary, 'CREATE ROLE analyst; CREATE TABLE shared (); ALTER TABLE shared OWNER TO analyst');
	locally('CREATE SCHEMA results AUTHORIZATION analyst CREATE TABLE older (a int) CREATE VIEW v AS TABLE public.shared');
	$cluster->query($primary, 'DROP OWNED BY analyst');
	is(locally("SELECT to_regclass('results.older')") =~ s/.*\n//sr, 'results.older', 'replay keeps a local table');
	$cluster->query($primary, 'CREATE SCHEMA AUTHORIZATION analyst; REASSIGN OWNED BY analyst TO app');
	locally('CREATE SCHEMA later AUTHORIZATION analyst CREATE TABLE newer (a int); GRANT SELECT ON results.older TO analyst');
	resync();
	is( $cluster->query($secondary, <<'SQL'), "analyst|t\n3", 'a snapshot does not repeat them on local objects');
SELECT relowner::regrole, has_table_privilege('analyst', 'results.older', 'SELECT') FROM pg_class WHERE relname = 'newer';
SELECT count(*) FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND refobjid = 'analyst'::regrole
SQL
};

subtest 'a schema with a name from the history' => sub {
	$cluster->as_app('CREATE SCHEMA first; ALTER SCHEMA first RENAME TO second; DROP SCHEMA second');
	locally('CREATE SCHEMA first CREATE TABLE t (a int); CREATE SCHEMA second CREATE TABLE t (a int)');
	resync();
	is($cluster->query($secondary, 'SELECT count(*) FROM first.t, second.t'), 0, 'a snapshot leaves it alone');
};

subtest 'a table that depends on a replicated type' => sub {
	$cluster->as_app('CREATE TYPE pair AS (a int, b int)');
	locally('CREATE SCHEMA typed; CREATE TABLE typed.t OF pair; INSERT INTO typed.t VALUES (1, 2)');
	$cluster->expect($secondary, 'stall', like => qr/cannot drop table typed/);
	$cluster->as_app('DROP TYPE pair');
	$cluster->wait_for('replay to stop', sub { log_of_secondary() =~ /cannot drop table typed.t along with/ });
	is($cluster->query($secondary, 'TABLE typed.t'), '1|2', 'replay stops instead of dropping it');
	$cluster->query($secondary, 'ALTER TABLE typed.t NOT OF; SELECT pg_reload_conf()');
	$cluster->comes_to_show($secondary, "SELECT to_regtype('pair') IS NULL", 't', '... until the dependency is removed');
};

subtest 'a schema that the primary creates too' => sub {
	locally('CREATE SCHEMA archive AUTHORIZATION app CREATE TABLE t (a int); INSERT INTO archive.t VALUES (1)');
	$cluster->expect($secondary, 'stall', like => qr/"archive" is replicated/);
	$cluster->as_app('CREATE SCHEMA IF NOT EXISTS archive; DROP SCHEMA archive');
	$cluster->wait_for('replay to stop', sub { log_of_secondary() =~ /schema "archive" is replicated, but/ });
	resync();
	is($cluster->query($secondary, 'TABLE archive.t'), 1, 'its tables are not taken over');
	$cluster->comes_to_show($secondary, 'SELECT replay_error IS NULL FROM paxos_status()', 't', 'replay resumes after the snapshot');
};

subtest 'a temporary view on a former primary' => sub {
	$cluster->as_app('CREATE TABLE retyped (a int)');
	my $session = $cluster->patient_client($primary);
	$session->ask('SET SESSION AUTHORIZATION app; CREATE TEMP VIEW v AS TABLE retyped');
	# The node announces with some delay that its replay has resumed.
	$cluster->wait_for('the transfer', sub { $cluster->try($primary, "SELECT paxos_transfer_primary($secondary)")->{ok} });
	$cluster->comes_to_show($primary, "SELECT count(*) FROM pg_class WHERE relpersistence = 't'", 0, 'it ends with the term');
	$cluster->as_app('ALTER TABLE retyped ALTER a TYPE bigint');
	$cluster->is_same_everywhere('afterwards');
};

done_testing();
