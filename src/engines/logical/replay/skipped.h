/*
 * skipped.h - sets aside what replay cannot run during paxos_recover() (M32).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_SKIPPED_H
#define PAXOSKV_PRIMARY_REPLAY_SKIPPED_H

#include "postgres.h"

/* For the replay worker, with an active snapshot.  "recovery" is the slot of the recovery's own command. */
extern void skip_transaction(uint64 slot, uint64 recovery, const char *reason);
extern void skip_pending_index(uint64 recovery, const char *reason);

#endif /* PAXOSKV_PRIMARY_REPLAY_SKIPPED_H */
