# The relay is an authentication boundary: the client's own node decides who the client is, and nobody becomes a role on the
# primary that this node would not have given them.

use strict;
use warnings;

# An ident server needs port 113, and PAM reads only /etc/pam.d, so the test moves into namespaces of its own if it may.  "perl -c"
# runs this block too.
BEGIN
{
	my @unshare = qw(unshare --map-current-user --keep-caps --net --mount);
	exec @unshare, 'env', 'PAXOSKV_TEST_UNSHARED=1', $^X, $0
	  if !$^C && !$ENV{PAXOSKV_TEST_UNSHARED} && system("@unshare sh -c 'mount -t tmpfs none /etc/pam.d && ip link set lo up' 2>/dev/null") == 0;
	system(qw(ip link set lo up)) == 0 or die 'could not set up the loopback interface' if $ENV{PAXOSKV_TEST_UNSHARED};
}

use Digest::MD5 qw(md5);
use IO::Socket::INET;
use PaxosKV::Certificates;
use PaxosKV::Serving;
use PaxosKV::Wire qw(query);
use POSIX ();
use PostgreSQL::Test::Utils;
use Test::More;

my $relay_role = PaxosKV::Relay::ROLE;
my $certificates = PaxosKV::Certificates->new;
$certificates->ca('ca');
$certificates->sign($_, ca => 'ca', names => 'IP:127.0.0.1') for qw(server app other);
my %file = map { $_ => $certificates->file($_) } map { ("$_.crt", "$_.key") } qw(ca server app other);

my $cluster = PaxosKV::Serving->relay(nodes => 2, node_conf => { 2 => "superuser_reserved_connections = 96\n" }, conf => <<SETTINGS);
wal_level = replica
max_wal_senders = 5
max_connections = 100
ssl = on
ssl_cert_file = '$file{'server.crt'}'
ssl_key_file = '$file{'server.key'}'
ssl_ca_file = '$file{'ca.crt'}'
SETTINGS
my $app = 'user=app password=apple';
my $socket = 'host=' . $cluster->node(2)->host;
my $superuser = getpwuid $<;

sub wait_until_no_sessions
{
	my $count = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename <> '$superuser'";
	$cluster->wait_for("sessions on node $_ to end", sub { $cluster->query($_, $count) == 0 }) for 1, 2;
	return;
}

# Runs the code in a child process, and returns what stops it.
sub start_mock
{
	my ($serve) = @_;
	my $pid = fork // die "fork: $!";
	return sub { kill 'KILL', $pid; waitpid $pid, 0; } if $pid;
	alarm $cluster->patience;
	eval { $serve->() while 1 };
	POSIX::_exit(1);
}

# ---------------------------------------------------------------- pg_hba.conf of the client's node

# The primary itself would reject all of these clients.
$cluster->set_hba(1, "host all $relay_role 127.0.0.1/32 scram-sha-256");

$cluster->set_hba(2, 'host all all 127.0.0.1/32 trust');
is($cluster->login(2, 'user=app'), 'app on 1', 'trust');
$cluster->set_hba(2, 'host all all 127.0.0.1/32 reject');
like($cluster->login(2, $app), qr/pg_hba.conf rejects connection/, 'reject');

for my $method (qw(password md5 scram-sha-256))
{
	$cluster->set_hba(2, "host all all 127.0.0.1/32 $method");
	is($cluster->login(2, "$app sslmode=disable"), 'app on 1', $method);
	like($cluster->login(2, 'user=app password=pear'), qr/password authentication failed for user "app"/, "$method: wrong password");
}
is($cluster->login(2, "$app sslmode=verify-full sslrootcert=$file{'ca.crt'} channel_binding=require"),
	'app on 1', 'TLS with channel binding');
SKIP:
{
	skip 'system_user needs PostgreSQL 16', 1 if $cluster->node(1)->pg_version < 16;
	is($cluster->login(2, $app, 'SELECT system_user'), 'scram-sha-256:app', "system_user is the client's");
}
is($cluster->login(2, "$app sslmode=require", "SELECT repeat('x', 3000000) = '${\('x' x 3000000)}', repeat('y', 3000000)"),
	't|' . 'y' x 3000000, 'large messages over TLS');

{
	# The server reads part of the query together with the startup packet.  The rest is in the socket, or buffered by OpenSSL.
	$cluster->set_hba(2, 'host all all 127.0.0.1/32 trust');
	my $input = PaxosKV::Wire::startup(user => 'app')
	  . query("SELECT 'length ' || length('" . 'x' x 12000 . "')") . PaxosKV::Wire::message('X', '');
	my @command = (qw(openssl s_client -quiet -starttls postgres -connect), '127.0.0.1:' . $cluster->node(2)->port);
	IPC::Run::run(\@command, \$input, \my $output, \my $errors, IPC::Run::timeout($cluster->patience));
	like($output, qr/length 12000/, 'a long query that arrives together with the startup packet');
}

