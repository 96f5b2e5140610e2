/*
 * lease_txn.h - a transaction of several keys that checks leases, or puts keys under them.
 */
#ifndef PAXOSKV_CLIENT_LEASE_TXN_H
#define PAXOSKV_CLIENT_LEASE_TXN_H

#include "postgres.h"

#include "client/leases.h"

/* A put of BRANCH_THEN whose key is to go with a lease. */
typedef struct LeasedPut
{
	uint32 place; /* among the operations */
	uint64 lease;
} LeasedPut;

/*
 * As client_submit_now(); it succeeds only if the leases of these puts are there, too, and keeps them alive.  The details of its
 * result begin with those of the operations.  The puts are sorted.
 */
extern ClientResult lease_submit_transaction(const struct operation *operations, uint32 n_operations,
											 LeasedPut *puts, uint32 n_puts, const LeaseRequest *request);

#endif /* PAXOSKV_CLIENT_LEASE_TXN_H */
