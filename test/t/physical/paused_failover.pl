# "paxosctl pause" keeps the primary where it is, and "transfer-primary --force" moves it all the same (U55, U56).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PaxosKV::Wire;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "paxoskv.primary_timeout = '1s'\n");

sub ctl { my ($id, @words) = @_; my ($status, $out, $err) = PaxosKV::Ctl->new($cluster, $id)->run(qw(-d postgres), @words); return "$status $out$err"; }
sub primaries { return join '', grep { $cluster->try($_, 'SELECT pg_is_in_recovery()')->{out} eq 'f' } $cluster->up_ids; }

like(ctl(2, 'pause'), qr/^0 .*is paused/s, 'a standby can pause failover');
$cluster->transfer(1);
like(ctl(3, 'health'), qr/^1 .*Automatic failover is paused/s, '... and health reports that');
$cluster->change('INSERT INTO t VALUES (1); SELECT paxos_alter_node(3, preference => 1)');

$cluster->stop(1);
sleep 3;
is(primaries(), '', 'nobody takes over from a primary that is stopped');
$cluster->start(1);
is($cluster->settle, 1, '... and it is its own successor');

$cluster->kill(1);
sleep 3;
is(primaries(), '', 'nobody takes over from one that has crashed');
like(ctl(2, qw(transfer-primary 2)), qr/^2 .*primary does not answer.*--force 2/s, 'a transfer fails, and says what to do');
like(ctl(3, qw(transfer-primary --force 2)), qr/^0 \d+/, 'a forced one succeeds');
is($cluster->query(2, 'TABLE t'), 1, '... with all commits');
$cluster->start(1);
$cluster->settle;

my $session = PaxosKV::Wire->new($cluster->node(3), user => 'app');
ask($session, 'BEGIN; INSERT INTO t VALUES (2)');
like(ctl(2, qw(transfer-primary --force 1)), qr/^0 \d+/, 'a forced transfer does not wait for an open transaction');
like(ask($session, 'COMMIT'), qr/^(40001|ended)/, '... which fails');
is($cluster->query($cluster->settle, 'TABLE t'), 1, '... and has no effect');

# The postmaster hangs, so the standbys cannot reconnect, but the primary goes on renewing its lease.
my @senders = split ' ', $cluster->query(1, 'SELECT pid FROM pg_stat_replication');
my $postmaster = (split /\n/, slurp_file($cluster->node(1)->data_dir . '/postmaster.pid'))[0];
$cluster->freeze(1, $postmaster);
kill 'TERM', @senders;
sleep 3;
like(ctl(2, qw(transfer-primary --force 2)), qr/^0 \d+/, 'a forced transfer replaces a primary that its standbys cannot reach');
$cluster->resume(1);
$cluster->settle;
$cluster->transfer(1);
$cluster->settle;

# The pause outlasts a restart of all nodes, after which none has ever seen a primary.
$cluster->query(1, 'SELECT paxos_trim()');
$cluster->stop($_) for 1 .. 3;
$cluster->start(2, 3);
sleep 3;
is(primaries(), '', 'a cluster that starts without its primary waits for it');
like(ctl(2, qw(transfer-primary --force 2)), qr/^0 \d+/, '... unless a transfer is forced');
$cluster->start(1);
$cluster->settle;

$cluster->kill(2);
like(ctl(1, 'resume'), qr/^0 .*has resumed/s, 'failover can be resumed without a primary');
ok($cluster->primary(not => 2), '... and then takes place');
is($cluster->query($cluster->primary, "SELECT count(*) FROM paxos_health() WHERE \"check\" = 'pause'"), 0, '... and health no longer reports a pause');
like($cluster->try($cluster->primary, 'SET ROLE app; SELECT paxos_set_failover(false)')->{err}, qr/permission denied/, 'an application cannot pause it');

done_testing();
