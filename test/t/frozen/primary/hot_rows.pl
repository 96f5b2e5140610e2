# The replay worker remembers where it wrote a row last, and finds it there without the index (M9).  A backlog makes it replay many
# transactions at once, with everything in between that moves a row or gives its key to another one.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
my @secondaries = $cluster->secondaries;

$cluster->query($cluster->primary, 'CREATE ROLE other; GRANT other TO app; GRANT ALL ON SCHEMA public TO other');
$cluster->as_app(<<'SQL');
CREATE TABLE plain (k int PRIMARY KEY, v int, big text, u int UNIQUE NOT NULL);
ALTER TABLE plain ALTER big SET STORAGE EXTERNAL;
INSERT INTO plain SELECT i, 0, CASE WHEN i < 3 THEN repeat(md5(i::text), 400) END, i FROM generate_series(1, 2000) AS i;
CREATE TABLE deferred (k int PRIMARY KEY DEFERRABLE, v int);
INSERT INTO deferred VALUES (1, 1), (2, 2);
CREATE TABLE parts (k int PRIMARY KEY, v int) PARTITION BY RANGE (k);
CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE high PARTITION OF parts FOR VALUES FROM (10) TO (20);
INSERT INTO parts VALUES (1, 0);
SQL
$cluster->query($_, 'SELECT paxos_sync()') for @secondaries;

my $updates = <<'SQL';
UPDATE plain SET v = v + 1 WHERE k = 1;
UPDATE plain SET v = v + 1 WHERE k = 1;
BEGIN;
UPDATE plain SET k = -1 WHERE k = 1;
UPDATE plain SET k = 1 WHERE k = 2;
UPDATE plain SET k = 2 WHERE k = -1;
UPDATE plain SET v = v + k WHERE k < 3;
COMMIT;
UPDATE plain SET v = 7 WHERE k = 3;
DELETE FROM plain WHERE k = 3;
INSERT INTO plain VALUES (3, 1, repeat('z', 9000), 3);
UPDATE plain SET v = v + 1 WHERE k = 3;
UPDATE deferred SET k = 3 - k, v = v + k;
UPDATE parts SET v = v + 1;
UPDATE parts SET k = 12 - k;
SQL

my @interruptions = (
	'UPDATE plain SET v = v + 1; TRUNCATE plain; INSERT INTO plain SELECT i, 0, NULL, i FROM generate_series(1, 3) AS i;',
	'BEGIN; UPDATE plain SET v = 1; ALTER TABLE plain OWNER TO other; UPDATE plain SET v = v + 1; COMMIT;',
	'ALTER TABLE plain REPLICA IDENTITY USING INDEX plain_u_key;',
	'VACUUM FULL plain;',
	'CREATE INDEX CONCURRENTLY ON plain ((v + 1));',
	'CLUSTER plain USING plain_pkey;');

$cluster->pause_replay(@secondaries);
my $result = $cluster->try_as_app($updates x 8 . join '', map { "$_\n$updates" } @interruptions);
$cluster->resume($_) for @secondaries;

is($result->{err}, '', 'the primary runs the updates while replay is stopped');
$cluster->is_same_everywhere('after the backlog');

done_testing();
