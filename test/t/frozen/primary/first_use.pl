# A session that uses neither frozen engine does without their hooks.  It must have them back when another session first uses one,
# even in the middle of a transaction.

use strict;
use warnings;

use PaxosKV::Primary;
use PaxosKV::Wire qw(query statement sync);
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

# Starts a transaction in an idle session, and makes it wait inside a subtransaction.  The returned function lets it go on and returns
# its SQLSTATE.  The transaction then inserts row 8, which it rolls back, and row 9.
sub suspended_insert
{
	my ($id, $table, $isolation) = @_;
	my $holder = idle_session($id);
	my $wire = PaxosKV::Wire->new($cluster->node($id));
	my $pid = $wire->pid;
	$holder->ask("SELECT pg_advisory_lock($pid)");
	$wire->ask(query($_)) for <<~"SQL", 'SELECT 1', 'SELECT 1', "BEGIN ISOLATION LEVEL $isolation";
		CREATE FUNCTION pg_temp.insert_later() RETURNS void LANGUAGE plpgsql AS \$\$ BEGIN
			BEGIN
				PERFORM pg_advisory_xact_lock($pid);
				INSERT INTO $table VALUES (8);
				RAISE no_data_found;
			EXCEPTION WHEN no_data_found THEN
				INSERT INTO $table VALUES (9);
			END;
		END \$\$
		SQL
	$wire->send(statement('SELECT pg_temp.insert_later()'), statement('COMMIT'), sync());
	$cluster->wait_for('the lock wait', sub { $cluster->query($id, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted") });
	return sub { $holder->ask("SELECT pg_advisory_unlock($pid)"); return $wire->await->{state}; };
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
	my ($resume, $resume_with_snapshot) = map { suspended_insert($leader, 'notes', $_) } 'READ COMMITTED', 'REPEATABLE READ';
	is(idle_session($leader)->ask("SELECT paxos_replicate('public')")->{state}, '00000', 'an idle session can replicate a schema');
	$cluster->query($leader, 'CREATE TABLE notes (id int PRIMARY KEY)');
	is($idle->ask('INSERT INTO notes VALUES (1)')->{state}, '00000', 'another one writes to it');
	is($in_transaction->ask($_)->{state}, '00000', "so does an open transaction: $_") for 'INSERT INTO notes VALUES (2)', 'COMMIT';
	is($resume->(), '00000', 'and a statement that was waiting in a subtransaction');
	is($resume_with_snapshot->(), '40001', 'a snapshot from before the term cannot be used for writing');
	$cluster->wait_for('the copy', sub { $cluster->try($follower, 'TABLE notes')->{ok} });
	is($cluster->query($follower, 'SELECT array_agg(id ORDER BY id) FROM notes'), '{1,2,9}', 'a secondary has the committed rows');
	is($on_secondary->ask('INSERT INTO notes VALUES (3)')->{state}, '25006', 'an idle session cannot write there');
};

$cluster->stop($_) for $cluster->ids;
$cluster = PaxosKV::Primary->new(replicate => 0);

subtest 'the first multi-writer table' => sub {
	my ($idle, $creator) = map { idle_session($_) } 1, 2;
	my $resume = suspended_insert(1, 'replicated.items', 'READ COMMITTED');
	is($creator->ask(q{SELECT paxos_define('CREATE TABLE items (id int PRIMARY KEY)')})->{state}, '00000', 'an idle session can create it');
	$cluster->wait_until_equal;
	is($idle->ask('INSERT INTO replicated.items VALUES (1)')->{state}, '00000', 'another one writes to it');
	is($resume->(), '00000', 'so does a statement that was waiting in a subtransaction');
	$cluster->wait_until_equal;
	is($cluster->query(3, 'SELECT array_agg(id ORDER BY id) FROM replicated.items'), '{1,9}', 'a third node has the committed rows');
};

done_testing();
