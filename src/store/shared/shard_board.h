/*
 * shard_board.h - what the processes of a node share about its shard.
 *
 * Two counters spare readers a look at the shard's rows (N2).  A writer of paxoskv.kv makes one odd before it commits what the
 * counter stands for, and only apply makes it even again.  So if it has one even value before and after a snapshot is taken, the
 * snapshot shows no such change.  They start out odd, and stay so on a standby.
 */
#ifndef PAXOSKV_SHARED_SHARD_BOARD_H
#define PAXOSKV_SHARED_SHARD_BOARD_H

#include "postgres.h"

#include "port/atomics.h"

#define WAITING_WRITE_SLOTS 256

typedef enum ShardUse
{
	SHARDS_UNKNOWN,
	SHARDS_ABSENT,
	SHARDS_PRESENT
} ShardUse;

typedef enum ShardCounter
{
	COUNT_FORWARDED,
	COUNT_CROSS_SHARD,
	COUNT_RETRIES,
	COUNT_FAILED,
	SHARD_COUNTERS
} ShardCounter;

typedef struct ShardBoard
{
	pg_atomic_uint32 use;     /* a ShardUse; it leaves SHARDS_ABSENT before a shard's rows are committed */
	pg_atomic_uint64 layout;  /* odd while the rows self, own or directory may be changing */
	pg_atomic_uint64 intents; /* odd while there may be an intent */
	pg_atomic_uint32 worker;  /* the shard worker's process number plus one, or 0; written by that worker */
	pg_atomic_uint64 session_tag; /* for the names of commands, or 0 outside of a shard; written by apply */
	pg_atomic_uint64 counters[SHARD_COUNTERS];
	pg_atomic_uint64 waiting_writes[WAITING_WRITE_SLOTS]; /* see shards/state/waiting_writes.c */
} ShardBoard;

static inline void shard_board_init(ShardBoard *board)
{
	pg_atomic_init_u32(&board->use, SHARDS_UNKNOWN);
	pg_atomic_init_u64(&board->layout, 1);
	pg_atomic_init_u64(&board->intents, 1);
	pg_atomic_init_u32(&board->worker, 0);
	pg_atomic_init_u64(&board->session_tag, 0);
	for (int i = 0; i < SHARD_COUNTERS; i++)
		pg_atomic_init_u64(&board->counters[i], 0);
	for (int i = 0; i < WAITING_WRITE_SLOTS; i++)
		pg_atomic_init_u64(&board->waiting_writes[i], 0);
}

/* Must be called before the commit of a transaction that may change any of the shard's rows behind apply's back. */
static inline void shard_board_invalidate(ShardBoard *board)
{
	(void) pg_atomic_exchange_u32(&board->use, SHARDS_UNKNOWN);
	(void) pg_atomic_fetch_or_u64(&board->layout, 1);
	(void) pg_atomic_fetch_or_u64(&board->intents, 1);
}

#endif /* PAXOSKV_SHARED_SHARD_BOARD_H */
