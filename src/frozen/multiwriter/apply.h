/*
 * apply.h - applies commands to replicated tables.
 *
 * A command takes effect entirely or not at all, and is rejected only for reasons that all nodes share: a
 * changed row or a violated constraint.  That is rare, and a subtransaction to undo it is not cheap.  So a
 * batch is first tried without subtransactions, and is rolled back and repeated with them if a command has no
 * effect (W7).
 */
#ifndef PAXOSKV_MULTIWRITER_APPLY_H
#define PAXOSKV_MULTIWRITER_APPLY_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

#include "libs/command/command.h"
#include "frozen/multiwriter/table_state.h"
#include "store/engine/engine.h"

/*
 * The maximum number of commands in a batch.  More than 64 subtransactions would overflow the cache in
 * PGPROC, which slows down MVCC snapshots throughout the server (W7).
 */
#define REPLAY_BATCH_COMMANDS 60

/* The replay of one batch.  The caller sets "target" and zeroes the rest. */
typedef struct Replay
{
	ReplayTarget target;
	List *tables; /* the open tables, as ChangedTable */
	int n_commands;
	bool notes_writes;     /* recent_writes_begin() was called */
	bool defined;          /* DDL has run, which ends the batch (W18) */
	Definition definition; /* that DDL */
} Replay;

/* Evaluates a PRECONDITION_DEFINITION or PRECONDITION_TABLE check. */
extern bool replay_check(Replay *replay, const struct operation *operation);
/*
 * Applies a command's row changes or DDL, and updates the target.  Returns false if it has no effect, because
 * a row has changed or a constraint would be violated.  An error is a local failure, unless
 * replay_wants_retry() says otherwise.
 */
extern bool replay_command(Replay *replay, uint64 slot, const struct paxos_entry *entry);
/* Whether the last command was the release of the schema (release.h). */
extern bool replay_has_released(const Replay *replay);
/*
 * DDL that an operator skips (T6) still invalidates older commands, whose clients may have been told so
 * (W18).
 */
extern void replay_skip_ddl(ReplayTarget target, uint64 slot);
/*
 * Must be called for every error that aborts a batch.  Returns true if the error only means that the batch
 * has to be repeated with subtransactions.
 */
extern bool replay_wants_retry(const ErrorData *error);
/* Writes the state of the changed tables, advances their sequences, and closes them. */
extern void replay_end(Replay *replay);

/* ---- apply_constraints.c */

/* Returns whether the table is on either side of a foreign key. */
extern bool foreign_keys_concern(Relation table);

/*
 * Checks the foreign keys of a changed row in both directions, and raises 23503 on a violation (W6).  "old" is
 * NULL for an insert, and "new" for a delete.
 */
extern void foreign_keys_check(Relation table, TupleTableSlot *old, TupleTableSlot *new);

/*
 * Returns whether every node meets this error in a row change, so that it means "no effect" (W7).  in_index
 * says that it was raised while index entries were being made.
 */
extern bool row_error_is_deterministic(const ErrorData *error, bool in_index);

/*
 * The same for DDL, which must have been rolled back.  To find out, the DDL may be run and rolled back again.
 * Raises 55P03 if dead rows caused the error, so that apply retries later.
 */
extern bool ddl_error_is_deterministic(const ErrorData *error, const Definition *definition);

#endif /* PAXOSKV_MULTIWRITER_APPLY_H */
