# A backup of keys does not depend on the locale of its database, or on the schema of the extension.  It does need room.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my @icu = (node_init => { 1 => [ '--locale=C.utf8', '--locale-provider=icu', '--icu-locale=en' ] });

sub ctl { my ($cluster, @arguments) = @_; return join ' ', PaxosKV::Ctl->new($cluster)->run(@arguments); }

my $old = PaxosKV::Cluster->new(nodes => 1, @icu);
my $keys = q{SELECT string_agg(key, ' ') FROM paxos_prefix('')};
$old->put(1, $_, 'x') for qw(a Z);
like(ctl($old, 'backup', $file), qr/^0 /, 'a backup of a database with an ICU collation');
like(ctl($old, 'backup', '--verify', '--restore', $file), qr/^0 /, '... is restored into a temporary server');
my $expected = $old->query(1, $keys);

# The database's own files count as room, so this has to be larger than an empty database.
$old->query(1, "SELECT paxos_put('k' || k, string_agg(md5(k || ' ' || i), ''), 'large') FROM generate_series(1, 30) AS k, generate_series(1, 16000) AS i GROUP BY k");
my $large = $old->back_up(1);
$old->stop(1);

is(PaxosKV::Cluster->restored($file)->query(1, $keys), $expected, '... and into a database with another collation');

my $new = PaxosKV::Cluster->new(nodes => 1, start => 0, @icu);
$new->start(1);
$new->query(1, 'CREATE SCHEMA other; CREATE EXTENSION paxoskv SCHEMA other');
like(ctl($new, 'restore', $file), qr/^0 /, '... and into one that has paxoskv in another schema');
is($new->query(1, "SET search_path = other; $keys"), $expected, '... with its keys');
$new->stop(1);

my $small = PaxosKV::Cluster->new(nodes => 1, faults => [1]);
$small->fault(1, 'free 1000000');
like(ctl($small, 'restore', $large), qr/^2 .*not enough disk space.*needs about 1\d MB, and .* 977 kB free/s, 'a restore checks the disk');
is($small->try(1, 'SELECT paxos_sync()')->{err}, '', '... before it closes the cluster');
$small->fault(1, 'free 20000000');
like(ctl($small, 'restore', $large), qr/^0 /, '... and succeeds once there is room');

done_testing();
