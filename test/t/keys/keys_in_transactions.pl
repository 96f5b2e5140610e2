# paxoskv.in_transaction = join: writes to keys wait for their transaction's COMMIT and vanish with its ROLLBACK, also beside
# this server's own tables; what a crash leaves half done is settled by itself.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.in_transaction = join\n",
	node_conf => { 1 => "max_prepared_transactions = 10\n" });

sub all_ok
{
	my ($client, @statements) = @_;
	for my $statement (@statements)
	{
		my $answer = $client->ask($statement);
		die "$statement: $answer->{state} " . join("\n", @{ $answer->{rows} }) if $answer->{state} ne '00000';
	}
	return;
}

my ($one, $two) = map { $cluster->patient_client($_) } 1, 2;

# ---------------------------------------------------------------- keys alone

all_ok($one, 'BEGIN');
is($one->ask(q{SELECT paxos_put('a', '1') IS NULL})->{value}, 't', 'a put that waits has no revision yet');
all_ok($one, 'SAVEPOINT s', q{SELECT paxos_put('b', '1')}, 'ROLLBACK TO s', q{SELECT paxos_put('c', '1')});
is($cluster->get(2, 'a'), '', 'nobody sees it before COMMIT');
is($one->ask('COMMIT')->{state}, '00000', 'COMMIT');
is(join(',', map { $cluster->get(2, $_) } qw(a b c)), '1,,1', 'what was rolled back to a savepoint is not there');
all_ok($one, 'BEGIN', q{SELECT paxos_put('a', '2')}, 'ROLLBACK');
is($cluster->get(1, 'a'), '1', 'ROLLBACK');
cmp_ok($cluster->put(1, 'a', '3'), '>', 1, 'outside of a block a put is as ever');

all_ok($one, 'BEGIN');
my %answers = map { $_->[0] => $one->ask("SELECT $_->[0]")->{value} } [q{paxos_insert('a', 'x')}], [q{paxos_insert('d', 'x')}],
  [q{paxos_cas('a', '3', '4')}], [q{paxos_cas('a', '3', '5')}], [q{paxos_delete('c')}], [q{paxos_delete('nothing')}],
  [q{paxos_txn('[{"key": "a", "value": "4"}]', '[{"op": "get", "key": "d"}]', '[]') ->> 'succeeded'}];
is(join(' ', map { "$_=$answers{$_}" } sort keys %answers), join(' ', q{paxos_cas('a', '3', '4')=t}, q{paxos_cas('a', '3', '5')=f},
		q{paxos_delete('c')=t}, q{paxos_delete('nothing')=f}, q{paxos_insert('a', 'x')=f}, q{paxos_insert('d', 'x')=t},
		q{paxos_txn('[{"key": "a", "value": "4"}]', '[{"op": "get", "key": "d"}]', '[]') ->> 'succeeded'=true}),
	'conditions see what the transaction has written');
is($one->ask('COMMIT')->{state}, '00000', '... and hold at its COMMIT');
is(join(',', map { $cluster->get(3, $_) } qw(a c d)), '4,,x', '... which makes it so');

all_ok($one, 'BEGIN', q{SELECT paxos_cas('a', '4', 'one')});
$cluster->put(2, 'a', 'other');
is($one->ask('COMMIT')->{state}, '40001', 'a key that somebody else has changed meanwhile');
is($cluster->get(1, 'a'), 'other', '... is left to him');

for my $refusal ([ q{paxos_clear('default')}, 'a clear' ], [ q{paxos_put('a', 'b', request_id => 'r')}, 'a request id' ])
{
	all_ok($one, 'BEGIN');
	is($one->ask("SELECT $refusal->[0]")->{state}, '0A000', "$refusal->[1] cannot wait");
	$one->ask('ROLLBACK');
}

all_ok($one, 'BEGIN', q{SELECT paxos_lock('job', '1 h')}, 'COMMIT', 'BEGIN', q{SELECT paxos_put('done', 'yes'), paxos_unlock('job')});
my $keeper_node = $cluster->wait_for_leader;
$cluster->suspend_worker($keeper_node, 'lease keeper');
all_ok($one, 'COMMIT');
is($cluster->query(2, q{SELECT paxos_try_lock('job') IS NOT NULL, paxos_unlock('job')}), 't|t', 'a COMMIT that releases a lock does not leave that to the lease keeper');
$cluster->resume($keeper_node);

# ---------------------------------------------------------------- beside this server's own tables

$cluster->query(1, 'CREATE TABLE mine (id int PRIMARY KEY)');
all_ok($one, 'BEGIN', 'INSERT INTO mine VALUES (1)', q{SELECT paxos_put('mine', '1')}, 'COMMIT');
is($cluster->query(1, 'SELECT count(*) FROM mine') . $cluster->get(2, 'mine'), '11', 'both are committed');
all_ok($one, 'BEGIN', 'INSERT INTO mine VALUES (2)', q{SELECT paxos_cas('mine', '1', '2')});
$cluster->put(3, 'mine', 'other');
is($one->ask('COMMIT')->{state}, '40001', 'a key was changed meanwhile');
is($cluster->query(1, 'SELECT count(*) FROM mine') . $cluster->get(2, 'mine'), '1other', '... neither is');
is($cluster->query(1, 'SELECT count(*) FROM pg_prepared_xacts'), 0, 'nothing stays prepared');

