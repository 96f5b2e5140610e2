/*
 * predefined_roles.c - the roles that the install script creates.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"

#include "store/catalog/predefined_roles.h"

bool is_predefined_role(const char *name)
{
	static const char *const roles[] = {"paxoskv_reader",  "paxoskv_writer", "paxoskv_locker",
										"paxoskv_monitor", BACKUP_ROLE,      ADMIN_ROLE,
										SHARD_ROLE};

	for (size_t i = 0; i < lengthof(roles); i++)
		if (strcmp(name, roles[i]) == 0)
			return true;
	return false;
}

bool user_has_role(const char *name)
{
	Oid role = get_role_oid(name, true);

	return superuser() || (OidIsValid(role) && has_privs_of_role(GetUserId(), role));
}
