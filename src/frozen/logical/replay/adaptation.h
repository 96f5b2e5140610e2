/*
 * adaptation.h - changes a raw statement for replay on this node.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_ADAPTATION_H
#define PAXOSKV_PRIMARY_REPLAY_ADAPTATION_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "frozen/logical/capture/ddl_effects.h"

/* Takes the fields of the STEP_DDL. */
extern void adapt_statement(Node *statement, const List *fields);
/* Only for a copy.  Returns false if the statement has to be skipped. */
extern bool adapt_extension_version(Node *statement);
/* Replaces the defaults of added columns with DDL_ADDED_VALUES.  Returns a statement that would restore them, or NULL. */
extern AlterTableStmt *adapt_defaults(AlterTableStmt *alter, const char *values);
/* Once the columns have been added, this turns that statement into those that have to run. */
extern List *default_restorers(AlterTableStmt *restore, Oid table, const StatementEffects *effects);

#endif /* PAXOSKV_PRIMARY_REPLAY_ADAPTATION_H */
