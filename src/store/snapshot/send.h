/*
 * send.h - writes this node's state as a snapshot.
 */
#ifndef PAXOSKV_SNAPSHOT_SEND_H
#define PAXOSKV_SNAPSHOT_SEND_H

#include "store/catalog/disk_space.h"
#include "store/engine/engine.h"

/* Call the engines' lock_copy(), push an MVCC snapshot, and then call these in order. */
extern TableSize snapshot_prepare(void);
extern void snapshot_write_all(ChunkWriter writer);

#endif /* PAXOSKV_SNAPSHOT_SEND_H */
