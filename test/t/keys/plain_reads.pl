# R8: a plain query of keys follows paxoskv.read_consistency, on whatever path it runs.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils qw(run_command);
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, default_reads => 1);
my $leader = $cluster->leader;
my $reader = $leader % 3 + 1;
my $query = q{SELECT value FROM paxoskv.data WHERE key = 'flag'};
my $parallel = 'SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0; SET min_parallel_table_scan_size = 0; SET enable_indexscan = off;'
  . ' SET enable_bitmapscan = off; SET parallel_leader_participation = off';

$cluster->put($leader, 'flag', 'old');
$cluster->query($reader, <<SQL);
CREATE TABLE numbers AS SELECT generate_series(1, 20) AS n;
CREATE TABLE copies (value text);
CREATE VIEW flag AS $query;
CREATE FUNCTION inlined() RETURNS SETOF text STABLE LANGUAGE sql AS \$\$$query\$\$;
CREATE FUNCTION stable_sql(int) RETURNS text STABLE PARALLEL SAFE LANGUAGE sql AS \$\$$query\$\$;
CREATE FUNCTION stable_plpgsql(int) RETURNS text STABLE LANGUAGE plpgsql AS \$\$BEGIN RETURN ($query); END\$\$;
CREATE FUNCTION volatile_plpgsql() RETURNS text LANGUAGE plpgsql AS \$\$BEGIN RETURN ($query); END\$\$;
CREATE FUNCTION flag_name() RETURNS text STABLE LANGUAGE sql AS \$\$SELECT 'flag' FROM numbers LIMIT 1\$\$;
CREATE TABLE by_flag (value text) PARTITION BY LIST (value);
CREATE TABLE when_old PARTITION OF by_flag FOR VALUES IN ('old');
CREATE TABLE when_other PARTITION OF by_flag DEFAULT;
INSERT INTO by_flag VALUES ('old'), ('new');
CREATE ROLE app IN ROLE paxoskv_reader
SQL

sub session
{
	my $client = $cluster->patient_client($reader);
	$client->ask($_)->{state} eq '00000' or die "$_ has failed" for map { split /; / } @_;
	return $client;
}

sub result { my ($answer) = @_; return $answer->{state} eq '00000' ? "@{ $answer->{rows} }" : $answer->{state}; }
sub round_trips { return $cluster->query($reader, q{SELECT sum(calls) FROM paxoskv.stat_calls WHERE kind = 'read_linearizable'}); }

