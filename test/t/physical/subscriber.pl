# A subscription on the cluster commits without waiting, and confirms to its publisher only what a majority has (U58).

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3, conf => "wal_retrieve_retry_interval = 200ms\nwal_writer_delay = 10ms\n");
my $publisher = PostgreSQL::Test::Cluster->new('publisher');
$publisher->init(allows_streaming => 'logical');
$publisher->append_conf('postgresql.conf', 'wal_sender_timeout = 2s');
$publisher->start;
$publisher->safe_psql('postgres', 'CREATE TABLE events (n int); CREATE PUBLICATION changes FOR TABLE events');
$cluster->change("CREATE TABLE events (n int); CREATE SUBSCRIPTION feed CONNECTION \$\$${\ $publisher->connstr('postgres')}\$\$ PUBLICATION changes WITH (copy_data = false)");

my $rows = "SELECT string_agg(n::text, ' ' ORDER BY n) FROM events";

# Returns a query that tells whether the publisher may discard these rows.
sub publish
{
	my $end = $publisher->safe_psql('postgres', join('', map { "INSERT INTO events VALUES ($_);" } @_) . 'SELECT pg_current_wal_lsn()');
	return "SELECT confirmed_flush_lsn >= '$end' FROM pg_replication_slots";
}

sub wait_for_worker
{
	my ($id) = @_;
	my $worker = "SELECT pid FROM pg_stat_activity JOIN pg_stat_subscription USING (pid) WHERE wait_event = 'SyncRep'";
	$cluster->wait_for('the worker to wait', sub { $cluster->query($id, $worker) });
	return $cluster->query($id, $worker);
}

ok($publisher->poll_query_until('postgres', publish(1)), 'a transaction is confirmed');

$cluster->settle;
$cluster->hold_wal(1);
my $is_confirmed = publish(2);
my $worker = wait_for_worker(1);
is($cluster->query(1, $rows), '1 2', 'without a majority, the next one is visible on the primary');
is($publisher->safe_psql('postgres', $is_confirmed), 'f', '... and is not confirmed');

$cluster->query(1, "SELECT pg_terminate_backend($worker)");
$cluster->wait_for('another worker to wait', sub { wait_for_worker(1) != $worker });
is($publisher->safe_psql('postgres', $is_confirmed), 'f', '... nor by the next worker');

$cluster->kill(1);
my $primary = $cluster->primary(not => 1);
ok($publisher->poll_query_until('postgres', publish(3)), 'the next primary continues');
is($cluster->query($primary, $rows), '1 2 3', '... and applies each transaction once');

$cluster->query($primary, 'ALTER SUBSCRIPTION feed SET (synchronous_commit = on)');
$publisher->poll_query_until('postgres', publish(4));
$cluster->hold_wal($primary);
publish(5);
wait_for_worker($primary);
is($cluster->query($primary, $rows), '1 2 3 4', 'with synchronous_commit, a transaction is invisible until a majority has it');
$cluster->resume($primary);

done_testing();
