# "paxosctl backup" and "paxosctl restore" with keys, leases and request IDs.
use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir();
my $file = "$directory/it's a backup.pxb";
my $old = PaxosKV::Cluster->new(nodes => 3);
my $ctl = PaxosKV::Ctl->new($old, 2);

sub write_file
{
	my ($path, $bytes) = @_;
	open my $handle, '>:raw', $path or die "$path: $!";
	print $handle $bytes;
	close $handle or die "$path: $!";
	return $path;
}

$old->query(
	1, q{
	SELECT paxos_put('key' || i, repeat(md5(i::text), 10)) FROM generate_series(1, 300) AS i;
	SELECT paxos_put('large', (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 90000) AS i));
	SELECT paxos_lease_put(paxos_lease('1 h'), 'leased', 'here')});
my $once = q{SELECT paxos_put('once', 'only', request_id => 'first try')};
my $first_answer = $old->query(1, $once);
$old->query(2, 'CREATE ROLE plain LOGIN; CREATE ROLE backer LOGIN REPLICATION');
my $hash = $old->wait_until_equal;
my $data = q{
	SELECT paxos_sync() > 0;
	SELECT md5(string_agg((key, value, revision, create_revision, written_at)::text, '' ORDER BY key)), count(*)
	FROM paxoskv.kv WHERE partition = 'default' AND key <> 'leased'};
my $expected = $old->query(1, $data);

# ---------------------------------------------------------------- taking one

my ($status, $out, $err) = $ctl->run('-U', 'plain', 'backup', $file);
like("$status $err", qr/^2 .*permission denied.*REPLICATION/s, 'an ordinary role cannot take a backup');
is_deeply([ slurp_dir($directory) ], [ grep { /^\./ } slurp_dir($directory) ], '... and no file is left');
($status, $out, $err) = $ctl->run('-U', 'backer', 'backup', $file);
is($status, 0, 'a role with REPLICATION can') or diag($err);
is((stat $file)[2] & oct(777), oct(600), '... and only the owner can read the file');
like(($ctl->run('backup', '--verify', $file))[1], qr/state hash \Q$hash\E$/, "--verify finds the cluster's state hash");
like(($ctl->run('backup', '--list', '-At', $file))[1], qr/^keys\|303$/m, '--list');
IPC::Run::run([ $ctl->command('backup', '-') ], '>', '/dev/full', '2>', \$err);
like($err, qr/could not write to standard output: No space/, 'a full disk is reported');
my $cursors = join ';', map { "DECLARE c$_ CURSOR FOR SELECT length(paxos_backup()); FETCH c$_" } 1 .. 3;
like($old->try(2, "BEGIN; $cursors")->{err}, qr/too many backups/, 'stalled backups cannot take all background workers');

# A pipe that nobody reads stops the backup among the keys.
$old->query(
	2, q{SELECT paxos_put('k' || i, (SELECT string_agg(md5(i || '.' || j), '') FROM generate_series(1, 90000) AS j), 'filler')
	FROM generate_series(1, 5) AS i});
open my $pipe, '-|:raw', $ctl->command('-q', 'backup', '-') or die "paxosctl: $!";
read $pipe, my $start, 100;
my $keys = $old->query(2, q{SELECT count(*) FROM paxoskv.kv WHERE partition NOT LIKE 'paxoskv:%'});
$old->put(2, 'meanwhile', 'x');
write_file("$directory/slow", $start . do { local $/ = undef; <$pipe> });
ok(close $pipe, 'a write does not fail a running backup');
like(($ctl->run('backup', '--list', '-At', "$directory/slow"))[1], qr/^keys\|$keys$/m, '... and is not in it');

my $postmaster = (split /\n/, slurp_file($old->node(2)->data_dir . '/postmaster.pid'))[0];
kill 'STOP', $postmaster;
my $terminated = $ctl->start('backup', "$directory/terminated");
$old->wait_for('the temporary file', sub { my @files = glob "$directory/terminated*"; scalar @files });
$terminated->{handle}->signal('TERM');
is((PaxosKV::Ctl::finish($terminated))[0], 2, 'SIGTERM ends a backup');
kill 'CONT', $postmaster;
is_deeply([ glob "$directory/terminated*" ], [], '... and leaves no file');

