# REVOKE removes only what its grantor has granted, so all nodes must have the same grantors (M17).  Memberships have had grantors that
# matter since PostgreSQL 16.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, replicate => 0);

# PostgreSQL chooses the older of alice's teams as her grantor, which is not the first by name.
$cluster->query(1, <<'SQL');
CREATE ROLE app LOGIN; CREATE ROLE writers; CREATE ROLE reports; CREATE ROLE bystander;
CREATE ROLE team_z; CREATE ROLE team_a; CREATE ROLE alice IN ROLE team_a, team_z;
CREATE ROLE operator; CREATE ROLE monitor;
CREATE TABLE t ();
GRANT SELECT ON t TO team_a, team_z WITH GRANT OPTION;
GRANT writers TO team_a, team_z WITH ADMIN OPTION;
GRANT pg_read_all_data TO operator WITH ADMIN OPTION;
GRANT pg_monitor TO monitor WITH ADMIN OPTION;
GRANT ALL ON DATABASE postgres TO operator WITH GRANT OPTION;
GRANT ALL ON PARAMETER log_statement TO operator WITH GRANT OPTION;
CREATE SCHEMA empty; GRANT ALL ON SCHEMA empty TO operator WITH GRANT OPTION;
SET ROLE operator; GRANT ALL ON DATABASE postgres TO app; GRANT ALL ON PARAMETER log_statement TO app; GRANT CREATE ON SCHEMA empty TO app;
SET ROLE alice; GRANT writers TO app; GRANT SELECT ON t TO app;
SET ROLE operator; GRANT pg_read_all_data TO app;
SET ROLE monitor; GRANT pg_monitor TO reports, bystander;
RESET ROLE; GRANT SET ON PARAMETER log_statement TO pg_monitor;
CREATE VIEW paxoskv.local_view AS SELECT; GRANT SELECT ON paxoskv.local_view TO reports;
GRANT SELECT ON pg_statistic TO bystander WITH GRANT OPTION; SET ROLE bystander; GRANT SELECT ON pg_statistic TO pg_monitor;
SQL
$cluster->query(2, <<'SQL');
CREATE ROLE reports; CREATE ROLE locals; CREATE ROLE local_admin;
GRANT locals TO local_admin WITH ADMIN OPTION;
SET ROLE local_admin; GRANT locals TO reports;
SQL
is((PaxosKV::Ctl->new($cluster, 1)->run('replicate', 'public'))[0], 0, 'the schema is adopted');
$cluster->wait_for_copy(2, 't');

# Returns the grants and their dependencies.  The order within an ACL does not matter.
sub grants
{
	my ($of, $id) = @_;
	return $of->query($id, <<'SQL');
SELECT concat_ws(' ', name, item) FROM (
	SELECT datname::text, datacl FROM pg_database UNION ALL SELECT parname, paracl FROM pg_parameter_acl
	UNION ALL SELECT nspname, coalesce(nspacl, acldefault('n', nspowner)) FROM pg_namespace WHERE nspname IN (SELECT name FROM paxoskv.schemas)
	UNION ALL SELECT relname, relacl FROM pg_class UNION ALL SELECT attname, attacl FROM pg_attribute
	UNION ALL SELECT proname, proacl FROM pg_proc UNION ALL SELECT typname, typacl FROM pg_type) AS objects (name, acl),
	unnest(acl) AS item WHERE item::text !~ 'bystander' AND name <> 'local_view'
UNION ALL SELECT concat_ws(' ', roleid::regrole, member::regrole, admin_option, j -> 'set_option', j -> 'inherit_option',
		CASE WHEN j ? 'set_option' THEN grantor::regrole END)
	FROM pg_auth_members AS m, to_jsonb(m) AS j WHERE ('r', member::regrole::name) IN (TABLE paxoskv.replicated_objects)
UNION ALL SELECT concat_ws(' ', classid::regclass, objsubid, deptype) FROM pg_shdepend WHERE refobjid = to_regrole('lead')
ORDER BY 1
SQL
}

