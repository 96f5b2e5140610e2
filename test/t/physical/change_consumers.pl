# A consumer of logical decoding gets no commit that can still be lost.  From PostgreSQL 17, it continues on each new primary.

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $subscriber = PostgreSQL::Test::Cluster->new('subscriber');
my $has_failover_slots = $subscriber->pg_version >= 17;
my ($settings) = slurp_file("$ENV{TESTDIR}/docs/operating/external-replication.md") =~ /^## Change data capture\n.*?((?:^    \S[^\n]*\n)+)/ms;
my $cluster = PaxosKV::Physical->new(nodes => 3, conf => $settings);
$subscriber->init;
$subscriber->append_conf('postgresql.conf', "wal_retrieve_retry_interval = 200ms");
$subscriber->start;

my $source = sprintf 'host=%s port=%s dbname=postgres target_session_attrs=primary',
  join(',', map { $cluster->node($_)->host } $cluster->ids), join(',', map { $cluster->node($_)->port } $cluster->ids);
$cluster->change('CREATE PUBLICATION changes FOR TABLE t');
$subscriber->safe_psql('postgres', "CREATE TABLE t (n int); CREATE SUBSCRIPTION feed CONNECTION '$source' PUBLICATION changes"
	  . ($has_failover_slots ? ' WITH (failover = true)' : ''));

my $rows = "SELECT string_agg(DISTINCT n::text, ' ') FROM t";
sub arrives { my ($expected, $what) = @_; return ok($subscriber->poll_query_until('postgres', $rows, $expected), $what); }

sub wait_for_slots
{
	my $has_copy = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'feed' AND NOT active";
	$cluster->settle;
	return $cluster->wait_for('the standbys to have the slot', sub { !grep { $cluster->try($_, $has_copy)->{out} ne 1 } $cluster->standbys });
}

$cluster->change('INSERT INTO t VALUES (1)');
arrives('1', 'a commit arrives');
wait_for_slots() if $has_failover_slots;

if ($has_failover_slots)
{
	my $horizon = "SELECT catalog_xmin FROM pg_replication_slots WHERE slot_name = 'feed'";
	my $dead_rows = sub { $cluster->try(1, "VACUUM (VERBOSE, PROCESS_TOAST off) $_[0]")->{err} =~ /(\d+) are dead but not yet removable/ ? $1 : die 'no count' };
	$subscriber->safe_psql('postgres', 'ALTER SUBSCRIPTION feed DISABLE');
	$cluster->wait_for('the stream to end', sub { $cluster->query(1, "SELECT active FROM pg_replication_slots WHERE slot_name = 'feed'") eq 'f' });
	$cluster->change('CREATE TABLE churn AS SELECT 1 AS n; DELETE FROM churn; CREATE TYPE gone AS ENUM (\'a\'); DROP TYPE gone');
	ok(eval { $cluster->wait_for('VACUUM', sub { $dead_rows->('churn') == 0 }) }, 'a stalled consumer does not hold back VACUUM of a table');

	my $dropped = $cluster->query(1, 'SELECT pg_current_xact_id()');
	$cluster->suspend_at(2, 'slot_copies');
	$subscriber->safe_psql('postgres', 'ALTER SUBSCRIPTION feed ENABLE');
	my $has_passed = sub { $cluster->query(1, 'SELECT pg_current_xact_id(), pg_log_standby_snapshot()'); $cluster->query($_[0], $horizon) > $dropped };
	$cluster->wait_for("the slot to advance on node $_", sub { $has_passed->($_) }) for 1, 3;
	is($dead_rows->('pg_enum'), 1, "a standby's copy of the slot still holds back that of the catalogs");
	$cluster->resume(2);
	ok($cluster->wait_for('VACUUM', sub { $has_passed->(2) && $dead_rows->('pg_enum') == 0 }), '... until it has advanced too');
}

my @senders = split ' ', $cluster->query(1, "SELECT pid FROM pg_stat_replication WHERE application_name LIKE 'paxoskv%'");
my $client = $cluster->client(1);
$cluster->freeze_asleep(1, @senders);
$client->send('INSERT INTO t VALUES (2)');
$cluster->wait_for_commits(1, 1);
$cluster->wait_for('the sender to wait, or the commit to arrive',
	sub { $cluster->query(1, "SELECT wait_event_type FROM pg_stat_activity WHERE application_name = 'feed'") eq 'Extension'
		|| $subscriber->safe_psql('postgres', $rows) ne '1' });
is($subscriber->safe_psql('postgres', $rows), '1', 'one that has no majority is held back');

if ($has_failover_slots)
{
	$cluster->kill(1);
	$cluster->query($cluster->primary(not => 1), 'INSERT INTO t VALUES (3)');
	arrives('1 3', 'after a failover, the consumer continues without it');
	$cluster->start(1);
	for my $n (4, 5)
	{
		wait_for_slots();
		$cluster->query(1, 'SELECT paxos_transfer_primary(1)') if $n == 4;
		$cluster->query(2, 'SELECT paxos_transfer_primary(2)') if $n == 5;
		$cluster->change("INSERT INTO t VALUES ($n)");
	}
	arrives('1 3 4 5', '... and after two switchovers');
	is($subscriber->safe_psql('postgres', 'SELECT count(*) FROM t'), 4, '... with each row once');
}
else
{
	kill 'CONT', @senders;
	arrives('1 2', '... until it has one');
}

done_testing();
