/*
 * fragile_rows.h - makes DDL wait for uncommitted rows whose replay it could break (M11).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_FRAGILE_ROWS_H
#define PAXOSKV_PRIMARY_CAPTURE_FRAGILE_ROWS_H

#include "postgres.h"

#include "frozen/rows/table.h"

extern bool table_has_fragile_rows(const ReplicatedTable *table);
/* Call this before converting such rows to steps. */
extern void fragile_rows_protect(bool is_at_commit);

/* Whether the statement could break them, apart from what it drops. */
extern bool fragile_rows_conflict_with(const Node *statement);
/* Call this before such a statement takes its locks.  Waiting while holding them would block other sessions, and could deadlock. */
extern void fragile_rows_await_current(void);
/* Call this at the COMMIT of such DDL, before taking any other lock that commits wait for. */
extern void fragile_rows_await(void);

#endif /* PAXOSKV_PRIMARY_CAPTURE_FRAGILE_ROWS_H */
