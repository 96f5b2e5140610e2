/*
 * commit.h - commits a transaction on the primary: its steps go through the log, and then it commits locally (M4 to M7).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_COMMIT_H
#define PAXOSKV_PRIMARY_CAPTURE_COMMIT_H

#include "postgres.h"

#include "access/xact.h"

#include "libs/command/command.h"

/* Whether the transaction will submit a command of its own at COMMIT, which then carries its deferred writes to keys too. */
extern bool primary_commit_is_needed(void);
/* The transaction has changed something that only the WAL protects, so synchronous_commit must apply to it. */
extern void primary_commit_note_local_change(void);
/* The transaction adopts a schema, whose rows are only in this node's tables. */
extern void primary_commit_note_adoption(void);
/* Whether the transaction has run its last statement. */
extern bool primary_commit_has_begun(void);
/* Makes COMMIT wait for the rows of other transactions that this one's DDL could break. */
extern void primary_commit_await_fragile_rows(void);

/* Submits the parts that are full, so that the secondaries can begin to replay them.  If that is slow or fails, they wait for COMMIT. */
extern void primary_commit_send_ahead(void);

/* What the move of schema "replicated" adds to its transaction's commit. */
typedef struct CommitExtension
{
	void (*check)(void); /* called before anything is submitted */
	struct operation operations[2];
} CommitExtension;

/* The extension must last until the transaction ends.  A rollback to a savepoint does not take it back. */
extern void primary_commit_extend(const CommitExtension *extension);

/* Takes the result of steps_key_encode(), and copies nothing. */
extern struct operation steps_operation(const uint8 *key, const char *steps, uint32 length);

/* Returns the slot of the last transaction that this process has committed. */
extern uint64 primary_commit_last_slot(void);

/* At COMMIT: makes this commit count as in progress.  If it has to be alone, it waits for the others, and makes new ones wait. */
extern void primary_commit_enter(bool is_alone);
/* Waits for the commits that are in progress, and makes new ones wait, across transactions; or lets them continue. */
extern void primary_commit_hold_back(bool hold);

/* Called by logical_hooks.c, for all of primary mode. */
extern void primary_check_xact_event(XactEvent event);
extern void primary_xact_event(XactEvent event);
extern void primary_subxact_event(SubXactEvent event, SubTransactionId id);

#endif /* PAXOSKV_PRIMARY_CAPTURE_COMMIT_H */
