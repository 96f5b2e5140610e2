/*
 * restore_plan.h - chooses and verifies the files that a restore needs, before anything is changed.
 */
#ifndef RESTORE_PLAN_H
#define RESTORE_PLAN_H

#include "archive_directory.h"
#include "arguments.h"
#include "backup_contents.h"

/* Zero-initialize it, and release it with plan_free(). */
struct restore_plan
{
	struct archive archive; /* empty if a single file is restored */
	const char *base_path;
	struct contents contents; /* of the base backup; empty for a pipe */
	const char *shard;      /* in the backup of a sharded store, the one that the remaining fields describe */
	uint64_t base_revision; /* 0 for a pipe, which cannot be read ahead */
	uint64_t revision;      /* to be restored */
	int64_t time_us;        /* of the last command through that revision, or of the base backup */
	uint64_t log_bytes;     /* to be replayed */
	uint64_t highest;       /* the highest revision that is known to have been used */
};

/* Returns false if it has reported an error. */
bool plan_restore(struct restore_plan *plan, const struct arguments *arguments);

/* Makes the plan describe one of plan->contents.shards. */
void plan_select_shard(struct restore_plan *plan, const struct contents *shard);

/* Returns the contents of the selected shard, or else of the whole base backup. */
const struct contents *plan_base(const struct restore_plan *plan);

/* Returns the named shard of the backup, or NULL after reporting an error. */
const struct contents *plan_find_shard(const struct contents *store, const char *name);

/* Returns the names of the backup's shards, each followed by the suffix, for a message.  The caller frees the result. */
char *plan_shard_names(const struct contents *store, const char *suffix, const char *separator);

void plan_free(struct restore_plan *plan);

/* Visits the entries after the base backup in order.  VISIT_CONTINUE means that the next one is not in the archive. */
enum visit plan_walk_log(const struct restore_plan *plan, entry_visitor visitor, void *context);

#endif /* RESTORE_PLAN_H */
