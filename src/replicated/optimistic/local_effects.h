/*
 * local_effects.h - W9: what a transaction did beside its changes to replicated tables, and would vanish under "COMMIT".
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_LOCAL_EFFECTS_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_LOCAL_EFFECTS_H

#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "nodes/nodes.h"

/* A set of tables that only this node has.  Several tables share a bit, so it can only tell which are certainly not in it. */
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
 * Whether the transaction has written anything that only this node has.  A transaction id alone does not say so: nextval() and
 * statements that were rolled back take one, too.
 */
extern bool local_effects_has_changes(void);
extern LocalTables local_effects_changed_tables(void);
/* Whether it may have created an object that depends on another one. */
extern bool local_effects_has_new_dependencies(void);
/* 0A000 if there is any such thing, or a change of another table, in the (sub)transaction that is to be rolled back. */
extern void local_effects_check(void);

/* Called by hooks.c. */
extern void local_effects_xact_event(XactEvent event);
extern void local_effects_subxact_event(SubXactEvent event, SubTransactionId id);

/* ---------------------------------------------------------------- session settings */

/*
 * What SET did in a transaction that is rolled back and yet committed.
 */

typedef struct SessionSettings SessionSettings;

/* The settings that COMMIT would keep, in the current context. */
extern SessionSettings *session_keep_settings(void);
/* Sets them, in the transaction that runs now. */
extern void session_set_settings(const SessionSettings *settings);

/* Whether the end of the transaction would undo a SET LOCAL. */
extern bool session_has_local_settings(void);

/* Rises with each SET and set_config() of the session: a look at all settings is too slow for every statement. */
extern uint64 session_sets;

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_LOCAL_EFFECTS_H */
