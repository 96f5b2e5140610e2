# A node that cannot go on as it is takes the next remedy instead of repeating the same one, and one query crashes only one server (U7, U39, M41, G4).

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Moving qw(ask outcome post);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3, grows => 1, conf => "paxoskv.primary_timeout = '3s'\nmax_wal_size = '32MB'\n");

sub restarts { my ($id, $offset) = @_; return scalar(() = slurp_file($cluster->node($id)->logfile, $offset) =~ /paxoskv is restarting/g); }

subtest 'a node that has missed a change of the primary, and whose WAL is gone' => sub {
	$cluster->stop(3);
	$cluster->transfer(2);
	$cluster->query(2, "ALTER SYSTEM SET max_slot_wal_keep_size = '64MB'; SELECT pg_reload_conf()");
	$cluster->change('INSERT INTO t VALUES (1); SELECT pg_switch_wal(); CHECKPOINT') for 1 .. 6;
	$cluster->query(2, 'ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()');
	my $offset = -s $cluster->node(3)->logfile;
	$cluster->node(3)->launch;
	$cluster->wait_for('a clone', sub { restarts(3, $offset) > 1 || slurp_file($cluster->node(3)->logfile, $offset) =~ /with a clone/ });
	is(restarts(3, $offset), 1, 'restarts only to install a clone');
	$cluster->is_everywhere('SELECT count(*) FROM t', 6, '... and rejoins');
};

subtest 'a node whose recovery always fails' => sub {
	my $primary = $cluster->settle;
	my $file = $cluster->node(3)->data_dir . '/' . $cluster->query($primary, "SELECT pg_relation_filepath('t')");
	$cluster->stop(3);
	$cluster->rejoins(3);
	chmod 0, $file;
	$cluster->query($primary, 'INSERT INTO t VALUES (2)');
	$cluster->node(3)->launch;
	$cluster->wait_for_log(3, qr/is suspending recovery.*has replaced the data directory/s);
	is($cluster->rejoins(3), 'clone', 'clones the primary, without discarding its data first');
	$cluster->is_everywhere('SELECT count(*) FROM t', 7, '... and rejoins');

	my $directory = $file =~ s{/\d+$}{}r;
	chmod 0500, $directory;
	$cluster->query($primary, 'CREATE TABLE unwritable ()');
	comes_to_report($cluster, $primary, 'degraded 3 standby .*keeps failing, although it has been cloned', 'if it fails again, health asks for help');
	chmod 0700, $directory;
	$cluster->is_everywhere('SELECT count(*) FROM unwritable', 0, '... and the node resumes once it has got that');
	is($cluster->rejoins(3), '', '... without another clone');
};

subtest 'a query whose backend is killed' => sub {
	my $primary = $cluster->primary;
	my ($standby) = $cluster->standbys;
	my ($fatal, $other, $retrying, $idle) = map { $cluster->wire($standby) } 1 .. 4;
	ask($retrying, 'BEGIN');
	post($_, "SELECT stall($primary)") for $fatal, $other, $retrying;
	$cluster->wait_for_sessions($primary, "wait_event = 'PgSleep'", 3);
	$cluster->signal($primary, 'KILL', $cluster->query($primary, "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep' LIMIT 1"));
	like(outcome($_), qr/^ended 08006: .*has crashed while this request was running/, 'is not repeated, nor is any other') for $fatal, $other;
	like(outcome($retrying), qr/^ended 08006/, '... and a transaction does not get the error that asks for a retry');
	is(ask($idle, 'SELECT 1'), 1, '... but an idle session moves');
	$cluster->settle;
};

subtest 'a server that stops after a crash' => sub {
	$cluster->configure($_, 'restart_after_crash = off') for $cluster->ids;
	my $primary = $cluster->primary;
	my $fatal = $cluster->wire(($cluster->standbys)[0]);
	post($fatal, "SELECT stall($primary)");
	$cluster->wait_for_sessions($primary, "wait_event = 'PgSleep'", 1);
	$cluster->signal($primary, 'KILL', $cluster->query($primary, "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"));
	like(outcome($fatal), qr/^ended 08006/, 'does not have its query repeated either');
	$cluster->wait_for('the server to stop', sub { !$cluster->is_up($primary) });
	$cluster->node($primary)->{_pid} = undef;
	$cluster->start($primary);
	$cluster->configure($_, 'restart_after_crash = on') for $cluster->ids;
	$cluster->settle;
};

subtest "the replacement of the primary's machine" => sub {
	my $primary = $cluster->primary;
	my $address = $cluster->new_server(4);
	$cluster->stop(4);
	my $caller = $cluster->client($primary);
	my $offset = -s $cluster->node($primary)->logfile;
	$caller->send("SELECT paxos_replace_node($primary, 4, '$address')");
	$cluster->wait_for('the handover', sub { restarts($primary, $offset) });
	my $successor = $cluster->primary(not => $primary);
	$cluster->wait_for('the former primary', sub { $cluster->query($successor, "SELECT state FROM paxoskv.stat_physical WHERE node_id = $primary") =~ /^(streaming|)$/ });
	is($cluster->query($successor, 'SELECT count(*) FROM paxoskv.nodes WHERE voter'), 3, 'keeps its vote through its restart');
	$cluster->start(4);
	$cluster->comes_to_show($successor, "SELECT count(*), bool_or(node_id = $primary) FROM paxoskv.nodes WHERE voter", '3|f', '... until the new node votes');
};

done_testing();
