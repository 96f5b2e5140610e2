/*
 * ddl_target.h - what the text of a utility statement says about the objects and roles that it concerns (M15).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_DDL_TARGET_H
#define PAXOSKV_PRIMARY_CAPTURE_DDL_TARGET_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg_compat.h"
#include "frozen/logical/objects.h"

/* Whether the statement may change an object that could be replicated. */
extern bool statement_is_ddl(const Node *statement);
/* Whether it is about roles or their settings, which belong to no database. */
extern bool statement_is_about_roles(const Node *statement);
/* Whether it is REASSIGN OWNED BY an owner of our own objects. */
extern bool statement_reassigns_paxoskv(const Node *statement);

/*
 * Before the statement runs: returns PLACED_REPLICATED or PLACED_LOCAL, or PLACED_NOWHERE if only its effects can tell.  Raises
 * 0A000 if it names both kinds.  The statement is not modified.
 */
extern Placement statement_placement(Node *statement);
/* Returns 0 unless the object is of a kind that is listed by its name. */
extern ListedKind rename_listed_kind(const RenameStmt *rename);
extern bool grant_names_object(const GrantStmt *grant, Placement placement);

/* Raises an error if the statement, which is replicated, uses a local relation or an invalid index without changing it. */
extern void statement_check_sources(const Node *statement);
/* Before the statement runs: raises 0A000 if it names an internal trigger of a replicated table. */
extern void statement_check_triggers(const Node *statement);
/* A failed CREATE INDEX CONCURRENTLY leaves an invalid index on the primary alone.  The first ignores other relations. */
extern void check_not_invalid_index(Oid relation);
pg_noreturn extern void refuse_invalid_index(const char *name);

/* Returns the relation that the statement changes, or InvalidOid.  No lock is taken. */
extern Oid statement_relation(const Node *statement);
/* Returns the ObjectAddresses of what a GRANT, REVOKE or COMMENT is about. */
extern List *statement_targets(Node *statement);
/* Returns the statement's RoleSpec nodes, which the caller may modify. */
extern List *statement_roles(Node *statement);
/* Returns the roles (OIDs) that the statement names. */
extern List *ddl_named_roles(Node *statement);

pg_noreturn extern void refuse_mixed_statement(void);
pg_noreturn extern void refuse_nested_ddl(void);

#endif /* PAXOSKV_PRIMARY_CAPTURE_DDL_TARGET_H */