sub replays
{
	my ($name, $sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->query($cluster->primary, $sql);
	$cluster->wait_for("replay on node $_", sub { $cluster->try($_, 'SELECT paxos_sync(); TABLE t')->{ok} }) for $cluster->ids;
	return is($cluster->disagreements . PaxosKV::Primary::first_difference(map { grants($cluster, $_) } 1, 2),
		'', $name);
}

replays('an empty schema is replicated', "SELECT paxos_replicate('empty')");
replays('a privilege is revoked by a member of two groups', 'SET ROLE alice; REVOKE SELECT ON t FROM app');
replays('... and so is a membership', 'SET ROLE alice; REVOKE writers FROM app');
replays('a role loses a predefined role along with its grantor', 'REVOKE pg_read_all_data FROM operator CASCADE');
$cluster->query(1, <<'SQL');
SET paxoskv.new_objects = local; CREATE ROLE tuner;
GRANT SELECT (rolname) ON pg_authid TO reports; GRANT EXECUTE ON FUNCTION paxos_sync TO reports;
GRANT ALL ON PARAMETER "app.limit" TO tuner WITH GRANT OPTION;
RESET paxoskv.new_objects; SET ROLE tuner; GRANT ALL ON PARAMETER "app.limit" TO reports, bystander;
SQL
replays('a role with such a grantor becomes replicated, with its privileges on built-in objects', 'GRANT USAGE ON SCHEMA public TO reports');
is($cluster->query(2, "SELECT pg_has_role('reports', 'locals', 'MEMBER')"), 'f', '... and its namesake loses its memberships');

$cluster->query(1, 'GRANT USAGE ON SCHEMA public TO monitor; SELECT paxos_transfer_primary(2)');
# These stand for grants that were revoked while the node was away.
$cluster->query(1, <<'SQL');
SET default_transaction_read_only = off; SET paxoskv.new_objects = local;
GRANT SELECT (rolpassword) ON pg_authid TO app; GRANT EXECUTE ON FUNCTION pg_stat_reset TO pg_monitor;
SELECT paxos_resync()
SQL
$cluster->node(1)->wait_for_log(qr/has loaded the rows/);
is($cluster->query(1, "SELECT pg_has_role('bystander', 'pg_monitor', 'MEMBER'), has_parameter_privilege('bystander', 'app.limit', 'SET')"),
	't|t', 'a snapshot keeps what those grantors have given a local role');
is($cluster->query(1, "SELECT has_table_privilege('pg_monitor', 'pg_statistic', 'SELECT'), has_table_privilege('reports', 'paxoskv.local_view', 'SELECT')"),
	't|t', '... and the grants by local roles and on local objects');
is(PaxosKV::Primary::first_difference(map { grants($cluster, $_) } 1, 2), '', '... but no other extra privileges');
replays("a local role's membership does not stop a REVOKE from its grantor",
	'REVOKE pg_monitor FROM reports GRANTED BY monitor; REVOKE pg_monitor FROM monitor');

replays('a group is created', 'CREATE ROLE auditors IN ROLE pg_read_all_data ROLE app');
$cluster->query(1, 'SET default_transaction_read_only = off; GRANT CREATE ON TABLESPACE pg_default TO auditors');
replays('... and loses its members even on a node that cannot drop it', 'DROP ROLE auditors');

my @objects = ('TABLE s.t', 'SEQUENCE s.n', 'FUNCTION s.f', 'PROCEDURE s.p', 'TYPE s.d', 'SCHEMA empty');
my $to_lead = join ';', map { "GRANT ALL ON $_ TO lead WITH GRANT OPTION" } @objects;
my $to_app = join ';', map { "GRANT ALL ON $_ TO app WITH GRANT OPTION" } @objects;
replays('a grantor loses its own membership, and its access to a schema', <<"SQL");
CREATE ROLE boss CREATEROLE;
SET ROLE boss; CREATE ROLE readers; CREATE ROLE lead; GRANT readers TO lead WITH ADMIN OPTION; RESET ROLE;
CREATE SCHEMA s CREATE TABLE t (a int, b int) CREATE SEQUENCE n;
CREATE DOMAIN s.d int; CREATE FUNCTION s.f(s.d) RETURNS int RETURN 1; CREATE PROCEDURE s.p() LANGUAGE sql AS '';
GRANT USAGE ON SCHEMA s TO lead; $to_lead;
SET ROLE lead; GRANT readers TO app; $to_app; GRANT ALL (a) ON s.t TO reports; GRANT DELETE, SELECT (b), UPDATE (b) ON s.t TO PUBLIC; RESET ROLE;
REVOKE USAGE ON SCHEMA s FROM lead; DROP OWNED BY boss; DROP ROLE boss
SQL
my $restored = PaxosKV::Primary->restored([ $cluster->back_up ]);
is(PaxosKV::Primary::first_difference(grants($restored, 1), grants($cluster, 2)), '', '... and a backup still restores its grants');

done_testing();
