# The guards against unknown faults: catalogs are compared (M29), and no write escapes capture (M30).

use strict;
use warnings;

use PaxosKV::Node;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2);
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;
my $local = 'SET paxoskv.new_objects = local';

sub secondary_log { return slurp_file($cluster->node($secondary)->logfile); }

# The statements fire no trigger, like the writes of C code.
sub uncaptured
{
	my ($sql) = @_;
	my $set = "$local; UPDATE pg_class SET relhastriggers = %s WHERE oid = 't'::regclass";
	return sprintf "$set; %s; $set", 'false', $sql, 'true';
}

subtest 'missed writes' => sub {
	my $rows = 'SELECT array_agg(t ORDER BY id) FROM t';
	$cluster->query($primary, 'CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT 0); INSERT INTO t SELECT generate_series(1, 9)');
	for (
		[ 'alone', uncaptured('DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (10)') ],
		[ 'between captured ones', 'UPDATE t SET n = 1', uncaptured('UPDATE t SET id = -id WHERE id < 4'), 'UPDATE t SET n = 2' ],
		[ 'after rows were sent', 'INSERT INTO t VALUES (11); ALTER TABLE t ADD a int', uncaptured('DELETE FROM t WHERE id = 11') ],
		[ 'before DDL that is rolled back', 'INSERT INTO t VALUES (12)', uncaptured('DELETE FROM t WHERE id = 4'),
			'SAVEPOINT s; ALTER TABLE t DROP a; ROLLBACK TO s' ],
		[ 'as many as were rolled back', 'SAVEPOINT s; SAVEPOINT u; INSERT INTO t VALUES (13); RELEASE u; ROLLBACK TO s',
			uncaptured('INSERT INTO t VALUES (14)') ],
		[ 'without track_counts', 'SET track_counts = off', uncaptured('DELETE FROM t WHERE id = 5') ])
	{
		my ($name, @statements) = @$_;
		my $expected = $cluster->query($primary, join '; ', 'BEGIN', @statements, 'COMMIT', $rows);
		$cluster->query($secondary, 'SELECT paxos_sync()');
		is($cluster->query($secondary, $rows), $expected, $name);
	}
	unlike($cluster->try($primary, <<'SQL')->{err}, qr/ERROR|is scanning/, 'ordinary writes need no scan');
SET client_min_messages = debug1;
BEGIN; SAVEPOINT s; TRUNCATE t; INSERT INTO t VALUES (1); ROLLBACK TO s; UPDATE t SET n = 3; RELEASE s;
ALTER TABLE t ALTER n TYPE bigint; INSERT INTO t VALUES (6) ON CONFLICT (id) DO UPDATE SET n = 4;
CREATE TABLE u AS TABLE t; DELETE FROM u; SAVEPOINT s; TRUNCATE t; RELEASE s; COMMIT;
SQL

	my $source = PaxosKV::Node->new('source');
	$source->init(allows_streaming => 'logical');
	$source->start;
	$source->safe_psql('postgres', 'CREATE TABLE t AS SELECT generate_series(1, 2) AS id; CREATE PUBLICATION p FOR TABLE t');
	like($cluster->try($primary, 'CREATE SUBSCRIPTION s CONNECTION $$' . $source->connstr('postgres') . '$$ PUBLICATION p')->{err},
		qr/WARNING.*exists only on this node/, 'a subscription is local');
	$cluster->comes_to_show($secondary, 'SELECT sum(id) FROM t', 3, '... but its rows are replicated');
	$source->safe_psql('postgres', 'BEGIN; INSERT INTO t VALUES (5); TRUNCATE t; INSERT INTO t VALUES (1); COMMIT');
	$cluster->comes_to_show($secondary, 'SELECT sum(id) FROM t', 1, '... and so is its TRUNCATE');
	$cluster->query($primary, 'DROP SUBSCRIPTION s');
	$source->stop;
};

subtest 'large objects' => sub {
	$cluster->query($primary, "$local; SELECT lo_from_bytea(7, 'a'); CREATE SCHEMA own CREATE TABLE t ()");
	is($cluster->try($primary, "SELECT $_")->{state}, '0A000', "$_ is refused")
	  for "lo_put(7, 0, 'b')", 'lo_unlink(7)', "paxos_replicate('own', '')";
	is($cluster->try($primary, "$local; SELECT lo_unlink(7)")->{err}, '', 'the hint works');
};

