-- A SERIALIZABLE transaction cannot base changes on a plain query of keys, because no conflict would be detected.
CREATE TABLE on_call (doctor text);
SELECT paxos_put('guest', 'on') > 0 AS put;
SET default_transaction_isolation = serializable;
SET paxoskv.in_transaction = join;
INSERT INTO on_call SELECT key FROM paxoskv.data WHERE key = 'guest';
\set VERBOSITY terse
BEGIN;
SELECT paxos_put(key, 'off') FROM paxoskv.data WHERE key = 'guest';
COMMIT;
-- Reading alone works, and so does what the hint says.
SELECT value, (SELECT count(*) FROM on_call) FROM paxoskv.data WHERE key = 'guest';
INSERT INTO on_call SELECT paxos_get('guest');
BEGIN;
SELECT paxos_put('guest', paxos_txn('[]', '[{"op": "get", "key": "guest"}]', '[]') #>> '{results,0,value}' || ' leave');
COMMIT;
-- A row lock makes COMMIT use two phases.
BEGIN;
DO $$BEGIN PERFORM paxos_put(key, 'off') FROM paxoskv.data, on_call WHERE key = 'guest' FOR SHARE OF on_call; END$$;
COMMIT;
SELECT paxos_get('guest'), paxos_delete('guest');
DROP TABLE on_call;
