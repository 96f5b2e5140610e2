/*
 * reads.h - which replicated tables a SERIALIZABLE transaction has read.
 *
 * It commits only if none of them has changed since its snapshot, on whichever node: so no two such transactions can each miss
 * what the other one wrote.
 */
#ifndef PAXOSKV_SQL_TABLES_READS_H
#define PAXOSKV_SQL_TABLES_READS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "nodes/plannodes.h"

extern void reads_note(const PlannedStmt *plan);
extern void reads_note_table(Oid table);
/* A check (struct operation) for each table that was read; with the active snapshot. */
extern List *reads_make_checks(void);

#endif /* PAXOSKV_SQL_TABLES_READS_H */
