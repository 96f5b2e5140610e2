# What other clients see while a transaction across shards, or a move, is suspended between two of its steps.

use strict;
use warnings;

use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2);
my $home = $store->shard('a');

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }

sub suspend_worker
{
	my ($step) = @_;
	on('b', "ALTER SYSTEM SET paxoskv.shard_suspend_at = '$step'");
	return on('b', 'SELECT pg_reload_conf()');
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
	$coordinator->ask("SET paxoskv.shard_suspend_at = 'decided'");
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
	suspend_worker('imported');
	my $mover = $home->patient_client(1);
	$mover->send("SELECT paxos_move_range('b', 'moving')");
	$store->shard('b')->comes_to_show(1, $rows, 'deleted=old kept=old updated=old', 'the destination has a copy');
	on('b', "SELECT paxos_delete('deleted', 'moving'), paxos_put('updated', 'new', 'moving'), paxos_put('added', 'new', 'moving')");

	suspend_worker('');
	is($mover->await($home->patience)->{state}, '00000', 'the move ends');
	is(on('b', $rows), 'added=new kept=old updated=new', 'and the destination has all the writes');
};

done_testing;
