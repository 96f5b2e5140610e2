# H5, H8, H9, H11: a watcher hears only of its own keys, resumes from their history, and lists them in bounded memory.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Wire;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "paxoskv.watch_buffer = '64kB'\n");

sub query { return $cluster->query(1, $_[0]); }
sub overrun_ring { return query(q{SELECT max(paxos_put('large', repeat('x', 20000), 'other')) FROM generate_series(1, 5)}); }
sub restart { $cluster->node(1)->restart; return $cluster->wait_until_formed; }

sub events
{
	my ($after, $prefix) = @_;
	return query("SELECT string_agg(concat_ws(' ', kind, key, value), ', ') FROM paxos_watch($after, '$prefix', '0')");
}

# Returns the client and its process ID, once it waits.
sub start_watcher
{
	my ($after, $prefix) = @_;
	my $client = $cluster->client(1);
	my $pid = $client->ask('SELECT pg_backend_pid()')->{rows}[0];
	$client->send("SELECT kind, key, value FROM paxos_watch($after, '$prefix', '1 h')");
	$cluster->wait_for('the watcher to sleep', sub {
			$client->await(0) // query("SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Extension'")
			  && !grep { slurp_file("/proc/$_/stat") !~ /\) S / } ($pid) x 20;
		});
	return ($client, $pid);
}

sub answer_of { return join ', ', map { tr/\t/ /r } @{ ($cluster->answers_of($_[0]))[0]{rows} }; }
sub wakeups { return (slurp_file("/proc/$_[0]/status") =~ /^voluntary_ctxt_switches:\s*(\d+)/m)[0]; }

subtest 'unrelated writes' => sub {
	my $long = 'company/production/services/config/' x 10;
	my ($watcher, $pid) = start_watcher($cluster->put(1, "${long}billing/a", 1), "${long}billing/");
	my $before = wakeups($pid);
	query("SELECT count(paxos_put('${long}search/a', 'x')) FROM generate_series(1, 100)");
	overrun_ring();
	query(q{SELECT paxos_batch(array_agg('bulk/' || i), array_agg(repeat('x', 100))) FROM generate_series(1, 1000) AS i});
	query(q{SELECT paxos_delete_prefix('bulk/'); SELECT paxos_clear('other')});
	cmp_ok(wakeups($pid) - $before, '<', 10, 'do not wake a watcher');
	query("SELECT paxos_delete('${long}billing/a')");
	is(answer_of($watcher), "delete ${long}billing/a 1", 'or reset it, even if one of them is larger than the ring');
};

