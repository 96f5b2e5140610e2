# A backup of keys does not depend on the locale of its database, or on the schema of the extension.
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
like(ctl($old, 'restore', $file, '--prefix', 'k'), qr/^0 /, '... is restored into a temporary server');
my $expected = $old->query(1, $keys);
$old->stop(1);

is(PaxosKV::Cluster->restored($file)->query(1, $keys), $expected, '... and into a database with another collation');

my $new = PaxosKV::Cluster->new(nodes => 1, start => 0, @icu);
$new->start(1);
$new->query(1, 'CREATE SCHEMA other; CREATE EXTENSION paxoskv SCHEMA other');
like(ctl($new, 'restore', $file), qr/^0 /, '... and into one that has paxoskv in another schema');
is($new->query(1, "SET search_path = other; $keys"), $expected, '... with its keys');

done_testing();
