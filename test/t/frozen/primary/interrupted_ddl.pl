# A statement that commits on its way leaves no difference between the nodes, wherever it waits or is canceled (M12).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2);
my ($primary, $secondary) = ($cluster->primary, $cluster->secondaries);

sub switch_over
{
	$cluster->query($secondary, "SELECT paxos_transfer_primary($secondary)");
	($primary, $secondary) = ($secondary, $primary);
	return;
}

sub start_waiting
{
	my ($sql) = @_;
	my $client = $cluster->patient_client($primary);
	$client->send($sql);
	$cluster->wait_for($sql, sub { $cluster->query($primary, "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'virtualxid'") });
	return $client;
}

sub interrupt
{
	my ($table, $sql) = @_;
	my $reader = $cluster->patient_client($primary);
	$reader->ask("BEGIN; TABLE $table");
	my $client = start_waiting($sql);
	$cluster->query($primary, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'virtualxid'");
	$client->await;
	return $reader->ask('COMMIT');
}

subtest 'a writer that outlasts the index of its key' => sub {
	$cluster->query($primary, 'CREATE TABLE w (a int NOT NULL, v int); CREATE UNIQUE INDEX w_key ON w (a); '
		  . 'INSERT INTO w SELECT generate_series(1, 2000); CREATE TABLE stage ()');
	my $writer = $cluster->patient_client($primary);
	# TRUNCATE makes it turn its rows into steps early, as a large statement would.
	$writer->ask('BEGIN; UPDATE w SET v = 1 WHERE a > 1000; TRUNCATE stage; DELETE FROM w WHERE a > 1900; TRUNCATE stage');
	my $drop = start_waiting('DROP INDEX CONCURRENTLY w_key');
	$writer->ask('COMMIT');
	$drop->await;
	is($cluster->query($secondary, 'SELECT sum(v) FROM w'), 900, 'is replayed');
	my $scans = "SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 'w' AND n_tup_upd > 0";
	cmp_ok($cluster->wait_for('statistics', sub { $cluster->query($primary, 'TRUNCATE stage'); $cluster->query($secondary, $scans) }),
		'<', 50, '... without a scan for each row');
};

subtest 'a canceled drop of a unique index' => sub {
	$cluster->query($primary, 'CREATE TABLE u (a int); CREATE UNIQUE INDEX u_key ON u (a); CREATE INDEX u_new ON u (a)');
	interrupt('u', 'DROP INDEX CONCURRENTLY u_key');
	switch_over();
	$cluster->query($primary, 'INSERT INTO u VALUES (1), (1); ALTER INDEX u_new RENAME TO u_key');
	switch_over();
	is($cluster->try($primary, 'INSERT INTO u VALUES (1)')->{err}, '', 'the index does not come back with the former primary');
};

subtest 'a canceled drop, and maintenance during the switchover' => sub {
	$cluster->query($primary, 'CREATE TABLE m (a int); CREATE UNIQUE INDEX m_key ON m (a)');
	interrupt('m', 'DROP INDEX CONCURRENTLY m_key');
	# This holds the same lock as autovacuum.
	my $maintenance = $cluster->patient_client($primary);
	$maintenance->ask('BEGIN; ANALYZE m');
	switch_over();
	$cluster->query($primary, 'INSERT INTO m VALUES (1)');
	is($cluster->query($secondary, 'TABLE m'), 1, 'replay does not wait for the lock');
	$maintenance->ask('ROLLBACK');
	$cluster->query($primary, 'INSERT INTO m VALUES (1)');
	$cluster->query($secondary, 'TABLE m');
	switch_over();
	is($cluster->try($primary, 'INSERT INTO m VALUES (1)')->{err}, '', 'the index is dropped afterwards');
};

$cluster->query($primary, 'SET paxoskv.new_objects = local; CREATE SCHEMA near CREATE TABLE t (a int) PARTITION BY LIST (a); '
	  . 'CREATE SCHEMA far; CREATE TABLE far.t1 PARTITION OF near.t FOR VALUES IN (1)');
interrupt('near.t', 'ALTER TABLE near.t DETACH PARTITION far.t1 CONCURRENTLY');
like($cluster->try($primary, "SELECT paxos_replicate('near', '')")->{err}, qr/without its partition/, 'a half-detached partition is not left behind');

$cluster->query($primary, 'SET paxoskv.new_objects = local; CREATE SCHEMA s; CREATE TABLE s.t (a int) PARTITION BY LIST (a); '
	  . 'CREATE TABLE s.t1 PARTITION OF s.t FOR VALUES IN (1)');
interrupt('s.t', 'ALTER TABLE s.t DETACH PARTITION s.t1 CONCURRENTLY');
like($cluster->try($primary, "SELECT paxos_replicate('s', '')")->{err}, qr/being detached/, 'a half-detached partition is not adopted');
ok($cluster->try($primary, "ALTER TABLE s.t DETACH PARTITION s.t1 FINALIZE; SELECT paxos_replicate('s', '')")->{ok}, '... and the hint works');

subtest 'a concurrent detach that waits for an adoption' => sub {
	$cluster->query($primary, 'SET paxoskv.new_objects = local; CREATE SCHEMA r; CREATE TABLE r.t (a int) PARTITION BY LIST (a); '
		  . 'CREATE TABLE r.t1 PARTITION OF r.t FOR VALUES IN (1); INSERT INTO r.t VALUES (1)');
	my ($adopter, $detacher) = map { $cluster->patient_client($primary) } 1, 2;
	$adopter->ask("BEGIN; SELECT paxos_replicate('r', '')");
	$detacher->send('ALTER TABLE r.t DETACH PARTITION r.t1 CONCURRENTLY');
	$cluster->wait_for('the detach', sub { $cluster->query($primary, 'SELECT 1 FROM pg_locks WHERE NOT granted') });
	$adopter->ask('COMMIT');
	is($detacher->await->{state}, '40001', 'fails');
	is($cluster->query($primary, 'TABLE r.t'), 1, '... and leaves the partition attached');
};

subtest 'concurrent DDL that locks no plain table' => sub {
	$cluster->query($primary, 'SET paxoskv.new_objects = local; CREATE SCHEMA h; CREATE TABLE h.t (a int) PARTITION BY HASH (a); '
		  . 'CREATE TABLE h.t1 PARTITION OF h.t FOR VALUES WITH (MODULUS 1, REMAINDER 0) PARTITION BY LIST (a); '
		  . 'CREATE TABLE h.t11 PARTITION OF h.t1 DEFAULT; INSERT INTO h.t VALUES (1); CREATE MATERIALIZED VIEW h.v AS SELECT 1 AS a');
	my ($adopter, $client) = map { $cluster->patient_client($primary) } 1, 2;
	is($adopter->ask("BEGIN; SELECT paxos_replicate('h', '')")->{state}, '00000', 'an adoption has made its checks');
	$client->ask($_)
	  for 'SET lock_timeout = 100', 'ALTER TABLE h.t DETACH PARTITION h.t1 CONCURRENTLY', 'CREATE INDEX CONCURRENTLY i ON h.v (a)';
	$adopter->ask('COMMIT');
	is($cluster->query($primary, 'TABLE h.t'), 1, '... and holds off the detach of a partitioned partition');
	is($cluster->query($primary, "SELECT to_regclass('h.i')"), '', '... and an index build on a materialized view');
};

done_testing();
