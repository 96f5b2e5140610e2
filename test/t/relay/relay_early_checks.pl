# Logins are checked before the database is open (M35).

use strict;
use warnings;

use PaxosKV::Serving;
use Test::More;

my $cluster = PaxosKV::Serving->relay(nodes => 2);
$cluster->change('CREATE ROLE owners; CREATE ROLE web LOGIN IN ROLE apps, owners');
$cluster->set_hba($_, 'host all all 127.0.0.1/32 trust') for $cluster->ids;

subtest "a member of the database's owner, when PUBLIC may not connect" => sub {
	$cluster->change('ALTER DATABASE postgres OWNER TO owners; REVOKE CONNECT ON DATABASE postgres FROM PUBLIC');
	my $is_owner = "SELECT pg_has_role('pg_database_owner', 'USAGE'), pg_has_role('pg_database_owner', 'MEMBER')";
	is($cluster->login($_, 'user=web', $is_owner), 't|t', "belongs to pg_database_owner through node $_") for $cluster->ids;
};

subtest 'a database with many grantees' => sub {
	my @roles = map { "tenant_$_" } 1 .. 800;
	my $script = join '; ', 'BEGIN', (map { "CREATE ROLE $_" } @roles), 'GRANT CONNECT ON DATABASE postgres TO ' . join(', ', @roles), 'COMMIT';
	is($cluster->query(1, "$script; SELECT count(*) > 0 FROM pg_toast.pg_toast_1262"), 't', 'has its privileges stored out of line');
	is($cluster->login(1, "user=$_"), "$_ on 1", "admits $_") for 'web', scalar getpwuid($<);
};

done_testing();
