# A secondary and the primary demand the same credentials of each other for a relayed session as on the port between nodes, even
# though pg_hba.conf trusts everybody here.
#
# Where a case gives a node wrong credentials, it only replaces a file.  A login reads the files, but the nodes' own connections
# keep what they read at the last reload, so the cluster goes on working.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use IO::Socket::UNIX;
use PaxosKV::Certificates;
use PaxosKV::Serving;
use POSIX ();
use PostgreSQL::Test::Utils;
use Test::More;

my $certificates = PaxosKV::Certificates->new;
$certificates->ca($_) for qw(ca foreign_ca);
$certificates->sign('good', ca => 'ca', names => 'IP:127.0.0.1');
$certificates->sign('misnamed', ca => 'ca', names => 'DNS:elsewhere');
$certificates->sign('expired', ca => 'ca', names => 'IP:127.0.0.1', from => -9, days => -1);
$certificates->sign('foreign', ca => 'foreign_ca', names => 'IP:127.0.0.1');
$certificates->install('good', "node$_") for 1, 2;

sub set_secrets { my ($id, @secrets) = @_; return $certificates->write("secret$id", @secrets); }

# The SQL port's certificate has nothing to do with the nodes' CA.
my $cluster = PaxosKV::Serving->relay(
	nodes => 2,
	conf => "ssl_cert_file = '${\$certificates->file('foreign.crt')}'\nssl_key_file = '${\$certificates->file('foreign.key')}'\n",
	node_conf => { map { $_ => $certificates->settings("node$_", 'ca') . "paxoskv.secret_file = '${\set_secrets($_, 'apple')}'\n" } 1, 2 });
$cluster->set_hba($_, 'local all all trust', 'host all all 127.0.0.1/32 trust') for 1, 2;

sub login { return $cluster->login(2, 'user=app', @_); }
sub is_encrypted { return login('SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'); }

# ---------------------------------------------------------------- secrets

set_secrets(2, 'pear');
like(login(), qr/could not authenticate the relaying node. Node 2 has a different secret/, 'a wrong secret');
for ([ 'pear apple', 'apple' ], [ 'apple', 'pear apple' ], [ 'pear', 'pear apple' ])
{
	my @lists = @$_;
	set_secrets($_, split ' ', $lists[ $_ - 1 ]) for 1, 2;
	is(login(), 'app on 1', "secrets '$lists[0]' and '$lists[1]' during a rotation");
}
unlink $certificates->file('secret2');
like(login(), qr/Node 2 cannot use paxoskv.secret_file/, 'a missing file');
set_secrets($_, 'apple') for 1, 2;

# ---------------------------------------------------------------- a proxy between the nodes

my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 5) or die "listen: $!";
my $recording = $certificates->file('recording');