sub is_repaired
{
	my ($query) = @_;
	my $expected = $cluster->query($primary, $query);
	$cluster->wait_for('the repair', sub { $cluster->try($secondary, "SELECT FROM t LIMIT 0; $query")->{out} eq $expected });
	return $cluster->comes_to_show($primary, 'SELECT count(*) FROM paxos_verify() WHERE agrees', 2, '... and the node repairs itself');
}

subtest 'a comparison of the catalogs' => sub {
	$cluster->query($primary, 'CREATE SEQUENCE s; CREATE FUNCTION f(int) RETURNS int RETURN 1; ALTER TABLE u ADD CHECK (n > 0)');
	$cluster->query($secondary, "SELECT paxos_sync(); $local;" . <<'SQL');
UPDATE pg_sequence SET seqincrement = 2 WHERE seqrelid = 's'::regclass;
UPDATE pg_proc SET proacl = '{}' WHERE proname = 'f';
UPDATE pg_authid SET rolcreatedb = true WHERE rolname = 'app';
SQL
	$cluster->expect($primary, 'difference', like => qr/of node $secondary differ/);
	$cluster->expect($secondary, 'difference snapshot');
	my $answer = $cluster->try($primary, 'SELECT node_id FROM paxos_verify() WHERE NOT agrees');
	is($answer->{out}, $secondary, 'paxos_verify() names the node');
	like($answer->{err}, qr/\Q$_/, "... and $_") for 'relation public.s', 'function public.f(pg_catalog.int4)', 'role app';
	is_repaired("SELECT rolcreatedb, seqincrement FROM pg_authid, pg_sequence WHERE rolname = 'app' AND seqrelid = 's'::regclass");
};

subtest 'the digest of a statement' => sub {
	$cluster->query($secondary, "$local; UPDATE pg_attribute SET attnotnull = true WHERE attrelid = 'u'::regclass AND attname = 'n'");
	$cluster->query($primary, 'GRANT SELECT ON u TO app');
	is_repaired("SELECT attnotnull FROM pg_attribute WHERE attrelid = 'u'::regclass AND attname = 'n'");
	like(secondary_log(), qr/relation public.u differs from the primary's/, 'the log names the object');
};

subtest 'effects that leave no trace in descriptions' => sub {
	$cluster->query($primary, <<'SQL');
CREATE DOMAIN plain AS float8; CREATE DOMAIN preset AS float8 DEFAULT 1;
CREATE TABLE v (a varchar(5), b int); INSERT INTO v VALUES ('a'); CREATE INDEX by_b ON v (b);
CREATE TABLE draws (n plain) PARTITION BY LIST (n);
SQL
	for (
		[ "UPDATE pg_type SET typdefaultbin = (SELECT typdefaultbin FROM pg_type WHERE typname = 'preset') WHERE typname = 'plain'",
			'ALTER TABLE v ADD c plain', 'the value in new column c of relation public.v' ],
		[ "UPDATE pg_attribute SET atttypmod = -1 WHERE attrelid = 'v'::regclass", 'ALTER TABLE v ALTER a TYPE varchar(9)', 'relation public.v' ],
		[ "UPDATE pg_class SET relname = 'other' WHERE relname = 'by_b'", 'ALTER TABLE v DROP b', 'index public.other' ],
		[ '', 'CREATE SCHEMA lot CREATE TABLE draw PARTITION OF public.draws FOR VALUES IN (random())', 'the partition bound of relation lot.draw' ])
	{
		my ($damage, $statement, $object) = @$_;
		# The lock holds back the comparison that follows a repair, which could find the damage first.
		my $writer = $cluster->patient_client($primary);
		$writer->ask('BEGIN; LOCK t');
		$cluster->query($secondary, 'SELECT paxos_sync()');
		$cluster->comes_to_show($secondary, "SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'checker'", 0, 'no comparison is running');
		$cluster->query($secondary, "$local; $damage");
		is($writer->ask("$statement; UPDATE t SET n = n + 1; COMMIT")->{state}, '00000', $statement);
		is_repaired('TABLE t; TABLE v');
		ok(secondary_log() =~ /: +\Q$object\E differs from the primary's/, "replay has reported $object");
	}
	$cluster->is_same_everywhere('afterwards');
};

done_testing();
