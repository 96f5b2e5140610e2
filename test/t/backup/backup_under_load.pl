# Backups and an archive of a cluster whose clients keep writing through faults.  Whatever is reported as done must restore to a
# state that the cluster had.  By default only the leader is killed; PAXOSKV_TEST_ROUNDS runs every fault that many times.
use strict;
use warnings;

use List::Util qw(shuffle);
use PaxosKV::Ctl;
use PaxosKV::Ledger;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

my $rounds = $ENV{PAXOSKV_TEST_ROUNDS} // 0;
my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
srand $seed;
note "PAXOSKV_TEST_SEED=$seed";

my $directory = PostgreSQL::Test::Utils::tempdir();
my $archive = "$directory/archive";
my $old = PaxosKV::Cluster->new;
my $ledger = PaxosKV::Ledger->new($old);
my $offline = PaxosKV::Ctl->new($old);
my ($archiver, @backups);
my $serial = 0;
my $highest_id = 3;

# These keys do not fit into the buffers of a pipe, so an unread backup stalls.
$old->query(1, q{SELECT paxos_put('ballast' || k, string_agg(md5(k || '/' || i), ''))
	FROM generate_series(1, 40) AS k, generate_series(1, 4000) AS i GROUP BY k});

sub any_of { return $_[ rand @_ ]; }

sub finish_under_load
{
	my ($run) = @_;
	my $handle = $run->{handle};
	$ledger->run_until(
		'paxosctl to exit',
		sub {
			$handle->pump_nb if $handle->pumpable;
			return !$handle->pumpable;
		});
	return PaxosKV::Ctl::finish($run);
}

# ---------------------------------------------------------------- the archiver

sub archived_revision { return ($offline->run('restore', '--dry-run', $archive))[1] =~ /revision (\d+)/ ? $1 : 0; }

sub wait_until_archived
{
	my $revision = $old->put(any_of($old->up_ids), 'marker', 'x');
	$ledger->run_until("revision $revision in the archive", sub { $ledger->run(0.2); archived_revision() >= $revision });
	return;
}

sub start_archiver
{
	my ($first) = @_;
	$archiver = PaxosKV::Ctl->new($old, $first, grep { $_ != $first } $old->ids)
	  ->start('archive', $archive, $rounds ? ('--backup-every', '10s') : ());
	wait_until_archived();
	return;
}

sub restart_archiver
{
	my ($first) = @_;
	$archiver->{handle}->signal('KILL');
	my ($status, undef, $err) = PaxosKV::Ctl::finish($archiver);
	is($status, 'signal 9', 'the archiver ran until it was killed') or diag($err);
	unlike($err, qr/has a gap|not in the log/, '... and left no gap');
	$ledger->make_progress;
	return start_archiver($first);
}

# ---------------------------------------------------------------- backups

