# paxosctl's commands that wait: watch tells each change and goes on at another node, lock runs a program that nobody else runs at
# the same time, and ends it when the lock is lost.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep);

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_formed;
my $ctl = PaxosKV::Ctl->new($cluster);
my $directory = PostgreSQL::Test::Utils::tempdir();

sub out
{
	my (@arguments) = @_;
	my ($status, $out, $err) = $ctl->run(@arguments);
	die "paxosctl @arguments: $status\n$err" if $status ne '0';
	chomp $out;
	return $out;
}

sub wait_for_text
{
	my ($run, $text) = @_;
	return $cluster->wait_for($text, sub { $run->{handle}->pump_nb; index($run->{out}, $text) >= 0 });
}

# ---------------------------------------------------------------- watch

out('put', 'flags/a', 1);
my $watch = $ctl->start('watch', 'flags/');
wait_for_text($watch, "clear\nput flags/a 1\n");
out('put', 'flags/b', 'two words');
out('put', 'other', 1);
out('delete', 'flags/a');
wait_for_text($watch, "put flags/b two words\ndelete flags/a\n");
$cluster->kill(1);
out('put', 'flags/c', 3);
wait_for_text($watch, "delete flags/a\nput flags/c 3\n");
pass('watch goes on at another node, and tells nothing twice');
# Without its postmaster no statement can be cancelled, and each gets its answer.
my @postmasters = map { ($cluster->pids($_))[0] } 2, 3;
kill 'STOP', @postmasters;
$watch->{handle}->signal('INT');
my $ended = eval { $cluster->wait_for('the end of the watch', sub { $watch->{handle}->pump_nb; $watch->{err} =~ /canceled/ }) };
kill 'CONT', @postmasters;
ok($ended, 'Ctrl-C ends it, also where an answer is faster') or $watch->{handle}->signal('KILL');
PaxosKV::Ctl::finish($watch);
$cluster->start(1);
$cluster->wait_until_formed;

for (['--json', qr/^\{"kind": "put", "revision": \d+, "key": "lines", "value": "a\\nb", "create_revision": \d+, "seen": \d+\}$/m],
	['--csv', qr/\Akind,revision,key,value,create_revision,seen\nclear,.*\nput,\d+,lines,"a\nb",\d+,\d+\ndelete,/])
{
	my ($option, $expected) = @$_;
	my $rows = $ctl->start('watch', $option, 'lines');
	wait_for_text($rows, 'clear');
	out('put', 'lines', "a\nb");
	out('delete', 'lines');
	wait_for_text($rows, 'delete');
	like($rows->{out}, $expected, "watch $option");
	$rows->{handle}->signal('INT');
	PaxosKV::Ctl::finish($rows);
}

my $unaligned = $ctl->start('watch', '-At', 'flags/b');
$cluster->wait_for('whole lines', sub { $unaligned->{handle}->pump_nb; $unaligned->{out} =~ /\Aclear\|.*\nput\|\d+\|flags\/b\|two words\|.*\n\z/ });
pass('watch -At ends a line before the next event comes');
$unaligned->{handle}->signal('INT');
PaxosKV::Ctl::finish($unaligned);

my $program = $ctl->start('watch', 'flags/b', '--', 'sh', '-c', "cat >$directory/new && mv $directory/new $directory/\$PAXOS_EVENT");
$cluster->wait_for('the file', sub { -e "$directory/put" && slurp_file("$directory/put") eq 'two words' });
out('put', 'flags/b', "x\ny");
$cluster->wait_for('its new content', sub { slurp_file("$directory/put") eq "x\ny" });
pass('a program gets each value');
$program->{handle}->signal('INT');
PaxosKV::Ctl::finish($program);

# The example in the help, with a file of our own, and a command that records the file's content in place of a reload.
my ($example) = out('help', 'watch') =~ /^ +paxosctl watch config -- sh -c '(.*)'$/m or die 'the help has no example';
$example =~ s{/etc/}{$directory/}g;
$example =~ s{systemctl reload app}{cat $directory/app.conf};
out('put', @$_) for [ 'config', "first\n" ], [ 'config.old', "another key\n" ];
my $reloader = $ctl->start('watch', 'config', '--', 'sh', '-c', "echo \$PAXOS_EVENT; $example");
wait_for_text($reloader, "first\n");
out('delete', 'config');
wait_for_text($reloader, "delete\n");
out('put', 'config', "second\n");
wait_for_text($reloader, "second\n");
is($reloader->{out}, "clear\nput\nfirst\nput\ndelete\nput\nsecond\n", 'the example reloads only for a new value of its own key');
$reloader->{handle}->signal('INT');
PaxosKV::Ctl::finish($reloader);

# ---------------------------------------------------------------- leases

my $lease = out('lease', '--request-id', 'begin', '1 h');
is(out('lease', '--request-id', 'begin', '1 h'), $lease, 'the same request id, the same lease');
like(out('put', '--lease', $lease, '--if-absent', 'leader', 'a'), qr/^\d+$/, 'put under a lease and a condition');
is(($ctl->run('put', '--lease', $lease, '--if-absent', 'leader', 'b'))[0], 1, '... that does not hold');
like(out('put', '--lease', $lease, 'services/a', 'here'), qr/^\d+$/, 'put under a lease');
like(out('keep-alive', $lease), qr/^00:5\d:/, 'keep-alive');
is(out('end', '--request-id', 'end', $lease), 1, "end, call $_") for 1, 2;
is(($ctl->run('get', $_))[0], 1, "... takes $_ along") for 'services/a', 'leader';
is(($ctl->run('end', $lease))[0], 1, 'there is none any more');
is(($ctl->run('put', '--lease', $lease, 'services/a', 'here'))[0], 2, '... to put a key under');
like(($ctl->run('put', '--lease', $lease, '--if-absent', 'leader', 'a'))[2], qr/or the lease has ended/, '... under a condition either');

