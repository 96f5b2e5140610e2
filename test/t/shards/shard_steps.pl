# What other clients see while a transaction across shards, or a move, is suspended between two of its steps.

use strict;
use warnings;

use PaxosKV::ShardFaults;
use Test::More;

my $store = PaxosKV::ShardFaults->new(shards => 2, nodes => { b => 3 });
my ($home, $far) = $store->clusters;

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }

sub suspend_worker { my ($step) = @_; return $store->suspend_at('b', $step); }

# Starts to move a partition to shard b.  Returns the client that waits for it, and the node and PID of the suspended worker.
sub move_until
{
	my ($step, $partition) = @_;
	suspend_worker($step);
	my $mover = $home->patient_client(1);
	$mover->send("SELECT paxos_move_range('b', '$partition')");
	return ($mover, $store->wait_until_suspended('b'));
}

sub has_to_wait
{
	my ($sql, $what) = @_;
	my $answer = $store->try('b', "SET paxoskv.commit_timeout = 300; $sql");
	return like("$answer->{state} $answer->{err}", qr/^53000 .*transactions across shards/s, $what);
}

on('a', "SELECT paxos_put(k, 'old', 'far') FROM unnest('{checked,written,other}'::text[]) k; SELECT paxos_move_range('b', 'far')");

subtest 'a transaction that is decided, but not finished' => sub {
	# The participant's worker would otherwise finish the transaction after an election timeout.
	suspend_worker('settled');
	my $coordinator = $home->patient_client(1);
	$coordinator->ask("SET paxoskv.suspend_at = 'decided'");
	$coordinator->send(
		q{SELECT paxos_txn('[{"key": "checked", "partition": "far", "value": "old"}]',}
		  . q{ '[{"op": "put", "key": "k", "value": "new"}, {"op": "put", "key": "written", "partition": "far", "value": "new"}]', '[]')});
	$home->wait_for('the decision', sub { on('a', "SELECT paxos_get('k')") eq 'new' });

	has_to_wait("SELECT paxos_get('written', 'far')", 'a read of a key that it writes has to wait');
	has_to_wait("SELECT * FROM paxos_prefix('', partition => 'far')", 'so does a range read');
	has_to_wait("SELECT paxos_put('checked', 'new', 'far')", 'and a write of a key that it only checks');
	is(on('b', "SELECT paxos_get('checked', 'far'), paxos_put('other', 'new', 'far') > 0"), 'old|t', 'other calls do not');

	suspend_worker('');
	is(on('b', "SET paxoskv.commit_timeout = '1min'; SELECT paxos_get('written', 'far')"), 'new', 'the worker finishes it');
	on('a', "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_txn%' AND state = 'active'");
	$home->answers_of($coordinator);
};

subtest 'writes to rows that a move has copied already' => sub {
	on('a', "SELECT paxos_put(k, 'old', 'moving') FROM unnest('{deleted,kept,updated}'::text[]) k");
	my $rows = "SELECT string_agg(key || '=' || value, ' ' ORDER BY key) FROM paxoskv.kv WHERE partition = 'moving'";
	my ($mover) = move_until('imported', 'moving');
	$far->comes_to_show(1, $rows, 'deleted=old kept=old updated=old', 'the destination has a copy');
	on('b', "SELECT paxos_delete('deleted', 'moving'), paxos_put('updated', 'new', 'moving'), paxos_put('added', 'new', 'moving')");

	suspend_worker('');
	is($mover->await($home->patience)->{state}, '00000', 'the move ends');
	$far->comes_to_show(1, $rows, 'added=new kept=old updated=new', 'and the destination has all the writes');
};

