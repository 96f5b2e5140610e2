# DDL on multi-writer tables cannot use a local object, even if PostgreSQL records no dependency on it (W11).

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);

sub define { return $cluster->answer(1, 'SELECT paxos_define(' . PaxosKV::Cluster::quote($_[0]) . ')'); }

is(define($_)->{state}, '00000', $_)
  for "CREATE TYPE size AS ENUM ('small')",
  'CREATE TABLE boxes (id int PRIMARY KEY, size size, label json)',
  'CREATE FUNCTION box_for(size) RETURNS int LANGUAGE sql IMMUTABLE RETURN 7',
  "CREATE FUNCTION name_of(size) RETURNS text LANGUAGE sql IMMUTABLE RETURN 'S'";
$cluster->query(
	1, q{
	CREATE CAST (replicated.size AS int) WITH FUNCTION replicated.box_for AS IMPLICIT;
	CREATE CAST (replicated.size AS text) WITH FUNCTION replicated.name_of;
	CREATE CAST (uuid AS jsonb) WITH INOUT;
	CREATE OPERATOR pg_catalog.#+ (LEFTARG = int, RIGHTARG = int, FUNCTION = int4pl);
	CREATE FUNCTION before(json, json) RETURNS bool LANGUAGE sql IMMUTABLE RETURN $1::text < $2::text;
	CREATE OPERATOR < (LEFTARG = json, RIGHTARG = json, FUNCTION = before);
	CREATE OPERATOR CLASS json_ops DEFAULT FOR TYPE json USING btree AS OPERATOR 1 <});

like(define($_)->{err}, qr/cannot replicate DDL that relies on a local/, "refused: $_")
  for 'CREATE TABLE parcels (id int PRIMARY KEY, size size REFERENCES boxes)',
  'ALTER TABLE boxes ALTER size TYPE int',
  'CREATE VIEW converted AS SELECT gen_random_uuid()::jsonb',
  'CREATE VIEW named AS SELECT size::text FROM boxes',
  'ALTER TABLE boxes ALTER id TYPE bigint USING id #+ 1',
  'CREATE STATISTICS labels ON id, label FROM boxes';

is(define($_)->{state}, '00000', "accepted: $_")
  for "CREATE TABLE crates (id int PRIMARY KEY REFERENCES boxes, size size CHECK (size IS NOT NULL))",
  'CREATE VIEW numbered AS SELECT box_for(size) FROM boxes',
  'CREATE TABLE IF NOT EXISTS boxes ()';
is($cluster->query(1, "SELECT 'small'::replicated.size + 1 #+ 1"), 9, 'the local objects are still there');
is(define('DROP FUNCTION box_for CASCADE')->{state}, '00000', 'DDL can drop a local cast along with its function');

# DROP ATTRIBUTE could make two keys equal (M10).
is(define("CREATE TABLE keyed (k $_ PRIMARY KEY)")->{state}, '0A000', "a key cannot have type $_") for 'boxes', 'crates[]';

done_testing();
