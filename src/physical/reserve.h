/*
 * reserve.h - keeps WAL senders and a replication slot available for the cluster's own use.
 */
#ifndef PAXOSKV_PHYSICAL_RESERVE_H
#define PAXOSKV_PHYSICAL_RESERVE_H

#include "postgres.h"

extern Size reserve_shmem_size(void);
extern void reserve_attach(void);

/* At the login of a WAL sender whose client is no member.  Refuses it if only reserved senders are left. */
extern void reserve_admit_outsider(void);
/* At each of the two logins of a member's clone.  Waits until other clients have made room for both. */
extern void reserve_admit_clone(uint32 node_id);
/* On the primary: terminates the newest senders of other clients while those use reserved ones. */
extern void reserve_reclaim(void);

/* In the postmaster: returns the value of max_replication_slots that leaves room for this node's own slot. */
extern int reserve_count_slots(void);

#endif /* PAXOSKV_PHYSICAL_RESERVE_H */