subtest 'a watch that arrives before apply has published the revision of a takeover' => sub {
	my $behind = on('b', 'SELECT paxos_sync()') + 100 - on('a', 'SELECT paxos_sync()');
	my $seen = on('a', "SELECT max(paxos_put('k', 'v', 'watched')) FROM generate_series(1, greatest($behind, 1))");
	my ($mover, $id) = move_until('released', 'watched');
	# Apply must have the new step before the worker continues.
	$store->suspend_at('b', $_, $id) for 'released, ranges_changed', 'ranges_changed';
	$store->wait_until_suspended('b');
	my $answer = $far->try($id,
		"SET paxoskv.commit_timeout = '2s'; SELECT string_agg(kind, ' ') FROM paxos_watch($seen, '', '0', 'watched', 'local')");
	is($answer->{out}, 'clear put', 'it gets a listing') or diag($answer->{err});
	suspend_worker('');
	$home->answers_of($mover);
};

subtest 'a history that begins between the last export and the takeover' => sub {
	my $behind = on('b', 'SELECT paxos_sync()') + 100 - on('a', 'SELECT paxos_sync()');
	my $seen = on('a', "SELECT max(paxos_put('gone', 'v', 'recent')) FROM generate_series(1, greatest($behind, 1))");
	on('a', "SELECT paxos_delete('gone', 'recent')");
	my ($mover, $id) = move_until('released', 'recent');
	$store->suspend_at('b', 'exported', $id);
	$store->wait_until_suspended('b');
	on('a', "SELECT paxos_keep_history('', '1 day', 'recent')");
	suspend_worker('');
	$home->answers_of($mover);
	is($store->try('b', "SELECT paxos_as_of($seen, 'gone', partition => 'recent')")->{state}, '72000', 'it does not reach back before its beginning');
	my $written = on('b', "SELECT paxos_put('k', 'old', 'recent')");
	is(on('b', "SELECT FROM paxos_delete('k', 'recent'); SELECT value FROM paxos_as_of($written, 'k', partition => 'recent')"), 'old', '... and has the later changes');
};

subtest 'a history of the destination while a move is stalled' => sub {
	my $size = "SELECT sum(octet_length(value)) < 110000 FROM paxoskv.kv WHERE partition = 'paxoskv:history' AND key LIKE '_/stalled/%'";
	on('a', "SELECT paxos_keep_history('', '1 day', 'stalled', max_bytes => 100000); SELECT paxos_split('m', 'stalled')");
	on('a', "SELECT paxos_move_range('b', 'stalled', 'm'); SELECT paxos_put('a', v, 'stalled') FROM generate_series(1, 2) AS v");
	suspend_worker('imported');
	my $mover = $home->patient_client(1);
	$mover->send("SELECT paxos_move_range('b', 'stalled', 'a')");
	$store->wait_until_suspended('b');
	is($store->try('b', "SELECT count(paxos_put('z', repeat('x', 10000), 'stalled')) FROM generate_series(1, 100)")->{state}, '00000', 'its keys can be written');
	$far->comes_to_show(1, $size, 't', '... and it is trimmed');
	suspend_worker('');
	is($mover->await($home->patience)->{state}, '00000', 'the move ends');
	is(on('b', "SELECT value FROM paxos_as_of_time(now(), 'a', partition => 'stalled')"), 2, 'and the history covers both ranges');
};

subtest 'the takeover of a deposed leader, after the range has come and gone' => sub {
	on('a', "SELECT paxos_put('k', 'old', 'returning')");
	my ($mover, $deposed, $pid) = move_until('released', 'returning');
	$store->suspend_at('b', 'exported', $deposed);
	$store->wait_until_suspended('b');
	my @others = grep { $_ != $deposed } $far->ids;
	$store->wake('b', @others);
	$store->retry('b', "SELECT paxos_transfer_leader($others[0])");
	is($mover->await($home->patience)->{state}, '00000', "the new leader's worker ends the move");
	on('a', "SELECT paxos_move_range('a', 'returning'); SELECT paxos_put('k', 'new', 'returning')");

	$store->wake('b');
	$far->comes_to_show($deposed, "SELECT state FROM pg_stat_activity WHERE pid = $pid", 'idle', 'the old worker ends its step');
	is(on('b', "SELECT paxos_sync() > 0, paxos_get('k', 'returning')"), 't|new', 'and has not taken the range over again');
};

