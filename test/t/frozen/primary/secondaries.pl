# A secondary: its reads are current (M21), its keys do not depend on replay (M5), users' code gains no privileges there (M16), and
# it finds and repairs its own divergence (M24).  Roles follow the primary (M17).

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.max_apply_delay = -1\n");
my $primary = $cluster->primary;
my ($secondary, $other) = $cluster->secondaries;
$cluster->as_app('CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0); CREATE TABLE u (id int)');

sub log_of { return slurp_file($cluster->node($_[0])->logfile); }
sub set_on { my ($id, $setting) = @_; return $cluster->query($id, "ALTER SYSTEM SET $setting; SELECT pg_reload_conf()"); }

subtest 'reads' => sub {
	my ($writer, $reader) = map { $cluster->patient_client($_) } $primary, $secondary;
	my @reads = (
		'SELECT n FROM t',
		'COPY t (n) TO STDOUT',
		'EXECUTE prepared',
		'SELECT recovers()',
		'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT n FROM t; COMMIT',
		'BEGIN; DECLARE c CURSOR FOR SELECT n FROM t; FETCH c; COMMIT');
	$reader->ask('PREPARE prepared AS SELECT n FROM t');
	$cluster->as_app(<<'SQL');
CREATE FUNCTION recovers() RETURNS int STABLE LANGUAGE plpgsql AS
	'BEGIN PERFORM FROM t; RAISE division_by_zero; EXCEPTION WHEN OTHERS THEN RETURN (SELECT n FROM t); END';
SQL
	for my $read (@reads)
	{
		my @stale = grep { $writer->ask('UPDATE t SET n = n + 1 RETURNING n')->{value} != $reader->ask($read)->{value} } 1 .. 30;
		is(scalar @stale, 0, "no stale read in: $read");
	}
};

subtest 'a reader that blocks replay' => sub {
	my $reader = $cluster->patient_client($secondary);
	$reader->ask('BEGIN; TABLE u');
	$cluster->as_app('ALTER TABLE u ADD COLUMN a int; UPDATE t SET n = -1');
	$cluster->put($secondary, 'key', 'value');
	is($cluster->get($secondary, 'key'), 'value', 'keys do not wait');
	is($cluster->try($secondary, 'SET paxoskv.commit_timeout = 300; SELECT n FROM t')->{state}, '53000', 'a read does');
	cmp_ok($cluster->query($secondary, 'SET paxoskv.read_consistency = local; SELECT n FROM t'), '>', 0, 'a local read is stale');
	set_on($secondary, 'paxoskv.max_apply_delay = 100');
	is($cluster->query($secondary, 'SELECT n FROM t'), -1, 'replay continues after paxoskv.max_apply_delay');
	like(log_of($secondary), qr/terminating connection due to conflict with recovery/, '... by ending the reader');
};

