/*
 * large_delete.h - apply's part in a large delete, whose rows the range deleter removes ahead of time (T10).
 */
#ifndef PAXOSKV_APPLY_LARGE_DELETE_H
#define PAXOSKV_APPLY_LARGE_DELETE_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "store/apply/apply.h"
#include "store/catalog/policy_rows.h"
#include "store/shared/delete_board.h"
#include "store/shared/settings.h"

typedef struct DeleteHandover
{
	/* The deleter's record of the rows that it has deleted. */
	Usage usage;
	struct state_hash sum;
	bool is_taken; /* the command has counted them */
	/* Apply writes these before DELETE_APPLYING. */
	uint64 slot;
	uint32 length;
	uint8 entry[4 * COMMAND_KEY_BYTES_MAX];
	ApplyState state;
	/* The deleter writes these, and the new state, before DELETE_APPLIED. */
	ApplyResult result;
	XLogRecPtr commit_end;
} DeleteHandover;

#define delete_handover ((DeleteHandover *) delete_board->handover)

/* For this long after the announcement, writes that were on their way can make the deleter start over. */
static inline uint64 large_delete_patience_ms(void)
{
	return 2 * (uint64) paxoskv_election_timeout;
}

/* ---- in apply's transaction */

/* For the operation of an announcement. */
extern void large_delete_note(const struct operation *operation);
/* One of these must precede every change of paxoskv.kv.  They return when the deleter has none of the rows. */
extern void large_delete_before_rows(ApplyRow *const *rows, int n);
extern void large_delete_before_range(const struct operation *operation);

/* ---- between apply's transactions */

/* After a commit: lets the deleter begin, if there is a delete to prepare. */
extern void large_delete_proceed(void);
/* Returns how many of the entries may share a transaction.  The command of a prepared delete needs its own. */
extern int large_delete_limit_batch(const ApplyEntry *entries, int n);
/* Has the deleter apply and commit the entry, and collects the event.  Returns false, with nothing changed, if apply has to do it. */
extern bool large_delete_apply(const ApplyEntry *entry, ApplyState *state, ApplyResult *result);
/* Gives up the delete, and returns when the deleter has no transaction.  It may have committed for an apply worker that has exited. */
extern void large_delete_stop(void);

/* ---- in the deleter */

/* Returns true if the operation's rows are those that this process has deleted, and then subtracts them from the state. */
extern bool large_delete_take(const struct operation *operation, ApplyState *state, Usage *deleted);

#endif /* PAXOSKV_APPLY_LARGE_DELETE_H */
