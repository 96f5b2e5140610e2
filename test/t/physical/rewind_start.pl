# U18: a rewound node replays from the last common checkpoint.  pg_rewind would go back further if that of the new primary were older, to
# WAL that no slot keeps.

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(database => 'shop', conf => "autovacuum = off\nmax_wal_size = '1GB'\n");
my $old = $cluster->change('CREATE TABLE orders AS SELECT 1 AS n');
my @standbys = $cluster->standbys;

$cluster->freeze_asleep($_, $cluster->query($_, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")) for @standbys;
$cluster->change('CHECKPOINT');
my $redo = $cluster->query($old, 'SELECT redo_lsn FROM pg_control_checkpoint()');
$cluster->diverge('INSERT INTO orders VALUES (2)');

$cluster->rejoins($old);
my $offset = -s $cluster->node($old)->logfile;
$cluster->node($old)->launch;
$cluster->wait_for_log($old, qr/restarting the server to rewind it/);
# A rewind that did not wait for a checkpoint would have read the primary's pg_control by now.
sleep 3;
$cluster->resume($_) for @standbys;
$cluster->wait_for_log($old, qr/starting backup recovery/);

my ($start) = slurp_file($cluster->node($old)->logfile, $offset) =~ /starting backup recovery with redo LSN ([^,]+)/;
is($cluster->query($cluster->settle, "SELECT '$start'::pg_lsn"), $redo, 'replay starts at the last common checkpoint');
is($cluster->rejoins($old), 'rewind', '... and needs no clone');

done_testing();
