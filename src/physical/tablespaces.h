/*
 * tablespaces.h - keeps this node's links in pg_tblspc in line with the cluster's tablespaces.
 */
#ifndef PAXOSKV_PHYSICAL_TABLESPACES_H
#define PAXOSKV_PHYSICAL_TABLESPACES_H

#include "postgres.h"

#include "physical/redo.h"

#define TABLESPACES "pg_tblspc"

/* Returns where this node keeps a tablespace that the primary has at "path", or NULL if another server uses that directory. */
extern char *tablespace_locate(Oid tablespace, const char *path);
/* In the postmaster: returns a tablespace's version directory that should exist but does not, as when its volume is not mounted; or NULL. */
extern char *tablespaces_find_missing(void);
/* Removes the links of any CREATE TABLESPACE that has not committed, as when its primary has failed.  Call this in a transaction. */
extern void tablespaces_drop_aborted(void);

/* See redo.c. */
extern void tablespaces_redo(XLogReaderState *record, RedoFunction next);
extern void tablespaces_redo_heap(XLogReaderState *record, RedoFunction next);

#endif /* PAXOSKV_PHYSICAL_TABLESPACES_H */
