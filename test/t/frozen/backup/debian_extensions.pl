# A database with PostGIS, pg_partman, pg_cron and pg_repack joins a node and is restored.  "with-extensions" runs this file.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use Test::More;

plan skip_all => 'test/t/frozen/backup/with-extensions runs this test' if !$ENV{PAXOSKV_TEST_EXTENSIONS};

my $conf = "shared_preload_libraries = 'paxoskv, pg_cron'\nmax_worker_processes = 24\n";
my $cluster = PaxosKV::Primary->new(nodes => 1, grows => 1, conf => $conf);
$cluster->query(1, <<'SQL');
CREATE EXTENSION postgis;
CREATE EXTENSION pg_repack;
CREATE EXTENSION pg_cron;
CREATE SCHEMA partman;
CREATE EXTENSION pg_partman SCHEMA partman;
INSERT INTO spatial_ref_sys SELECT 990001, 'own', 990001, srtext, proj4text FROM spatial_ref_sys WHERE srid = 4326;
CREATE TABLE places (id int NOT NULL, location geography(Point, 990001)) PARTITION BY RANGE (id);
CREATE INDEX ON places USING gist (location);
SELECT partman.create_parent(p_parent_table => 'public.places', p_control => 'id', p_interval => '10',
	p_type => CASE WHEN extversion < '5' THEN 'native' ELSE 'range' END) FROM pg_extension WHERE extname = 'pg_partman';
INSERT INTO places SELECT i, ST_SetSRID(ST_MakePoint(i, i), 990001) FROM generate_series(1, 40) AS i;
SELECT cron.alter_job(cron.schedule('0 3 * * *', 'SELECT partman.run_maintenance()'), active => false);
GRANT USAGE ON SCHEMA cron TO app;
SQL
like(join(' ', PaxosKV::Ctl->new($cluster)->run('replicate', 'public')), qr/^0 /, 'the schemas can be adopted again');
my $counts = q{SELECT (SELECT count(*) FROM cron.job), (SELECT count(*) FROM partman.part_config), count(*) FROM places
	WHERE ST_DWithin(location, 'SRID=990001;POINT(1 1)', 200000)};

$cluster->join_node;
$cluster->is_same_everywhere('after a join');
$cluster->query(2, 'SELECT paxos_resync()');
$cluster->query(1, 'SELECT partman.run_maintenance()');
$cluster->is_same_everywhere('after another snapshot, and new partitions');
is($cluster->query(2, $counts), '1|1|2', 'the new node has the job, the configuration and the places');
is($cluster->is_restorable('too', conf => $conf)->query(1, $counts), '1|1|2', '... and has them as well');

done_testing();
