# Runs the regression tests of keys on a node whose partitions are all in another shard, and compares the output with that of a
# cluster without shards.

use strict;
use warnings;

use PaxosKV::Shards;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my @scripts = qw(02_put_get 03_batch 04_delete_clear 13_conditional 14_txn 15_requests 20_range 21_get_many 22_batch_json
  24_text 28_types 51_range_delete 52_binary);
my $store = PaxosKV::Shards->new;
my $plain = PaxosKV::Cluster->new(nodes => 1);

# The scripts look at the table, and clear the store between their cases.
my $stand_ins = <<'SQL';
CREATE VIEW test_data AS SELECT key, value, revision, create_revision, written_at FROM test_kv WHERE partition = 'default';
CREATE FUNCTION test_clear_all(text, text DEFAULT NULL) RETURNS numeric LANGUAGE sql
	RETURN (SELECT coalesce(sum(paxos_clear(partition)), 0) FROM (SELECT DISTINCT partition FROM test_kv) AS p);
SQL
my $columns = 'partition, key, value, revision, create_revision, written_at';
$store->query('b', "CREATE EXTENSION postgres_fdw; SELECT paxos_link_shards(); CREATE VIEW test_kv AS SELECT $columns FROM all_shards.kv; $stand_ins");
$plain->query(1, "CREATE VIEW test_kv AS SELECT $columns FROM paxoskv.owned_keys; $stand_ins");

# Statements about this node's own log, history or plans have no counterpart, and neither do writes that join a transaction.
sub adapt
{
	my ($script) = @_;
	$script =~ s/paxoskv\.(kv|data)\b/test_$1/g;
	$script =~ s/paxos_clear_all\b/test_clear_all/g;
	my $local = qr/paxos_log|'void'|:session|:'name'|paxoskv\.(?:requests|state|void_numbers|in_transaction)|EXPLAIN/;
	return join '', grep { !/$local/ } split /(?<=;\n)|(?<=\\gset\n)/, $script;
}

# Only the node that owns a partition can tell that it is empty, and a large delete reports its progress only if it is slow.
sub output_of
{
	my ($cluster, $script) = @_;
	my ($out, $err) = ('', '');
	$cluster->node(1)->psql('postgres', "\\set SHOW_CONTEXT never\n$script", stdout => \$out, stderr => \$err, on_error_stop => 0);
	$err =~ s/^.*NOTICE:  partition .* has no keys yet\nHINT: .*\n?//mg;
	$err =~ s/^.*INFO:  paxoskv is still deleting the keys\n?//mg;
	return [ split(/\n/, $out), split(/\n/, $err) ];
}

for my $name (@scripts)
{
	my $script = adapt(slurp_file("$ENV{TESTDIR}/sql/$name.sql"));
	my $expected = output_of($plain, $script);
	is_deeply(output_of($store->shard('b'), $script), $expected, "$name: " . @$expected . ' lines');
}
is($store->query('b', "SELECT count(*) FROM paxoskv.owned_keys"), 0, 'no key was written to the shard that ran them');
cmp_ok($store->query('b', 'SELECT forwarded_calls FROM paxoskv.stat_shard'), '>', 500, 'they were forwarded');

done_testing;
