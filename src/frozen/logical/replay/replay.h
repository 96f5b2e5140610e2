/*
 * replay.h - runs the primary's steps on another node: for the replay worker, and for the snapshot loader.
 *
 * Nothing is judged here.  The primary's locks and constraints have settled every conflict, so a step that fails means that this
 * node differs from the primary.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_REPLAY_H
#define PAXOSKV_PRIMARY_REPLAY_REPLAY_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "lib/stringinfo.h"
#include "utils/guc.h"

#include "frozen/logical/identity.h"
#include "frozen/logical/spool.h"

/* ---- grants.c */

/* Has the effect of a GRANT with ATTACHED_GRANTOR. */
extern void replay_store_grant(Node *statement, const char *grantor);

/* ---- steps.c, ddl.c and adaptation.c */

typedef struct StepReplay
{
	StringInfoData pending; /* the beginning of a step that continues in the next piece */
	MemoryContext step_memory;
	bool is_snapshot;
	List *schemas_aside; /* String nodes: this node's own schemas that are in the history's way */
	StringInfoData
		deferred; /* the payload of a STEP_DDL that is left to the index builder, unless more steps follow */
	/* What the steps have asked for. */
	bool has_ddl;
	bool wants_check;
	uint64 sweep_slot;
} StepReplay;

/* Needs a transaction, and pinned settings. */
extern void replay_begin(StepReplay *replay, bool is_snapshot);
/* Makes the next steps see what apply has replayed directly.  Call this after taking the snapshot with which they are read. */
extern void replay_refresh_snapshot(void);
/* A StepVisitor for a StepReplay. */
extern void replay_step(void *replay, enum step_kind kind, const char *payload, uint32 length);
/* A transaction's steps are complete. */
extern void replay_end_stream(StepReplay *replay);
extern void replay_finish(StepReplay *replay);
/* Disables STATEMENT_TIMEOUT.  If that has fired at the last moment, it will not cancel anything else. */
extern void replay_stop_timer(void);

/* Set while a dump is loaded; see suspended_domains.h. */
extern bool replay_suspends_domains;
/* Makes the functions that the next DDL step would confine return a substitute instead of running. */
extern bool replay_skips_confined_calls;
/* A role that keeps its password and can still log in, whatever the steps say, or InvalidOid. */
extern Oid replay_kept_login;

/* These take the fields of a STEP_DDL. */
extern void replay_ddl(const List *fields, bool is_snapshot);
/* Runs a step that has ATTACHED_IF_EXISTS. */
extern void replay_grant_if_exists(List *fields);
extern Oid replay_ddl_role(const List *fields);
/* Clears the cached expressions if any function has changed since the last call. */
extern void replay_forget_inlined_functions(void);
/* Drops the table's index of that name if it is invalid. */
extern void replay_drop_invalid_index(Oid table, const char *name);
extern void replay_drop_invalid_indexes(Oid table);

/* The SQLSTATE of the error after which only a snapshot can help.  It never reaches a client. */
#define ERRCODE_COPY_NEEDED MAKE_SQLSTATE('5', '5', 'K', 'V', '1')

/* Whether logical_hooks.c has to skip this query of replayed DDL, such as the validation of a foreign key (M14, M48). */
extern bool replay_skips_query(const QueryDesc *query);

/*
 * Called by logical_hooks.c, as needs_fmgr_hook and fmgr_hook.  A dump does not run an ordinary role's function as a superuser, and
 * replicated event triggers fire only on the primary.
 */
extern bool replay_confines_function(Oid function);
extern void replay_confine_function(FmgrHookEventType event, FmgrInfo *function);

/* Makes the schemas ordinary ones on this node. */
extern void replay_stop_replicating(const char *schema);
/* Returns InvalidOid if there is no such schema.  Raises an error if it has objects, which are never dropped to make room. */
extern Oid replay_find_empty_schema(const char *name);
/* Drops everything in a replicated schema, and the schema too unless paxoskv's functions are in it. */
extern void replay_drop_schema(const char *schema);

/* ---- worker.c */

/* Keeps the snapshot loader out until the end of the transaction. */
extern void replay_lock(void);
/* Keeps the replay worker out until this process exits. */
extern void replay_lock_for_life(void);

/* For a restore, outside a transaction: replays the transactions that end after that slot, and advances it. */
extern void replay_whole_queue(uint64 *position, bool skips_errors, void (*before_commit)(void));

/* Adopts the settings of ALTER DATABASE, as a new worker would, because users' functions may need them.  The overridden ones stay. */
extern void replay_use_database_settings(void);

/* ---- rows.c */

extern Oid replay_find_relation(const char *schema, const char *name, LOCKMODE lock);

extern void replay_empty_table(Oid table);

extern void replay_rows_begin(void);
/* Announces that each table is only emptied and then filled, so that its indexes can be built afterwards. */
extern void replay_rows_expect_copy(void);
/* Raises an error from now on instead of running a user's code or searching for rows without a unique index. */
extern void replay_rows_expect_simple(void);
extern void replay_select_table(const List *fields, bool is_restore);
extern void replay_row(enum step_kind kind, const char *payload, uint32 length);
/* Ends the steps of the selected table, if any. */
extern void replay_leave_table(void);
/* Closes all tables, which DDL requires. */
extern void replay_close_tables(void);
/* Replaces that after the rollback of a subtransaction, before which no table was open. */
extern void replay_forget_tables(void);
/* Builds the indexes that were left out while a copy's tables, which are closed now, were filled. */
extern void replay_rebuild_indexes(void);

#endif /* PAXOSKV_PRIMARY_REPLAY_REPLAY_H */
