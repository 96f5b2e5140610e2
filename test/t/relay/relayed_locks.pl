# The lock of a relayed session passes on before its TTL only if the client is known to have gone (K8).

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PaxosKV::Physical->new;
my $ttl = 10;

sub holder
{
	my ($id, $lock) = @_;
	my $wire = $cluster->wire($id, application_name => $lock);
	ask($wire, "SELECT paxos_lock('$lock') > 0") eq 't' or die "could not take lock $lock";
	return $wire;
}

sub terminate { return $cluster->query(1, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '$_[0]'"); }

# Returns how long the lock is held from the beginning of the event on.
sub seconds_held
{
	my ($lock, $event) = @_;
	my $begun = time;
	$event->();
	$cluster->query($cluster->primary, "SELECT paxos_lock('$lock')");
	return time - $begun;
}

my $wire = holder(3, 'closed');
cmp_ok(seconds_held(closed => sub { undef $wire }), '<', $ttl, 'a client that disconnects releases its lock');
$wire = holder(3, 'terminated');
cmp_ok(seconds_held(terminated => sub { terminate('terminated') }), '<', $ttl, '... as does one that is told of its termination');

$wire = holder(3, 'stopped');
cmp_ok(seconds_held(stopped => sub { $cluster->stop(3) }), '<', $ttl, '... or whose node is shut down');
$cluster->start(3);
$cluster->settle;

$wire = holder(3, 'untold');
$cluster->freeze(3, $wire->pid);
cmp_ok(seconds_held(untold => sub { terminate('untold') }), '>=', $ttl, '... but not one whose relay cannot tell it');
$cluster->resume(3);

$wire = holder(3, 'frozen');
cmp_ok(seconds_held(frozen => sub { $cluster->pause(3) }), '>=', $ttl, 'the lock outlasts the session of a frozen node');
$cluster->resume(3);

# With more WAL than the only other node, node 1 is elected again.
$cluster->settle;
$wire = holder(3, 'restarted');
$cluster->freeze(3, $wire->pid);
$cluster->stop(2);
$cluster->hold_wal(1);
$cluster->wire(1)->send(PaxosKV::Wire::query('INSERT INTO t VALUES (1)'));
$cluster->wait_for_commits(1, 1);
cmp_ok(seconds_held(restarted => sub { $cluster->kill(1); $cluster->start(1) }), '>=', $ttl, '... and a restart of the primary');
$cluster->resume(3);

done_testing();
