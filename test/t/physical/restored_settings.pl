# A restored server ends its recovery, however the settings that a standby must match have changed since the backup.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $source = PostgreSQL::Test::Cluster->new('source');
$source->init(allows_streaming => 1, has_archiving => 1);
$source->start;
$source->backup('before');
for my $settings ('max_prepared_transactions = 5', "max_prepared_transactions = 0\nmax_locks_per_transaction = 100")
{
	$source->append_conf('postgresql.conf', $settings);
	$source->stop('immediate');
	$source->start;
}
$source->safe_psql('postgres', 'CREATE TABLE last (); SELECT pg_switch_wal()');
$source->stop;

my $restored = PostgreSQL::Test::Cluster->new('restored');
$restored->init_from_backup($source, 'before', has_restoring => 1, standby => 0);
$restored->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'\npaxoskv.physical = on\npaxoskv.node_id = 1");

# The server restarts itself, which pg_ctl would take for a failure if it waited.
system_or_bail('pg_ctl', '--no-wait', '--pgdata', $restored->data_dir, '--log', $restored->logfile, 'start');
ok($restored->poll_query_until('postgres', "SELECT NOT pg_is_in_recovery() AND to_regclass('last') IS NOT NULL"), 'the recovery ends');
system_or_bail('pg_ctl', '--pgdata', $restored->data_dir, '--mode', 'immediate', 'stop');

done_testing();
