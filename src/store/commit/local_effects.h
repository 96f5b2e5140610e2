/*
 * local_effects.h - finds the effects of a transaction that the origin's rollback would lose (W9).
 */
#ifndef PAXOSKV_STORE_COMMIT_LOCAL_EFFECTS_H
#define PAXOSKV_STORE_COMMIT_LOCAL_EFFECTS_H

#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "nodes/nodes.h"

/* A lossy set of local tables.  Tables share bits, so there can be false positives but no false negatives. */
typedef uint64 LocalTables;
#define LOCAL_TABLE_BITS 64
#define ALL_LOCAL_TABLES PG_UINT64_MAX

static inline LocalTables local_table_bit(Oid table)
{
	return UINT64CONST(1) << (hash_bytes_uint32(table) % LOCAL_TABLE_BITS);
}

/* Called by hooks.c before a function or utility command runs: notes effects that only a commit would deliver, and SET. */
extern void local_effects_note_function(Oid function);
extern void local_effects_note_utility(const Node *command);

/*
 * Returns whether the transaction has written local data.  Having an XID does not imply that, because
 * nextval() and rolled-back statements assign one too.
 */
extern bool local_effects_has_changes(void);

/* Returns the tables that the current (sub)transaction has written, or all if track_counts is off. */
extern LocalTables local_effects_changed_tables(void);
/* Returns whether the transaction may have created an object that depends on another one. */
extern bool local_effects_has_new_dependencies(void);
/* Raises 0A000 if rolling back the current (sub)transaction would lose a local effect. */
extern void local_effects_check(void);

/*
 * Called by hooks.c before a plan or catalog change, and around each statement.  A transaction can turn track_counts off and on again, as
 * can a function's SET clause, so its value at COMMIT does not show that all writes were counted.
 */
extern void local_effects_note_statement(bool will_write);

/* Called by hooks.c. */
extern void local_effects_xact_event(XactEvent event);
extern void local_effects_subxact_event(SubXactEvent event, SubTransactionId id);

/* ---------------------------------------------------------------- session settings */

/* The results of SET in a transaction that is rolled back locally but committed through the log. */

typedef struct SessionSettings SessionSettings;

/* Returns the settings that COMMIT would keep, allocated in the current memory context. */
extern SessionSettings *session_keep_settings(void);
/* Applies them again in the current transaction. */
extern void session_set_settings(const SessionSettings *settings);

/* Counts calls of SET and set_config(), because scanning all settings after every statement is too slow. */
extern uint64 session_sets;

#endif /* PAXOSKV_STORE_COMMIT_LOCAL_EFFECTS_H */
