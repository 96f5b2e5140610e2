# The history of keys stays within its limits, and survives restarts, snapshots, restores and moves between shards (K13).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

my $store = PaxosKV::Shards->new(shards => 2, nodes => { a => 3 }, join => 0);
my $cluster = $store->shard('a');
my $changes = "SELECT string_agg(concat_ws(' ', key, kind, value), ', ') FROM paxos_history(prefix => '', partition => 'kept')";
my $bytes = "SELECT coalesce(sum(octet_length(key || value)), 0) FROM paxoskv.kv WHERE partition = 'paxoskv:history' AND key LIKE '_/%s/%%'";

# This node applies the writes and the trims of their records in the same batches.
my $late = $cluster->leader % 3 + 1;
my $id = $cluster->leader;
$cluster->wait_until_connected($_) for $cluster->ids;
$cluster->query($id, "SELECT paxos_keep_history('', '1 day', 'kept')");
$cluster->suspend_worker($late, 'apply worker');

my $first = $cluster->query($id, "SELECT paxos_put('a', 1, 'kept')");
$cluster->query($id, "SELECT paxos_put('a', 2, 'kept'), paxos_put('b', 3, ttl => '1 s', partition => 'kept')");
my $expected = 'a put 1, a put 2, b put 3, b expire';
$cluster->wait_for('the expiry', sub { $cluster->query($id, $changes) eq $expected });

subtest 'the retention' => sub {
	$cluster->query($id, "SELECT paxos_keep_history('', '1 s', 'brief')");
	my $old = $cluster->query($id, "SELECT paxos_batch('{a,b}', '{1,1}', 'brief')");
	$cluster->query($id, "SELECT paxos_delete('a', 'brief'), paxos_delete(repeat(chr(1), 1000), 'brief'), paxos_put(repeat(chr(1), 1000), 1, 'brief')");
	$cluster->wait_for('the trim', sub { $cluster->query($id, sprintf $bytes, 'brief') == 0 });
	my $refusal = $cluster->try($id, "SELECT paxos_as_of($old, 'a', partition => 'brief')");
	is($refusal->{state}, '72000', 'a revision that is gone is an error, also for a key that is gone');
	my ($oldest) = $refusal->{err} =~ /oldest revision that can be read is (\d+)/;
	is($cluster->query($id, "SELECT count(*) FROM paxos_as_of($oldest, prefix => '', partition => 'brief')"), 2, '... and the one that it names works');
	is($cluster->query($id, "SELECT kind, value, role FROM paxos_history('b', partition => 'brief')"), 'put|1|', 'the current version remains');
};

subtest 'the size' => sub {
	$cluster->query($id, "SELECT paxos_keep_history('', '1 day', 'small', max_bytes => 50000), paxos_keep_history('', '1 day', 'quota'), "
		  . "paxos_set_quota('quota', max_bytes => 50000)");
	for my $partition (qw(small quota))
	{
		$cluster->query($id, "SELECT count(paxos_batch(ARRAY(SELECT generate_series(1, 20)::text), array_fill(rpad(i::text, 50), '{20}'), '$partition')) "
			  . 'FROM generate_series(1, 150) AS i');
		$cluster->wait_for("the history of $partition to shrink", sub { $cluster->query($id, sprintf $bytes, $partition) <= 55_000 });
		is($cluster->query($id, "SELECT max(value::int), max(value::int) - min(value::int) + 1 - count(*) FROM paxos_history('7', partition => '$partition')"),
			'150|0', "$partition: the newest versions remain, without a gap");
	}
	is($cluster->query($id, $changes), $expected, 'other histories are left alone');
};

subtest 'a history is trimmed after a write that was slow to commit' => sub {
	my $alone = PaxosKV::Cluster->new(nodes => 1);
	my $writer = $alone->patient_client(1);
	my $write = "SELECT paxos_batch(ARRAY(SELECT generate_series(1, 100)::text), array_fill(repeat('x', 1000), '{100}'), 'slow')";
	$alone->query(1, "$write; SELECT paxos_keep_history('', '1 day', 'slow', max_bytes => 50000)");
	$alone->suspend_at(1, 'batch_uncommitted');
	$writer->send($write);
	$alone->wait_until_suspended(1);
	$alone->suspend_at(1, 'batch_uncommitted, no_history_due');
	$alone->wait_for('trimming to find no work', sub { slurp_file($alone->node(1)->logfile) =~ /suspended at step "no_history_due"/ });
	$alone->resume(1);
	like(($alone->answers_of($writer))[0]->{value}, qr/^\d+$/, 'the write commits');
	$alone->comes_to_show(1, 'SELECT (' . sprintf($bytes, 'slow') . ') <= 55000', 't', 'the history shrinks without another write');
	$alone->stop(1);
};

