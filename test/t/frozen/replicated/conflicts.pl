# Apply updates rows in place, detects every concurrent write of a row, and decides alike in batches of any size (W4 to W6).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Tables;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, grows => 1);

subtest 'an update stays an update' => sub {
	define($cluster, 'CREATE TABLE users (id int PRIMARY KEY, email text UNIQUE, n int, tag int)', 'CREATE UNIQUE INDEX ON users ((tag + 1))');
	run_sql($cluster, 1, q{INSERT INTO users VALUES (1, 'a', 0, 1), (2, 'b', 0, 2)});
	my ($gate, $counter) = map { $cluster->patient_client(2) } 1, 2;
	my $n = 0;
	for my $change (q{email = 'c'}, 'id = 10')
	{
		$gate->ask($_) for 'SELECT paxos_sync()', 'SELECT pg_advisory_lock(1)';
		$counter->send('UPDATE replicated.users SET n = n + 1 WHERE tag = 1 AND pg_advisory_xact_lock_shared(1 + 0 * n) IS NOT NULL');
		$cluster->wait_for('the statement to read the row', sub { $cluster->query(2, 'SELECT count(*) FROM pg_locks WHERE NOT granted') == 1 });
		run_sql($cluster, 1, "UPDATE users SET $change WHERE tag = 1");
		$cluster->wait_until_equal;
		$gate->ask('SELECT pg_advisory_unlock(1)');
		$counter->await($cluster->patience);
		is(run_sql($cluster, 2, 'SELECT n FROM users WHERE tag = 1'), ++$n, "a concurrent statement follows the row after SET $change");
	}
	run_sql($cluster, 3, q{BEGIN; UPDATE users SET email = 'x', id = 0 WHERE tag = 1; UPDATE users SET email = 'c', id = 10 WHERE tag = 2;}
		  . q{UPDATE users SET email = 'b', id = 2 WHERE tag = 1; COMMIT});
	is_everywhere($cluster, 'SET enable_seqscan = off; SELECT id, email, tag FROM users ORDER BY email', "2|b|1\n10|c|2", 'two rows swap their keys');
};

define($cluster, 'CREATE TABLE rooms (id int PRIMARY KEY, name text)');
run_sql($cluster, 1, q{INSERT INTO rooms VALUES (1, 'a'), (2, 'b')});

# Node 3 applies nothing while "meanwhile" runs, and then commits an update of room 1.  Returns the SQLSTATE of that.
sub commit_after
{
	my ($meanwhile) = @_;
	my ($client, $apply) = ($cluster->patient_client(3), $cluster->worker_pid(3, 'apply'));
	$cluster->wait_until_equal;
	kill 'STOP', $apply;
	$meanwhile->();
	my $slot = $cluster->status(1, 'applied_slot');
	$client->ask($_) for 'BEGIN', 'UPDATE replicated.rooms SET name = name WHERE id = 1';
	$client->send('COMMIT');
	$cluster->wait_for('its command', sub { $cluster->status(1, 'applied_slot') > $slot });
	kill 'CONT', $apply;
	return $client->await($cluster->patience)->{state};
}

sub on_node_1 { my ($sql) = @_; return sub { run_sql($cluster, 1, $sql) }; }

my $same = 'UPDATE rooms SET name = name WHERE id = 1';
is(commit_after(on_node_1($same)), '40001', 'an update that changes nothing conflicts');
is(commit_after(on_node_1(q{UPDATE rooms SET name = 'z' WHERE id = 1; UPDATE rooms SET name = 'a' WHERE id = 1})), '40001', 'so does one that is changed back');
is(commit_after(on_node_1(q{DELETE FROM rooms WHERE id = 1; INSERT INTO rooms VALUES (1, 'a')})), '40001', '... and a row that is deleted and inserted again');
is(commit_after(on_node_1('UPDATE rooms SET name = name WHERE id = 2')), '00000', 'a write of another row does not');

