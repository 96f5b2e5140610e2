# M44: while only one of three voters runs a newer major version of PostgreSQL, it becomes the primary only as a last resort.
use strict;
use warnings;

use PaxosKV::Majors qw(server_trees run_pg_upgrade);
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my @trees = server_trees();
plan skip_all => 'there is no server of an older major version: tools/check-majors --upgrades' if @trees == 1;

my $cluster = PaxosKV::Primary->new(install_path => $trees[0]{path}, conf => "paxoskv.primary_timeout = '3s'\n");
$cluster->query(1, $_) for 'SELECT paxos_transfer_primary(1)', 'CREATE TABLE t (a int)';
$cluster->query(1, 'CREATE VIEW v AS SELECT 1');
$cluster->query(3, 'SELECT paxos_sync()');
run_pg_upgrade($cluster, 3, @trees[ 0, -1 ], '--link');
$cluster->start(3);

sub obstacle_of { return "SELECT obstacle FROM paxoskv.read_successors() WHERE node_id = $_[0]"; }

my $obstacle = 'Its major version of PostgreSQL is too new until a majority of the voters is upgraded.';
$cluster->comes_to_show($_, obstacle_of(3), $obstacle, "node $_ knows that the upgraded node cannot take over") for 1, 3;
like($cluster->answer($_, 'SELECT paxos_transfer_primary(3)')->{err}, qr/55000.*\Q$obstacle/s, "node $_ refuses a transfer to it") for 1, 3;

my $rename = "SELECT paxos_sync(); SET paxoskv.new_objects = local; UPDATE pg_class SET relname = 'renamed' WHERE relname = 'v'";
$cluster->expect([ $cluster->ids ], 'difference stall snapshot');
$cluster->query(2, $rename);
like($cluster->disagreements, qr/public\.(v|renamed)/, 'the nodes still compare which objects exist');
$cluster->wait_for('the repair', sub { $cluster->try(2, 'TABLE v')->{ok} });
$cluster->expect_no_more;

$cluster->query(1, 'SELECT paxos_alter_node(3, preference => 5)');
$cluster->wait_for('node 3 to lead', sub { $cluster->query(3, 'SELECT role FROM paxos_status()') eq 'leader' });
$cluster->kill(1);
is($cluster->primary(not => 1), 2, 'a failover chooses the older node, although the newer one is preferred');
$cluster->comes_to_show(2, q{SELECT count(*) FROM paxos_health() WHERE "check" = 'successor'}, 1, '... which has no successor');
$cluster->start(1);
$cluster->comes_to_show(2, obstacle_of(1), '', '... until the other older node is back');

my $session = PaxosKV::Session->new($cluster->node(2), 'postgres');
$session->run($cluster->patience, 'SELECT 1');
kill 'TERM', ($cluster->node(2)->pid_file)[0];
$cluster->wait_for('a handover', sub { $cluster->term_holder(1) =~ /[13]/ });
is($cluster->term_holder(1), 1, 'a smart shutdown hands over to the older node too');
$cluster->stop(2);
$cluster->start(2);
unlike(slurp_file($cluster->node(3)->logfile), qr/to transfer the primary to this node/, 'the preferred node has never asked for the term');

my $find_keeper = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper' AND wait_event_type = 'Extension'};
my @keepers = map { my $id = $_; $cluster->wait_for('a term keeper', sub { $cluster->query($id, $find_keeper) }) } 1, 2;
END { kill 'CONT', @keepers; }
kill 'STOP', @keepers;
is($cluster->primary(not => 1), 3, 'if no older node claims the term, the newer one does');
kill 'CONT', splice @keepers;
$cluster->query(3, 'INSERT INTO t VALUES (1)');
my $problem = q{SELECT verdict, node_id FROM paxos_health() WHERE "check" = 'version'};
$cluster->comes_to_show(1, $problem, 'degraded|3', '... which paxos_health() reports');
$cluster->query(1, 'SELECT paxos_transfer_primary(1)');
is($cluster->query(1, $problem), '', '... until the primary is transferred back');

$cluster->query(3, "SELECT paxos_set_nodes('3=127.0.0.1:${\ $cluster->peer_port(3)}')");
$cluster->comes_to_show(3, 'SELECT primary_id FROM paxos_status()', 3, 'older voters that are being removed do not count');

done_testing();
