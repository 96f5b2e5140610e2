# A restored type gets its old OID, even if the new server's OID counter is where the primary's was when it chose that OID (M31).

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 1);

# A restore creates the remaining schemas first, so its counter starts ahead of the primary's and falls back by one for each type.
$cluster->query(1, <<'SQL');
DO $$BEGIN FOR i IN 101..400 LOOP
	EXECUTE format('CREATE DOMAIN d%s AS int; CREATE SCHEMA s%1$s', i);
	IF i % 2 = 0 THEN EXECUTE format('DROP SCHEMA s%s', i); END IF;
END LOOP; END$$
SQL

my $restored = PaxosKV::Primary->restored([ $cluster->back_up ]);
my $oids = q{SELECT typname, oid, typarray FROM pg_type WHERE typname ~ '^d[0-9]+$' ORDER BY 1};
my ($got, $expected) = map { [ split /\n/, $_->query(1, $oids) ] } $restored, $cluster;

is(scalar @$got, 300, 'all types are restored');
is_deeply($got, $expected, '... with their OIDs');

done_testing();
