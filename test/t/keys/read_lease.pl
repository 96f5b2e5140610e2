# Read leases: linearizable reads that need no other node, and are never stale.
use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(default_reads => 1);
my $leader = $cluster->wait_for_leader;
my ($holder, $other) = grep { $_ != $leader } $cluster->ids;
my $impatient = q{SET paxoskv.commit_timeout = '300ms';};
my $lease_reads = q{SELECT coalesce(sum(calls), 0) FROM paxoskv.stat_calls WHERE kind = 'read_lease'};

sub set_lease
{
	my ($length) = @_;
	$cluster->query($holder, "ALTER SYSTEM SET paxoskv.read_lease = '$length'");
	$cluster->query($holder, 'SELECT pg_reload_conf()');
	$cluster->wait_for('the reload', sub { $cluster->query($holder, 'SHOW paxoskv.read_lease') eq $length });
	return;
}

# Returns the statement's output if it ran under the lease.
sub under_lease
{
	my ($statement) = @_;
	my $before = $cluster->query($holder, $lease_reads);
	my $answer = $cluster->try($holder, "$impatient $statement");
	return $answer->{ok} && $cluster->query($holder, $lease_reads) > $before ? $answer->{out} : undef;
}

sub await_lease { return $cluster->wait_for('a read under the lease', sub { under_lease(q{SELECT paxos_get('quiet')}) }); }

$cluster->put($leader, $_, 'old') for 'quiet', 'busy';
$cluster->get($holder, 'quiet') for 1 .. 5;
is($cluster->query($holder, $lease_reads), 0, 'read leases are off by default');

set_lease('10s');
is(await_lease(), 'old', 'a reload turns them on');
my $alone = $cluster->wait_for(
	'a read without the other nodes',
	sub {
		await_lease();
		my @workers = map { $cluster->worker_pid($_, 'consensus') } $leader, $other;
		kill 'STOP', @workers;
		my $value = under_lease(q{SELECT paxos_get('quiet')});
		kill 'CONT', @workers;
		return $value;
	});
is($alone, 'old', 'a lease read needs no other node');

is($cluster->wait_for('a query under the lease', sub { under_lease(q{SELECT value FROM paxoskv.data WHERE key = 'quiet'}) }),
	'old', 'plain queries use the lease');

# ---------------------------------------------------------------- a holder that has heard of a write, but not applied it

my $apply = $cluster->worker_pid($holder, 'apply');
await_lease();
kill 'STOP', $apply;
$cluster->put($leader, 'busy', 'new');
is($cluster->try($holder, "$impatient SELECT paxos_get('busy')")->{state}, '53000', 'a read waits for a write to its key');
is($cluster->try($holder, "$impatient SELECT * FROM paxos_prefix('q')")->{state}, '53000', 'a range read waits for all writes');
kill 'CONT', $apply;
is($cluster->get($holder, 'busy'), 'new', 'both continue when it is applied');

# An election's no-op can change any key, as far as a lease read knows, so this may take several attempts.
my $notices;
my $unaffected = $cluster->wait_for(
	'a read beside a write to another key',
	sub {
		$cluster->query($holder, 'SELECT paxos_sync()');
		kill 'STOP', $apply;
		$cluster->put($leader, 'busy', 'newer');
		$cluster->query($leader, q{SELECT paxos_put('first', 'key', 'fresh')});
		my $value = under_lease(q{SELECT paxos_get('quiet')});
		$notices = $cluster->try($holder, "$impatient SELECT paxos_get('second', 'fresh')")->{err};
		kill 'CONT', $apply;
		return $value;
	});
is($unaffected, 'old', 'a read of another key does not wait');
unlike($notices, qr/no keys/, '... nor does it call a partition empty that it has not waited for');

# ---------------------------------------------------------------- a holder that goes away

# A grant of 10 s is renewed every 2.5 s, so a write would have to wait for longer than this.
await_lease();
$cluster->stop($holder);
ok($cluster->try($leader, q{SET paxoskv.commit_timeout = '7s'; SELECT paxos_put('busy', 'old')})->{ok},
	'a clean shutdown returns the lease');
$cluster->node($holder)->append_conf('postgresql.auto.conf', "paxoskv.read_lease = '2s'");
$cluster->start($holder);

await_lease();
$cluster->get($holder, 'busy');
my $consensus = $cluster->worker_pid($holder, 'consensus');
kill 'STOP', $consensus;
$cluster->put($leader, 'busy', 'unheard');
is($cluster->try($holder, "$impatient SELECT paxos_get('busy')")->{state},
	'53000', 'a write that a holder cannot hear of is acknowledged only after its lease has ended');
kill 'CONT', $consensus;
is($cluster->get($holder, 'busy'), 'unheard', 'the holder catches up');

set_lease('0');
is(under_lease(q{SELECT paxos_get('quiet')}), undef, 'a reload turns them off');

done_testing();
