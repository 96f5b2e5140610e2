# A node clones from a pgBackRest backup if that leads to the primary's WAL, and otherwise from the primary, at a limited rate (U45).

use strict;
use warnings;

use File::Path qw(make_path remove_tree);
use PaxosKV::Physical;
use PaxosKV::Repository;
use PostgreSQL::Test::Utils;
use Test::More;

my $repository = PaxosKV::Repository->new;
my $disks = PostgreSQL::Test::Utils::tempdir();
my $archiving = "wal_level = replica\narchive_mode = on\narchive_command = '" . $repository->archive_command . "'\n";
# A clone must ignore these.
append_to_file($repository->config, "db-exclude=shop\ntablespace-map=early=$disks/elsewhere\n");
$ENV{PGBACKREST_CONFIG} = $repository->config;

# Small segments keep the test cheap, and the other nodes begin with another size.
my $cluster = PaxosKV::Physical->new(
	nodes => 3,
	start => 0,
	database => 'shop',
	node_init => { 1 => [ '--no-locale', '--wal-segsize=1' ] },
	conf => "${archiving}paxoskv.clone_stanza = 'main'\npaxoskv.primary_timeout = '4s'\nlog_replication_commands = on\n");

sub data { return $cluster->node($_[0])->data_dir; }
sub back_up { my ($node, @options) = @_; return $repository->run($node, 'backup', '--start-fast', '--process-max=2', @options); }
sub switch_wal { my ($node, $count) = @_; return $node->safe_psql('postgres', "SELECT pg_create_restore_point('next'), pg_switch_wal() FROM generate_series(1, $count)"); }

