-- A key is attached to a lease until it is deleted or written without that lease.
\set VERBOSITY terse
SELECT paxos_lease('1 hour') AS first, paxos_lease('1 hour') AS second \gset
SELECT count(paxos_lease_put(:first, key, 'v', '1:größe')) FROM unnest('{2:käse, deleted, overwritten, moved}'::text[]) AS key;
SELECT keys FROM paxoskv.leases WHERE lease = :first;
SELECT paxos_delete('deleted', '1:größe'), paxos_put('overwritten', 'w', '1:größe') > 0 AS put,
	paxos_lease_put(:second, 'moved', 'w', '1:größe') > 0 AS moved;
SELECT keys FROM paxoskv.leases WHERE lease IN (:first, :second) ORDER BY lease;

-- A role that may only take locks cannot delete keys by ending their lease.  It can renew that, and end one whose keys have left it.
SELECT paxos_lease('1 hour') AS emptied \gset
SELECT paxos_lease_put(:emptied, 'left', 'v') > 0 AS put, paxos_delete('left');
SET ROLE paxoskv_locker;
\set VERBOSITY sqlstate
SELECT paxos_end_lease(:first);
\set VERBOSITY terse
SELECT paxos_keep_alive(:first) > '0' AS renewed, paxos_lease_lock(:emptied, 'job') > 0 AS locked, paxos_end_lease(:emptied);
RESET ROLE;

-- A writer can find the lease of a key that it may read, although a restriction hides the rows of leases.
SELECT paxos_restrict('hidden') > 0 AS restricted;
SET ROLE paxoskv_writer;
SELECT key, array_position(ARRAY[:first, :second]::bigint[], paxoskv.lease_of('1:größe', key)) AS lease
FROM unnest('{2:käse, deleted, overwritten, moved, missing}'::text[]) AS key;
SELECT keys FROM paxoskv.leases WHERE lease = :first;
SELECT paxoskv.lease_of('hidden', 'key');
RESET ROLE;

SELECT paxos_unrestrict('hidden'), paxos_end_lease(:first), paxos_end_lease(:second), paxos_clear('1:größe');