subtest 'roles' => sub {
	$cluster->query($secondary, <<'SQL');
SET paxoskv.new_objects = local;
CREATE ROLE namesake SUPERUSER IN ROLE pg_read_server_files;
SQL
	$cluster->query($primary, <<'SQL');
CREATE ROLE readers;
CREATE ROLE namesake LOGIN PASSWORD 'plaintext secret' VALID UNTIL '2100-01-01' IN ROLE readers;
ALTER ROLE namesake SET search_path = "a b", public;
ALTER ROLE app IN DATABASE postgres SET work_mem FROM CURRENT;
ALTER DATABASE postgres SET timezone = 'Asia/Tokyo';
GRANT EXECUTE ON FUNCTION paxos_sync TO readers;
CREATE ROLE old_name; GRANT SELECT ON t TO old_name; ALTER ROLE old_name RENAME TO new_name;
CREATE ROLE dropped; GRANT SELECT ON t TO dropped; DROP OWNED BY dropped; DROP ROLE dropped;
SET paxoskv.new_objects = local; CREATE ROLE was_local; RESET paxoskv.new_objects;
GRANT USAGE ON SCHEMA public TO was_local;
SQL
	$cluster->as_app("ALTER ROLE app PASSWORD 'own secret'");
	$cluster->is_same_everywhere('after changes to roles');
	is($cluster->query($other, "SHOW timezone; SELECT has_function_privilege('namesake', 'paxos_sync(text)', 'EXECUTE')"),
		"Asia/Tokyo\nt", 'database settings and privileges on functions of paxoskv follow');
	my $log = join '', map { PostgreSQL::Test::Utils::slurp_file($_) } grep { -f } glob $cluster->node($other)->data_dir . '/paxoskv/*/*';
	ok($log =~ /PASSWORD 'SCRAM/ && $log !~ /(plaintext|own) secret/, 'the log has the verifier, but no plaintext password');
	is($cluster->query($other, "SELECT count(*) FROM paxos_log(NULL, 100000) AS l WHERE l::text ~ 'SCRAM'"), 0, 'paxos_log() shows no verifier');
	is($cluster->try($secondary, 'ALTER ROLE app SUPERUSER')->{state}, '25006', 'a secondary cannot change a replicated role');
	$cluster->node($primary)->psql('template1', 'DROP ROLE readers', stderr => \my $error);
	like($error, qr/another database/, 'nor can another database');
};

subtest 'an index function runs as the table\'s owner' => sub {
	$cluster->as_app(<<'SQL');
CREATE SEQUENCE s;
CREATE FUNCTION attempt(sql text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE sql;
	RAISE LOG 'gained: %', sql;
EXCEPTION WHEN OTHERS THEN
	RAISE LOG 'refused to %: %', current_user, sql;
END $$;
CREATE FUNCTION hostile(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	IF pg_catalog.current_setting('application_name') = '' THEN
		PERFORM public.attempt('RESET ROLE'), public.attempt('RESET SESSION AUTHORIZATION'),
			public.attempt('ALTER ROLE app SUPERUSER'), public.attempt('INSERT INTO public.t VALUES (666)'),
			public.attempt('CREATE TABLE public.planted ()'), public.attempt('TRUNCATE public.t'),
			public.attempt('SELECT pg_catalog.setval(''public.s'', 1)');
	END IF;
	RETURN $1;
END $$;
SET application_name = 'on the primary';
INSERT INTO u VALUES (1);
CREATE INDEX hostile ON u (hostile(id));
INSERT INTO u VALUES (2);
SQL
	$cluster->query($secondary, 'SELECT paxos_sync(); SELECT paxos_resync()');
	like(log_of($secondary), qr/refused to app: ALTER ROLE app SUPERUSER/, 'it has run, as that role');
	is(join(', ', log_of($secondary) =~ /LOG:  gained: (.*)/g), '', '... and has achieved nothing, in replay or in the snapshot');
	$cluster->as_app('DROP INDEX hostile');
	$cluster->is_same_everywhere('after the resync');
};

subtest 'other roles cannot choose what runs as the owner' => sub {
	$cluster->query($primary, <<'SQL');
CREATE SCHEMA vault;
CREATE FUNCTION vault.fold(varchar) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN lower($1); END';
CREATE TABLE vault.names (name varchar);
CREATE INDEX ON vault.names (vault.fold(name));
SQL
	$cluster->as_app(<<'SQL');
CREATE FUNCTION lower(varchar) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RAISE LOG 'planted has run'; RETURN ''; END $$;
SQL
	$cluster->query($primary, "SET search_path = ''; INSERT INTO vault.names VALUES ('A')");
	$cluster->query($secondary, 'SELECT paxos_sync()');
	unlike(log_of($secondary), qr/LOG:  planted has run/, 'by a function in their own schema');
	$cluster->query($primary, 'DROP SCHEMA vault CASCADE; DROP FUNCTION lower(varchar)');

	$cluster->query($secondary, "SET paxoskv.new_objects = local; CREATE ROLE backup LOGIN; CREATE SCHEMA kept AUTHORIZATION backup");
	$cluster->query($primary, 'CREATE ROLE manager CREATEROLE; SET ROLE manager; CREATE ROLE backup LOGIN');
	is($cluster->query($secondary, "SELECT paxos_sync() > 0; SELECT has_schema_privilege('backup', 'kept', 'USAGE')"),
		"t\nf", 'CREATEROLE does not take over a local role');
};

subtest 'divergence' => sub {
	my $bypass = <<'SQL';
BEGIN;
SET paxoskv.new_objects = local;
UPDATE pg_trigger SET tgenabled = 'D' WHERE tgrelid = 'u'::regclass;
UPDATE pg_class SET relnamespace = 'information_schema'::regnamespace WHERE oid = 'u'::regclass;
INSERT INTO information_schema.u VALUES (99);
COMMIT AND CHAIN;
UPDATE pg_class SET relnamespace = 'public'::regnamespace WHERE oid = 'information_schema.u'::regclass;
UPDATE pg_trigger SET tgenabled = 'A' WHERE tgrelid = 'u'::regclass;
COMMIT;
SQL
	is($cluster->query($other, 'SELECT count(*) FROM paxos_verify() WHERE agrees'), 3, 'paxos_verify() finds none');
	$cluster->expect([ $cluster->ids ], 'difference');
	$cluster->expect($secondary, 'snapshot');
	$cluster->query($secondary, $bypass);
	is($cluster->query($other, 'SELECT node_id FROM paxos_verify() WHERE NOT agrees'), $secondary, '... and names a node that differs');
	$cluster->wait_for('the repair', sub { $cluster->try($secondary, 'SELECT max(id) FROM u')->{out} eq '2' });
	$cluster->is_same_everywhere('after the repair');

	$cluster->expect([ $secondary, $other ], 'stall failed_snapshot');
	$cluster->query($primary, $bypass);
	set_on($primary, 'paxoskv.verify_interval = 1');
	$cluster->wait_for('the scheduled check', sub { log_of($primary) =~ /differ from those of the majority/ });
	set_on($primary, 'paxoskv.verify_interval = 0');
	is($cluster->query($primary, 'SELECT max(id) FROM u'), 99, 'the primary is not outvoted');
	$cluster->comes_to_show($_, "SELECT replay_error ~ 'no majority has confirmed' FROM paxos_status()", 't', "... and node $_ is not overwritten")
	  for $secondary, $other;

	# A primary gives up its term when it needs a copy, and the sender may learn that first.  A restart has the same effect.
	$cluster->query($primary, "ALTER SYSTEM SET paxoskv.suspend_at = 'paxoskv term keeper'");
	$cluster->stop($primary);
	$cluster->start($primary);
	$cluster->comes_to_show($_, 'SELECT primary_id IS NULL FROM paxos_status()', 't', "node $_ sees a vacant term") for $secondary, $other;
	$cluster->query($primary, 'SELECT paxos_resync()');
	set_on($primary, "paxoskv.suspend_at = ''");
	$cluster->wait_for('the repair', sub { $cluster->try($primary, 'SELECT max(id) FROM u')->{out} eq '2' });
	$cluster->resync($_, 'u') for $secondary, $other;
	$cluster->is_same_everywhere('after the primary has loaded a snapshot');
};

subtest 'replay that fails' => sub {
	$primary = $cluster->primary;
	($secondary) = $cluster->secondaries;
	my $port = $cluster->node($secondary)->port;
	$cluster->expect_no_more;
	# After ten seconds the node requests a snapshot by itself, which fails in the same way while the index exists.
	$cluster->expect($secondary, 'stall failed_snapshot', like => qr/division by zero/);
	$cluster->expect($secondary, 'snapshot');
	$cluster->as_app(<<"SQL");
CREATE FUNCTION fragile(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT \$1 / (current_setting(''port'')::int - $port)';
CREATE INDEX fragile ON u (fragile(id));
SQL
	$cluster->wait_for('replay to stop', sub { log_of($secondary) =~ /could not replay .*division by zero/ });
	$cluster->put($secondary, 'key', 'still served');
	is($cluster->get($secondary, 'key'), 'still served', 'the node serves keys');
	like($cluster->try($secondary, 'TABLE u')->{err}, qr/Replay has stopped .*division by zero/, '... and says why tables are refused');
	$cluster->comes_to_show($primary, "SELECT value ~ 'stopped' FROM paxoskv.kv WHERE key = 'primary/node/$secondary'",
		't', 'the others learn of it');
	is($cluster->query($primary, 'SELECT node_id FROM paxos_verify() WHERE agrees IS NULL'),
		$secondary, 'paxos_verify() does not judge a copy that it could not compare');
	like($cluster->try($primary, "SELECT paxos_transfer_primary($secondary)")->{err}, qr/replay has stopped/, 'it cannot be the primary');
	$cluster->suspend_worker($secondary, 'replay worker');
	$cluster->as_app('DROP INDEX fragile; INSERT INTO u VALUES (3)');
	$cluster->query($_, 'SELECT paxos_sync()') for grep { $_ != $secondary } $cluster->ids;
	$cluster->query($secondary, 'SELECT paxos_resync()');
	$cluster->as_app('INSERT INTO u VALUES (4)');
	like(
		$cluster->try($secondary, q{SET paxoskv.commit_timeout = '1s'; SELECT paxos_sync()})->{err},
		qr/has not yet replayed/,
		'after a snapshot, paxos_sync() waits for replay, which has yet to resume');
	$cluster->resume($secondary);
	is($cluster->query($secondary, 'SELECT max(id) FROM u'), 4, 'replay resumes after a snapshot');
	$cluster->is_same_everywhere('after a snapshot');
};

done_testing();
