/*
 * skipped.h - sets aside what cannot be run during paxos_recover() (M32) or a restore (Z7).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_SKIPPED_H
#define PAXOSKV_PRIMARY_REPLAY_SKIPPED_H

#include "postgres.h"

/* For the replay worker, with an active snapshot.  "recovery" is the slot of the recovery's own command, or 0 in a restore. */
extern void skip_transaction(uint64 slot, uint64 recovery, const char *reason);
extern void skip_pending_index(uint64 recovery, const char *reason);

/* For the base backup of a restore.  "sql" is NULL for a step that is not DDL. */
extern void skip_statement(const char *sql, const ErrorData *error);
extern void skip_row(const char *relation, const char *row, uint32 length, const ErrorData *error);

#endif /* PAXOSKV_PRIMARY_REPLAY_SKIPPED_H */
