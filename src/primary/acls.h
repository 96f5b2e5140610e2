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

/* Returns the privileges that were granted after their objects were installed, if they meet a condition on "grantee", "grantor" and "owner". */
extern List *acls_find_added(const char *condition, const char *argument);
/*
 * Returns what PUBLIC has by default on built-in functions, types and languages, if their privileges have ever been changed.  pg_dump omits
 * those, but another node may have missed that they were granted again.
 */
extern List *acls_find_public_defaults(void);

#endif /* PAXOSKV_PRIMARY_ACLS_H */
