/*
 * ddl_history.h - the rows that the multi-writer tables of 0.7.0 have left in paxoskv.ddl_history.
 *
 * A cluster that has left that engine keeps one row, which records the fact.  The rows count in the state hash, so recounts must add them,
 * and snapshots and backups must carry them.
 */
#ifndef PAXOSKV_STORE_LEGACY_DDL_HISTORY_H
#define PAXOSKV_STORE_LEGACY_DDL_HISTORY_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "utils/snapshot.h"

#include "libs/command/snapshot_format.h"

typedef struct DdlRow
{
	uint64 slot;
	char *sql;
	bytea *inputs; /* NULL in table format 1 */
} DdlRow;

/* Returns a list of DdlRow in slot order.  Without a snapshot, it reads the latest rows. */
extern List *ddl_history_read(Snapshot snapshot);
/* Needs an active snapshot. */
extern void ddl_history_replace(const List *rows);

extern struct state_hash ddl_history_hash(const List *rows);
/* Whether the rows describe objects that the engine still replicates. */
extern bool ddl_history_has_objects(const List *rows);

/* Returns the oldest snapshot format that can carry the rows. */
extern uint32 ddl_history_snapshot_version(const List *rows);
/* Appends the payload of the row's chunk, and returns the chunk's kind. */
extern SnapshotChunkKind ddl_row_encode(const DdlRow *row, StringInfo payload);
/* Returns NULL if the chunk is malformed. */
extern DdlRow *ddl_row_decode(const SnapshotChunk *chunk, const uint8 *payload);

#endif /* PAXOSKV_STORE_LEGACY_DDL_HISTORY_H */
