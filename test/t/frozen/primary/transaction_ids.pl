# The transaction IDs of a new primary and of a restored cluster lie above all that can have been stored (M49).
use strict;
use warnings;

use PaxosKV::Node;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(
	replicate => 0,
	conf => "wal_level = replica\nmax_wal_senders = 4\nhot_standby = on\nmax_prepared_transactions = 1\nautovacuum = off\n");
my $first = $cluster->wait_for_leader;
my ($second, $third) = grep { $_ != $first } $cluster->ids;

my $store = 'INSERT INTO outbox VALUES (pg_current_xact_id()), (pg_snapshot_xmax(pg_current_snapshot()))';
my $ceiling = "SELECT value FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key = 'primary/xids'";
my $is_above = 'SELECT pg_snapshot_xmin(pg_current_snapshot()) > max(xact) AND pg_current_xact_id() > max(xact) FROM outbox';

sub use_ids { return $cluster->query($_[0], 'DO $$ BEGIN FOR i IN 1..40000 LOOP PERFORM pg_current_xact_id(); ROLLBACK; END LOOP; END $$'); }

sub transfer
{
	my ($id) = @_;
	return $cluster->wait_for("node $id to be the primary", sub { $cluster->try($id, "SELECT paxos_transfer_primary($id)")->{ok} });
}

subtest 'an adopted schema' => sub {
	use_ids($first);
	$cluster->query($first, "CREATE TABLE outbox (xact xid8); $store; SELECT paxos_replicate('public', '')");
	transfer($second);
	is($cluster->query($second, $is_above), 't', 'the next primary continues above the existing rows');
};

subtest 'a switchover' => sub {
	my $standby = PaxosKV::Node->new('standby');
	$cluster->node($first)->backup('base');
	$standby->init_from_backup($cluster->node($first), 'base', has_streaming => 1);
	$standby->start;
	my $early = $cluster->patient_client($first);
	$early->ask('BEGIN; SELECT pg_current_xact_id()');

	# This transaction's own ID is far below its snapshot's.
	my $writer = $cluster->patient_client($second);
	$writer->ask('BEGIN; SELECT pg_current_xact_id()');
	use_ids($second) for 1, 2;
	$writer->ask("$store; COMMIT");
	my $stored = $cluster->query($second, 'SELECT max(xact) FROM outbox');
	$cluster->comes_to_show($third, "SELECT pg_snapshot_xmin(pg_current_snapshot()) > '$stored'", 't', 'a secondary keeps pace');
	transfer($first);
	is($early->ask("$store; COMMIT")->{state}, '40001', 'a transaction that got its ID on a secondary cannot commit');
	is($cluster->query($first, $is_above), 't', 'the new primary continues above the stored IDs');
	$cluster->node($first)->wait_for_catchup($standby);
	is($standby->safe_psql('postgres', "SELECT pg_snapshot_xmax(pg_current_snapshot()) > '$stored'"), 't', 'its hot standby follows');
	$standby->stop;
};

subtest 'an idle cluster' => sub {
	my $before = $cluster->query($first, $ceiling);
	like($before, qr/^\d+$/, 'there is a ceiling');
	for my $id ($second, $first)
	{
		transfer($id);
		$cluster->agreeing($id);
	}
	is($cluster->query($first, $ceiling), $before, 'switchovers and comparisons do not raise it');
};

subtest 'a restore' => sub {
	$cluster->query($first, $store);
	my $restored = PaxosKV::Primary->restored([ $cluster->back_up ]);
	$restored->query(1, 'BEGIN; LOCK outbox; ROLLBACK');
	is($restored->query(1, $is_above), 't', 'the restored cluster continues above the stored IDs');
	$restored->discard;
};

subtest 'a gap of four billion, across an epoch' => sub {
	$cluster->query($second, "BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'old'");
	$cluster->stop($third);
	$cluster->stop($first);
	command_ok([ $cluster->node($first)->installed_command('pg_resetwal'), '-e', 1, $cluster->node($first)->data_dir ], 'pg_resetwal');
	$cluster->start($first);
	transfer($first);
	$cluster->query($first, $store);

	$cluster->comes_to_show($second, "SELECT replay_error LIKE '%transaction IDs%VACUUM%' FROM paxos_status()",
		't', 'a node that cannot freeze its rows says so');
	is($cluster->query($second, 'SELECT max(age(datfrozenxid)) BETWEEN 1e9 AND 1.2e9 FROM pg_database'), 't', '... and stays far from wraparound');
	like($cluster->try($first, "SELECT paxos_transfer_primary($second)")->{err}, qr/transaction IDs are still behind/, '... and is no successor');
	like($cluster->query($first, 'SELECT * FROM paxos_health()'), qr/node $second is still advancing its transaction IDs/i, '... which health reports');

	$cluster->query($second, "ROLLBACK PREPARED 'old'");
	$cluster->comes_to_show($second, "SELECT pg_snapshot_xmin(pg_current_snapshot()) > '4294967296' AND replay_error IS NULL FROM paxos_status()",
		't', 'it catches up once autovacuum can work');
	$cluster->kill($second);
	$cluster->start($second);
	transfer($second);
	is($cluster->query($second, $is_above), 't', 'after a crash, it takes over above the stored IDs');
	is($cluster->query($second, "$store; SELECT count(*) FROM outbox"), 10, '... with all rows');
};

done_testing();
