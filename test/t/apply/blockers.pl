# The locks that apply can wait for (W8, W24): no cycle stays closed, no role without privileges gets in its way, and the status
# names who does.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "max_prepared_transactions = 2\nautovacuum = off\n");
my $apply = $cluster->worker_pid(1, 'apply');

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
SELECT paxos_define('CREATE TABLE stock (id int PRIMARY KEY, n int)');
SELECT paxos_define('CREATE TABLE parts (id int PRIMARY KEY REFERENCES stock)');
INSERT INTO replicated.stock SELECT i, 0 FROM generate_series(1, 5) AS i;
CREATE TABLE own (id int PRIMARY KEY);
CREATE ROLE reader;
GRANT USAGE ON SCHEMA paxoskv, replicated TO reader;
SQL

subtest 'commands that lock a table before they check privileges' => sub {
	my $holder = session('BEGIN', 'LOCK paxoskv.kv, replicated.stock IN SHARE UPDATE EXCLUSIVE MODE', 'TABLE paxoskv.kv', 'TABLE replicated.stock');
	my $reader = session('SET ROLE reader', "SET lock_timeout = '1ms'", 'CREATE TEMP TABLE mine (id int) PARTITION BY LIST (id)',
		'CREATE INDEX mine_index ON mine (id)', 'CREATE TEMP TABLE plain (id int)');
	for my $index ('paxoskv.kv_key', 'replicated.stock_pkey')
	{
		my $table = $index =~ s/_p?key//r;
		is($reader->ask($_)->{state}, '42501', $_) for (
			"CREATE TEMP TABLE part PARTITION OF $table DEFAULT", "CREATE TEMP TABLE child () INHERITS ($table)",
			"CREATE TEMP TABLE child (id int REFERENCES $table)", "ALTER TABLE plain ADD FOREIGN KEY (id) REFERENCES $table",
			"ALTER TABLE plain ADD other int REFERENCES $table", "ALTER TABLE plain INHERIT $table",
			"ALTER TABLE mine ATTACH PARTITION $table DEFAULT", "ALTER TABLE mine DETACH PARTITION $table",
			"ALTER INDEX mine_index ATTACH PARTITION $index", "ALTER INDEX $index DEPENDS ON EXTENSION plpgsql",
			"CREATE TRIGGER t BEFORE UPDATE ON $table EXECUTE FUNCTION suppress_redundant_updates_trigger()",
			"CREATE RULE r AS ON INSERT TO $table DO NOTHING", "CREATE INDEX ON $table ((1))", "REINDEX TABLE $table", "CLUSTER $table");
	}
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

subtest 'apply overtakes a statement that is queued behind a writer' => sub {
	for my $statement ('VACUUM FULL replicated.stock', 'REINDEX TABLE replicated.stock')
	{
		kill 'STOP', $apply;
		my $writer = submitted(session(), 'UPDATE replicated.stock SET n = n WHERE id = 5');
		my $queued = blocked(session(), $statement);
		kill 'CONT', $apply;
		is(outcome($writer) . ' ' . outcome($queued), '00000 00000', "both the writer and $statement succeed");
	}
};

subtest 'a writer that is interrupted while it waits for apply as a lock' => sub {
	my $end_hold = $cluster->hold_table(1, 'paxoskv.kv');
	my $put = submitted(session(), "SELECT paxos_put('holds', 'apply')");
	for my $case (
		[ 'a cancel', 'PERFORM pg_cancel_backend(%1$d)' ],
		[ 'termination', 'PERFORM pg_terminate_backend(%1$d)' ],
		[ 'a cancel that coincides with the lock timeout',
			q{COPY (SELECT LIMIT 0) TO PROGRAM 'kill -STOP %1$d; sleep 0.05; kill -INT %1$d; kill -CONT %1$d'} ])
	{
		my ($name, $template) = @$case;
		my $writer = submitted(session("\\set VERBOSITY verbose\nSELECT"), 'INSERT INTO replicated.stock VALUES (-pg_backend_pid(), 0)');
		my $interrupt = sprintf $template, $writer->{backend};
		# Each lock wait lasts 10 ms, so the server polls for it.
		$cluster->query(1, <<"SQL");
DO \$\$BEGIN
	WHILE state = 'active' AND wait_event IS DISTINCT FROM 'virtualxid' FROM pg_stat_get_activity($writer->{backend}) LOOP
		PERFORM pg_sleep(0.001), pg_stat_clear_snapshot();
	END LOOP;
	$interrupt;
END\$\$
SQL
		my $error = join ' ', @{ $writer->await($cluster->patience)->{rows} };
		like($error, qr/(ERROR|FATAL):  40003/, "$name leaves the outcome unknown");
		unlike($error, qr/commit_timeout/, '... and ends the wait');
	}
	$end_hold->();
	outcome($put);
	$cluster->query(1, 'SELECT paxos_sync(); DELETE FROM replicated.stock WHERE id < 0');
};

subtest 'a commit in two phases holds nothing that apply needs' => sub {
	my $client = session('SET paxoskv.in_transaction = join', 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'TABLE replicated.stock', 'SAVEPOINT s',
		'LOCK paxoskv.kv IN ACCESS SHARE MODE', 'INSERT INTO own VALUES (1)', "SELECT paxos_put('joined', 'key')");
	my @queued = map { blocked(session(), "VACUUM FULL $_") } 'paxoskv.kv', 'replicated.stock';
	$client->send('COMMIT');
	is_deeply([ @{ $client->await($cluster->patience) }{qw(state rows)} ], [ '00000', [] ], 'COMMIT succeeds, without a warning');
	is(outcome($_), '00000', 'and so does VACUUM FULL') for @queued;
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

subtest 'DDL that needs a table which a commit in two phases has written' => sub {
	$cluster->query(1, "SELECT paxos_define('CREATE DOMAIN amount AS int'); CREATE TABLE debts (sum replicated.amount)");
	kill 'STOP', $apply;
	my $chosen = $cluster->status(1, 'chosen_slot');
	my $definer = session();
	$definer->send("SELECT paxos_define('ALTER DOMAIN amount ADD CHECK (VALUE > 0)')");
	$cluster->wait_for('the DDL to be chosen', sub { $cluster->status(1, 'chosen_slot') > $chosen });
	my $client = submitted(session('SET paxoskv.in_transaction = join', 'BEGIN', 'INSERT INTO debts VALUES (1)', "SELECT paxos_put('debt', '1')"), 'COMMIT');
	kill 'CONT', $apply;
	is(outcome($client) . ' ' . outcome($definer), '40001 00000', 'the commit gives way');
};

# The first transaction has released its rows for apply, and the second has taken one of them.
for my $case (
	[ 'UPDATE replicated.stock SET n = n + 1 WHERE id = 1', 'UPDATE replicated.stock SET n = n + 10 WHERE id = 1' ],
	[ 'INSERT INTO replicated.stock VALUES (6, 1)', 'INSERT INTO replicated.stock VALUES (6, 10)', 'SAVEPOINT s' ],
	[ 'DELETE FROM replicated.stock WHERE id = 2', 'INSERT INTO replicated.parts VALUES (2)' ],
	[ 'UPDATE replicated.stock SET n = 1 WHERE id = 3', 'DELETE FROM replicated.stock WHERE id = 3', 'SAVEPOINT s', 'SELECT 1 / 0', 'syntax error', 'ROLLBACK TO s' ])
{
	my ($winning, @losing) = @$case;
	my $first = session('BEGIN', $winning);
	kill 'STOP', $apply;
	submitted($first, 'COMMIT');
	my $second = session('BEGIN', @losing);
	kill 'CONT', $apply;
	is(outcome($first), '00000', "$winning commits beside an idle transaction");
	is(join(' ', map { $second->ask($_)->{state} } @losing > 1 ? ('INSERT INTO own VALUES (9)', 'ROLLBACK') : 'COMMIT', 'SELECT 1'),
		@losing > 1 ? '40001 00000 00000' : '40001 00000', '... which fails, and keeps its connection');
}
is($cluster->query(1, 'SELECT sum(n), count(*), (SELECT count(*) FROM replicated.parts), (SELECT count(*) FROM own) FROM replicated.stock'),
	'3|5|0|0', 'only the first ones have left anything');

subtest 'a turn is not held up by a long statement' => sub {
	my $count = 'UPDATE replicated.stock SET n = n + 1 WHERE id = 4';
	my $keeper = session('SELECT pg_advisory_lock(1)');
	my @clients = map { session() } 1 .. 3;
	kill 'STOP', $apply;
	submitted($_, $count) for @clients;
	kill 'CONT', $apply;
	outcome($_) for @clients;
	# The last two have lost a conflict, and expect to need that row again.
	blocked($clients[1], 'INSERT INTO replicated.parts SELECT 4 FROM pg_advisory_xact_lock(1)');
	$clients[2]->send($count);
	is(outcome($clients[2]), '00000', 'the next update of the row gets through');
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
	session($begin, 'INSERT INTO own SELECT 100 + n FROM replicated.stock WHERE id = 5', "PREPARE TRANSACTION 'late'");
	$cluster->query(1, 'UPDATE replicated.stock SET n = n + 1 WHERE id = 5');
	my $reader = session($begin, 'SELECT n FROM replicated.stock WHERE id = 5');
	is($reader->ask('SELECT count(*) FROM own')->{state}, '40001', 'is not missed by one who has seen a later write of what it read');
	$cluster->query(1, "COMMIT PREPARED 'late'");
};

done_testing();