subtest 'a node that lags' => sub {
	# Each case has what precedes the write, the statement that must wait for it, and perhaps one that then shows the value.
	my %cases = (
		'the view' => [ '', $query ],
		'the table' => [ '', q{SELECT value FROM paxoskv.kv WHERE key = 'flag'} ],
		'paxoskv.owned_keys' => [ '', 'SELECT value FROM paxoskv.owned_keys' ],
		'level leader' => [ 'SET paxoskv.read_consistency = leader', $query ],
		'a view of it' => [ '', 'TABLE flag' ],
		'a join with a monitoring view' => [ '', 'SELECT value FROM paxoskv.kv LEFT JOIN paxoskv.quotas ON true' . q{ WHERE key = 'flag'} ],
		'a cached plan' => [ "SET paxoskv.read_consistency = local; PREPARE p AS $query; EXECUTE p; RESET paxoskv.read_consistency", 'EXECUTE p' ],
		'an inlined function' => [ '', 'SELECT * FROM inlined()' ],
		'a stable SQL function' => [ '', 'SELECT DISTINCT stable_sql(n) FROM numbers' ],
		'a stable PL/pgSQL function' => [ 'SELECT stable_plpgsql(1)', 'SELECT DISTINCT stable_plpgsql(n) FROM numbers' ],
		'a volatile function' => [ 'SELECT volatile_plpgsql()', 'SELECT volatile_plpgsql()' ],
		'a later statement of a transaction' => [ "BEGIN; $query", $query ],
		'a cursor' => [ 'BEGIN', "DECLARE c CURSOR FOR $query", 'FETCH c' ],
		'a cursor WITH HOLD' => [ '', "DECLARE c CURSOR WITH HOLD FOR $query", 'FETCH c' ],
		'INSERT' => [ '', "INSERT INTO copies $query RETURNING value" ],
		'CREATE TABLE AS' => [ '', "CREATE TEMP TABLE t AS $query", 'TABLE t' ],
		'COPY of the table' => [ '', q{COPY paxoskv.kv (value) TO PROGRAM 'grep -x new >copied'}, q{SELECT trim(pg_read_file('copied'), E'\n')} ],
		'an ordinary role' => [ 'SET ROLE app', q{SELECT value FROM paxoskv.kv WHERE key = 'flag'} ],
		'a parallel plan' => [ $parallel, $query ],
		'a function in a parallel worker' => [ $parallel, q{SELECT DISTINCT 'new' FROM numbers WHERE stable_sql(n) = 'new'} ],
		'REPEATABLE READ' => [ 'BEGIN ISOLATION LEVEL REPEATABLE READ', $query, $query ],
		'SERIALIZABLE' => [ 'BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT s', $query, $query ],
		'a plan whose estimate runs a query' => [ 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'SELECT value FROM paxoskv.data WHERE key = flag_name()' ],
		'a query after EXPLAIN, as postgres_fdw sends it' => [ "BEGIN ISOLATION LEVEL REPEATABLE READ; EXPLAIN $query", $query ],
		'a statement whose argument has read the keys' =>
		  [ "PREPARE p (text) AS $query AND \$1 > ''; BEGIN ISOLATION LEVEL REPEATABLE READ", 'EXECUTE p (volatile_plpgsql())' ],
		'the rest of an expression that has read the keys' => [ 'BEGIN ISOLATION LEVEL REPEATABLE READ',
			q{DO $$DECLARE v text := left(volatile_plpgsql(), 0) || stable_plpgsql(1); BEGIN PERFORM set_config('my.v', v, true); END$$}, 'SHOW my.v' ],
		'SERIALIZABLE by default' => [ 'SET default_transaction_isolation = serializable', $query ]);
	my %session = map { $_ => session($cases{$_}[0]) } keys %cases;
	my $exporter = session('BEGIN ISOLATION LEVEL REPEATABLE READ');
	my $pruned = session(q{BEGIN; DECLARE c CURSOR FOR SELECT value FROM by_flag WHERE value = stable_plpgsql(1)});
	my $snapshot = $exporter->ask('SELECT pg_export_snapshot()')->{value};
	my $importer = session("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '$snapshot'");

	$cluster->suspend_at($reader, 'batch_uncommitted');
	$cluster->put($leader, 'flag', 'new');
	$cluster->wait_until_suspended($reader);
	is($cluster->query($reader, "SET paxoskv.read_consistency = local; $query"), 'old', 'a local query does not wait');
	like($cluster->query($reader, "EXPLAIN $query"), qr/Scan/, '... nor does EXPLAIN');
	is($cluster->try($reader, "SET paxoskv.commit_timeout = '200ms'; $query")->{state}, '53000', 'any other fails if the node does not catch up');
	for my $name (sort keys %cases)
	{
		$session{$name}->ask("SET application_name = '$name'");
		$session{$name}->send($cases{$name}[1]);
		my $waits = "SELECT count(*) FROM pg_stat_activity WHERE application_name = '$name' AND wait_event_type = 'Extension'";
		$cluster->wait_for("$name to wait", sub { $cluster->query($reader, $waits) > 0 });
	}
	$cluster->resume($reader);
	for my $name (sort keys %cases)
	{
		my ($answer) = $cluster->answers_of($session{$name});
		is(result(defined $cases{$name}[2] ? $session{$name}->ask($cases{$name}[2]) : $answer), 'new', "$name sees the acknowledged write");
	}

	is(result($pruned->ask('FETCH ALL c')), 'old', 'a STABLE function gives one answer when partitions are pruned and when rows are filtered');
	is(result($exporter->ask($query)), 'old', 'a fixed snapshot that has been used does not advance');
	is(result($importer->ask($query)), 'old', '... nor does an imported one');
	$cluster->put($reader, 'flag', 'newer');
	is(result($session{$_}->ask($query)), 'new', "$_ keeps its snapshot after its first query") for 'REPEATABLE READ', 'SERIALIZABLE';
	is($session{SERIALIZABLE}->ask('COMMIT')->{state}, '00000', '... and commits');
};

