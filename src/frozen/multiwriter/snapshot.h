/*
 * snapshot.h - full copies of the replicated tables: in a snapshot for another node, and as a SQL dump.
 *
 * A snapshot carries the DDL history first, then each table with its rows (command/snapshot_format.h).
 */
#ifndef PAXOSKV_MULTIWRITER_SNAPSHOT_H
#define PAXOSKV_MULTIWRITER_SNAPSHOT_H

#include "postgres.h"

#include "nodes/execnodes.h"

#include "store/engine/engine.h"

/* ---- snapshot_send.c; these use the active MVCC snapshot */

/* Returns the oldest snapshot format that can carry the tables. */
extern uint32 replicated_snapshot_version(void);
/*
 * Locks the tables and reads the sequences, after which DDL cannot fail the snapshot.  Returns false if DDL has come first (W20).
 * replicated_send() calls this if its caller has not.
 */
extern bool replicated_fix_contents(List **tables);
extern void replicated_send(ChunkWriter writer);

/* ---- snapshot_load.c */

/*
 * Loads the tables, beginning with the current chunk.  If this node's DDL history is a prefix of the snapshot's, its tables are
 * reused and keep their local properties, such as privileges.  "rebuild" forbids that.
 */
extern void replicated_load(ChunkReader reader, uint32 version, bool rebuild);

/* Releases the locks on objects created since the first call, which would otherwise fill the server's lock table. */
extern void snapshot_begin_creating(List *existing_relations);
extern void snapshot_unlock_created(void);

/* ---- dump.c */

/* Writes a psql script that restores the tables into a materialized result set, one statement per row. */
extern void replicated_dump(ReturnSetInfo *result);

#endif /* PAXOSKV_MULTIWRITER_SNAPSHOT_H */
