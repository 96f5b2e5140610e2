# The locks that apply can wait for (W24): no cycle stays closed, no role without privileges gets in its way, and the status
# names who does.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "max_prepared_transactions = 2\nautovacuum = off\n");

sub session
{
	my $client = $cluster->patient_client(1);
	$client->{backend} = $client->ask('SELECT pg_backend_pid()')->{value};
	$client->ask($_) for @_;
	return $client;
}

sub send_until
{
	my ($client, $statement, $condition) = @_;
	$client->send($statement);
	$cluster->wait_for("$statement: $condition",
		sub { $cluster->query(1, "SELECT $condition FROM pg_stat_activity WHERE pid = $client->{backend}") eq 't' });
	return $client;
}

sub blocked { return send_until(@_, "wait_event_type = 'Lock'"); }
sub submitted { return send_until(@_, "wait_event_type = 'Extension'"); }
sub outcome { my $answer = $_[0]->await($cluster->patience); return $answer ? $answer->{state} : 'no answer'; }

sub detail
{
	my $detail;
	$cluster->wait_for('apply to wait', sub { ($detail = $cluster->status(1, 'detail')) =~ /Apply is waiting/ });
	return $detail;
}

$cluster->put(1, 'first', 'write');
$cluster->query(1, <<'SQL');
CREATE TABLE own (id int PRIMARY KEY);
CREATE ROLE reader;
GRANT USAGE ON SCHEMA paxoskv TO reader;
SQL

subtest 'commands that lock a table before they check privileges' => sub {
	my $holder = session('BEGIN', 'LOCK paxoskv.kv IN SHARE UPDATE EXCLUSIVE MODE', 'TABLE paxoskv.kv');
	my $reader = session('SET ROLE reader', "SET lock_timeout = '1ms'", 'CREATE TEMP TABLE mine (id int) PARTITION BY LIST (id)',
		'CREATE INDEX mine_index ON mine (id)', 'CREATE TEMP TABLE plain (id int)');
	my ($table, $index) = ('paxoskv.kv', 'paxoskv.kv_key');
	is($reader->ask($_)->{state}, '42501', $_) for (
		"CREATE TEMP TABLE part PARTITION OF $table DEFAULT", "CREATE TEMP TABLE child () INHERITS ($table)",
		"CREATE TEMP TABLE child (id int REFERENCES $table)", "ALTER TABLE plain ADD FOREIGN KEY (id) REFERENCES $table",
		"ALTER TABLE plain ADD other int REFERENCES $table", "ALTER TABLE plain INHERIT $table",
		"ALTER TABLE mine ATTACH PARTITION $table DEFAULT", "ALTER TABLE mine DETACH PARTITION $table",
		"ALTER INDEX mine_index ATTACH PARTITION $index", "ALTER INDEX $index DEPENDS ON EXTENSION plpgsql",
		"CREATE TRIGGER t BEFORE UPDATE ON $table EXECUTE FUNCTION suppress_redundant_updates_trigger()",
		"CREATE RULE r AS ON INSERT TO $table DO NOTHING", "CREATE INDEX ON $table ((1))", "REINDEX TABLE $table", "CLUSTER $table");
};

subtest 'the status names who is in the way' => sub {
	my $reader = session('BEGIN', 'TABLE paxoskv.kv', "PREPARE TRANSACTION E'of a\\tuser'");
	my $vacuum = blocked(session(), 'VACUUM FULL paxoskv.kv');
	my $writer = submitted(session(), "SELECT paxos_put('a', 'b')");
	like(detail(), qr/blocked by process $vacuum->{backend} \(waiting for prepared transaction "of a\\tuser"\)/, 'and whom that one waits for');
	$reader->ask("ROLLBACK PREPARED E'of a\\tuser'");
	is(outcome($writer), '00000', 'then apply goes on');
	outcome($vacuum);
};

subtest 'a commit of keys alone holds nothing that apply needs' => sub {
	my $client = session('SET paxoskv.in_transaction = join', 'BEGIN', 'TABLE paxoskv.kv', "SELECT paxos_put('joined', 'alone')");
	my $queued = blocked(session(), 'VACUUM FULL paxoskv.kv');
	$client->send('COMMIT');
	is(outcome($client) . ' ' . outcome($queued), '00000 00000', 'both COMMIT and VACUUM FULL succeed');
};

subtest 'a commit in two phases holds nothing that apply needs' => sub {
	my $client = session('SET paxoskv.in_transaction = join', 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'TABLE paxoskv.kv', 'SAVEPOINT s',
		'LOCK paxoskv.kv IN ACCESS SHARE MODE', 'INSERT INTO own VALUES (1)', "SELECT paxos_put('joined', 'key')");
	my $queued = blocked(session(), 'VACUUM FULL paxoskv.kv');
	$client->send('COMMIT');
	is_deeply([ @{ $client->await($cluster->patience) }{qw(state rows)} ], [ '00000', [] ], 'COMMIT succeeds, without a warning');
	is(outcome($queued), '00000', 'and so does VACUUM FULL');
};

subtest 'a deadlock through a prepared transaction' => sub {
	my $client = session('SET paxoskv.in_transaction = join', 'BEGIN', 'DELETE FROM own', "SELECT paxos_put('joined', 'again')");
	my $between = blocked(session('BEGIN', 'TABLE paxoskv.kv'), 'DELETE FROM own');
	my $vacuum = blocked(session(), 'VACUUM FULL paxoskv.kv');
	$client->send('COMMIT');
	is(outcome($client), '00000', 'the transaction commits');
	is(outcome($vacuum), '57014', 'the statement that apply queued behind is canceled');
	outcome($between);
};

subtest 'a waiter for a lock that apply waits for' => sub {
	my $holder = session("SELECT paxos_lock('gate')");
	my $waiter = session("SET paxoskv.commit_timeout = '3s'", 'BEGIN', 'SELECT FROM paxoskv.kv');
	submitted($waiter, "SELECT paxos_lock('gate')");
	$cluster->wait_for('its place in the queue', sub { $cluster->query(1, 'SELECT count(*) FROM paxoskv.leases') == 2 });
	my $vacuum = blocked(session(), 'VACUUM FULL paxoskv.kv');
	$holder->send("SELECT paxos_unlock('gate')");
	like(outcome($waiter), qr/^(?!00000)\w{5}$/, 'gives up');
	$waiter->ask('ROLLBACK');
	is(outcome($vacuum) . outcome($holder), '00000' x 2, '... so that the others go on');
};

subtest 'a local writer that is prepared' => sub {
	my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
	my $query = "FROM paxoskv.data WHERE key = 'first'";
	session($begin, "INSERT INTO own SELECT 100 + length(value) $query", "PREPARE TRANSACTION 'late'");
	$cluster->put(1, 'first', 'changed');
	my $reader = session($begin, "SELECT value $query");
	is($reader->ask('SELECT count(*) FROM own')->{state}, '40001', 'is not missed by one who has seen a later write of what it read');
	$cluster->query(1, "COMMIT PREPARED 'late'");
};

done_testing();
