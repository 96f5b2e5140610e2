/*
 * two_phase.h - two-phase commit of a transaction that changed local tables and has pending writes to keys.
 *
 * The local transaction is prepared, as by PREPARE TRANSACTION.  The writes are then submitted with its name
 * as their request ID, together with a commit record: a key of that name in COMMITS_PARTITION.  The
 * transaction is committed if the command takes effect, and rolled back otherwise.  If a crash leaves it
 * prepared, the resolver fences the request ID and then looks for the commit record.
 *
 * A record is useless once its transaction has ended.  The session's next such commit deletes it, or else the
 * resolver does.
 */
#ifndef PAXOSKV_STORE_COMMIT_TWO_PHASE_H
#define PAXOSKV_STORE_COMMIT_TWO_PHASE_H

#include "postgres.h"

#include "access/xact.h"

#include "store/commit/write_set.h"
#include "store/shared/workers.h"

/* Commits the current transaction block together with "change".  Raises 40001 on a conflict. */
extern void two_phase_commit(WriteSet *change);

/* Raises 55000 if prepared transactions are disabled.  Call it before two_phase_commit(). */
extern void two_phase_check(void);

/* Called by hooks.c. */
extern void two_phase_xact_event(XactEvent event);

/* ---------------------------------------------------------------- names of prepared transactions */

#define PREPARED_NAME_MAX 64

/* Generates a name that is unique in the cluster. */
extern void prepared_make_name(char name[PREPARED_NAME_MAX]);

/* Makes this session responsible for the transaction, until it releases the name or ends. */
extern void prepared_hold(const char *name);
extern void prepared_release(const char *name);
/* Returns true if another session holds the name.  Otherwise this session holds it from now on. */
extern bool prepared_is_held(const char *name);

#endif /* PAXOSKV_STORE_COMMIT_TWO_PHASE_H */