$cluster->change("SET password_encryption = md5; CREATE ROLE legacy LOGIN PASSWORD 'plum' IN ROLE apps");
$cluster->set_hba(2, 'host all all 127.0.0.1/32 md5');
is($cluster->login(2, 'user=legacy password=plum'), 'legacy on 1', 'md5 with an MD5 password, for a member of a listed group');

$cluster->node(2)->append_conf('pg_ident.conf', "apps $superuser app");
$cluster->set_hba(2, 'local all all peer map=apps', 'hostssl all all 127.0.0.1/32 cert');
is($cluster->login(2, "$socket user=app"), 'app on 1', 'peer');
like($cluster->login(2, "$socket user=legacy"), qr/Peer authentication failed/, 'peer: another role');
is($cluster->login(2, "user=app sslcert=$file{'app.crt'} sslkey=$file{'app.key'}"), 'app on 1', 'cert');
like($cluster->login(2, "user=app sslcert=$file{'other.crt'} sslkey=$file{'other.key'}"),
	qr/certificate authentication failed/, "cert: another role's certificate");

$cluster->node(2)->append_conf('pg_ident.conf', 'outsiders other app');
$cluster->set_hba(2, 'hostssl all all 127.0.0.1/32 cert map=outsiders');
is($cluster->login(2, "user=app sslcert=$file{'other.crt'} sslkey=$file{'other.key'}"), 'app on 1', 'cert with a user map');

