# "paxosctl restore --table" into a table that has become partitioned since the backup, or no longer is.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my $cluster = PaxosKV::Primary->new(nodes => 1);
my $ctl = PaxosKV::Ctl->new($cluster, 1);

sub restore { return join ' ', $ctl->run('restore', $file, '--table', @_); }

$cluster->query(1, <<'SQL');
CREATE TABLE split (n int); CREATE TABLE retyped (n int); CREATE TABLE spread AS SELECT 1 AS n;
CREATE TABLE merged (n int) PARTITION BY LIST (n); CREATE TABLE merged_1 PARTITION OF merged DEFAULT; INSERT INTO merged VALUES (1);
SQL
is(($ctl->run('backup', $file))[0], 0, 'a backup');
$cluster->query(1, <<'SQL');
DROP TABLE split; DROP TABLE merged;
CREATE TABLE split (n int) PARTITION BY LIST (n); CREATE TABLE split_1 PARTITION OF split DEFAULT; INSERT INTO split VALUES (1);
CREATE TABLE merged (n int); CREATE TABLE heir () INHERITS (merged); INSERT INTO heir VALUES (1);
CREATE TABLE spread_1 () INHERITS (spread); WITH moved AS (DELETE FROM spread RETURNING n) INSERT INTO spread_1 TABLE moved;
ALTER TABLE retyped ALTER n TYPE text;
SQL

like(restore('split'), qr/^2 .*partitioned since the backup.*Use --into/s, 'a table that has become partitioned is refused');
like(restore($_), qr/^2 .*inheritance parent since the backup/s, "... as is $_, whose rows are now in a child") for qw(merged spread);
is($cluster->query(1, 'SELECT count(*) FROM merged, spread'), 1, '... so that no row appears twice');
$cluster->query(1, 'ALTER TABLE heir NO INHERIT merged');
like(restore('merged'), qr/^0 .*1 to insert, 0 to update, 0 to delete/s, 'a table that is no longer partitioned gets its rows');
like(restore('retyped', '--into', $cluster->node(1)->connstr('postgres')), qr/^2 .*HINT:  Restore the table into an empty/s,
	'a hint does not suggest --into if it was given');

done_testing();
