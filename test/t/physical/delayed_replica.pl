# A replica can have recovery_min_apply_delay, through switchovers and restarts, and a voter ignores it (U57).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Physical;
use PaxosKV::Wire;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 4);
my $verdict = 'SELECT string_agg(verdict || coalesce(problem, $$$$), $$ $$) FROM paxos_health() WHERE verdict <> $$healthy$$';
my $state = 'SELECT state FROM paxoskv.stat_physical WHERE node_id = 4';

sub set_delay
{
	my ($id, $delay) = @_;
	$cluster->query($id, $_) for "ALTER SYSTEM SET recovery_min_apply_delay = '$delay'", 'SELECT pg_reload_conf()';
	return;
}

set_delay($_, '1h') for 2, 4;
$cluster->change('INSERT INTO t VALUES (1)');
$cluster->is_everywhere('TABLE t', 1, 'voters ignore a delay');

$cluster->query(1, 'SELECT paxos_alter_node(4, voter => false)');
$cluster->wait_for('the delay', sub { $cluster->query(1, "SELECT pg_current_xact_id()") && $cluster->query(1, $state) eq 'delayed' });
$cluster->query(1, 'DROP TABLE t');
is($cluster->query(4, 'TABLE t'), 1, 'a replica still has a table that was dropped');
$cluster->comes_to_show(1, $verdict, '', '... and the cluster is healthy');
like(PaxosKV::Wire->new($cluster->node(4), user => 'app')->login->{first_error}, qr/^57P03 .*delayed replica/, 'it sends applications to another node');

$cluster->query(4, 'SELECT pg_wal_replay_pause()');
$cluster->transfer(2);
$cluster->wait_for('node 1 to stream', sub { $cluster->query(2, "SELECT count(*) FROM paxoskv.stat_physical WHERE state = 'streaming'") == 2 });
is($cluster->query(4, 'SELECT n, pg_is_wal_replay_paused() FROM t'), '1|t', 'a switchover ends neither the delay nor a pause');

set_delay(4, '1s');
$cluster->comes_to_show(4, 'SELECT pg_get_wal_replay_pause_state()', 'paused', 'the pause takes effect when the delay has passed');
set_delay(4, '1h');
sleep 11;
$cluster->comes_to_show(2, $verdict, '', '... and the cluster stays healthy');
like(join('', PaxosKV::Ctl->new($cluster, 1 .. 3)->run(qw(-d postgres restart --all))), qr/^2.*would end the pause/s, '... but a restart is refused');
my ($status, $out, $err) = PaxosKV::Ctl->new($cluster, 1 .. 3)->run(qw(-d postgres settings set work_mem 7MB));
is($status, 0, 'a shared setting does not wait for it') or diag $err;
$cluster->query(4, 'SELECT pg_wal_replay_resume()');
$cluster->wait_for('the restart to be allowed', sub { $cluster->try(2, 'SELECT paxoskv.check_restart()')->{ok} });
($status, $out, $err) = PaxosKV::Ctl->new($cluster, 1 .. 3)->run(qw(-d postgres restart --all));
is($status, 0, 'it takes part in a rolling restart') or diag $err;
is($cluster->query(4, 'TABLE t'), 1, '... and serves its old data afterwards');
$cluster->comes_to_show($cluster->primary, $verdict, '', '... in a healthy cluster');

set_delay(4, 0);
$cluster->is_everywhere("SELECT to_regclass('t')", '', 'without the delay, it catches up');
$cluster->comes_to_show(4, 'SHOW work_mem', '7MB', '... also with the shared settings');
is($cluster->rejoins(4), '', '... and needs no clone');

done_testing();
