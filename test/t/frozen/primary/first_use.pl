# A session that uses neither frozen engine does without their hooks.  It must have them back when another session first uses one,
# even in the middle of a transaction.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(replicate => 0);
my $leader = $cluster->wait_for_leader;
my ($follower) = grep { $_ != $leader } $cluster->ids;

# The hooks go away at the end of a transaction that has run a query.
sub idle_session
{
	my ($id) = @_;
	my $session = $cluster->patient_client($id);
	$session->ask('SELECT 1') for 1 .. 2;
	return $session;
}

subtest 'the search for objects waits for no lock' => sub {
	my ($idle, $locker) = map { idle_session($leader) } 1, 2;
	$idle->ask($_) for q{SET lock_timeout = '1s'}, 'SELECT 1';
	$locker->ask($_) for 'CREATE TEMP TABLE scratch ()', 'BEGIN', 'LOCK pg_depend';
	is($idle->ask('SELECT 1')->{state}, '00000', 'a query runs while pg_depend is locked');
	$locker->ask('COMMIT');
};

subtest 'the first replicated schema' => sub {
	my ($idle, $in_transaction, $on_secondary) = map { idle_session($_) } $leader, $leader, $follower;
	$in_transaction->ask($_) for 'BEGIN', 'SELECT 1';
	is(idle_session($leader)->ask("SELECT paxos_replicate('public')")->{state}, '00000', 'an idle session can replicate a schema');
	$cluster->query($leader, 'CREATE TABLE notes (id int PRIMARY KEY)');
	is($idle->ask('INSERT INTO notes VALUES (1)')->{state}, '00000', 'another one writes to it');
	is($in_transaction->ask($_)->{state}, '00000', "so does an open transaction: $_") for 'INSERT INTO notes VALUES (2)', 'COMMIT';
	$cluster->wait_for('the copy', sub { $cluster->try($follower, 'TABLE notes')->{ok} });
	is($cluster->query($follower, 'SELECT count(*) FROM notes'), 2, 'a secondary has both rows');
	is($on_secondary->ask('INSERT INTO notes VALUES (3)')->{state}, '25006', 'an idle session cannot write there');
};

$cluster->stop($_) for $cluster->ids;
$cluster = PaxosKV::Primary->new(replicate => 0);

subtest 'the first multi-writer table' => sub {
	my ($idle, $creator) = map { idle_session($_) } 1, 2;
	is($creator->ask(q{SELECT paxos_define('CREATE TABLE items (id int PRIMARY KEY)')})->{state}, '00000', 'an idle session can create it');
	$cluster->wait_until_equal;
	is($idle->ask('INSERT INTO replicated.items VALUES (1)')->{state}, '00000', 'another one writes to it');
	$cluster->wait_until_equal;
	is($cluster->query(3, 'SELECT count(*) FROM replicated.items'), 1, 'a third node has the row');
};

done_testing();
