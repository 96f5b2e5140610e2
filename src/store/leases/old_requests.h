/*
 * old_requests.h - the lease keeper's part in the expiry of request IDs (O8).
 */
#ifndef PAXOSKV_LEASES_OLD_REQUESTS_H
#define PAXOSKV_LEASES_OLD_REQUESTS_H

#include "postgres.h"

/* For each turn of the leader, after expiry_mark() with the same revision.  It may submit a command. */
extern void old_requests_declare(uint64 applied);

#endif /* PAXOSKV_LEASES_OLD_REQUESTS_H */
