# A backup and an archive of each older major version in majors/ of the tests' directory are restored on the tests' own version.
# "tools/check-majors --upgrades" provides those servers.
use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my @older = sort glob "$ENV{TESTDIR}/majors/*/pg";
plan skip_all => 'there is no server of an older major version: tools/check-majors --upgrades' if !@older;

sub write_data
{
	my ($cluster, $round) = @_;
	$cluster->query(1, "SELECT paxos_put('$round/' || i, 'größe ' || i, request_id => '$round' || i) FROM generate_series(1, 20) AS i");
	$cluster->query(1, "SELECT paxos_put('$round/large', repeat(md5('$round'), 50000)), paxos_delete('$round/13')");
	return;
}

sub data
{
	my ($cluster, $id) = @_;
	return $cluster->query($id, q{SELECT paxos_sync() > 0;
		SELECT key, md5(value), revision, written_at FROM paxoskv.kv WHERE partition = 'default' ORDER BY key});
}

sub take_backup
{
	my ($ctl, $file) = @_;
	my ($status, undef, $err) = $ctl->run('backup', $file);
	die "backup failed: $err" if $status ne '0';
	return ($ctl->run('backup', '--verify', $file))[1] =~ /^verified (revision (\d+), state hash \w+)$/;
}

sub check_restore
{
	my ($name, $nodes, $state, $expected, @source) = @_;
	my $new = PaxosKV::Cluster->new(nodes => $nodes);
	like(join(' ', PaxosKV::Ctl->new($new)->run('restore', @source)), qr/^0 restored $state$/m, "$name has the same state hash");
	$new->wait_until_formed;
	is(data($new, $_), $expected, "... and node $_ has the same keys") for $new->ids;
	return $new;
}

for my $path (@older)
{
	my ($major) = $path =~ m{/(\d+)/pg$};
	my $directory = PostgreSQL::Test::Utils::tempdir();
	my $old = PaxosKV::Cluster->new(nodes => 1, install_path => $path);
	my $ctl = PaxosKV::Ctl->new($old);
	is($old->query(1, q{SELECT current_setting('server_version_num')::int / 10000}), $major, "the source runs PostgreSQL $major");
	write_data($old, 'early');
	my ($early_state) = take_backup($ctl, "$directory/early.pxb");
	my $early = data($old, 1);

	my $archiver = $ctl->start('archive', "$directory/archive");
	$old->wait_for('the base backup', sub { () = glob "$directory/archive/*.pxb" });
	write_data($old, 'late');
	my ($late_state, $revision) = take_backup($ctl, "$directory/late.pxb");
	my $late = data($old, 1);
	my @archive = ("$directory/archive", '--to-revision', $revision);
	$old->wait_for("revision $revision in the archive", sub { ($ctl->run('restore', '--dry-run', @archive))[0] eq '0' });
	$archiver->{handle}->signal('TERM');
	PaxosKV::Ctl::finish($archiver);
	$old->stop(1);

	check_restore("the backup of $major", 1, $early_state, $early, "$directory/early.pxb")->stop(1);
	my $new = check_restore("the archive of $major", 3, $late_state, $late, @archive);
	take_backup(PaxosKV::Ctl->new($new), "$directory/newer.pxb");
	$new->stop($_) for $new->ids;

	$old = PaxosKV::Cluster->new(nodes => 1, install_path => $path);
	like(join(' ', PaxosKV::Ctl->new($old)->run('restore', "$directory/newer.pxb")),
		qr/^2 .*cannot restore a backup of PostgreSQL \d+ on PostgreSQL $major/s, "$major refuses a backup of a newer version");
	is($old->get(1, 'early/1'), '', '... and stays open and empty');
	$old->stop(1);
}

done_testing();