# Waits until the node streams again, and returns the source of each clone since the last call, with the reason if that was the primary.
sub sources
{
	my ($id, $count) = @_;
	my $installs = join '.*', ('has replaced the data directory') x ($count // 1);
	$cluster->wait_for_log($id, qr/$installs/s);
	$cluster->settle;
	my @logs = split /has replaced the data directory/, slurp_file($cluster->node($id)->logfile, $cluster->{read}{$id} // 0);
	$cluster->rejoins($id);
	pop @logs;
	return join '; ', map { /copying the primary instead\n.*DETAIL:  (.*)/ ? "primary: $1" : /is restoring the latest backup/ ? 'backup' : 'primary' } @logs;
}

sub rebuild
{
	my ($id) = $cluster->standbys;
	$cluster->rejoins($id);
	$cluster->permit_replacing($id);
	return sources($id);
}

subtest 'new nodes' => sub {
	my $first = $cluster->node(1);
	$first->append_conf('postgresql.auto.conf', "shared_preload_libraries = ''");
	$first->start;
	$repository->run($first, 'stanza-create');
	back_up($first);
	$first->stop;
	$first->adjust_conf('postgresql.auto.conf', 'shared_preload_libraries', undef);
	$cluster->node(3)->append_conf('postgresql.auto.conf', "paxoskv.clone_stanza = ''\npaxoskv.clone_max_rate = '1kB'");
	$cluster->start(1, 2, 3);
	$cluster->wait_for_log(2, qr/has replaced the data directory/);
	$cluster->comes_to_show(1, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'BaseBackupThrottle'", 1, 'a copy of the primary can be throttled');
	$cluster->stop(3);
	$cluster->node(3)->adjust_conf('postgresql.auto.conf', 'paxoskv.clone_stanza', undef);
	like(sources(2), qr/^primary: .*outside physical mode/, 'a backup from before physical mode is not used');
	$cluster->populate;
	back_up($first);
	$cluster->start(3);
	is(sources(3), 'backup', 'a later one is');
};

subtest 'a backup from before two changes of the primary' => sub {
	make_path("$disks/early");
	$cluster->change("CREATE TABLESPACE early LOCATION '$disks/early'; CREATE TABLE fruit TABLESPACE early AS SELECT 1 AS n");
	back_up($cluster->node(1));
	my $segment = $cluster->query(1, 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
	$cluster->change('INSERT INTO fruit VALUES (2)');
	$cluster->diverge('INSERT INTO fruit VALUES (100)');
	$cluster->start(1);
	$cluster->change('INSERT INTO fruit VALUES (3)');
	$cluster->transfer(1);
	$cluster->wait_for(
		'the primary to remove the WAL',
		sub {
			switch_wal($cluster->node(1), 1);
			$cluster->settle;
			$cluster->query(1, 'CHECKPOINT');
			return !glob data(1) . '/pg_wal/*' . substr $segment, 8;
		});
	$cluster->change('INSERT INTO fruit VALUES (4)');

	my $own_files = sub { join "\n", readlink((glob data(2) . '/pg_tblspc/*')[0]), map { slurp_file($_) } glob data(2) . '/*.conf' };
	my ($before, $offset) = ($own_files->(), -s $cluster->node(1)->logfile);
	is(rebuild(), 'backup', 'is restored');
	ok(!$cluster->node(1)->log_contains(qr/BASE_BACKUP/, $offset), '... without a copy of the primary');
	$cluster->is_everywhere('SELECT sum(n) FROM fruit', 10, '... and has all commits, but not the lost one');
	ok($own_files->() eq $before && !-e "$disks/elsewhere", "... and the node's own files and directories");
	$cluster->transfer(2);
	$cluster->change('INSERT INTO fruit VALUES (5)');
	ok($repository->archive_all($cluster->node(2)), 'the node can take over, and archives');
};

subtest 'a large node' => sub {
	my $primary = $cluster->change('CREATE TABLE still TABLESPACE early AS SELECT 1 AS n; CREATE TABLE changed AS SELECT 1 AS n; VACUUM FREEZE still');
	my ($id) = $cluster->standbys;
	my $inode = sub { (stat data($id) . '/' . $cluster->query($primary, "SELECT pg_relation_filepath('$_[0]')"))[1] };
	my $enlarge = sub { system_or_bail('truncate', '--size=1G', data($id) . '/base/5/999999') };
	back_up($cluster->node($primary));
	$cluster->change('UPDATE changed SET n = 2');
	my @before = map { $inode->($_) } 'still', 'pg_description';
	append_to_file(data($id) . '/base/5/notes', 'mine');
	$enlarge->();
	is(rebuild(), 'backup', 'is restored');
	is_deeply([ map { $inode->($_) } 'still', 'pg_description' ], \@before, '... in place');
	$cluster->is_everywhere('SELECT n FROM still UNION ALL SELECT n FROM changed', "1\n2", '... and has all rows');
	is_deeply([ map { -e data($id) . "/base/$_" ? $_ : () } qw(5/notes 5/999999 pgsql_tmp_old) ], ['5/notes'], "... and of the other files only the administrator's");
	unlink data($id) . '/base/5/notes';

	my ($other) = grep { $_ != $id } $cluster->standbys;
	$cluster->stop($other);
	$enlarge->();
	$cluster->permit_replacing($id);
	$cluster->wait_for_log($id, qr/has replaced the data directory/);
	is($cluster->rejoins($id), 'clone', 'it keeps its data until the end if the others cannot do without it');
	$cluster->start($other);
	$cluster->change('DROP TABLE still');
};

subtest 'a backup that has a tablespace which was dropped since' => sub {
	$cluster->change('ALTER TABLE fruit SET TABLESPACE pg_default; DROP TABLESPACE early');
	like(rebuild(), qr/^primary: pgBackRest has failed/, 'is not used');
	is(join(' ', glob "$disks/early/*"), '', '... and nothing is written to that directory');
	back_up($cluster->node($cluster->primary));
	$cluster->change("CREATE TABLESPACE brief LOCATION '$disks/early'; DROP TABLESPACE brief");
	like(rebuild(), qr/^primary: A tablespace has been created/, 'nor is one from before a tablespace that came and went');
};

# The node's own recovery fails for the same reason, so the first clone is the remedy of U39.
subtest 'a backup that cannot be recovered' => sub {
	back_up($cluster->node($cluster->primary), '--exclude=pg_twophase');
	my ($id) = $cluster->standbys;
	$cluster->rejoins($id);
	$cluster->kill($id);
	remove_tree(data($id) . '/pg_twophase');
	$cluster->node($id)->launch;
	$cluster->wait_for_log($id, qr/has replaced the data directory/);
	like(sources($id, 2), qr/^backup; primary: This node has not streamed[^;]*$/, 'is followed by a copy of the primary');
};

subtest "a backup that lacks a table's file" => sub {
	my $primary = $cluster->change('CREATE TABLE omitted AS SELECT 1 AS n');
	back_up($cluster->node($primary), '--type=full', '--exclude=' . $cluster->query($primary, "SELECT pg_relation_filepath('omitted')"));
	my ($id) = $cluster->standbys;
	$cluster->rejoins($id);
	$cluster->expect($id, 'difference', like => qr/lacks data/);
	$cluster->permit_replacing($id);
	like(sources($id, 2), qr/^backup; primary: The last backup .* lacked[^;]*$/, 'is followed by a copy of the primary');
	$cluster->expect_no_more;
};

subtest 'a backup from before a change of data checksums' => sub {
	my $first = $cluster->primary;
	my $change = $cluster->query($first, 'SHOW data_checksums') eq 'on' ? '--disable' : '--enable';
	back_up($cluster->node($first), '--type=full');
	for my $id ($cluster->standbys, $first)
	{
		$cluster->stop($id);
		system_or_bail('pg_checksums', '--no-sync', $change, data($id));
		$cluster->primary;
		$cluster->start($id);
		$cluster->settle;
	}
	like(rebuild(), qr/^primary: Only one of the backup and the primary has data checksums/, 'is not used');
};

# A copy of the primary that runs on its own has the same system identifier and timeline, and here the same archive.
subtest "another server's backup" => sub {
	my $primary = $cluster->node($cluster->primary);
	my $copy = PaxosKV::Node->new('copy');
	$primary->safe_psql('postgres', "ALTER SYSTEM SET archive_command = 'true'; SELECT pg_reload_conf()");
	$primary->backup('copy');
	$copy->init_from_backup($primary, 'copy');
	unlink $copy->data_dir . '/standby.signal';
	PaxosKV::Cluster::write_lines($copy->data_dir . '/postgresql.auto.conf', "shared_preload_libraries = ''", 'wal_log_hints = on');
	$copy->start;
	back_up($copy);
	switch_wal($primary, 15);
	like(rebuild(), qr/^primary: The archive's WAL does not continue/, 'is not used if the primary has passed it');
	switch_wal($copy, 40);
	back_up($copy);
	like(rebuild(), qr/^primary: The archive has WAL that the primary has not written/, '... nor if it lies ahead');
	$cluster->transfer(($cluster->standbys)[0]);
	$cluster->settle;
	# A recent pgBackRest refuses such a backup itself, once the archive has the new timeline.
	my $source = rebuild();
	my $has_refused = grep { slurp_file($cluster->node($_)->logfile) =~ /ERROR: \[058\]: target timeline \d+ forked from backup/ } $cluster->ids;
	like($source, $has_refused ? qr/^primary: pgBackRest has failed/ : qr/^primary: .*timeline history/,
		'... nor if the cluster has left its timeline before it');
	$copy->stop('immediate');
	$cluster->is_everywhere('SELECT sum(n) FROM fruit', 15, 'all nodes have the rows');
};

subtest 'a shared setting that the node has not applied' => sub {
	my $primary = $cluster->primary;
	$cluster->query(($cluster->standbys)[0], 'SELECT pg_wal_replay_pause()');
	$cluster->query($primary, q{SET paxoskv.commit_timeout = '1s'; SELECT paxoskv.configure('{paxoskv.clone_max_rate=1GB}', '{}', 0)}, database => 'postgres');
	rebuild();
	ok($cluster->node($primary)->log_contains(qr/MAX_RATE 1048576/), 'counts for its clone');
};

done_testing();
