# The comparison of the replicated schemas beside DDL and interruptions (M24), and REFRESH CONCURRENTLY beside a secondary's readers.
# PAXOSKV_TEST_TABLES sets the number of tables.
use strict;
use warnings;

use IPC::Run;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $tables = $ENV{PAXOSKV_TEST_TABLES} // 600;
my $cluster = PaxosKV::Primary->new(conf => "paxoskv.max_apply_delay = -1\n");
my $primary = $cluster->primary;
my ($secondary, $other) = $cluster->secondaries;
my $verify = "SET paxoskv.commit_timeout = '60s'; SELECT string_agg(node_id::text, '' ORDER BY node_id) FROM paxos_verify() WHERE";

# Runs SQL in the background, and returns a function that cancels it.
sub background
{
	my ($id, $sql) = @_;
	my $psql = IPC::Run::start([ 'psql', '-X', $cluster->node($id)->connstr('postgres'), '-c', $sql ], '&>', '/dev/null');
	$cluster->wait_for('the session', sub { $cluster->query($id, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") });
	return sub { $psql->signal('INT'); $psql->finish; };
}

sub key { my ($name) = @_; return $cluster->query($other, "SELECT value FROM paxoskv.kv WHERE key = 'primary/$name'"); }

subtest 'REFRESH CONCURRENTLY' => sub {
	$cluster->as_app(
		q{
		CREATE TABLE source AS SELECT nullif(i, 7) AS id, i::numeric AS n FROM generate_series(1, 400) AS i;
		CREATE MATERIALIZED VIEW copied AS TABLE source;
		CREATE UNIQUE INDEX ON copied (id)});
	my $state = q{SELECT paxos_sync() > 0; SELECT pg_relation_filenode('copied'), xmin FROM copied WHERE id = 1};
	my $before = $cluster->query($secondary, $state);
	my $refresh = 'REFRESH MATERIALIZED VIEW CONCURRENTLY copied';
	$cluster->as_app(
		qq{
		$refresh;
		BEGIN ISOLATION LEVEL REPEATABLE READ;
		UPDATE source SET n = n * 1.0 WHERE id > 200; $refresh;
		SAVEPOINT s; DELETE FROM source; $refresh; ROLLBACK TO s;
		DELETE FROM source WHERE id IN (2, 300); INSERT INTO source VALUES (500, 1); $refresh;
		COMMIT});
	is($cluster->query($secondary, $state), $before, 'a secondary keeps the file and the unchanged rows');
	$cluster->is_same_everywhere('after several refreshes');
};

subtest 'frequent DDL' => sub {
	$cluster->as_app(
		q{
		CREATE SCHEMA s0;
		CREATE TYPE label AS ENUM ('l0');
		CREATE TABLE s0.named ();
		CREATE TABLE slow AS SELECT 'l0'::label, 's0.named'::regclass, repeat('x', 100000) FROM generate_series(1, 300)});
	my $stop = background(
		$primary, q{
		DO $$ BEGIN FOR i IN 0 .. 100000 LOOP
			EXECUTE format('ALTER TYPE label RENAME VALUE ''l%s'' TO ''l%s''; ALTER SCHEMA s%1$s RENAME TO s%2$s', i, i + 1); COMMIT;
			TRUNCATE source; INSERT INTO source VALUES (i); CREATE TABLE brief AS SELECT 1; COMMIT;
			DROP TABLE brief; COMMIT;
			PERFORM pg_sleep(0.02);
		END LOOP; END $$});
	is($cluster->query($primary, "$verify agrees"), '123', 'all nodes agree beside renames and TRUNCATE') for 1 .. 3;
	$stop->();
	$stop = background($primary, 'DO $$ BEGIN LOOP ALTER TABLE slow ALTER repeat DROP DEFAULT; COMMIT; PERFORM pg_sleep(0.02); END LOOP; END $$');
	is($cluster->query($primary, "$verify agrees"), '123', '... and beside DDL on the table that is being read');
	$stop->();
	$cluster->as_app('DROP TABLE slow');
};

subtest 'rounds' => sub {
	$cluster->as_app("DO \$\$ BEGIN FOR i IN 1 .. 200 LOOP EXECUTE format('CREATE TABLE t${_}_%s AS SELECT 1 AS n', i); END LOOP; END \$\$")
	  for 1 .. $tables / 200;
	is($cluster->query($primary, "$verify agrees"), '123', "$tables tables are compared");
	like(key("check/$primary"), qr/^from /, '... in several rounds');

	my $earlier = key("round/$secondary");
	my $stop = background($primary, 'LOCK source; SELECT pg_sleep(600)');
	$cluster->try($primary, "SET paxoskv.commit_timeout = '2s'; SELECT paxos_verify()");
	$cluster->wait_for('a round', sub { key("round/$secondary") ne $earlier });
	$cluster->wait_for('the checker to wait for the table',
		sub { $cluster->query($primary, "SELECT count(*) FROM pg_locks WHERE relation = 'source'::regclass AND NOT granted") });
	my (undef, $start) = split / /, key("round/$secondary");
	$cluster->stop($primary);
	$stop->();
	$cluster->wait_for('the result', sub { key("check/$secondary") =~ /^from $start / && key("check/$other") =~ /^from $start / });
	is(key("check/$secondary"), key("check/$other"), 'a new primary continues the comparison');
	$cluster->start($primary);
	$cluster->wait_until_formed;

	$cluster->query(
		$primary, q{
		SELECT paxos_sync();
		BEGIN READ WRITE;
		SET paxoskv.new_objects = local;
		UPDATE pg_trigger SET tgenabled = 'D' WHERE tgrelid = 't1_1'::regclass;
		UPDATE pg_class SET relnamespace = 'information_schema'::regnamespace WHERE relname = 't1_1';
		DELETE FROM information_schema.t1_1;
		COMMIT AND CHAIN;
		UPDATE pg_class SET relnamespace = 'public'::regnamespace WHERE relname = 't1_1';
		COMMIT});
	$cluster->expect([ $cluster->ids ], 'difference');
	$cluster->expect($primary, 'snapshot');
	is($cluster->query($other, "$verify NOT agrees"), $primary, 'a missing row is found');
};

done_testing();