subtest 'a watch that resumes after a restart' => sub {
	my $alone = PaxosKV::Cluster->new(nodes => 1);
	$alone->query(1, "SELECT paxos_batch(keys, keys) FROM (SELECT array_agg(i::text) FROM generate_series(10000, 29999) AS i) AS k (keys)");
	$alone->query(1, "SELECT paxos_keep_history('', '1 day')");
	my $after = $alone->query(1, "SELECT paxos_put('15000', 'seen')");
	$alone->query(1, "SELECT paxos_put('25000', 'a'), paxos_delete('20000'), paxos_put('20001', 'b'), paxos_put('3', 'c'), paxos_delete('4'), paxos_delete('3')");
	$alone->stop(1);
	$alone->start(1);
	my $rows = "FROM paxos_watch($after, '', '0')";
	is($alone->query(1, "SELECT string_agg(concat_ws(' ', kind, key, value), ', ') $rows"),
		'put 25000 a, delete 20000 20000, put 20001 b, put 3 c, delete 3 c', 'gets the changes');
	# The first call fills the session's catalog caches.
	my ($pages) = $alone->query(1, "SELECT count(*) $rows; EXPLAIN (ANALYZE, BUFFERS) SELECT * $rows") =~ /shared hit=(\d+)/;
	cmp_ok($pages, '<', 100, '... without reading the other keys');
	$alone->stop(1);
};

subtest 'wrong clocks' => sub {
	my $alone = PaxosKV::Cluster->new(nodes => 1, faults => [1]);
	my $year = 365 * 86400;
	my $stored = "SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:history' AND key LIKE '_/%s/%%'";
	$alone->query(1, "SELECT paxos_keep_history('', '30 days', 'dated'), paxos_put('k', 1, 'dated')");
	my $between = $alone->query(1, 'SELECT now()');
	$alone->query(1, "SELECT paxos_put('k', 2, 'dated')");

	$alone->fault(1, "clock $year");
	$alone->query(1, "SELECT count(paxos_put('k', i, 'dated')) FROM generate_series(3, 7) AS i");
	$alone->query(1, "SELECT paxos_keep_history('', '1 day', 'keeper'), paxos_keep_history('', '1 s', 'brief'), paxos_put('k', 1, ttl => '1 s', partition => 'keeper')");
	$alone->comes_to_show(1, sprintf($stored, 'keeper') . " AND written_at > '$between'::timestamptz + '300 days'", 2, 'the fake clock reaches the keeper');
	$alone->query(1, "SELECT paxos_put('k', 1, 'brief')");
	$alone->fault(1, "clock -$year");
	$alone->query(1, "SELECT paxos_put('k', 8, 'dated')");
	$alone->fault(1);
	$alone->comes_to_show(1, sprintf($stored, 'brief'), 0, 'a record from the future is trimmed on time');
	is($alone->query(1, sprintf $stored, 'dated'), 8, 'neither a clock that is ahead nor one that is behind erases a history');

	$alone->query(1, "SELECT paxos_put('k', 9, 'dated')");
	my $versions = "paxos_history('k', partition => 'dated')";
	is($alone->query(1, "SELECT string_agg(value, '' ORDER BY changed_at), bool_and(changed_at BETWEEN now() - interval '1 hour' AND now()) FROM $versions"),
		'123456789|t', 'the dates rise with the revisions, and are about right');
	is($alone->query(1, "SELECT string_agg((SELECT value FROM paxos_as_of_time(changed_at, 'k', partition => 'dated')), '') FROM $versions"),
		'123456789', 'each version can be read as of its date');
	is($alone->query(1, "SELECT value FROM paxos_as_of_time('$between', prefix => '', partition => 'dated')"), 1, '... and as of a time before the next');
	is($alone->query(1, "SELECT count(*) FROM paxos_as_of_time(now() + '2 years', prefix => '', partition => 'brief')"), 1, 'a trimmed history can be read too');
	$alone->stop(1);
};

