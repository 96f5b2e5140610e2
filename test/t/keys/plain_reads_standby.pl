# R8: in physical mode, a plain query of keys on a standby waits for replay.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(default_reads => 1);
my ($standby) = $cluster->standbys;
my $query = q{SELECT value FROM paxoskv.data WHERE key = 'flag'};

$cluster->put($cluster->primary, 'flag', 'old');
is($cluster->query($standby, $query), 'old', 'a standby answers a plain query');

$cluster->query($standby, 'SELECT pg_wal_replay_pause()');
$cluster->comes_to_show($standby, 'SELECT pg_get_wal_replay_pause_state()', 'paused', 'its replay pauses');
$cluster->put($cluster->primary, 'flag', 'new');
is($cluster->query($standby, "SET paxoskv.read_consistency = local; $query"), 'old', 'a local query is stale');
is($cluster->try($standby, "SET paxoskv.commit_timeout = '200ms'; $query")->{state}, '53000', 'any other fails if replay does not catch up');

my @levels = ('READ COMMITTED', 'REPEATABLE READ');
my @readers = map { $cluster->patient_client($standby) } @levels;
for my $i (0 .. $#levels)
{
	$readers[$i]->ask("BEGIN ISOLATION LEVEL $levels[$i]");
	$readers[$i]->send($query);
}
$cluster->comes_to_show($standby, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT value%' AND state = 'active' AND backend_xmin IS NOT NULL},
	2, 'queries wait with their snapshots');
$cluster->query($standby, 'SELECT pg_wal_replay_resume()');
is(join(' ', map { $_->{value} } $cluster->answers_of(@readers)), 'new new', '... and then see the write, at both isolation levels');

done_testing();
