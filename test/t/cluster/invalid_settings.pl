# Settings that are wrong end the start of the server with words that help; none is silently replaced by a default.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, start => 0, secret => 0);
my $node = $cluster->node(1);
my $file = $node->data_dir . '/postgresql.conf';
my $good = slurp_file($file);

sub set_conf
{
	my ($settings) = @_;
	open my $handle, '>', $file or die "$file: $!";
	print $handle $good, $settings, "\n";
	close $handle;
	return;
}

# Settings; what the server's log says; DETAIL or HINT beside it.
my @wrong = (
	[ "paxoskv.node_id = 0", qr/0 is outside the valid range for parameter "paxoskv\.node_id"/, qr/paxoskv\.node_id/ ],
	[ "paxoskv.node_id = 'first'", qr/invalid value for parameter "paxoskv\.node_id"/, qr/first/ ],
	[ "paxoskv.commit_timeout = 0", qr/outside the valid range for parameter "paxoskv\.commit_timeout"/, qr/commit_timeout/ ],
	[ "paxoskv.heartbeat_interval = '2ms'", qr/outside the valid range for parameter "paxoskv\.heartbeat_interval"/, qr/./ ],
	[ "paxoskv.queue_size = 3", qr/outside the valid range for parameter "paxoskv\.queue_size"/, qr/./ ],
	[ "paxoskv.max_command_size = '9MB'", qr/outside the valid range for parameter "paxoskv\.max_command_size"/, qr/./ ],
	[ "paxoskv.segment_size = '100kB'", qr/outside the valid range for parameter "paxoskv\.segment_size"/, qr/./ ],
	[ "paxoskv.cluster_name = ''", qr/invalid value for parameter "paxoskv\.cluster_name"/, qr/1 to 63 bytes/ ],
	[ "paxoskv.database = ''", qr/invalid value for parameter "paxoskv\.database"/, qr/1 to 63 bytes/ ],
	[ "paxoskv.peers = '1=127.0.0.1'", qr/invalid value for parameter "paxoskv\.peers"/, qr/not of the form host:port/ ],
	[ "paxoskv.peers = '1=127.0.0.1:7001,1=127.0.0.1:7002'", qr/invalid value for parameter "paxoskv\.peers"/,
		qr/node ID is listed twice/ ],
	[ "paxoskv.peers = '1=127.0.0.1:7001;2=127.0.0.1:7002'", qr/invalid value for parameter "paxoskv\.peers"/,
		qr/nodes must be separated by commas/ ],
	[ "paxoskv.peers = '1=127.0.0.1:7001 2=127.0.0.1:7002'", qr/invalid value for parameter "paxoskv\.peers"/,
		qr/nodes must be separated by commas/ ],
	[ "paxoskv.peers = '1=::1:7001,2=::1:7002'", qr/invalid value for parameter "paxoskv\.peers"/,
		qr/an IPv6 address must be in brackets/ ],
	[ "paxoskv.peers = 'one=127.0.0.1:7001'", qr/invalid value for parameter "paxoskv\.peers"/,
		qr/does not begin with a node ID/ ],
	[ "paxoskv.peers = '" . join(',', map { "$_=127.0.0.1:" . (7000 + $_) } 1 .. 65) . "'",
		qr/invalid value for parameter "paxoskv\.peers"/, qr/too many nodes/ ],
	[ "paxoskv.peers = '2=127.0.0.1:7001,3=127.0.0.1:7002'", qr/paxoskv\.peers does not include this node/,
		qr/paxoskv\.node_id is 1/ ],
	[ "paxoskv.listen = 'nowhere'", qr/invalid value for parameter "paxoskv\.listen"/, qr/host:port/ ],
	[ "paxoskv.read_consistency = 'eventual'", qr/invalid value for parameter "paxoskv\.read_consistency"/, qr/./ ],
	[ "paxoskv.in_transaction = 'maybe'", qr/invalid value for parameter "paxoskv\.in_transaction"/, qr/./ ],
	[ "paxoskv.drop_rate = 2", qr/outside the valid range for parameter "paxoskv\.drop_rate"/, qr/./ ],
	[ "paxoskv.heartbeat_interval = '600ms'", qr/heartbeat_interval must be at most half of paxoskv\.election_timeout/, qr/./ ],
	[ "paxoskv.listen = '*:7001'", qr/paxoskv cannot listen on "\*:7001" without a secret/,
		qr/HINT:  Set paxoskv\.secret_file/ ],
	[ "paxoskv.listen = '192.0.2.1:7001'", qr/cannot listen on "192\.0\.2\.1:7001" without a secret/,
		qr/Anyone who can reach that address/ ],
	[ "paxoskv.peers = '1=db1.example:7001,2=db2.example:7001'", qr/cannot listen on "db1\.example:7001" without a secret/,
		qr/HINT:  Set paxoskv\.secret_file/ ]);