my $build_options = $cluster->query(2, "SELECT setting FROM pg_config WHERE name = 'CONFIGURE'");
my $no_namespaces = 'this needs user namespaces, and the programs unshare, mount and ip';
SKIP:
{
	skip $no_namespaces, 5 if !$ENV{PAXOSKV_TEST_UNSHARED};

	my $identd = IO::Socket::INET->new(LocalAddr => '127.0.0.1:113', Listen => 5) or die "listen: $!";
	my $login_as = sub {
		my ($system_user, $role) = @_;
		my $stop = start_mock(sub {
				my $server = $identd->accept;
				print $server readline($server) =~ s/\r\n/ : USERID : UNIX : $system_user\r\n/r;
			});
		my $answer = $cluster->login(2, "user=$role");
		$stop->();
		return $answer;
	};
	$cluster->set_hba(2, 'host all all 127.0.0.1/32 ident');
	is($login_as->('app', 'app'), 'app on 1', 'ident');
	like($login_as->('other', 'app'), qr/Ident authentication failed/, 'ident: another system user');
	$cluster->set_hba(2, 'host all all 127.0.0.1/32 ident map=outsiders');
	is($login_as->('other', 'app'), 'app on 1', 'ident with a user map');
	like($login_as->('other', 'legacy'), qr/Ident authentication failed/, '... a role that the map does not give');
	like($login_as->('app', 'app'), qr/Ident authentication failed/, '... a system user that it does not list');
}
SKIP:
{
	skip $no_namespaces, 3 if !$ENV{PAXOSKV_TEST_UNSHARED};
	skip 'the server was built without PAM', 3 if $build_options !~ /--with-pam/;

	# The password is "lime" for all roles, and only app's account is valid.  This method has no user maps.
	system_or_bail(qw(mount -t tmpfs none /etc/pam.d));
	append_to_file('/etc/pam.d/relayed', <<'SERVICE');
auth required pam_exec.so quiet expose_authtok /bin/grep -qxz lime
account required pam_exec.so quiet /bin/sh -c [test $PAM_USER = app]
SERVICE
	$cluster->set_hba(2, 'host all all 127.0.0.1/32 pam pamservice=relayed');
	is($cluster->login(2, 'user=app password=lime'), 'app on 1', 'pam');
	like($cluster->login(2, $app), qr/PAM authentication failed/, 'pam: wrong password');
	like($cluster->login(2, 'user=legacy password=lime'), qr/PAM authentication failed/, 'pam: an invalid account');
}
SKIP:
{
	skip 'OAuth needs PostgreSQL 18', 3 if $cluster->node(2)->pg_version < 18;

	my $validator = PostgreSQL::Test::Utils::tempdir() . '/validator.so';
	system_or_bail(qw(cc -shared -fPIC -I), `pg_config --includedir-server` =~ s/\n//r, '-o', $validator, $0 =~ s,[^/]*\z,oauth_validator.c,r);
	$cluster->configure(2, "oauth_validator_libraries = '$validator'");

	# libpq would ask an issuer for the token.  This returns the answer to the query, or the login's SQLSTATE.
	my $login_with = sub {
		my ($token, $role) = @_;
		my $wire = PaxosKV::Wire->on_socket(IO::Socket::INET->new('127.0.0.1:' . $cluster->node(2)->port));
		$wire->send(PaxosKV::Wire::startup(user => $role),
			PaxosKV::Wire::message('p', pack 'Z* N/a', 'OAUTHBEARER', "n,,\1auth=Bearer $token\1\1"));
		# The server waits for the client to acknowledge a rejected token.
		$wire->send(PaxosKV::Wire::message('p', "\1")) if $token !~ /^valid-/;
		my $state = $wire->await->{state};
		return $state if $state ne '00000';
		return $wire->ask(query("SELECT concat_ws(' ', session_user, system_user, current_setting('paxoskv.node_id'))"))->{values}[0];
	};
	my $line = 'host all all 127.0.0.1/32 oauth issuer="https://127.0.0.1" scope=sql';
	$cluster->set_hba(2, $line);
	is($login_with->('valid-app', 'app'), 'app oauth:app 1', 'oauth');
	is($login_with->('expired-app', 'app'), '28000', 'oauth: an invalid token');
	$cluster->set_hba(2, "$line map=outsiders");
	is($login_with->('valid-other', 'app'), 'app oauth:other 1', 'oauth with a user map');
}
SKIP:
{
	skip 'the server was built without LDAP', 2 if $build_options !~ /--with-ldap/;

	# An LDAP server that answers a simple bind.
	my $ldap = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 5) or die "listen: $!";
	my $stop = start_mock(sub {
			my $client = $ldap->accept;
			sysread $client, my $request, 1000;
			syswrite $client, pack 'H4 a3 H8 C H8', '300c', substr($request, 2, 3), '61070a01', $request =~ /lime\z/ ? 0 : 49, '04000400';
		});
	$cluster->set_hba(2, 'host all all 127.0.0.1/32 ldap ldapserver=127.0.0.1 ldapprefix="cn=" ldapport=' . $ldap->sockport);
	is($cluster->login(2, 'user=app password=lime'), 'app on 1', 'ldap');
	like($cluster->login(2, $app), qr/LDAP authentication failed/, 'ldap: wrong password');
	$stop->();
}
{
	# A RADIUS server.  The password is hidden by XOR with a hash of the secret and the request's authenticator.
	my $radius = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Proto => 'udp') or die "bind: $!";
	my $stop = start_mock(sub {
			$radius->recv(my $request, 1000);
			my ($id, $authenticator) = unpack 'x C x2 a16', $request;
			my $is_right = index($request, pack('a16', 'lime') ^ md5("shared$authenticator")) >= 0;
			my $header = pack 'C C n', $is_right ? 2 : 3, $id, 20;
			$radius->send($header . md5("$header${authenticator}shared"));
		});
	$cluster->set_hba(2, 'host all all 127.0.0.1/32 radius radiusservers=127.0.0.1 radiussecrets=shared radiusports=' . $radius->sockport);
	is($cluster->login(2, 'user=app password=lime'), 'app on 1', 'radius');
	like($cluster->login(2, $app), qr/RADIUS authentication failed/, 'radius: wrong password');
	$stop->();
}
$cluster->set_hba(2, 'local all all trust', 'host all,replication all 127.0.0.1/32 scram-sha-256');

# ---------------------------------------------------------------- pg_hba.conf of the primary

for my $method (qw(password md5 scram-sha-256 trust))
{
	$cluster->set_hba(1, "host all,replication all 127.0.0.1/32 $method");
	is($cluster->login(2, $app), 'app on 1', "the relay passes a $method line");
	like($cluster->login(1, "user=$relay_role password='not a secret'"), qr/is reserved for relaying/, '... but gets no session of its own');
}
like($cluster->login(1, "user=$relay_role replication=true", 'IDENTIFY_SYSTEM'), qr/is reserved for relaying/, '... nor a replication connection');

$cluster->set_hba(1, 'host all app 127.0.0.1/32 trust');
my $refusal = $cluster->login(2, $app);
like($refusal, qr/could not relay the session to the primary, node 1 .*no pg_hba.conf entry/s, 'no line for the relay role');
$cluster->set_hba(1, $refusal =~ /Add the line "(.*?)"/, 'local all all trust');
is($cluster->login(2, $app), 'app on 1', "the hint's line works");

my $attributes = "SELECT rolcanlogin, rolsuper, rolpassword IS NULL FROM pg_authid WHERE rolname = '$relay_role'";
$cluster->query(1, "ALTER ROLE $relay_role LOGIN SUPERUSER PASSWORD NULL");
is($cluster->login(2, $app), 'app on 1', 'the relay role is checked when a login fails');
$cluster->comes_to_show(1, $attributes, 'f|f|f', 'a change to the relay role is undone');
$cluster->query(1, "DROP ROLE $relay_role");
is($cluster->login(2, $app), 'app on 1', 'a login waits until a dropped relay role is back');

