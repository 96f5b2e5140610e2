# paxos_health(), paxosctl and the exporters' queries in physical mode, on the primary and on standbys.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Health;
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

# PostgreSQL's statistics do not count exit status 127, which the shell returns for a missing program.
my $cluster = PaxosKV::Physical->new(
	nodes => 1,
	grows => 1,
	conf => "wal_level = replica\narchive_mode = on\narchive_command = 'exit \$(cat archive_status || echo 0)'\n");

sub file { my ($id, $name) = @_; return $cluster->node($id)->data_dir . "/$name"; }
sub ctl { my ($id, @words) = @_; return join '|', PaxosKV::Ctl->new($cluster, $id)->run(@words); }
sub switch_wal { my ($id) = @_; return $cluster->query($id, 'INSERT INTO t VALUES (1); SELECT pg_switch_wal()'); }
sub configure { my ($id, $change) = @_; return $cluster->query($id, "ALTER SYSTEM $change; SELECT pg_reload_conf()"); }

sub shows
{
	my ($id, $member, $columns, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return $cluster->comes_to_show($id, "SELECT $columns FROM paxoskv.stat_physical WHERE node_id = $member", $expected, "... and $columns are $expected");
}

# Ends a standby's stream, and refuses its logins until the result is called.  All nodes get that rule, or the primary would hand over.
sub lock_out
{
	my ($primary, $standby) = @_;
	$cluster->set_hba($_, 'local all all trust') for $cluster->ids;
	my $terminate = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_replication WHERE application_name = 'paxoskv node $standby'";
	$cluster->wait_for('the refusal', sub { $cluster->query($primary, $terminate); $cluster->status($standby, 'replay_error') =~ /pg_hba/ });
	return sub { $cluster->set_hba($_, PaxosKV::Config::hba_lines()) for $cluster->ids; };
}

# ---------------------------------------------------------------- a cluster grows

my $too_small = '\Adegraded quorum With fewer than three voters.*"paxosctl join".*\z';
comes_to_report($cluster, 1, $too_small, 'a single node has one problem');
$cluster->comes_to_show(1, 'SELECT workers FROM paxoskv.stat_node', 2, 'a primary has a consensus worker and an apply worker');

my $adder = $cluster->client(1);
{
	local $cluster->{keeps_data} = 1;
	$adder->send("SELECT paxos_add_node(2, '${\$cluster->new_server(2)}')");
}
comes_to_report($cluster, 1, "degraded 2 standby .* not the cluster's.*paxoskv_replace.signal", 'a server with data of its own');

my $checkpointer = $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
$cluster->freeze_asleep(1, $checkpointer);
$cluster->permit_replacing(2);
comes_to_report($cluster, 1, 'degraded 2 standby Node 2 is cloning', 'a clone');
shows(1, 2, 'state, is_successor, cloned_bytes', 'cloning|f|0');
kill 'CONT', $checkpointer;
comes_to_report($cluster, 1, $too_small, 'two nodes have one problem');
comes_to_report($cluster, 2, $too_small, '... also on the standby');

my $admit = lock_out(1, 2);
comes_to_report($cluster, $_, 'unavailable quorum Only 1 of 2', "node $_ knows that no commit gets a quorum of WAL") for 1, 2;
$admit->();
$cluster->settle;

$cluster->query(1, "SELECT paxos_add_node(3, '${\$cluster->new_server(3)}')");
comes_to_be_healthy($cluster, $_, "node $_ finds three nodes healthy") for $cluster->ids;
# The new node's vote begins an epoch, in which it has no quorum until it has heard from the leader.
$cluster->wait_for('node 3 to have a quorum as a voter',
	sub { $cluster->query(3, 'SELECT quorum FROM paxoskv.nodes, paxos_status() AS s WHERE self AND voter') eq 't' });

# ---------------------------------------------------------------- a healthy cluster

like(ctl(3, 'health'), qr/^0\|.*healthy/s, 'so does paxosctl');
like(ctl(3, 'nodes', '--csv'), qr/^1,.*,t,primary,f,0,\n2,.*,t,streaming,t,0,\n3,.*,t,streaming,t,0,$/m, 'it lists the primary and its successors');
like(ctl(3, 'status', '--csv'), qr/^3,follower,1,t,\d+,\d+,\d+,,1,0,$/m, '... and no lag in the status');
is($cluster->query(2, 'TABLE paxoskv.stat_health; SELECT * FROM paxoskv.read_successors()'), "healthy\n1|0|\n2|0|\n3|0|", 'no node has an obstacle');

my @queries = slurp_file("$ENV{TESTDIR}/monitoring/postgres_exporter.yaml") =~ /^  query: \|\n(.*?)^  metrics:/msg;
cmp_ok(scalar @queries, '>', 10, 'the exporter has queries');
for my $id (1, 2)
{
	is(join('', map { $cluster->try($id, "SET ROLE pg_monitor; $_")->{err} } @queries), '', "... which work on node $id");
}

# ---------------------------------------------------------------- standbys

$cluster->query(3, 'SELECT pg_wal_replay_pause()');
$cluster->query(1, 'INSERT INTO t VALUES (1)');
comes_to_report($cluster, 2, 'degraded 3 standby Replay on node 3 is \d+ s behind', 'lagging replay');
shows(2, 3, 'state, lag_bytes > 0', 'streaming|t');
is($cluster->query(2, 'SELECT replay_lag_ms >= 5000 FROM paxoskv.read_successors() WHERE node_id = 3'), 't', '... with its lag');
$cluster->query(3, 'SELECT pg_wal_replay_resume()');
comes_to_be_healthy($cluster, 2);

$admit = lock_out(1, 3);
comes_to_report($cluster, 2, 'degraded 3 standby Node 3 does not stream.*pg_hba', 'a standby that the primary refuses');
comes_to_report($cluster, 2, 'degraded quorum .* 2 of 3', '... does not count as a voter');
$cluster->comes_to_show(1, 'SELECT * FROM paxoskv.read_successors() WHERE node_id = 3', '3||It does not stream from a primary.', '... nor as a successor');
comes_to_report($cluster, 1, 'degraded successor', 'no node could take over');
$admit->();
comes_to_be_healthy($cluster, 2);
configure($_, 'SET default_transaction_read_only = on') for 2, 3;
comes_to_report($cluster, 1, 'degraded successor', 'read-only standbys are no successors');
configure($_, 'RESET default_transaction_read_only') for 2, 3;
comes_to_be_healthy($cluster, 2);

configure(3, "SET $_") for 'archive_command = true', 'max_prepared_transactions = 7', "listen_addresses = ''";
comes_to_report($cluster, 2, 'degraded 3 configuration .* node 1 in archive_command, max_prepared_transactions\.', 'settings that only this mode compares');
configure(3, "RESET $_") for 'archive_command', 'max_prepared_transactions';
$cluster->stop(3);
$cluster->start(3);
comes_to_report($cluster, 2, '\Adegraded 3 configuration .*listen_addresses.*(\ndegraded 3 login .*Connection refused.*){2}\z', 'a standby that would be unreachable as the primary');
configure(3, 'RESET listen_addresses');
$cluster->stop(3);
$cluster->start(3);
comes_to_be_healthy($cluster, 2);

configure(3, "SET paxoskv.relay_roles = 'app, other'");
comes_to_report($cluster, 2, 'degraded 3 relay_roles .* differs between node 3 and the primary', 'different relay roles');
configure($_, "SET paxoskv.relay_roles = 'other,app'") for 1, 2;
comes_to_be_healthy($cluster, 2, '... whose order does not matter');
configure($_, 'RESET paxoskv.relay_roles') for $cluster->ids;

$cluster->suspend_worker(1, 'lease keeper');
comes_to_report($cluster, 2, 'degraded 1 workers .* stuck', 'a stuck worker');
$cluster->resume(1);
comes_to_be_healthy($cluster, 2);

my $replica = 'SELECT state, zone FROM paxoskv.nodes WHERE node_id = 3';
$cluster->change("SELECT paxos_alter_node(3, voter => false, zone => 'east')");
$cluster->comes_to_show($_, $replica, 'replica|east', "node $_ shows a replica and its zone") for $cluster->ids;
comes_to_report($cluster, 2, $too_small, '... which a standby does not expect to vote');
$cluster->query(1, "SELECT paxos_alter_node(3, voter => true, zone => '')");

$cluster->query($_, "SELECT pg_create_physical_replication_slot('left_behind', true)") for 1, 3;
configure($_, "SET max_wal_size = '32MB'") for 1, 3;
switch_wal(1) for 1 .. 3;
my $idle_slot = 'slots .* "left_behind".*';
comes_to_report($cluster, 2, "\\Adegraded 1 $idle_slot\ndegraded 3 $idle_slot\\z", 'inactive slots that retain WAL on the primary and on a standby');
my ($remedy) = health_of($cluster, 2) =~ /(SELECT pg_drop\S+\))/;
$cluster->query($_, $remedy) for 1, 3;
comes_to_be_healthy($cluster, 2, '... until the hint is followed');
configure($_, 'RESET max_wal_size') for 1, 3;

