# "paxosctl backup --verify --restore" on files and an archive, and archiving beside a base backup that has not finished.
use strict;
use warnings;

use FindBin;
use IPC::Run;
use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $directory = PostgreSQL::Test::Utils::tempdir();
my ($file, $archive) = ("$directory/backup", "$directory/archive");
my $cluster = PaxosKV::Primary->new(nodes => 1);
my $ctl = PaxosKV::Ctl->new($cluster);

sub prove { return join ' ', $ctl->run('backup', '--verify', '--restore', @_); }

like(prove("$FindBin::RealBin/sample-1.pxb", @$_), qr/^0 verified .*tables \(1\), rows \(\d+\).*not compared: the schema/s, "a backup of 0.4.0 @$_")
  for [], ['--skip-failed-ddl'];

# The second dump of this constraint differs from the first.
$cluster->query($cluster->primary, 'COMMENT ON DATABASE postgres IS NULL');
$cluster->as_app(
	q{
	CREATE TABLE t (id serial PRIMARY KEY, kind varchar CHECK (kind IN ('a'::varchar(5), 'b'::varchar(5))), wide text);
	CREATE VIEW v AS SELECT id FROM t WHERE id BETWEEN 1 AND 5 AND kind IN ('a', 'b');
	INSERT INTO t (wide) SELECT repeat('x', i * 1000) FROM generate_series(1, 100) AS i});
$ctl->run('backup', $file);
like(join('|', $ctl->run('backup', '--verify', $file)), qr/^0\|verified [^\n]*\n\|.*only the checksums/, 'the plain form says what it checks');
my $report = prove($file);
like($report, qr/^0 .*tables \(1\), rows \(100\), sequences \(1\)/s, 'the rows are compared');
like($report, qr/compared the schema.*written differently/s, '... and so is the schema, apart from a reworded expression');

my $holder = IPC::Run::start([ 'psql', '-X', $cluster->node(1)->connstr('postgres'), '-c', 'LOCK t; SELECT pg_sleep(600)' ], '&>', '/dev/null');
$cluster->wait_for('the lock', sub { $cluster->query(1, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") });
my $archiver = $ctl->start('archive', $archive);
$cluster->wait_for('a log file', sub { () = glob "$archive/*.partial" });
is_deeply([ glob "$archive/*.pxb" ], [], 'the log is archived while the first base backup waits');
$archiver->{handle}->signal('KILL');
$holder->signal('INT');
$_->finish for $archiver->{handle}, $holder;
$archiver = $ctl->start('archive', $archive);
$cluster->wait_for('the base backup of the restarted archiver', sub { () = glob "$archive/*.pxb" });

sub archived
{
	my ($sql) = @_;
	$cluster->as_app($sql);
	my $revision = $cluster->put(1, 'marker', 'x');
	$cluster->wait_for('the archiver', sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, $archive))[0] == 0 });
	return $archive;
}

archived('DELETE FROM t WHERE id > 3');
my ($base) = glob "$archive/*.pxb";
append_to_file($base =~ s{(\d{10,})([^/]*)$}{'0' x (length($1) - 1) . "1$2"}er, 'damaged');
$report = prove($archive);
like($report, qr/^0 .*rows \(100\).*not compared: the archived log/s, 'an archive');
like($report, qr/not checked: older base backups \(1\)/, '... of which the older files are not read');
my $fragile = q{
	CREATE FUNCTION fragile(int) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT $1 / (current_setting('port')::int - 5432)$$;
	CREATE INDEX fragile ON t (fragile(id))};
like(prove(archived($fragile)), qr/^1 .*division by zero/s, '... fails if its log cannot be replayed');
$archiver->{handle}->signal('INT');
PaxosKV::Ctl::finish($archiver);

$ctl->run('backup', $file);
like(prove($file, '--skip-failed-ddl'), qr/^1 .*skipping a statement[^\n]*division by zero.*CREATE INDEX fragile.*only the backup/s,
	'a skipped statement is shown with its error');
for my $name ('a,b', 'x' x 100)
{
	local $ENV{TMPDIR} = "$ENV{TMPDIR}/$name";
	mkdir $ENV{TMPDIR};
	like(prove($file), qr/^2 .*Set TMPDIR/s, 'a directory that cannot hold a socket is refused');
}

# This type no longer reads its text back as the same value.
$cluster->query(
	1, q{
	DROP INDEX fragile;
	CREATE TYPE lossy;
	CREATE FUNCTION lossy_in(cstring) RETURNS lossy STRICT IMMUTABLE LANGUAGE internal AS 'int4in';
	CREATE FUNCTION lossy_out(lossy) RETURNS cstring STRICT IMMUTABLE LANGUAGE internal AS 'int4out';
	CREATE TYPE lossy (INPUT = lossy_in, OUTPUT = lossy_out, LIKE = int);
	CREATE TABLE changed AS SELECT '5'::lossy;
	CREATE OR REPLACE FUNCTION lossy_in(cstring) RETURNS lossy STRICT IMMUTABLE LANGUAGE internal AS 'charin'});
$ctl->run('backup', $file);
like(prove($file), qr/^1 .*table public.changed has different contents/s, 'a changed value is found');
is_deeply([ glob "$ENV{TMPDIR}/paxosctl.*" ], [], 'no temporary server is left');

done_testing();