subtest 'a wrong clock, after its correction' => sub {
	my $alone = PaxosKV::Cluster->new(nodes => 1, faults => [1]);
	$alone->query(1, "SELECT paxos_keep_history('', '1 day', p), paxos_put('k', 'old', p) FROM unnest('{last,floor}'::text[]) AS p");
	my $before = $alone->query(1, 'SELECT now()');
	$alone->fault(1, 'clock ' . 365 * 86400);
	$alone->query(1, "SELECT paxos_put('k', v, p) FROM unnest('{last,floor}'::text[]) AS p, (VALUES (repeat('x', 20000)), ('ahead')) AS v (v)");
	$alone->query(1, "SELECT paxos_keep_history('', '1 day', 'floor', max_bytes => 10000)");
	$alone->wait_for('the trim', sub { $alone->query(1, sprintf $bytes, 'floor') == 0 });
	$alone->fault(1);
	$alone->stop(1);
	$alone->start(1);
	$alone->wait_for_leader;
	$alone->query(1, "SELECT paxos_put('k', 'new', 'floor')");
	my $after = $alone->query(1, 'SELECT now()');
	my $as_of = sub { $alone->try(1, "SELECT value FROM paxos_as_of_time('$_[0]', prefix => '', partition => '$_[1]')")->{out} };
	is($as_of->($before, 'last') . ' ' . $as_of->($after, 'last'), 'old ahead', 'a last write from the future is dated no later than the correction');
	is($as_of->($after, 'floor'), 'new', 'a floor from the future hides no later write');

	$alone->query(1, "SELECT paxos_keep_history('', '1 day', 'slow', max_bytes => 30000), paxos_put('k', 'first', 'slow')");
	my $moment = $alone->query(1, 'SELECT now()');
	$alone->query(1, "SELECT paxos_put('k', 'second', 'slow'); SELECT paxos_put('filler', repeat('x', 10000), 'slow') FROM generate_series(1, 3)");
	$alone->fault(1, 'clock -3600');
	$alone->query(1, "SELECT paxos_put('filler', repeat('x', 10000), 'slow') FROM generate_series(1, 3)");
	$alone->wait_for('the trim', sub { $alone->query(1, sprintf $bytes, 'slow') <= 30000 });
	$alone->fault(1);
	$alone->stop(1);
	$alone->start(1);
	$alone->wait_for_leader;
	is($alone->try(1, "SELECT value FROM paxos_as_of_time('$moment', prefix => '', partition => 'slow')")->{state}, '72000',
		'a trim under a slow clock does not make a lost time readable');
	$alone->stop(1);
};

subtest 'copies' => sub {
	$cluster->resume($late);
	$cluster->wait_until_equal;
	is($cluster->query($late, $changes), $expected, 'a node that was behind');
	$cluster->query($late, 'SELECT paxos_resync()');
	is($cluster->query($late, $changes), $expected, 'a snapshot');

	my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
	my $copy = PaxosKV::Cluster->new(nodes => 1);
	$cluster->query($id, "SELECT paxos_keep_history('leased/', '1 day'), paxos_lease_put(paxos_lease('1 hour'), 'leased/k', 1)");
	my $saved = $cluster->query($id, 'SELECT now()');
	is((PaxosKV::Ctl->new($cluster, $id)->run('backup', '--fast', $file))[0], 0, 'a backup');
	is((PaxosKV::Ctl->new($copy)->run('restore', $file))[0], 0, 'its restore');
	$copy->query(1, "SELECT paxos_delete('a', 'kept')");
	is($copy->query(1, $changes), $expected =~ s/, b/, a delete, b/r, '... has the history, and continues it');
	is($copy->query(1, "SELECT kind FROM paxos_history('leased/k') WHERE changed_at > '$saved'"), 'delete', '... and dates the end of a lease at the restore');
	$copy->stop(1);
};

