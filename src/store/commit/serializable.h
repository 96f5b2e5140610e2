/*
 * serializable.h - SERIALIZABLE isolation across replicated and local tables (W25).
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_SERIALIZABLE_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_SERIALIZABLE_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/plannodes.h"

#include "store/commit/write_set.h"

/*
 * Called by hooks.c to record the tables that a SERIALIZABLE transaction reads.  It commits only if none of the replicated ones
 * has changed since its snapshot, on any node, so no two such transactions can each miss what the other wrote.
 */
extern void read_set_note_plan(const PlannedStmt *plan);
extern void read_set_note_utility(const Node *command);

/* Returns a precondition (struct operation) for each replicated table that was read.  Needs an active snapshot. */
extern List *read_set_checks(void);
/* Adds those preconditions to the command of a transaction that read replicated tables and changed none. */
extern void read_set_add_checks(WriteSet *change);
/* Called before the deferred writes go into a command.  See key_queries_check_command(). */
extern void read_set_check_keys(void);

/*
 * Called before a command is submitted.  Raises 40001 if what the transaction has read from local tables is
 * out of date.  With rolls_back, the local transaction is about to be rolled back, and the command is
 * submitted in the next one.
 */
extern void serializable_before_submit(bool rolls_back);
/* Called when the command has taken effect and the local transaction that built it is still open. */
extern void serializable_after_submit(void);

/* Called by hooks.c.  With has_command, primary mode is about to submit the transaction with its deferred writes. */
extern void serializable_xact_event(XactEvent event, bool has_command);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_SERIALIZABLE_H */