subtest 'a write that is larger than the ring' => sub {
	# The digest keeps the newest events.
	for my $number (1000, 1999)
	{
		query(q{SELECT paxos_batch(array_agg('bulk/' || i), array_agg(repeat('x', 100))) FROM generate_series(1000, 1999) AS i});
		my ($watcher) = start_watcher(query('SELECT paxos_sync()'), "bulk/$number");
		query(q{SELECT paxos_delete_prefix('bulk/')});
		is(answer_of($watcher) =~ s/\W.*//r, $number == 1000 ? 'clear' : 'delete', "reaches the watcher of key $number");
	}
};

subtest 'a stream that is ahead of apply' => sub {
	my $stream = PaxosKV::Wire->new($cluster->node(1));
	$stream->send(PaxosKV::Wire::query(q{SELECT kind FROM paxos_watch_stream(NULL, '{early/}', '1 h')}));
	$stream->await('D');
	$cluster->comes_to_show(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = ${\$stream->pid}", 'Extension', 'waits');
	kill 'STOP', $stream->pid;
	$cluster->put(1, 'early/1', 1);
	$cluster->suspend_at(1, 'batch_unannounced');
	my $writer = $cluster->patient_client(1);
	$writer->send(q{SELECT paxos_put('early/2', '2')});
	$cluster->wait_until_suspended(1);
	kill 'CONT', $stream->pid;
	is(join('', map { ($stream->read_message)[0] } 1, 2), 'DD', 'gets a change that is committed, but not announced yet');
	$cluster->resume(1);
	$cluster->put(1, 'early/3', 3);
	is(($stream->read_message)[0], 'D', '... and goes on');
};

subtest 'several operations on one key' => sub {
	my %json = (put => '"op": "put", "value": "hidden"', delete => '"op": "delete"', delete_prefix => '"op": "delete_prefix"');
	for my $operations ('put delete', 'delete put delete', 'put put delete', 'put delete_prefix', 'delete_prefix put delete',
		'delete_prefix put delete_prefix')
	{
		my $after = $cluster->put(1, 'twice/old', 'visible');
		my $list = join ',', map {
			my $key = $_;
			map { sprintf '{%s, "%s": "%s"}', $json{$_}, /prefix/ ? 'prefix' : 'key', $key } split ' ', $operations
		} 'twice/old', 'twice/new';
		query("SELECT paxos_txn('[]', '[$list]', '[]')");
		is(events($after, 'twice/'), 'delete twice/old visible', "$operations: only what was visible is reported");
	}
};

subtest 'a history' => sub {
	my $too_early = $cluster->put(1, 'kept/old', 0);
	query(q{SELECT paxos_keep_history('kept/', '1 day')});
	my $after = $cluster->put(1, 'kept/z', 1);
	query(q{SELECT paxos_put('kept/z', '2'); SELECT paxos_batch('{kept/a,kept/b}', '{3,4}'); SELECT paxos_delete('kept/old')});
	my $all = "SELECT kind, revision, key, value, create_revision, seen < revision FROM paxos_watch($after, 'kept/', '0')";
	my $from_ring = query($all);
	overrun_ring();
	is(query($all), $from_ring, 'gives the same rows as the ring');
	restart();
	is(query($all), $from_ring, 'also after a restart');
	is(events($after, 'kept/a'), 'put kept/a 3', 'and for a part of its keys');
	like(events($too_early, 'kept/'), qr/^clear, /, 'a revision below its floor gets a listing');
	like(events($after, 'kep'), qr/^clear, /, 'as does a wider prefix');

	my ($watcher) = start_watcher($after, 'kept/quiet');
	$cluster->put(1, 'kept/quiet', 5);
	is(answer_of($watcher), 'put kept/quiet 5', 'a watcher that has missed nothing goes on to wait');

	$after = query('SELECT paxos_sync()');
	query(q{SELECT paxos_clear('default')});
	restart();
	is(events($after, 'kept/'), 'delete kept/a 3, delete kept/b 4, delete kept/quiet 5, delete kept/z 2', 'a clear appears as deletes');

	$after = query('SELECT paxos_sync()');
	query(q{SELECT count(paxos_batch(ARRAY(SELECT 'kept/' || i FROM generate_series(1, 9) AS i), array_fill(repeat(n::text, 100000), '{9}')))
		FROM generate_series(1, 9) AS n, generate_series(1, 3)});
	my $page = q{SELECT count(*), max(seen) FROM paxos_watch(%d, 'kept/', '0') WHERE kind = 'put'};
	my ($first, $seen) = split /\|/, query(sprintf $page, $after);
	my ($second) = split /\|/, query(sprintf $page, $seen);
	is("$first $second", '171 72', 'a large response ends between revisions, and the next one has the rest');
};

subtest 'memory' => sub {
	query(q{SELECT count(paxos_batch(ARRAY(SELECT n || '/' || i FROM generate_series(1, 9) AS i), array_fill(repeat('x', 100000), '{9}'), 'wide'))
		FROM generate_series(1, 60) AS n});
	my $client = $cluster->client(1);
	my $pid = $client->ask('SELECT pg_backend_pid()')->{rows}[0];
	is($client->ask(q{SELECT sum(length(value)) FROM paxos_watch(NULL, partition => 'wide')})->{rows}[0], 54_000_000, 'a listing of 54 MB');
	# The peak includes the shared buffers and the code that the process has touched.
	my %kb = slurp_file("/proc/$pid/status") =~ /^(\w+):\s*(\d+) kB/mg;
	cmp_ok($kb{VmHWM} - $kb{RssShmem} - $kb{RssFile}, '<', 20_000, 'takes less than 20 MB of private memory');

	my $gets = q{(SELECT jsonb_agg('{"op": "get", "key": "1/1", "partition": "wide"}'::jsonb) FROM generate_series(1, 80))};
	is($cluster->try(1, "BEGIN; SET LOCAL paxoskv.in_transaction = 'join'; SELECT jsonb_array_length(paxos_txn('[]', $gets, '[]')->'results')")->{out},
		80, 'deferred gets can return over 64 MB, as in 0.5.0');
};

done_testing();
