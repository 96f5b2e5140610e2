/*
 * worker.h - the apply worker's own state, handed on from its loop to these files, and seen by nobody else; apply.h has
 * what it applies with.
 *
 *	 apply/worker.c	   start, batches, loop
 *	 apply/startup.c	   what the tables have, and what the cluster begins with (F5)
 *	 apply/database.c  the way to the tables: database and extension
 *	 apply/log_location.c where the log is, for a server that pg_upgrade makes of this one
 *	 apply/clone.c	   a physical copy of another member's database (T9)
 *	 apply/diverged.c  rows that are not the cluster's (T3)
 *	 apply/force_state.c   the way out when all nodes have stopped (T6)
 *	 apply/takeover.c  another cluster's state, after a restore (Z2, U29)
 *	 apply/results.c   the backends whose commands were applied
 *	 apply/wait.c	   waiting, and saying what for
 */
#ifndef PAXOSKV_APPLY_WORKER_H
#define PAXOSKV_APPLY_WORKER_H

#include "postgres.h"

#include "store/apply/apply.h"
#include "store/apply/recount.h"
#include "base/log_limit.h"
#include "libs/log/log.h"
#include "paxos/formation.h"
#include "store/shared/clock.h"
#include "store/shared/feed.h"
#include "store/shared/shmem.h"

#define APPLY_BATCH_ENTRIES 1024
#define APPLY_RETRY_FIRST_MS 50
#define APPLY_RETRY_MAX_MS 2000
#define APPLY_MISSING_POLL_MS 250

typedef struct ApplyWorker
{
	ApplyState state;           /* as committed */
	struct paxos_config config; /* this node's, as the consensus worker says */
	struct declared_set declared;
	uint32 recoveries;    /* T6; read together with "declared" */
	uint64 recovered_end; /* recoveries_read_end() when the tables were last read */
	LogPlace log_place;   /* as the tables had it when this life began */
	bool log_place_noted; /* they have what it is now */
	bool base_known;      /* F5 */
	struct paxos_base base;
	uint64 base_loads;
	FeedReader feed;
	MemoryContext batch_context;
	MemoryContext details_context; /* of the results of one transaction */
	Oid extension;                 /* whose tables this life has begun with */
	ApplyEntry entries[APPLY_BATCH_ENTRIES];
	ApplyResult results[APPLY_BATCH_ENTRIES];
	int n_entries;
	bool stale;               /* "state" was read while another's rows were being loaded (T5) */
	bool waits;               /* for its surroundings, and says so in the status */
	struct log_limit waiting; /* what goes on */
	struct log_limit over;    /* and is over: the next one is said at once, unless it comes and goes */
	bool stopped;             /* at a slot, until that is applied (T4) */
	struct log_limit stopping;
} ApplyWorker;

/* ---- apply/wait.c */

/* What everybody may know of the database, and of what is in the way; detail: a sentence, "" if nothing is. */
extern void apply_report(ApplyWorker *apply, DatabaseState database, bool stopped, const char *detail);
/* Notes that it waits for its surroundings; whether the log is to be told, again. */
extern bool apply_is_reminder_due(ApplyWorker *apply);
extern void apply_no_longer_waits(ApplyWorker *apply);
/* A cancel is meant for a statement; where none runs it must not end the worker. */
extern void apply_check_interrupts(void);
/* As worker_begin_transaction(), and notes who blocks it if it waits for a lock. */
extern void apply_begin_transaction(const char *activity);
/* Waits for the latch, interruptibly; -1: for as long as it takes, or until there is a flush to be told of. */
extern void apply_wait(long timeout_ms);
/*
 * Likewise, but not beyond that time of clock_ms().  False: it has come, or there are new settings.  Entries wake it at
 * any moment: who only wants to try again later goes on waiting.
 */
extern bool apply_wait_until(uint64 until_ms);
/* Whether a snapshot (T5) or a restore needs the tables to itself. */
extern bool apply_is_hold_asked(void);
/* In a PG_CATCH block: ends the transaction, and returns its error in the context. */
extern ErrorData *apply_take_error(MemoryContext context);

