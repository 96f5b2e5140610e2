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
SET ROLE alice; GRANT writers TO app; GRANT SELECT ON t TO app;
SET ROLE operator; GRANT pg_read_all_data TO app;
SET ROLE monitor; GRANT pg_monitor TO reports, bystander;
SQL
$cluster->query(2, <<'SQL');
CREATE ROLE reports; CREATE ROLE locals; CREATE ROLE local_admin;
GRANT locals TO local_admin WITH ADMIN OPTION;
SET ROLE local_admin; GRANT locals TO reports;
SQL
is((PaxosKV::Ctl->new($cluster, 1)->run('replicate', 'public'))[0], 0, 'the schema is adopted');
$cluster->node(2)->wait_for_log(qr/has loaded the rows/);
$cluster->new_complaints;

sub replays
{
	my ($name, $sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->query($cluster->primary, $sql);
	$cluster->wait_for("replay on node $_", sub { $cluster->try($_, 'SELECT paxos_sync(); TABLE t')->{ok} }) for $cluster->ids;
	return is($cluster->disagreements . $cluster->new_complaints, '', $name);
}

replays('a privilege is revoked by a member of two groups', 'SET ROLE alice; REVOKE SELECT ON t FROM app');
replays('... and so is a membership', 'SET ROLE alice; REVOKE writers FROM app');
replays('a role loses a predefined role along with its grantor', 'REVOKE pg_read_all_data FROM operator CASCADE');
replays('a role with such a grantor becomes replicated', 'GRANT USAGE ON SCHEMA public TO reports');
is($cluster->query(2, "SELECT pg_has_role('reports', 'locals', 'MEMBER')"), 'f', '... and its namesake loses its memberships');

$cluster->query(1, 'GRANT USAGE ON SCHEMA public TO monitor; SELECT paxos_transfer_primary(2)');
replays("a local role's membership does not stop a REVOKE from its grantor",
	'REVOKE pg_monitor FROM reports GRANTED BY monitor; REVOKE pg_monitor FROM monitor');

done_testing();
