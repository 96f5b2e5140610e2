/*
 * local_roles.c - keeps statements that run on one node only from changing replicated roles.
 *
 * A membership counts as a property of the member, whose logins and privileges it changes.  So a local role can join a replicated group,
 * but not the other way around.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"

#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/local_roles.h"
#include "frozen/logical/role_list.h"
#include "store/shared/settings.h"

static void require_local(Oid role)
{
	if (role_placement(role) == PLACED_REPLICATED)
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot change replicated role \"%s\" on this node only", GetUserNameFromId(role, false)),
			 errdetail("A statement is not replicated if it runs in another database or creates a local "
					   "membership."),
			 errhint("Run it on the primary, in database \"%s\", with the default of paxoskv.new_objects.",
					 paxoskv_database)));
}

static void require_all_local(const List *roles)
{
	ListCell *cell;

	foreach (cell, roles)
		if (lfirst_node(RoleSpec, cell)->roletype != ROLESPEC_PUBLIC)
			require_local(get_rolespec_oid(lfirst(cell), true));
}

/* Only this node has a membership in a local group, so revoking it removes a difference. */
static void check_membership(Oid group, const List *members, bool is_grant)
{
	if (is_grant || role_placement(group) != PLACED_LOCAL)
		require_all_local(members);
	/* In the store's database, this statement would replicate the members. */
	if (is_grant && paxoskv_new_objects != NEW_OBJECTS_LOCAL)
		require_local(group);
}

static void check_grant(const GrantRoleStmt *grant)
{
	ListCell *cell;

	foreach (cell, grant->granted_roles)
		if (lfirst_node(AccessPriv, cell)->priv_name != NULL)
			check_membership(get_role_oid(lfirst_node(AccessPriv, cell)->priv_name, true),
							 grant->grantee_roles, grant->is_grant);
}

List *members_in_options(const List *options)
{
	List *members = NIL;
	ListCell *cell;

	foreach (cell, options)
	{
		const DefElem *option = lfirst(cell);

		if (strcmp(option->defname, "rolemembers") == 0 || strcmp(option->defname, "adminmembers") == 0)
			members = list_concat(members, (const List *) option->arg);
	}
	return members;
}

static void check_alter(const AlterRoleStmt *alter)
{
	const List *members = members_in_options(alter->options);

	if (members != NIL)
		check_membership(get_rolespec_oid(alter->role, true), members, alter->action > 0);
	if (members == NIL || list_length(alter->options) > 1)
		require_all_local(list_make1(alter->role));
}

static bool is_setting_of_other_database(const Node *statement)
{
	const char *database =
		IsA(statement, AlterRoleSetStmt) ? ((const AlterRoleSetStmt *) statement)->database : NULL;

	return database != NULL && strcmp(database, paxoskv_database) != 0;
}

void local_roles_check_statement(Node *statement)
{
	if (IsA(statement, GrantRoleStmt))
		check_grant((GrantRoleStmt *) statement);
	else if (IsA(statement, AlterRoleStmt))
		check_alter((AlterRoleStmt *) statement);
	else if (IsA(statement, CreateRoleStmt))
		require_all_local(members_in_options(((CreateRoleStmt *) statement)->options));
	else if (IsA(statement, RenameStmt) && ((RenameStmt *) statement)->renameType == OBJECT_ROLE)
		require_local(get_role_oid(((RenameStmt *) statement)->subname, true));
	else if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_ROLE)
		require_local(get_role_oid(strVal(((CommentStmt *) statement)->object), true));
	else if (statement_is_about_roles(statement) && !is_setting_of_other_database(statement))
		require_all_local(statement_roles(statement));
}
