# A caller of paxos_transfer_primary() must not hold up the replay for which its own transfer waits (U4).

use strict;
use warnings;

use PaxosKV::Physical;
use PaxosKV::Wire qw(query);
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "max_standby_streaming_delay = -1\n");
my $primary = $cluster->settle;
my ($successor) = $cluster->standbys;
$cluster->change('CREATE TABLE pruned AS SELECT generate_series(1, 100) AS id');

sub has_conflict { return $cluster->query($successor, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'RecoveryConflictSnapshot'"); }

my $caller = PaxosKV::Wire->new($cluster->node($successor));
$cluster->suspend_at($successor, 'transfer_request');
$caller->send(query("SELECT paxos_transfer_primary($successor)"));
$cluster->wait_until_suspended($successor);
$cluster->query($primary, $_) for 'DELETE FROM pruned', 'VACUUM pruned';
$cluster->wait_for('the conflict', \&has_conflict);

# The transfer waits for this transaction, so no election can clear the way for replay.
my $writer = $cluster->client($primary);
$writer->ask($_) for 'BEGIN', 'INSERT INTO pruned VALUES (0)';
$cluster->resume($successor);
$cluster->wait_for('the end of the conflict', sub { !has_conflict() });
$writer->ask('COMMIT');
is($caller->await->{state}, '00000', 'the transfer succeeds although replay was already waiting for the caller');
is($cluster->settle, $successor, '... and its node is the primary');

done_testing();
