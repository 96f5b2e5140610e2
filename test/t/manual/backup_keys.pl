# The backup of keys in docs/operating/dumps.md, run as typed, restores every key.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $manual = slurp_file("$ENV{TESTDIR}/docs/operating/dumps.md");
my ($backup) = $manual =~ /^    (psql .*'kv\.copy'.*)$/m;
my ($restore) = $manual =~ /^(    \\set ON_ERROR_STOP on\n    CREATE TEMP TABLE kept .*?\n)\n/ms;
my $directory = PostgreSQL::Test::Utils::tempdir();
append_to_file("$directory/restore.sql", $restore);

my $cluster = PaxosKV::Cluster->new(nodes => 2);

sub shell
{
	my ($command, $what) = @_;
	local @ENV{qw(PGHOST PGPORT PGDATABASE PGCLIENTENCODING)} = ($cluster->node(1)->host, $cluster->node(1)->port, 'postgres', 'LATIN1');
	command_ok([ 'bash', '-ec', "cd '$directory'; $command" ], $what);
	return;
}

# The hand-over and the lease give paxoskv's own partitions some rows.
$cluster->wait_for('a hand-over', sub { $cluster->try(1, 'SELECT paxos_transfer_leader()')->{ok} });
$cluster->query(1, <<'SQL');
SELECT paxos_lease('1 h');
SELECT paxos_put(E'tab\t\\.\n', E'\\N\r\n\U0001F600'), paxos_put('empty', '', 'zzz'), paxos_put('mine', 'too', 'paxoskv:settings');
SELECT paxos_put('wide' || i, repeat('x', CASE i WHEN 7 THEN 4000000 ELSE 400000 END)) FROM generate_series(1, 12) AS i;
SELECT paxos_batch(array_agg(i::text), array_agg(''::text), 'many') FROM generate_series(1, 10000) AS i;
SQL
my $keys = q{SELECT count(*), md5(string_agg(md5(row(partition, key, value)::text), '' ORDER BY partition, key)) FROM paxoskv.kv
	WHERE partition NOT IN ('paxoskv:cluster', 'paxoskv:leases')};
my $before = $cluster->query(1, $keys);

my $whole_table = q{psql -X -c "\copy (SELECT partition, key, value FROM paxoskv.kv) TO 'kv.copy' WITH (ENCODING 'UTF8')"};
for ([ $backup, 'the manual\'s backup' ], [ $whole_table, 'a file of the whole table' ])
{
	my ($command, $what) = @$_;
	shell($command, "$what is made");
	$cluster->query(1, q{SELECT paxos_clear_all(current_setting('paxoskv.cluster_name'))});
	shell('psql -X -f restore.sql', '... and restored');
	is($cluster->query(1, $keys), $before, '... with every key');
}

# The recipe in the manual of 0.2.0 knows nothing of paxoskv's own partitions, one of which sorts before "zzz".
$cluster->query(1, q{SELECT paxos_clear('zzz'), paxos_clear('default')});
my $old = $cluster->answer(1, <<"SQL");
CREATE TEMP TABLE kept (partition text, key text, value text);
\\copy kept FROM '$directory/kv.copy'
SELECT partition, paxos_batch(array_agg(key), array_agg(value), partition) FROM kept WHERE key !~ '^wide' GROUP BY partition ORDER BY 1;
SQL
like($old->{err}, qr/WARNING: .*"paxoskv:cluster" is reserved for paxoskv/, 'the recipe of 0.2.0 skips those with a warning');
like($old->{out}, qr/^paxoskv:cluster\|\n.*^zzz\|\d+$/ms, '... and goes on');

done_testing();