my $last_revision = $old->put(1, 'later', 'not in the backup');
($status, $out, $err) = $ctl->run('restore', $file);
like("$status $err", qr/^2 .*cluster that holds data.*Nothing was changed.*HINT/s, 'a cluster with data refuses a restore');
is($old->get(3, 'later'), 'not in the backup', '... and keeps working');
$old->stop($_) for $old->ids;

# ---------------------------------------------------------------- bad files

my $new = PaxosKV::Cluster->new(nodes => 3);
$ctl = PaxosKV::Ctl->new($new, 3, 1, 2);
my $bytes = slurp_file($file);
my $middle = int(length($bytes) / 2);
my %bad = (
	'truncated' => [ substr($bytes, 0, $middle), qr/truncated/ ],
	'short of its last byte' => [ substr($bytes, 0, -1), qr/truncated/ ],
	'bit-flipped' => [ $bytes ^ ("\0" x $middle . "\4"), qr/is damaged/ ],
	'followed by more' => [ "$bytes\n", qr/Other data follows/ ],
	'foreign' => [ 'PGDMP' . 'x' x 100, qr/not a paxoskv backup.*pg_restore/s ],
	'empty' => [ '', qr/is empty/ ]);
for my $kind (sort keys %bad)
{
	my $path = write_file("$directory/bad", $bad{$kind}[0]);
	is(($ctl->run('backup', '--verify', $path))[0], 1, "--verify rejects a file that is $kind");
	like(join(' ', $ctl->run('restore', $path)), qr/^2 .*$bad{$kind}[1]/s, '... and so does restore');
}
is($new->get(1, 'key1'), '', 'the cluster is still open and empty');

# ---------------------------------------------------------------- an interrupted restore

sub interrupt_restore
{
	my ($name) = @_;
	like(join(' ', $ctl->run_with(substr($bytes, 0, -100), 'restore', '-')), qr/^2 .*truncated.*stays closed/s, $name);
	return;
}

interrupt_restore('a pipe that breaks leaves the cluster closed');
for my $id ($new->ids)
{
	$new->wait_for("node $id to close", sub { $new->try($id, 'SELECT paxos_sync()')->{err} =~ /restor/ });
	ok(!$new->try($id, q{SELECT paxos_put('a', 'b')})->{ok}, "node $id refuses writes");
}
($status, $out, $err) = $ctl->run('restore', '--cancel');
is($status, 0, '--cancel reopens it') or diag($err);
$new->wait_until_formed;    # the command returns as soon as one node has opened
$new->put(1, 'a', 'b');
$new->query(2, q{SELECT paxos_delete('a')});

interrupt_restore('a second restore is interrupted');
$new->kill($_) for $new->ids;
$new->start(3);
$new->wait_for('node 3', sub { $new->try(3, 'SELECT paxos_sync()')->{err} =~ /restor/ });
like(
	join(' ', PaxosKV::Ctl->new($new, 3)->run('restore', $file)),
	qr/^2 .*not heard from a majority/s,
	'a node that cannot ask the others does not load a backup');
$new->start(1, 2);
$new->wait_for('the closed cluster', sub { $new->try(3, 'SELECT paxos_sync()')->{err} =~ /waiting for a backup/ });

# ---------------------------------------------------------------- a complete one

($status, $out, $err) = $ctl->run('restore', $file);
like("$status $out", qr/^0 restored revision \d+, state hash \Q$hash\E$/, 'it can be repeated after a crash of all nodes')
  or diag($err);
$new->wait_until_formed;
is($new->query($_, $data), $expected, "node $_ has the keys, revisions and times") for $new->ids;
is($new->get(1, 'leased'), '', 'leases have ended');
is($new->query(2, $once), $first_answer, 'request IDs are remembered');
cmp_ok($new->put(1, 'fresh', 'x'), '>', $last_revision + 1e12, 'revisions continue far above those of the old cluster');
$new->kill(3);
$new->wait_for_leader(not => 3);
$new->put(1, 'without', 'node 3');
$new->start(3);
$new->wait_until_formed;
$new->wait_until_equal;
is(($ctl->run('verify'))[0], 0, 'the cluster survives the loss of the node that restored it');

done_testing();
