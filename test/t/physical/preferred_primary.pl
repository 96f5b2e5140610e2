# The primary moves to a preferred node that lags now and then, and then completes a checkpoint on its timeline.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;
use Time::HiRes qw(sleep time);

my $cluster = PaxosKV::Physical->new(nodes => 3, conf => "paxoskv.primary_timeout = '3s'\npaxoskv.election_timeout = '1s'\ncheckpoint_timeout = '1h'\nmax_wal_size = '1GB'\n");
$cluster->change('INSERT INTO t SELECT generate_series(1, 100000)');
$cluster->query(1, 'SELECT paxos_alter_node(3, preference => 1)');

# The node has to be stable for ten seconds, and never keeps up for that long.
sub write_for
{
	my $until = time + $_[0];
	while (time < $until)
	{
		$cluster->try(1, 'INSERT INTO t VALUES (0)');
		sleep 0.2;
	}
	return;
}
$cluster->wait_for(
	'the preferred node',
	sub {
		$cluster->try(3, 'SELECT pg_wal_replay_pause()');
		write_for(3);
		$cluster->try(3, 'SELECT pg_wal_replay_resume()');
		write_for(2);
		return $cluster->try(3, 'SELECT pg_is_in_recovery()')->{out} eq 'f';
	});
is($cluster->settle, 3, 'a lag that passes does not restart the wait of a preferred node');

# With this many dirty buffers, a spread checkpoint would take minutes.
$cluster->change('UPDATE t SET n = n + 1');
$cluster->kill(3);
my $primary = $cluster->primary(not => 3);
$cluster->comes_to_show($primary, 'SELECT timeline_id = term FROM pg_control_checkpoint(), paxos_status()', 't', 'the first checkpoint of a term is not spread');

done_testing();
