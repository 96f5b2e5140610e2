# PostgreSQL's DETACH PARTITION damages a partitioned table's foreign key that references the partition itself: it drops the constraints
# of the referencing partitions, or fails when it tries to.  A dump repairs the key, so the statement can act differently on a node that
# has loaded a snapshot.  The cluster must then recover by itself, with all rows.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my $reattach = 'ALTER TABLE customers DETACH PARTITION customers_1; ALTER TABLE customers ATTACH PARTITION customers_1 DEFAULT';

$cluster->as_app(<<"SQL");
CREATE TABLE customers (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE customers_1 PARTITION OF customers DEFAULT;
CREATE TABLE orders (id int PRIMARY KEY, customer int) PARTITION BY LIST (id);
CREATE TABLE orders_1 PARTITION OF orders DEFAULT;
ALTER TABLE orders ADD FOREIGN KEY (customer) REFERENCES customers_1;
$reattach
SQL
my $insert = $cluster->try_as_app('INSERT INTO orders VALUES (1, 404)');
plan skip_all => 'this PostgreSQL keeps the foreign key intact' if $insert->{state} eq '23503';
ok($insert->{ok}, 'the damaged key accepts any row');

# Only a secondary that loads a dump of the replayed schema repairs the key.
$cluster->is_same_everywhere('before the snapshot');
my ($damaged, $repaired) = ($cluster->primary, $cluster->secondaries);
$cluster->resync($repaired, 'orders');
$cluster->is_same_everywhere('after a snapshot with a row that violates the key');

$cluster->as_app('DELETE FROM orders');
my $rows = 0;
for my $primary ($damaged, $repaired)
{
	$rows++;
	$cluster->wait_for("a transfer to node $primary", sub { $cluster->try($primary, "SELECT paxos_transfer_primary($primary)")->{ok} });
	$cluster->expect([ $cluster->secondaries ], 'difference snapshot');
	$cluster->as_app("$reattach; INSERT INTO customers VALUES ($primary)");
	for my $id ($cluster->secondaries)
	{
		$cluster->wait_for("node $id to recover", sub { $cluster->try($id, 'SELECT count(*) FROM customers')->{out} eq $rows });
	}
	ok($cluster->node($primary == $damaged ? $repaired : $damaged)->log_contains('could not replay'), "another DETACH PARTITION on node $primary acts differently on a secondary");
	$cluster->is_same_everywhere('once that has loaded a snapshot');
}

done_testing();