subtest 'moves between shards' => sub {
	my $as_of = "SELECT value FROM paxos_as_of($first, 'a', partition => 'kept')";
	$store->add($_) for qw(a b);
	$store->query('a', "SELECT paxos_move_range('b', 'busy')");
	$store->query('b', "SELECT count(paxos_put('k', i, 'busy')) FROM generate_series(1, 1000) AS i");
	for my $move ([qw(b a)], [qw(a b)])
	{
		my ($to, $from) = @$move;
		$store->query('a', "SELECT paxos_move_range('$to', 'kept')");
		$store->query($from, "SELECT paxos_put('c', '$to', 'kept')");
		$expected .= ", c put $to";
		is($store->query($_, $changes), $expected, "after a move to $to, shard $_ reads the whole history") for qw(a b);
		is($store->query($from, "SET datestyle = 'SQL, DMY'; $as_of AS r WHERE written_at > now() - interval '1 hour'"), 1, '... and an old revision');
		is($store->query($from, "SET datestyle = 'SQL, DMY'; SELECT value FROM paxos_as_of_time(now(), 'c', partition => 'kept')"), $to, '... and a time');
		$store->wait_until_settled;
		is($store->query($from, 'SELECT FROM paxos_sync(); ' . sprintf $bytes, 'kept'), 0, '... and the source has none of it');
	}

	# Shard b has much higher revisions than shard a, so the two halves of this history cannot be ordered by them.
	my $dated = "SELECT string_agg(key || value || ' ' || changed_at, ', ') FROM paxos_history(%s, partition => 'halves')";
	my $at = "SELECT string_agg(value, '') FROM paxos_as_of_time('%s', %s, partition => 'halves')";
	$store->query('a', "SELECT paxos_keep_history('', '1 day', 'halves'); SELECT paxos_split('m', 'halves'); SELECT paxos_move_range('b', 'halves', 'm')");
	$store->query('b', "SELECT count(paxos_put('k', i, 'busy')) FROM generate_series(1, 500) AS i");
	my @times = map { $store->query('a', "SELECT paxos_put('a', $_, 'halves'), paxos_put('z', $_, 'halves')"); $store->query('a', 'SELECT now()') } 1 .. 3;
	my $true_dates = join ', ', map { $store->query('a', sprintf $dated, "'$_'") } qw(a z);
	$store->query('a', "SELECT paxos_move_range('a', 'halves', 'm')");
	push @times, $store->query('a', 'SELECT now()');
	is($store->query('a', sprintf $dated, "prefix => ''"), $true_dates, 'two ranges that meet in a shard keep their dates');
	is($store->try('a', sprintf $at, $times[1], "prefix => ''")->{state}, '72000', '... but cannot be read together as of an earlier time');
	is(join('', map { $store->query('a', sprintf $at, $times[1], "'$_'") } qw(a z)), '22', '... as single keys can');
	$store->query('a', "SELECT paxos_put('a', 4, 'halves')");
	is($store->query('a', sprintf $at, $times[3], "prefix => ''"), '33', '... and both as of a later time');

	# Shard b has had the revision of this record for longer than the retention.
	my $records = "SELECT count(*) FROM paxos_history(prefix => '', partition => 'young') WHERE role IS NOT NULL";
	$store->query('a', "SELECT paxos_keep_history('', '4 s', 'young')");
	$store->query('b', "SELECT count(paxos_put('k', i, 'busy')) FROM generate_series(1, 500) AS i; SELECT paxos_put('k', 0, ttl => '5 s', partition => 'busy')");
	$cluster->wait_for('that time to pass', sub { $store->query('b', "SELECT paxos_get('k', 'busy')") eq '' });
	my $begun = time;
	$store->query('a', "SELECT paxos_put('k', 1, 'young'); SELECT paxos_move_range('b', 'young')");
	$cluster->wait_for('the trim', sub { $store->query('b', $records) == 0 });
	cmp_ok(time - $begun, '>=', 4, 'a record is trimmed in its new shard, but not early');

	$store->query('b', "SELECT paxos_keep_history('', NULL, 'kept')");
	is($store->query($_, "SELECT FROM paxos_sync(); SELECT count(*) FROM paxoskv.histories WHERE partition = 'kept'"), 0, "shard $_ removes it") for qw(a b);
	$cluster->wait_until_equal;
};

done_testing();
