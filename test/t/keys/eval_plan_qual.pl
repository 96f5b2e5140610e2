# An UPDATE that waits for another one's row looks at that row again when it is free (EvalPlanQual), and at what its
# sub-selects say of it.  Rows of the store in these are the same then as they are where nobody waits.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);
$cluster->put(1, "pear $_", "value $_") for 1 .. 3;
$cluster->query(1, 'CREATE TABLE orders (name text PRIMARY KEY, note text, seen text)');

my %sub_selects = (
	paxos_range => "(SELECT string_agg(value, ',' ORDER BY key) FROM paxos_range(name, name || '~'))",
	paxos_prefix => "(SELECT string_agg(value, ',') FROM (SELECT value FROM paxos_prefix(name) LIMIT 2) AS s)",
	paxos_get_many => "(SELECT value FROM paxos_get_many(ARRAY[name || ' 1']))",
	'a whole row' => '(SELECT r::text FROM paxos_prefix(name) AS r ORDER BY key LIMIT 1)',
	'a cursor that goes on' => "(SELECT min(value) || ' ' || max(key) FROM paxos_range(name, NULL) WHERE note IS NOT NULL)",
);

my ($first, $second) = map { $cluster->patient_client(1) } 1, 2;
my $pid = $second->ask('SELECT pg_backend_pid()')->{value};
for my $what (sort keys %sub_selects)
{
	my $seen = $sub_selects{$what};
	$cluster->query(1, "TRUNCATE orders; INSERT INTO orders VALUES ('pear', 'old')");
	my $expected = $cluster->query(1, "SELECT $seen FROM orders");
	$first->ask($_) for 'BEGIN', "UPDATE orders SET note = 'new'";
	$second->send("UPDATE orders SET seen = $seen WHERE $seen IS NOT NULL");
	$cluster->wait_for('the second UPDATE to wait for the first one',
		sub { $cluster->query(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid") eq 'Lock' });
	$first->ask('COMMIT');
	is($second->await($cluster->patience)->{state}, '00000', "$what: the UPDATE that waited is done");
	is($cluster->query(1, 'SELECT note, seen FROM orders'), "new|$expected", '... with the rows of the store');
}

done_testing();