for my $case (@wrong)
{
	my ($settings, $message, $more) = @$case;
	my $shown = length $settings > 70 ? substr($settings, 0, 67) . '...' : $settings;
	set_conf($settings);
	my $offset = -s $node->logfile // 0;
	my $started = $node->start(fail_ok => 1);
	ok(!$started, "$shown: the server does not start");
	my $log = slurp_file($node->logfile, $offset);
	like($log, $message, '... and says why');
	like($log, $more, '... and more');
	$node->stop if $started;
}

# With the same file as it was, it does.
set_conf('');
$cluster->start(1);
$cluster->create_extension(1);
$cluster->put(1, 'good', 'settings');
is($cluster->get(1, 'good'), 'settings', 'the server starts with settings that are right');
for my $set ("paxoskv.read_consistency = 'eventual'", "paxoskv.commit_timeout = '-1'", "paxoskv.no_such = 1")
{
	isnt($cluster->try(1, "SET $set")->{state}, '00000', "SET $set is refused");
}
is($cluster->try(1, "SET paxoskv.node_id = 2")->{state}, '55P02', 'SET paxoskv.node_id needs a restart');
is($cluster->query(1, "SET paxoskv.read_consistency = 'local'; SELECT paxos_get('good')"), 'settings',
	'SET paxoskv.read_consistency is for all');

# ---------------------------------------------------------------- writes in transaction blocks

# Whoever may not change a superuser's settings may be stricter than the administrator, and not laxer.
$cluster->query(1, 'CREATE ROLE app LOGIN');
$cluster->query(1, 'CREATE ROLE trusted LOGIN');
$cluster->query(1, 'GRANT SET ON PARAMETER paxoskv.in_transaction TO trusted');

# The setting after these statements, or the SQLSTATE of the one that failed.
sub setting_after
{
	my ($role, $statements, $options) = @_;
	local $ENV{PGUSER} = $role;
	local $ENV{PGOPTIONS} = $options // '';
	my $try = $cluster->try(1, "$statements; SHOW paxoskv.in_transaction");
	return $try->{ok} ? $try->{out} : $try->{err} =~ /permission denied to set parameter/ ? 'denied' : $try->{err};
}
my ($forbid, $allow) = map { "SET paxoskv.in_transaction = $_" } qw(error allow);
is(setting_after('app', $forbid), 'error', 'an ordinary role may forbid itself writes in transaction blocks');
is(setting_after('app', "$forbid; $allow"), 'allow', '... and allow them again');
is(setting_after('app', 'RESET work_mem', '-c paxoskv.in_transaction=error'), 'error', '... from its first moment on');
is(setting_after('app', "ALTER ROLE app SET paxoskv.in_transaction = 'allow'"), 'denied', '... but keeps no "allow" for later');
$cluster->query(1, "ALTER DATABASE postgres SET paxoskv.in_transaction = 'error'");
is(setting_after('app', 'RESET work_mem'), 'error', 'the administrator forbids them');
is(setting_after('app', $allow), 'denied', '... and an ordinary role can not allow them');
is(setting_after('app', 'RESET work_mem', '-c paxoskv.in_transaction=allow'), 'denied', '... not as it connects either');
is(setting_after('app', "$forbid; RESET paxoskv.in_transaction"), 'error', '... nor by RESET');
is(setting_after('trusted', $allow), 'allow', '... a role that may set the parameter can');
$cluster->query(1, $allow);
pass('... and so can a superuser');

done_testing();
