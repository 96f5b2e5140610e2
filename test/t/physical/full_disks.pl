# A disk that fills with temporary files or unarchived WAL causes no failover, and a node on a full disk can be rebuilt (U40, U38).

use strict;
use warnings;

use PaxosKV::Disk;
use PaxosKV::Health;
use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => 'only root can mount small disks' if !$ENV{PAXOSKV_TEST_DISKS};

my $archive = PostgreSQL::Test::Utils::tempdir();
my %disks = map { $_ => PaxosKV::Disk->new(5 + $_)->path } 1 .. 3;
my $cluster = PaxosKV::Physical->new(
	nodes => 3,
	conf => "allow_in_place_tablespaces = on\nwal_level = replica\nmax_wal_size = '48MB'\narchive_mode = on\narchive_command = 'test ! -e $archive/outage && touch $archive/%f'\n",
	prepare => sub {
		for my $id (keys %disks)
		{
			system_or_bail('mv', $_[0]->node($id)->data_dir, $disks{$id});
			$_[0]->node($id)->{_basedir} = $disks{$id};
		}
	});

sub free_mb { my ($id) = @_; return (`df -m --output=avail $disks{$id}` =~ /(\d+)/)[0]; }
sub leave_free { my ($id, $mb, $file) = @_; return system_or_bail('fallocate', '-l', free_mb($id) - $mb . 'M', $file // "$disks{$id}/filler"); }
sub count_in_log { my ($id, $pattern) = @_; return scalar(() = slurp_file($cluster->node($id)->logfile) =~ /$pattern/g); }

sub missing_segments
{
	my %numbers = map { /\w{16}(\w{8})$/ ? (hex $1 => 1) : () } glob "$archive/*";
	my ($first, $last) = (sort { $a <=> $b } keys %numbers)[ 0, -1 ];
	return $last - $first + 1 - keys %numbers;
}

subtest 'temporary files' => sub {
	my $report = $cluster->wire(3);
	is(ask($report, 'SELECT count(*) FROM (SELECT repeat(g::text, 200) FROM generate_series(1, 3000000) AS g ORDER BY 1) AS s'),
		'53100', 'a query that fills the disk fails');
	# A series of such queries can keep the disk full for longer than the primary would otherwise tolerate.
	$cluster->query(1, "CREATE TABLESPACE scratch LOCATION ''");
	my $directory = (glob $cluster->node(1)->data_dir . '/pg_tblspc/*/PG_*')[0] . '/pgsql_tmp';
	mkdir $directory or die "mkdir: $!";
	for my $file ("$directory/pgsql_tmp1.0", $cluster->node(1)->data_dir . '/base/5/t9_99999')
	{
		leave_free(1, 8, $file);
		sleep 5;
		unlink $file;
	}
	is(count_in_log(1, qr/ending this node's term/), 0, '... and the primary stays');
	is(ask($report, 'INSERT INTO t VALUES (1)'), 'INSERT 0 1', '... as does the session');
};

subtest 'a table that fills the disk' => sub {
	leave_free($_, $_ == 1 ? 180 : 170) for $cluster->ids;
	my $rows = "SELECT repeat('x', 700) FROM generate_series(1, 40000) AS g WHERE g % 100 <> 0 OR pg_sleep(0.04) IS NOT NULL";
	my ($small, $loader) = map { $cluster->client(1) } 1, 2;
	$loader->ask("BEGIN; CREATE TABLE loaded AS SELECT generate_series(1, 50000)");
	$loader->ask('SELECT pg_advisory_xact_lock(1)');
	$small->ask('BEGIN; INSERT INTO t VALUES (1)');
	$small->send('SELECT pg_advisory_xact_lock(1)');
	$cluster->wait_for_sessions(1, "wait_event = 'advisory'", 1);
	is(ask($cluster->wire(3), "CREATE TABLE runaway WITH (fillfactor = 10) AS $rows"), '57014', 'is canceled');
	is($loader->ask('INSERT INTO loaded VALUES (0)')->{state}, '53100', '... and a large transaction that was idle just then cannot go on');
	$loader->ask('ROLLBACK');
	is($small->await($cluster->patience)->{state}, '00000', '... but a small one can');
	$small->ask('COMMIT');
	$cluster->is_everywhere("SELECT to_regclass('runaway')", '', '... and rolled back on all nodes');
	is(count_in_log($_, qr/could not extend file/), 0, "... before it has stopped replay on node $_, which has less room") for 2, 3;
	unlink map { "$_/filler" } values %disks;
};

subtest 'archive_timeout' => sub {
	my $segment = sub { $cluster->query(1, 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())') };
	append_to_file("$archive/outage", '');
	$cluster->query(1, "ALTER SYSTEM SET archive_timeout = '2s'; SELECT pg_reload_conf()");
	comes_to_report($cluster, 2, 'degraded 1 archiving', 'an outage shows on an idle cluster');
	sleep 1;
	my $last = $segment->();
	sleep 3;
	is($segment->(), $last, '... which then ends no more segments');
	unlink "$archive/outage";
	# This also wakes the archiver.
	$cluster->query(1, 'SELECT pg_reload_conf()');
	ok($cluster->wait_for('a new segment', sub { $segment->() ne $last }), '... until the archive works again');
	$cluster->query(1, 'ALTER SYSTEM RESET archive_timeout; SELECT pg_reload_conf()');
};

subtest 'an outage of the archive' => sub {
	my $writer = $cluster->wire(3);
	my $write = sub { ask($writer, 'INSERT INTO t VALUES (2)') eq 'INSERT 0 1' && $cluster->query(1, 'SELECT pg_switch_wal(), pg_sleep(0.5)') };
	append_to_file("$archive/outage", '');
	$write->() for 1, 2;
	comes_to_report($cluster, 2, 'degraded 1 archiving .*refuse writes in about \d+ (s|minutes)', 'is announced with the time that is left');
	my $segment = "concat(pg_logical_emit_message(false, 'padding', repeat('x', 2000000)), pg_switch_wal(), pg_sleep(0.5))";
	is($cluster->try(1, "INSERT INTO t SELECT length($segment) FROM generate_series(1, 40)")->{state},
		'57014', 'a statement that goes on writing is canceled');
	is(ask($writer, 'INSERT INTO t VALUES (2)'), '53100', 'writes are refused before the disk is full');
	is(ask($writer, 'SELECT lo_creat(-1)'), '53100', '... also those of large objects');
	is(ask($writer, "SELECT paxos_put('a', 'b')"), '53100', '... and of keys');
	is(ask($writer, "SELECT paxos_try_lock('a') IS NOT NULL"), 't', '... but not locks');
	my $n_refusals = count_in_log(1, qr/cannot write while/);
	$cluster->query(1, 'ALTER SYSTEM SET autovacuum = on; ALTER SYSTEM SET autovacuum_naptime = 1; SELECT pg_reload_conf()');
	ok($cluster->wait_for('a refusal', sub { count_in_log(1, qr/cannot write while/) > $n_refusals }), '... and of autovacuum');
	$cluster->query(1, 'ALTER SYSTEM RESET autovacuum; ALTER SYSTEM RESET autovacuum_naptime; SELECT pg_reload_conf()');
	is(ask($writer, 'SELECT max(n) FROM t'), 2, '... but reads go on');
	comes_to_report($cluster, 2, 'unavailable 1 archiving .*refuses writes', '... and health says so');
	is(count_in_log(1, qr/ending this node's term/), 0, '... without a failover');

	$cluster->kill(1);
	$cluster->wait_for('a successor', sub { $cluster->try(2, 'SELECT primary_id > 1 FROM paxos_status()')->{out} eq 't' });
	unlink "$archive/outage";
	$cluster->wait_for('a write', sub { grep { $cluster->try($_, 'INSERT INTO t VALUES (3); SELECT pg_switch_wal()')->{ok} } 2, 3 });
	my $primary = $cluster->primary;
	$cluster->wait_for('the archiver', sub { $cluster->query($primary, "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'") == 0 });
	is(missing_segments(), 0, 'the archive gets every segment, even if the primary is lost meanwhile');
	$cluster->start(1);
	comes_to_be_healthy($cluster, 2, '... and the cluster recovers by itself');
};

subtest 'a standby that summarizes WAL' => sub {
	plan skip_all => 'PostgreSQL 17 has introduced that' if $cluster->node(1)->pg_version < 17;
	my $primary = $cluster->settle;
	my ($full) = $cluster->standbys;
	$cluster->query($full, 'ALTER SYSTEM SET summarize_wal = on; SELECT pg_reload_conf()');
	$cluster->change('INSERT INTO t VALUES (3); SELECT pg_switch_wal(); CREATE TABLE narrow ()');
	$cluster->expect($full, 'crash', like => qr/exit code 1|No space left/);
	leave_free($full, 2);
	$cluster->query($primary, "CREATE TABLE wide WITH (fillfactor = 10) AS SELECT repeat('x', 700) FROM generate_series(1, 1000)");
	comes_to_report($cluster, $primary, "degraded $full standby .*cannot recover, because its disk is full", 'suspends its recovery');
	$cluster->query($primary, 'SELECT pg_sleep(1)');
	is(count_in_log($full, qr/no WAL found on timeline/), 0, '... and its WAL keeper goes on');
	unlink "$disks{$full}/filler";
	$cluster->change('DROP TABLE wide, narrow');
	$cluster->query($full, 'ALTER SYSTEM RESET summarize_wal; SELECT pg_reload_conf()');
};

subtest 'a standby whose disk has no space at all' => sub {
	my $primary = $cluster->settle;
	my ($full) = $cluster->standbys;
	$cluster->query($full, "SELECT pg_create_physical_replication_slot('abandoned', true)");
	$cluster->change('INSERT INTO t VALUES (3); SELECT pg_switch_wal(); CHECKPOINT') for 1 .. 7;
	$cluster->rejoins($full);
	$cluster->expect($full, 'crash', like => qr/exit code 1|No space left/);
	leave_free($full, 2);
	$cluster->query($primary, "CREATE TABLE wide WITH (fillfactor = 10) AS SELECT repeat('x', 700) FROM generate_series(1, 1000); CHECKPOINT");
	comes_to_report($cluster, $primary, "degraded $full standby .*cannot recover, because its disk is full", 'keeps running, and says so');
	$cluster->wait_for_log($full, qr/has replaced the data directory/);
	is($cluster->rejoins($full), 'discard clone', '... and rebuilds itself, since the WAL of its own slot takes the space');
	$cluster->is_everywhere('SELECT count(*) FROM wide', 1000, '... so it rejoins');
	unlink "$disks{$full}/filler";
	$cluster->change('DROP TABLE wide');
};

subtest 'a clone that does not fit beside the old data' => sub {
	my $primary = $cluster->change("CREATE TABLE big WITH (fillfactor = 10) AS SELECT repeat('x', 700) FROM generate_series(1, 12000); CHECKPOINT");
	my ($cramped, $other) = $cluster->standbys;
	# A clone does not copy this.
	$cluster->change("CREATE UNLOGGED TABLE scratch WITH (fillfactor = 10) AS SELECT repeat('x', 700) FROM generate_series(1, 10000)");
	$cluster->query($cramped, 'CHECKPOINT');
	$cluster->rejoins($cramped);
	$cluster->query($other, 'SELECT pg_wal_replay_pause()');
	$cluster->query($primary, 'INSERT INTO t VALUES (4)');
	$cluster->comes_to_show($cramped, 'SELECT max(n) FROM t', 4, 'one standby has more than the other has replayed');
	leave_free($cramped, 70);
	$cluster->permit_replacing($cramped);
	comes_to_report($cluster, $primary, "degraded $cramped standby .*needs at least another \\d+ MB", 'health names the lack of space');
	is($cluster->rejoins($cramped), '', '... and the node keeps its data');
	my $node = $cluster->node($cramped);
	$node->append_conf('postgresql.conf', 'paxoskv.clone_max_rate = 32kB');
	$cluster->query($other, 'SELECT pg_wal_replay_resume()');
	$cluster->wait_for_log($cramped, qr/has discarded the data/);
	$cluster->wait_for('the empty database', sub { $cluster->try($cramped, 'SELECT 1', database => 'postgres')->{ok} });
	my (undef, $errors) = run_command([ 'pg_dumpall', '-d', $node->connstr('postgres') . ' options=-cpaxoskv.commit_timeout=200' ]);
	like($errors, qr/cannot tell whether its data is the cluster's/, 'its empty database gives no dump');
	my $hosts = 'host=127.0.0.1,127.0.0.1 port=' . join ',', map { $cluster->node($_)->port } $cramped, $primary;
	$cluster->query($primary, 'ALTER ROLE CURRENT_USER PASSWORD $$pear$$');
	is((run_command([ qw(psql -XAtw -c), 'SHOW paxoskv.node_id', '-d', "$hosts dbname=postgres password=pear" ]))[0], $primary, "... and sends a superuser's client on to the next host");
	$node->append_conf('postgresql.conf', 'paxoskv.clone_max_rate = 0');
	$cluster->stop($cramped);
	$cluster->start($cramped);
	$cluster->wait_for_log($cramped, qr/has replaced the data directory/);
	is($cluster->rejoins($cramped), 'discard clone', 'it makes room once the others have its WAL');
	is(count_in_log($cramped, qr/pg_basebackup.*No space/), 0, '... and no copy has filled its disk');
	$cluster->is_everywhere('SELECT count(*) FROM big', 12000, '... and it rejoins');
};

done_testing();
