/*
 * shards.h - apply's part of sharding: it guards commands, and executes the operations of command/shards.h.
 */
#ifndef PAXOSKV_APPLY_SHARDS_H
#define PAXOSKV_APPLY_SHARDS_H

#include "store/apply/fold.h"
#include "libs/command/shards.h"

/* Makes the cache and the state's revision offset fit the table.  Must be called before a batch changes anything. */
extern void shards_load(ApplyState *state);
/* After a commit: tells the backends what the cache has. */
extern void shards_publish(void);
extern bool shards_are_in_use(void);

/* Names the rows that a prepared part may write later in this batch. */
extern void shards_name_rows(Fold *fold, const struct operation *prepare);
/* N1 */
extern enum shard_verdict shards_guard(Fold *fold, struct command_reader command);
/* If the command is a prepare, replaces it by the part that it prepares, with the same stamp. */
extern bool shards_unwrap_prepare(struct command_reader *command);
/* N17: the most that the intents can add to a partition. */
extern Usage shards_reserved(const char *partition, uint32 length);

/* Returns whether the operation is on one of the shard's rows, and takes note of its effect. */
extern bool shards_note_row(ApplyState *state, const struct operation *operation);
/* Returns the number of keys that it has purged. */
extern int64 shards_execute(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
							const struct operation *operation);

/* N13: remembers the result of a command with its revision and its smallest key. */
extern void shards_remember(ApplyState *state, struct command_reader command, struct remembered remembered);
/* N13: how many request IDs may remain when another one has been added. */
extern int64 shards_ids_kept(const ApplyState *state, uint64 slot);

#endif /* PAXOSKV_APPLY_SHARDS_H */