# ---------------------------------------------------------------- lock

my @racers = map { $ctl->start('lock', 'race', '--', 'sh', '-c', "mkdir $directory/race && sleep 0.2 && rmdir $directory/race && echo \$PAXOS_TOKEN") } 1 .. 4;
my @results = map { [ PaxosKV::Ctl::finish($_) ] } @racers;
is(join(' ', map { $_->[0] } @results), '0 0 0 0', 'four programs run one after the other') or diag(map { $_->[2] } @results);
my %tokens = map { $_->[1] => 1 } @results;
is(scalar(keys %tokens), 4, '... each with a token of its own');
is(($ctl->run('lock', 'x', '--', 'sh', '-c', 'exit 7'))[0], 7, 'the exit status is the program\'s');
is(($ctl->run('lock', 'x'))[0], 2, 'without a program');
is(($ctl->run('lock', 'x', '--', '/nowhere'))[0], 127, '... or with one that is not there');

my $holder = $ctl->start('lock', 'lost', '--', 'sh', '-c', 'echo runs; exec sleep 600');
wait_for_text($holder, 'runs');
$cluster->query($_, q{SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 18}) for $cluster->ids;
my ($status, undef, $err) = PaxosKV::Ctl::finish($holder);
is($status, 3, 'a program is ended when its lock is lost');
like($err, qr/connection that held the lock was lost/, '... and it says so');

# A script whose worker has left its session and ignores SIGTERM.  Returns the run and the PIDs of the worker and the supervisor.
sub start_job
{
	my ($ending, @options) = @_;
	unlink "$directory/worker";
	my $worker = qq{trap "" TERM; echo \$\$ >$directory/worker; exec sleep 600};
	my $script = "(setsid sh -c '$worker' >/dev/null 2>&1 &); until [ -s $directory/worker ]; do sleep 0.05; done; echo \$PPID; $ending";
	my $run = $ctl->start(@options, 'lock', 'job', '--', 'sh', '-c', $script);
	wait_for_text($run, "\n");
	return ($run, slurp_file("$directory/worker") + 0, $run->{out} + 0);
}

# What the next holder of the lock sees of a process.
sub seen_by_next_holder { return out('lock', 'job', '--', 'sh', '-c', "kill -0 $_[0] 2>/dev/null && echo running || echo gone"); }

my ($job, $worker, $supervisor) = start_job('exit 7');
is(seen_by_next_holder($worker), 'gone', 'a background process ends before the lock passes on');
like(join('|', PaxosKV::Ctl::finish($job)), qr/^7\|.*terminated the background processes/s, '... with a notice and the program\'s exit status');

($job, $worker) = start_job('sleep 600');
$job->{handle}->signal('KILL');
is(seen_by_next_holder($worker), 'gone', '... also if paxosctl is killed');
PaxosKV::Ctl::finish($job);

($job, $worker, $supervisor) = start_job('sleep 600');
kill 'KILL', $supervisor;
is(seen_by_next_holder($worker), 'gone', '... or its supervisor');
is((PaxosKV::Ctl::finish($job))[0], 3, '... which gives exit status 3');

($job, $worker) = start_job('sleep 600');
$cluster->query($_, q{SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 18}) for $cluster->ids;
is((PaxosKV::Ctl::finish($job))[0], 3, 'the connection is lost');
ok(!kill(0, $worker), '... and the worker has ended');

$cluster->node($_)->safe_psql('postgres', 'CREATE ROLE locker LOGIN; GRANT EXECUTE ON FUNCTION paxos_lock, paxos_unlock TO locker')
  for $cluster->ids;
is(out('-U', 'locker', 'lock', 'job', '--', 'sh', '-c', 'sleep 1.5; echo done'), 'done', 'a role that may only lock passes the check');
for ([ 'a superuser', 0 ], [ 'that role', 0, '-U', 'locker' ], [ 'that role, with a new holder', 1, '-U', 'locker' ])
{
	my ($who, $contended, @options) = @$_;
	($job, $worker) = start_job('sleep 600', @options);
	my $next = $contended && $ctl->start('lock', 'job', '--', 'sh', '-c', "while kill -0 $worker 2>/dev/null; do sleep 0.05; done");
	$cluster->wait_for('the queue', sub { $cluster->query(1, q{SELECT count(*) FROM paxoskv.locks WHERE name = 'job'}) == 1 + $contended });
	$cluster->query(1, q{SELECT paxos_end_lease(min(token)) FROM paxoskv.locks WHERE name = 'job'});
	like(join('|', PaxosKV::Ctl::finish($job)), qr/^3\|.*lock "job" was ended/s, "paxos_end_lease() is noticed by $who");
	ok(!kill(0, $worker), '... and the worker has ended');
	PaxosKV::Ctl::finish($next) if $next;
}
is(($ctl->run('lock', 'job', '--', 'sh', '-c', '"$@" $PAXOS_TOKEN', 'sh', $ctl->command('end')))[0], 3,
	'a lock that ends just before the program does is reported too');
done_testing();