subtest 'a purge beside an old snapshot' => sub {
	my $rows = 30_000;
	my $statistics = "FROM pg_stat_all_tables AS t JOIN pg_stat_all_indexes USING (relid) WHERE indexrelname = 'kv_key'";
	on('a', "SELECT paxos_batch(array_agg(k::text), array_agg(''::text), 'large') FROM generate_series(1, $rows) AS k");
	my $reader = $home->patient_client(1);
	$reader->ask($_) for 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1';
	my $before = on('a', "SELECT idx_tup_read $statistics");
	on('a', "SELECT paxos_move_range('b', 'large')");
	$home->wait_for('the statistics', sub { on('a', "SELECT n_tup_del $statistics") >= $rows });

	# The export reads each row once, too.  If each part of the purge began at the start, it alone would read each 3.5 times.
	cmp_ok(on('a', "SELECT idx_tup_read $statistics") - $before, '<', 3 * $rows, 'it does not scan the deleted rows again');
	is(on('a', "SELECT count(*) FROM paxos_prefix('', partition => 'large')"), $rows, 'the destination has all rows');
	is_deeply([ $store->leftovers ], [], 'and the source has none');
	$reader->ask('COMMIT');
};

subtest 'a move that keeps starting over' => sub {
	my $refill = "SELECT paxos_clear('churning'); "
	  . "SELECT paxos_batch(array_agg(k::text), array_agg(''::text), 'churning') FROM generate_series(1, 4000) AS k";
	my $detail = "SELECT detail FROM paxoskv.shards WHERE name = 'b'";
	on('a', $refill);
	my ($mover, $id) = move_until('imported', 'churning');
	for (1 .. 4)
	{
		on('a', $refill);
		for my $step (qw(cleared imported))
		{
			$store->suspend_at('b', $step, $id);
			$store->wait_until_suspended('b');
		}
	}
	like(on('a', $detail), qr/has started over 3 times/, 'paxoskv.shards reports it, although each step succeeds');
	suspend_worker('');
	is($mover->await($home->patience)->{state}, '00000', 'it ends when the partition is left alone');
	$home->comes_to_show(1, $detail, '', 'and the report goes away');
};

subtest 'a rebalancing that takes long to measure the ranges' => sub {
	on('a', "SELECT paxos_split(NULL, 'large'); SELECT paxos_move_range('b', 'empty'); "
		  . "SELECT count(paxos_split(k::text, 'empty')) FROM generate_series(1, 80) AS k");
	is( on('a', "SELECT bytes FROM paxos_rebalance('1 s') WHERE partition = 'large'"),
		on('a', "SELECT bytes FROM paxoskv.ranges WHERE partition = 'large' AND shard = 'a'"),
		'it adds up the slices of a large range');

	# Each of the empty ranges now costs a slow read in shard b.
	$far->query($_, "ALTER SYSTEM SET paxoskv.delay = 150; SELECT pg_reload_conf()") for $far->ids;
	my $measuring = "SELECT xact_start FROM pg_stat_activity WHERE query = 'rebalancing shards' AND xact_start < now() - interval '0.3 s'";
	my $coordinator = $home->patient_client(1);
	$coordinator->ask("SET paxoskv.suspend_at = 'prepared'");
	my $began;
	$home->wait_for('the worker to measure', sub { $began = on('a', $measuring) });
	$coordinator->send(q{SELECT paxos_txn('[]', '[{"op": "put", "key": "k", "partition": "empty", "value": ""},}
		  . q{ {"op": "put", "key": "k", "partition": "near", "value": ""}]', '[]')});
	$home->node(1)->wait_for_log('suspended at step "prepared"');
	$store->retry('a', "SELECT paxos_put('k', 'free', 'near')");
	is(on('a', $measuring), $began, 'the worker settles an abandoned transaction meanwhile');
};

done_testing;
