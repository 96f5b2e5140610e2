# A statement that runs on one node only can change local roles, but never replicated ones.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2);
$cluster->query($cluster->primary, 'CREATE ROLE staff ROLE app');

my @replicated = (
	"ALTER ROLE app PASSWORD 'x'", 'ALTER ROLE app RENAME TO other', 'DROP ROLE own, staff', "COMMENT ON ROLE app IS 'x'",
	'ALTER ROLE app SET work_mem = 99', 'ALTER ROLE app IN DATABASE postgres RESET ALL', 'GRANT pg_monitor TO app');
my @mixed = (
	'GRANT own TO app', 'GRANT pg_monitor TO own, app', 'REVOKE staff FROM own, app', 'ALTER GROUP own ADD USER app',
	'ALTER GROUP staff DROP USER own, app', 'CREATE ROLE other ROLE app', 'CREATE ROLE other ADMIN app');
my @local = (
	"ALTER ROLE own PASSWORD 'x'", 'ALTER ROLE own RENAME TO other', 'DROP ROLE own', "COMMENT ON ROLE own IS 'x'",
	'ALTER ROLE own SET work_mem = 99', 'GRANT pg_monitor TO own', "ALTER ROLE CURRENT_USER PASSWORD 'x'",
	'ALTER ROLE app IN DATABASE template1 SET work_mem = 99', 'DROP ROLE IF EXISTS nobody');

# Returns the SQLSTATE of each statement.
sub states
{
	my ($id, $database, $new_objects, @statements) = @_;
	my $script = join '', "SET paxoskv.new_objects = $new_objects;", map { "BEGIN; $_;\n\\echo :SQLSTATE\nROLLBACK;" } @statements;
	my (undef, $out) = $cluster->node($id)->psql($database, $script, on_error_stop => 0);
	my %states;
	@states{@statements} = split /\n/, $out;
	return \%states;
}

sub all_give
{
	my ($state, $id, $database, $new_objects, @statements) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply(states($id, $database, $new_objects, @statements), { map { $_ => $state } @statements },
		"$state on node $id in $database, with new_objects = $new_objects");
}

for my $id ($cluster->ids)
{
	$cluster->query($id, 'SELECT paxos_sync(); VACUUM FULL paxoskv.replicated_objects; SET paxoskv.new_objects = local; CREATE ROLE own');
	$cluster->wait_for('the new file of the list', sub { states($id, 'template1', 'local', $local[0])->{ $local[0] } ne '55000' });
	for my $new_objects (qw(replicated local))
	{
		all_give('0A000', $id, 'template1', $new_objects, @replicated, @mixed);
		all_give('00000', $id, $_, $new_objects, @local) for qw(template1 postgres);
	}
	all_give('0A000', $id, 'postgres', 'local', @mixed);
	all_give('0A000', $id, 'template1', 'replicated', 'CREATE ROLE other', 'GRANT staff TO own');
	all_give('00000', $id, 'template1', 'local', 'CREATE ROLE other', 'GRANT staff TO own');
}

my $primary = $cluster->node($cluster->primary);
like(($primary->psql('template1', $replicated[0]))[2], qr/HINT: .*in database "postgres"/, 'the hint names the database');
like(($primary->psql('postgres', 'UPDATE pg_authid SET rolpassword = NULL'))[2], qr/HINT: +Use ALTER ROLE/, '... or the statement to use');
for my $change ('ALTER DATABASE %s SET work_mem = 99', 'ALTER DATABASE %s OWNER TO app', 'ALTER DATABASE %s CONNECTION LIMIT 9', 'REVOKE ALL ON DATABASE %s FROM app')
{
	my ($replicated, $local) = map { ($primary->psql('template1', sprintf "BEGIN; $change; ROLLBACK", $_))[2] } qw(postgres template1);
	like($replicated, qr/WARNING: .*on this node only/, "$change warns in another database");
	is($local, '', '... unless it names a local one');
}
$primary->safe_psql('postgres', "SET paxoskv.new_objects = local; $replicated[0]");
$cluster->is_same_everywhere('after a change of the password with new_objects = local');

done_testing();
