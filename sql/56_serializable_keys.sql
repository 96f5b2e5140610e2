-- A SERIALIZABLE transaction can base changes on a plain query of keys.  test/t/keys/serializable_queries.pl has the conflicts.
CREATE TABLE on_call (doctor text);
SELECT paxos_put('guest', 'on') > 0 AS put;
SET default_transaction_isolation = serializable;
SET paxoskv.in_transaction = error;
BEGIN;
INSERT INTO on_call SELECT key FROM paxoskv.data WHERE key = 'guest';
COMMIT;
-- Its own writes are no conflict, even if they take effect at once.
SET paxoskv.in_transaction = allow;
BEGIN;
INSERT INTO on_call SELECT key FROM paxoskv.data WHERE key = 'guest';
SELECT paxos_put('guest', 'off') > 0 AS put;
COMMIT;
SET paxoskv.in_transaction = join;
BEGIN;
SELECT paxos_put(key, value || ' on') FROM paxoskv.data WHERE key = 'guest';
COMMIT;
BEGIN;
SELECT paxos_put('guest', paxos_txn('[]', '[{"op": "get", "key": "guest"}]', '[]') #>> '{results,0,value}' || ' leave');
COMMIT;
SELECT paxos_get('guest'), paxos_delete('guest'), count(*) FROM on_call;
DROP TABLE on_call;
