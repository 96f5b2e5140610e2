# Archiving in primary mode through a failover, DDL and kills of the archiver, and restores to points in that history.
# PAXOSKV_TEST_RESTORES sets the number of random revisions.
use strict;
use warnings;

use File::Copy qw(move);
use List::Util qw(shuffle);
use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
srand $seed;
note "PAXOSKV_TEST_SEED=$seed";

my $restores = $ENV{PAXOSKV_TEST_RESTORES} // 1;
my $directory = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $old = PaxosKV::Primary->new(replicate => 0, conf => "paxoskv.primary_timeout = '3s'\n");
my $ctl = PaxosKV::Ctl->new($old);
my $archiver;
my @points;

sub files { my ($suffix) = @_; my @files = sort glob "$directory/*.$suffix"; return @files; }

sub wait_until_archived
{
	my $revision = $old->put($old->primary, 'marker', 'x');
	$old->wait_for("revision $revision in the archive",
		sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, $directory))[0] == 0 });
	return;
}

# Changes rows and a key, and notes the state at that revision.  The summary is small enough to compare at each point.
my $summary = q{SELECT paxos_get('round'), count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM accounts AS t};

sub write_round
{
	my $round = @points;
	my $primary = $old->primary;
	$old->as_app(
		"INSERT INTO accounts (balance) SELECT i FROM generate_series(1, 50) AS i;
		UPDATE accounts SET balance = balance + $round WHERE id % 3 = 0;
		DELETE FROM accounts WHERE id % 17 = $round % 17");
	$old->put($primary, 'round', $round);
	my ($revision, $hash) = split /\|/, $old->query($primary, 'SELECT applied_slot, state_hash FROM paxos_status()');
	push @points, { revision => $revision, hash => $hash, summary => $old->query($primary, $summary) };
	return $points[-1];
}

sub write_rounds { write_round() for 1 .. 1 + $restores / 3; return; }

# ---------------------------------------------------------------- archiving

$archiver = $ctl->start('archive', $directory);
$old->wait_for('the first base backup', sub { files('pxb') == 1 });
like(join(' ', $ctl->run('archive', $directory)), qr/^2 .*another archiver/s, 'a second archiver is refused');

# These rows never pass through the log.
my $first = $old->wait_for_leader;
$old->query(
	$first, q{
	CREATE ROLE app LOGIN;
	CREATE TABLE accounts (id serial PRIMARY KEY, balance int);
	INSERT INTO accounts (balance) SELECT generate_series(1, 5000);
	ALTER TABLE accounts OWNER TO app;
	GRANT CREATE ON DATABASE postgres TO app;
	GRANT ALL ON SCHEMA public TO app});
my ($status, $out, $err) = PaxosKV::Ctl->new($old, $first, grep { $_ != $first } $old->ids)->run('replicate', 'public');
is($status, 0, 'a schema with rows is replicated') or diag($err);
$old->wait_for('the second base backup', sub { files('pxb') == 2 });
write_rounds();
wait_until_archived();

$archiver->{handle}->signal('KILL');
$archiver->{handle}->finish;
is(scalar files('partial'), 1, 'a killed archiver leaves a partial file');
$old->as_app(q{ALTER TABLE accounts ADD COLUMN note text DEFAULT 'none'; CREATE INDEX ON accounts (balance)});
write_rounds();
$archiver = PaxosKV::Ctl->new($old, $old->secondaries)->start('archive', $directory);
wait_until_archived();

my $lost = $old->primary;
$old->kill($lost);
$old->primary(not => $lost);
write_rounds();
$old->start($lost);
$old->wait_until_formed;
$old->as_app('CREATE TABLE bulk AS SELECT i, md5(i::text) FROM generate_series(1, 50000) AS i');
my $discarded = q{INSERT INTO bulk SELECT -i, md5(i::text) FROM generate_series(1, 50000) AS i};
$old->as_app("BEGIN; $discarded; ROLLBACK; BEGIN; SAVEPOINT s; $discarded; ROLLBACK TO s; INSERT INTO bulk VALUES (-1, 'kept'); COMMIT");
$old->as_app('CREATE SCHEMA late; CREATE TABLE late.t ()');
$old->as_app('CREATE TABLE parted (id int) PARTITION BY LIST (id); CREATE TABLE leaf PARTITION OF parted DEFAULT; INSERT INTO parted VALUES (7)');
my $before_mistake = write_round();
my $last_id = $old->as_app('SELECT max(id) FROM accounts');
my $time = $old->query($old->primary, q{SELECT clock_timestamp()});
$old->as_app('DELETE FROM accounts');
wait_until_archived();
my $contents = $old->contents($old->primary);
is($old->query(1, 'SELECT name, last_backup_at IS NOT NULL FROM paxoskv.archives'), 'default|t', 'the view lists the archive');

sub search { return ($ctl->run('log', '-At', '--archive', $directory, @_))[1]; }

my @deletion = split /\|/, search('--table', 'accounts', '--row', $last_id, $before_mistake->{revision});
is("@deletion[ 3 .. 6 ]", "app delete public.accounts ($last_id)", 'the archive tells who deleted a row');
cmp_ok($deletion[0], '>', $before_mistake->{revision}, '... and at which revision');
like(search('--table', 'public.bulk', '--row', 49999), qr/\|ddl\|.*\|insert\|public.bulk\|\|\(49999,\w{32}\)\n\z/s,
	'... also within a large, compressed transaction');
my ($loaded) = search('--table', 'public.bulk') =~ /^(\d+)\|/;
like(search('--table', 'public.bulk', '--prefix', '1,', $loaded), qr/^$loaded\|.*\|insert\|/m, '... all of whose rows have the revision of its COMMIT');
is(join(' ', search('--table', 'public.bulk', '--prefix', '-1,') =~ /\(-1,(\w+)\)/g), 'kept', '... but not if that was rolled back');
like(search('--table', 'parted'), qr/\|insert\|public.leaf\|\|\(7\)/, '... or in a partition');
is(scalar(() = search('--prefix', 'rou') =~ /\|put\|default\|round\|/g), scalar @points, '... and who wrote a key');

$archiver->{handle}->signal('TERM');
($status, $out, $err) = PaxosKV::Ctl::finish($archiver);
is($status . files('partial'), '00', 'SIGTERM finishes the current file') or diag($err);
unlike($err, qr/read-only/, 'the archiver can report through a secondary');
is(scalar files('pxb'), 2, 'neither the restart nor the failover needed a base backup') or diag($err);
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
	my $new = PaxosKV::Primary->new(nodes => $nodes, replicate => 0, $nodes > 1 ? (conf => "paxoskv.cluster_name = '$old->{name}'\n") : ());
	my @result = PaxosKV::Ctl->new($new)->run('restore', $directory, @target);
	die "restore @target failed: $result[2]" if $result[0] != 0;
	$new->wait_until_formed;
	return ($new, $result[1]);
}

