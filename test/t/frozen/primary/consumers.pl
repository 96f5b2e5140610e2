# Logical decoding and, if it is installed, pg_cron go on working through changes of primary and the loading of a snapshot.

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my ($libraries) = run_command([ 'pg_config', '--pkglibdir' ]);
my $has_cron = -e "$libraries/pg_cron.so";
my $cluster = PaxosKV::Primary->new(
	conf => "wal_level = logical\nmax_wal_senders = 8\nmax_worker_processes = 24\nwal_retrieve_retry_interval = 200\n"
	  . "max_connections = 30\nmax_locks_per_transaction = 16\npaxoskv.max_apply_delay = -1\n"
	  . ($has_cron ? "shared_preload_libraries = 'paxoskv, pg_cron'\ncron.use_background_workers = on\n" : ''));
my $source = $cluster->primary;
my ($successor, $subscriber) = $cluster->secondaries;

my $tables = <<'SQL';
CREATE TABLE orders (id int PRIMARY KEY);
CREATE TABLE items (id int PRIMARY KEY REFERENCES orders);
CREATE TABLE events (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
CREATE TABLE early PARTITION OF events FOR VALUES FROM (0) TO (10);
CREATE TABLE late PARTITION OF events DEFAULT;
SQL

sub consume { return $cluster->query($subscriber, $_[0], database => 'consumer'); }
sub promote { return $cluster->query($_[0], "SELECT paxos_transfer_primary($_[0])"); }

sub subscribe
{
	my ($id, $contents) = @_;
	my $connection = PaxosKV::Cluster::quote($cluster->node($id)->connstr('postgres'));
	$cluster->query($id, "CREATE PUBLICATION changes FOR $contents WITH (publish_via_partition_root)");
	consume("CREATE SUBSCRIPTION changes CONNECTION $connection PUBLICATION changes");
	return $cluster->wait_for('the initial copy', sub { consume("SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel") eq 't' });
}

sub follows
{
	my ($change, $name) = @_;
	my $rows = 'TABLE orders ORDER BY 1; TABLE items ORDER BY 1; TABLE events ORDER BY 1';
	my $expected = $cluster->as_app("$change; $rows");
	return ok($cluster->wait_for($name, sub { consume($rows) eq $expected }), "the subscriber follows $name");
}

subtest 'pg_cron' => sub {
	plan skip_all => 'pg_cron is not installed' if !$has_cron;
	$cluster->query($source, <<'SQL');
CREATE EXTENSION pg_cron;
CREATE SCHEMA jobs;
CREATE TABLE jobs.runs (node text DEFAULT current_setting('paxoskv.node_id'));
SELECT cron.schedule('@reboot', 'INSERT INTO jobs.runs DEFAULT VALUES');
SQL
	$cluster->wait_for('the launcher to stop', sub { slurp_file($cluster->node($successor)->logfile) =~ /suspending pg_cron/ });
	for my $id ($successor, $source)
	{
		promote($id);
		$cluster->comes_to_show($id, "SELECT count(*) FROM jobs.runs WHERE node = '$id'", 1, 'the new primary runs the job');
	}
	$cluster->comes_to_show($source, 'SELECT count(DISTINCT runid) FROM cron.job_run_details', 2, 'each run has its own ID');
	$cluster->comes_to_show($_, "SELECT backend_xmin IS NULL FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher'",
		't', 'a waiting launcher does not hold back VACUUM')
	  for $successor, $subscriber;
	unlike(slurp_file($cluster->node($subscriber)->logfile), qr/on a secondary|cron job/, 'a secondary is quiet');
};

subtest 'logical decoding' => sub {
	$cluster->as_app($tables);
	$cluster->query($subscriber, 'SET paxoskv.new_objects = local; CREATE DATABASE consumer');
	consume($tables);
	subscribe($source, 'TABLES IN SCHEMA public');
	follows('INSERT INTO orders VALUES (1); INSERT INTO items VALUES (1); INSERT INTO events VALUES (1, 1), (11, 1)', 'the primary');
	promote($successor);
	follows('TRUNCATE orders, items, events; INSERT INTO orders VALUES (2); INSERT INTO events VALUES (2, 2), (12, 2)', 'TRUNCATE');
	follows('ALTER TABLE events ALTER n TYPE bigint USING n + 1', 'a rewrite');
	consume('ALTER TABLE items DROP CONSTRAINT items_id_fkey; INSERT INTO items VALUES (99)');
	$cluster->query($source, 'SELECT paxos_resync()');
	follows('INSERT INTO orders VALUES (3)', 'a snapshot, even of an empty table');

	$cluster->stop($source);
	consume(<<'SQL');
ALTER SUBSCRIPTION changes DISABLE;
ALTER SUBSCRIPTION changes SET (slot_name = NONE);
DROP SUBSCRIPTION changes;
TRUNCATE orders, items, events;
SQL
	subscribe($successor, 'TABLE orders, items, events');
	follows('INSERT INTO orders VALUES (4)', 'another node');
};

subtest 'publications that list their contents' => sub {
	my $published = 'TABLE pg_publication_tables ORDER BY 1, 2, 3';
	$cluster->start($source);
	$cluster->as_app('CREATE SCHEMA "a b"; CREATE TABLE "a b"."c;" (id int PRIMARY KEY, "D" text, e int)');
	$cluster->query($successor, <<'SQL');
CREATE PUBLICATION whole FOR TABLES IN SCHEMA "a b";
CREATE PUBLICATION "In part" FOR TABLE "a b"."c;" (id, "D") WHERE ("D" <> 'it''s \');
SQL
	my $before = $cluster->query($successor, $published);
	promote($subscriber);
	consume('INSERT INTO items VALUES (99)');
	$cluster->query($successor, 'SELECT paxos_resync()');
	is($cluster->query($successor, $published), $before, 'a snapshot keeps them') or return;
	follows('INSERT INTO orders VALUES (5)', 'that snapshot');

	# With so many objects, the load commits as it goes.  It drops the tables first, and waits at the oldest sequence.
	$cluster->as_app(join '', map { "CREATE SEQUENCE s$_;" } 1 .. 40);
	$cluster->query($successor, 'SET paxoskv.new_objects = local; CREATE SCHEMA own;' . join '', map { "CREATE DOMAIN own.d$_ int;" } 1 .. 300);
	my ($reader, $operator) = map { $cluster->patient_client($successor) } 1, 2;
	$reader->ask('BEGIN; TABLE s1');
	$operator->send('SELECT paxos_resync()');
	$cluster->comes_to_show($successor, 'SELECT count(*) FROM pg_publication_rel', 0, 'a staged load has dropped the tables');
	$cluster->kill($successor);
	$cluster->as_app('DELETE FROM orders; ALTER TABLE "a b"."c;" RENAME "D" TO d');
	$cluster->start($successor);
	follows('INSERT INTO orders VALUES (6)', 'a load that was interrupted');
	$cluster->wait_for('the end of the load', sub { $cluster->try($successor, 'TABLE orders')->{ok} });
	like(slurp_file($cluster->node($successor)->logfile), qr/could not restore an entry of a publication: column "D"/, 'a lost entry is reported');
	is($cluster->query($successor, 'SELECT count(*) FROM pg_seclabel'), 0, 'nothing is left behind');
};

done_testing();
