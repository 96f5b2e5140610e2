# What a transaction on replicated tables sees and commits, beside a node's own tables, parallel workers, pipelines and the
# transaction around it.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Wire qw(query statement sync);
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "shared_preload_libraries = 'pg_stat_statements, paxoskv'\n");

sub connection { return PaxosKV::Wire->new($cluster->node(1), search_path => 'public, replicated', @_); }
sub state_of { my ($wire, $sql) = @_; return $wire->ask(query($sql))->{state}; }
sub value_of { return connection()->ask(query($_[0]))->{values}[-1]; }

$cluster->put(1, 'first', 'write');
$cluster->query(1, <<'SQL');
CREATE EXTENSION pg_stat_statements;
CREATE TABLE own (id int PRIMARY KEY, n int);
CREATE TABLE own_too (id int PRIMARY KEY, n int);
CREATE SEQUENCE numbers;
CREATE FUNCTION shared_n(int) RETURNS int STABLE PARALLEL SAFE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM replicated.shared WHERE id = $1); END';
CREATE ROLE ann; CREATE ROLE bob;
SET paxoskv.replicate_definitions = on; SET search_path = replicated;
CREATE TABLE shared (id int PRIMARY KEY, n int);
CREATE TABLE shared_too (id int PRIMARY KEY, n int);
CREATE TABLE orders (id int PRIMARY KEY);
CREATE TABLE bills (id int PRIMARY KEY);
CREATE TABLE audit (n bigserial PRIMARY KEY, id int);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO replicated.audit (id) VALUES (NEW.id); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER audit_order AFTER INSERT ON orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit();
CREATE CONSTRAINT TRIGGER audit_bill AFTER INSERT ON bills INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit();
RESET ALL;
GRANT USAGE ON SCHEMA replicated TO ann, bob; GRANT ALL ON replicated.shared TO ann, bob; GRANT EXECUTE ON FUNCTION paxos_execute TO ann, bob;
INSERT INTO own VALUES (1, 0); INSERT INTO own_too VALUES (1, 0);
INSERT INTO replicated.shared VALUES (1, 0); INSERT INTO replicated.shared_too VALUES (1, 0);
SQL

sub serializable { return connection(default_transaction_isolation => 'serializable', @_); }
sub copy { my ($from, $to) = @_; return "UPDATE $to SET n = (SELECT n + 1 FROM $from WHERE id = 1) WHERE id = 1"; }

subtest 'write skew between a replicated and a local table' => sub {
	for my $tables ([qw(own shared)], [qw(shared own)])
	{
		for my $second ('BEGIN; %s; COMMIT', '%s')
		{
			my $first = serializable();
			state_of($first, 'BEGIN; ' . copy(@$tables));
			my @states = (state_of(serializable(), sprintf $second, copy(reverse @$tables)), state_of($first, 'COMMIT'));
			is(join(' ', sort @states), '00000 40001', "@$tables, $second: one of the two fails");
		}
	}
	is(state_of(serializable(), 'BEGIN; ' . copy(@$_) . '; COMMIT'), '00000', "@$_: alone it commits") for [qw(own shared)], [qw(shared own)];

	my ($replicated, $local) = (serializable(), serializable());
	my $apply = $cluster->worker_pid(1, 'apply');
	# Tables share locks by a hash of their OIDs, which is what hashoid() returns, too.
	$cluster->query(1, "CREATE TABLE unrelated_$_ AS SELECT 0 AS n") for 1 .. 4;
	my $unrelated = value_of("SELECT min(relname::text) FROM pg_class WHERE relname LIKE 'unrelated%' AND (hashoid(oid) # hashoid('own'::regclass)) & 63 <> 0");
	my $waits = sub { $cluster->query(1, "SELECT state = 'idle' OR wait_event IN ('Extension', 'advisory') OR wait_event LIKE 'Paxos%' FROM pg_stat_activity WHERE query LIKE '%COMMIT' AND pid = " . $_[0]->pid) eq 't' };
	kill 'STOP', $apply;
	$replicated->send(query('BEGIN; ' . copy(qw(own shared)) . '; COMMIT'));
	$cluster->wait_for('the first commit to wait', sub { $waits->($replicated) });
	is(state_of(serializable(lock_timeout => '5s'), "UPDATE $unrelated SET n = 0"), '00000', 'a writer of a table that it has not read does not wait');
	$local->send(query('BEGIN; ' . copy(qw(shared own)) . '; COMMIT'));
	$cluster->wait_for('the second commit', sub { $waits->($local) });
	kill 'CONT', $apply;
	is($replicated->await->{state} . ' ' . $local->await->{state}, '00000 40001', 'also while the first one is on its way through the log');
};

subtest 'a cycle through a local writer that reads no replicated table' => sub {
	my $pivot = serializable();
	state_of($pivot, 'BEGIN; TABLE own_too');
	state_of(serializable(), 'UPDATE own_too SET n = n + 1');
	is(state_of(serializable(), 'BEGIN; TABLE own_too; ' . copy(qw(own shared)) . '; COMMIT'), '00000', 'the replicated writer commits');
	is(state_of($pivot, 'UPDATE own SET n = n + 1; COMMIT'), '40001', 'the one that closes the cycle does not');
};

