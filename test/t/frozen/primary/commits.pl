# Sessions on the primary behave as on one server, and a COMMIT is either reported truthfully or reported as unknown (M3 to M7, M19,
# M20).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(links => 1);
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;
$cluster->as_app(<<'SQL');
CREATE TABLE accounts (id int PRIMARY KEY, balance int);
INSERT INTO accounts VALUES (1, 100), (2, 100);
CREATE TABLE journal (id bigserial, note text);
CREATE SEQUENCE pool;
SQL

sub client_of { my ($id) = @_; return $cluster->patient_client($id); }
sub term { return $cluster->query($_[0], "SELECT revision FROM paxoskv.kv WHERE key = 'primary/term'"); }
sub notes { return $cluster->query($_[0], "SELECT count(*) FROM journal WHERE note = '$_[1]'"); }

sub wait_until_waiting
{
	my ($id, $pid, $type) = @_;
	$cluster->wait_for("session $pid to wait",
		sub { $cluster->query($id, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid") eq $type });
	return;
}

sub cut_off { my ($id) = @_; return $cluster->cut(map { [ $id, $_ ] } grep { $_ != $id } $cluster->ids); }

my ($one, $two) = (client_of($primary), client_of($primary));
my ($pid_one, $pid_two) = map { $_->ask('SELECT pg_backend_pid()')->{value} } $one, $two;

subtest 'locks are PostgreSQL\'s own' => sub {
	$one->ask('BEGIN; SELECT FROM accounts WHERE id = 1 FOR UPDATE');
	is($two->ask('SELECT id FROM accounts ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED')->{value}, 2, 'SKIP LOCKED');
	$two->send('UPDATE accounts SET balance = balance + 1 WHERE id = 1 RETURNING balance');
	wait_until_waiting($primary, $pid_two, 'Lock');
	$one->ask('UPDATE accounts SET balance = balance + 10 WHERE id = 1; COMMIT');
	is($two->await->{value}, 111, 'READ COMMITTED waits, and rechecks the row');

	$_->ask('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT sum(balance) FROM accounts') for $one, $two;
	$one->ask('UPDATE accounts SET balance = 0 WHERE id = 1');
	$two->ask('UPDATE accounts SET balance = 0 WHERE id = 2');
	my $term = term($primary);
	is(join(' ', map { $_->ask('COMMIT')->{state} } $one, $two), '00000 40001', 'write skew fails at COMMIT');
	is($cluster->query($secondary, 'SELECT sum(balance) FROM accounts'), 100, '... on all nodes');

	my $answer = $cluster->try_as_app(<<'SQL');
BEGIN;
CREATE TEMP TABLE parent (id int PRIMARY KEY) ON COMMIT DELETE ROWS;
CREATE TEMP TABLE child (id int REFERENCES parent);
INSERT INTO journal (note) VALUES ('fails late');
COMMIT;
SQL
	is($answer->{state}, '0A000', 'an ON COMMIT action that fails');
	is(notes($secondary, 'fails late') . ' ' . term($primary), "0 $term", '... fails before the transaction is submitted');
};

# After its submission, a commit writes to the queue.  A predicate lock there would make this one a pivot, too late to abort it.
subtest 'a SERIALIZABLE reader of the queue cannot abort a submitted COMMIT' => sub {
	my $term = term($primary);
	$two->ask('BEGIN ISOLATION LEVEL SERIALIZABLE');
	is($two->ask('SELECT count(*) FROM paxoskv.replay_queue')->{state}, '0A000', 'the query is refused');
	$one->ask('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT sum(balance) FROM accounts');
	$cluster->query($primary, 'BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE accounts SET balance = balance WHERE id = 1; COMMIT');
	is($one->ask("INSERT INTO journal (note) VALUES ('pivot'); COMMIT")->{state}, '00000', 'the writer commits');
	$two->ask('ROLLBACK');
	is(term($primary), $term, '... and the term continues');
	is($cluster->try($primary, 'BEGIN ISOLATION LEVEL SERIALIZABLE; COPY paxoskv.replay_queue TO STDOUT')->{state}, '0A000', 'COPY is refused too');
	is($cluster->try($primary, 'BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE paxoskv.replay_queue')->{state}, '00000', 'lower levels can read it');
};

subtest 'keys join a transaction' => sub {
	$one->ask("SET paxoskv.in_transaction = 'join'");
	$one->ask("BEGIN; INSERT INTO journal (note) VALUES ('with key'); SELECT paxos_put('k', 'v')");
	is($cluster->get($secondary, 'k'), '', 'the key waits for COMMIT');
	is($one->ask('COMMIT')->{state}, '00000', 'COMMIT');
	is($cluster->get($secondary, 'k') . notes($secondary, 'with key'), 'v1', '... writes both');
	$one->ask("BEGIN; INSERT INTO journal (note) VALUES ('conflict'); SELECT paxos_delete('k')");
	$cluster->put($secondary, 'k', 'changed');
	is($one->ask('COMMIT')->{state}, '40001', 'a key that was changed meanwhile fails the COMMIT');
	is(notes($primary, 'conflict') . notes($secondary, 'conflict'), '00', '... with its rows');
	my $token = $one->ask("SELECT paxos_lock('job')")->{value};
	$one->ask($_) for "BEGIN; INSERT INTO journal (note) VALUES ('locked')",
	  qq{SELECT paxos_txn('[{"lock": "job", "token": $token}]', '[]', '[]'), paxos_unlock('job')};
	$cluster->suspend_worker($primary, 'lease keeper');
	is($one->ask('COMMIT')->{state}, '00000', 'a COMMIT that releases a lock');
	is($cluster->query($secondary, "SELECT paxos_try_lock('job') IS NOT NULL"), 't', '... does not leave that to the lease keeper');
	$cluster->resume($primary);
	$one->ask('RESET paxoskv.in_transaction');

	$cluster->query($primary, "SELECT paxos_define('CREATE TABLE everywhere (id int PRIMARY KEY)')");
	is($one->ask('BEGIN; INSERT INTO replicated.everywhere VALUES (1); DELETE FROM accounts; COMMIT')->{state},
		'0A000', 'one transaction cannot use both modes');
	$one->ask('ROLLBACK');
	$cluster->query($secondary, 'SELECT paxos_sync()');
	is($cluster->query($secondary, 'INSERT INTO replicated.everywhere VALUES (1) RETURNING id'),
		1, 'schema "replicated" is still writable on a secondary');
	$cluster->query($primary, 'SELECT paxos_sync()');
	my $term = term($primary);
	$one->ask("BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE replicated.everywhere; INSERT INTO journal (note) VALUES ('stale')");
	$cluster->query($primary, 'DELETE FROM replicated.everywhere');
	my $state = $one->ask('COMMIT')->{state};
	is("$state " . notes($secondary, 'stale'), '40001 0', 'a conflict in that schema fails the COMMIT before it is submitted');
	$cluster->query($primary, "SELECT paxos_clear_all(current_setting('paxoskv.cluster_name'))");
	is(term($primary), $term, 'paxos_clear_all() leaves the term alone');
};

subtest 'transaction IDs' => sub {
	my $sql = "BEGIN; SET LOCAL paxoskv.transaction_id = 'order-1'; INSERT INTO journal (note) VALUES ('once'); COMMIT";
	$cluster->as_app($sql);
	like($cluster->query($secondary, "SELECT paxos_outcome('order-1')"), qr/^\(?applied/, 'any node knows the outcome');
	is($cluster->try_as_app($sql)->{state}, '22023', 'a repetition is refused');
	is(notes($secondary, 'once'), 1, '... and changes nothing');

	my $begin = "BEGIN; SET LOCAL paxoskv.in_transaction = 'join'; SET LOCAL paxoskv.transaction_id =";
	my $outcome = sub { $cluster->query($secondary, "SELECT outcome FROM paxos_outcome('$_[0]', give_up => true)") };
	$cluster->query($primary, "$begin 'keys'; SELECT paxos_put('only', 'key'); COMMIT");
	is($outcome->('keys') . ' ' . $cluster->get($secondary, 'only'), 'applied key', 'a transaction that writes only keys has an outcome');
	is($cluster->try($primary, "$begin 'keys'; SELECT paxos_put('only', 'again'); COMMIT")->{state}, '22023', '... and cannot be repeated');
	$one->ask("$begin 'loser'; SELECT paxos_delete('only')");
	$cluster->put($secondary, 'only', 'changed');
	is($one->ask('COMMIT')->{state} . ' ' . $outcome->('loser'), '40001 not applied', 'so has one that loses a conflict');
	is($cluster->try($secondary, "$begin 'elsewhere'; SELECT paxos_put('only', ''); COMMIT")->{state}, '25006', 'a secondary cannot record it');
	is($cluster->try($primary, "$begin 'local'; SELECT pg_current_xact_id(), paxos_put('only', ''); COMMIT")->{state},
		'0A000', '... nor can the primary, if it may have changed local tables');
	is($cluster->try($primary, "$begin 'skew'; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; TABLE journal; SELECT paxos_put('only', ''); COMMIT")->{state},
		'0A000', '... or if its reads have to be checked');
	is($cluster->get($secondary, 'only'), 'changed', '... so these write nothing');
};

subtest 'a submitted COMMIT cannot be canceled' => sub {
	my $term = term($primary);
	my $release = $cluster->hold_table($primary, 'paxoskv.replay_queue');
	$one->send("INSERT INTO journal (note) VALUES ('canceled')");
	wait_until_waiting($primary, $pid_one, 'Extension');
	$cluster->query($primary, "SELECT pg_cancel_backend($pid_one)");
	$release->();
	is($one->await->{state}, '00000', 'it succeeds');
	is(notes($secondary, 'canceled') . ' ' . term($primary), "1 $term", '... and the term continues');
};

subtest 'parts of an aborted transaction are removed' => sub {
	$one->ask("SET paxoskv.transaction_id = 'order-1'");
	is($one->ask("INSERT INTO journal (note) SELECT repeat('x', 1000) FROM generate_series(1, 3000)")->{state},
		'22023', 'the last part is refused');
	$one->ask('RESET paxoskv.transaction_id');
	$cluster->comes_to_show($_, 'SELECT count(*) FROM paxoskv.replay_queue', 0, "the queue of node $_ becomes empty")
	  for $cluster->ids;
};

subtest 'a crash that loses local commits' => sub {
	$cluster->query($primary, "ALTER SYSTEM SET wal_writer_delay = '10s'; SELECT pg_reload_conf()");
	$one->ask("INSERT INTO journal (note) VALUES ('crash')") for 1 .. 20;
	$cluster->kill($primary);
	$cluster->start($primary);
	is($cluster->as_app("SELECT count(*) FROM journal WHERE note = 'crash'"), 20, 'each is there exactly once');
	$cluster->is_same_everywhere('after the crash');
};

subtest 'a primary that is cut off' => sub {
	$cluster->query($_, "ALTER SYSTEM SET paxoskv.primary_timeout = '3s'; SELECT pg_reload_conf()") for $cluster->ids;
	my $old = $cluster->primary;
	$cluster->comes_to_show($old, "SELECT value FROM paxoskv.kv WHERE key = 'primary/alive'", 3000, 'the timeout is published');
	my ($writer, $holder, $drawer) = map { client_of($old) } 1 .. 3;
	$holder->ask('BEGIN; SELECT pg_advisory_lock(1); UPDATE accounts SET balance = -1');
	my $drawn = $drawer->ask("BEGIN; SELECT nextval('pool') FROM generate_series(1, 50) ORDER BY 1 DESC")->{value};
	$writer->ask("INSERT INTO journal (id, note) VALUES ($drawn, 'number of another session')");
	cut_off($old);
	my $answer = $writer->ask("BEGIN; SET LOCAL paxoskv.transaction_id = 'in doubt'; "
		  . "INSERT INTO journal (note) VALUES ('in doubt'); COMMIT");
	isnt($answer->{state}, '00000', 'COMMIT does not succeed');
	my ($other) = grep { $_ != $old } $cluster->ids;
	$cluster->wait_for('a new primary', sub { my $id = $cluster->term_holder($other); $id != 0 && $id != $old });
	isnt($holder->ask('SELECT 1')->{state}, '00000', 'the old term\'s sessions have ended');
	my $new = $cluster->term_holder($other);
	cmp_ok($cluster->query($new, "SELECT nextval('pool')"), '>', $drawn, 'a number that another session stored is not repeated');
	$cluster->query($new, 'UPDATE accounts SET balance = balance + 1');
	isnt($cluster->try($old, 'SET paxoskv.commit_timeout = 200; SELECT * FROM accounts')->{state},
		'00000', 'the old primary serves no stale read');
	$cluster->cut;
	$cluster->is_same_everywhere('after the partition');
	my $outcome = $cluster->query($other, "SELECT outcome FROM paxos_outcome('in doubt', give_up => true)");
	is(notes($old, 'in doubt'), $outcome eq 'applied' ? 1 : 0, "the transaction ID tells its fate: $outcome");
};

subtest 'a command that arrives after its term' => sub {
	my $old = $cluster->primary;
	my ($other) = $cluster->secondaries;
	my $writer = client_of($old);
	my $pid = $writer->ask("BEGIN; INSERT INTO journal (note) VALUES ('late'); SELECT pg_backend_pid()")->{value};
	my $commits = "SELECT count(*) FROM paxos_log(NULL, 100000) WHERE node_id = $old AND kind = 'transaction'";
	my $keeper = $cluster->query($old, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper'");
	my $consensus = $cluster->worker_pid($old, 'consensus');
	my $before = $cluster->query($other, $commits);

	# The command waits for the consensus worker, and the backend, which is stopped too, cannot withdraw it.
	kill 'STOP', $consensus;
	$writer->send('COMMIT');
	wait_until_waiting($old, $pid, 'Extension');
	kill 'STOP', $pid, $keeper;
	$cluster->wait_for('a new primary', sub { my $id = $cluster->term_holder($other); $id != 0 && $id != $old });
	kill 'CONT', $consensus;
	$cluster->wait_for('the command to be chosen', sub { $cluster->query($other, $commits) > $before });
	kill 'CONT', $pid, $keeper;
	isnt($writer->await->{state}, '00000', 'is not acknowledged');
	$cluster->query($_, 'ALTER SYSTEM RESET paxoskv.primary_timeout; SELECT pg_reload_conf()') for $cluster->ids;
	is(join('', map { notes($_, 'late') } $cluster->ids), '000', '... and has no effect');
};

subtest 'an orphan' => sub {
	my $old = $cluster->primary;
	my $writer = client_of($old);
	my $pid = $writer->ask('SELECT pg_backend_pid()')->{value};
	my $term = term($old);
	my $apply = $cluster->worker_pid($old, 'apply');

	# Ending the term from outside is the only way to abort a transaction that was submitted.
	kill 'STOP', $apply;
	# With an ID, it has to wait for apply.
	$writer->send("SET paxoskv.transaction_id = 'orphan'; INSERT INTO journal (note) VALUES ('orphan')");
	my ($other) = $cluster->secondaries;
	$cluster->wait_for('the replay on another node', sub { notes($other, 'orphan') == 1 });
	$cluster->query($old, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper'");
	like($writer->await->{state}, qr/^(40003|lost)$/, 'is not reported as failed');
	kill 'CONT', $apply;
	$cluster->wait_for('a new term', sub { term($old) > $term });
	is(notes($old, 'orphan'), 1, '... and is replayed on its own node');
	$cluster->is_same_everywhere('after the orphan');
};

subtest 'switchover' => sub {
	my $old = $cluster->primary;
	my ($new) = $cluster->secondaries;
	my ($open, $caller) = (client_of($old), client_of($new));
	$open->ask("BEGIN; INSERT INTO journal (note) VALUES ('finishes')");
	$caller->send("SELECT paxos_transfer_primary($new)");
	$cluster->comes_to_show($old, "SELECT value FROM paxoskv.kv WHERE key = 'primary/successor'", $new, 'it is requested');
	is($open->ask('COMMIT')->{state}, '00000', 'an open transaction may finish');
	is($caller->await->{value}, term($new), 'the function returns the new term');
	is($cluster->primary . notes($new, 'finishes'), "${new}1", 'the successor has that transaction');
	is($cluster->try($new, 'SELECT paxos_transfer_primary(9)')->{state}, '55000', 'an unknown node is refused');

	$cluster->stop($new);
	like(PostgreSQL::Test::Utils::slurp_file($cluster->node($new)->logfile),
		qr/ending this node's term as primary: the term keeper is shutting down/, 'a clean shutdown releases the term');
	$cluster->primary(not => $new);
	$cluster->as_app("INSERT INTO journal (note) VALUES ('after shutdown')");
	$cluster->start($new);
	$cluster->is_same_everywhere('after the shutdown');
};

done_testing();
