/*
 * database_copies.h - makes the replay of CREATE DATABASE ... STRATEGY file_copy and ALTER DATABASE ... SET TABLESPACE safe (U33).
 */
#ifndef PAXOSKV_PHYSICAL_DATABASE_COPIES_H
#define PAXOSKV_PHYSICAL_DATABASE_COPIES_H

#include "postgres.h"

#include "nodes/plannodes.h"
#include "physical/redo.h"

/* For CREATE DATABASE.  Returns the statement, or a copy that logs the data if another node is rejoining. */
extern PlannedStmt *database_copies_choose_strategy(PlannedStmt *statement);

/* See redo.c. */
extern void database_copies_redo(XLogReaderState *record, RedoFunction next);
extern void database_copies_redo_checkpoint(XLogReaderState *record, RedoFunction next);

#endif /* PAXOSKV_PHYSICAL_DATABASE_COPIES_H */