# Fails after the base backup has been committed, because a local table is in the way of one that the log creates.
{
	my $new = PaxosKV::Primary->new(nodes => 1, replicate => 0);
	my $new_ctl = PaxosKV::Ctl->new($new);
	$new->query(1, 'CREATE ROLE app SUPERUSER LOGIN');
	like(join(' ', $new_ctl->run('restore', '-U', 'app', $directory)), qr/^[23] .*as role "app".*another superuser/s,
		'a restore does not demote the role that runs it');
	$new->expect(1, 'stall', like => qr/"late" is replicated/);
	$new->query(1, 'CREATE SCHEMA late; CREATE TABLE late.t ()');
	$new->query(1, q{SELECT paxos_archive_report('own', 0, NULL)});
	like(join(' ', $new_ctl->run('restore', $directory)), qr/^[23] .*"(late|t)"/s, 'the replay of the log fails');
	$new->kill(1);
	$new->start(1);
	like($new->try(1, 'TABLE accounts')->{err}, qr/restor/, '... and its rows stay unreadable after a crash');
	$new->wait_for('the closed cluster', sub { $new->try(1, 'SELECT paxos_sync()')->{err} =~ /waiting for a backup/ });
	is(($new_ctl->run('restore', '--cancel'))[0], 0, '--cancel');
	is($new->query(1, q{SELECT to_regclass('public.accounts') IS NULL}), 't', '... removes them');
	is($new->query(1, 'SELECT name FROM paxoskv.archives'), 'own', "... and keeps the new cluster's declarations");
	$new->stop(1);
}

for my $point ((shuffle @points)[ 0 .. $restores - 1 ])
{
	my ($new, $said) = restore(1, '--to-revision', $point->{revision});
	is($said, "restored revision $point->{revision}, state hash $point->{hash}\n", "the state hash of revision $point->{revision}");
	is($new->query($new->primary, $summary), $point->{summary}, '... and its rows');
	$new->stop(1);
	$new->node(1)->clean_node;
}

my ($new) = restore(1, '--to-time', $time);
my $n_files = () = glob "$directory/*";
like(join(' ', PaxosKV::Ctl->new($new)->run('archive', $directory, '--retain', '1s')), qr/^2 .*another cluster/s,
	"a drill's cluster, with a name of its own, cannot take over the archive");
is(scalar(() = glob "$directory/*"), $n_files, '... or expire its files');
is($new->query($new->primary, $summary), $before_mistake->{summary}, '--to-time returns to the moment before the mistake');
$new->stop(1);

($new) = restore(3);
$new->is_same_everywhere('after restoring the whole archive');
s/^SELECT pg_catalog.setval.*//mg for $contents, my $restored = $new->contents($new->primary);
is(PaxosKV::Primary::first_difference($restored, $contents), '', '... with the objects, rows, roles and grants of the old cluster');
cmp_ok($new->as_app('INSERT INTO accounts (balance) VALUES (1) RETURNING id'), '>', 5000 + 50 * @points, 'the sequence continues');

# The restored cluster takes over the directory, and expires what is too old.
$archiver = PaxosKV::Ctl->new($new)->start('archive', $directory, '--backup-every', '1s', '--retain', '1 second');
my ($old_base, $old_log) = ((files('pxb'))[-1], (files('pxl'))[0]);
$new->wait_for('expiry', sub { !-e $old_base && !-e $old_log });
$archiver->{handle}->signal('INT');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'the restored cluster continues in the same directory');
is(($ctl->run('restore', '--dry-run', $directory))[0], 0, '... and what is left after expiry can be restored');

done_testing();
