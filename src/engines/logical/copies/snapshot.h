/*
 * snapshot.h - the replicated schemas in a snapshot for another node, or in a backup (M8, M28).  A process handles only one.
 *
 * They are sent as one stream of steps, in pg_dump's order: roles, definitions, rows, and then indexes and constraints.  The replay queue
 * follows, so the snapshot is complete as of the applied slot, however far the sender's replay has come, and even if the sender is the
 * primary.  Version 0.4.0 sends its DDL history instead, followed by the rows.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H
#define PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H

#include "store/catalog/disk_space.h"
#include "engines/multiwriter/snapshot.h"
#include "store/shared/snapshot.h"

/* Of a CHUNK_QUEUED: 8 slot, 8 term, 8 previous slot, 1 whether it is the last part. */
#define QUEUED_HEADER_BYTES 25

/* ---- snapshot_send.c; call these in order */

/* Locks out DDL, TRUNCATE and rewrites, none of which an older MVCC snapshot could look past.  The caller then takes its snapshot. */
extern void primary_snapshot_lock(void);
/* Lets all DDL go on that needs no exclusive lock on a table.  Returns the size of the tables. */
extern TableSize primary_snapshot_prepare(void);
extern void primary_snapshot_send(ChunkWriter writer, bool is_for_old_version);

/* ---- snapshot_load.c; call these in order, each in a transaction with one active snapshot */

typedef struct CopyHost
{
	bool (*may_discard)(
		void); /* whether the cluster can do without this node's old copy; a restore has none */
	void (*before_commit)(void); /* may be NULL, like the next two */
	void (*after_stream)(void);  /* the end marker has been read */
	void (*report)(SnapshotPhase phase, uint64 work_done, uint64 work_total);
} CopyHost;

/*
 * Looks at the current chunk.  Returns true if the load is staged: the copy is then marked as incomplete, and the next two functions
 * commit as they go.  Otherwise it all happens in the caller's transaction.
 */
extern bool primary_load_begin(ChunkReader reader, const CopyHost *host);
extern void primary_load_stream(void);
/* Builds the indexes, and marks the copy as complete. */
extern void primary_load_finish(void);

#endif /* PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H */