# ---------------------------------------------------------------- who is relayed

$cluster->change("CREATE ROLE reader LOGIN PASSWORD 'fig'; ALTER ROLE app REPLICATION");
is($cluster->login(2, 'user=reader password=fig'), 'reader on 2', 'a role that is not listed stays');
is($cluster->login(2, "$socket user=$superuser"), "$superuser on 2", 'a superuser is not a member of every group');
is($cluster->login(2, "$app dbname=template1"), 'app on 1', 'a session in another database is relayed');
my $identifier = $cluster->query(2, 'SELECT system_identifier FROM pg_control_system()');
like($cluster->login(2, "$app replication=$_", 'IDENTIFY_SYSTEM'), qr/^$identifier\|/, "replication=$_ stays") for qw(true database);

$cluster->configure(2, "paxoskv.relay_roles = 'app, +apps, reader, twin'");
like($cluster->login(2, 'user=reader password=fig'), qr/"reader" is not in paxoskv.relay_roles on the primary/,
	'the primary accepts only the roles that it lists');
$cluster->configure(1, "paxoskv.relay_roles = 'app, +apps, twin'");

$cluster->query(1, 'CREATE ROLE twin LOGIN SUPERUSER');


is( $cluster->login(2, $app, 'RESET ROLE; RESET SESSION AUTHORIZATION; DISCARD ALL; SELECT session_user, current_user'),
	'app|app', 'the session has no other identity to return to');
like($cluster->login(2, $app, "SET $_"), qr/permission denied/, "SET $_")
  for "ROLE $relay_role", "SESSION AUTHORIZATION $relay_role", 'SESSION AUTHORIZATION twin';
like($cluster->login(2, "$app options='-c log_statement=none'"), qr/permission denied to set parameter/,
	"startup options have the client's privileges");

# ---------------------------------------------------------------- catalogs that differ between the nodes

# Changes the primary's catalog directly, while the standby lags behind.
sub while_different
{
	my ($catalog, $column, $value, $condition, $check) = @_;
	my $before = $cluster->query(1, "SELECT quote_nullable($column) FROM $catalog WHERE $condition");
	my $release = $cluster->hold_replay(2);
	$cluster->query(1, "UPDATE $catalog SET $column = $value WHERE $condition");
	$check->();
	$cluster->query(1, "UPDATE $catalog SET $column = $before WHERE $condition");
	return $release->();
}

while_different('pg_authid', 'rolcanlogin', 'false', "rolname = 'app'",
	sub { is($cluster->wire(2)->login->{state}, '28000', 'NOLOGIN on the primary') });
while_different('pg_database', 'datacl', "'{=T/$superuser}'", "datname = 'postgres'",
	sub { is($cluster->wire(2)->login->{state}, '42501', 'no CONNECT on the primary') });
while_different('pg_database', 'datconnlimit', 0, "datname = 'postgres'",
	sub { is($cluster->wire(2)->login->{state}, '53300', "the database's connection limit on the primary") });
while_different('pg_authid', 'rolpassword', "'md5' || md5('pearapp')", "rolname = 'app'",
	sub { like($cluster->login(2, $app), qr/password authentication failed/, 'a password that the primary has replaced') });
while_different('pg_authid', 'rolvaliduntil', "'2000-01-01'", "rolname = 'app'",
	sub { like($cluster->login(2, $app), qr/password authentication failed/, 'a password that has expired on the primary') });

$cluster->change('ALTER ROLE app CONNECTION LIMIT 1');
wait_until_no_sessions();
{
	my $direct = $cluster->wire(1);
	is($cluster->wire(2)->login->{state}, '53300', "a role's connection limit counts its sessions on all nodes");
}
$cluster->change('ALTER ROLE app CONNECTION LIMIT -1');
wait_until_no_sessions();
{
	my @sessions = map { $cluster->wire(2) } 1 .. 5;
	is($sessions[0]->login->{state}, '00000', 'node 2 has unreserved connection slots');
	is($sessions[-1]->login->{state}, '53300', '... and relayed sessions do not take the reserved ones');
}

wait_until_no_sessions();
$cluster->configure(1, "paxoskv.relay_roles = '$superuser'");
$cluster->node(2)->append_conf('postgresql.conf', "paxoskv.relay_roles = '$superuser'");
$cluster->node(2)->reload;
$cluster->comes_to_show(2, 'SHOW paxoskv.node_id', 1, 'the bootstrap superuser can be relayed');

done_testing();
