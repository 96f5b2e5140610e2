/*
 * replay.h - what commands do to replicated tables (W).
 *
 * Each takes effect whole or not at all, and what keeps it from effect is the same on all nodes: a row that is no longer what
 * it was, or a constraint.  That is rare, and a subtransaction to take it back is not cheap.  So a batch is first tried
 * without any, and is rolled back and repeated with them where a command has no effect (W7).
 */
#ifndef PAXOSKV_REPLICATED_REPLAY_H
#define PAXOSKV_REPLICATED_REPLAY_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

#include "command/command.h"
#include "replicated/table_state.h"

/* W7: so many to a batch: with more subtransactions snapshots get slow in all of the server. */
#define REPLAY_BATCH_COMMANDS 60

/* The parts of the replicated state that replay reads or updates.  They belong to the caller and outlive the batch. */
typedef struct ReplayTarget
{
	const uint64 *applied;    /* the last slot applied */
	struct state_hash *hash;  /* the state hash */
	uint64 *definition;       /* the slot of the newest DDL statement */
	void (*before_ddl)(void); /* W18: releases the clients whose commands the DDL is about to outdate */
} ReplayTarget;

/* The replay of one batch.  The caller sets "target" and zeroes the rest. */
typedef struct Replay
{
	ReplayTarget target;
	List *tables; /* open ones, with what is kept of them */
	int n_commands;
	bool notes_writes;     /* recent_writes_begin() was called */
	bool defined;          /* a definition was run: it is the last command of its batch (W18) */
	Definition definition; /* that one */
} Replay;

/* Whether a check holds: PRECONDITION_DEFINITION, PRECONDITION_TABLE. */
extern bool replay_check(Replay *replay, const struct operation *operation);
/*
 * Does what a command does to rows and definitions, and counts it in the target.  False: it has no effect, because a row is not
 * what it was or a constraint would not hold.  Errors are the surroundings', unless replay_wants_retry() says otherwise.
 */
extern bool replay_command(Replay *replay, uint64 slot, const struct paxos_entry *entry);
/* T6: DDL that is given up still outdates the commands made before it, as their clients may have been told (W18). */
extern void replay_skip_ddl(ReplayTarget target, uint64 slot);
/* To be asked of each error that ends a batch.  True: nothing is wrong, and the batch will get further the next time. */
extern bool replay_wants_retry(const ErrorData *error);
/* Writes what is kept of the tables. */
extern void replay_end(Replay *replay);

/* ---- replay_constraints.c */

/* W6: whether a row that was written, or is gone, leaves its foreign keys whole, in both directions: else 23503. */
extern bool foreign_keys_concern(Relation table);
extern void foreign_keys_check(Relation table, TupleTableSlot *old, TupleTableSlot *new);

/* ---------------------------------------------------------------- deterministic errors */

/*
 * W7: which errors in apply mean "no effect".  All nodes have to meet such an error alike.
 */

/* Of a command with rows; in_index: it came while indexes got a row. */
extern bool row_error_is_deterministic(const ErrorData *error, bool in_index);

/*
 * Of a definition that is rolled back by now.  It may be run again for this, without effect.  55P03 where deleted rows are in
 * its way, which passes.
 */
extern bool ddl_error_is_deterministic(const ErrorData *error, const Definition *definition);

#endif /* PAXOSKV_REPLICATED_REPLAY_H */
