# Archiving through a failover and kills of the archiver, and restores to points in that history.
# PAXOSKV_TEST_RESTORES sets the number of random revisions.
use strict;
use warnings;

use File::Copy qw(move);
use List::Util qw(shuffle);
use PaxosKV::Ctl;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
srand $seed;
note "PAXOSKV_TEST_SEED=$seed";

my $restores = $ENV{PAXOSKV_TEST_RESTORES} // 1;
my $directory = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $old = PaxosKV::Cluster->new;
my $ctl = PaxosKV::Ctl->new($old);
my $archiver;
my @points;

sub files { my ($suffix) = @_; my @files = sort glob "$directory/*.$suffix"; return @files; }

sub wait_until_archived
{
	my $revision = $old->put($old->wait_for_leader, 'marker', 'x');
	$old->wait_for("revision $revision in the archive",
		sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, $directory))[0] == 0 });
	return;
}

# The summary is small enough to compare at each point.
my $summary = q{SELECT paxos_get('round'), count(*), md5(string_agg(t::text, '' ORDER BY key)) FROM paxos_range(partition => 'accounts') AS t};

# Changes some keys, and notes the state at that revision.
sub write_round
{
	my $round = @points;
	my $leader = $old->wait_for_leader;
	$old->query(
		$leader, "SELECT paxos_batch(array_agg('$round/' || i), array_agg(i::text), 'accounts') FROM generate_series(1, 50) AS i;
		SELECT paxos_increment('0/' || i, $round, 'accounts') FROM generate_series(3, 30, 3) AS i;
		SELECT paxos_delete_prefix('$round/1', 'accounts')");
	$old->put($leader, 'round', $round);
	my ($revision, $hash) = split /\|/, $old->query($leader, 'SELECT applied_slot, state_hash FROM paxos_status()');
	push @points, { revision => $revision, hash => $hash, summary => $old->query($leader, $summary) };
	return $points[-1];
}

sub write_rounds { write_round() for 1 .. 1 + $restores / 3; return; }

# ---------------------------------------------------------------- archiving

# A restore of this base backup begins before it has read all of it.
$old->query(1, q{SELECT paxos_put('first', string_agg(md5(i::text), '')) FROM generate_series(1, 90000) AS i});
$archiver = $ctl->start('archive', $directory);
$old->wait_for('the first base backup', sub { files('pxb') == 1 });
like(join(' ', $ctl->run('archive', $directory)), qr/^2 .*another archiver/s, 'a second archiver is refused');

write_rounds();
wait_until_archived();

$archiver->{handle}->signal('KILL');
$archiver->{handle}->finish;
is(scalar files('partial'), 1, 'a killed archiver leaves a partial file');
write_rounds();
my $lost = $old->wait_for_leader;
$archiver = PaxosKV::Ctl->new($old, grep { $_ != $lost } $old->ids)->start('archive', $directory);
wait_until_archived();

$old->kill($lost);
$old->wait_for_leader(not => $lost);
write_rounds();
$old->start($lost);
$old->wait_until_formed;
$old->query(1, q{SELECT paxos_batch(array_agg(i::text), array_agg(md5(i::text)), 'bulk') FROM generate_series(1, 10000) AS i});
my $before_mistake = write_round();
my $time = $old->query(1, q{SELECT clock_timestamp()});
my $mistake = $old->query(1, q{SELECT paxos_delete_prefix('0/2', 'accounts'); SELECT paxos_sync()}) =~ s/.*\n//r;
wait_until_archived();
my $all_keys = q{SELECT paxos_sync() > 0; SELECT * FROM paxoskv.kv WHERE partition NOT LIKE 'paxoskv:%' ORDER BY partition, key};
my $contents = $old->query(1, $all_keys);
is($old->query(1, 'SELECT name, last_backup_at IS NOT NULL FROM paxoskv.archives'), 'default|t', 'the view lists the archive');

sub search { return ($ctl->run('log', '-At', '--archive', $directory, @_))[1]; }

like(search('--partition', 'accounts', $before_mistake->{revision} + 1), qr/\A$mistake\|.*\|delete\w*\|accounts\|0\/2\|.*\n\z/,
	'the archive tells at which revision keys were deleted');
like(search('--partition', 'bulk', '--prefix', 9999), qr/\|put\|bulk\|9999\|\w{32}\n\z/, '... and finds a key within a large batch');
is(scalar(() = search('--prefix', 'rou') =~ /\|put\|default\|round\|/g), scalar @points, '... and who wrote a key');

$archiver->{handle}->signal('TERM');
my ($status, undef, $err) = PaxosKV::Ctl::finish($archiver);
is($status . files('partial'), '00', 'SIGTERM finishes the current file') or diag($err);
is(scalar files('pxb'), 1, 'neither the restart nor the failover needed a base backup') or diag($err);
is(($ctl->run('drop-archive', 'default'))[0], 0, 'drop-archive');
is(($ctl->run('drop-archive', 'default'))[0], 1, '... of one that does not exist');
$old->stop($_) for $old->ids;

# ---------------------------------------------------------------- targets that cannot be restored

sub is_refused
{
	my ($arguments, $message, $name) = @_;
	return like(join(' ', $ctl->run('restore', $directory, @$arguments)), qr/^2 .*$message/s, $name);
}

is_refused([ '--to-time', '2001-02-03 04:05' ], qr/precedes the oldest base backup/, 'a time before the first backup');
is_refused([ '--to-time', '2999-02-03T04:05Z' ], qr/ends before the target/, 'a time after the end');
is_refused([ '--to-time', '2026-02-30 04:05' ], qr/must be a date and time/, 'a day that does not exist');
my $missing = (files('pxl'))[-2];
move($missing, "$missing.away") or die $!;
is_refused([], qr/lacks the log after revision/, 'a missing file');
move("$missing.away", $missing) or die $!;
like(join(' ', $ctl->run('log', '--archive', "$directory/..")), qr/^2 .*has no base backup/, 'a search of another directory');
like(join(' ', $ctl->run('archive', $directory, '--retain', '6m')), qr/^2 .*must be a duration/, '"m" could mean months');

# A crash during the first write of a partial file leaves only the start of a chunk.
my $torn = sprintf '%s/log-%020d.partial', $directory, ((files('pxl'))[-1] =~ /-(\d+)\.pxl$/)[0] + 1;
append_to_file($torn, substr(slurp_file($missing), 0, 70));
is(($ctl->run('restore', '--dry-run', $directory))[0], 0, 'a torn partial file is not a gap');
unlink $torn or die $!;

# ---------------------------------------------------------------- restores

sub restore
{
	my ($nodes, @target) = @_;
	my $new = PaxosKV::Cluster->new(nodes => $nodes, $nodes > 1 ? (conf => "paxoskv.cluster_name = '$old->{name}'\n") : ());
	my @result = PaxosKV::Ctl->new($new)->run('restore', $directory, @target);
	die "restore @target failed: $result[2]" if $result[0] != 0;
	$new->wait_until_formed;
	return ($new, $result[1]);
}

# A failed restore is canceled after a crash.
{
	my $new = PaxosKV::Cluster->new(nodes => 1);
	my $new_ctl = PaxosKV::Ctl->new($new);
	$new->query(1, q{SELECT paxos_archive_report('own', 0, NULL)});
	my $base = slurp_file((files('pxb'))[0]);
	like(join(' ', $new_ctl->run_with(substr($base, 0, -10), 'restore', '-')), qr/^2 .*truncated/s, 'a restore fails');
	$new->kill(1);
	$new->start(1);
	$new->wait_for('the closed cluster', sub { $new->try(1, 'SELECT paxos_sync()')->{err} =~ /waiting for a backup/ });
	is(($new_ctl->run('restore', '--cancel'))[0], 0, '--cancel');
	is($new->get(1, 'first'), '', '... leaves no restored key');
	is($new->query(1, 'SELECT name FROM paxoskv.archives'), 'own', "... and keeps the new cluster's declarations");
	$new->stop(1);
}

for my $point ((shuffle @points)[ 0 .. $restores - 1 ])
{
	my ($new, $said) = restore(1, '--to-revision', $point->{revision});
	is($said, "restored revision $point->{revision}, state hash $point->{hash}\n", "the state hash of revision $point->{revision}");
	is($new->query(1, $summary), $point->{summary}, '... and its keys');
	$new->stop(1);
	$new->node(1)->clean_node;
}

my ($new) = restore(1, '--to-time', $time);
my $n_files = () = glob "$directory/*";
like(join(' ', PaxosKV::Ctl->new($new)->run('archive', $directory, '--retain', '1s')), qr/^2 .*another cluster/s,
	"a drill's cluster, with a name of its own, cannot take over the archive");
is(scalar(() = glob "$directory/*"), $n_files, '... or expire its files');
is($new->query(1, $summary), $before_mistake->{summary}, '--to-time returns to the moment before the mistake');
$new->stop(1);

($new) = restore(3);
is(PaxosKV::Cluster::first_difference($new->query($_, $all_keys), $contents), '', "node $_ has the keys of the whole archive") for $new->ids;

# The restored cluster takes over the directory, and expires what is too old.
$archiver = PaxosKV::Ctl->new($new)->start('archive', $directory, '--backup-every', '1s', '--retain', '1 second');
my ($old_base, $old_log) = ((files('pxb'))[-1], (files('pxl'))[0]);
$new->wait_for('expiry', sub { !-e $old_base && !-e $old_log });
$archiver->{handle}->signal('INT');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'the restored cluster continues in the same directory');
is(($ctl->run('restore', '--dry-run', $directory))[0], 0, '... and what is left after expiry can be restored');

done_testing();
