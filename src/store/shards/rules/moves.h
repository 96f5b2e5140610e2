/*
 * moves.h - what the destination of a move does next, and what a detached shard owns once it is added again.  Pure.
 */
#ifndef PAXOSKV_SHARDS_RULES_MOVES_H
#define PAXOSKV_SHARDS_RULES_MOVES_H

#include "store/shards/rules/directory.h"
#include "store/shards/rules/rows.h"

#define SHARD_CLUSTER_ID_DIGITS 32

enum shard_step
{
	MOVE_STEP_NONE,
	MOVE_STEP_BEGIN,  /* record MOVE_CLEARING for the open move */
	MOVE_STEP_CLEAR,  /* purge a part of the range here; at its end, record MOVE_COPYING or MOVE_DROPPED */
	MOVE_STEP_COPY,   /* export and import; then release, or take over */
	MOVE_STEP_CANCEL, /* ask the source to keep the range; if it has released it already, copy on */
	MOVE_STEP_DROP,   /* record MOVE_DROPPING for a copy whose move is gone */
	MOVE_STEP_PURGE,  /* purge a part of the range at the source; at its end, close the move */
	MOVE_STEP_CLOSE   /* close a move that has not happened */
};

/* Whether the shard may have rows of a range that it has not taken over. */
bool shard_move_has_copy(const struct shard_move *move);

/* The directory may be out of date.  Each step requires the revision of the row that "move" was read from (N9). */
enum shard_step shard_next_step(const struct shard_directory *directory, const char *name,
								const struct shard_move *move);

/*
 * Where a worker's last purge has stopped.  Deleted rows stay in the index until VACUUM, so if each part began at the start of the
 * range, the whole purge would take quadratic time.
 */
struct shard_purge_cursor
{
	char cluster_id[SHARD_CLUSTER_ID_DIGITS + 1];
	uint64_t move_revision; /* that this purge gave the row "move" */
	uint32_t key_length;
	char key[COMMAND_KEY_BYTES_MAX]; /* the last one that it deleted */
};

void shard_purge_advance(struct shard_purge_cursor *cursor, const char *cluster_id, uint64_t move_revision,
						 struct shard_text key);
/* N11: returns the part of the span that may still have rows in a shard whose row "move" has that revision. */
struct shard_span shard_purge_rest(const struct shard_purge_cursor *cursor, const char *cluster_id,
								   uint64_t move_revision, struct shard_span span);

/* What a shard has said, in one snapshot that was taken after its copy, if any, had been restarted (N14). */
struct shard_report
{
	bool is_reattached;
	struct shard_map own;
	struct shard_move move;
};

/*
 * Makes the directory agree with what the attached shards own, and gives the rest to the reattached ones.  There is a report for
 * each member, in their order.  Returns the own map of all reattached shards.
 */
struct shard_map shard_reattach(struct shard_directory *directory, const struct shard_report *reports);

#endif /* PAXOSKV_SHARDS_RULES_MOVES_H */
