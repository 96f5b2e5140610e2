/*
 * watch_answer.h - the rows that a watcher is told, and the "seen" of each (H7 of docs/internals/store.md).
 *
 * They come from the ring (shared/watch.h), or where that does not reach back, from the digest, the keys' history or a listing.  The host has the
 * table and does the waiting: paxos_watch() is one, the simulator another.
 */
#ifndef PAXOSKV_SHARED_WATCH_ANSWER_H
#define PAXOSKV_SHARED_WATCH_ANSWER_H

#include "postgres.h"

#include "store/shared/watch.h"

typedef struct WatchRow
{
	const char *kind; /* "put", "delete", "clear" or "idle" */
	uint64 revision;  /* 0: none */
	const char *key;  /* NULL: none */
	const char *value;
	uint32 key_length;
	uint32 value_length;
	uint64 create_revision;
} WatchRow;

typedef struct WatchAnswer WatchAnswer;

typedef struct WatchHost
{
	/* Takes the next row.  seen: what to ask from if this is the last row that arrives; 0: begin anew. */
	void (*give)(WatchAnswer *answer, const WatchRow *row, uint64 seen);
	/* Drops the rows that it has taken. */
	void (*forget)(WatchAnswer *answer);
	/* Calls watch_answer_list() for each watched key, and returns the slot of the same snapshot (H3). */
	uint64 (*list)(WatchAnswer *answer);
	/* Waits until something may have changed, and may move "seen" and the cursor on (H8).  Returns false if the time is over. */
	bool (*wait)(WatchAnswer *answer);
	/*
	 * H9: calls watch_answer_recall() for the changes after "seen", in order, and returns the revision of its snapshot.  Returns 0, and has
	 * given nothing, if no history has them all.  This may be NULL.
	 */
	uint64 (*recall)(WatchAnswer *answer);
} WatchHost;

struct WatchAnswer
{
	/* set by the host */
	const WatchHost *host;
	void *context;
	WatchCursor *cursor;
	WatchedKeys keys;
	uint64 max_bytes; /* changes end with the revision in which they get more than one of these */
	uint64 max_rows;
	uint64 since; /* N12: the ring lacks the watched changes before this revision */
	/* zero at first */
	WatchRow last; /* held back, as its "seen" depends on the next one; kind NULL: none */
	char *held;    /* its bytes */
	uint64 seen;   /* all rows through that revision are given */
	uint64 bytes;
	uint64 rows;
	bool has_more; /* than fits into this answer */
};

/* Gives at least one row.  after < 0: the watcher knows nothing yet.  What it pallocs is the host's to free. */
extern void watch_answer(WatchAnswer *answer, int64 after);

/* These copy the row.  The second returns false once the answer is full. */
extern void watch_answer_list(WatchAnswer *answer, WatchRow row);
extern bool watch_answer_recall(WatchAnswer *answer, WatchRow row);

#endif /* PAXOSKV_SHARED_WATCH_ANSWER_H */
