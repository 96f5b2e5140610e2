# Privileges on built-in objects outlast snapshots, and can be shared with a node's own roles and objects.  A replicated role must
# still have the same ones on all nodes (M17), and what is local must not stop replay (M27).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, replicate => 0, start => 0, conf => "paxoskv.max_apply_delay = 1000\n");
$cluster->start($_) for 1, 2;
$cluster->query(1, 'CREATE EXTENSION paxoskv');
$cluster->query(2, 'CREATE ROLE installer SUPERUSER; SET ROLE installer; CREATE EXTENSION paxoskv');
$cluster->wait_until_formed;
$cluster->query(1, <<'SQL');
CREATE ROLE monitor; CREATE ROLE author; CREATE TABLE t ();
REVOKE USAGE ON LANGUAGE plpgsql, sql FROM PUBLIC; GRANT USAGE ON LANGUAGE plpgsql, sql TO author;
REVOKE USAGE ON TYPE money FROM PUBLIC; GRANT USAGE ON TYPE money, timestamptz TO author;
UPDATE pg_language SET lanpltrusted = true WHERE lanname = 'c'; GRANT USAGE ON LANGUAGE c TO author;
UPDATE pg_language SET lanpltrusted = false WHERE lanname = 'c'
SQL
is((PaxosKV::Ctl->new($cluster, 1)->run('replicate', 'public'))[0], 0, 'the schema is adopted');
$cluster->wait_for_copy(2, 't');

sub locally { my ($sql) = @_; return $cluster->query(2, "SELECT FROM paxos_sync(); TABLE t; SET default_transaction_read_only = off; SET paxoskv.new_objects = local; $sql"); }

