/*
 * ddl_target.h - what the text of a utility statement says about the objects and roles that it concerns (M15).
 */
#ifndef PAXOSKV_REPLICATED_PRIMARY_DDL_TARGET_H
#define PAXOSKV_REPLICATED_PRIMARY_DDL_TARGET_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg_compat.h"
#include "replicated/primary/objects.h"

/* Whether the statement may change an object that could be replicated. */
extern bool statement_is_ddl(const Node *statement);
/* Whether it is about roles or their settings, which belong to no database. */
extern bool statement_is_about_roles(const Node *statement);

/*
 * Before the statement runs: returns PLACED_REPLICATED or PLACED_LOCAL, or PLACED_NOWHERE if only its effects can tell.  Raises
 * 0A000 if it names both kinds.  The statement is not modified.
 */
extern Placement statement_placement(Node *statement);

/* Raises 0A000 if the statement, which is replicated, copies something from a local relation. */
extern void statement_check_sources(const Node *statement);

/* Returns the relation that the statement changes, or InvalidOid.  No lock is taken. */
extern Oid statement_relation(const Node *statement);
/* Returns the statement's RoleSpec nodes, which the caller may modify. */
extern List *statement_roles(Node *statement);

pg_noreturn extern void refuse_mixed_statement(void);

#endif /* PAXOSKV_REPLICATED_PRIMARY_DDL_TARGET_H */
