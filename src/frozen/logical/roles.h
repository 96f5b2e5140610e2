/*
 * roles.h - replicates roles, their memberships and settings, and privileges that predate replication (M17).
 *
 * A role travels as its state in the primary's catalog, never as the user's statement, which may contain a plaintext password.
 */
#ifndef PAXOSKV_PRIMARY_ROLES_H
#define PAXOSKV_PRIMARY_ROLES_H

#include "postgres.h"

#include "catalog/pg_authid.h"
#include "datatype/timestamp.h"
#include "nodes/pg_list.h"

#include "frozen/logical/acls.h"
#include "frozen/logical/spool.h"

/* The bootstrap superuser's OID, for queries. */
#define BOOTSTRAP_ROLE CppAsString2(BOOTSTRAP_SUPERUSERID) "::oid"

/* Part of queries that generate statements from pg_default_acl. */
#define DEFAULT_PRIVILEGES_KIND                                                                              \
	"CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'FUNCTIONS' "         \
	"WHEN 'T' THEN 'TYPES' WHEN 'n' THEN 'SCHEMAS' END"

/* ---- on the primary, under the DDL lock */

/* Replicates those of the roles (OIDs) that are still local, and all roles connected to them by membership. */
extern void roles_replicate(const List *roles);
/* Likewise, for roles that the other nodes have just created too. */
extern void roles_adopt(const List *roles);
/* The same for a superuser.  For anybody else, a local role is an error. */
extern void roles_require_replicated(const List *roles);

extern void role_record_attributes(Oid role);
/* InvalidOid stands for all roles. */
extern void role_record_settings(Oid role, bool for_this_database);

/* Returns the roles that own, or have privileges on, the database or any replicated object. */
extern List *roles_in_use(void);
/* These record the owner and the privileges.  Those of the database include those on built-in objects. */
extern void privileges_record_for_database(void);
extern void privileges_record_for_schema(const char *schema);

/* Records each statement that a catalog query returns. */
extern void history_record_generated(const char *query, const char *argument);

/* ---- for snapshots */

/* Makes a STEP_DDL that other nodes run with an empty search_path.  A NULL role stands for their bootstrap superuser. */
extern List *ddl_fields_of_sql(const char *sql, const char *role);
/* A query may put the grantor's OID in front of a GRANT.  This removes it, and returns the value of ATTACHED_GRANTOR. */
extern List *take_grantor(char **sql);
/*
 * Returns the statements that repeat the changes to privileges on built-in objects, except for local grantees.  The condition is that of
 * acls_find_changed().
 */
extern List *privileges_changed_on_builtins(const char *condition);
/* Sends what pg_dump leaves out: the replicated roles, and the database's owner, privileges and settings. */
extern void roles_send_all(StepSink sink);
/* Removes the memberships, and the comments and privileges of objects that outlast a load, so that only those of the snapshot remain. */
extern void roles_reset_all(void);

/* ---- on other nodes */

/* Deletes the rows of pg_auth_members that meet the condition.  Unlike REVOKE, it keeps the memberships that depend on them. */
extern void memberships_delete(const char *condition, const char *argument);
extern void role_replay_adopt(const char *name, bool may_take_over);
extern void role_replay_rename(const char *name, const char *new_name);
extern void role_replay_drop(const char *name);
extern void role_replay_settings(const char *name, bool for_this_database, const char *settings);
/* Revokes everything on a schema, and removes the default privileges of replicated roles and schemas. */
extern void privileges_reset_for_schema(const char *schema);
extern void privileges_reset_defaults(void);

/* Set right before replay runs a utility statement, and reset by the utility hook, which refuses all others. */
extern bool replay_expects_statement;

/* Runs one statement as the current user. */
extern void run_sql(const char *sql);
/* Runs each statement that a catalog query returns. */
extern void run_generated(const char *query, const char *argument);

#endif /* PAXOSKV_PRIMARY_ROLES_H */
