# K8: a deposed primary that resumes does not renew the leases of its former sessions.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "paxoskv.election_timeout = 1s\npaxoskv.primary_timeout = 3s\n");
my $old = $cluster->primary;
my $renewed = "SELECT revision FROM paxoskv.kv WHERE partition = 'paxoskv:leases' AND key = 'node/$old'";

my $holder = $cluster->client($old);
$holder->ask(q{SELECT paxos_lock('report')});
my $first = $cluster->query($old, $renewed);
$cluster->wait_for('a renewal', sub { $cluster->query($old, $renewed) > $first });

# The keeper resumes first, before the node can learn of the new term.
my $keeper = $cluster->query($old, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv lease keeper'");
$cluster->pause($old);
my $new = $cluster->primary(not => $old);
my $before = $cluster->query($new, $renewed);
sleep 3;    # until the renewal is due
kill 'CONT', $keeper;
sleep 1;
$cluster->resume($old);
$cluster->wait_for('the lock to pass on', sub { $cluster->query($new, q{SELECT paxos_try_lock('report', '1 h')}) });
is($cluster->query($new, $renewed), $before, 'the former primary has renewed nothing');
done_testing();
