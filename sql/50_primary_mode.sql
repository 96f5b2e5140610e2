-- Primary mode on a single node: arguments, privileges, status, and the protection of its tables.  t/primary has the clusters.

SELECT primary_id, term, replay_lag, replay_error FROM paxos_status();
SELECT is_primary, term, replay_lag, replay_error FROM paxoskv.stat_node;

-- invalid arguments
CREATE SCHEMA shop;
CREATE SCHEMA depot;
SELECT paxos_replicate(NULL);
SELECT paxos_replicate('{}'::name[], NULL);
SELECT paxos_replicate('{shop, NULL}'::name[], NULL);
SELECT paxos_replicate('{shop, missing}'::name[], NULL);
SELECT paxos_replicate('paxoskv');
SELECT paxos_replicate('{shop, replicated}'::name[], NULL);
SELECT paxos_stop_replicating('shop');
SELECT paxos_transfer_primary(1);

-- EXECUTE is not enough
CREATE ROLE regress_operator;
GRANT EXECUTE ON FUNCTION paxos_replicate(name[], text), paxos_stop_replicating(name) TO regress_operator;
SET ROLE regress_operator;
SELECT paxos_replicate('{shop}'::name[], NULL);
SELECT paxos_stop_replicating('shop');
RESET ROLE;
DROP OWNED BY regress_operator;
DROP ROLE regress_operator;

-- several schemas at once
SELECT paxos_replicate('{shop, depot, shop}'::name[], NULL) AS term \gset
SELECT name FROM paxoskv.schemas ORDER BY name;
SELECT primary_id, term = :term AS term, replay_lag, replay_error FROM paxos_status();
CREATE TABLE shop.items AS SELECT 1 AS id;
SELECT is_primary, term = :term AS term, replay_lag, replay_error FROM paxoskv.stat_node;

-- not even a superuser changes the bookkeeping
\set VERBOSITY terse
DELETE FROM paxoskv.replicated_objects;
UPDATE paxoskv.schema_history SET step = '';
TRUNCATE paxoskv.replay_queue;
\set VERBOSITY default

SELECT paxos_stop_replicating(NULL) = :term AS stopped;
-- Primary mode ends while this waits for the comparison.
SELECT agrees FROM paxos_verify();
SELECT name FROM paxoskv.schemas;
TABLE shop.items;
DROP TABLE shop.items;
DROP SCHEMA shop, depot;
