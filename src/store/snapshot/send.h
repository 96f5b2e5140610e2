/*
 * send.h - writes this node's state as a snapshot.
 */
#ifndef PAXOSKV_SNAPSHOT_SEND_H
#define PAXOSKV_SNAPSHOT_SEND_H

#include "postgres.h"

#include "libs/command/snapshot_format.h"
#include "store/catalog/disk_space.h"

typedef void (*ChunkWriter)(SnapshotChunkKind kind, uint8 table, const void *payload, uint64 length);

/* Push an MVCC snapshot, and then call these in order. */
extern TableSize snapshot_prepare(void);
extern void snapshot_write_all(ChunkWriter writer);

#endif /* PAXOSKV_SNAPSHOT_SEND_H */
