# Clients that authenticate with Kerberos are relayed, with and without GSSAPI encryption.  The test runs a KDC of its own.

use strict;
use warnings;

use IO::Socket::INET;
use IPC::Run;
use PaxosKV::Serving;
use PostgreSQL::Test::Utils;
use Test::More;

my $programs = $ENV{PAXOSKV_TEST_KERBEROS} or plan skip_all => 'test/t/relay/with-kerberos runs this test';
plan skip_all => 'the server was built without GSSAPI' if !check_pg_config('#define ENABLE_GSS 1');

# ---------------------------------------------------------------- the realm

my $directory = PostgreSQL::Test::Utils::tempdir();
my $port = PostgreSQL::Test::Cluster::get_free_port();
local @ENV{qw(KRB5_CONFIG KRB5_KDC_PROFILE)} = ("$directory/krb5.conf") x 2;
local $ENV{KRB5RCACHEDIR} = $directory;
append_to_file($ENV{KRB5_CONFIG}, <<CONFIGURATION);
[libdefaults]
default_realm = RELAY.TEST
dns_lookup_kdc = false
dns_lookup_realm = false
dns_canonicalize_hostname = false
rdns = false
[dbmodules]
db_module_dir = $programs
[realms]
RELAY.TEST = {
	kdc = 127.0.0.1:$port
	kdc_listen = 127.0.0.1:$port
	kdc_tcp_listen = 127.0.0.1:$port
	database_name = $directory/principals
	key_stash_file = $directory/stash
}
[logging]
default = STDERR
CONFIGURATION

sub kadmin { return system_or_bail("$programs/kadmin.local", @_); }

system_or_bail("$programs/kdb5_util", qw(create -s -P quince));
kadmin(qw(add_principal -pw lime), $_) for qw(app alice postgres/db.relay.test);
kadmin(qw(ktadd -k), "$directory/keytab", 'postgres/db.relay.test');

my $kdc = IPC::Run::start([ "$programs/krb5kdc", '-n' ]);
END { local $?; $kdc->kill_kill if $kdc; }

# Node 1, the primary, has no keytab and admits only the relay role.
my $cluster = PaxosKV::Serving->relay(nodes => 2, node_conf => { 2 => "krb_server_keyfile = '$directory/keytab'\n" });
$cluster->set_hba(1, 'host all ' . PaxosKV::Relay::ROLE . ' 127.0.0.1/32 scram-sha-256');
$cluster->change('CREATE ROLE web LOGIN IN ROLE apps');
$cluster->node(2)->append_conf('pg_ident.conf', 'staff alice@RELAY.TEST web');

$cluster->wait_for('the KDC', sub { IO::Socket::INET->new("127.0.0.1:$port") });
IPC::Run::run([ "$programs/kinit", '-c', "$directory/$_.tickets", $_ ], \"lime\n") or die "kinit failed for $_" for qw(app alice);

sub login_as
{
	my ($principal, $connection, @script) = @_;
	local $ENV{KRB5CCNAME} = "$directory/$principal.tickets";
	return $cluster->login(2, "host=db.relay.test hostaddr=127.0.0.1 $connection", @script);
}

# ---------------------------------------------------------------- logins

for ([ hostnogssenc => 'gssencmode=disable' ], [ hostgssenc => 'gssencmode=require' ])
{
	my ($type, $mode) = @$_;
	my $failure = qr/GSSAPI authentication failed/;

	$cluster->set_hba(2, "$type all all 127.0.0.1/32 gss include_realm=0");
	is(login_as('app', "$mode user=app"), 'app on 1', $mode);
	like(login_as('alice', "$mode user=app"), $failure, "$mode: another principal's ticket");
	like(login_as('nobody', "$mode user=app"), qr/No Kerberos credentials|credential cache/, "$mode: no ticket");
	ok(login_as('app', "$mode user=app", "SELECT repeat('x', 3000000) = '${\('x' x 3000000)}', repeat('y', 3000000)") eq 't|' . 'y' x 3000000,
		"$mode: large messages");

	$cluster->set_hba(2, "$type all all 127.0.0.1/32 gss include_realm=0 krb_realm=OTHER.TEST");
	like(login_as('app', "$mode user=app"), $failure, "$mode: another realm");

	$cluster->set_hba(2, "$type all all 127.0.0.1/32 gss map=staff");
	is(login_as('alice', "$mode user=web"), 'web on 1', "$mode with a user map");
	like(login_as('alice', "$mode user=app"), $failure, '... a role that the map does not give');
	like(login_as('app', "$mode user=web"), $failure, '... a principal that it does not list');
  SKIP:
	{
		skip 'system_user needs PostgreSQL 16', 1 if $cluster->node(1)->pg_version < 16;
		is(login_as('alice', "$mode user=web", 'SELECT system_user'), 'gss:alice@RELAY.TEST', '... and system_user is the principal');
	}
}

$cluster->set_hba(2, 'hostgssenc all all 127.0.0.1/32 scram-sha-256');
is(login_as('alice', 'gssencmode=require user=app password=apple'), 'app on 1', 'a password under GSSAPI encryption');
like(login_as('app', 'gssencmode=require user=app password=pear'), qr/password authentication failed/, '... which a ticket does not replace');

# GSSAPI decrypts a packet at a time, and the socket does not signal what is left of one.
my $rows = join '', map { "$_\t" . 'x' x ($_ % 300) . "\n" } 1 .. 20000;
ok( login_as('app', 'gssencmode=require user=app password=apple',
		"CREATE TEMP TABLE copied (n int, t text); COPY copied FROM STDIN;\n$rows\\.\nCOPY (TABLE copied ORDER BY n) TO STDOUT") . "\n" eq $rows,
	'COPY in both directions under GSSAPI encryption');

done_testing();
