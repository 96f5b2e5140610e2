/*
 * send.h - writes this node's state as a snapshot, for another node or for a backup.
 */
#ifndef PAXOSKV_SNAPSHOT_SEND_H
#define PAXOSKV_SNAPSHOT_SEND_H

#include "postgres.h"

#include "multiwriter/snapshot.h"

/* Writes what the active MVCC snapshot sees.  "relations" is the result of primary_snapshot_lock(). */
extern void snapshot_write_all(ChunkWriter writer, const List *relations);

#endif /* PAXOSKV_SNAPSHOT_SEND_H */
