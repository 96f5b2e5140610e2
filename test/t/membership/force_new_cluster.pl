# A forced new cluster (C15) and a removal (C14) at their edges: a majority that answers and can't write; a log that ends with a
# stop sign which drops the survivor; a call that is given up; a command of a node that hears of its removal only by a table.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

# So that a node counts as alive for a while after it has fallen silent.
my $patient = "paxoskv.election_timeout = '10s'\n";

sub force
{
	my ($cluster, $id) = @_;
	return $cluster->try($id, q{SELECT paxos_force_new_cluster(current_setting('paxoskv.cluster_name'), 'two disks burnt')});
}

# ---- two disks stall

my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [ 2, 3 ]);
$cluster->wait_for('node 1 to lead', sub { $cluster->try(1, 'SELECT paxos_transfer_leader(1)')->{ok} });
$cluster->wait_until_equal;
$cluster->fault($_, 'sync hold /segment') for 2, 3;
$cluster->wait_for('the majority to be missed',
	sub { $cluster->try(1, q{SET paxoskv.commit_timeout = '1s'; SELECT paxos_put('a', 'b')}); $cluster->refuses(1) });
like(force($cluster, 1)->{err}, qr/can reach a majority/, 'no new cluster where a majority answers whose disks stall');
$cluster->kill($_) for $cluster->ids;

# ---- the survivor was about to leave

$cluster = PaxosKV::Cluster->new(nodes => 3, conf => $patient);
my $leader = $cluster->wait_until_formed;
my @others = grep { $_ != $leader } $cluster->ids;
$cluster->put($leader, 'fig', 'blue');
$cluster->wait_until_equal;
my $end_hold = $cluster->hold_table($leader, 'paxoskv.kv');
my $caller = $cluster->patient_client($others[0]);
$caller->send("SELECT paxos_remove_node($leader)");
$cluster->wait_for('the removal to be declared', sub { $cluster->query($others[0], 'SELECT count(*) FROM paxoskv.changes') });
$cluster->pause($_) for @others;
$end_hold->();
$cluster->wait_for('the leader to propose its own removal', sub { slurp_file($cluster->node($leader)->logfile) =~ /changing cluster membership/ });
$cluster->kill($_) for @others;

# ---- a call that is given up

$cluster->wait_for('the majority to be missed', sub { $cluster->refuses($leader) });
sleep 11;    # the outage from which on such a call is carried out
my $worker = $cluster->worker_pid($leader, 'consensus');
my $admin = $cluster->patient_client($leader);
my $pid = $cluster->ask($admin, 'SELECT pg_backend_pid()')->{value};
kill 'STOP', $worker;
$admin->send(q{SELECT paxos_force_new_cluster(current_setting('paxoskv.cluster_name'), 'a slip')});
$cluster->wait_for('the call to wait, and be canceled',
	sub { $cluster->query($leader, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Extension'") });
is(($cluster->answers_of($admin))[0]{state}, '57014', 'a call is canceled while the worker stands still');
kill 'CONT', $worker;
my $said = $cluster->wait_for('the worker to find it', sub { (slurp_file($cluster->node($leader)->logfile) =~ /(is forcing|did not force) a new (?:single-node )?cluster/)[0] });
is($said, 'did not force', '... and is not carried out afterwards');

$cluster->wait_for('the survivor to begin a new cluster', sub { force($cluster, $leader)->{ok} });
$cluster->put($leader, 'plum', 'red');
is($cluster->get($leader, 'fig') . ' ' . $cluster->get($leader, 'plum'), 'blue red', 'a survivor that was about to leave takes writes');
$cluster->stop($leader);

# ---- removed while it waits for a command

$cluster = PaxosKV::Cluster->new(nodes => 3, links => 1, faults => [ 1, 2 ], conf => $patient . "paxoskv.segment_size = '1MB'\n");
$cluster->wait_for('node 1 to lead', sub { $cluster->try(1, 'SELECT paxos_transfer_leader(1)')->{ok} });
$cluster->put(3, 'fig', 'blue');
my $writer = $cluster->patient_client(3);
my $commands = $cluster->status(3, 'commands');
$cluster->fault($_, 'sync hold /segment') for 1, 2;
$writer->send(q{SELECT paxos_put('fig', 'green')});
$cluster->wait_for('the command to be under way', sub { $cluster->status(3, 'commands') > $commands });
$cluster->cut([ 1, 3 ], [ 2, 3 ]);
$cluster->wait_for('node 3 to be cut off', sub { $cluster->query(3, 'SELECT count(*) FROM paxoskv.nodes WHERE connected') == 1 });
$cluster->fault($_) for 1, 2;
$cluster->query(1, 'SELECT paxos_remove_node(3)');
$cluster->put(1, 'plum', 'red');
for my $id (1, 2)
{
	$cluster->wait_for("node $id to forget the old epoch",
		sub { $cluster->query($id, 'SELECT paxos_trim() > max(slot) FROM paxoskv.configurations') eq 't' });
}
$cluster->expect_snapshot(3);
$cluster->cut;
is(($cluster->answers_of($writer))[0]{state}, '40003', 'a table does not tell what became of a command, so that is unknown');

done_testing();
