# A node that has replayed everything may still be unable to serve as the primary.  The others are then preferred (M34).

use strict;
use warnings;

use PaxosKV::Primary;
use PaxosKV::Wire;
use Test::More;

my $slots = 10;
my $cluster = PaxosKV::Primary->new(conf => "max_connections = ${\ (2 * $slots)}\nsuperuser_reserved_connections = $slots\n"
	  . "paxoskv.relay_roles = app\n");
$cluster->as_app('CREATE TABLE t (n int)');

sub transfer_to { my ($id) = @_; return $cluster->try($id, "SELECT paxos_transfer_primary($id)"); }

sub open_pool { my ($id, $n) = @_; return map { PaxosKV::Wire->new($cluster->node($id), user => 'app') } 1 .. $n; }

# Opens local sessions, by default in all slots of ordinary roles.  Returns them once the node has reported that it is full.
sub fill
{
	my ($id, $n) = @_;
	my @sessions = map { $cluster->client($id) } 1 .. ($n // $slots);
	$_->ask('SELECT') for @sessions;
	$cluster->comes_to_show($id, "SELECT split_part(value, ' ', 26) FROM paxoskv.kv WHERE key = 'primary/report/$id'", 1, "node $id is full");
	return @sessions;
}

subtest 'a writer of an earlier term has not exited' => sub {
	# What a new cluster commits in the background would by itself make node 1 lag.
	$cluster->query($cluster->primary, 'SELECT paxos_verify()');
	transfer_to(3);
	my $writer = $cluster->client(1);
	my $pid = $writer->ask('SELECT pg_backend_pid()')->{value};
	my $keeper = $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper'");
	my ($postmaster) = $cluster->node(1)->pid_file;
	transfer_to(1);
	$writer->ask('BEGIN; INSERT INTO t VALUES (1)');
	# The term keeper releases the term when it exits.  Until it is restarted, its last report still says that the node is ready.
	$cluster->freeze(1, $pid, $postmaster);
	kill 'TERM', $keeper;
	$cluster->wait_for('another primary', sub { $cluster->term_holder(3) > 1 });
	my $term = $cluster->status(3, 'term');
	my $caller = $cluster->client(3);
	$caller->send("SET paxoskv.commit_timeout = '4s'; SELECT paxos_transfer_primary(1)");
	sleep 1;
	kill 'CONT', $postmaster;
	my $answer = $caller->await;
	$cluster->resume(1);
	is($answer->{state}, '55000', 'a transfer to that node fails');
	is($cluster->status(3, 'term'), $term, '... without ending the term');
	ok(transfer_to(1)->{ok}, '... and succeeds once the writer is gone');
};

subtest 'relayed sessions take most connection slots' => sub {
	my @pool = open_pool(2, $slots - 4);
	my @others = map { $cluster->client(2) } 1 .. 2;
	$_->ask('SELECT') for @others;
	my $count = "SELECT split_part(value, ' ', 2) FROM paxoskv.kv WHERE key = 'primary/alive'";
	$cluster->comes_to_show(2, $count, scalar @pool, 'the primary counts them');
	# By then, node 2 would have reported that it is full.
	sleep 2;
	ok(transfer_to(2)->{ok}, 'their node can take over, because they reuse their slots');
	is_deeply([ map { $_->ask(PaxosKV::Wire::query('SHOW paxoskv.node_id'))->{values}[0] } @pool ], [ (2) x @pool ], '... and they run there');

	my @sessions = fill(3, $slots - 4);
	like(transfer_to(3)->{err}, qr/too few free connection slots/, 'a node that has room for only some of them is refused');
	like($cluster->query(3, 'SELECT obstacle FROM paxoskv.read_successors() WHERE node_id = 3'), qr/too few free/, '... and is not offered as a successor');
	ok(transfer_to(1)->{ok}, 'the former primary has room');
	is($cluster->query(1, $count), scalar @pool, 'it counts the idle sessions that have yet to arrive');
};

subtest 'sessions need a second slot, because their role has changed' => sub {
	$cluster->query(1, 'ALTER ROLE app SUPERUSER');
	$cluster->query(2, 'SELECT paxos_sync()');
	my @pool = open_pool(2, $slots - 3);
	$cluster->query(1, 'ALTER ROLE app NOSUPERUSER');
	$cluster->wait_for('a transfer', sub { transfer_to(2)->{ok} });
	my @answers = map { $_->ask(PaxosKV::Wire::query('SHOW work_mem')) } @pool;
	my @ended = grep { $_->{state} ne '00000' } @answers;
	cmp_ok(scalar @ended, '>', 0, 'not all of them fit');
	like($_->{detail}, qr/needs a second connection slot/, '... and a session that finds no slot frees its own') for @ended;
	undef @pool;
	$cluster->wait_for('a transfer', sub { transfer_to(1)->{ok} });
};

subtest 'local sessions take all connection slots' => sub {
	my @sessions = fill(2);
	like(transfer_to(2)->{err}, qr/too few free connection slots/, 'a transfer is refused');
	is($cluster->primary, 1, '... and changes nothing');

	$cluster->comes_to_show(1, 'SELECT replay_lag_ms FROM paxoskv.read_successors() WHERE node_id = 3', 0, 'node 3 has caught up');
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
