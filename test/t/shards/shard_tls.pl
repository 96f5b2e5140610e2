# With paxoskv.tls = require, a link between shards uses TLS, and authenticates the server by channel binding.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $certificates = PaxosKV::Certificates->new;
$certificates->ca('ca');
$certificates->sign('node', ca => 'ca', names => 'IP:127.0.0.1');

my $store = PaxosKV::Shards->new(conf => $certificates->settings('node', 'ca')
	  . join('', map { "ssl_${_}_file = '" . $certificates->file($_ eq 'key' ? 'node.key' : 'node.crt') . "'\n" } 'cert', 'key'));
$store->query('a', q{SELECT paxos_put('apple', 'green', 'fruit'); SELECT paxos_move_range('b', 'fruit')});
my $get = q{SELECT paxos_get('apple', 'fruit')};
my $session = $store->shard('a')->patient_client(1);

sub configure
{
	my ($shard, $name, $value) = @_;
	$store->query($shard, "ALTER SYSTEM SET $name = '$value'; SELECT pg_reload_conf()");
	$store->shard($shard)->wait_for('the reload', sub { $store->query($shard, "SHOW $name") eq $value });
	return;
}

sub forwarded_get
{
	my $answer = $store->try('a', "SET paxoskv.commit_timeout = '2s'; $get");
	return $answer->{ok} ? $answer->{out} : "$answer->{state} $answer->{err}";
}

is($session->ask($get)->{value}, 'green', 'without the setting, a link can be in plaintext');
$session->ask("SET paxoskv.commit_timeout = '2s'");
configure('a', 'paxoskv.tls', 'require');
like(forwarded_get(), qr/^53000 .*server does not support SSL/s, 'with it, a shard without TLS is refused');
is($session->ask($get)->{state}, '53000', '... also by a session that had a link');

configure('a', 'paxoskv.shard_conninfo', 'user=shards sslmode=prefer');
is(forwarded_get(), 'green', 'an explicit sslmode overrides that');

configure('b', 'ssl', 'on');
configure('a', 'paxoskv.shard_conninfo', 'user=shards');
is(forwarded_get(), 'green', 'a shard with TLS is accepted');

my $hba = $store->shard('b')->node(1)->data_dir . '/pg_hba.conf';
my $rules = slurp_file($hba);
unlink $hba;
append_to_file($hba, "host all shards 127.0.0.1/32 password\n$rules");
configure('b', 'work_mem', '5MB');
like(forwarded_get(), qr/^53000 .*channel binding required/s, 'a server that asks for the password itself does not get it');

done_testing();
