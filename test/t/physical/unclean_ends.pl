# After a crash, nothing that the cluster has lost affects a node's data, and a clone deletes only PostgreSQL's own files (U15, U33).

use strict;
use warnings;

use File::Path qw(make_path);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

# Only this test may dirty or write pages.
my $cluster = PaxosKV::Physical->new(database => 'shop', nodes => 4, conf => "paxoskv.primary_timeout = '3s'\nautovacuum = off\nmax_wal_size = '1GB'\nbgwriter_lru_maxpages = 0\n");
$cluster->query(1, 'SELECT paxos_alter_node(4, voter => false)', database => 'postgres');
$cluster->wait_for('two voters', sub { $cluster->query(1, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'") == 2 });

sub data { return $cluster->node($_[0])->data_dir; }

# ---------------------------------------------------------------- hint bits

$cluster->change('CREATE TABLE orders AS SELECT generate_series(1, 1000) AS n');
my $job = $cluster->client(1);
$job->ask('BEGIN; DELETE FROM orders WHERE n <= 500');
# A standby sets no hint while a recent commit in the same group of the commit log may be unflushed.
$cluster->query(1, 'SELECT pg_current_xact_id()') for 1 .. 70;
$cluster->change('CHECKPOINT');
$cluster->freeze_asleep(1, split ' ', $cluster->query(1, "SELECT pid FROM pg_stat_replication WHERE sync_state = 'quorum'"));
$job->send('COMMIT');
$cluster->wait_for_commits(1, 1);
is($cluster->query(4, 'SELECT FROM pg_sleep(0.5); SELECT count(*) FROM orders') =~ s/\s//gr, 1000, 'a replica does not see a long transaction commit, which no voter has');
$cluster->kill(1);
$cluster->is_everywhere('SELECT count(*) FROM orders', 1000, '... nor does any node after the failover');
is($cluster->rejoins(4), '', '... so the replica needs no clone');
$cluster->start(1);
$cluster->is_everywhere('SELECT count(*) FROM orders', 1000, 'the former primary loses that commit too');

# ---------------------------------------------------------------- files without WAL

# A former primary has such files if it has crashed before the WAL of their creation was flushed.
my $primary = $cluster->change('CREATE TABLE salaries AS SELECT generate_series(1, 10000) AS n; CHECKPOINT');
my ($id) = grep { $_ != 4 } $cluster->standbys;
my ($directory, $number) = $cluster->query($primary, "SELECT pg_relation_filepath('salaries')") =~ m{(.*)/(\d+)};
for my $next ($number + 1 .. $number + 30)
{
	system_or_bail('cp', '-n', data($primary) . "/$directory/$number", data($id) . "/$directory/$next$_") for '', '_init';
}
$cluster->change('CREATE TABLE guests AS SELECT 1 AS n; CREATE UNLOGGED TABLE carts (n int)');
is($cluster->query($id, 'SELECT count(*) FROM guests'), 1, "replay does not adopt a stale file that has a new table's number");
$cluster->stop($id);
$cluster->start($id);
$cluster->settle;
$cluster->transfer($id);
is($cluster->query($id, 'SELECT (SELECT count(*) FROM guests), count(*) FROM carts'), '1|0', '... nor another fork, nor for an unlogged table');

# ---------------------------------------------------------------- other people's files

my $location = $cluster->node($id)->basedir . '/disk';
make_path($location);
$cluster->change("CREATE TABLESPACE disk LOCATION '$location'; CREATE TABLE big TABLESPACE disk AS SELECT 1 AS n");
make_path("$location/PG_9.6_201608131/1", "$location/dumps");
my @files = (
	(map { "$location/$_" } 'dumps/monday.sql', 'PG_9.6_201608131/1/1259'),
	map { data($id) . "/$_" } 'pg_wal/ballast', 'base/notes.txt', 'global/pg_control.old', "$directory/$number.bak");
append_to_file($_, 'precious') for @files;
$cluster->rejoins($id);
$cluster->diverge('UPDATE big SET n = 0');
$cluster->start($id);
$cluster->is_everywhere('TABLE big', 1, 'a node with other files among its data rejoins');
is($cluster->rejoins($id), 'clone', '... by a clone');
is(join(' ', grep { !-s } @files), '', '... which keeps them');
unlink @files;

# ---------------------------------------------------------------- records that copy a database

{
	$primary = $cluster->change('CREATE DATABASE moved; CREATE DATABASE pattern');
	my ($crashed) = grep { $_ != 4 } $cluster->standbys;
	my $change = sub {
		my ($name, $tablespace) = @_;
		my $now = $cluster->primary;
		$cluster->query($now, "CREATE DATABASE $name TEMPLATE pattern STRATEGY file_copy; ALTER DATABASE moved SET TABLESPACE $tablespace");
		return $cluster->query($now, "CREATE TABLE after_$name AS SELECT 1", database => 'pattern');
	};
	my $are_whole = sub {
		my ($name, $what) = @_;
		$cluster->is_everywhere('SELECT current_database()', 'moved', "a database that was moved survives $what", database => 'moved');
		return $cluster->is_everywhere("SELECT to_regclass('after_$name')", '', "... and a copy lacks its template's later changes", database => $name);
	};
	$cluster->rejoins($crashed);
	$change->('first', 'disk');
	$cluster->settle;
	$cluster->kill($crashed);
	$cluster->start($crashed);
	$are_whole->('first', "a standby's crash");
	is($cluster->rejoins($crashed), '', '... without a clone');

	$cluster->diverge('UPDATE big SET n = 0');
	$change->('second', 'pg_default');
	$cluster->node($primary)->launch;
	$cluster->wait_for_log($primary, qr/has replaced the data directory/);
	$are_whole->('second', 'a clone');
}

# The copy fails in its second tablespace, so no checkpoint follows the record of the first.  An index is written to disk as it is built.
{
	$cluster->query($cluster->primary, 'CREATE TABLE far TABLESPACE disk AS SELECT 1 AS n', database => 'pattern');
	$primary = $cluster->settle;
	my $unreadable = data($primary) . '/' . $cluster->query($primary, "SELECT pg_relation_filepath('far')", database => 'pattern') . '.bak';
	append_to_file($unreadable, '');
	chmod 0, $unreadable;
	is($cluster->try($primary, 'CREATE DATABASE aborted TEMPLATE pattern STRATEGY file_copy')->{state}, '42501', 'a copy is aborted');
	unlink $unreadable;
	$cluster->query($primary, 'CREATE TABLE near AS SELECT 1 AS n; CREATE INDEX ON near (n)', database => 'pattern');
	$cluster->settle;
	$cluster->rejoins($_), $cluster->kill($_) for $cluster->ids;
	$cluster->start($cluster->ids);
	$cluster->is_everywhere('TABLE near', 1, '... and all nodes crash after a change of its template', database => 'pattern');
	# A node that has more WAL than the winner clones.
	unlike(join(',', map { $cluster->rejoins($_, unless_diverged => 1) } $cluster->ids), qr/discard|clone/, '... which none takes for a reason to give up its data');
}

# ---------------------------------------------------------------- data checksums

$primary = $cluster->primary;
my $had_checksums = $cluster->query($primary, 'SHOW data_checksums');
for my $standby ($cluster->standbys)
{
	$cluster->stop($standby);
	system_or_bail('pg_checksums', '--no-sync', $had_checksums eq 'on' ? '--disable' : '--enable', data($standby));
	$cluster->start($standby);
	$cluster->settle;
}
$cluster->rejoins($primary);
$cluster->diverge('UPDATE big SET n = 0');
$cluster->node($primary)->launch;
$cluster->wait_for_log($primary, qr/paxoskv has \w+ the data directory/);
$cluster->is_everywhere('SELECT count(*) FROM salaries', 10000, 'a primary that fails before its turn with pg_checksums rejoins');
is($cluster->rejoins($primary), 'clone', '... by a clone');

done_testing();
