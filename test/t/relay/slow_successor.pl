# The caller of paxos_transfer_primary() learns of its success even if the successor is slow to begin serving (M37).

use strict;
use warnings;

use PaxosKV::Relay;
use Test::More;

my $cluster = PaxosKV::Relay->new(nodes => 3);
$cluster->change('GRANT paxoskv_admin TO app');

my $commit_timeout = 3;
my $caller = $cluster->wire(3, 'paxoskv.commit_timeout' => "${commit_timeout}s");
my $idle_replay = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv replay worker' AND wait_event_type = 'Extension'";
my $replay = $cluster->wait_for('an idle replay worker', sub { $cluster->query(2, $idle_replay) });
kill 'STOP', $replay;
END { kill 'CONT', $replay if $replay; }

$caller->send(PaxosKV::Wire::query('SELECT paxos_transfer_primary(2)'));
$cluster->comes_to_show(3, "SELECT value FROM paxoskv.kv WHERE key = 'primary/term'", 2, 'the successor claims the term');
# This outlasts both the caller's time limit for the claim and the relay's wait for the last replies of a former primary.
sleep 3 * $commit_timeout + 1;
kill 'CONT', $replay;

is($caller->await->{state}, '00000', 'a relayed call succeeds once the successor serves');
is($caller->ask(PaxosKV::Wire::query('SHOW paxoskv.node_id'))->{values}[0], 2, '... and its session moves there');

done_testing();
