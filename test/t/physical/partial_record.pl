# A node follows the next timeline although its WAL ends with the first part of a record, which that timeline has overwritten.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(database => 'shop', conf => "paxoskv.primary_timeout = '3s'\n");
my ($steward) = $cluster->pids_like(1, qr/paxoskv steward/);

# Node 1 stops renewing its term, and writes nothing after the fork but a record that reaches into the next segment.
$cluster->suspend_worker(1, 'apply worker');
$cluster->settle;
$cluster->freeze(1, $steward);
$cluster->wait_for('another primary', sub { grep { $cluster->query($_, 'SELECT pg_is_in_recovery()') eq 'f' } 2, 3 });
my $segment = $cluster->query(1, 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
$cluster->query(1, "SELECT pg_logical_emit_message(false, '', repeat('x', 20000000))");
$cluster->kill(1);
unlink grep { m{/([0-9A-F]{24})$} && $1 gt $segment } glob $cluster->node(1)->data_dir . '/pg_wal/*';
$cluster->disarm(1);

$cluster->query($cluster->primary, 'INSERT INTO t VALUES (1)');
$cluster->start(1);
$cluster->is_everywhere('SELECT count(*) FROM t', 1, 'the node replays the next timeline');
unlike($cluster->rejoins(1, unless_diverged => 1), qr/clone/, '... without a needless clone');

done_testing();
