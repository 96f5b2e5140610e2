/*
 * decoding.h - lets a consumer of logical decoding continue after a failover (U30).
 */
#ifndef PAXOSKV_PHYSICAL_DECODING_H
#define PAXOSKV_PHYSICAL_DECODING_H

#include "postgres.h"

#include "replication/walreceiver.h"

/* U31, in the WAL keeper: makes this node's slot keep the catalog rows that the standbys' slots need. */
extern void decoding_hold_catalogs(void);
/* U31, in the WAL receiver: publishes that field of a feedback message, and clears it if the primary's slot covers it. */
extern void decoding_divert_feedback(char *catalog_xmin, uint32 primary_id);
/* In the postmaster: makes the synchronization of failover slots use the cluster's connections. */
extern void decoding_wrap_slot_sync(WalReceiverFunctionsType *functions);

#endif /* PAXOSKV_PHYSICAL_DECODING_H */
