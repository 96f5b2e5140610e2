/*
 * acls.h - reads and changes single privileges in the catalogs, without the checks and the cascading of GRANT and REVOKE (M17).
 */
#ifndef PAXOSKV_PRIMARY_ACLS_H
#define PAXOSKV_PRIMARY_ACLS_H

#include "postgres.h"

#include "access/transam.h"
#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"

/* Parts of queries that generate GRANT statements from "aclexplode() AS a". */
#define GRANTEE "CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END"
#define GRANT_OPTION "CASE WHEN a.is_grantable THEN ' WITH GRANT OPTION' ELSE '' END"

/*
 * A condition for acls_find_added(): the object is one of PostgreSQL's own functions, relations, types or languages.  Schemas and the database
 * are left out, although they can have a built-in OID.
 */
#define IS_SYSTEM_OBJECT "id < " CppAsString2(FirstNormalObjectId) " AND kind NOT IN ('n', 'd')"

typedef struct AclEntry
{
	ObjectAddress object; /* may be a column */
	Oid grantee;
	Oid grantor;
	const char *privilege; /* NULL for ALL */
	bool is_grantable;
	char *statement; /* set by acls_find_added(), in the form that take_grantor() reads */
} AclEntry;

extern void acl_add(const AclEntry *entry);
extern void acl_remove(const AclEntry *entry);

/* Returns the privileges that were granted after their objects were installed, if they meet a condition on "grantee", "grantor" and "owner". */
extern List *acls_find_added(const char *condition, const char *argument);
/* Returns a REVOKE for each initial privilege that PUBLIC or a predefined role has lost on a system object that still has an ACL. */
extern List *acls_system_revokes(void);

#endif /* PAXOSKV_PRIMARY_ACLS_H */