subtest 'nodes that did not apply the first write themselves' => sub {
	is(commit_after(sub {
				run_sql($cluster, 1, $same);
				$cluster->wait_until_equal(1, 2);
				$cluster->stop(2);
				$cluster->start(2);
				$cluster->wait_until_connected(2);
			}), '40001', 'a restart');
	is(commit_after(sub {
				run_sql($cluster, 1, $same);
				$cluster->wait_until_equal(1, 2);
				$cluster->wait_for('a snapshot', sub { $cluster->answer(2, 'SELECT paxos_resync()')->{ok} });
			}), '40001', 'a snapshot');
	is_everywhere($cluster, q{SELECT revision FROM paxoskv.tables WHERE name = 'rooms'}, undef, 'all nodes have refused these commands');
};

subtest 'more writes than are remembered' => sub {
	define($cluster, 'CREATE TABLE many (id int PRIMARY KEY)');
	run_sql($cluster, 1, 'INSERT INTO many SELECT generate_series(1, 45000)');
	is(commit_after(on_node_1('UPDATE many SET id = id;' x 3)), '40001', 'a command from before them has no effect');
	run_sql($cluster, 1, 'DELETE FROM many');
	is(run_sql($cluster, 1, 'SELECT sum(length(entries)) / 16 FROM paxoskv.recent_writes'), 135000, 'older ones are deleted');
};

subtest 'a row that violates a NOT VALID foreign key' => sub {
	define($cluster, 'CREATE TABLE bookings (id int PRIMARY KEY, room int, n int, code int UNIQUE)');
	run_sql($cluster, 1, 'INSERT INTO bookings VALUES (1, 99, 0, 0)');
	define($cluster, 'ALTER TABLE bookings ADD FOREIGN KEY (room) REFERENCES rooms NOT VALID');
	$cluster->wait_until_equal;
	my $apply = $cluster->worker_pid(3, 'apply');
	kill 'STOP', $apply;
	run_sql($cluster, 1, 'UPDATE bookings SET n = n + 1;' x 3 . 'UPDATE bookings SET code = 1');
	kill 'CONT', $apply;
	is_everywhere($cluster, 'SELECT n, code FROM bookings', '3|1', 'is updated alike in one batch and in several');
	is(state_of($cluster, 1, 'UPDATE bookings SET room = 98'), '23503', '... but cannot get another missing parent');
};

subtest 'session_replication_role = replica' => sub {
	run_sql($cluster, 2, 'SET session_replication_role = replica; INSERT INTO bookings VALUES (2, 50), (3, 2); DELETE FROM rooms WHERE id = 2');
	is_everywhere($cluster, 'SELECT count(*) FROM bookings', 3, 'skips foreign keys on all nodes');
};

# After a conflict each command gets a subtransaction.  Since PostgreSQL 17, BRIN keeps buffers pinned between rows.
subtest 'a BRIN index' => sub {
	define($cluster, 'CREATE TABLE readings (id int PRIMARY KEY, n int)', 'CREATE INDEX ON readings USING brin (n)');
	my ($client, $apply) = ($cluster->patient_client(3), $cluster->worker_pid(3, 'apply'));
	kill 'STOP', $apply;
	run_sql($cluster, 1, 'INSERT INTO readings VALUES (1, 1)');
	my $slot = $cluster->status(1, 'applied_slot');
	$client->send('INSERT INTO replicated.readings VALUES (0, 0), (1, 2)');
	$cluster->wait_for('its command', sub { $cluster->status(1, 'applied_slot') > $slot });
	run_sql($cluster, 1, "INSERT INTO readings VALUES ($_, $_)") for 2, 3;
	kill 'CONT', $apply;
	$client->await($cluster->patience);
	is_everywhere($cluster, 'SELECT sum(n) FROM readings', 6, 'takes rows before and after a command without effect');
};

all_agree($cluster, 'all nodes have the same rows');

done_testing();