$cluster->query(1, $_) for 'CREATE ROLE app LOGIN', 'GRANT ALL ON mine TO app', 'CREATE ROLE caller LOGIN', 'GRANT app TO caller',
  'GRANT USAGE ON SCHEMA paxoskv TO app', 'GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO app, caller';
all_ok($one, 'SET SESSION AUTHORIZATION caller', 'BEGIN', 'SET LOCAL ROLE app', 'INSERT INTO mine VALUES (4)', q{SELECT paxos_put('mine', '4')}, 'COMMIT',
	'RESET SESSION AUTHORIZATION');
is($cluster->query(1, 'SELECT count(*) FROM mine WHERE id = 4') . $cluster->get(2, 'mine'), '14', 'a role that ends with the transaction');

all_ok($one, 'BEGIN', 'NOTIFY jobs', q{SELECT paxos_put('notified', '1')});
is($one->ask('COMMIT')->{state} . $cluster->get(2, 'notified'), '0A000', 'a NOTIFY, which would be lost, fails the COMMIT');

$cluster->query(2, 'CREATE TABLE mine (id int PRIMARY KEY)');
all_ok($two, 'BEGIN', 'INSERT INTO mine VALUES (1)', q{SELECT paxos_put('mine', '1')});
my $refused = $two->ask('COMMIT');
is($refused->{state}, '55000', 'without max_prepared_transactions it is refused');

# ---------------------------------------------------------------- the two halves of it

# A COMMIT that is not answered, as no other node does, until its transaction is prepared.
sub commit_half
{
	my ($client, $id, $write) = @_;
	all_ok($client, q{SET paxoskv.commit_timeout = '1h'}, 'BEGIN', "INSERT INTO mine VALUES ($id)", "SELECT $write->[0]");
	$write->[1]->();
	$client->send('COMMIT');
	$cluster->wait_for('it to be prepared or refused', sub {
			return $cluster->query(1, q{SELECT count(*) FROM pg_prepared_xacts}) > 0 || defined $client->await(0.1);
		});
	return;
}

sub wait_until_settled
{
	$cluster->wait_for('it to be settled', sub { $cluster->query(1, 'SELECT count(*) FROM pg_prepared_xacts') == 0 });
	return;
}

sub pause_others { $cluster->wait_until_equal; $cluster->pause($_) for 2, 3; return; }

# The session ends between the two halves; in the second case somebody else has changed the key before.
$cluster->put(1, 'mine', 'old');
for my $case ([ 6, \&pause_others, 'both or neither' ],
	[ 7, sub { $cluster->put(3, 'mine', 'other'); pause_others() }, 'neither where the key was changed' ])
{
	my ($id, $before, $name) = @$case;
	my $client = $cluster->client(1);
	commit_half($client, $id, [ "paxos_cas('mine', paxos_get('mine'), '$id')", $before ]);
	is($cluster->query(1, q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'COMMIT%' AND state = 'active'}), 't', 'the session ends');
	$cluster->resume($_) for 2, 3;
	wait_until_settled();
	is($cluster->query(1, "SELECT count(*) FROM mine WHERE id = $id"), $cluster->get(1, 'mine') eq $id ? 1 : 0, "$name, without a restart");
}
is($cluster->get(1, 'mine'), 'other', '... which has its value still');

# So many request ids were used that the cluster has forgotten some (the number is large: so the state says it).
$cluster->wait_until_equal;
for my $id ($cluster->ids)
{
	my $node = $cluster->node($id);
	for my $preload ('', 'paxoskv')
	{
		$node->stop;
		$node->append_conf('postgresql.conf', "shared_preload_libraries = '$preload'");
		$node->start;
		$cluster->query($id, 'UPDATE paxoskv.state SET newest_dropped = applied_slot') if $preload eq '';
	}
}
$cluster->wait_until_formed;

# All servers die between the two halves: in the first case before any other node has the command, in the second one perhaps after.
for my $case ([ 3, 2 ], [ 8, 1 ])
{
	my ($id, $leader) = @$case;
	my $before = $cluster->get(1, 'mine');
	my $client = $cluster->patient_client(1);
	$cluster->query(1, "SELECT paxos_transfer_leader($leader)");
	$cluster->wait_for("node $leader to lead", sub { $cluster->leader == $leader });
	commit_half($client, $id, [ "paxos_put('mine', '$id')", \&pause_others ]);
	$cluster->kill($_) for $cluster->ids;
	$cluster->start($_) for $cluster->ids;
	$cluster->wait_until_formed;
	wait_until_settled();
	is($cluster->get(1, 'mine'), $cluster->query(1, "SELECT count(*) FROM mine WHERE id = $id") ? $id : $before,
		"a crash between the two halves, node $leader leads: both or neither");
}
$cluster->wait_for('records of ended sessions to be removed',
	sub { $cluster->query(1, q{SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:commits'}) == 0 });
is($cluster->answer(1, q{SELECT paxos_put('a', 'b', 'paxoskv:commits')})->{state}, '42501', 'nobody else writes there');
$cluster->wait_until_equal;

done_testing();
