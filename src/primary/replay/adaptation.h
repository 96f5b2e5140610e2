/*
 * adaptation.h - changes a raw statement for replay on this node.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_ADAPTATION_H
#define PAXOSKV_PRIMARY_REPLAY_ADAPTATION_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Takes the fields of the STEP_DDL. */
extern void adapt_statement(Node *statement, const List *fields);
/* Only for a copy.  Returns false if the statement has to be skipped. */
extern bool adapt_extension_version(Node *statement);
/* Takes DDL_ADDED_VALUES, and returns the statements that have to follow this one. */
extern List *adapt_defaults(AlterTableStmt *alter, const char *values, Oid table);

#endif /* PAXOSKV_PRIMARY_REPLAY_ADAPTATION_H */
