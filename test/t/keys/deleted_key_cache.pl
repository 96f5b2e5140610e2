# Apply does not look for keys that it has deleted itself.  So a lock's key gets no more expensive under an old snapshot; and what
# it remembers of them does not outlast an aborted transaction, or the table.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, links => 1, conf => "autovacuum = off\n");
$cluster->wait_for('node 1 to lead', sub { $cluster->try(1, 'SELECT paxos_transfer_leader(1)')->{ok} });

sub rows_of
{
	my ($id, $key) = @_;
	$cluster->query($id, 'SELECT paxos_sync()');
	return $cluster->query($id, "SET enable_indexscan = off; SET enable_bitmapscan = off; SELECT count(*) FROM paxoskv.kv WHERE key = '$key'");
}

# ---- an old snapshot

my $turns = 300;
my $dump = $cluster->client(1);
$dump->ask($_) for 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1';
$cluster->query(1, "SELECT paxos_put('lock', 'mine'), paxos_delete('lock') FROM generate_series(1, $turns)");
$cluster->wait_for('the deletes to be counted',
	sub { $cluster->query(1, q{SELECT n_tup_del FROM pg_stat_all_tables WHERE relid = 'paxoskv.kv'::regclass}) >= $turns });
cmp_ok($cluster->query(1, q{SELECT idx_tup_read FROM pg_stat_all_indexes WHERE indexrelid = 'paxoskv.kv_key'::regclass}),
	'<', $turns, 'apply does not go through the versions of a key that is put and deleted by turns');

# The unique check of an insert visits the old versions too, but counts as no index scan.  Only the pages that it reads show it.
sub pages_read_by
{
	my ($client, $statement, $deletes) = @_;
	my $count = sub { $cluster->query(1, q{SELECT heap_blks_hit + heap_blks_read FROM pg_statio_all_tables WHERE relid = 'paxoskv.kv'::regclass}) };
	my $before = $count->();
	$client->ask($_) for $statement, 'SELECT pg_stat_force_next_flush()';
	$cluster->wait_for('apply to report its statistics',
		sub { $cluster->query(1, q{SELECT n_tup_del FROM pg_stat_all_tables WHERE relid = 'paxoskv.kv'::regclass}) >= $deletes });
	return $count->() - $before;
}
my $client = $cluster->patient_client(1);
cmp_ok(pages_read_by($client, q{SELECT paxos_put('lock', 'mine'), paxos_delete('lock') FROM generate_series(1, 10)}, $turns + 10),
	'<', $turns, '... nor does it check them for uniqueness');
$client->ask('BEGIN');
is($client->ask(q{SELECT paxos_get('lock') IS NULL, pg_stat_get_xact_tuples_returned('paxoskv.kv_key'::regclass) < 10})->{value},
	"t\tt", '... nor does a read of the deleted key');
$client->ask('COMMIT');
$cluster->put(1, 'lock', 'yours');
is($cluster->get(1, 'lock'), 'yours', 'a read finds the key once it is put again');
is($cluster->query(1, q{SET enable_seqscan = off; SELECT value FROM paxoskv.kv WHERE partition = 'default' AND key = 'lock'}),
	'yours', '... and the index has the last one');
$dump->ask('COMMIT');

# ---- a delete that is rolled back, and applied again

$cluster->wait_until_equal;
my $end_hold = $cluster->hold_table(2, 'paxoskv.state');
$cluster->query(1, q{SELECT paxos_delete('lock')});
$cluster->wait_for('apply to give up once', sub { slurp_file($cluster->node(2)->logfile) =~ /could not apply slot/ });
$end_hold->();
is(rows_of(2, 'lock'), 0, 'a delete whose first transaction was aborted is done by the second');

# ---- another node's table

$cluster->query(1, q{SELECT paxos_put('lock', 'mine'), paxos_delete('lock')});
is(rows_of(2, 'lock'), 0, 'node 2 has deleted the key');
$cluster->cut([ 1, 2 ], [ 3, 2 ]);
$cluster->wait_for('a majority to put it again', sub { $cluster->try(1, q{SELECT paxos_put('lock', 'back')})->{ok} });
my $slot = $cluster->query(1, q{SELECT paxos_put('other', 'key')});
for my $id (1, 3)
{
	$cluster->wait_for("node $id to forget that put", sub { $cluster->query($id, "SELECT paxos_trim() >= $slot") eq 't' });
}
$cluster->expect_snapshot(2);
$cluster->cut;
$cluster->wait_until_equal;
like(slurp_file($cluster->node(2)->logfile), qr/has loaded the rows of node/, '... and gets it back with a table');
is($cluster->get(2, 'lock'), 'back', '... where a read finds it');
$cluster->wait_for('the key to be deleted', sub { $cluster->try(1, q{SELECT paxos_delete('lock')})->{ok} });
$cluster->wait_until_equal;
is(rows_of(2, 'lock'), 0, '... from which it is deleted again');
done_testing();
