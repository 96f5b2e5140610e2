# Nodes of 0.7.0 and of this version agree on expiry and trimming, whichever of them leads (K13, K17).

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $released);
my $size = "SELECT coalesce(sum(octet_length(key || value)), 0) <= 110000 FROM paxoskv.kv WHERE partition = 'paxoskv:history'";
$cluster->wait_until_connected($_) for $cluster->ids;
$cluster->query(2, "SELECT paxos_keep_history('', '1 day', 'cache', max_bytes => 100000)");
$cluster->expect_refusals;
$cluster->restart_with(undef, 1);
$cluster->wait_until_formed;

for my $leader (1, 2)
{
	$cluster->wait_for("node $leader to lead", sub { $cluster->answer($leader, "SELECT paxos_transfer_leader($leader)")->{ok} });
	$cluster->query(1, "SELECT paxos_txn('[]', (SELECT jsonb_agg(jsonb_build_object('op', 'put', 'partition', 'cache', 'key', i::text, "
		  . "'value', 1, 'ttl', 1)) FROM generate_series(1, 20000) AS i), '[]')");
	$cluster->comes_to_show(3, "SELECT count(*) FROM paxos_range(partition => 'cache')", 0, "under node $leader, a backlog of keys expires");
	$cluster->comes_to_show(3, $size, 't', '... and their history is trimmed');
	like($cluster->query(1, "SELECT paxos_put('k', 1, ttl => '1 s', partition => 'cache')"), qr/^\d+$/, '... after which the new node takes writes');
	$cluster->wait_until_equal;
}

done_testing();
