# The table engines of 0.7.0 have left the login guard in a database's settings.  Until that is reset, a server on which paxoskv does
# not serve this database admits only superusers.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Relay;
use PostgreSQL::Test::Utils;
use Test::More;

my $files = PaxosKV::Certificates->new;
$files->ca('server');
my $cluster = PaxosKV::Relay->new(nodes => 3, conf => <<"SETTINGS");
paxoskv.relay_roles = 'app'
wal_level = replica
ssl = on
ssl_cert_file = '${\$files->file('server.crt')}'
ssl_key_file = '${\$files->file('server.key')}'
SETTINGS
my $app = 'user=app password=apple';

sub restart_with
{
	my ($id, $settings) = @_;
	$cluster->node($id)->append_conf('postgresql.conf', $settings);
	return $cluster->node($id)->restart;
}

sub is_closed
{
	my ($id, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $hosts = 'host=127.0.0.1,127.0.0.1 port=' . join ',', map { $cluster->node($_)->port } $id, 1;
	is($cluster->wire($id)->login->{state}, '57P03', "$name refuses the application");
	is($cluster->login($id, "$app $hosts sslmode=$_"), 'app on 1', "... which goes on to the next host with sslmode=$_") for qw(disable require);
	return;
}

for my $id ($cluster->ids)
{
	$cluster->set_hba($id, 'local all all trust', 'host all all 127.0.0.1/32 scram-sha-256');
	$cluster->query($id, q{
		CREATE ROLE app LOGIN PASSWORD 'apple'; CREATE TABLE t AS SELECT 1 AS n; GRANT ALL ON t TO app;
		ALTER DATABASE postgres SET local_preload_libraries = paxoskv_login_guard});
}
is($cluster->login(3, $app), 'app on 3', 'a member admits the application');

restart_with(3, "paxoskv.database = 'elsewhere'");
is_closed(3, 'a node with another paxoskv.database');
restart_with(3, "paxoskv.database = 'postgres'\nshared_preload_libraries = ''");
is_closed(3, 'a node without the library');
is($cluster->login(3, "$app dbname=template1", 'SELECT 1'), 1, 'its other databases stay open');
my $answer = $cluster->try(3, 'TABLE t');
is($answer->{out}, 1, 'a superuser gets in');
like(slurp_file($cluster->node(3)->logfile), qr/WARNING: .*closed to applications/, '... with a warning');
$cluster->query(3, 'ALTER ROLE app SUPERUSER');
is_closed(3, 'even if its relayed role is a superuser, the node');
is($cluster->login(3, "$app options='-c paxoskv.relay=off -c client_min_messages=error'", 'TABLE t'), 1, '... unless it asks for this node');
my $relay_roles = $cluster->query(3, 'SHOW paxoskv.relay_roles');
restart_with(3, "paxoskv.relay_roles = ''");
like($cluster->login(3, $app), qr/FATAL: .*closed to applications/, 'over TCP, it also refuses a superuser that is not relayed');
restart_with(3, "paxoskv.relay_roles = '$relay_roles'");
$cluster->query(3, 'ALTER ROLE app NOSUPERUSER');

$cluster->query(3, 'DROP EXTENSION paxoskv CASCADE');
is_closed(3, 'a node without the extension');
$cluster->node(3)->set_standby_mode;
restart_with(3, 'hot_standby = on');
is($cluster->login(3, $app, 'TABLE t'), 1, 'a physical standby is open');
$cluster->node(3)->promote;
is_closed(3, 'a promoted standby');
my ($open) = $cluster->login(3, $app) =~ /run (ALTER DATABASE .*)\./;
$cluster->query(3, $open);
is($cluster->login(3, $app, 'INSERT INTO t VALUES (2) RETURNING n'), 2, "the hint opens it");

done_testing();
