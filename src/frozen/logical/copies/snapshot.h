/*
 * snapshot.h - the replicated schemas in a snapshot for another node, or in a backup (M8, M28).  A process handles only one.
 *
 * They are sent as one stream of steps, in pg_dump's order: roles, definitions, rows, and then indexes and constraints.  The replay queue
 * follows, so the snapshot is complete as of the applied slot, however far the sender's replay has come, and even if the sender is the
 * primary.  A backup of release 0.4.0 has its DDL history instead, followed by the rows.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H
#define PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H

#include "frozen/multiwriter/snapshot.h"
#include "store/engine/engine.h"

/* Of a CHUNK_QUEUED: 8 slot, 8 term, 8 previous slot, 1 whether it is the last part. */
#define QUEUED_HEADER_BYTES 25

/* ---- snapshot_send.c; call these in order */

/* Locks out DDL, TRUNCATE and rewrites, none of which an older MVCC snapshot could look past.  The caller then takes its snapshot. */
extern void primary_snapshot_lock(void);
/* Lets all DDL go on that needs no exclusive lock on a table.  Adds the size of the tables. */
extern void primary_snapshot_prepare(TableSize *total, uint32 *version);
extern void primary_snapshot_send(ChunkWriter writer);

/* ---- snapshot_load.c; call these in order, each in a transaction with one active snapshot */

/*
 * Looks at the current chunk.  Returns true if the load is staged: the copy is then marked as incomplete, and the next two functions
 * commit as they go.  Otherwise it all happens in the caller's transaction.
 */
extern bool primary_load_begin(const CopyLoad *input);
extern void primary_load_stream(void);
/* Builds the indexes, and marks the copy as complete. */
extern void primary_load_finish(void);

/* ---- backup.c; these are callbacks of the TableEngine */

extern bool primary_begin_backup(List **manifest);
extern void primary_check_manifest(const char *name, const char *value);
extern const char *primary_find_data(void);
extern void primary_begin_restore(void);
extern void primary_replay_restored(void (*before_commit)(void));
extern void primary_end_restore(void);

#endif /* PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H */
