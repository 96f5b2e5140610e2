# A long lease keeps the time that has counted when leaders change and all nodes restart (K6).  Their number has a limit (K9).

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PaxosKV::Cluster->new(nodes => 3,
	conf => "paxoskv.election_timeout = 200\npaxoskv.heartbeat_interval = 40\npaxoskv.max_leases = 5\n");
my @ids = $cluster->ids;
$cluster->wait_until_connected($_) for @ids;

# ---------------------------------------------------------------- the limit

my @leases = map { $cluster->query(1, q{SELECT paxos_lease('1 h')}) } 1 .. 5;
my $refused = $cluster->answer(1, q{SELECT paxos_lease('1 h')});
is($refused->{state}, '54000', 'one lease too many');
like($refused->{err}, qr/too many leases.*paxoskv\.max_leases/s, '... is refused with the name of the limit');
is($cluster->answer(2, q{SELECT paxos_try_lock('one more')})->{state}, '54000', '... and so is a lock, on another node');
ok($cluster->answer(1, "SELECT paxos_keep_alive($leases[0])")->{ok}, 'those that are there can be kept alive');
$cluster->query(3, "SELECT paxos_end_lease($leases[0])");
ok($cluster->answer(1, q{SELECT paxos_lease('1 h')})->{ok}, 'the end of one makes room for another');
$cluster->query(1, 'SELECT paxos_end_lease(lease) FROM paxoskv.leases');

# ---------------------------------------------------------------- no leader stays for half of the ttl

my $ttl = 12;
my (%lease, %called, %lasted);

sub put_under_lease
{
	my ($key) = @_;
	my $begun = time;
	$called{$key} = $begun if $cluster->answer(1, "SELECT paxos_lease_put($lease{$key}, '$key', 'on')")->{ok};
	return;
}

sub look_for
{
	my ($seconds) = @_;
	for (my $until = time + $seconds; time < $until && keys %lasted < 2; sleep 0.3)
	{
		$lasted{$_} //= time - $called{$_} for grep { $cluster->get(1, $_) eq '' } keys %lease;
	}
	return;
}

for my $key ('left', 'renewed')
{
	$lease{$key} = $cluster->query(1, "SELECT paxos_lease('$ttl s')");
	put_under_lease($key);
}
my $round = 0;
$cluster->wait_for('both leases to end', sub {
		look_for(5);
		return 1 if keys %lasted == 2;
		put_under_lease('renewed') if ++$round == 1;
		my @killed = $round == 2 ? @ids : $cluster->wait_for_leader;
		$cluster->kill($_) for @killed;
		$cluster->start($_) for @killed;
		$cluster->wait_until_formed;
		return 0;
	});
note("they lasted $lasted{left} s and $lasted{renewed} s, through $round changes of the leader");
cmp_ok($lasted{left}, '>=', $ttl, 'a long lease ends though no leader stays, and not before its time');
cmp_ok($lasted{renewed}, '>=', $ttl, '... which begins anew with a sign of life');
ok($cluster->wait_for('the clock to go',
		sub { $cluster->query(1, q{SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:leases' AND key <> 'begun'}) == 0 }),
	'nothing is left of them');
done_testing();
