# A cluster keeps a primary while all of its voters wait for their replacements.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;
$cluster->as_app('CREATE TABLE t (a int)');

sub accepts_writes
{
	my ($name, @ids) = @_;
	my $write = sub { grep { $cluster->try($_, 'INSERT INTO t VALUES (1)')->{ok} } @ids };
	return ok(eval { $cluster->wait_for($name, $write) }, $name);
}

# Declares a new node as the only one, and keeps it from copying the data while the checks run.
sub replace_all_by
{
	my ($id, $member, $checks) = @_;
	my $address = $cluster->new_server($id);
	my $worker = $cluster->worker_pid($id, 'apply');
	kill 'STOP', $worker;
	$cluster->try($member, "SET statement_timeout = '3s'; SELECT paxos_set_nodes('$id=$address')");
	$cluster->wait_for('the declaration', sub { $cluster->query($member, "SELECT count(*) FROM paxoskv.changes WHERE node_id = $id") });
	$checks->();
	kill 'CONT', $worker;
	return accepts_writes("node $id takes over when it has the data", $id);
}

$cluster->try($primary, "SET statement_timeout = '3s'; SELECT paxos_set_nodes('7=127.0.0.1:1,8=127.0.0.1:2,9=127.0.0.1:3')");
is($cluster->query($primary, 'SELECT count(*) FROM paxoskv.changes'), 6, 'three nodes are to come, and three to go');
accepts_writes('the primary keeps serving', $primary);
ok($cluster->try($primary, "SELECT paxos_transfer_primary($secondary)")->{ok}, 'a switchover works');
accepts_writes('... and the new primary serves', $secondary);

replace_all_by(4, $secondary, sub { accepts_writes('a cluster that shrinks to one new node keeps serving', 1 .. 3) });
for my $id (1 .. 3) { $cluster->wait_for("the removal of node $id", sub { $cluster->status($id, 'role') eq 'removed' }) }
$cluster->forget_node($_) for 1 .. 3;
replace_all_by(5, 4, sub { accepts_writes('so does a single node that is being replaced', 4) });

done_testing();
