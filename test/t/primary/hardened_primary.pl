# Privileges on PostgreSQL's own objects were restricted on one server, which then replicates an empty schema.  No snapshot follows, but
# the restrictions must still hold after a switchover (M17).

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
SELECT paxos_replicate('public'); CREATE TABLE t ()
SQL
$cluster->query(1, 'SELECT paxos_transfer_primary(2)');

my $privileges = <<'SQL';
SELECT concat_ws(' ', name, replace(item::text, '/own', '/' || current_user)) FROM (
	SELECT proname::text, proacl FROM pg_proc UNION ALL SELECT relname, relacl FROM pg_class UNION ALL SELECT attname, attacl FROM pg_attribute
	UNION ALL SELECT typname, typacl FROM pg_type UNION ALL SELECT lanname, lanacl FROM pg_language) AS objects (name, acl),
	unnest(acl) AS item WHERE item::text !~ '^own=' ORDER BY 1
SQL
is($cluster->try(2, 'SET ROLE paxoskv_reader; SELECT pg_sleep(0)')->{state}, '42501', 'a revoked function stays revoked on the new primary');
is(PaxosKV::Primary::first_difference(map { $cluster->query($_, $privileges) } 1, 2), '', '... which has the same privileges altogether');
is($cluster->query(2, "SELECT to_regrole('own')"), '', 'a local grantor stays local');
is($cluster->disagreements . $cluster->new_complaints, '', 'no node had to repair itself');

done_testing();
