/*
 * predefined_roles.c - the roles that the install script creates.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"

#include "store/catalog/predefined_roles.h"

bool user_has_role(const char *name)
{
	Oid role = get_role_oid(name, true);

	return superuser() || (OidIsValid(role) && has_privs_of_role(GetUserId(), role));
}
