/*
 * state.h - this shard's rows, as this node's table has them (shards/rules/rows.h).
 */
#ifndef PAXOSKV_SHARDS_STATE_STATE_H
#define PAXOSKV_SHARDS_STATE_STATE_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "nodes/pg_list.h"
#include "utils/snapshot.h"

#include "store/catalog/kv_scan.h"
#include "store/shards/rules/directory.h"
#include "store/shards/rules/guard.h"
#include "store/shards/rules/rows.h"
#include "store/shared/shmem.h"

static inline ShardUse shards_use(void)
{
	return paxos_shared != NULL ? (ShardUse) pg_atomic_read_u32(&paxos_shared->shards.use) : SHARDS_ABSENT;
}

static inline void shards_count(ShardCounter counter)
{
	pg_atomic_fetch_add_u64(&paxos_shared->shards.counters[counter], 1);
}

/* ---------------------------------------------------------------- rows */

/* Locks paxoskv.kv, and then pushes the latest snapshot.  One from before the lock could see a table that was being loaded as empty. */
extern Relation shard_begin_snapshot(void);
extern void shard_end_snapshot(Relation table);

typedef struct ShardRow
{
	const char *key;
	struct shard_text value; /* terminated; of an intent, only the home's name */
	uint64 revision;
	TimestampTz written_at;
	uint64 create_revision; /* 0 if the row was fetched by a call */
} ShardRow;

/* Returns the ShardRows of MEMBERS_PARTITION with that prefix.  Without a snapshot, this sees the latest state. */
extern List *shard_rows_read(const char *prefix, Snapshot snapshot);
/* Returns an empty row with revision 0 if the key is not in the list. */
extern ShardRow shard_rows_find(const List *rows, const char *key);
extern ShardRow shard_row_read(const char *key, Snapshot snapshot);
/* Returns the rest of the row's key, or NULL if that does not have the prefix. */
extern const char *shard_row_suffix(const ShardRow *row, const char *prefix);

extern struct shard_text shard_intent_encode(const struct operation *prepare);
/* Returns the part of the command in an intent's row; it is empty if the row is malformed. */
extern struct paxos_entry shard_intent_decode(const char *value, uint32 length);
/* Sets the intents of *shard to those in the snapshot that were prepared by that slot. */
extern void shard_intents_read(struct shard_holdings *shard, Snapshot snapshot, uint64 through_slot);

/* N12: the offset, and the revision that all tables are as of in the active snapshot. */
extern uint64 shard_offset_read(Snapshot snapshot);
extern uint64 shard_applied_revision(void);

/* N15: whether a lease names a key of the span. */
extern bool shard_has_leased_key(const struct shard_span *span, Snapshot snapshot);

extern KeyRange shard_key_range(const struct shard_span *span);

static inline struct shard_span shard_span_of_range(const KeyRange *range)
{
	return (struct shard_span){{range->partition, range->partition_length},
							   {range->start, range->start_length},
							   {range->end, range->end_length},
							   false};
}

extern char *shard_cluster_id_text(const struct paxos_id *id);

/* ---------------------------------------------------------------- a backend's view */

typedef struct ShardState
{
	struct shard_self self;
	struct shard_map own;
	struct shard_directory *directory;
	struct shard_map routes; /* the directory's map, corrected by the refusals that this backend has had */
	uint64 generations[SHARDS_MAX]; /* of the members, plus one; 0 if not known (N7) */
	MemoryContext memory;
	uint64 layout;       /* the board's counter, if that vouches for this state; otherwise 0 */
	uint64 revisions[3]; /* of the three rows */
} ShardState;

/* Returns NULL if this cluster is not a shard.  The result lasts until the end of the transaction, but may become outdated. */
extern ShardState *shard_state(void);
/* The same as of a snapshot that was just taken.  "layout" is the board's counter from before that. */
extern ShardState *shard_state_in(Snapshot snapshot, uint64 layout);

/* This cluster's ID as the consensus worker has it, which is ahead of the table's after a forced new cluster; "" if none. */
extern const char *shard_live_cluster_id(void);
extern bool shard_is_attached(const ShardState *state);
/* Without intents. */
extern struct shard_holdings shard_holdings_of(const ShardState *state);

static inline bool shard_is_first(const ShardState *state)
{
	return strcmp(state->self.name, state->directory->members[0].name) == 0;
}

/* ---------------------------------------------------------------- waiting_writes.c */

/* For apply, after the guard has given its verdict on a command. */
extern void shard_note_waiting_writes(const struct shard_holdings *shard, struct command_reader command,
									  enum shard_verdict verdict);
/* Likewise after a finish.  "others" has the remaining intents. */
extern void shard_note_finished(const struct shard_holdings *others, const struct shard_intent *intent,
								bool is_aborted);
/* Whether an OPERATION_PREPARE would keep a writer waiting, and should be refused without being submitted. */
extern bool shard_must_yield_to_write(const struct operation *prepare);

/* ---------------------------------------------------------------- sleep.c */

/* Sleeps interruptibly. */
extern void shard_sleep(long microseconds);

#endif /* PAXOSKV_SHARDS_STATE_STATE_H */
