# A transaction that cannot fit into one command is refused when it passes the limit, and not when it has written everything.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "autovacuum = off\n");

$cluster->put(1, 'first', 'write');
$cluster->query(1, <<'SQL');
CREATE SEQUENCE made;
CREATE FUNCTION large() RETURNS text LANGUAGE sql AS $$SELECT repeat('x', 100000) || nextval('made')$$;
SELECT paxos_define('CREATE TABLE t (id int PRIMARY KEY, n bigint, body text)');
INSERT INTO replicated.t SELECT generate_series(1, 40000);
INSERT INTO replicated.t SELECT generate_series(40001, 80000);
SQL

# The sequence tells how many rows a statement has come to.
my $series = 'generate_series(100001, 200000) AS i';
my $files = $cluster->node(1)->basedir;
$cluster->query(1, "COPY (SELECT i FROM $series) TO '$files/many'; COPY (SELECT i, large() FROM $series LIMIT 100) TO '$files/large'");
for my $case (
	[ 65535, "INSERT INTO replicated.t SELECT i, nextval('made') FROM $series" ],
	[ 65535, "UPDATE replicated.t SET n = nextval('made')" ],
	[ 65535, "DELETE FROM replicated.t WHERE nextval('made') > 0" ],
	[ 42, "INSERT INTO replicated.t SELECT i, 0, large() FROM $series WHERE i < 101000" ],
	[ 42, 'UPDATE replicated.t SET body = large() WHERE id < 1000' ],
	[ 42, 'INSERT INTO replicated.t SELECT generate_series(1, 1000) ON CONFLICT (id) DO UPDATE SET body = large()' ],
	[ 42, "MERGE INTO replicated.t USING $series ON id = i WHEN NOT MATCHED AND i < 101000 THEN INSERT VALUES (i, 0, large())" ],
	[ 42, 'BEGIN; UPDATE replicated.t SET n = 1 WHERE id < 1000;' . join '', map { "UPDATE replicated.t SET body = large() WHERE id = $_;" } 1 .. 100 ],
	[ 42, "SET paxoskv.in_transaction = join; BEGIN; SELECT paxos_put(i::text, large()) FROM $series WHERE i < 101000" ],
	[ 42, "SELECT paxos_execute('SELECT large() FROM generate_series(1, 1000)', request_id => 'large')" ],
	# COPY writes a thousand rows at a time, unless its condition is volatile.
	[ 65535, "COPY replicated.t (id) FROM '$files/many' WHERE nextval('made') > 0" ],
	[ 42, "BEGIN; COPY replicated.t (id, body) FROM '$files/large' WHERE nextval('made') > 0" ])
{
	my ($rows, $statement) = @$case;
	$cluster->query(1, 'ALTER SEQUENCE made RESTART');
	is($cluster->answer(1, $statement)->{state} . ' at ' . $cluster->query(1, 'SELECT last_value FROM made'), "54000 at $rows", substr $statement, 0, 100);
}

my $insert = 'INSERT INTO replicated.t SELECT -i, 0, large() FROM generate_series(1, 30) AS i';
is($cluster->answer(1, "BEGIN; SAVEPOINT s; $insert; ROLLBACK TO s; $insert; DELETE FROM replicated.t WHERE id < 0; $insert;"
			. 'UPDATE replicated.t SET body = large() WHERE id < 0; COMMIT')->{state}, '00000', 'what is rolled back, deleted or overwritten does not count');

sub growth_mb
{
	my $peak = q{SELECT substring(pg_read_file('/proc/self/status') FROM 'VmHWM:\s*(\d+)')::int / 1024};
	my ($before, $value, $after) = split /\n/, $cluster->query(1, "$peak; $_[0]; $peak");
	return ($value, $after - $before);
}

for my $id ('NULL', "'many'")
{
	my ($rows, $growth) = growth_mb("SELECT jsonb_array_length(paxos_execute('SELECT FROM generate_series(1, 400000)', request_id => $id) -> 'returned')");
	is($rows, 400000, "paxos_execute() returns many rows, request id $id");
	cmp_ok($growth, '<', 100, '... without hundreds of bytes of memory for each');
}
for my $query ('SELECT 1 AS a WHERE false', q#SELECT i, repeat('}"\\', i % 7) AS text, ARRAY[i / 3.0], '{"a": {}}'::json, NULL AS nothing FROM generate_series(1, 100) AS i#)
{
	for my $id ('NULL', length $query)
	{
		is($cluster->query(1, "SELECT paxos_execute(\$\$SELECT 0; $query\$\$, request_id => ${id}::text) - 'revision' = "
					. "jsonb_build_object('rows', count(*), 'returned', coalesce(jsonb_agg(q), '[]')) FROM ($query) AS q"),
			't', 'its answer is the jsonb that PostgreSQL would make');
	}
}

done_testing();
