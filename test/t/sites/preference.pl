# Leadership and the primary return to the preferred node, unless an administrator has moved them (G8, G9).

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.election_timeout = '500ms'\n");
my $where = 'SELECT leader_id, primary_id FROM paxos_status()';

sub comes_to { return $cluster->comes_to_show(2, $where, @_); }

sub log_of { return slurp_file($cluster->node($_[0])->logfile); }

$cluster->as_app('CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)');
$cluster->query(1, 'SELECT paxos_transfer_primary(2)');
$cluster->query(3, 'SELECT paxos_sync()');
$cluster->pause_replay(3);
$cluster->as_app('INSERT INTO orders VALUES (3)');
$cluster->query(1, 'SELECT paxos_alter_node(3, preference => 2), paxos_alter_node(1, preference => -1)');
$cluster->wait_for('node 3 to lead', sub { $cluster->status(2, 'leader_id') eq '3' });
$cluster->query(1, 'SELECT pg_sleep(2)');
unlike(log_of(3), qr/is asking node/, 'a preferred leader does not ask for the term while its replay lags');
$cluster->resume(3);
comes_to('3|3', 'the preferred node becomes the leader and the primary');
is($cluster->query(3, q{SELECT string_agg(preference::text, ' ' ORDER BY node_id) FROM paxoskv.nodes}), '-1 0 2', 'the view shows preferences');

$cluster->stop(3);
comes_to('2|2', 'at its shutdown, both go to the next in preference');
like(log_of(3), qr/node 2 leads, as node 3 shuts down/, '... directly');
$cluster->start(3);
comes_to('3|3', 'both return after its restart');

# The unit tests show that no time ends an override; here, the primary's keeper gets several turns to undo it.
$cluster->query(3, 'SELECT paxos_transfer_primary(1)');
$cluster->query(1, 'SELECT pg_sleep(3)');
is($cluster->query(2, $where), '1|1', 'a transfer of the primary overrides preferences');

$cluster->kill(1);
$cluster->wait_for('a new primary', sub { $cluster->status(2, 'primary_id') =~ /^[23]$/ });
$cluster->start(1);
$cluster->wait_until_formed;
$cluster->wait_until_connected(2);
$cluster->query(2, 'SELECT paxos_transfer_primary(2)');
$cluster->query(2, 'SELECT paxos_alter_node(2, voter => false)');
ok($cluster->wait_for('another primary', sub { $cluster->status(2, 'primary_id') =~ /^[13]$/ }), 'a primary that becomes a replica gives way');
$cluster->as_app('INSERT INTO orders VALUES (2)');
$cluster->is_same_everywhere('the replica replays');

done_testing();
