# Two nodes with data and a witness keep every commit on two disks, and survive the loss of any one of them (U48 to U50).

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

# The witness's own database need not resemble the cluster's.
my $cluster = PaxosKV::Physical->new(witness => 3, node_init => { 3 => ['--wal-segsize=1'] }, conf => "paxoskv.primary_timeout = '3s'\n");
my $stored = $cluster->node(3)->data_dir . '/pg_wal/pgsql_tmp_stored';
my $total = 0;

sub insert { my ($id) = @_; $total += 100; return $cluster->query($id, 'INSERT INTO t SELECT generate_series(1, 100)'); }
sub fill_segments { my ($id, $count) = @_; insert($id), $cluster->query($id, 'SELECT pg_switch_wal()') for 1 .. $count; return insert($id); }
sub segments { my @names = grep { /\w{24}$/ } glob "$stored/*"; return @names; }

subtest 'applications' => sub {
	local $ENV{PGPASSWORD} = 'apple';
	my $ports = join ',', map { $cluster->node($_)->port } 3, 2;
	my @psql = ($cluster->node(1)->installed_command('psql'), '-XAtc', 'SHOW paxoskv.node_id');
	like((run_command([ @psql, 'host=127.0.0.1 user=app dbname=postgres port=' . $cluster->node(3)->port ]))[1], qr/It is a witness/, 'are turned away');
	is((run_command([ @psql, "host=127.0.0.1,127.0.0.1 user=app dbname=postgres port=$ports" ]))[0], 1, '... and go on to their next host');
	ok(!run_log([ $cluster->node(3)->installed_command('pg_dump'), '-d', $cluster->node(3)->connstr('postgres') . " options='-c paxoskv.commit_timeout=100'" ]),
		'a dump of the empty database fails');
};

is($cluster->try(1, 'CREATE DATABASE copied STRATEGY file_copy')->{err}, '', 'the witness does not count as a node that is cloning');

subtest 'the primary fails while only the witness has its last commits' => sub {
	$cluster->kill(2);
	fill_segments(1, 3);
	cmp_ok(scalar segments(), '>=', 4, 'the witness keeps what the standby lacks');
	$cluster->kill($_) for 1, 3;
	$cluster->start(2, 3);
	is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), $total, 'the standby takes over with all commits');
	ok($cluster->wait_for_log(2, qr/has fetched WAL from node 3/), '... which it has fetched');
	insert(2);
	$cluster->start(1);
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, 'the former primary rejoins');
	$cluster->query(2, 'CHECKPOINT');
	fill_segments(2, 1);
	ok($cluster->wait_for('the witness to trim', sub { insert(2); segments() == 1 }), '... and the witness then removes what both have');

	my $number = substr((segments())[0], -16);
	$cluster->kill(2);
	insert($cluster->primary);
	is(scalar(grep { substr($_, -16) lt $number } segments()), 0, '... and does not request that again after a failover');
	$cluster->start(2);
	$cluster->transfer(2);
	$cluster->settle;
};

subtest 'the standby misses a whole term' => sub {
	$cluster->kill(1);
	fill_segments(2, 1);
	$cluster->stop(2, 'immediate');
	$cluster->start(2);
	fill_segments($cluster->primary, 1);
	$cluster->kill(2);
	$cluster->start(1);
	is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), $total, 'it fetches both timelines');
	$cluster->start(2);
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, '... and the other node rejoins');
};

subtest 'the witness misses a switchover' => sub {
	my $primary = $cluster->settle;
	my ($standby) = $cluster->standbys;
	$cluster->kill(3);
	fill_segments($primary, 2);
	$cluster->transfer($standby);
	fill_segments($standby, 1);
	$cluster->settle;
	$cluster->start(3);
	$cluster->settle;
	$cluster->stop($primary);
	insert($standby);
	$cluster->kill($standby);
	$cluster->start($primary);
	is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), $total, 'it goes on with the new timeline, and serves that');
	$cluster->start($standby);
};

subtest 'the witness loses WAL' => sub {
	my $primary = $cluster->settle;
	my ($standby) = $cluster->standbys;
	$cluster->kill($standby);
	insert($primary);
	$cluster->kill($_) for $primary, 3;
	unlink segments();
	$cluster->start($standby, 3);
	ok($cluster->wait_for_log(3, qr/has lost WAL/), 'it says so');
	$cluster->query($standby, 'SELECT pg_sleep(2)');
	is($cluster->query($standby, 'SELECT pg_is_in_recovery()'), 't', '... and elects no primary that lacks commits');
	$cluster->start($primary);
	$primary = $cluster->settle;
	insert($primary);
	$cluster->settle;
	$cluster->kill($primary);
	is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), $total, '... but votes again once it has caught up');
	$cluster->start($primary);
};

subtest 'the setting reaches a node with data' => sub {
	$cluster->settle;
	my ($id) = $cluster->standbys;
	$cluster->stop($id);
	$cluster->node($id)->append_conf('postgresql.conf', 'paxoskv.witness = on');
	$cluster->start($id);
	ok($cluster->wait_for_log($id, qr/ignoring paxoskv.witness/), 'it warns');
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, '... and remains a standby');
};

subtest 'the witness becomes a standby while commits depend on it' => sub {
	my $primary = $cluster->settle;
	my ($standby) = $cluster->standbys;
	$cluster->kill($standby);
	insert($primary);
	$cluster->stop(3);
	$cluster->node(3)->append_conf('postgresql.conf', "paxoskv.witness = off\npaxoskv.suspend_at = 'clone_staged'");
	$cluster->permit_replacing(3);
	$cluster->start(3);
	$cluster->wait_for_staged_clone(3);
	fill_segments($primary, 1);
	pass('commits go on during its clone');
	$cluster->kill($primary);
	$cluster->node(3)->append_conf('postgresql.conf', "paxoskv.suspend_at = ''");
	$cluster->node(3)->reload;
	$cluster->wait_for_log(3, qr/has replaced the data directory/);
	$cluster->{witness} = undef;
	$cluster->start($standby);
	is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), $total, '... and survive, although the clone lacks them');
	$cluster->start($primary);
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, 'all three nodes then have the data');
	is($cluster->rejoins(3), 'clone', '... after one clone');
	ok($cluster->wait_for('the stored WAL to go', sub { insert($cluster->primary); !-e $stored }), '... and the stored WAL is removed');
};

done_testing();
