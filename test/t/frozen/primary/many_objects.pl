# Commits, failovers and snapshots work with more sequences than the lock table holds (M19), and neither a commit nor its replay reads
# all objects of a kind.  bench/growth measures the costs.
use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $n = 3000;
my $cluster = PaxosKV::Primary->new(nodes => 2,
	conf => "max_locks_per_transaction = 10\nmax_connections = 20\nlog_statement = none\nautovacuum = off\n");
my ($primary, $secondary) = ($cluster->primary, $cluster->secondaries);

# Runs a statement for each of the first sequences, in small transactions that end with $end.
sub for_sequences
{
	my ($count, $sql, $end) = @_;
	return "DO \$\$ BEGIN FOR i IN 1..$count LOOP EXECUTE format('$sql', i); IF i % 50 = 0 THEN $end; END IF; END LOOP; END \$\$";
}

sub draw { my ($count) = @_; return $cluster->query($primary, for_sequences($count, "SELECT nextval(''s%s'')", 'ROLLBACK')); }
sub commit { return $cluster->try($primary, 'INSERT INTO notes VALUES (0)')->{state}; }
sub replayed { my ($sql) = @_; return $cluster->query($secondary, "SELECT paxos_sync() > 0; $sql") =~ s/^t\n//r; }
sub positions { return replayed('SELECT ' . join ', ', map { "pg_sequence_last_value('$_')" } @_); }

subtest 'a schema and a role for each tenant' => sub {
	$cluster->query(
		$primary, qq{
		CREATE ROLE $_; CREATE SCHEMA AUTHORIZATION $_; SET ROLE $_;
		CREATE FUNCTION inner_$_(a int) RETURNS int IMMUTABLE RETURN a;
		CREATE FUNCTION outer_$_(a int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN inner_$_(a); END';
		CREATE TABLE t (a int); CREATE INDEX ON t (a) WHERE a > 0; INSERT INTO t VALUES (1);
		CREATE INDEX ON t (outer_$_(a)) WHERE a > 1; INSERT INTO t VALUES (2)}) for qw(a b);
	is(replayed('SELECT count(*) FROM a.t, b.t'), 4, 'a new index gets the search_path that its table did not need before');

	# The primary rehearses replay with the same code, and can count its own scans.
	my $inserts = 'INSERT INTO a.t VALUES (3); COMMIT; INSERT INTO b.t VALUES (3); COMMIT;';
	my $scans = "pg_stat_get_xact_numscans('pg_namespace'::regclass)";
	is($cluster->try($primary, "SET search_path = a, b; DO \$\$ DECLARE n int; BEGIN $inserts n := $scans; $inserts ASSERT n = $scans; END \$\$")->{state},
		'00000', 'the search_path of each owner is computed once');
};

$cluster->query($primary, 'CREATE TABLE notes (id serial);' . for_sequences($n, 'CREATE SEQUENCE s%s', 'COMMIT'));

# The lock table can grow into all spare shared memory, so most of that is used up.  A lock takes about 250 bytes.
my @ballast = map { $cluster->patient_client($_) } $primary, $secondary;
$_->ask('SELECT count(pg_advisory_lock(i)) FROM pg_shmem_allocations, generate_series(1, size / 280) AS i WHERE name IS NULL') for @ballast;

subtest 'commits' => sub {
	my $opened = "SELECT count(*) FROM pg_class WHERE relkind = 'S' AND pg_stat_get_xact_blocks_fetched(oid) > 0";
	my $uses_one = "DO \$\$ BEGIN INSERT INTO notes DEFAULT VALUES; COMMIT; ASSERT ($opened) = 1; END \$\$";
	$cluster->try($primary, 'BEGIN; ALTER TABLE notes ADD a int; CREATE TABLE lines (id serial, note int REFERENCES misspelled)');
	is($cluster->try($primary, $uses_one)->{state}, '00000', 'after a failed migration, a commit reads only its own sequence');

	draw(100);
	is(commit() . ' ' . positions('s1', 's100'), '00000 1|1', 'a commit carries more sequences than its share of locks');
	draw($n);
	my $migration = $cluster->patient_client($primary);
	$migration->ask("BEGIN; ALTER SEQUENCE s$n RENAME TO renamed");
	is(commit() . ' ' . positions('s1', 's2000', "s$n"), '00000 2|1|1', '... or than the shared set holds, without waiting for DDL');
	is($cluster->try($primary, $uses_one)->{state}, '00000', '... and the next one does not repeat that');
	$migration->ask('ROLLBACK');

	$cluster->query($primary, "BEGIN; SELECT nextval('s$n'); ROLLBACK");
	$migration->ask("BEGIN; DROP SEQUENCE s$n");
	is(commit() . ' ' . positions("s$n"), '00000 2', 'a commit also carries a single sequence that open DDL has locked');
	$migration->ask('ROLLBACK');
};

subtest 'DDL does not overtake a commit that has released its sequences' => sub {
	my ($slow, $holder, $migration) = map { $cluster->patient_client($primary) } 1 .. 3;
	my $waiting = 'SELECT count(*) FROM pg_locks WHERE NOT granted';

	# The commit has read the positions when it waits to drop its temporary table.
	$slow->ask('BEGIN; CREATE TEMP TABLE dropped (a int) ON COMMIT DROP; INSERT INTO notes VALUES (0)');
	$holder->ask('BEGIN; LOCK pg_seclabel');
	draw(100);
	$slow->send('COMMIT');
	$cluster->wait_for('the commit to wait', sub { $cluster->query($primary, $waiting) });
	is(commit(), '00000', 'other commits go on');
	$migration->send('ALTER SEQUENCE s1 RENAME TO renamed');
	$cluster->comes_to_show($primary, "$waiting AND locktype = 'advisory'", 1, 'DDL waits');
	$holder->ask('COMMIT');
	$cluster->answers_of($slow, $migration);
	is(positions('renamed'), 3, 'both are replayed');
	$cluster->query($primary, 'ALTER SEQUENCE renamed RENAME TO s1');
};

subtest 'a new primary' => sub {
	draw($n);
	$cluster->query($secondary, "SELECT paxos_transfer_primary($secondary)");
	($primary, $secondary) = ($secondary, $primary);
	is($cluster->disagreements, '', 'it compares the copies');
	is(positions("s$n"), $cluster->query($primary, "SELECT last_value FROM s$n"), '... and has aligned the sequences');
};

$secondary = $cluster->join_node;
is(positions("s$n"), $cluster->query($primary, "SELECT last_value FROM s$n"), 'a new node loads the sequences');

done_testing();
