-- COMMIT rolls back a transaction whose only changes are deferred writes of keys, so it must notice every local write.

CREATE TABLE notes (id int);
CREATE FUNCTION add_note() RETURNS void SET track_counts = off LANGUAGE sql AS 'INSERT INTO notes VALUES (1)';
CREATE FUNCTION add_object() RETURNS boolean SET track_counts = off LANGUAGE plpgsql AS 'BEGIN RETURN lo_create(0) > 0; END';
SET paxoskv.in_transaction = join;
\set VERBOSITY terse

-- Local writes are found in the statistics, so a transaction needs two-phase commit if any of its writes were not counted.
BEGIN;
SET LOCAL track_counts = off;
INSERT INTO notes VALUES (1);
SET LOCAL track_counts = on;
SELECT paxos_put('1', '', 'effects');
COMMIT;

BEGIN;
SET LOCAL track_counts = off;
CREATE TABLE created (id int);
SET LOCAL track_counts = on;
SELECT paxos_put('2', '', 'effects');
COMMIT;

BEGIN;
SET LOCAL track_counts = off;
INSERT INTO notes VALUES (1) RETURNING set_config('track_counts', 'on', true);
SELECT paxos_put('3', '', 'effects');
COMMIT;

BEGIN;
SELECT add_note();
SELECT paxos_put('4', '', 'effects');
COMMIT;

BEGIN;
SELECT add_object();
SELECT paxos_put('5', '', 'effects');
COMMIT;

BEGIN;
SET LOCAL track_counts = off;
SELECT paxos_put('6', '', 'effects');
COMMIT;

-- Turning the setting on before the first write is enough, whatever earlier transactions did.
SET track_counts = off;
BEGIN;
INSERT INTO notes VALUES (1);
SELECT 1 / 0;
ROLLBACK;
BEGIN;
SET LOCAL track_counts = on;
SELECT paxos_put('7', '', 'effects');
COMMIT;
RESET track_counts;

SELECT key FROM paxos_range(partition => 'effects');
SELECT count(*) FROM notes;
SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata;

DROP FUNCTION add_note(), add_object();
DROP TABLE notes, created;
SELECT paxos_clear('effects');
