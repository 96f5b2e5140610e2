# Logins are checked before the database is open, and on nodes that do not know the cluster's roles yet (M35).

use strict;
use warnings;

use PaxosKV::Serving qw(PHYSICAL);
use Test::More;

my $cluster = PaxosKV::Serving->relay(nodes => 2);
$cluster->change('CREATE ROLE owners; CREATE ROLE web LOGIN IN ROLE apps, owners');
$cluster->set_hba($_, 'host all all 127.0.0.1/32 trust') for $cluster->ids;

subtest 'roles that were created by hand on a node that has yet to join' => sub {
	plan skip_all => 'this concerns only the logical engine' if PHYSICAL;
	$cluster->new_server(3);
	$cluster->set_hba(3, 'host all all 127.0.0.1/32 trust');
	$cluster->query(3, 'CREATE ROLE web LOGIN; CREATE ROLE watcher LOGIN IN ROLE pg_monitor');
	my $hosts = 'host=127.0.0.1,127.0.0.1 port=' . join ',', map { $cluster->node($_)->port } 3, 1;
	is($cluster->login(3, "user=web $hosts"), 'web on 1', 'a possible member of a relayed group is sent to the next host');
	is($cluster->login(3, 'user=web options=-cpaxoskv.relay=off'), 'web on 3', '... unless it asks to stay');
	is($cluster->login(3, 'user=watcher'), 'watcher on 3', 'the node can be monitored');
	$cluster->discard(3);
};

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
