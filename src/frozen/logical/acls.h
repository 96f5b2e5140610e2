/*
 * acls.h - reads and changes single privileges in the catalogs, without the checks and the cascading of GRANT and REVOKE (M17).
 */
#ifndef PAXOSKV_PRIMARY_ACLS_H
#define PAXOSKV_PRIMARY_ACLS_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"

/* Parts of queries that generate GRANT statements from "aclexplode() AS a". */
#define GRANTEE "CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END"
#define GRANT_OPTION "CASE WHEN a.is_grantable THEN ' WITH GRANT OPTION' ELSE '' END"

/* A condition for the functions that find entries. */
#define IN_INFORMATION_SCHEMA "schema = (SELECT to_regnamespace('information_schema'))"

typedef struct AclEntry
{
	ObjectAddress object; /* may be a column */
	Oid grantee;
	Oid grantor;
	const char *privilege; /* NULL for ALL */
	bool is_grantable;
	char *statement; /* set by the functions that find entries, in the form that take_grantor() reads */
} AclEntry;

extern void acl_add(const AclEntry *entry);
extern void acl_remove(const AclEntry *entry);

/*
 * Returns the privileges that were granted after their objects were installed.  The condition can use "grantee", "grantor" and the columns
 * of objects_with_acls.
 */
extern List *acls_find_added(const char *condition, const char *argument);
/* Likewise, but returns all GRANTs and REVOKEs that lead from the initial privileges to the current ones. */
extern List *acls_find_changed(const char *condition);

#endif /* PAXOSKV_PRIMARY_ACLS_H */
