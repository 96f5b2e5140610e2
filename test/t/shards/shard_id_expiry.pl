# O7 with shards: a request ID that expires takes effect at most once, whichever shard has forgotten it.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Shards;
use Test::More;

my $kept = 20;
my $store = PaxosKV::Shards->new(shards => 2, join => 0);
$store->shard($_)->keep_request_ids($kept) for $store->names;

sub new_id { return $store->query($_[0] // 'a', 'SELECT paxos_request_id(expires => true)'); }

sub result_of { my $result = $store->try('a', $_[0]); return $result->{ok} ? $result->{out} : $result->{state}; }

sub increment { my ($partition, $id) = @_; return result_of("SELECT paxos_increment('n', partition => '$partition', request_id => '$id')"); }

# An import triples the limit for a while.
sub forget_ids_in
{
	my ($partition) = @_;
	return $store->query('a', "SELECT paxos_put('filler', 'x', '$partition', gen_random_uuid()::text) FROM generate_series(1, 4 * $kept)");
}

sub move
{
	my ($partition, $to) = @_;
	$store->query('a', "SELECT paxos_move_range('$to', '$partition')");
	return $store->wait_until_settled;
}

my $early = new_id();
$store->add($_) for $store->names;
is(increment('near', $early), 1, 'an ID outlasts the addition of shards');

move('far', 'b');
my $id = new_id();
is(increment('far', $id) . increment('far', $id), 11, 'an ID from one shard takes effect once in another');
is(increment('near', new_id('b')), 2, '... in both directions');
forget_ids_in('far');
is(increment('far', $id), '72KV1', 'a retry is refused once that shard has forgotten the ID');
is($store->query('a', "SELECT outcome FROM paxos_outcome('$id', give_up => true)"), 'unknown', '... and its outcome is unknown');
is($store->query('a', "SELECT outcome FROM paxos_outcome('" . new_id() . "', give_up => true)"), 'not applied', '... unlike that of a new ID');

my $both = q{'[{"op": "increment", "key": "n", "partition": "far"}, {"op": "increment", "key": "n", "partition": "near"}]'};
is(result_of("SELECT paxos_txn('[]', $both, '[]', request_id => '" . ($id = new_id()) . "') ->> 'succeeded'"), 'true',
	'a transaction across shards takes such an ID');
forget_ids_in('far');
is(result_of("SELECT paxos_txn('[]', $both, '[]', request_id => '$id')"), '72KV1', '... and its late retry is refused too');

# The destination's revisions are far ahead of the source's, and it has forgotten nothing.
$store->query('a', "SELECT paxos_put('filler', 'x', 'near') FROM generate_series(1, 1000)");
my $forgotten = new_id();
is(increment('far', $forgotten), 3, 'a write precedes a move');
forget_ids_in('far');
my $remembered = new_id();
is(increment('far', $remembered), 4, '... and so does another');
move('far', 'a');
is(increment('far', $remembered), 4, 'an ID that the source remembered returns its result after the move');
is(increment('far', $forgotten), '72KV1', 'one that it had forgotten is refused by the destination');
is(increment('far', new_id('b')), 5, 'a new one is accepted there');

# Each imported ID raises the destination's revision, which must not make its last takeover look more recent.
move('small', 'b');
forget_ids_in('far');
my $before_copy = new_id('b');
$store->query('b', $_) for q{ALTER SYSTEM SET paxoskv.suspend_at = 'released'}, 'SELECT pg_reload_conf()';
my $mover = $store->shard('a')->patient_client(1);
$mover->send("SELECT paxos_move_range('b', 'far')");
$store->shard('b')->node(1)->wait_for_log(qr/suspended at step "released"/);
is(increment('small', $before_copy), 1, 'a copy that is still arriving does not make its destination refuse an ID');
$store->query('b', $_) for 'ALTER SYSTEM RESET paxoskv.suspend_at', 'SELECT pg_reload_conf()';
is($mover->await(60)->{state}, '00000', '... and the move ends');

# The session has asked shard a for its revision so recently that it would not ask again by itself.
my $session = $store->shard('b')->client(1);
$session->ask(<<'SQL');
CREATE FUNCTION pg_temp.attempts() RETURNS int LANGUAGE plpgsql AS $$
BEGIN
	PERFORM paxos_request_id(expires => true);
	PERFORM paxos_put('filler', 'x', 'near', gen_random_uuid()::text) FROM generate_series(1, 80);
	FOR attempt IN 1 .. 3 LOOP
		BEGIN
			PERFORM paxos_put('renewed', 'x', 'near', paxos_request_id(expires => true));
			RETURN attempt;
		EXCEPTION WHEN SQLSTATE '72KV1' THEN
		END;
	END LOOP;
	RETURN 0;
END$$
SQL
like($session->ask('SELECT pg_temp.attempts()')->{value}, qr/^[12]$/, 'after a refusal, the next ID of the session is accepted');

# ---------------------------------------------------------------- a shard that was silent when the ID was made

my $third = $store->new_cluster('c', nodes => 3);
$store->add('c');
move('default', 'c');
my $lease = $store->query('a', "SELECT paxos_lease('1 hour')");
my $fenced = qq{paxos_txn('[{"lease": $lease}]', '[{"op": "increment", "key": "n"}]', '[]', request_id => paxos_request_id(true))};

$third->pause($_) for $third->ids;
my $refusal = $store->try('a', "SELECT paxos_put('k', 'v', request_id => paxos_request_id(true))");
is($refusal->{state}, '72KV1', 'a write whose ID lacks the revision of its shard is refused without being sent');
like($refusal->{err}, qr/no revision of shard "c"/, '... and the error names that shard');
is($session->ask('SELECT paxos_request_id(true)')->{state}, '00000', '... but that shard does not keep others from getting IDs');
$third->resume($_) for $third->ids;
$third->wait_until_formed;
my @states = map { $session->ask("SELECT $fenced")->{state} } 1, 2;
is($states[-1], '00000', 'the next ID is accepted although the refusal came by way of the first shard');

$third->query($_, 'ALTER SYSTEM SET pre_auth_delay = 1; SELECT pg_reload_conf()') for $third->ids;
is((PaxosKV::Ctl->new($store->shard('a'))->run(qw(put k v)))[0], 0, 'paxosctl replaces an ID for which a distant shard was too slow');

done_testing();
