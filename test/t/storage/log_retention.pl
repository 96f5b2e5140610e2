# T8: the log is kept for a member that loads a snapshot and for a clone, but not for a dead member, nor beyond the disk's room.
use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [ 1, 2 ], conf => "paxoskv.log_retention = '16MB'\n");

# Writes more than the retention, and returns the first slot of that.
sub outrun
{
	return $cluster->query(1, "SELECT min(paxos_put('large', repeat(md5(i::text), 32768))) FROM generate_series(1, 40) AS i");
}

sub is_trimmed
{
	my ($id, $slot, $name) = @_;
	return $cluster->comes_to_show($id, "SELECT first_slot > $slot FROM paxos_status()", 't', $name);
}

$cluster->stop(3);
my $slot = outrun();
is_trimmed($_, $slot, "node $_ keeps no log for a dead member") for 1, 2;

# The suspended apply worker stands in for a long load: node 3 answers, and its applied slot does not change.
$cluster->expect_snapshot(3);
$cluster->start(3);
$cluster->wait_until_equal;
my $apply = $cluster->worker_pid(3, 'apply');
kill 'STOP', $apply;
$cluster->fault(2, 'room ENOSPC pgsql_tmp_log');
$slot = outrun();
is_trimmed(2, $slot, 'a node without room gives up on a member that is behind');
like(slurp_file($cluster->node(2)->logfile), qr/WARNING: .*entries that node 3 may still need/, '... with a warning');
cmp_ok($cluster->status(1, 'first_slot'), '<=', $slot, 'a node with room keeps the log');
kill 'CONT', $apply;
is_trimmed(1, $slot, '... until the member has caught up');

$cluster->query(1, q{ALTER SYSTEM SET paxoskv.max_archive_retention = 0; SELECT pg_reload_conf()});
my $report = "SELECT paxos_archive_report('paxoskv:clone/3', paxos_sync(), now())";
$cluster->query(1, $report);
$slot = outrun();
cmp_ok($cluster->query(1, 'SELECT paxos_trim()'), '<=', $slot, 'a clone holds the log, whatever the limit for archives');
$cluster->fault(1, 'clock -4000');
$cluster->query(1, "SELECT paxos_archive_report('paxoskv:clone/3', 1, now())");
$cluster->fault(1);
is_trimmed(1, $slot, '... unless its last report is over an hour old');

done_testing();
