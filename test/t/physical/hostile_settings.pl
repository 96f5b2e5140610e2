# No setting that a reload accepts stops a healthy primary, even at its lowest or highest value.

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PaxosKV::Wire ();
use Test::More;

my $cluster = PaxosKV::Physical->new;
my %settings = (
	(map { $_ => 1 } qw(wal_sender_timeout wal_receiver_timeout idle_session_timeout idle_in_transaction_session_timeout statement_timeout lock_timeout),
		qw(deadlock_timeout tcp_user_timeout client_connection_check_interval paxoskv.commit_timeout)),
	(map { $_ => 0 } qw(wal_receiver_status_interval temp_file_limit max_standby_streaming_delay)),
	wal_retrieve_retry_interval => '1h',
	recovery_min_apply_delay => '1h',
	synchronous_standby_names => 'gone',
	client_min_messages => 'debug5',
	default_transaction_isolation => 'serializable',
	exit_on_error => 'on');
my %own = ((map { $_ => 0 } qw(idle_session_timeout idle_in_transaction_session_timeout statement_timeout lock_timeout)),
	'paxoskv.commit_timeout' => '30s', client_min_messages => 'notice', default_transaction_isolation => 'read committed');
my %wires = map { $_ => PaxosKV::Wire->new($cluster->node($_), %own) } $cluster->ids;
sub on { my ($id, $sql) = @_; return ask($wires{$id}, $sql); }

my $term = on(1, 'SELECT term FROM paxos_status()');
for my $id ($cluster->ids)
{
	$cluster->node($id)->append_conf('postgresql.auto.conf', join '', map { "$_ = '$settings{$_}'\n" } sort keys %settings);
	$cluster->node($id)->reload;
	$cluster->wait_for('the reload', sub { on($id, 'SHOW deadlock_timeout') eq '1ms' });
}

my $senders = "SELECT string_agg(pid::text, ' ' ORDER BY pid) FROM pg_stat_replication WHERE state = 'streaming'";
on(1, 'SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_replication');
is(on(1, 'INSERT INTO t SELECT generate_series(1, 100000)'), 'INSERT 0 100000', 'the standbys log in again, and acknowledge a commit');
my $before = $cluster->wait_for('both senders', sub { on(1, $senders) =~ /^(\d+ \d+)$/ ? $1 : 0 });
on(1, "SELECT paxos_put('k', 'v'); SELECT pg_sleep(0.5); INSERT INTO t SELECT generate_series(1, 10000)") for 1 .. 6;
is(on(1, $senders), $before, '... and keep their connections');
is(on(1, 'SELECT term FROM paxos_status()'), $term, 'the term goes on');

done_testing();
