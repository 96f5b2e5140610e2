/*
 * row_sizes.h - on the primary, checks that a row also fits its page and its indexes on the other nodes (M18).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_ROW_SIZES_H
#define PAXOSKV_PRIMARY_CAPTURE_ROW_SIZES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "frozen/logical/capture/ddl_effects.h"

/* Raises 54000 if it does not.  This is cheap for a row of less than 2 kB. */
extern void row_sizes_check(Relation table, TupleTableSlot *row);
/* Checks the existing rows that a statement has indexed, or whose storage it has changed.  "table" is the one that it names. */
extern void row_sizes_check_ddl(const Node *statement, Oid table, const StatementEffects *effects);

#endif /* PAXOSKV_PRIMARY_CAPTURE_ROW_SIZES_H */
