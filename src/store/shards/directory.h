/*
 * directory.h - reads and changes the first shard's directory, and copies it and the policy to the other shards.
 */
#ifndef PAXOSKV_SHARDS_DIRECTORY_H
#define PAXOSKV_SHARDS_DIRECTORY_H

#include "store/shards/submit.h"

/*
 * A change is a compare-and-set:
 *
 *	 do { edit = directory_edit(); change edit.directory; } while (!directory_store(&edit));
 */
typedef struct DirectoryEdit
{
	struct shard_member first;
	struct shard_directory *directory;
	uint64 revision;
	const char
		*absent_row; /* if not NULL, the change also requires that the first shard does not have this row */
} DirectoryEdit;

extern DirectoryEdit directory_fetch(const struct shard_member *first);
/* The same, from the first shard that this node knows. */
extern DirectoryEdit directory_edit(void);
/* Advances the directory and stores it.  Returns false, after a short wait, if something else has changed first. */
extern bool directory_store(DirectoryEdit *edit);

/* Raises 42704 if there is no such shard. */
extern const struct shard_member *directory_require_member(const struct shard_directory *directory,
														   const char *name);

/* Brings that shard's copies of the directory and the policy up to date.  Returns NULL, or the call that has failed. */
extern const ShardCall *directory_try_sync(const struct shard_member *first,
										   const struct shard_member *shard);
extern void directory_sync(const struct shard_member *first, const struct shard_member *shard);
/* The same for all shards.  Reports those that cannot be reached at that level; the first shard's worker catches up on them. */
extern void directory_sync_all(const struct shard_directory *directory, int level);

/* N17: replaces the policy of a detached first shard with that shard's copy. */
extern void directory_recover_policy(const struct shard_member *first, const struct shard_member *shard);
/* N17: submits a change of the policy to the first shard, and copies it to the others.  The partition is one that gets a quota. */
extern ClientResult directory_change_policy(const Command *command, const char *quota_partition);

#endif /* PAXOSKV_SHARDS_DIRECTORY_H */