sub replays
{
	my ($name, $sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->query(1, $sql);
	$cluster->wait_for('replay', sub { $cluster->try(2, 'SELECT paxos_sync(); TABLE t')->{ok} });
	return is($cluster->disagreements, '', $name);
}

sub resync { return $cluster->resync(2, 't'); }

my $usage = "SELECT has_language_privilege(r, 'plpgsql', 'USAGE'), has_language_privilege(r, 'sql', 'USAGE'), has_type_privilege(r, 'money', 'USAGE')";

subtest 'languages and types' => sub {
	is(locally("$usage FROM name('public') AS r"), 'f|f|f', 'a snapshot has what was revoked from PUBLIC');
	replays('a role brings its privileges when it becomes replicated', <<'SQL');
GRANT ALL ON SCHEMA public TO author; SET ROLE author; CREATE TABLE prices (price money);
CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'; CREATE FUNCTION g() RETURNS int RETURN 1
SQL
	$cluster->query(1, 'CREATE ROLE outsider');
	locally('GRANT USAGE ON LANGUAGE plpgsql, sql TO outsider; GRANT USAGE ON TYPE money TO outsider');
	resync();
	is(locally("$usage FROM unnest('{author,outsider}'::name[]) AS r"), "t|t|t\nf|f|f", "a snapshot leaves exactly the primary's grants");

	$cluster->query(1, 'GRANT EXECUTE ON FUNCTION pg_sleep TO author; GRANT USAGE ON LANGUAGE sql TO PUBLIC');
	locally('REVOKE EXECUTE ON FUNCTION pg_sleep FROM PUBLIC; REVOKE USAGE ON LANGUAGE sql FROM PUBLIC');
	resync();
	is(locally("SELECT has_function_privilege('outsider', 'pg_sleep(float8)', 'EXECUTE'), has_language_privilege('outsider', 'sql', 'USAGE')"),
		'f|f', "... but does not undo a node's own REVOKE");

	$cluster->query(1, <<'SQL');
REVOKE USAGE ON LANGUAGE sql FROM PUBLIC; GRANT USAGE ON LANGUAGE sql TO author WITH GRANT OPTION;
SET ROLE author; GRANT USAGE ON LANGUAGE sql TO PUBLIC
SQL
	resync();
	is(locally("SELECT has_language_privilege('outsider', 'sql', 'USAGE')"), 't', '... and keeps what PUBLIC has from another grantor');
};

subtest 'a statement that is partly local' => sub {
	$cluster->query(1, 'GRANT EXECUTE ON FUNCTION pg_ls_waldir TO author; GRANT EXECUTE ON FUNCTION pg_ls_waldir TO monitor');
	is($cluster->try(1, $_)->{state}, '0A000', "$_ is refused")
	  for 'REVOKE EXECUTE ON FUNCTION pg_ls_waldir FROM author, monitor', 'REVOKE EXECUTE ON FUNCTION pg_sleep FROM PUBLIC, monitor',
	  'GRANT SET ON PARAMETER log_statement TO monitor, pg_monitor',
	  'CREATE TEMP TABLE scratch (); GRANT SELECT ON scratch, pg_statistic TO author';
	is($cluster->try(1, 'SET paxoskv.new_objects = local; GRANT EXECUTE ON FUNCTION pg_ls_waldir TO author, monitor')->{state},
		'00000', '... unless it is meant to be local');
};

subtest 'a grant to a local role' => sub {
	$cluster->query(1, 'CREATE ROLE operator; GRANT EXECUTE ON FUNCTION pg_ls_logdir TO operator WITH GRANT OPTION');
	locally('CREATE ROLE exporter; SET ROLE operator; GRANT EXECUTE ON FUNCTION pg_ls_logdir TO exporter');
	replays('does not stop a REVOKE from its grantor', 'REVOKE EXECUTE ON FUNCTION pg_ls_logdir FROM operator');

	# pg_dump writes a change to an initial privilege as REVOKE and GRANT.
	$cluster->query(1, 'GRANT EXECUTE ON FUNCTION pg_ls_archive_statusdir TO pg_monitor WITH GRANT OPTION');
	locally('SET ROLE pg_monitor; GRANT EXECUTE ON FUNCTION pg_ls_archive_statusdir TO exporter');
	$cluster->expect(2, 'difference', like => qr/skipping .* dependent privileges exist/);
	resync();
	is(locally("SELECT has_function_privilege('exporter', 'pg_ls_archive_statusdir()', 'EXECUTE')"), 't', 'survives a snapshot');
};

subtest 'REASSIGN OWNED' => sub {
	my $owner = "SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'notes'";
	$cluster->query(1, 'CREATE ROLE alice; CREATE ROLE bob; CREATE ROLE lead IN ROLE alice, bob; GRANT ALL ON SCHEMA public TO alice, bob');
	$cluster->query(1, 'SET ROLE alice; CREATE TABLE of_alice ()');
	locally('CREATE SCHEMA notes AUTHORIZATION alice');
	$cluster->query(1, 'SET ROLE lead; REASSIGN OWNED BY alice TO bob');
	is(locally("SELECT relowner::regrole FROM pg_class WHERE relname = 'of_alice'; $owner"), "bob\nalice",
		'skips local objects that its author could not reassign');
	like(slurp_file($cluster->node(2)->logfile), qr/WARNING: .*could not reassign .*: permission denied/, '... but with a warning');

	locally('CREATE SCHEMA of_bob AUTHORIZATION bob');
	my $dropper = $cluster->client(2);
	$dropper->ask($_) for 'SET default_transaction_read_only = off', 'BEGIN', 'DROP SCHEMA of_bob';
	replays('is replayed for a superuser', 'ALTER TABLE of_alice OWNER TO alice; REASSIGN OWNED BY alice TO bob');
	is($dropper->ask('COMMIT')->{state}, '00000', "... without disturbing a transaction on the new owner's objects");
	is(locally($owner), 'bob', '... including the local objects');
};

subtest "paxoskv's own roles" => sub {
	$cluster->query(1, 'GRANT ALTER SYSTEM ON PARAMETER log_statement TO paxoskv_admin');
	locally('REASSIGN OWNED BY installer TO CURRENT_USER');
	resync();
	is(locally("SELECT has_function_privilege('paxoskv_writer', 'paxos_increment(text, bigint, text, text)', 'EXECUTE')"),
		't', 'keep their functions through a snapshot, although the extension has a new owner');
	is(locally("SELECT has_parameter_privilege('paxoskv_admin', 'log_statement', 'ALTER SYSTEM')"), 't', '... and their parameters');
};

done_testing();
