/*
 * write_counts.h - finds the writes that the capture trigger has missed (M30).
 *
 * C code can change a table without firing triggers.  The heap counts every change for the statistics, so a table whose counts differ from
 * those of its notes has such writes.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_WRITE_COUNTS_H
#define PAXOSKV_PRIMARY_CAPTURE_WRITE_COUNTS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/plannodes.h"

#include "frozen/rows/capture.h"

/* Called before each statement in a database with replicated schemas. */
extern void counts_begin_statement(const PlannedStmt *plan);
extern void counts_add_note(const RowNote *note);
/* Some of the table's notes have become steps. */
extern void counts_note_sent(Oid table);
/* All writes to the table so far have been sent, or need not be. */
extern void counts_settle(Oid table);

/* Whether every write to the table is known to have a note. */
extern bool counts_are_complete(Oid table);
/*
 * Returns the OIDs of the replicated tables with missed writes.  Raises 0A000 if a large object was changed.  Writes to unlogged and local
 * tables pin the session (M39).
 */
extern List *counts_find_missed(void);
/* Whether other nodes have the table as it was when the transaction began, and this node can still see those rows. */
extern bool counts_allow_difference(Oid table);
/* Returns how many rows of system catalogs the transaction has changed. */
extern int64 counts_of_catalogs(void);

extern void counts_end_transaction(void);
extern void counts_subxact_event(SubXactEvent event);

#endif /* PAXOSKV_PRIMARY_CAPTURE_WRITE_COUNTS_H */
