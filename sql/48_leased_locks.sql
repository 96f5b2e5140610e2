-- Locks that belong to a lease.

SELECT paxos_lease('1 hour') AS ann, paxos_lease('2 hours') AS bob, paxos_lease('3 hours') AS cat \gset
CREATE TEMP VIEW queue AS
SELECT name, CASE lease WHEN :ann THEN 'ann' WHEN :bob THEN 'bob' WHEN :cat THEN 'cat' ELSE 'itself' END AS owner, held, ttl, node_id IS NOT NULL AS tied
FROM paxoskv.locks ORDER BY name, token;
CREATE FUNCTION pg_temp.holds(name text, token bigint) RETURNS boolean LANGUAGE sql
	AS $$SELECT (paxos_txn(jsonb_build_array(jsonb_build_object('lock', name, 'token', token)), '[]', '[]') -> 'succeeded')::boolean$$;

-- A retry returns the same token, and one lease can own several locks.
SELECT paxos_lease_lock(:ann, 'a/b') AS token, paxos_lease_try_lock(:ann, 'other') AS other \gset
SELECT paxos_lease_lock(:ann, 'a/b') = :token AS same, paxos_lease_try_lock(:ann, 'a/b') = :token AS same, :other > :token AS rises;
SELECT keys FROM paxoskv.leases WHERE lease = :ann;
SELECT count(*) AS tied_to_the_session FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid();

-- A waiter keeps its place after max_wait and after lock_timeout.  A failed attempt takes none, and other forms of the lock are excluded.
SELECT paxos_lease_try_lock(:cat, 'a/b'), paxos_try_lock('a/b'), paxos_try_lock('a/b', '1 hour'), paxos_unlock('a/b');
SELECT paxos_lease_lock(:bob, 'a/b', '10 ms');
SET lock_timeout = 10;
SELECT paxos_lease_lock(:cat, 'a/b');
RESET lock_timeout;
SET statement_timeout = '1 s';
SELECT paxos_lease_lock(:bob, 'a/b', '1 hour');
RESET statement_timeout;
TABLE queue;
SELECT token AS next FROM paxoskv.locks WHERE lease = :bob \gset
SELECT pg_temp.holds('a/b', :token) AS holder, pg_temp.holds('a/b', :next) AS waiter, pg_temp.holds('a/b', :ann) AS lease,
	pg_temp.holds('other', :token) AS other_lock;

-- Unlocking leaves the lease and its other locks.  A lease that comes back is the last in the queue.
SELECT paxos_lease_unlock('other', :token) AS other_lock, paxos_lease_unlock('a/b', :token), paxos_lease_lock(:ann, 'a/b', '0'),
	paxos_lease_unlock('a/b', :token) AS again;
SELECT paxos_lease_lock(:bob, 'a/b') = :next AS granted, pg_temp.holds('a/b', :token) AS former_holder, paxos_end_lease(:token) AS by_old_token;
SELECT paxos_lease_try_lock(:cat, 'a/b') AS leaves_the_queue;
TABLE queue;

-- A token stands for its lease, whose end takes all its locks and keys with it.
SELECT paxos_lease_put(:next, 'leader', 'bob') > 0 AS put, paxoskv.lease_of('default', 'leader') = :bob AS attached,
	paxos_keep_alive(:next) > '1 hour' AS renewed, paxos_txn(format('[{"lease": %s}]', :next)::jsonb, '[]', '[]') -> 'succeeded' AS checked;
SELECT count(remaining) FROM paxos_keep_alive_many(ARRAY[:ann, :token, :other, :bob, :next]);
SELECT paxos_end_lease(:next), paxos_get('leader'), paxos_end_lease(:bob) AS again;
TABLE queue;
SELECT paxos_end_lease(:ann);

-- The lease can belong to the connection, and can wait behind a lock that is its own lease.
SELECT paxos_lease() AS own, paxos_lock('a/b', '1 hour') AS first \gset
SELECT paxos_lease_lock(:own, 'a/b', '0'), paxos_lease_unlock('a/b', :first);
TABLE queue;
SELECT paxos_unlock('a/b'), paxos_lease_lock(:own, 'a/b') > :first AS granted, paxos_unlock('a/b') AS not_by_name, paxos_end_lease(:own);

-- The default isolation level matters only if the transaction goes on.
SET default_transaction_isolation = serializable;
SELECT paxos_lease_lock(:cat, 'isolated') AS token \gset
BEGIN;
SELECT paxos_lease_lock(:cat, 'isolated');
ROLLBACK;
RESET default_transaction_isolation;

-- A role needs the privilege on a lock to take it, and to use or end the lease that owns it.
CREATE ROLE regress_locker IN ROLE paxoskv_locker;
SELECT paxos_restrict('paxoskv:locks') > 0 AS restricted, paxos_grant('regress_locker', 'write', 'paxoskv:locks', 'mine/') > 0 AS granted;
SET ROLE regress_locker;
SELECT paxos_lease('1 hour', paxos_request_id()) AS own \gset
SELECT paxos_lease_lock(:own, 'mine/1') > 0 AS granted, paxos_keep_alive(:own) > '0' AS renewed;
\set VERBOSITY sqlstate
SELECT paxos_lease_lock(:own, 'yours');
SELECT paxos_lease_lock(:cat, 'mine/2');
SELECT paxos_lease_unlock('isolated', :token);
SELECT paxos_end_lease(:token);
SELECT paxos_end_lease(:own);
RESET ROLE;
SELECT paxos_revoke('regress_locker', 'write', 'paxoskv:locks', 'mine/'), paxos_unrestrict('paxoskv:locks');
DROP ROLE regress_locker;

-- What is refused.
SELECT paxos_lease_lock(NULL, 'a');
SELECT paxos_lease_lock(:cat, '');
SELECT paxos_lease_lock(:ann, 'a');
SELECT paxos_lease_lock(paxos_lock('b'), 'a');
SELECT paxos_unlock('b'), paxos_lease_unlock('a', 0), paxos_end_lease(:cat);

-- Nothing is left behind.
SELECT key FROM paxoskv.kv WHERE partition = 'paxoskv:leases' AND key ~ '^(lease|lock|number|key)/';