sub start_backup
{
	my ($id, $to) = @_;
	my $backup = { file => "$directory/" . ++$serial . '.pxb', id => $id, begun => time };
	$backup->{run} = PaxosKV::Ctl->new($old, $id, grep { $_ != $id } $old->ids)->start('backup', $to // $backup->{file});
	return $backup;
}

# Returns when the backup has its snapshot.  It cannot end before finish_backup() reads the pipe.
sub start_stalled_backup
{
	my ($id) = @_;
	my $backup = start_backup($id, '-');
	$ledger->run_until('the first data of the backup', sub { $backup->{run}{handle}->pump_nb; length $backup->{run}{out} > 1000 });
	return $backup;
}

sub finish_backup
{
	my ($backup, $name, $may_fail) = @_;
	my ($status, $out, $err) = finish_under_load(delete $backup->{run});
	append_to_file($backup->{file}, $out) if $out ne '';
	my ($invalid, $verified) = $offline->run('backup', '--verify', $backup->{file});
	note "$name: exit status $status: $err";
	if ($status ne '0' && $may_fail)
	{
		like("$status $err", qr/^2 .*$may_fail/s, "$name fails with its cause");
		return ok($invalid, '... and leaves nothing that verifies');
	}
	is("$status $invalid", '0 0', "$name succeeds and verifies") or return diag($err);
	@$backup{qw(name revision hash)} = ($name, $verified =~ /revision (\d+), state hash (\w+)/);
	return push @backups, $backup;
}

# ---------------------------------------------------------------- faults

# The node serves the archiver and one backup.  Another backup runs on a node that survives.
sub kill_node
{
	my ($id, $role) = @_;
	restart_archiver($id);
	my ($doomed, $surviving) = map { start_stalled_backup($_) } $id, any_of(grep { $_ != $id } $old->ids);
	$ledger->make_progress;
	$old->kill($id);
	finish_backup($doomed, "a backup from $role that is killed", qr/connection/);
	$ledger->make_progress;
	finish_backup($surviving, "a backup from another node while $role is killed");
	wait_until_archived();
	$old->start($id);
	$ledger->run_until("node $id to rejoin", sub { $old->try($id, 'SELECT paxos_sync()')->{ok} });
	finish_backup(start_backup($id), "a backup from $role after its restart") if $rounds;
	return;
}

# Neither rewrite may change what a backup contains.
sub rewrite_store
{
	for my $id ($old->ids)
	{
		my $client = $old->patient_client($id);
		my $backup = start_backup($id);
		my $answer;
		$ledger->run(rand 0.1);
		$client->send(any_of('VACUUM FULL paxoskv.kv', 'REINDEX TABLE paxoskv.kv'));
		finish_backup($backup, "a backup from node $id while its table is rewritten");
		$ledger->run_until('the rewrite', sub { $answer = $client->await(0) });
		is($answer->{state}, '00000', '... which succeeds') or diag(@{ $answer->{rows} });
	}
	return;
}

sub change_members
{
	my ($id, @arguments) = @_;
	my ($status, undef, $err) = finish_under_load(PaxosKV::Ctl->new($old, $id)->start('members', @arguments));
	return is($status, 0, "members @arguments") || diag($err);
}

sub replace_node
{
	my ($leaving, $staying) = shuffle $old->ids;
	my $joining = ++$highest_id;
	my $backup = start_stalled_backup($staying);
	change_members($staying, 'add', $joining, $old->new_server($joining));
	$ledger->run_until("node $joining to serve", sub { $old->try($joining, 'SELECT paxos_sync()')->{ok} });
	finish_backup(start_backup($joining), 'a backup from a new member');
	restart_archiver($leaving);
	change_members($staying, 'remove', $leaving);
	finish_backup($backup, 'a backup during a change of members');
	$old->forget_node($leaving);
	return wait_until_archived();
}

my $kill_leader = sub { kill_node($old->wait_for_leader, 'the leader') };
my $kill_follower = sub { my $leader = $old->wait_for_leader; kill_node(any_of(grep { $_ != $leader } $old->ids), 'a follower') };
my @faults = ($kill_leader, $kill_follower, \&rewrite_store, \&replace_node);

start_archiver(1);
for my $fault ($rounds ? map { shuffle @faults } 1 .. $rounds : $kill_leader)
{
	$ledger->make_progress;
	$fault->();
}

# ---------------------------------------------------------------- restores

sub new_cluster { return PaxosKV::Cluster->new(nodes => 1); }

sub check_restored
{
	my ($new, $run, $expected, $begun, $name) = @_;
	my ($status, $out, $err) = PaxosKV::Ctl::finish($run);
	if (like("$status $out", qr/^0 restored revision $expected/, "$name is restored") || diag($err))
	{
		$new->wait_until_formed;
		is(join("\n", $ledger->anomalies($new, $out =~ /revision (\d+)/, $begun)), '', '... to a state that the cluster had');
	}
	$new->stop(1);
	return $new->node(1)->clean_node;
}

sub has_socket { my ($run) = @_; return grep { (readlink($_) // '') =~ /^socket:/ } glob "/proc/$run->{handle}{KIDS}[0]{PID}/fd/*"; }

# A restore reads the directory before it connects, and the log again afterwards.  The partial file is renamed in between.
my $new = new_cluster();
my $new_ctl = PaxosKV::Ctl->new($new);
restart_archiver($old->wait_for_leader);
$ledger->make_progress;
my $archived_by = time;
wait_until_archived();
my ($partial) = glob "$archive/*.partial" or die 'the archive has no partial file';
$new->pause(1);
my $restore = $new_ctl->start('--timeout', $new->patience, 'restore', $archive);
$ledger->run_until('the restore to connect', sub { has_socket($restore) });
$archiver->{handle}->signal('TERM');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'the archiver stops');
ok(!-e $partial, '... and has renamed its partial file');
$new->resume(1);
$ledger->finish or die "waited in vain for the last replies\n" . $old->describe;
note $ledger->acknowledged, ' writes were acknowledged';
$old->stop($_) for $old->ids;
check_restored($new, $restore, qr/\d+/, $archived_by, 'the end of the archive');

for my $backup (@backups)
{
	my @sources = ([ $backup->{name}, $backup->{file} ]);
	# A base backup of the archive is at another revision, so this replays the log up to the state of an independent backup.
	push @sources, [ 'its revision in the archive', $archive, '--to-revision', $backup->{revision} ] if $rounds;
	for my $source (@sources)
	{
		my ($name, @arguments) = @$source;
		$new = new_cluster();
		check_restored($new, PaxosKV::Ctl->new($new)->start('restore', @arguments),
			"$backup->{revision}, state hash $backup->{hash}", $backup->{begun}, $name);
	}
}

done_testing();
