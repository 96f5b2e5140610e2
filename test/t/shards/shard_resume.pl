# What a client can resume after an interruption, with and without shards: a watch of keys that have a history (H9), and a request whose
# outcome it does not know, although older IDs have expired (O6).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2, join => 0);
my $kept = 20;

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }
sub new_id { return on($_[0], 'SELECT paxos_request_id(expires => false)'); }
sub give_up { return on($_[0], "SELECT outcome FROM paxos_outcome('$_[1]', give_up => true)"); }

sub expire_ids
{
	my ($partition) = @_;
	return on('a', "SELECT count(paxos_put('k', '', '$partition', gen_random_uuid()::text)) FROM generate_series(1, 6 * $kept)");
}

$store->shard($_)->keep_request_ids($kept) for $store->names;

my $unsharded_id;
subtest 'outcomes without shards' => sub {
	my $forgotten = new_id('a');
	on('a', "SELECT paxos_put('k', '', request_id => '$forgotten')");
	expire_ids('default');
	is(give_up('a', $forgotten), 'unknown', 'a write that was applied and forgotten is unknown');
	is(give_up('a', 'made by the client'), 'unknown', 'as is an ID that says nothing about its age');
	my ($lost, $applied) = (new_id('a'), new_id('a'));
	isnt($lost, $applied, 'IDs differ even if nothing was written in between');
	on('a', "SELECT paxos_put('k', '', request_id => '$applied')");
	is(on('a', "SELECT outcome FROM paxos_outcome('$lost')"), 'unknown', 'a recent write may still arrive');
	is(give_up('a', $lost), 'not applied', 'until it is given up');
	ok(!$store->try('a', "SELECT paxos_put('k', '', request_id => '$lost')")->{ok}, 'and then it is refused');
	is(give_up('a', $applied), 'applied', 'giving up does not change an applied one');
	is(give_up('a', $lost =~ s/\.\w+:/$_:/r), 'unknown', "an ID with the revision \"$_\" is unknown") for '', '.', '.-1', '.x', '.' . 'f' x 20;

	on('b', q{SELECT count(paxos_put('k', '')) FROM generate_series(1, 500); SELECT paxos_delete('k')});
	my $foreign = new_id('b');
	on('a', "SELECT paxos_put('k', '', request_id => '$foreign')");
	expire_ids('default');
	is(give_up('a', $foreign), 'unknown', "another cluster's revision proves nothing");
	$unsharded_id = new_id('a');
};

subtest 'paxosctl' => sub {
	my $cluster = $store->shard('a');
	my $ctl = PaxosKV::Ctl->new($cluster);
	my $last_id = 'SELECT request_id FROM paxoskv.requests ORDER BY slot DESC LIMIT 1';

	# This function loses the connection before the put has arrived.
	on('a', <<'SQL');
CREATE FUNCTION lost_put(key text, value text, partition text, request_id text) RETURNS bigint
	LANGUAGE sql AS 'SELECT pg_terminate_backend(pg_backend_pid())::int + length(pg_sleep(60)::text)';
ALTER FUNCTION paxos_put(text, text, text, text) RENAME TO real_put;
ALTER FUNCTION lost_put RENAME TO paxos_put;
SQL
	my ($status, undef, $err) = $ctl->run('--timeout', 1, 'put', 'k', 'lost');
	like("$status $err", qr/^2 .*nothing was changed, and will not be/s, 'a write that never arrived is settled');
	on('a', 'DROP FUNCTION paxos_put(text, text, text, text); ALTER FUNCTION real_put RENAME TO paxos_put');

	$ctl->run('put', '--request-id', 'my own', 'k', '');
	is(on('a', $last_id), 'my own', "the user's ID is kept");
	on('a', 'CREATE ROLE putter LOGIN; GRANT EXECUTE ON FUNCTION paxos_put(text, text, text, text) TO putter');
	is(join('', ($ctl->run('-U', 'putter', 'put', 'k', ''))[ 0, 2 ]), 0, 'a role that may not call paxos_request_id() can write');
	like(on('a', $last_id), qr/^[0-9a-f]{32}$/, '... with a random ID');
};

$store->add($_) for $store->names;
on('a', q{SELECT paxos_put('k', '', 'far'); SELECT paxos_move_range('b', 'far')});
$store->wait_until_settled;

