/*
 * preempt.h - makes local transactions yield the rows and tables that the apply worker needs (W8).
 *
 * When apply has waited for PREEMPT_MS, the blocking backend cancels its statement, or ends its transaction
 * or session if it is idle.  Otherwise one idle client could stop all writes on its node.
 */
#ifndef PAXOSKV_MULTIWRITER_PREEMPT_H
#define PAXOSKV_MULTIWRITER_PREEMPT_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"

extern Size preempt_shmem_size(void);
extern void preempt_shmem_attach(void);

/* Between these calls, apply publishes what it waits for.  An abort also calls the second. */
extern void preempt_begin_apply(void);
extern void preempt_end_apply(void);

/* Names the sequences that DDL may wait for.  The list must stay valid until preempt_end_apply(). */
extern void preempt_expect_sequences(const List *sequences);

/* ---------------------------------------------------------------- backends */

/*
 * Called before a statement changes rows of a replicated table, or locks them for a foreign key.  The
 * transaction can be preempted from then until it ends.
 */
extern void preempt_register_table(Oid table);

/* Returns whether a registered table is still locked.  A statement can lock rows without changing any. */
extern bool preempt_may_hold_rows(void);

/* Save and restore the number of registered tables around a subtransaction that is rolled back. */
extern int preempt_table_count(void);
extern void preempt_keep_tables(int n);

/*
 * Returns true, once, if a cancel (57014) came from preemption and this transaction no longer blocks apply.
 * The statement can then be retried.
 */
extern bool preempt_is_resolved(void);

/* Turns a cancel (57014) that came from preemption into 40001, and leaves other errors alone. */
extern void preempt_correct_error(ErrorData *error);

/* Called by multiwriter_hooks.c. */
extern void preempt_xact_event(XactEvent event);
extern void preempt_subxact_event(SubXactEvent event);

#endif /* PAXOSKV_MULTIWRITER_PREEMPT_H */