sub connect_to_primary { return IO::Socket::INET->new('127.0.0.1:' . $cluster->node(1)->port) // die "connect: $!"; }

# Runs the code in a child process, and returns its ID.
sub spawn
{
	my ($code) = @_;
	my $pid = fork // die "fork: $!";
	return $pid if $pid;
	alarm $cluster->patience;
	eval { $code->() };
	POSIX::_exit(0);
}

# Passes bytes on until either side closes, and records what the secondary sends.
sub pass_on
{
	my ($secondary, $server, $file) = @_;
	while (my ($from) = IO::Select->new($secondary, $server)->can_read)
	{
		sysread $from, my $bytes, 65536 or last;
		append_to_file($file, $bytes) if $file && $from == $secondary;
		syswrite $from == $secondary ? $server : $secondary, $bytes;
	}
	return;
}

sub set_address
{
	my ($port) = @_;
	$cluster->configure(1, "paxoskv.sql_address = '127.0.0.1:$port'");
	my $address = 'SELECT sql_address FROM paxoskv.stat_physical WHERE node_id = 1';
	$cluster->wait_for('the address to be published', sub { $cluster->query(2, $address) =~ /^127.0.0.1:$port$/m });
	return;
}

# The node's probes connect too, so each connection gets a process.  The handler's argument is the socket.
sub spawn_listener
{
	my ($handler) = @_;
	return spawn(sub {
			local $SIG{PIPE} = 'IGNORE';
			# A handler inherited from the test would interrupt accept().
			local $SIG{CHLD} = 'DEFAULT';
			while (my $secondary = $listener->accept) { spawn(sub { $handler->($secondary) }); }
		});
}

sub stop_listener
{
	my ($pid) = @_;
	set_address($cluster->node(1)->port);
	kill 'KILL', $pid;
	return waitpid $pid, 0;
}

my $proxy = spawn_listener(sub { pass_on($_[0], connect_to_primary(), "$recording$$") });
set_address($listener->sockport);
is(login(), 'app on 1', 'paxoskv.sql_address can name a proxy');
stop_listener($proxy);
($recording) = grep { slurp_file($_) =~ /session_user/ } glob "$recording*";
{
	# The first eight bytes asked for TLS.
	my $socket = connect_to_primary();
	syswrite $socket, substr slurp_file($recording), 8;
	like(do { local $/; <$socket> }, qr/could not authenticate the relaying node/, 'a recorded login cannot be replayed');
}
set_address($cluster->node(2)->port);
like(login(), qr/Node 2 is not the node expected at this address/, 'an address that leads to another node');
set_address($cluster->node(1)->port);

# ---------------------------------------------------------------- a faulty server at the primary's address

# The server declines TLS, sends the messages, and waits for the secondary to hang up.
sub login_to_mock
{
	my (@messages) = @_;
	my $pid = spawn_listener(sub { print { $_[0] } 'N', @messages; 1 while sysread $_[0], my $bytes, 65536; });
	set_address($listener->sockport);
	my $answer = $cluster->login(2, "user=app options='-c paxoskv.commit_timeout=100ms'");
	stop_listener($pid);
	return $answer;
}

like(login_to_mock((PaxosKV::Wire::message('N', "\0")) x 1000), qr/too many messages during the login/, 'a flood of notices');
like(login_to_mock(PaxosKV::Wire::message('N', "\0" x 200_000)), qr/sent an invalid message/, 'an oversized message');

# ---------------------------------------------------------------- TLS

is(is_encrypted(), 'f', 'plaintext if the primary has ssl = off');
$cluster->configure(1, 'ssl = on');
is(is_encrypted(), 't', 'TLS if the primary offers it');

# A proxy that terminates TLS: "openssl s_server" and "openssl s_client", back to back.
sub intercept
{
	my ($secondary) = @_;
	my $path = $cluster->node(1)->host . "/proxy$$";
	my @server = (qw(s_server -quiet -unix), $path, '-cert', $certificates->file('good.crt'), '-key', $certificates->file('good.key'));
	my @client = (qw(s_client -quiet -starttls postgres -connect), '127.0.0.1:' . $cluster->node(1)->port);
	my @ends = IO::Socket->socketpair(AF_UNIX, SOCK_STREAM, 0) or die "socketpair: $!";
	my @pids = map {
		my ($end, @arguments) = @$_;
		spawn(sub { POSIX::dup2(fileno $end, $_) for 0, 1; exec 'openssl', @arguments });
	} [ $ends[0], @server ], [ $ends[1], @client ];
	my $server = $cluster->wait_for('s_server', sub { IO::Socket::UNIX->new($path) });
	sysread $secondary, my $request, 8;
	syswrite $secondary, 'S';
	pass_on($secondary, $server);
	return kill 'KILL', @pids;
}

$proxy = spawn_listener(\&intercept);
set_address($listener->sockport);
like(login(), qr/a proxy has intercepted the TLS session/, 'a proxy that terminates TLS is detected');
stop_listener($proxy);
$cluster->set_hba(1, 'hostnossl all all 127.0.0.1/32 trust');
is(is_encrypted(), 'f', "plaintext if the primary's pg_hba.conf admits nothing else");
$cluster->configure(2, 'ssl = on');
like($cluster->login(2, 'user=app sslmode=require'), qr/no pg_hba.conf entry .* SSL encryption/, '... but not for a client that uses TLS');
$cluster->configure(1, 'ssl = off');
like($cluster->login(2, 'user=app sslmode=require'), qr/uses TLS, but the primary does not offer that/, '... nor if the primary declines TLS');
$cluster->configure(1, 'ssl = on');
$cluster->configure(2, 'ssl = off');

for my $mode (qw(prefer require))
{
	for my $id (1, 2)
	{
		$cluster->configure($id, "paxoskv.tls = $mode");
		is(login(), 'app on 1', "paxoskv.tls = prefer on node $id") if $mode eq 'prefer';
	}
	next if $mode ne 'prefer';
	# The hello of a node 1 that has a certificate, and then a message that would not advance the handshake.
	like(login_to_mock(map { PaxosKV::Wire::message('r', $_) } pack('N C x32', 1, 3), ''), qr/Node 1 sent an invalid handshake/, 'an empty handshake message');
}
like(login(), qr/no pg_hba.conf entry .* SSL encryption/, 'paxoskv.tls = require does not fall back to plaintext');
$cluster->set_hba(1, 'host all all 127.0.0.1/32 scram-sha-256');
$cluster->configure(1, 'ssl = off');
like(login(), qr/The primary must have ssl = on/, '... and needs ssl = on');
$cluster->configure(1, 'ssl = on');
is(is_encrypted(), 't', 'paxoskv.tls = require');
ok(login("SELECT repeat('x', 3000000) = '${\('x' x 3000000)}', repeat('y', 3000000)") eq 't|' . 'y' x 3000000, 'large messages over TLS');
{
	my $wire = $cluster->wire(2);
	$wire->send(PaxosKV::Wire::query('SELECT pg_sleep(1000)'));
	$cluster->wait_for('the statement', sub { $cluster->query(1, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") });
	$wire->cancel;
	is($wire->await->{state}, '57014', 'a cancel request over TLS');
}

sub check_certificates
{
	my ($setup) = @_;
	my %reasons = (misnamed => 'does not match its host name', expired => 'an expired certificate', foreign => 'CA');
	for my $id (1, 2)
	{
		for my $name (sort keys %reasons)
		{
			$certificates->install($name, "node$id");
			like(login(), qr/DETAIL: .*Node $id has .*$reasons{$name}/, "$setup: node $id with the $name certificate");
		}
		$certificates->install('good', "node$id");
	}
	is(login(), 'app on 1', "$setup: good certificates");
	return;
}

check_certificates('with a secret');
set_secrets(2, 'pear');
like(login(), qr/different secret/, 'a good certificate does not replace the secret');
set_secrets(2, 'apple');

$certificates->openssl('pkey', '-in', $certificates->file('good.key'), '-aes128', '-passout', 'pass:quince', '-out', $certificates->file('node2.key'));
$cluster->configure(2, "paxoskv.tls_passphrase_command = 'echo quince'");
is(login(), 'app on 1', 'an encrypted key');

# ---------------------------------------------------------------- without a secret

$cluster->configure($_, "paxoskv.secret_file = ''") for 1, 2;
check_certificates('without a secret');

$cluster->configure($_, 'paxoskv.tls = prefer') for 1, 2;
$cluster->configure($_, 'paxoskv.tls = off') for 1, 2;
like(login(), qr/Relaying requires paxoskv.secret_file, or paxoskv.tls with a CA/, 'nodes without any credentials do not relay');
{
	# With an empty key, anybody could compute the signatures.  The primary must refuse after the hello.
	$cluster->set_hba(1, 'host all all 127.0.0.1/32 trust');
	my $socket = connect_to_primary();
	syswrite $socket, substr slurp_file($recording), 8;
	like(do { local $/; <$socket> }, qr/Relaying requires paxoskv.secret_file/, '... and do not accept relayed sessions');
}

done_testing();
