# "paxosctl ready --listen" answers HTTP checks as Patroni does, for keys and in physical mode with a witness.

use strict;
use warnings;

use IO::Socket::INET;
use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my @for_primary = qw(/ /primary /master /leader /read-write);
my @paths = (@for_primary, qw(/replica /read-only /readiness /health /liveness));
my %passing = (
	primary => "@for_primary /read-only /readiness /health /liveness",
	replica => '/replica /read-only /readiness /health /liveness',
	unready => '/health /liveness',
	witness => '/liveness',
	down => '/liveness');
my ($cluster, @responders);

END { local $?; $_->{handle}->kill_kill for @responders; }

sub send_request
{
	my ($responder, $request) = @_;
	my $socket = IO::Socket::INET->new("127.0.0.1:$responder->{port}") or return;
	print $socket "$request\r\n\r\n";
	return $socket;
}

# Reads until the connection is closed, and returns the status code and the body.
sub response
{
	my ($socket) = @_;
	my $text = do { local $/; <$socket> };
	return $text =~ m{^HTTP/1\.[01] (\d+) .*?\r\n\r\n(.*?)\n?\z}s ? "$1 $2" : $text;
}

sub get { my ($responder, $path) = @_; return response(send_request($responder, "GET $path HTTP/1.1\r\nHost: db")); }

sub start_responder
{
	my ($id, @options) = @_;
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	my $responder = PaxosKV::Ctl->new($cluster, $id)->start('ready', '--listen', $port, @options);
	$responder->{port} = $port;
	push @responders, $responder;
	$cluster->wait_for('the responder', sub { send_request($responder, 'GET /liveness HTTP/1.0') });
	return $responder;
}

sub stop_responder
{
	my ($responder) = @_;
	$responder->{handle}->signal('TERM');
	@responders = grep { $_ != $responder } @responders;
	return join '|', PaxosKV::Ctl::finish($responder);
}

