/*
 * preempt.h - W8: transactions of this server's users that hold rows which the log wants to change.
 *
 * Apply has waited for one for a moment: it says which in shared memory, and that backend ends its statement, or its idle
 * session (preempt.c).  Otherwise one idle client would stop all writes of its node.
 */
#ifndef PAXOSKV_REPLICATED_PREEMPT_H
#define PAXOSKV_REPLICATED_PREEMPT_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"

/* From now on, until preempt_end_apply(), also by an error. */
extern void preempt_begin_apply(void);
extern void preempt_end_apply(void);

/* A definition may want these sequences, too.  They stay where they are until preempt_end_apply(). */
extern void preempt_expect_sequences(const List *sequences);

/* ---------------------------------------------------------------- backends */

/*
 * W8: a transaction that holds rows which apply wants to change goes.
 */

/*
 * Called before a statement changes rows of a replicated table, or locks them for a foreign key: from now on, until its end,
 * this transaction is one that can be asked to go.
 */
extern void preempt_register_table(Oid table);

/* Before each statement: 40001 if the transaction was rolled back while it was idle.  command is NULL unless it is a utility. */
extern void preempt_check_statement(const Node *command);

/* Whether there was such a statement that is not rolled back: one that changes no row can lock some all the same. */
extern bool preempt_may_hold_rows(void);

/* How many tables that were; what was rolled back gives the later ones free. */
extern int preempt_table_count(void);
extern void preempt_keep_tables(int n);

/*
 * True once, after a cancel (57014) that was asked for by apply, which does not need anything of this transaction any more: the
 * statement may be run again.
 */
extern bool preempt_is_resolved(void);

/* Whether a cancel (57014) was that; true once. */
extern bool preempt_was_requested(void);
/* 40001, in place of that cancel. */
pg_noreturn extern void preempt_raise(void);

/* Called by hooks.c. */
extern void preempt_xact_event(XactEvent event);

#endif /* PAXOSKV_REPLICATED_PREEMPT_H */
