# "paxosctl backup --verify --restore" on files and an archive, and archiving beside a base backup that has not finished.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $directory = PostgreSQL::Test::Utils::tempdir();
my ($file, $archive) = ("$directory/backup", "$directory/archive");
my $cluster = PaxosKV::Cluster->new(nodes => 1);
my $ctl = PaxosKV::Ctl->new($cluster);

sub prove { return join ' ', $ctl->run('backup', '--verify', '--restore', @_); }

$cluster->query(1, q{SELECT paxos_put('key' || i, repeat('x', i * 1000)) FROM generate_series(1, 100) AS i});
$ctl->run('backup', $file);
like(join('|', $ctl->run('backup', '--verify', $file)), qr/^0\|verified [^\n]*\n\|.*only the checksums/, 'the plain form says what it checks');
my $report = prove($file);
like($report, qr/^0 .*compared by state hash: keys \(100\)/s, 'the keys are compared');

PaxosKV::Cluster::write_lines("$directory/faults", 'sync hold base.tmp');
my $archiver = do {
	local @ENV{qw(LD_PRELOAD PAXOSKV_DISK_FAULTS)} = ("$ENV{TESTDIR}/disk_faults.so", "$directory/faults");
	$ctl->start('archive', $archive);
};
$cluster->wait_for('a log file', sub { () = glob "$archive/*.partial" });
is_deeply([ glob "$archive/*.pxb" ], [], 'the log is archived while the first base backup waits');
$archiver->{handle}->signal('KILL');
$archiver->{handle}->finish;
$archiver = $ctl->start('archive', $archive);
$cluster->wait_for('the base backup of the restarted archiver', sub { () = glob "$archive/*.pxb" });

sub archived
{
	my ($sql) = @_;
	$cluster->query(1, $sql);
	my $revision = $cluster->put(1, 'marker', 'x');
	$cluster->wait_for('the archiver', sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, $archive))[0] == 0 });
	return $archive;
}

archived(q{SELECT paxos_delete_prefix('key1')});
my ($base) = glob "$archive/*.pxb";
append_to_file($base =~ s{(\d{10,})([^/]*)$}{'0' x (length($1) - 1) . "1$2"}er, 'damaged');
$report = prove($archive);
like($report, qr/^0 .*keys \(100\).*not compared: the archived log/s, 'an archive');
like($report, qr/not checked: older base backups \(1\)/, '... of which the older files are not read');

archived(q{SELECT paxos_put('key1', 'replayed'), paxos_lease_put(paxos_lease('1 h'), 'key10', 'leased')});
my $last_good = $cluster->query(1, 'SELECT paxos_sync()');
archived(q{SELECT paxos_delete('key10'), paxos_put('key1', 'mistake'), paxos_put('key11', 'mistake')});
like(join(' ', $ctl->run('restore', $archive, '--to-revision', $last_good, '--prefix', 'key1')), qr/^0 /, 'some keys are restored from it');
is($cluster->query(1, q{SELECT key, value FROM paxos_prefix('key1')}), 'key1|replayed', '... as its log left them, not as its base backup has them');
$archiver->{handle}->signal('INT');
PaxosKV::Ctl::finish($archiver);

for my $name ('a,b', 'x' x 100)
{
	local $ENV{TMPDIR} = "$ENV{TMPDIR}/$name";
	mkdir $ENV{TMPDIR};
	like(prove($file), qr/^2 .*Set TMPDIR/s, 'a directory that cannot hold a socket is refused');
}

is_deeply([ glob "$ENV{TMPDIR}/paxosctl.*" ], [], 'no temporary server is left');

done_testing();
