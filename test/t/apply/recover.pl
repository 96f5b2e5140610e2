# paxos_recover() brings back a cluster in which every node has stopped, and says what that gives up (T6).

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);

sub wait_for_stop
{
	my (@ids) = @_;
	my $sync = q{SET paxoskv.commit_timeout = '500ms'; SELECT paxos_sync()};
	$cluster->wait_for("node $_ to stop", sub { $cluster->try($_, $sync)->{state} eq '55000' }) for @ids;
	return;
}

sub wait_for_service
{
	my (@ids) = @_;
	$cluster->wait_for("node $_ to serve", sub { $cluster->try($_, q{SELECT paxos_put('serves', 'yes')})->{ok} }) for @ids;
	return;
}

# Repeats the call while the node has not heard yet what is expected.
sub recover
{
	my ($id, $expected, $arguments) = @_;
	my $answer;
	$cluster->wait_for("paxos_recover() to say $expected", sub {
			$answer = $cluster->answer($id, 'SELECT * FROM paxos_recover(' . ($arguments // '') . ')');
			return $answer->{ok} || $answer->{err} =~ $expected;
		});
	like("$answer->{out}$answer->{err}", $expected, "paxos_recover() on node $id: $expected");
	return $answer->{out};
}

sub without_library
{
	my ($id, $sql) = @_;
	my $node = $cluster->node($id);
	$cluster->stop($id);
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$node->start;
	$node->safe_psql('postgres', $sql);
	$node->stop;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'\n");
	return $cluster->start($id);
}

# The planted bug: a clear fails in the apply worker.  PostgreSQL evaluates the constant whenever it plans a statement on the table.
# The bug is armed only after the restart, which also causes such statements.
sub plant
{
	my ($id) = @_;
	$cluster->expect($id, 'stall', like => qr/planted/);
	without_library($id, <<'SQL');
CREATE FUNCTION bug() RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	IF to_regclass('public.armed') IS NOT NULL AND EXISTS (SELECT FROM pg_stat_activity WHERE pid = pg_backend_pid() AND query = 'applying commands') THEN
		IF (SELECT applied_slot FROM paxoskv.state) < ALL (SELECT last_slot FROM public.armed) THEN
			RAISE 'planted' USING ERRCODE = '2F000';
		END IF;
	END IF;
	RETURN '';
END$$;
CREATE STATISTICS bug ON (bug() || key), value FROM paxoskv.kv;
SQL
	return $cluster->wait_until_formed;
}

# ANALYZE invalidates the worker's plans.
sub arm
{
	my (@ids) = @_;
	$cluster->wait_until_equal;
	$cluster->query($_, 'CREATE TABLE armed (last_slot bigint); ANALYZE paxoskv.kv') for @ids;
	return;
}

# A recovery is followed by a command of the node's own, which the bug would hit as well.
sub disarm_after
{
	my ($id, $slot) = @_;
	return $cluster->query($id, "INSERT INTO armed VALUES ($slot)");
}

sub is_everywhere
{
	my ($query, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join(' ', map { $cluster->query($_, $query) } $cluster->ids), join(' ', ($expected) x $cluster->ids), $name);
}

$cluster->put(1, 'apple', 'green');
plant($_) for $cluster->ids;
$cluster->query(1, q{SELECT paxos_put('fig', 'ripe', 'items')});
recover(1, qr/55000.*Apply has not stopped on this node/s);

subtest 'one node has stopped' => sub {
	arm(3);
	$cluster->query(1, q{SELECT paxos_clear('empty')});
	wait_for_stop(3);
	recover(3, qr/55000.*Node 1 has not stopped/s);
	$cluster->wait_for('a snapshot', sub { $cluster->answer(3, 'SELECT paxos_resync()')->{ok} });
	is($cluster->query(3, q{SELECT to_regclass('paxoskv.displaced_rows')}), '', 'a snapshot that replaces no row saves none');
};

subtest 'commands that stop every node' => sub {
	arm(1, 2);
	my $apply = $cluster->worker_pid(2, 'apply');
	$cluster->wait_until_equal;
	my $slot = $cluster->status(1, 'applied_slot');

	# Node 2 submits the clear and then a put, before it has noticed anything.
	my @clients = map { $cluster->patient_client(2) } 1, 2;
	my @statements = (q{SELECT paxos_clear('items')}, q{SELECT paxos_put('after', 'it')});
	kill 'STOP', $apply;
	for my $i (0 .. $#statements)
	{
		$clients[$i]->send($statements[$i]);
		$cluster->wait_for('a command to be chosen', sub { $cluster->status(1, 'chosen_slot') > $slot + $i });
	}
	my $reader = $cluster->patient_client(2);
	$reader->send("SELECT paxos_wait($slot + 1)");
	$cluster->wait_for('a reader to wait', sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_wait%' AND wait_event_type = 'Extension'}) });
	kill 'CONT', $apply;
	is($reader->await($cluster->patience)->{state}, '55000', 'a read that is waiting when apply stops is refused');
	wait_for_stop(1, 2, 3);

	# Node 3 could apply the command when it is back.
	kill 'STOP', $cluster->worker_pid(3, 'apply');
	$cluster->query(3, 'DROP TABLE armed');
	$cluster->kill(3);
	$cluster->wait_for('node 1 to lose node 3', sub { $cluster->query(1, 'SELECT connected FROM paxoskv.nodes WHERE node_id = 3') eq 'f' });
	recover(1, qr/55000.*Node 3 is not reachable.*force => true/s);
	$cluster->expect_snapshot(2, 3);
	$cluster->expect([ 2, 3 ], 'difference', like => qr/was called on another node/);
	disarm_after($_, $slot + 1) for 1, 2;
	my $result = recover(1, qr/^2\|@{[ $slot + 1 ]}\|command s\d+-\d+, with 1 operation, which failed with: planted\n2\|$slot\|that node's state/, 'force => true');
	$cluster->query(1, 'DROP TABLE armed');
	is($cluster->get(1, 'after'), 'it', 'that node serves at once, and later commands are applied');
	my ($name) = $result =~ /command (s\d+-\d+)/;
	like($cluster->query(1, "SELECT outcome FROM paxos_outcome('$name')"), qr/^not.applied/, 'the command is known not to be applied');
	wait_for_service(2);
	$cluster->query(2, 'DROP TABLE armed');
	$cluster->start(3);
	$cluster->wait_for('its snapshot', sub { $cluster->query(3, q{SELECT count(*) FROM paxoskv.kv WHERE key = 'recoveries'}) == 1 });
	wait_for_service(2, 3);
	isnt($clients[0]->await($cluster->patience)->{state}, '00000', '... and its client was not told otherwise');
	is_everywhere(q{SELECT paxos_get('fig', 'items')}, 'ripe', 'the others follow, also the one that was down');
	is($cluster->agreeing(1), 3, 'all nodes have the same rows');
	$cluster->query($_, 'DROP STATISTICS bug') for $cluster->ids;
};

subtest 'all nodes differ' => sub {
	$cluster->expect([ $cluster->ids ], 'difference');
	$cluster->expect_snapshot(1, 3);
	my $seen = $cluster->query(2, q{SELECT FROM paxos_keep_history('apple', '1 day'); SELECT paxos_sync()});
	for my $id ($cluster->ids)
	{
		$cluster->node($id)->append_conf('postgresql.conf', "paxoskv.verify_interval = '1s'\n");
		without_library($id, "UPDATE paxoskv.kv SET value = 'of $id' WHERE key = 'apple'");
	}
	wait_for_stop(1, 2, 3);
	recover(2, qr/\A1\|\d+\|that node's state.*displaced_rows\n3\|\d+\|that node's state[^\n]*\z/);
	my $watch = q{SELECT string_agg(concat_ws(' ', kind, value), ', '), max(seen) FROM paxos_watch(%d, 'apple', '0')};
	(my $events, $seen) = split /\|/, $cluster->query(2, sprintf $watch, $seen);
	is($events, 'clear, put of 2', 'a watcher does not resume across the recovery');
	like($cluster->query(2, sprintf $watch, $seen), qr/^idle/, '... but after it, even if nobody writes');
	wait_for_service(1, 2, 3);
	is_everywhere(q{SELECT paxos_get('apple')}, 'of 2', 'all have the rows of the chosen node');
	is($cluster->query(3, q{SELECT relation, data ->> 'value' FROM paxoskv.displaced_rows WHERE data::text ~ 'of 3'}),
		'paxoskv.kv|of 3', '... and keep their own');
	is($cluster->try(3, 'DROP TABLE paxoskv.displaced_rows')->{state}, '00000', 'that table can be dropped');
	$cluster->kill($_) for $cluster->ids;
	$cluster->start($_) for $cluster->ids;
	wait_for_service(1, 2, 3);
	is($cluster->agreeing(1), 3, 'the recovery survives a crash of all nodes');
};
$cluster->stop($_) for $cluster->ids;

subtest 'two commands that cannot be applied' => sub {
	$cluster = PaxosKV::Cluster->new(nodes => 1);
	$cluster->put(1, 'apple', 'green');
	plant(1);
	$cluster->put(1, 'after', 'the restart');
	arm(1);
	my ($apply, $slot) = ($cluster->worker_pid(1, 'apply'), $cluster->status(1, 'applied_slot'));
	my @clients = map { $cluster->patient_client(1) } 1, 2;
	kill 'STOP', $apply;
	$_->send(q{SELECT paxos_clear('default')}) for @clients;
	$cluster->wait_for('both commands to be chosen', sub { $cluster->status(1, 'chosen_slot') >= $slot + 2 });
	kill 'CONT', $apply;
	wait_for_stop(1);
	disarm_after(1, $slot + 2);
	recover(1, qr/\A(?:1\|\d+\|command \S+, with 1 operation, which failed with: planted\n?){2}\z/);
	$cluster->put(1, 'after', 'the recovery');
	is($cluster->get(1, 'apple'), 'green', 'one call discards both');
};

done_testing();
