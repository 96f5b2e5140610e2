# A node that has replayed everything may still be unable to serve as the primary.  The others are then preferred (M34).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $slots = 10;
my $cluster = PaxosKV::Primary->new(conf => "max_connections = ${\ (2 * $slots)}\nsuperuser_reserved_connections = $slots\n");
$cluster->as_app('CREATE TABLE t (n int)');

sub transfer_to { my ($id) = @_; return $cluster->try($id, "SELECT paxos_transfer_primary($id)"); }

# Returns sessions that take all the slots of ordinary roles, once the node has reported that.
sub fill
{
	my ($id) = @_;
	my @sessions = map { $cluster->client($id) } 1 .. $slots;
	$_->ask('SELECT') for @sessions;
	$cluster->comes_to_show($id, "SELECT split_part(value, ' ', 26) FROM paxoskv.kv WHERE key = 'primary/report/$id'", 1, "node $id is full");
	return @sessions;
}

subtest 'a writer of an earlier term has not exited' => sub {
	transfer_to(1);
	# If the next primary had to create the relay role, that backlog alone would make node 1 lag.
	$cluster->wait_for('the relay role', sub { $cluster->query(1, "SELECT oid FROM pg_roles WHERE rolname ^\@ 'paxoskv_relay'") });
	my $writer = $cluster->client(1);
	$writer->ask('BEGIN; INSERT INTO t VALUES (1)');
	my $pid = $cluster->query(1, "SELECT pid FROM pg_locks WHERE relation = 't'::regclass AND mode = 'RowExclusiveLock'");
	kill 'STOP', $pid;
	# The term keeper releases the term when it exits, and the writer holds up replay on its node from then on.
	$cluster->query(1, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper'");
	my $primary = $cluster->primary(not => 1);
	my $answer = $cluster->try($primary, "SET paxoskv.commit_timeout = '4s'; SELECT paxos_transfer_primary(1)");
	kill 'CONT', $pid;
	like($answer->{err}, qr/The primary and its sessions are unchanged/, 'a transfer to that node ends no session');
	ok(transfer_to(1)->{ok}, '... and succeeds once the writer is gone');
};

subtest 'no free connection slot' => sub {
	my @sessions = fill(2);
	like(transfer_to(2)->{err}, qr/no free connection slot/, 'a transfer is refused');
	is($cluster->primary, 1, '... and changes nothing');

	my $lingering = $cluster->client(1);
	$lingering->ask('SELECT');
	kill 'TERM', ($cluster->node(1)->pid_file)[0];
	is($cluster->wait_for('the handover', sub { my $id = $cluster->term_holder(3); $id > 1 && $id }), 3, 'a smart shutdown hands over to the other node');
	$cluster->stop(1);
	$cluster->start(1);

	push @sessions, fill(3);
	ok(transfer_to(3)->{ok}, 'a primary that is full stays the primary');
	push @sessions, fill(1);
	$cluster->stop(3);
	ok($cluster->try_as_app('INSERT INTO t VALUES (2)')->{ok}, 'a full node takes over if there is no other');

	undef @sessions;
	my ($secondary) = $cluster->secondaries;
	ok($cluster->wait_for('a transfer', sub { transfer_to($secondary)->{ok} }), 'a node is eligible again when it has free slots');
};

done_testing();
