/*
 * backlog_board.h - the cleanup that the leader's keeper owes, and the writes that wait for it (K17).
 *
 * Apply keeps these accounts on every node, from the commands that it executes, so a writer needs no message from the leader.  They only
 * decide when a command is submitted.  The keys of a backlog are read without a lock, since a torn read at worst misjudges one write.
 */
#ifndef PAXOSKV_SHARED_BACKLOG_BOARD_H
#define PAXOSKV_SHARED_BACKLOG_BOARD_H

#include "postgres.h"

#include "libs/command/operation.h"
#include "libs/transport/state_message.h"

/* Of each kind. */
#define BACKLOGS_MAX 128

/* The keeper announces a backlog of expired keys, and its end, with expiries that count from a revision that no key has. */
#define EXPIRY_IS_BEHIND 0
#define EXPIRY_HAS_CAUGHT_UP PG_UINT64_MAX
/* The same for the backlog of more partitions than it has queues for.  That one has an empty partition, and all writes of a TTL feed it. */
#define EXPIRY_ALL_ARE_BEHIND (PG_UINT64_MAX - 1)
#define EXPIRY_ALL_HAVE_CAUGHT_UP (PG_UINT64_MAX - 2)

typedef struct Backlog Backlog;

/* Returns what deleting a row costs, in small rows.  Backlogs of expired keys are measured in this unit, and those of histories in bytes. */
static inline int64 cleanup_cost(uint32 name_bytes, uint32 value_bytes)
{
	return 1 + name_bytes / 100 + value_bytes / 2000;
}

extern Size backlog_board_shmem_size(void);
extern void backlog_board_attach(void *memory, bool first);
/* Describes the backlog of that kind that has lasted longest.  It names no partition while all of them are behind. */
extern struct backlog_report backlog_board_report(enum backlog_kind kind);

/* ---- apply, or the process that applies in its place */

/* These two list the histories.  One keeps its account if it keeps its position. */
extern void backlog_set_history(int position, const struct key_range *keys, int64 max_bytes);
extern void backlog_count_histories(int n);
extern void backlog_announce_expiry(const struct key_range *partition, bool is_behind);
/* Returns NULL if these keys have no account.  The next two functions accept that. */
extern Backlog *backlog_find(enum backlog_kind kind, const struct key_range *keys);
extern void backlog_add(Backlog *backlog, int64 amount, uint64 revision);
extern void backlog_remove(Backlog *backlog, int64 amount);
/* An account must never exceed the real backlog, so this has to follow any rollback, and any deletion that is not counted. */
extern void backlog_forget_all(void);

/* ---- backends */

/* Takes a place in the queue of each backlog that the operations feed.  If it returns true, backlog_leave() must follow. */
extern bool backlog_join(const struct operation *operations, uint32 n);
/* Returns whether the command may be submitted now.  Otherwise *kind is that of a backlog that it has to wait for. */
extern bool backlog_admits(enum backlog_kind *kind);
/* This is also a pg_on_exit_callback. */
extern void backlog_leave(int code, Datum argument);

#endif /* PAXOSKV_SHARED_BACKLOG_BOARD_H */