subtest 'round trips' => sub {
	my %expected = (
		'SELECT count(*) FROM paxoskv.data AS a, paxoskv.kv AS b, flag' => 1,
		'SELECT stable_sql(n), stable_plpgsql(n) FROM numbers' => 1,
		'SELECT stable_plpgsql(n) FROM numbers, paxoskv.data' => 1,
		'SELECT volatile_plpgsql() FROM numbers' => 20,
		"$parallel; $query" => 1,
		'SET ROLE app; COPY paxoskv.kv TO STDOUT' => 1,
		"BEGIN ISOLATION LEVEL REPEATABLE READ; $query; $query; COMMIT" => 1,
		'TABLE numbers' => 0,
		'TABLE paxoskv.quotas' => 0);
	for my $script (sort keys %expected)
	{
		my $before = round_trips();
		$cluster->query($reader, $script);
		is(round_trips() - $before, $expected{$script}, "$expected{$script} for $script");
	}
};

is($cluster->query($reader, "BEGIN; INSERT INTO copies VALUES ('own'); SELECT count(*) FROM copies, flag WHERE copies.value = 'own'; ROLLBACK"),
	1, 'the new snapshot has the changes of its own transaction');

subtest 'a STABLE function' => sub {
	my $session = session("BEGIN; DECLARE c CURSOR FOR SELECT stable_sql(n) FROM numbers; FETCH c");
	my $overwrite = q{paxos_put('flag', 'row ' || n)};

	is($cluster->query($reader, "SELECT count(DISTINCT a), count(DISTINCT b) FROM (SELECT stable_sql(n) AS a, stable_plpgsql(n) AS b, $overwrite FROM numbers) AS t"),
		'1|1', 'sees the same keys throughout a statement');
	is(result($session->ask('FETCH c')), 'newer', '... and throughout a cursor');
	is(result($session->ask('SELECT stable_sql(1)')), 'row 20', '... but current ones in the next statement');
	$session->ask('COMMIT');
	$cluster->put($reader, 'flag', 'newer');
};

subtest 'a node without a majority' => sub {
	$cluster->kill($_) for grep { $_ != $reader } $cluster->ids;
	$cluster->wait_for('the lack of a quorum to be known', sub { $cluster->refuses($reader) });
	is($cluster->try($reader, $_)->{state}, '53000', "refuses $_")
	  for $query, 'TABLE paxoskv.locks', 'COPY paxoskv.kv TO STDOUT', "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1; $query",
	  "SELECT set_config('search_path', '', false); COPY ($query) TO STDOUT";
	is($cluster->try($reader, "SET paxoskv.read_consistency = local; $query")->{out}, 'newer', 'answers a local query');
	is($cluster->try($reader, "TABLE paxoskv.$_")->{state}, '00000', "shows paxoskv.$_")
	  for qw(archives configurations last_backup nodes quotas restrictions stat_health stat_node stat_table);
	for my $options ([], ['--inserts'], ['--serializable-deferrable'], ['--enable-row-security'])
	{
		my ($dump) = run_command([ $cluster->node($reader)->installed_command('pg_dump'), @$options, $cluster->node($reader)->connstr('postgres') ]);
		like($dump, qr/flag\W+newer/, "gives its keys to pg_dump @$options");
	}
};

done_testing();
