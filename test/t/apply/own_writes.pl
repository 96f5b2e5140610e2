# A node applies its own clients' writes at once.  Only the writes of other nodes wait for a batch, which can take 10 ms.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "log_statement = none\npaxoskv.commit_timeout = 10min\n");

# The milliseconds of the quickest ten puts in a row, so that a busy machine does not matter.
sub ten_puts
{
	return $cluster->query(1, q{
		SELECT ceil(min(1000 * extract(epoch FROM took)))
		FROM (SELECT at - lag(at, 10) OVER (ORDER BY at) AS took
		      FROM (SELECT paxos_put('k', 'v'), clock_timestamp() AS at FROM generate_series(1, 200)) AS puts) AS runs});
}

# A session that waits for a revision has every entry applied at once, which shows what the disk and the machine allow.
my $alone = ten_puts();
my $waiter = $cluster->client(1);
$waiter->send('SELECT paxos_wait(1000000)');
cmp_ok($alone, '<', 2 * ten_puts() + 45, 'a write does not wait for the batch of apply');
done_testing();
