# A node that has lost WAL does not help to elect a primary that lacks commits (U17).

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(database => 'shop', conf => "paxoskv.primary_timeout = '2s'\n");
my $total = 0;

sub insert { my ($id) = @_; $total += 100; return $cluster->query($id, 'INSERT INTO t SELECT generate_series(1, 100)'); }

sub zero_wal
{
	my ($id, $file, $offset) = @_;
	open my $handle, '+<', $cluster->node($id)->data_dir . "/pg_wal/$file" or die $!;
	seek $handle, $offset, 0;
	print $handle "\0" x 64;
	return close $handle;
}

# The witness and the primary have a commit that the third node lacks.  Then the witness loses it, and the primary fails.
sub lose_commit
{
	my ($what, $prepare, $damage) = @_;
	my $primary = $cluster->settle;
	my ($witness, $behind) = $cluster->standbys;
	$prepare->($witness);
	$cluster->settle;
	$cluster->kill($behind);
	# If a page with the commit reached the disk, the witness would never become consistent, and could not be asked anything.
	$cluster->freeze_asleep($witness, $cluster->pids_like($witness, qr/checkpointer|background writer/));
	my @place = split /\|/, $cluster->query($primary, 'SELECT * FROM pg_walfile_name_offset(pg_current_wal_insert_lsn())');
	insert($primary);
	$cluster->kill($_) for $primary, $witness;
	$damage->($witness, @place);
	$cluster->start($witness, $behind);
	$cluster->wait_for('the term to end', sub { $cluster->try($behind, 'SELECT primary_id IS NULL AND quorum FROM paxos_status()', database => 'postgres')->{out} eq 't' });
	$cluster->query($behind, 'SELECT pg_sleep(2)');
	is(join(' ', map { $cluster->query($_, 'SELECT pg_is_in_recovery()') } $witness, $behind), 't t', "$what: no primary is elected");
	ok($cluster->wait_for_log($witness, qr/has lost WAL/), '... and the node says why');
	$cluster->start($primary);
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, '... until the commit is back');
	is($cluster->rejoins($witness), 'clone', '... and the damaged node has been cloned');
	return;
}

lose_commit('damaged WAL', sub { }, \&zero_wal);

my $image = PostgreSQL::Test::Utils::tempdir();
lose_commit(
	'data that was put back from an image',
	sub {
		$cluster->stop($_[0]);
		system_or_bail('cp', '-a', (map { $cluster->node($_[0])->data_dir . "/$_" } qw(base global pg_wal pg_xact paxoskv/pgsql_tmp_physical)), $image);
		$cluster->start($_[0]);
		insert($cluster->settle);
		$cluster->query($cluster->settle, 'SELECT pg_sleep(2)');
	},
	sub {
		my $data = $cluster->node($_[0])->data_dir;
		system_or_bail('sh', '-ec', 'cd "$1"; rm -r base global pg_wal pg_xact paxoskv/pgsql_tmp_physical; mv "$2"/pgsql_tmp* paxoskv; mv "$2"/* .', 'sh', $data, $image);
	});

# ---------------------------------------------------------------- the log is put back from an image

{
	my ($id) = $cluster->standbys;
	my $log = $cluster->node($id)->data_dir . '/paxoskv/pgsql_tmp_log';
	$cluster->stop($id);
	system_or_bail('cp', '-a', $log, "$image/old");
	$cluster->start($id);
	$cluster->settle;
	$cluster->stop($id);
	# Like a volume's snapshot, this keeps the inodes, by which the node would recognize a copy.
	my $put_back = sub { system_or_bail('sh', '-ec', 'for f in "$1"/*; do [ -e "$2/${f##*/}" ] || rm "$f"; done; cp -a "$2/." "$1"', 'sh', $log, "$image/$_[0]") };
	system_or_bail('cp', '-a', $log, "$image/current");
	$put_back->('old');
	$cluster->start($id);
	ok($cluster->wait_for_log($id, qr/the database is ahead of the log/), 'a node notices that its log is an old copy');
	$cluster->stop($id);
	$put_back->('current');
	$cluster->start($id);
	$cluster->is_everywhere('SELECT count(*) FROM t', $total, '... and goes on with the original');
}

# ---------------------------------------------------------------- what must not delay an election (U4)

my $primary = $cluster->settle;
my @standbys = $cluster->standbys;
my $reader = $cluster->client($standbys[0]);
$cluster->configure($standbys[0], "max_standby_streaming_delay = -1\nmax_standby_archive_delay = -1\n");
$reader->ask($_) for 'BEGIN', 'SELECT count(*) FROM t';
my $deaf = $cluster->wire($standbys[0], 'paxoskv.relay' => 'off');
$deaf->send(PaxosKV::Wire::query("COPY (SELECT repeat('x', 1000000) FROM t) TO STDOUT"));
$cluster->wait_for_sessions($standbys[0], "wait_event = 'ClientWrite'", 1);
$cluster->query($standbys[1], 'SELECT pg_wal_replay_pause()');
$cluster->query($primary, 'TRUNCATE t');
$cluster->kill($primary);
is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), 0, 'neither readers, even one whose client does not read, nor a paused replay hold up a failover');

# ---------------------------------------------------------------- settings that a standby must match

$cluster->start($primary);
$cluster->settle;
$cluster->node($primary)->append_conf('postgresql.conf', 'max_connections = 150');
$cluster->stop($primary);
$cluster->start($primary);
$cluster->settle;
$cluster->transfer($primary);
$cluster->is_everywhere('SHOW max_connections', 150, "standbys raise max_connections to the primary's by themselves");

my ($lowered, $other) = $cluster->standbys;
$cluster->node($_)->append_conf('postgresql.conf', 'max_connections = 30') for $cluster->ids;
append_to_file($cluster->node($lowered)->data_dir . '/paxoskv_lower.signal', '');
$cluster->stop($lowered);
$cluster->node($lowered)->launch;
$cluster->settle;
$cluster->wait_for('the transfer', sub { $cluster->try($other, "SELECT paxos_transfer_primary($lowered)", database => 'postgres')->{ok} });
for my $id ($other, $primary)
{
	$cluster->settle;
	$cluster->stop($id);
	$cluster->start($id);
}
$cluster->is_everywhere('SHOW max_connections', 30, '... and it can be lowered again');
$cluster->signal($lowered, 'KILL', $cluster->query($lowered, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'"));
ok($cluster->wait_for_log($lowered, qr/restarting the server to adapt its settings/), '... and a crash makes that node a hot standby again');

done_testing();
