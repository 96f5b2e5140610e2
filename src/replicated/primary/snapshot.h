/*
 * snapshot.h - the replicated schemas in a snapshot for another node (M8).
 *
 * They are sent as one stream of steps: the DDL history, each table's rows, and the sequences.  The replay queue follows, so the
 * snapshot is complete as of the applied slot, however far the sender's replay has come, and even if the sender is the primary.
 */
#ifndef PAXOSKV_REPLICATED_PRIMARY_SNAPSHOT_H
#define PAXOSKV_REPLICATED_PRIMARY_SNAPSHOT_H

#include "postgres.h"

#include "replicated/snapshot.h"

/*
 * Locks the schemas against DDL, TRUNCATE and rewrites, none of which an older MVCC snapshot could look past.  Call it before the
 * transaction takes its snapshot.  Returns the OIDs of the relations.
 */
extern List *primary_snapshot_lock(void);
extern void primary_snapshot_send(ChunkWriter writer, const List *relations);

/* Replaces this node's replicated schemas, beginning with the current chunk. */
extern void primary_snapshot_load(ChunkReader reader);
/* Until the end of the transaction. */
extern void primary_snapshot_exclude_loader(void);
/* Keeps the replay worker out until this process exits. */
extern void primary_snapshot_exclude_replay(void);

#endif /* PAXOSKV_REPLICATED_PRIMARY_SNAPSHOT_H */
