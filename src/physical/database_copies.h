/*
 * database_copies.h - makes the replay of CREATE DATABASE ... STRATEGY file_copy and ALTER DATABASE ... SET TABLESPACE safe (U33).
 */
#ifndef PAXOSKV_PHYSICAL_DATABASE_COPIES_H
#define PAXOSKV_PHYSICAL_DATABASE_COPIES_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* In the postmaster. */
extern void database_copies_wrap_redo(void);
/* For CREATE DATABASE.  Returns the statement, or a copy that logs the data if another node is rejoining. */
extern PlannedStmt *database_copies_choose_strategy(PlannedStmt *statement);

#endif /* PAXOSKV_PHYSICAL_DATABASE_COPIES_H */
