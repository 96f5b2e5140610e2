# Batches that keep rewriting the same keys end up as HOT updates, which need no index entry, and the table stops growing.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "autovacuum = off\n");

sub rewrite
{
	$cluster->query(1,
		"SELECT paxos_batch(array_agg('k' || i), array_agg(repeat('$_', 100))) FROM generate_series(1, 1000) AS i")
	  for @_;
	return;
}

sub pages_of_keys
{
	return $cluster->query(1, "SELECT md5(string_agg((ctid::text::point)[0]::text, ',' ORDER BY key)) FROM paxoskv.kv");
}

rewrite('a' .. 'e');
my $pages = pages_of_keys();
rewrite('f' .. 'z');
is(pages_of_keys(), $pages, 'no key leaves its page after the first few batches');
is($cluster->query(1, "SELECT count(*) FROM paxos_range() WHERE value = repeat('z', 100)"), 1000, 'all have the last value');

$cluster->query(1, "SELECT paxos_batch(array_agg('new' || i), array_agg(repeat('v', 100))) FROM generate_series(1, 5000) AS i");
cmp_ok($cluster->query(1, "SELECT count(*) FROM paxoskv.kv WHERE key LIKE 'new%' GROUP BY (ctid::text::point)[0] ORDER BY 1 DESC LIMIT 1"),
	'>', 30, "new keys still fill pages to the table's fillfactor");

$cluster->query(1, "SELECT paxos_batch(array_agg('large' || i), array_agg(repeat('$_', 1800))) FROM generate_series(1, 300) AS i") for 'a' .. 'e';
cmp_ok($cluster->query(1, "SELECT count(DISTINCT (ctid::text::point)[0]) FROM paxoskv.kv WHERE key LIKE 'large%'"),
	'<', 220, 'large rows that have moved still share pages');

done_testing();