is($cluster->query(2, 'SELECT workers FROM paxoskv.stat_node'), 1, 'a standby has no apply worker');

# ---------------------------------------------------------------- archiving

sub set_archive_status { my ($id, $status) = @_; return PaxosKV::Cluster::write_lines(file($id, 'archive_status'), $status); }

set_archive_status(1, 1);
switch_wal(1);
comes_to_report($cluster, 2, '\Adegraded 1 archiving .*\z', 'archiving that fails');
shows(3, 1, 'archiving_fails', 't');
set_archive_status(1, 0);
switch_wal(1);
comes_to_be_healthy($cluster, 2, '... until it succeeds');

set_archive_status(1, 1);
switch_wal(1);
comes_to_report($cluster, 2, 'degraded 1 archiving', 'it fails again');
set_archive_status(1, 127);
$cluster->wait_for_log(1, qr/archive command failed with exit code 127/);
$cluster->query(1, "SELECT pg_stat_reset_shared('archiver'), pg_sleep(3)");
is($cluster->query(1, 'SELECT archiving_fails FROM paxoskv.stat_physical WHERE node_id = 1'), 't', '... whatever becomes of the statistics');

# ---------------------------------------------------------------- a failover

$cluster->settle;
$cluster->hold_wal(1);
my $writer = $cluster->client(1);
$writer->send('INSERT INTO t VALUES (2)');
$cluster->wait_for_commits(1, 1);
$cluster->kill(1);
my $during = '';
$cluster->wait_for(
	'the failover',
	sub {
		my $rows = $cluster->try(2, 'SELECT * FROM paxos_health()')->{out};
		$during .= "$rows\n" if $rows =~ /is not serving. It does not answer|has no primary/;
		return $rows =~ /^degraded/;
	});
