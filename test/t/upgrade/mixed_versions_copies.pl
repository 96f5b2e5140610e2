# In primary mode, nodes of 0.6.0 and of this version compare their definitions, and a copy that 0.6.0 has made is compared too (M29, M51).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.6.0/pg";
plan skip_all => 'version 0.6.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $cluster = PaxosKV::Primary->new(install_path => $released);
my $primary = $cluster->primary;
my ($new, $old) = $cluster->secondaries;
$cluster->restart_with(undef, $new);
$cluster->wait_until_formed;

$cluster->query($primary, 'CREATE EXTENSION citext');
$cluster->as_app(q{CREATE TABLE users (email citext PRIMARY KEY); CREATE VIEW paged AS SELECT (1, email) > (1, 'ann') FROM users});
is($cluster->disagreements, '', 'a comparison of rows is no difference between the versions');

$cluster->query($primary, "SELECT paxos_transfer_primary($new)");
$cluster->primary(not => $primary);
is($cluster->disagreements, '', '... nor with a new primary');
$cluster->as_app('DROP VIEW paged');
$cluster->resync($old, 'users');
is($cluster->disagreements, '', 'an old node accepts its copy');
$cluster->query($new, "SELECT paxos_transfer_primary($primary)");
$cluster->primary(not => $new);

# The overload would capture the call, so the copy cannot have schema public in its search_path.
$cluster->as_app(<<'SQL');
CREATE FUNCTION array_length(int[], int) RETURNS int IMMUTABLE RETURN 0;
CREATE VIEW lost AS SELECT pg_catalog.array_length(ARRAY[1], 1) FROM users JOIN users AS other USING (email);
SQL
like(join(' ', PaxosKV::Ctl->new($cluster, $new)->run('backup', '--verify', '--restore', $cluster->back_up)),
	qr/^1 .*rule public.lost.*meaning/s, 'the proof of an old backup notices another meaning');

done_testing();
