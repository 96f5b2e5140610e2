/*
 * login_guard.h - what the extension and its login guard, a library of its own, know about each other.
 */
#ifndef PAXOSKV_PLUGIN_LOGIN_GUARD_H
#define PAXOSKV_PLUGIN_LOGIN_GUARD_H

#include "postgres.h"

#include "utils/acl.h"
#include "utils/varlena.h"

/* The name of the library, and of a rendezvous variable that points to a GuardedNode if paxoskv is preloaded. */
#define LOGIN_GUARD "paxoskv_login_guard"

/* A package upgrade replaces the guard under a running server, so this must stay compatible between versions. */
typedef struct GuardedNode
{
	bool (*replicates_this_database)(void);
} GuardedNode;

/* The list has the syntax of paxoskv.relay_roles. */
static inline bool role_matches_list(const char *name, const char *list)
{
	bool is_listed = false;
	Oid role = get_role_oid(name, true);
	List *entries;
	ListCell *cell;

	if (!OidIsValid(role) || !SplitGUCList(pstrdup(list), ',', &entries))
		return false;
	foreach (cell, entries)
	{
		const char *entry = lfirst(cell);
		Oid group = entry[0] == '+' ? get_role_oid(entry + 1, true) : InvalidOid;

		is_listed |= OidIsValid(group) ? is_member_of_role_nosuper(role, group) : strcmp(entry, name) == 0;
	}
	return is_listed;
}

#endif /* PAXOSKV_PLUGIN_LOGIN_GUARD_H */
