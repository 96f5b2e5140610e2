/*
 * worker.h - the duties of the shard worker, which runs them on the shard's leader.
 *
 *	 worker.c	 the main loop, and the first shard's duties
 *	 settle.c	 ends what coordinators, readers and backups have left behind
 *	 move.c		 the destination's side of a move
 *	 export.c	 the source's side
 *
 * The worker keeps nothing that matters in memory, and each of its commands says what it relies on.  So a deposed leader's worker
 * can do no harm, and the next leader's continues where it has stopped.
 */
#ifndef PAXOSKV_SHARDS_WORKER_H
#define PAXOSKV_SHARDS_WORKER_H

#include "store/shards/route.h"

/* Each duty runs in a transaction of its own, and returns the milliseconds until it is due again. */
#define SHARD_IDLE_MS 250

/* ---- settle.c */

#define SHARD_HOLD_MS 10000

extern long shard_expire_rows(ShardState *state, const struct shard_member *self);
extern long shard_settle_intents(ShardState *state, const struct shard_member *self);
extern long shard_forget_records(ShardState *state, const struct shard_member *self);

/* ---- move.c */

extern long shard_move(ShardState *state, const struct shard_member *self);
/* In the first shard: ends a canceled move whose destination does not answer (N10). */
extern long shard_cancel_stalled_move(ShardState *state, const struct shard_member *self);
/* Whether the open move has started over several times, and has not been taken over since. */
extern bool shard_move_is_stuck(void);

/* ---- export.c */

typedef struct ShardExport
{
	enum shard_verdict verdict; /* SHARD_DONE, SHARD_GAP, or SHARD_REQUIRED if the source is past this move */
	enum shard_move_state source_state; /* for this move: MOVE_NONE, MOVE_RELEASED or MOVE_KEPT */
	List *commands;         /* struct shard_texts: entries with the changed rows and the request IDs */
	struct shard_text page; /* an entry with the next rows, or empty */
	struct shard_move move; /* the destination's progress once it has imported all that */
	uint64 n_changes;
	bool has_all_ids;
	bool have_ids_expired;
} ShardExport;

extern ShardExport shard_export(const struct shard_member *source, const struct shard_move *move);
extern void shard_serve_export(struct shard_reader *arguments, ShardReply *reply);

#endif /* PAXOSKV_SHARDS_WORKER_H */