like($during, qr/^unavailable/, 'a failover is an outage');
unlike($during, qr/can store writes|take over|does not stream/, '... for which the standbys are not blamed');
my $primary = $cluster->primary;
my $witness = 5 - $primary;
comes_to_report($cluster, $witness, 'degraded 1 node Node 1 does not answer.*paxosctl join --force', 'a former primary that is down');
shows($witness, 1, 'state, archiving_fails', 'down|f');
$cluster->start(1);
comes_to_be_healthy($cluster, $witness, 'its failure to archive is no problem of the new term');

set_archive_status($primary, 127);
switch_wal($primary);
$cluster->wait_for_log($primary, qr/archive command failed with exit code 127/);
utime 0, 0, glob file($primary, 'pg_wal/archive_status/*.ready');
comes_to_report($cluster, $witness, "degraded $primary archiving", 'WAL that has long been waiting for a missing program');
set_archive_status($primary, 0);

# ---------------------------------------------------------------- nodes are lost

$cluster->settle;
$cluster->query($_, 'CHECKPOINT') for $primary, 1;
$cluster->kill(1);
comes_to_report($cluster, $witness, 'degraded 1 node', 'a standby is down');
unlike(health_of($cluster, $witness), qr/retained_wal/, '... and has all the WAL that it needs');
switch_wal($primary) for 1, 2;
# The limit is three quarters of the setting.  The primary's position reaches the view only with its next report.
$cluster->wait_for(
	'the limit to be near',
	sub {
		configure($primary, 'SET max_slot_wal_keep_size = '
			  . $cluster->query($witness, 'SELECT ceil(retained_bytes / 2 ^ 20 * 1.6) FROM paxoskv.stat_physical WHERE node_id = 1'));
		return health_of($cluster, $witness) =~ /Start it soon/;
	});
comes_to_report($cluster, $witness, 'degraded 1 retained_wal Node 1 needs \d+ MB of WAL', '... until that nears its limit');

# A standby that had flushed the pages of the lost commits could not even become consistent.
$cluster->change('CHECKPOINT');
$cluster->query($witness, 'CHECKPOINT');
my ($segment, $offset) = split /\|/, $cluster->query($primary, 'INSERT INTO t VALUES (1); SELECT * FROM pg_walfile_name_offset(pg_current_wal_insert_lsn())');
$cluster->query($primary, 'INSERT INTO t SELECT generate_series(1, 100)');
$cluster->kill($primary);
comes_to_report($cluster, $witness, "unavailable $witness service .* quorum.*A majority is lost", 'a standby without a majority');
unlike(health_of($cluster, $witness), qr/join --force/, '... does not advise replacing a node');

$cluster->kill($witness);
open my $wal, '+<', file($witness, "pg_wal/$segment") or die "could not open $segment: $!";
seek $wal, $offset, 0;
print $wal "\0" x 64;
close $wal or die "could not write $segment: $!";
$cluster->start(1, $witness);
comes_to_report($cluster, 1, 'unavailable primary The cluster has no primary', 'a majority without a primary');
comes_to_report($cluster, 1, "unavailable $witness standby .* has lost WAL", '... because a node has lost WAL');
like(ctl(1, 'health'), qr/^1\|.*no primary/s, 'paxosctl says so too');

done_testing();
