# Health reports a failing archive even if the server's clock was ahead when it started, and when it last archived a file.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(
	nodes => 1,
	faults => [1],
	conf => "wal_level = replica\narchive_mode = on\narchive_command = 'test ! -e outage'\n");
my $outage = $cluster->node(1)->data_dir . '/outage';

sub switch_wal { return $cluster->change("SELECT pg_logical_emit_message(false, 'test', 'x'); SELECT pg_switch_wal()"); }

$cluster->fault(1, 'clock 86400');
$cluster->stop(1);
$cluster->start(1);
switch_wal();
$cluster->comes_to_show(1, 'SELECT last_archived_time > to_timestamp(' . (time + 3600) . ') FROM pg_stat_archiver', 't', 'a file is archived in the future');

$cluster->fault(1);
PostgreSQL::Test::Utils::append_to_file($outage, '');
switch_wal();
comes_to_report($cluster, 1, 'degraded 1 archiving', 'a failure after the clock was set back');
unlink $outage or die "could not remove $outage: $!";
switch_wal();
$cluster->comes_to_show(1, 'SELECT archiving_fails FROM paxoskv.stat_physical', 'f', '... and its end');

done_testing();
