/*
 * snapshot.h - the replicated schemas in a snapshot for another node (M8).
 *
 * They are sent as one stream of steps: the DDL history, each table's rows, and the sequences.  The replay queue follows, so the
 * snapshot is complete as of the applied slot, however far the sender's replay has come, and even if the sender is the primary.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H
#define PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H

#include "postgres.h"

#include "multiwriter/snapshot.h"

/*
 * Locks the schemas against DDL, TRUNCATE and rewrites, none of which an older MVCC snapshot could look past.  Call it before the
 * transaction takes its snapshot.  Returns the OIDs of the relations.
 */
extern List *primary_snapshot_lock(void);
extern void primary_snapshot_send(ChunkWriter writer, const List *relations);

/* Replaces this node's replicated schemas, beginning with the current chunk. */
extern void primary_snapshot_load(ChunkReader reader);

#endif /* PAXOSKV_PRIMARY_COPIES_SNAPSHOT_H */
