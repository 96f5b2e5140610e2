/*
 * gather.h - keep-alives that wait a moment for each other.
 */
#ifndef PAXOSKV_SQL_LEASES_GATHER_H
#define PAXOSKV_SQL_LEASES_GATHER_H

#include "postgres.h"

#include "client/leases.h"

/* lease_renew(), up to a twentieth of an election timeout later where the cluster has many leases. */
extern bool lease_renew_with_others(const Lease *lease);

#endif /* PAXOSKV_SQL_LEASES_GATHER_H */
