# Each batch updates the row of paxoskv.state, so an old snapshot makes that table grow, and it never shrinks.  That must not slow down its readers.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);

# The statement's own snapshot keeps all versions.
$cluster->query(1, "SELECT count(paxos_put('key', 'value')) FROM generate_series(1, 1000)");
$cluster->query(1, 'VACUUM (INDEX_CLEANUP on) paxoskv.state');
cmp_ok($cluster->query(1, "SELECT pg_relation_size('paxoskv.state') / 8192"), '>', 20, 'the table has grown');

sub pages_read_by
{
	my ($sql) = @_;
	return (split /\n/, $cluster->query(1, "BEGIN; $sql; SELECT pg_stat_get_xact_blocks_fetched('paxoskv.state'::regclass); COMMIT"))[-1];
}

like(pages_read_by('SELECT row_count FROM paxos_status()'), qr/^[1-9]$/, 'paxos_status() reads only a few of its pages');

done_testing();