subtest 'outcomes with shards' => sub {
	for my $partition ('default', 'far')
	{
		my $forgotten = new_id('b');
		on('a', "SELECT paxos_put('k', '', '$partition', '$forgotten')");
		expire_ids($partition);
		is(give_up('a', $forgotten), 'unknown', "a forgotten write to \"$partition\" is unknown");
	}
	is(give_up('b', $unsharded_id), 'unknown', 'as is an ID from before the shards');
	for my $shard ($store->names)
	{
		my $session = $store->shard($shard)->client(1);
		my ($lost, $applied) = @{ $session->ask('SELECT paxos_request_id() FROM generate_series(1, 2)')->{rows} };
		on('a', "SELECT paxos_put('k', '', 'far', '$applied')");
		is(give_up('a', $lost) . ', ' . give_up('b', $applied), 'not applied, applied', "recent IDs from shard $shard are settled");
	}
};

subtest 'a watch' => sub {
	on('a', q{SELECT paxos_keep_history('', '1 day', partition => 'moving')});
	my $after = on('a', q{SELECT paxos_put('b', '1', 'moving')});
	on('a', q{SELECT paxos_put('a', '2', 'moving'); SELECT paxos_move_range('b', 'moving'); SELECT paxos_delete('b', 'moving')});
	my $rows = "FROM paxos_watch($after, '', '0', 'moving')";
	is(on($_, "SELECT string_agg(concat_ws(' ', kind, key, value), ', ') $rows"), 'put a 2, delete b 1', "resumes after a move, through shard $_")
	  for $store->names;

	my $watcher = $store->shard('b')->client(1);
	$watcher->send('SELECT kind, key FROM paxos_watch(' . on('b', "SELECT max(seen) $rows") . q{, '', '1 h', 'moving')});
	on('a', q{SELECT paxos_move_range('a', 'moving'); SELECT paxos_put('c', '3', 'moving')});
	my $answer = ($store->shard('b')->answers_of($watcher))[0];
	unlike("@{ $answer->{rows} }", qr/clear/, 'a waiting watcher follows a move without a listing');
	like("@{ $answer->{rows} }", qr/^(put\tc|idle\t\S*)$/, 'and hears nothing twice');
};

subtest 'what a history costs' => sub {
	my $shard = $store->shard('b');
	my $entries = q{SELECT pg_stat_get_xact_tuples_returned('paxoskv.kv_key'::regclass)};
	my $session;
	my $run = sub {
		my (undef, $before, $answer, $after) = map { $session->ask($_)->{value} } 'BEGIN', $entries, $_[0], $entries, 'COMMIT';
		return ($answer, $after - $before);
	};

	on('a', q{
		SELECT paxos_batch(array_agg('idle/' || i), array_agg(''::text), 'large') FROM generate_series(1, 2000) AS i;
		SELECT paxos_keep_history('', '1 day', 'large');
		SELECT count(paxos_put('busy', i, 'large')) FROM generate_series(1, 300) AS i;
		SELECT paxos_move_range('b', 'large')});
	my $after = on('b', 'SELECT paxos_sync()');
	on('b', q{SELECT paxos_put('idle/7', 'new', 'large')});
	$shard->stop(1);
	$shard->start(1);
	$shard->wait_until_formed;
	$session = $shard->client(1);
	my ($answer, $n) = $run->("SELECT string_agg(kind || ' ' || key, ', ') FROM paxos_watch($after, '', '0', 'large')");
	is($answer, 'put idle/7', 'a watch resumes after a restart');
	cmp_ok($n, '<', 100, '... without reading the keys that have no record');

	my $as_of = q{SELECT value FROM paxos_as_of_time(clock_timestamp(), prefix => 'busy', partition => 'large')};
	$run->($as_of);
	cmp_ok(($run->($as_of))[1], '<', 100, 'a session remembers the dates of a history');
	on('a', q{SELECT paxos_move_range('a', 'large'); SELECT paxos_put('busy', 'away', 'large'); SELECT paxos_move_range('b', 'large')});
	is(($run->($as_of))[0], 'away', '... and finds the changes that were made while its keys were away');
};

subtest 'a shard that is down' => sub {
	$store->shard('b')->stop(1);
	like($store->shard('a')->client(1)->ask('SELECT paxos_request_id()')->{rows}[0], qr/\.0!/, 'does not keep others from making IDs');
};

done_testing();
