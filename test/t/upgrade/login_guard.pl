# A server that has a copy of a replicated database, but no longer replicates it, admits only superusers until it is opened.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Config;
use PaxosKV::Relay;
use PostgreSQL::Test::Utils;
use Test::More;

my $files = PaxosKV::Certificates->new;
$files->ca('server');
my $cluster = PaxosKV::Relay->new(nodes => 3, conf => <<"SETTINGS");
wal_level = replica
ssl = on
ssl_cert_file = '${\$files->file('server.crt')}'
ssl_key_file = '${\$files->file('server.key')}'
SETTINGS
my $app = 'user=app password=apple';
my $guard = 'paxoskv_login_guard';
my $show = 'SHOW local_preload_libraries';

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

$cluster->change(q{
	CREATE TABLE t AS SELECT 1 AS n; GRANT ALL ON t TO app; CREATE ROLE reader LOGIN IN ROLE app PASSWORD 'apple';
	ALTER ROLE app SET session_preload_libraries = auto_explain; ALTER DATABASE postgres OWNER TO app});
$cluster->change("SET ROLE app; ALTER DATABASE postgres SET work_mem = '5MB'; ALTER DATABASE postgres RESET ALL");
is($cluster->query($_, $show), $guard, "node $_ keeps the guard through the owner's RESET ALL") for $cluster->ids;
$cluster->node(2)->safe_psql('template1', 'ALTER DATABASE postgres RESET ALL');
$cluster->comes_to_show(2, $show, $guard, '... and restores it after a local one');
is($cluster->login(2, $app, 'SHOW auto_explain.log_analyze'), 'off', "the role's own library is loaded");

$cluster->change("ALTER DATABASE postgres SET work_mem = '6MB'");
my ($dump) = run_command([ 'pg_dump', '--create', '--schema-only', '-d', $cluster->node(1)->connstr('postgres') ]);
is(join(' ', $dump =~ /^ALTER DATABASE postgres SET (\w+)/mg), 'work_mem', "a dump has only the user's settings");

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

$cluster->query(1, 'SELECT paxos_remove_node(3)');
restart_with(3, "shared_preload_libraries = 'paxoskv'");
is_closed(3, 'a node that was removed while it was away');
restart_with(3, "shared_preload_libraries = ''");
$cluster->query(3, 'DROP EXTENSION paxoskv CASCADE');
is_closed(3, 'a node without the extension');
$cluster->node(3)->set_standby_mode;
restart_with(3, 'hot_standby = on');
is($cluster->login(3, $app, 'TABLE t'), 1, 'a physical standby is open');
$cluster->node(3)->promote;
is_closed(3, 'a promoted standby');
my ($open) = grep { /^ALTER DATABASE shop RESET/ } map { s/^\s+//r } PaxosKV::Config::code_lines('frozen/operating');
$cluster->query(3, $open =~ s/shop/postgres/r);
is($cluster->login(3, $app, 'INSERT INTO t VALUES (2) RETURNING n'), 2, "the manual's step opens it");
$cluster->forget_node(3);

my $reader = $cluster->client(2);
is($reader->ask('SET SESSION AUTHORIZATION reader')->{state} . $reader->ask('TABLE t')->{value}, '000001', 'a session reads on a secondary');
$cluster->query(1, 'SELECT paxos_remove_node(2)');
$cluster->comes_to_show(2, 'SELECT role FROM paxos_status()', 'removed', 'its node is removed');
isnt($reader->ask($_)->{state}, '00000', "... so it cannot run $_") for 'TABLE t', 'INSERT INTO t VALUES (3)', 'CREATE TABLE u ()';
$cluster->comes_to_show(1, $show, '', 'a single server has no guard');
is($cluster->query(2, $show), $guard, '... but the removed node has');
$cluster->forget_node(2);

$cluster->query(1, "SELECT paxos_add_node(4, '${\$cluster->new_server(4)}')");
$cluster->comes_to_show($_, $show, $guard, "node $_ has the guard after a join") for 1, 4;
$cluster->query(1, "SELECT paxos_stop_replicating('public')");
$cluster->comes_to_show($_, $show, '', "node $_ has none in a cluster for keys") for 1, 4;

done_testing();
