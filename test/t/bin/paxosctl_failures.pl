# What paxosctl says of a write when nodes die, hang or are alone: done, certainly not done, or unknown, and always the truth.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use Test::More;
use Time::HiRes qw(sleep time);

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.election_timeout = '2s'\n");
$cluster->wait_until_formed;
my $all = PaxosKV::Ctl->new($cluster);
my $first = PaxosKV::Ctl->new($cluster, 1);

# How many commands of the log put this key.
sub puts_of { my ($key) = @_; return $cluster->query(2, "SELECT count(*) FROM paxos_log(max_rows => NULL) WHERE kind = 'put' AND key = '$key'"); }

# Node 1 catches up first, because a node that is behind hands out no request ID.
sub stop_apply
{
	my $pid = $cluster->worker_pid(1, 'apply');
	$cluster->query(1, 'SELECT paxos_sync()');
	CORE::kill('STOP', $pid);
	return $pid;
}

# Whether the key's row has this revision and was written once.
sub had_one_effect
{
	my ($key, $revision, $what) = @_;
	chomp $revision;
	is($cluster->query(2, "SELECT revision, create_revision FROM paxos_get_row('$key')"), "$revision|$revision", $what);
	return;
}

# ---------------------------------------------------------------- an answer that is lost

# Node 1 has a put chosen and does not come to apply it: then its server is killed.
my $apply = stop_apply();
my $run = $all->start('--timeout', 60, 'put', 'cut', 'once');
$cluster->wait_for('the put to be chosen', sub { $cluster->get(2, 'cut') eq 'once' });
$cluster->kill(1);
my ($status, $out, $err) = PaxosKV::Ctl::finish($run);
is("$status$err", 0, 'the connection is cut after a put has left: the next node has its answer');
had_one_effect('cut', $out, '... and it had one effect');
($status, $out, $err) = $all->run('put', 'after', 'the kill');
is("$status$err", 0, 'the first node is dead: the next one is asked');
$cluster->start(1);
$cluster->wait_until_formed;

# The same where no other node is named, and this one is back in time.
stop_apply();
$run = $first->start('--timeout', 60, 'put', 'alone', 'once');
$cluster->wait_for('the put to be chosen', sub { $cluster->get(2, 'alone') eq 'once' });
$cluster->kill(1);
$cluster->start(1);
($status, $out, $err) = PaxosKV::Ctl::finish($run);
is("$status$err", 0, 'a server that is killed and comes back is asked again');
had_one_effect('alone', $out, '... and the put had one effect');
$cluster->wait_until_formed;

# ... and where it does not come back.
stop_apply();
$run = $first->start('--timeout', 3, 'put', 'gone', 'once');
$cluster->wait_for('the put to be chosen', sub { $cluster->get(2, 'gone') eq 'once' });
$cluster->kill(1);
($status, $out, $err) = PaxosKV::Ctl::finish($run);
is($status, 3, 'a server that is killed and stays away: unknown');
my ($id) = $err =~ /it is not known whether the write was applied\nHINT:.*paxosctl outcome (\S+)$/m;
ok($id, '... which says how to find out') or diag $err;
is(join(' ', (PaxosKV::Ctl->new($cluster, 2)->run('outcome', $id))[ 0, 1 ]), "0 applied\n", '... and so it does');
($status, $out, $err) = $first->run('get', 'apple');
like("$status $err", qr/^2 .*(?:No such file|refused)/, 'a read from a dead server: not done');
$cluster->start(1);
$cluster->wait_until_formed;

# ---------------------------------------------------------------- a server that hangs

$cluster->pause(1);
my $begun = time;
($status, $out, $err) = $all->run('--timeout', 15, 'put', 'paused', 'once');
is("$status$err", 0, 'the first node hangs: the next one is asked');
cmp_ok(time - $begun, '<', 12, '... after some seconds');
($status, $out, $err) = $first->run('--timeout', 1, 'put', 'hangs', 'never');
like("$status $err", qr/^2 .*timed out (?:waiting for|while connecting)/, 'the only node hangs before a put has left: not done');
$cluster->resume(1);
$cluster->wait_until_formed;
is($cluster->get(2, 'hangs'), '', '... and it was not');

# ---------------------------------------------------------------- Ctrl-C

# The put is chosen and waits to be applied, so only the log can tell.
$apply = stop_apply();
$run = $all->start('--timeout', 60, 'put', 'stopped', 'once');
$cluster->wait_for('the put to be chosen', sub { $cluster->get(2, 'stopped') eq 'once' });
$run->{handle}->signal('INT');
($status, $out, $err) = PaxosKV::Ctl::finish($run);
CORE::kill('CONT', $apply);
is("$status$err", 0, 'Ctrl-C came too late, which another node knows');
had_one_effect('stopped', $out, '... with the revision');

# The majority is stopped: nobody can tell, and what was taken may be chosen later.
my ($leader, undef, $release) = $cluster->hold_others('leader', sub { });
$run = PaxosKV::Ctl->new($cluster, $leader)->start('--timeout', 60, 'put', 'held', 'once');
sleep 0.5;
$run->{handle}->signal('INT');
($status, $out, $err) = PaxosKV::Ctl::finish($run);
like($status, qr/^[23]$/, 'Ctrl-C while the majority is away') or diag $err;
$release->();
$cluster->wait_until_formed;
if ($status eq '3')
{
	like($err, qr/it is not known whether/, '... unknown: ' . ($cluster->get(2, 'held') eq 'once' ? 'it was applied' : 'it was not'));
}
else
{
	is(puts_of('held'), 0, '... certainly not done, and it was not') or diag $err;
}

# ---------------------------------------------------------------- the majority is lost

$cluster->kill($_) for 2, 3;
$cluster->wait_for('node 1 to know that it is alone', sub { $cluster->refuses(1) });
($status, $out, $err) = $all->run('--timeout', 2, 'put', 'lost', 'never');
like("$status $err", qr/^2 .*cannot reach a majority/, 'a put without a majority: not done');
like($err, qr/:\d+: connection to server/, '... with what is wrong with each node');
($status, $out, $err) = $all->run('--timeout', 2, 'get', 'cut');
like("$status $err", qr/^2 .*cannot reach a majority/, 'a read is refused');
is(($all->run('get', '--consistency', 'local', 'cut'))[1], "once\n", '... unless it may be old');
$run = $all->start('--timeout', 120, 'put', 'patient', 'once');
sleep 1;
$cluster->start($_) for 2, 3;
($status, $out, $err) = PaxosKV::Ctl::finish($run);
is("$status$err", 0, 'a put that waits is done when the majority is back');
had_one_effect('patient', $out, '... once');
is($cluster->get(1, 'lost'), '', '... and what was not done is not done later');

$cluster->wait_until_equal;
done_testing();
