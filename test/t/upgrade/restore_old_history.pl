# Backups of 0.4.0 are restored even if their DDL history no longer runs.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my ($old_share) = run_command([ "$released/pg/bin/pg_config", '--sharedir' ]);
my ($new_share) = run_command([ 'pg_config', '--sharedir' ]);
my %scripts = map { $_ => 'SELECT 1' } qw(1 1--2 2--3);
PaxosKV::Primary::install_package($old_share, 'upgraded_sample', 1, %scripts);
PaxosKV::Primary::install_package($new_share, 'upgraded_sample', 3, %scripts);
PaxosKV::Primary::install_package($old_share, 'vanished_sample', 1, 1 => 'CREATE DOMAIN vanished AS int');

my $cluster = PaxosKV::Primary->new(nodes => 1, install_path => "$released/pg");
$cluster->query(1, q{CREATE EXTENSION upgraded_sample; ALTER EXTENSION upgraded_sample UPDATE TO '2'; CREATE TABLE fine AS SELECT 1});
my $restored = PaxosKV::Primary->restored([ $cluster->back_up ]);
is($restored->query(1, 'TABLE fine'), 1, "a history that updates an extension runs after the package's upgrade");
$restored->stop(1, 'immediate');

$cluster->query(1, <<'SQL');
CREATE EXTENSION vanished_sample;
CREATE TABLE orders (id int, gone vanished, item text);
DROP EXTENSION vanished_sample CASCADE;
INSERT INTO orders VALUES (1, 'book');
SQL
my $backup = $cluster->back_up;
$restored = PaxosKV::Primary->new(nodes => 1, replicate => 0);
my $ctl = PaxosKV::Ctl->new($restored);
like(join(' ', $ctl->run('restore', $backup)), qr/^2 .*vanished_sample/s, 'a history that needs a missing package is refused');
$restored->expect(1, 'difference', like => qr/is skipping .*(?:vanished|orders)/);
like(join(' ', $ctl->run('restore', '--skip-failed-ddl', $backup)), qr/^0 /, '... unless failing statements are to be skipped');
is($restored->query(1, 'TABLE fine; TABLE orders_rescued'), "1\n1|book", '... and then all rows are there');

done_testing();
