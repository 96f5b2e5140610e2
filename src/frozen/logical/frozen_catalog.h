/*
 * frozen_catalog.h - makes catalog lookups see the active MVCC snapshot instead of the latest commits (M8).
 *
 * Output functions and pg_get_viewdef() look up names in the catalog caches.  Beside DDL, a copy would otherwise have an enum's old labels
 * in its schema and the new ones in its rows.
 */
#ifndef PAXOSKV_PRIMARY_FROZEN_CATALOG_H
#define PAXOSKV_PRIMARY_FROZEN_CATALOG_H

#include "nodes/pg_list.h"
#include "utils/snapshot.h"

/* Keeps the system catalogs from being rewritten.  Call it before taking the snapshot. */
extern void frozen_catalog_lock(void);
/* "work" must only read, and may scan a table only between the next two calls. */
extern void frozen_catalog_run(void (*work)(void *argument), void *argument);
/* Takes a locked table.  Raises 40001 if it was dropped or rewritten after the snapshot was taken. */
extern List *frozen_catalog_open_storage(Oid table);
extern void frozen_catalog_close_storage(List *storage);

/* Returns the frozen snapshot, or "otherwise" outside of frozen_catalog_run(). */
extern Snapshot frozen_snapshot_or(Snapshot otherwise);

#endif /* PAXOSKV_PRIMARY_FROZEN_CATALOG_H */
