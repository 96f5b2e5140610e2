# Privileges on built-in objects were restricted on one server, which then replicates an empty schema.  No snapshot follows, but the
# restrictions must still hold after a switchover, and in every later copy (M17).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, replicate => 0);
$cluster->query(1, <<'SQL');
CREATE ROLE app; CREATE ROLE own; GRANT ALL ON SCHEMA public TO app;
REVOKE EXECUTE ON FUNCTION pg_sleep FROM PUBLIC; GRANT EXECUTE ON FUNCTION pg_sleep TO pg_monitor, paxoskv_writer, own;
GRANT EXECUTE ON FUNCTION pg_sleep TO app WITH GRANT OPTION; SET ROLE app; GRANT EXECUTE ON FUNCTION pg_sleep TO pg_read_all_data; RESET ROLE;
GRANT SELECT ON pg_config TO own WITH GRANT OPTION; SET ROLE own; GRANT SELECT ON pg_config TO pg_monitor; RESET ROLE;
REVOKE EXECUTE ON FUNCTION pg_ls_waldir FROM pg_monitor;
REVOKE SELECT ON pg_proc FROM PUBLIC; GRANT SELECT (proname) ON pg_proc TO PUBLIC;
REVOKE ALL ON pg_settings FROM PUBLIC; GRANT SELECT ON pg_settings TO app;
REVOKE USAGE ON LANGUAGE plpgsql, sql FROM PUBLIC; REVOKE USAGE ON TYPE timestamptz FROM PUBLIC;
REVOKE SELECT ON pg_subscription FROM PUBLIC; GRANT SELECT (subname) ON pg_subscription TO app;
REVOKE USAGE ON SCHEMA information_schema, pg_catalog FROM PUBLIC; GRANT USAGE ON SCHEMA information_schema, pg_catalog TO app, paxoskv_reader;
REVOKE SELECT ON ALL TABLES IN SCHEMA information_schema FROM PUBLIC; GRANT SELECT ON information_schema.tables TO app, own;
GRANT SELECT (table_name) ON information_schema.views TO PUBLIC; REVOKE EXECUTE ON FUNCTION information_schema._pg_expandarray FROM PUBLIC;
GRANT SET ON PARAMETER log_statement, "my.Setting", a_prefix_of_more_than_thirty_bytes.and_a_name_of_more_than_thirty_bytes TO PUBLIC, pg_monitor, own;
REVOKE EXECUTE ON FUNCTION paxos_increment FROM paxoskv_writer; GRANT SELECT ON paxoskv.nodes TO PUBLIC;
GRANT EXECUTE ON FUNCTION pg_ls_logdir TO pg_monitor WITH GRANT OPTION; GRANT USAGE ON TYPE paxoskv.key_value TO pg_monitor;
SELECT paxos_replicate('public');
CREATE FUNCTION top(a int[]) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT max(x) FROM information_schema._pg_expandarray(a)';
GRANT EXECUTE ON FUNCTION information_schema._pg_expandarray TO app;
SET ROLE app; CREATE TABLE t (id int PRIMARY KEY, a int[]); INSERT INTO t VALUES (1, '{1}'); CREATE INDEX ON t (top(a));
-- This view relies on the primary key, so a copy loads its rows after the indexes.
CREATE MATERIALIZED VIEW late AS SELECT id, a FROM t GROUP BY id; CREATE INDEX ON late (top(a))
SQL
$cluster->query(1, 'SELECT paxos_transfer_primary(2)');

my $privileges = <<'SQL';
SELECT concat_ws(' ', name, replace(item::text, '/own', '/' || current_user)) FROM (
	SELECT proname::text, proacl FROM pg_proc UNION ALL SELECT relname, relacl FROM pg_class UNION ALL SELECT attname, attacl FROM pg_attribute
	UNION ALL SELECT typname, typacl FROM pg_type UNION ALL SELECT lanname, lanacl FROM pg_language
	UNION ALL SELECT nspname, nspacl FROM pg_namespace UNION ALL SELECT parname, paracl FROM pg_parameter_acl) AS objects (name, acl),
	unnest(acl) AS item WHERE item::text !~ '^own=' ORDER BY 1
SQL

# Like pg_dump, a copy leaves out the grant that the local role has made on pg_config.
sub difference_of_copy
{
	my ($copy, $id) = @_;
	return PaxosKV::Primary::first_difference(map { s/^pg_config .*\n//mgr } $cluster->query(2, $privileges), $copy->query($id, $privileges));
}

is($cluster->try(2, 'SET ROLE paxoskv_reader; SELECT pg_sleep(0)')->{state}, '42501', 'a revoked function stays revoked on the new primary');
is(PaxosKV::Primary::first_difference(map { $cluster->query($_, $privileges) } 1, 2), '', '... which has the same privileges altogether');
is($cluster->query(2, "SELECT to_regrole('own')"), '', 'a local grantor stays local');
is($cluster->disagreements, '', 'the nodes agree');

$cluster->query(1, <<'SQL');
SET default_transaction_read_only = off; SET paxoskv.new_objects = local; GRANT SELECT ON information_schema.columns TO app
SQL
$cluster->resync(1, 't');
is(difference_of_copy($cluster, 1), '', 'a snapshot repairs a node that has missed a REVOKE');
is($cluster->query(1, "SELECT has_table_privilege('own', 'information_schema.tables', 'SELECT')"), 't', '... and spares its local roles');

$cluster->query(2, 'REVOKE USAGE ON SCHEMA information_schema FROM app');
is(difference_of_copy(PaxosKV::Primary->restored([ $cluster->back_up ]), 1), '',
	"a restored backup has the same privileges, although the table's owner could no longer build its index");

subtest 'built-in objects that differ between the nodes' => sub {
	my $uneven = PaxosKV::Primary->new(nodes => 2, replicate => 0);
	$uneven->query(2, 'DROP SCHEMA information_schema CASCADE');
	$uneven->query(1, <<'SQL');
CREATE ROLE dba; GRANT ALL ON SCHEMA public TO dba; GRANT SELECT ON information_schema.tables TO dba;
REVOKE USAGE ON SCHEMA information_schema FROM PUBLIC; ALTER LANGUAGE sql OWNER TO dba; REVOKE USAGE ON LANGUAGE sql FROM PUBLIC;
SELECT paxos_replicate('public'); SET ROLE dba; CREATE FUNCTION one() RETURNS int RETURN 1; CREATE TABLE t ()
SQL
	$uneven->wait_for('replay', sub { $uneven->try(2, 'TABLE t')->{ok} });
	is($uneven->new_complaints, '', 'neither a missing object nor another owner stops replay');
	like(PostgreSQL::Test::Utils::slurp_file($uneven->node(2)->logfile), qr/WARNING: .*could not copy a privilege .*"information_schema"/,
		'... but the former is reported');
};

done_testing();
