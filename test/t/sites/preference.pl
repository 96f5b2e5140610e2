# Leadership returns to the preferred node, unless an administrator has moved it (G8, G9).

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(conf => "paxoskv.election_timeout = '500ms'\n");
my $where = 'SELECT leader_id FROM paxos_status()';

sub comes_to { return $cluster->comes_to_show(2, $where, @_); }

sub log_of { return slurp_file($cluster->node($_[0])->logfile); }

$cluster->wait_for('node 2 to lead', sub { $cluster->answer(1, 'SELECT paxos_transfer_leader(2)')->{ok} });
$cluster->query(1, 'SELECT paxos_alter_node(3, preference => 2), paxos_alter_node(1, preference => -1)');
comes_to(3, 'the preferred node becomes the leader');
is($cluster->query(3, q{SELECT string_agg(preference::text, ' ' ORDER BY node_id) FROM paxoskv.nodes}), '-1 0 2', 'the view shows preferences');

$cluster->stop(3);
comes_to(2, 'at its shutdown, the leadership goes to the next in preference');
like(log_of(3), qr/node 2 leads, as node 3 shuts down/, '... directly');
$cluster->start(3);
comes_to(3, 'it returns after its restart');

# The unit tests show that no time ends an override; here, the preferred node gets several turns to undo it.
$cluster->query(3, 'SELECT paxos_transfer_leader(1)');
$cluster->query(1, 'SELECT pg_sleep(3)');
is($cluster->query(2, $where), 1, 'a transfer overrides preferences');

$cluster->kill(1);
$cluster->wait_for_leader(not => 1);
$cluster->start(1);
$cluster->wait_until_formed;
$cluster->wait_until_connected(2);
$cluster->query(2, 'SELECT paxos_transfer_leader(2)');
$cluster->query(2, 'SELECT paxos_alter_node(2, voter => false)');
ok($cluster->wait_for_leader(not => 2), 'a leader that becomes a replica gives way');
$cluster->put(1, 'apple', 'green');
is($cluster->get(2, 'apple'), 'green', '... and goes on applying');

done_testing();
