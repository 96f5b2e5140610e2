# A primary that has crashed has no minimum recovery point.  As a standby, its minimum recovery point must cover every page that it writes, because
# a base backup of a standby includes WAL only up to that point.

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep);

# With enough buffers, only the checkpointer writes the pages of this test.
my $cluster = PaxosKV::Physical->new(database => 'shop', conf => "shared_buffers = '128MB'\nmax_wal_size = '1GB'\nautovacuum = off\n");

# On a busy server, a checkpoint begins and ends in different WAL segments.  Reading it back is then enough to request a restartpoint.
sub checkpoint_across_segments
{
	my $id = $cluster->change('CHECKPOINT; INSERT INTO t SELECT generate_series(1, 2000)');
	my $offset = -s $cluster->node($id)->logfile;
	my $backup = $cluster->client($id);
	$backup->send("SELECT pg_backup_start('', false), pg_backup_stop(false)");
	$cluster->node($id)->wait_for_log(qr/checkpoint starting/, $offset);
	$cluster->change('INSERT INTO t VALUES (0); SELECT pg_switch_wal()');
	$backup->await;
	return $cluster->query($id, 'SELECT pg_walfile_name(redo_lsn) <> pg_walfile_name(checkpoint_lsn) FROM pg_control_checkpoint()') eq 't';
}

# Replaces a primary that has more than max_wal_size to replay, and returns its ID and its log.
sub demote
{
	my (%options) = @_;
	$cluster->wait_for('a long checkpoint', \&checkpoint_across_segments);
	my $id = $cluster->change('INSERT INTO t SELECT generate_series(1, 50000); SELECT pg_switch_wal();' x 5);
	my $node = $cluster->node($id);
	my $offset = -s $node->logfile;
	$node->append_conf('postgresql.conf', "max_wal_size = '32MB'");
	# A clone would replace pg_control.
	$cluster->suspend_worker($id, 'apply worker');
	$cluster->change('INSERT INTO t VALUES (0)');
	$cluster->kill($id);
	$cluster->primary(not => $id);
	$node->launch;
	# The pauses of wait_for() can be longer than the recovery.
	for (1 .. 100 * $PostgreSQL::Test::Utils::timeout_default)
	{
		last if $node->log_contains(qr/consistent recovery state reached/, $offset);
		kill 'HUP', ($cluster->pids($id))[0] // () if $options{reloading} && $node->log_contains(qr/entering standby mode/, $offset);
		sleep 0.01;
	}
	$cluster->disarm($id);
	$cluster->settle;
	return ($id, slurp_file($node->logfile, $offset));
}

# The backup's restartpoint writes the pages of a transaction that follows the primary's checkpoint.
sub backup_is_whole
{
	my ($id, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->change('CHECKPOINT');
	my $lsn = $cluster->query($cluster->primary, 'INSERT INTO t VALUES (0) RETURNING pg_current_wal_insert_lsn()');
	$cluster->settle;
	return is($cluster->query($id, "SELECT pg_backup_start('', true) IS NOT NULL; SELECT lsn >= '$lsn' FROM pg_backup_stop(false)"),
		"t\nt", "a backup of a former primary ends after the changes in its pages, $what");
}

my ($former, $log) = demote();
backup_is_whole($former, 'after a long recovery');
unlike($log, qr/automatic recovery in progress/, '... which has been that of a standby from the start');

$cluster->change('CHECKPOINT');
my $offset = -s $cluster->node($former)->logfile;
$cluster->change('INSERT INTO t VALUES (0); SELECT pg_switch_wal(); CHECKPOINT;' x 3);
ok($cluster->node($former)->wait_for_log(qr/restartpoint starting: wal/, $offset), 'max_wal_size causes restartpoints');

($former) = demote(reloading => 1);
backup_is_whole($former, 'also if the configuration is reloaded during the recovery');

done_testing();
