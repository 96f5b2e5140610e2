# A migration removes the values that an index would reject, and then creates it.  A secondary must not stop at dead rows that only it
# would index (M12).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "autovacuum = off\n");
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;
my $long = q{(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) AS i)};
$cluster->query($primary, 'CREATE EXTENSION amcheck');

# Returns a session whose snapshot keeps the secondary's dead rows.
sub begin_reader
{
	$cluster->query($secondary, 'SELECT paxos_sync()');
	my $reader = $cluster->patient_client($secondary);
	$reader->ask('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM anchor');
	return $reader;
}

sub has_replayed
{
	my ($table, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->try($_, 'SELECT paxos_sync()') for $cluster->secondaries;
	is($cluster->new_complaints, '', $name);
	ok($cluster->query($secondary, "SELECT count(bt_index_check(indexrelid, true)) FROM pg_index WHERE indrelid = '$table'::regclass") > 0,
		'... and amcheck accepts the index');
	return;
}

# The primary's own workers take snapshots too, and so can keep a dead row for a moment.
sub prune
{
	my ($table) = @_;
	return $cluster->wait_for('VACUUM', sub { $cluster->try($primary, "VACUUM (FREEZE, VERBOSE, PROCESS_TOAST off) $table")->{err} =~ /, 0 are dead but/ });
}

$cluster->as_app('CREATE TABLE anchor ()');
my $n_tables = 0;
for my $case (
	[ 'a long value', $long, 10, 'CREATE INDEX ON %s (v)' ],
	[ 'a constraint', $long, 10, 'ALTER TABLE %s ADD UNIQUE (v) DEFERRABLE' ],
	[ 'a type change that keeps the index', $long, 10, 'CREATE INDEX ON %s (v); ALTER TABLE %1$s ALTER v TYPE varchar' ],
	[ 'a failing expression', "'none'", 10, 'CREATE INDEX ON %s (v, (v::int))' ],
	[ 'a parallel build', $long, 100_000, 'ALTER TABLE %s SET (parallel_workers = 2); CREATE INDEX ON %1$s (v)' ])
{
	my ($name, $value, $n_rows, $ddl) = @$case;
	my $table = 't' . ++$n_tables;
	$cluster->as_app("CREATE TABLE $table AS SELECT 0 AS id, ${value}::text AS v UNION ALL SELECT i, i::text FROM generate_series(1, $n_rows) AS i");
	my $reader = begin_reader();
	$cluster->as_app("DELETE FROM $table WHERE id <= 1");
	prune($table);
	$cluster->as_app(sprintf $ddl, $table);
	$cluster->comes_to_show($secondary, "SELECT count(*) FROM pg_index WHERE indrelid = '$table'::regclass", 1, "$name: the index is built");
	has_replayed($table, '... without an error');
	is_deeply($reader->ask("SET enable_seqscan = off; SELECT id FROM $table WHERE v = '1'")->{rows}, [1], '... and an older snapshot keeps its rows');
	$reader->ask('COMMIT');
}

# The first page is full on the secondary and in a restore, so the update is HOT only on the primary.
$cluster->as_app("CREATE TABLE hot AS SELECT i AS id, CASE i WHEN 1 THEN 'none' ELSE (-i)::text END AS v FROM generate_series(1, 500) AS i");
my $reader = begin_reader();
$cluster->as_app('DELETE FROM hot WHERE id BETWEEN 2 AND 20');
prune('hot');
my $archive = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $ctl = PaxosKV::Ctl->new($cluster);
my $archiver = $ctl->start('archive', $archive);
$cluster->wait_for('the base backup', sub { my @files = glob "$archive/*.pxb" });
$cluster->as_app("BEGIN; UPDATE hot SET v = '1' WHERE id = 1; CREATE UNIQUE INDEX ON hot ((v::int)); UPDATE hot SET v = '2' WHERE id = 1; COMMIT");
has_replayed('hot', 'an update in the same transaction');
$reader->ask('COMMIT');
$cluster->is_same_everywhere('afterwards');

my $revision = $cluster->put($primary, 'marker', '');
$cluster->wait_for('the archive', sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, $archive))[0] == 0 });
$archiver->{handle}->signal('TERM');
PaxosKV::Ctl::finish($archiver);
is(PaxosKV::Primary->restored([$archive])->query(1, 'SELECT id FROM hot WHERE v::int = 2'), 1, 'a restore replays that transaction too');

done_testing();
