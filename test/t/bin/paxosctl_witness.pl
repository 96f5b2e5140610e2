# Two data nodes and a witness, from setting it up to turning it into a data node, with paxosctl alone.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new(physical => 1);
my @small = ("paxoskv.commit_timeout = '60s'", 'shared_buffers = 16MB');
$cluster->plain_server(1, @small, "paxoskv.primary_timeout = '5s'", 'work_mem = 5MB');
$cluster->plain_server($_, @small) for 2, 3;

sub on { my ($id, $sql) = @_; return $cluster->node($id)->safe_psql('postgres', $sql); }
sub error_of { my ($id, $sql) = @_; return ($cluster->node($id)->psql('postgres', $sql))[2]; }
my $outnumber = qr/the voters with data must outnumber the witnesses/;

subtest 'setting up' => sub {
	$cluster->set_up(1, 'init', '--physical', '-y');
	on(1, 'CREATE TABLE fruit AS SELECT 1 AS n');
	my $before = $cluster->footprint(3);
	like($cluster->set_up(3, 'join', '--witness', '-y'), qr/^2 .*$outnumber.*Only 1 of 2 voters/s, 'a witness cannot be the second node');
	ok($cluster->footprint(3) eq $before, '... and is unchanged');
	$cluster->set_up(2, 'join', '-y');
	my $port = $cluster->node(3)->port;
	my $output = $cluster->set_up(3, 'join', '--witness', '-y');
	like($output, qr{^0 .*This server is node 3, a witness.*postgresql://USER.*The cluster is healthy}s, 'but it can be the third');
	unlike($output =~ s/.*connection string//sr . slurp_file($cluster->join_file), qr/\b$port\b/, '... and clients are not sent to it');
	is(on(1, 'SELECT count(*) FROM paxoskv.nodes WHERE voter'), 3, 'all three vote');
	is(on(3, "SELECT to_regclass('fruit'), current_setting('work_mem'), current_setting('paxoskv.primary_timeout')"),
		'|4MB|5s', "it has no data, and only paxoskv's settings");
	like($cluster->set_up(3, 'join', '--witness', '-y'), qr/^0 .*already joined.*healthy/s, 'the command can be repeated');
	like($cluster->set_up(2, 'join', '--witness', '-y'), qr/^2 .*node 2, which is not a witness/s, 'a data node stays one');
};

subtest 'looking at it' => sub {
	for my $id (1, 3)
	{
		like($cluster->ctl($id, 'status'), qr/^0 .*\bprimary\b.*\bstandby\b.*\bwitness\b/s, "status on node $id shows the roles");
		like($cluster->ctl($id, 'health'), qr/^0 .*healthy/s, '... and the cluster is healthy');
	}
	like($cluster->ctl(3, 'ready'), qr/^1 unready/, 'a witness is never ready for clients');
};

subtest 'what is refused' => sub {
	like(error_of(1, 'SET paxoskv.commit_timeout = 500; SELECT paxos_transfer_primary(3)'), qr/It is a witness/, 'a transfer to the witness');
	like(error_of(1, 'SELECT paxos_alter_node(3, preference => 1)'), qr/It is a witness/, 'a preference for it');
	like(error_of(1, $_), $outnumber, $_)
	  for 'SELECT paxos_remove_node(2)', "SELECT paxos_remove_node(2, force_reason => 'lost')", 'SELECT paxos_alter_node(2, voter => false)';
	like($cluster->ctl(2, 'leave', '-y'), $outnumber, 'a data node that wants to leave');
	like($cluster->ctl(3, 'leave', '--keep', '-y'), qr/^2 .*is a witness/s, 'keeping only the witness');
	like($cluster->ctl(1, 'settings', 'set', 'paxoskv.witness', 'on'), qr/cannot be shared/, 'sharing its setting');
	$cluster->plain_server(4, @small);
	like($cluster->set_up(4, 'join', '--witness', '-y'), qr/^2 .*$outnumber.*Only 2 of 4 voters/s, 'a second witness');
	$cluster->stop(4);
};

subtest 'settings and restarts' => sub {
	like($cluster->ctl(3, 'settings', 'set', 'lock_timeout', '1min'), qr/^0 [^\n]*version 2\.\n\z/, 'a change does not wait for the witness');
	like($cluster->ctl(3, 'settings'), qr/^0 .*lock_timeout/s, "... which shows the cluster's settings");
	$cluster->ctl(1, 'settings', 'set', 'max_files_per_process', 500);
	my $started = on(3, 'SELECT pg_postmaster_start_time()');
	on(3, q{ALTER SYSTEM SET shared_buffers = '4TB'});
	like($cluster->ctl(3, 'restart', '--all'), qr/^2 .*On node 3, the server would need/s, 'it makes a trial start like the others');
	on(3, 'ALTER SYSTEM RESET shared_buffers');
	like($cluster->ctl(3, 'restart', '--all'), qr/^0 .*moving the primary from node 1 to node 2/s, 'a rolling restart');
	isnt(on(3, 'SELECT pg_postmaster_start_time()'), $started, '... includes it');
	comes_to_be_healthy($cluster, 2, '... and leaves the cluster healthy');
	my $lower = on(1, 'SHOW max_locks_per_transaction') - 1;
	$cluster->ctl(1, 'settings', 'set', 'max_locks_per_transaction', $lower);
	like($cluster->ctl(1, 'restart'), qr/^0 .*restarting node 1 with the lower settings/s, 'the only standby can lower a setting');
	is(on(1, 'SHOW max_locks_per_transaction'), $lower, '... which takes effect');
	like($cluster->ctl(1, 'transfer-primary', 2), qr/^0 /, '... and the primary can move back');
	comes_to_be_healthy($cluster, 2, '... in a healthy cluster');
};

subtest 'without the standby' => sub {
	$cluster->stop(1);
	comes_to_report($cluster, 2, 'degraded successor No other node could take over', 'the witness is no successor');
	is(on(2, 'INSERT INTO fruit VALUES (2) RETURNING n'), 2, '... but commits go on');
	comes_to_report($cluster, 2, 'degraded 3 witness .*is full in about \d+ .*Start or replace', '... for as long as its disk lasts');
	$cluster->plain_server(1, @small);
	like($cluster->set_up(1, 'join', '--witness', '--force', '-y'), qr/^2 .*$outnumber/s, 'a witness cannot replace that node');
	like($cluster->set_up(1, 'join', '--force', '-y'), qr/^0 .*This server is node 1.*healthy/s, 'a data node can');
};

subtest 'replacing and removing it' => sub {
	$cluster->kill(3);
	$cluster->plain_server(3, @small);
	like($cluster->set_up(3, 'join', '--witness', '--force', '-y'), qr/^0 .*node 3, a witness.*healthy/s, 'a lost witness is replaced');
	# A node reports a quorum only after its first round of heartbeats.
	$cluster->wait_for('its quorum', sub { on(3, 'SELECT quorum FROM paxos_status()') eq 't' });
	like($cluster->ctl(3, 'leave', '-y'), qr/^0 .*plain server/s, 'it leaves');
	is(on(2, 'SELECT count(*) FROM paxoskv.nodes WHERE voter'), 2, '... and no longer votes');
	$cluster->node(4)->start;
	like($cluster->set_up(4, 'join', '--witness', '-y'), qr/^0 .*node 4, a witness.*healthy/s, 'another one joins');
};

subtest 'turning it into a data node' => sub {
	like($cluster->set_up(4, 'join', '-y'), qr/^0 .*from a witness into a data node.*healthy/s, 'one command does that');
	is(on(4, "SELECT sum(n), current_setting('work_mem'), current_setting('lock_timeout') FROM fruit"), '3|5MB|1min', 'it has the rows and settings');
	is(on(4, 'SHOW max_files_per_process'), 500, '... even those that need a restart');
	like($cluster->ctl(1, 'transfer-primary', 4), qr/^0 /, '... and can become the primary');
};

done_testing();
