# A switchover and a stop end the primary's WAL with a shutdown checkpoint, which the next primary has too, and leave the archive whole (U23, U26).

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Health;
use PaxosKV::Physical;
use PaxosKV::Wire ();
use PostgreSQL::Test::Utils;
use Test::More;

my $files = PostgreSQL::Test::Utils::tempdir();
mkdir "$files/archive" or die $!;
# Like cp, this writes in place.  It fails during an outage, and pauses halfway while the archive is slow.
append_to_file("$files/archive.sh", <<'END');
file=$(dirname "$0")/archive/$2
[ ! -e "${0%/*}/outage" ] || exit 1
case $2 in *.history) exec cp "$1" "$file" ;; esac
[ ! -e "$file" ] || exec cmp "$1" "$file"
{ head -c 8192 "$1"; while [ -e "${0%/*}/slow" ]; do sleep 0.1; done; tail -c +8193 "$1"; } >"$file"
END
my $cluster = PaxosKV::Physical->new(database => 'shop', conf => "wal_level = replica\narchive_mode = on\narchive_command = 'sh $files/archive.sh %p %f'\n");
my $segment_size = $cluster->query(1, "SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'");

sub switch_wal { return $cluster->query($_[0], "SELECT pg_walfile_name(pg_create_restore_point('x')); SELECT FROM pg_switch_wal()") =~ s/\s+//gr; }
sub await_archived { my ($name) = @_; return $cluster->wait_for("$name to be archived", sub { (-s "$files/archive/$name" // 0) == $segment_size }); }

$cluster->node(1)->backup('outside');
my $outside = PostgreSQL::Test::Cluster->new('outside');
$outside->init_from_backup($cluster->node(1), 'outside');
my $ports = join ',', map { $cluster->node($_)->port } $cluster->ids;
$outside->append_conf('postgresql.conf', <<SETTINGS);
shared_preload_libraries = ''
archive_mode = off
max_wal_senders = 10
wal_level = replica
wal_retrieve_retry_interval = 100ms
primary_conninfo = 'host=@{[ join ',', ($cluster->node(1)->host) x 3 ]} port=$ports target_session_attrs=primary'
SETTINGS
$outside->start;

my $rows = 0;

# The function ends the term of the node whose ID it gets, and brings that node back.
sub ends_cleanly
{
	my ($what, $end, $has_diverged) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $old = $cluster->settle;
	my $offset = -s $cluster->node($old)->logfile;
	$cluster->wait_for('the outside standby', sub { $cluster->query($old, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 3 });
	$end->($old);
	$cluster->change('INSERT INTO t VALUES (1)');
	$rows++;
	my $log = slurp_file($cluster->node($old)->logfile, $offset) =~ s/to install the clone.*//sr;
	ok($log =~ /database system was shut down at/ && $log !~ /was interrupted; last|immediate shutdown/, "$what is a clean shutdown");
	is($cluster->rejoins($old), $has_diverged ? 'clone' : '', $has_diverged ? '... after which the node clones' : '... after which the node just streams');
	return ok($outside->poll_query_until('shop', 'SELECT count(*) FROM t', $rows), '... and an outside standby follows the next primary');
}

sub next_of { return $_[0] % 3 + 1; }

ends_cleanly(
	'a switchover',
	sub {
		my ($old) = @_;
		my $caller = PaxosKV::Wire->new($cluster->node($old));
		my $term = $cluster->status($old, 'term');
		append_to_file("$files/slow", '');
		my $segment = switch_wal($old);
		$cluster->wait_for('the archiver', sub { -e "$files/archive/$segment" });
		is(ask($caller, 'SELECT paxos_transfer_primary(' . next_of($old) . ')'), $term + 1, 'a caller on the primary gets the new term');
		is($cluster->query(next_of($old), 'SELECT pg_is_in_recovery()'), 'f', '... while the former archiver is still at work');
		unlink "$files/slow";
		ok(await_archived($segment), '... which finishes its file');
		ok(await_archived(switch_wal(next_of($old))), '... so archiving goes on');
	});

ends_cleanly(
	'a switchover beside a client that reads no WAL',
	sub {
		my ($old) = @_;
		my $deaf = PaxosKV::Wire->new($cluster->node($old), replication => 'true', wal_sender_timeout => 0);
		$deaf->send(PaxosKV::Wire::query('START_REPLICATION ' . $cluster->query($old, 'SELECT pg_current_wal_flush_lsn()')));
		$deaf->await('W');
		switch_wal($old);
		$cluster->settle;
		$cluster->transfer(next_of($old));
		$cluster->wait_for('the restart', sub { $cluster->try($old, 'SELECT pg_is_in_recovery()')->{out} eq 't' });
	});

ends_cleanly('a stop', sub { $cluster->stop($_[0]); $cluster->primary; $cluster->start($_[0]) });

ends_cleanly(
	'a stop whose checkpoint is too slow for the standbys',
	sub {
		my ($old) = @_;
		$cluster->freeze_asleep($old, $cluster->query($old, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"));
		$cluster->signal($old, 'INT', ($cluster->node($old)->pid_file)[0]);
		$cluster->primary(not => $old);
		$cluster->resume($old);
		$cluster->wait_for('the shutdown', sub { !$cluster->is_up($old) });
		$cluster->node($old)->stop('fast', fail_ok => 1);
		$cluster->start($old);
	},
	'has diverged');
$outside->stop;

# ---------------------------------------------------------------- the successor lacks WAL that is not in the archive

for my $holder ('another standby', 'the former primary')
{
	my $old = $cluster->settle;
	my ($clone, $other) = $cluster->standbys;
	await_archived(switch_wal($old));
	append_to_file("$files/outage", '');
	my @segments = map { switch_wal($old) } 1, 2;
	for my $id ($holder =~ /former/ ? ($clone, $other) : $clone)
	{
		$cluster->rejoins($id);
		$cluster->permit_replacing($id);
		$cluster->wait_for_log($id, qr/has replaced the data directory/);
		$cluster->settle;
	}
	$cluster->kill($other);
	$cluster->change('INSERT INTO t VALUES (1)');
	my $client = $cluster->client($old);
	$cluster->hold_wal($old);
	$client->send('INSERT INTO t VALUES (1)');
	$cluster->wait_for_commits($old, 1);
	$cluster->kill($old);
	unlink "$files/outage";
	$cluster->start($other);
	is($cluster->primary, $clone, 'a fresh clone becomes the primary during an outage of the archive');
	comes_to_report($cluster, $clone, "degraded $clone archiving .*supplied segment $segments[0]", '... says what it is waiting for')
	  if $holder =~ /former/;
	$cluster->start($old) if $holder =~ /former/;
	ok(await_archived($_), "... and archives an earlier segment from $holder") for @segments;
	$cluster->start($old) if $holder !~ /former/;
}

# The archive is down for as long as the only node that has the segments needs to clone, and to become the primary again.
{
	my $old = $cluster->settle;
	await_archived(switch_wal($old));
	append_to_file("$files/outage", '');
	my @segments = map { switch_wal($old) } 1, 2;
	for my $id ($cluster->standbys)
	{
		$cluster->rejoins($id);
		$cluster->permit_replacing($id);
		$cluster->wait_for_log($id, qr/has replaced the data directory/);
		$cluster->settle;
	}
	$cluster->diverge('INSERT INTO t VALUES (1)');
	$cluster->start($old);
	$cluster->settle;
	$cluster->transfer($old);
	unlink "$files/outage";
	ok(await_archived($_), 'a former primary that has cloned archives its own earlier segment') for @segments;
	my $kept = $cluster->node($old)->data_dir . '/pg_wal/pgsql_tmp_unarchived';
	ok($cluster->wait_for('the cleanup', sub { !(() = glob "$kept/*") }), '... and then removes its copy');
}

# ---------------------------------------------------------------- the last segment

my $primary = $cluster->change('INSERT INTO t VALUES (1)');
my $client = $cluster->client($primary);
$cluster->hold_wal($primary);
$client->send('INSERT INTO t VALUES (1)');
$cluster->wait_for_commits($primary, 1);
my $last = $cluster->query($primary, 'SELECT pg_walfile_name(pg_current_wal_lsn())');
$cluster->signal($primary, 'INT', ($cluster->node($primary)->pid_file)[0]);
ok(await_archived($last), 'a primary that is stopped while a commit waits archives its last segment');
$cluster->kill($primary);

done_testing();
