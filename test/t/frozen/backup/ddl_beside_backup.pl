# DDL waits for a backup only where it would wait for pg_dump, and does not change what the backup has.  An archive replays it.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir();
# With this lock table, the backup cannot lock all tables.
my $cluster = PaxosKV::Primary->new(nodes => 1, conf => "max_locks_per_transaction = 10\nmax_connections = 10\n");
my $ctl = PaxosKV::Ctl->new($cluster);
$cluster->as_app(<<'SQL');
CREATE SCHEMA shop;
CREATE TYPE mood AS ENUM ('sad');
CREATE TYPE pair AS (a int);
CREATE FUNCTION f() RETURNS int RETURN 1;
CREATE TABLE shop.t AS SELECT 'sad'::mood, ROW(1)::pair, 'f'::regproc, string_agg(md5(i::text), '') FROM generate_series(1, 1000) AS i;
CREATE VIEW gate AS SELECT f();
CREATE TABLE whole (a int) PARTITION BY LIST (a);
CREATE SEQUENCE short_lived;
DO $$ BEGIN FOR i IN 1..200 LOOP EXECUTE format('CREATE TABLE t%s AS SELECT 1', i); COMMIT; END LOOP; END $$;
RESET SESSION AUTHORIZATION;
ANALYZE;
SET ROLE app;
CREATE TABLE smallest AS SELECT 1;
SQL
my $expected = $cluster->contents(1);

# The backup has taken its snapshot when it gets to this view.
my $gate = $cluster->client(1);
$gate->ask($_) for 'BEGIN', 'LOCK gate';
my $backup = $ctl->start('backup', '--fast', "$directory/backup");
$cluster->wait_for('the backup', sub { $cluster->query(1, "SELECT count(*) FROM pg_locks WHERE relation = 'gate'::regclass AND NOT granted") });
is($cluster->try_as_app("SET lock_timeout = '10s'; $_")->{state}, '00000', "beside a backup: $_")
  for 'DROP TABLE IF EXISTS scratch', 'CREATE TABLE IF NOT EXISTS t1 ()', 'CREATE TABLE later ()', 'CREATE INDEX ON shop.t (mood)',
  'REINDEX TABLE shop.t', "ALTER TYPE mood RENAME VALUE 'sad' TO 'glad'", 'ALTER TYPE pair ADD ATTRIBUTE b int', 'ALTER FUNCTION f RENAME TO g',
  'ALTER SCHEMA shop RENAME TO store', 'DROP SEQUENCE short_lived';
is($cluster->query(1, "SELECT count(*) FROM pg_locks WHERE relation = 'smallest'::regclass"), 0, 'the backup has not locked the smallest table');
is($cluster->try_as_app("SET lock_timeout = '50ms'; $_ smallest")->{state}, '55P03', "... but $_ waits") for 'TRUNCATE', 'DROP TABLE', 'VACUUM FULL';
is($cluster->try_as_app('BEGIN; LOCK whole NOWAIT')->{state}, '55P03', 'a partitioned table is locked, or its DDL would deadlock with the dump');
$gate->ask('COMMIT');
like(join(' ', PaxosKV::Ctl::finish($backup)), qr/^0 /, 'the backup finishes');
my $restored = PaxosKV::Primary->restored(["$directory/backup"]);
is(PaxosKV::Primary::first_difference($restored->contents(1), $expected), '', '... and has the state from before');
$restored->stop(1, 'immediate');

$cluster->as_app(q{CREATE TABLE events AS SELECT 'unknown' AS who});
my $archiver = $ctl->start('archive', "$directory/archive");
$cluster->wait_for('the base backup', sub { () = glob "$directory/archive/*.pxb" });
$cluster->as_app('DELETE FROM events');
$cluster->wait_for('the index', sub { $cluster->try_as_app(q{CREATE INDEX ON events ((who::int)); INSERT INTO events VALUES ('2')})->{ok} });
my $revision = $cluster->put(1, 'last', 'x');
$cluster->wait_for('the archiver', sub { $cluster->query(1, "SELECT revision >= $revision FROM paxoskv.archives") eq 't' });
$archiver->{handle}->signal('TERM');
PaxosKV::Ctl::finish($archiver);
is(PaxosKV::Primary->restored(["$directory/archive"])->query(1, 'TABLE events'), 2, 'an archived index build does not see the rows deleted for its sake');

done_testing();
