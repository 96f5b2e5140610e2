-- The origin rolls its transaction back, so it must notice every local write, and must not execute anything twice.

SELECT paxos_define('CREATE TABLE events (id int PRIMARY KEY)') > 0 AS defined;
CREATE TABLE notes (id int);
CREATE FUNCTION add_note() RETURNS void SET track_counts = off LANGUAGE sql AS 'INSERT INTO notes VALUES (1)';
CREATE FUNCTION add_object() RETURNS boolean SET track_counts = off LANGUAGE plpgsql AS 'BEGIN RETURN lo_create(0) > 0; END';
\set VERBOSITY terse

-- Local writes are found in the statistics, so a transaction is refused if any of its writes were not counted.
SET track_counts = off;
INSERT INTO replicated.events VALUES (1);
RESET track_counts;

BEGIN;
SET LOCAL track_counts = off;
INSERT INTO notes VALUES (1);
SET LOCAL track_counts = on;
INSERT INTO replicated.events VALUES (2);
COMMIT;

BEGIN;
SET LOCAL track_counts = off;
CREATE TABLE lost (id int);
SET LOCAL track_counts = on;
INSERT INTO replicated.events VALUES (3);
COMMIT;

BEGIN;
SET LOCAL track_counts = off;
INSERT INTO notes VALUES (1) RETURNING set_config('track_counts', 'on', true);
INSERT INTO replicated.events VALUES (4);
COMMIT;

BEGIN;
SELECT add_note();
INSERT INTO replicated.events VALUES (5);
COMMIT;

BEGIN;
SELECT add_object();
INSERT INTO replicated.events VALUES (10);
COMMIT;

-- Turning the setting on before the first write is enough, whatever earlier transactions did.
SET track_counts = off;
BEGIN;
INSERT INTO notes VALUES (1);
SELECT 1 / 0;
ROLLBACK;
BEGIN;
SET LOCAL track_counts = on;
INSERT INTO replicated.events VALUES (6);
COMMIT;
RESET track_counts;

-- A data-modifying WITH query runs once, even if nothing reads its result.
WITH added AS (INSERT INTO replicated.events SELECT max(id) + 1 FROM replicated.events) SELECT 'done' AS result;

SELECT id FROM replicated.events ORDER BY id;
SELECT count(*) FROM notes;

DROP FUNCTION add_note(), add_object();
DROP TABLE notes;
SELECT paxos_define('DROP TABLE events') > 0 AS dropped;