sub comes_to_be
{
	my ($responder, $role, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $got;
	my $expected = "$passing{$role} {\"role\": \"$role\"}";
	my $read = sub {
		my %answer = map { $_ => get($responder, $_) } @paths;
		$got = join ' ', (grep { $answer{$_} !~ /^503 / } @paths), $answer{'/'} =~ s/^\d+ //r;
		return $got eq $expected && !grep { !/^(200|503) / } values %answer;
	};
	return ok(eval { $cluster->wait_for($name, $read) }, $name) || diag $got;
}

subtest 'physical mode' => sub {
	$cluster = PaxosKV::Physical->new(witness => 3, conf => "log_connections = on\n");
	my ($one, $two, $witness) = map { start_responder($_, '--timeout', $cluster->patience) } 1 .. 3;
	comes_to_be($one, 'primary', 'the primary passes its checks');
	comes_to_be($two, 'replica', 'a standby is a replica');
	comes_to_be($witness, 'witness', 'a witness is no target');

	like(response(send_request($one, 'OPTIONS / HTTP/1.0')), qr/^200 /, "HAProxy's default request passes on the primary");
	like(response(send_request($two, 'OPTIONS / HTTP/1.0')), qr/^503 /, '... and fails on a standby');
	is(response(send_request($two, 'HEAD /replica HTTP/1.0')), '200 ', 'HEAD has no body');
	like(response(send_request($one, 'POST /primary HTTP/1.0')), qr/^405 /, 'other methods are refused');
	like(get($two, $_), qr/^404 /, "$_ is not served") for qw(/sync /patroni /replicas);
	like(get($two, $_), qr/^400 /, "$_ is not ignored")
	  for qw(/replica?zone=east /replica?lag /replica?lag=-1 /replica?lag=1mb /replica?lag=1GB&zone=east /health?lag=1);

	my $strict = start_responder(2, '-d', 'options=--paxoskv.max_standby_lag=1s');
	$cluster->query(2, 'SELECT pg_wal_replay_pause()');
	$cluster->query(1, 'INSERT INTO t SELECT generate_series(1, 50000)');
	ok($cluster->wait_for('the lag', sub { get($two, '/replica?lag=1MB') =~ /^503 / }), 'a standby fails a limit on its lag');
	ok($cluster->wait_for('the bound', sub { get($strict, '/readiness') =~ /^503 / }), 'beyond paxoskv.max_standby_lag, it is not ready');
	is(get($strict, '/health'), '200 {"role": "unready"}', '... but healthy');
	stop_responder($strict);
	$cluster->query(2, 'SELECT pg_wal_replay_resume()');
	ok($cluster->wait_for('no lag', sub { get($two, "/replica?lag=$_") =~ /^200 / }), "it passes lag=$_ once it has caught up") for 1048576, '1MB', '1MB&mode=apply';
	is(get($one, '/read-only?lag=0'), '200 {"role": "primary"}', 'the primary has no lag');

	my $narrow = start_responder(2, '-U', 'app');
	comes_to_be($narrow, 'replica', 'a relayed role without privileges sees the node itself');
	is(get($narrow, '/replica?lag=1TB'), '503 {"role": "replica"}', '... but a lag that it cannot read fails the check');
	like(stop_responder($narrow), qr/^0\|\|.*could not read the lag: permission denied.*HINT:.*paxoskv_monitor/s, '... and the log says why');

	my $logins = sub { scalar(() = slurp_file($cluster->node(2)->logfile) =~ /connection authorized.*paxosctl/g) };
	my $before = $logins->();
	$cluster->freeze(2, ($cluster->pids(2))[0]);
	my @sockets = map { send_request($two, 'GET /health HTTP/1.0') } 1 .. 50;
	like(get($two, '/liveness'), qr/^200 /, '/liveness does not wait for the server');
	$cluster->resume(2);
	is(scalar(grep { response($_) =~ /^200 / } @sockets), 50, 'many checks at once are answered');
	cmp_ok($logins->() - $before, '<', 10, '... and share their logins');

	my $default = start_responder(2);
	comes_to_be($default, 'replica', 'the default timeout works');
	$cluster->freeze(2, ($cluster->pids(2))[0]);
	@sockets = map { send_request($default, 'GET /replica HTTP/1.0') } 1 .. 100;
	is(scalar(grep { response($_) eq '503 {"role": "down"}' } @sockets), 100, 'a hung postmaster fails all checks, from the first on');
	$cluster->resume(2);
	comes_to_be($default, 'replica', '... until it continues');

	$cluster->settle;
	$cluster->query(1, 'SELECT paxos_transfer_primary(2)');
	like(get($one, '/primary'), qr/^503 /, 'the former primary fails its check as soon as a switchover has returned');
	comes_to_be($two, 'primary', 'the new primary passes it');
	comes_to_be($one, 'replica', 'the former one returns as a replica');
	$cluster->stop(1);
	is(get($one, '/health'), '503 {"role": "down"}', 'a stopped server fails at once, and the reason is not revealed');
	like(stop_responder($one), qr/^0\|\|.*role: primary\n.*role: down: .*connection/s, 'the log has each change, and SIGTERM ends the command');
	stop_responder($_) for $two, $witness, $default;
	$cluster->stop($_, 'immediate') for 2, 3;
};

subtest 'keys' => sub {
	$cluster = PaxosKV::Cluster->new(nodes => 3);
	$cluster->wait_until_formed;
	$cluster->query(1, 'SELECT paxos_transfer_leader(2)');
	$cluster->stop(1);
	my ($one, $two) = map { start_responder($_) } 1, 2;
	comes_to_be($one, 'down', 'the command starts without its server');
	$cluster->start(1);
	comes_to_be($one, 'replica', 'a follower is a replica');
	comes_to_be($two, 'primary', 'the leader is the primary');

	my @idle = map { get($two, '/liveness'); IO::Socket::INET->new("127.0.0.1:$two->{port}") } 1 .. 300;
	like(get($two, '/primary'), qr/^200 /, 'idle connections do not keep a check out');
	@idle = ();

	my $refusal = sub { join '|', PaxosKV::Ctl->new($cluster, @{ shift() })->run('ready', @_) };
	like($refusal->([1], '--listen', $one->{port}), qr/^2\|.*could not listen/, 'a port that is in use is an error');
	like($refusal->([1], '--listen', $one->{port}, 'primary'), qr/^2\|.*usage:/, 'so is a role');
	like($refusal->([ 1, 2 ], '--listen', $one->{port}), qr/^2\|.*several hosts/, 'so are several hosts');

	$cluster->stop($_) for 2, 3;
	comes_to_be($one, 'unready', 'a node without a majority is only healthy');
};

done_testing();
