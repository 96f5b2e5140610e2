# A restore refuses a cluster that differs from the backup's in a way that matters, before it changes anything.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my @icu = (node_init => { 1 => [ '--locale=C.utf8', '--locale-provider=icu', '--icu-locale=en' ] });

sub ctl { my ($cluster, @arguments) = @_; return join ' ', PaxosKV::Ctl->new($cluster)->run(@arguments); }

# These bounds are in order only for ICU.
my $old = PaxosKV::Primary->new(nodes => 1, @icu);
$old->as_app(q{CREATE TABLE names (a text) PARTITION BY RANGE (a); CREATE TABLE most PARTITION OF names FOR VALUES FROM ('a') TO ('Z')});
$old->query(1, 'CREATE EXTENSION seg; DROP EXTENSION seg');
like(ctl($old, 'backup', $file), qr/^0 /, 'a backup of a database with an ICU collation');
unlike(ctl($old, 'backup', '--list', '-At', $file), qr/extension/, '... does not need a dropped extension');
like(ctl($old, 'restore', $file, '--prefix', 'k'), qr/^0 /, '... and is restored into a temporary server with that collation');
$old->stop(1);

my $new = PaxosKV::Primary->new(nodes => 1, replicate => 0);
like(ctl($new, 'restore', $file), qr/^2 .*different locale/s, 'another collation is refused');
ok($new->try(1, 'SELECT paxos_sync()')->{ok}, '... and the cluster stays open');
$new->stop(1);

$new = PaxosKV::Cluster->new(nodes => 1, start => 0, @icu);
$new->start(1);
$new->query(1, 'CREATE SCHEMA other; CREATE EXTENSION paxoskv SCHEMA other');
like(ctl($new, 'restore', $file), qr/^2 .*needs extension "paxoskv" in schema "public"/s, 'so is paxoskv in another schema');

done_testing();