/* ---- apply/database.c */

/*
 * Connects by name if that was not tried, by the OID that the last life found, or looks for the database.
 * What is tried is noted before, so that a failure (which ends this life) leads to the look-up.
 */
extern void apply_connect(ApplyWorker *apply);
/* Whatever ALTER DATABASE or ALTER ROLE set. */
extern void apply_override_settings(void);
extern Oid apply_find_extension(void);
extern void apply_wait_for_extension(ApplyWorker *apply);

/* ---- apply/log_location.c; in a transaction with a snapshot */

/* Where the log of that id was last. */
extern void log_place_read(const struct paxos_id *store_id, LogPlace *place);
/* That it is where this server has it; false: there is no table for that yet. */
extern bool log_place_write(const struct paxos_id *store_id);

/* ---- apply/clone.c */

extern void apply_adopt_clone_if_asked(ApplyWorker *apply);

/* ---- apply/diverged.c */

/* Whether its rows are not the cluster's; then it has stood still until another's were to come. */
extern bool apply_stop_if_diverged(ApplyWorker *apply);
/* Another's rows are there: whatever was wrong with the old ones. */
extern void apply_forget_divergence(void);
/* What an earlier life stored holds in this one. */
extern void apply_publish_divergence(ApplyWorker *apply);

/* ---- apply/force_state.c */

extern bool apply_is_recovery_asked(void);
/*
 * Answers a call of paxos_recover().  entry: what apply has stopped at, and why; NULL where its rows differ.  Returns true if apply
 * has restarted.
 */
extern bool apply_recover_if_asked(ApplyWorker *apply, const ApplyEntry *entry, const char *why);
/* C15: provides the state after the jump of a forced new cluster, if that is due. */
extern void apply_follow_forced_jump(ApplyWorker *apply);

/* ---- apply/takeover.c; all need a transaction and an active snapshot */

/* Returns the keys in which this cluster has declared its members and archives, as a list of puts in TopMemoryContext. */
extern List *takeover_save_own_keys(const struct paxos_config *config);
/* Durably creates RESTORE_MARKER_FILE, which keeps those keys for a restore that has to be repeated. */
extern void takeover_create_marker(const List *own_keys);
/* Turns the restored state into this cluster's state at the base of its configuration. */
extern void takeover_state(ApplyState *state, const struct paxos_config *config, const List *own_keys);

/* ---- apply/initial_rows.c */

/*
 * Reads it, in a transaction with a snapshot; waits (lock_timeout) until nobody is loading rows.  An error where the
 * rows can't be a part of any state.  loads: how many loads it has in it (shmem.h).
 */
extern void base_read(struct paxos_base *base, Recount *recount, uint64 *loads);
/* Whether the cluster may begin with those rows. */
extern bool base_is_agreed(const struct paxos_base *rows, const struct paxos_config *config);

/* ---- apply/startup.c */

/* Reads what the tables have, waits for a cluster, asks for what comes next. */
extern void apply_begin(ApplyWorker *apply);
/* The cluster's configuration, into the worker's state; false: there is none yet. */
extern bool apply_load_config(ApplyWorker *apply);

/* ---- apply/members.c */

/* What is declared, and the configuration, as committed; the consensus worker goes on with it. */
extern void apply_publish_members(ApplyWorker *apply);

/* ---- apply/results.c */

extern void apply_publish_applied(const ApplyState *state);
extern void apply_publish_points(ApplyWorker *apply);
/* How far the tables are, and what n commands did: first all is marked done, then latches are set, outside of the lock. */
extern void apply_publish_results(ApplyWorker *apply, ApplyResult *results, int n);
/* What the last life committed and did not say any more: applied, the result is not known (X6). */
extern void apply_publish_lost_results(ApplyWorker *apply);

#endif /* PAXOSKV_APPLY_WORKER_H */