for my $table (qw(own_too shared_too))
{
	my $reader = serializable(parallel_setup_cost => 0, parallel_tuple_cost => 0, min_parallel_table_scan_size => 0, parallel_leader_participation => 'off');
	state_of($reader, 'BEGIN; SELECT sum(shared_n(id)) FROM own');
	state_of(connection(), 'UPDATE shared SET n = n + 1');
	is(state_of($reader, "UPDATE $table SET n = 0 - n; COMMIT"), '40001', "what a parallel worker has read counts for a writer of $table");
}

subtest 'pipelines' => sub {
	my @messages = (statement('INSERT INTO shared VALUES (2, 0)'), statement('UPDATE shared SET n = 7 WHERE id = 2'),
		statement('DELETE FROM shared WHERE id = 2 RETURNING n'), sync());
	is_deeply(connection(default_transaction_isolation => $_)->ask(@messages)->{values}, [7], "$_: a statement sees the one before it")
	  for 'read committed', 'repeatable read', 'serializable';
	is(serializable()->ask(statement('INSERT INTO shared VALUES (3, 0), (4, 0) RETURNING id', rows => 1), statement('TABLE shared'), sync())->{state},
		'0A000', 'or is refused, behind a suspended portal');
	is(serializable()->ask(statement("SELECT set_config('app.tenant', 'a', true)"), statement('INSERT INTO shared VALUES (5, 0)'), statement('TABLE shared'), sync())->{state},
		'0A000', '... and where it would lose a local setting');
	for my $mode (qw(join error))
	{
		my $answer = connection('paxoskv.in_transaction' => $mode)->ask((map { statement("SELECT paxos_put('$mode $_', '')") } 1, 2), sync());
		is("$answer->{state} " . value_of("SELECT count(*) FROM paxoskv.data WHERE key LIKE '$mode %'"), '00000 2', "in_transaction = $mode: it is no block");
	}
};

subtest 'deferred triggers around paxos_execute()' => sub {
	my $wire = connection();
	state_of($wire, "BEGIN; INSERT INTO orders VALUES (1); SELECT paxos_execute('INSERT INTO bills VALUES (2)'); ROLLBACK");
	state_of($wire, "BEGIN; INSERT INTO orders VALUES (3); SELECT paxos_execute('INSERT INTO bills VALUES (4)'); COMMIT");
	is(value_of("SELECT string_agg(id::text, ' ' ORDER BY id) FROM audit"), '2 3 4', 'each fires once, with its own commit');
	is(state_of($wire, "BEGIN; INSERT INTO orders VALUES (5); SELECT paxos_execute('INSERT INTO orders VALUES (6)')"), '0A000', 'those of one table cannot be told apart');
};

subtest 'a request id belongs to its role' => sub {
	my $call = "SELECT paxos_execute('UPDATE replicated.shared SET n = n + 1 WHERE id = 1 RETURNING current_user', request_id => 'once')";
	my $first = value_of("SET ROLE ann; $call");
	like($first, qr/^\{"rows": 1, "returned": \[\{"current_user": "ann"\}\], "revision": \d+\}$/, 'the answer');
	is(state_of(connection(), "SET ROLE bob; $call"), '22023', 'is not given to another role');
	is(value_of("SET ROLE ann; $call"), $first, 'but to the same one');
};

subtest 'what leaves nothing behind does not keep COMMIT from working' => sub {
	my $wire = connection('paxoskv.in_transaction' => 'join');
	is(state_of($wire, "BEGIN; SELECT paxos_put('order ' || nextval('numbers'), ''); COMMIT"), '00000', 'nextval()');
	for my $undone ('INSERT INTO shared VALUES (9, 0)', 'INSERT INTO own VALUES (9, 0)', 'NOTIFY x', "SAVEPOINT t; SELECT pg_notify('x', ''); RELEASE t")
	{
		is(state_of($wire, "BEGIN; SAVEPOINT s; $undone; ROLLBACK TO s; $_; COMMIT"), '00000', "$undone, rolled back; $_")
		  for "SELECT paxos_put('a', '')", 'UPDATE shared SET n = n + 1';
	}
	is(state_of($wire, 'BEGIN; SAVEPOINT s; NOTIFY x; RELEASE s; SAVEPOINT t; NOTIFY y; ROLLBACK TO t; UPDATE shared SET n = 0; COMMIT'), '0A000', 'a NOTIFY that stays does');
	is(state_of($wire, "BEGIN; SELECT FROM own FOR UPDATE; SELECT paxos_put('a', ''); COMMIT"), '55000', '... and so does a row lock, without prepared transactions');
};

state_of(connection(), "INSERT INTO shared_too (n, id) VALUES (0, $_)") for 2, 3;
is(value_of("SELECT concat_ws(' ', calls, rows, total_exec_time > 0) FROM pg_stat_statements WHERE query LIKE 'INSERT INTO shared_too (n, id)%'"),
	'2 2 t', 'pg_stat_statements counts a statement once');

done_testing();
