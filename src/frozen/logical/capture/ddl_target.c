/*
 * ddl_target.c - what the text of a utility statement says about the objects and roles that it concerns.
 *
 * The object access hook reports most of what a statement does, but only afterwards, and nothing for GRANT and COMMENT.  Nor does
 * it tell what was named from what was reached by CASCADE.  Other nodes get the text, so each name must mean the same there.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "store/catalog/store_tables.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/local_objects.h"
#include "frozen/logical/spool.h"
#include "frozen/rows/table.h"
#include "serving/term/term.h"

/* ---------------------------------------------------------------- kinds of statements */

/* Anything that is not listed counts as DDL, so that a new kind of statement is replicated or refused, but never ignored. */
static const NodeTag other_statements[] = {
	/* These change no catalog, or nothing in it that has to be the same on all nodes. */
	T_TransactionStmt, T_VariableSetStmt, T_VariableShowStmt, T_DiscardStmt, T_LockStmt, T_ConstraintsSetStmt,
	T_NotifyStmt, T_ListenStmt, T_UnlistenStmt, T_LoadStmt, T_PrepareStmt, T_ExecuteStmt, T_DeallocateStmt,
	T_DeclareCursorStmt, T_FetchStmt, T_ClosePortalStmt, T_CopyStmt, T_DoStmt, T_CallStmt, T_ExplainStmt,
	T_VacuumStmt, T_ClusterStmt, T_ReindexStmt, T_CheckPointStmt, T_AlterCollationStmt,
	/* These are replicated as rows. */
	T_TruncateStmt, T_RefreshMatViewStmt,
	/* These concern one server. */
	T_AlterSystemStmt, T_CreatedbStmt, T_DropdbStmt, T_AlterDatabaseRefreshCollStmt, T_CreateTableSpaceStmt,
	T_DropTableSpaceStmt, T_AlterTableSpaceOptionsStmt, T_CreateSubscriptionStmt, T_AlterSubscriptionStmt,
	T_DropSubscriptionStmt, T_CreatePublicationStmt, T_AlterPublicationStmt,
	/* Its subcommands are DDL. */
	T_ImportForeignSchemaStmt};

static bool is_this_database(const char *name)
{
	return get_database_oid(name, true) == MyDatabaseId;
}

/* Such statements stay local on a secondary. */
static bool replicates_server_changes(void)
{
	return paxoskv_new_objects != NEW_OBJECTS_LOCAL && term_await_claim() && objects_are_replicated();
}

static bool sets_connection_limit(const AlterDatabaseStmt *alter)
{
	return list_length(alter->options) == 1 && is_this_database(alter->dbname) &&
		   strcmp(linitial_node(DefElem, alter->options)->defname, "connection_limit") == 0;
}

bool statement_is_ddl(const Node *statement)
{
	if (IsA(statement, AlterDatabaseStmt))
		return sets_connection_limit((const AlterDatabaseStmt *) statement) && replicates_server_changes();
	for (int i = 0; i < (int) lengthof(other_statements); i++)
		if (nodeTag(statement) == other_statements[i])
			return false;
	return true;
}

bool statement_is_about_roles(const Node *statement)
{
	return IsA(statement, CreateRoleStmt) || IsA(statement, AlterRoleStmt) || IsA(statement, DropRoleStmt) ||
		   IsA(statement, GrantRoleStmt) || IsA(statement, AlterRoleSetStmt) ||
		   (IsA(statement, RenameStmt) && ((const RenameStmt *) statement)->renameType == OBJECT_ROLE);
}

void refuse_mixed_statement(void)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("cannot use replicated and local objects in the same statement"),
					errdetail("The other nodes do not have this node's temporary or local objects."),
					errhint("Use a separate statement for each, or create the local object in a replicated "
							"schema." PHYSICAL_MODE_HINT)));
}

void refuse_nested_ddl(void)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("cannot replicate DDL that runs inside another DDL statement"),
					errhint("Run it separately instead of from a trigger, a default or a query. "
							"A superuser can skip an extension's event triggers by setting "
							"session_replication_role to \"replica\"." PHYSICAL_MODE_HINT)));
}

/* ---------------------------------------------------------------- roles */

static List *add_role(List *roles, RoleSpec *role)
{
	return role != NULL ? lappend(roles, role) : roles;
}

/* The options of CREATE ROLE, ALTER GROUP and ALTER DEFAULT PRIVILEGES that are lists of roles. */
static List *roles_of_options(const List *options)
{
	List *roles = NIL;
	ListCell *cell;

	foreach (cell, options)
	{
		const Node *value = lfirst_node(DefElem, cell)->arg;

		if (value != NULL && IsA(value, List) && IsA(linitial((const List *) value), RoleSpec))
			roles = list_concat(roles, (const List *) value);
	}
	return roles;
}

static List *roles_of_children(const List *children)
{
	List *roles = NIL;
	ListCell *cell;

	foreach (cell, children)
		roles = list_concat(roles, statement_roles(lfirst(cell)));
	return roles;
}

List *statement_roles(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_GrantStmt:
			return add_role(list_copy(((GrantStmt *) statement)->grantees),
							((GrantStmt *) statement)->grantor);
		case T_GrantRoleStmt:
			return add_role(list_copy(((GrantRoleStmt *) statement)->grantee_roles),
							((GrantRoleStmt *) statement)->grantor);
		case T_AlterDefaultPrivilegesStmt:
			return list_concat(roles_of_options(((AlterDefaultPrivilegesStmt *) statement)->options),
							   ((AlterDefaultPrivilegesStmt *) statement)->action->grantees);
		case T_AlterOwnerStmt:
			return list_make1(((AlterOwnerStmt *) statement)->newowner);
		case T_AlterTableStmt:
			return roles_of_children(((AlterTableStmt *) statement)->cmds);
		case T_AlterTableCmd:
			return add_role(NIL, ((AlterTableCmd *) statement)->newowner);
		case T_CreateSchemaStmt:
			return add_role(roles_of_children(((CreateSchemaStmt *) statement)->schemaElts),
							((CreateSchemaStmt *) statement)->authrole);
		case T_CreateUserMappingStmt:
			return list_make1(((CreateUserMappingStmt *) statement)->user);
		case T_AlterUserMappingStmt:
			return list_make1(((AlterUserMappingStmt *) statement)->user);
		case T_DropUserMappingStmt:
			return list_make1(((DropUserMappingStmt *) statement)->user);
		case T_CreatePolicyStmt:
			return list_copy(((CreatePolicyStmt *) statement)->roles);
		case T_AlterPolicyStmt:
			return list_copy(((AlterPolicyStmt *) statement)->roles);
		case T_CreateRoleStmt:
			return roles_of_options(((CreateRoleStmt *) statement)->options);
		case T_AlterRoleStmt:
			return lcons(((AlterRoleStmt *) statement)->role,
						 roles_of_options(((AlterRoleStmt *) statement)->options));
		case T_AlterRoleSetStmt:
			return add_role(NIL, ((AlterRoleSetStmt *) statement)->role);
		case T_DropRoleStmt:
			return list_copy(((DropRoleStmt *) statement)->roles);
		case T_DropOwnedStmt:
			return list_copy(((DropOwnedStmt *) statement)->roles);
		case T_ReassignOwnedStmt:
			return lappend(list_copy(((ReassignOwnedStmt *) statement)->roles),
						   ((ReassignOwnedStmt *) statement)->newrole);
		default:
			return NIL;
	}
}

List *ddl_named_roles(Node *statement)
{
	List *roles = NIL;
	ListCell *cell;

	foreach (cell, statement_roles(statement))
		if (lfirst_node(RoleSpec, cell)->roletype != ROLESPEC_PUBLIC)
			roles = lappend_oid(roles, get_rolespec_oid(lfirst(cell), true));
	if (IsA(statement, GrantRoleStmt))
		foreach (cell, ((GrantRoleStmt *) statement)->granted_roles)
			if (lfirst_node(AccessPriv, cell)->priv_name != NULL)
				roles = lappend_oid(roles, get_role_oid(lfirst_node(AccessPriv, cell)->priv_name, true));
	return roles;
}

/* ---------------------------------------------------------------- placements of named objects */

/* A set of placements, as bits. */
typedef unsigned int Placements;

#define PLACEMENT_BIT(placement) (1u << (placement))
#define HAS(placements, placement) (((placements) &PLACEMENT_BIT(placement)) != 0)

static Placement only_placement(Placements placements)
{
	if (HAS(placements, PLACED_REPLICATED) && HAS(placements, PLACED_LOCAL))
		refuse_mixed_statement();
	if (HAS(placements, PLACED_REPLICATED))
		return PLACED_REPLICATED;
	return HAS(placements, PLACED_LOCAL) || HAS(placements, PLACED_BUILTIN) ? PLACED_LOCAL : PLACED_NOWHERE;
}

static Placements place_roles(const List *roles)
{
	Placements placements = 0;
	ListCell *cell;

	foreach (cell, roles)
		if (lfirst_node(RoleSpec, cell)->roletype != ROLESPEC_PUBLIC)
			placements |=
				PLACEMENT_BIT(object_placement(AuthIdRelationId, get_rolespec_oid(lfirst(cell), true)));
	return placements;
}

static Placements place_relation(const RangeVar *name)
{
	return PLACEMENT_BIT(object_placement(RelationRelationId, RangeVarGetRelid(name, NoLock, true)));
}

static Placements place_schema(const char *name)
{
	return PLACEMENT_BIT(object_placement(NamespaceRelationId, get_namespace_oid(name, true)));
}

static bool is_relation_type(ObjectType type)
{
	return type == OBJECT_TABLE || type == OBJECT_VIEW || type == OBJECT_MATVIEW || type == OBJECT_INDEX ||
		   type == OBJECT_SEQUENCE || type == OBJECT_FOREIGN_TABLE;
}

/* "object" has the form that get_object_address() takes.  Relations are not locked before privileges have been checked. */
static ObjectAddress *find_object(ObjectType type, Node *object)
{
	Relation relation = NULL;
	ObjectAddress address;

	if (is_relation_type(type) && IsA(object, List))
		object = (Node *) makeRangeVarFromNameList((List *) object);
	if (IsA(object, RangeVar))
		return object_address(RelationRelationId, RangeVarGetRelid((RangeVar *) object, NoLock, true));
	if ((type == OBJECT_TYPE || type == OBJECT_DOMAIN) && IsA(object, List))
		object = (Node *) makeTypeNameFromNameList((List *) object);
	address = get_object_address(type, object, &relation, AccessShareLock, true);
	if (relation != NULL)
		relation_close(relation, NoLock);
	return object_address(address.classId, address.objectId);
}

static Placements place_object(ObjectType type, Node *object)
{
	const ObjectAddress *address;

	if (type == OBJECT_COLUMN || type == OBJECT_TABCONSTRAINT || type == OBJECT_TRIGGER ||
		type == OBJECT_RULE || type == OBJECT_POLICY)
		return list_length((List *) object) < 2
				   ? 0
				   : place_relation(makeRangeVarFromNameList(
						 list_truncate(list_copy((List *) object), list_length((List *) object) - 1)));
	address = find_object(type, object);
	return OidIsValid(address->objectId)
			   ? PLACEMENT_BIT(object_placement(address->classId, address->objectId))
			   : 0;
}

static Placements place_objects(ObjectType type, const List *objects)
{
	Placements placements = 0;
	ListCell *cell;

	foreach (cell, objects)
		placements |= place_object(type, lfirst(cell));
	return placements;
}

static Placement place_new_object(void)
{
	return paxoskv_new_objects == NEW_OBJECTS_LOCAL ? PLACED_LOCAL : PLACED_REPLICATED;
}

static Placements place_new_relation(const RangeVar *name)
{
	if (name->relpersistence == RELPERSISTENCE_TEMP)
		return PLACEMENT_BIT(PLACED_LOCAL);
	return PLACEMENT_BIT(object_placement(NamespaceRelationId, RangeVarGetCreationNamespace(name)));
}

/* ---------------------------------------------------------------- what other nodes lack, or know by another name */

void refuse_invalid_index(const char *name)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot change invalid index \"%s\"", name), errdetail("It exists only on this node."),
			 errhint("Drop the index, and create it again.")));
}

void check_not_invalid_index(Oid relation)
{
	if (get_rel_relkind(relation) == RELKIND_INDEX && !get_index_isvalid(relation))
		refuse_invalid_index(get_rel_name(relation));
}

static void check_like(const TableLikeClause *like)
{
	Oid id = RangeVarGetRelid(like->relation, NoLock, true);
	ListCell *cell;

	if (object_placement(RelationRelationId, id) == PLACED_LOCAL)
		refuse_mixed_statement();
	if ((like->options & CREATE_TABLE_LIKE_INDEXES) != 0)
		foreach (cell, dependents_of(RelationRelationId, id))
			if (((Dependency *) lfirst(cell))->object.classId == RelationRelationId)
				check_not_invalid_index(((Dependency *) lfirst(cell))->object.objectId);
}

/* LIKE and %TYPE leave no dependency behind, which could be checked afterwards, and COMMENT is not reported. */
void statement_check_sources(const Node *node)
{
	const List *children = NIL;
	ListCell *cell;

	if (node == NULL)
		return;
	if (IsA(node, TableLikeClause))
		check_like((const TableLikeClause *) node);
	else if (IsA(node, TypeName) && ((const TypeName *) node)->pct_type &&
			 HAS(place_object(OBJECT_COLUMN, (Node *) ((const TypeName *) node)->names), PLACED_LOCAL))
		refuse_mixed_statement();
	else if (IsA(node, CommentStmt) && ((const CommentStmt *) node)->objtype == OBJECT_INDEX)
		check_not_invalid_index(RangeVarGetRelid(
			makeRangeVarFromNameList((List *) ((const CommentStmt *) node)->object), NoLock, true));
	else if (IsA(node, FunctionParameter))
		children = list_make1(((const FunctionParameter *) node)->argType);
	else if (IsA(node, CreateStmt))
		children = ((const CreateStmt *) node)->tableElts;
	else if (IsA(node, CreateSchemaStmt))
		children = ((const CreateSchemaStmt *) node)->schemaElts;
	else if (IsA(node, CreateFunctionStmt))
		children = lappend(list_copy(((const CreateFunctionStmt *) node)->parameters),
						   ((const CreateFunctionStmt *) node)->returnType);
	foreach (cell, children)
		statement_check_sources(lfirst(cell));
}

static void check_trigger(const RangeVar *table, const char *name)
{
	Oid relation = RangeVarGetRelid(table, NoLock, true);

	if (relation_is_replicated(relation) && find_name(internal_triggers_of(relation), name) != NULL)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot change internal trigger \"%s\" of a replicated table", name),
						errdetail("It belongs to a constraint or to paxoskv, and has a different name on "
								  "each node."),
						errhint("Skip triggers for which pg_trigger.tgisinternal is true, or use DISABLE "
								"TRIGGER ALL." PHYSICAL_MODE_HINT)));
}

/* The trigger's name follows those of its table. */
static void check_qualified_trigger(const List *names)
{
	check_trigger(makeRangeVarFromNameList(list_truncate(list_copy(names), list_length(names) - 1)),
				  strVal(llast(names)));
}

void statement_check_triggers(const Node *statement)
{
	ListCell *cell;

	if (IsA(statement, DropStmt) && ((const DropStmt *) statement)->removeType == OBJECT_TRIGGER)
		check_qualified_trigger(linitial(((const DropStmt *) statement)->objects));
	else if (IsA(statement, CommentStmt) && ((const CommentStmt *) statement)->objtype == OBJECT_TRIGGER)
		check_qualified_trigger((List *) ((const CommentStmt *) statement)->object);
	else if (IsA(statement, RenameStmt) && ((const RenameStmt *) statement)->renameType == OBJECT_TRIGGER)
		check_trigger(((const RenameStmt *) statement)->relation, ((const RenameStmt *) statement)->subname);
	else if (IsA(statement, AlterTableStmt))
		foreach (cell, ((const AlterTableStmt *) statement)->cmds)
		{
			const AlterTableCmd *command = lfirst(cell);

			if (command->subtype == AT_EnableTrig || command->subtype == AT_EnableAlwaysTrig ||
				command->subtype == AT_EnableReplicaTrig || command->subtype == AT_DisableTrig)
				check_trigger(((const AlterTableStmt *) statement)->relation, command->name);
		}
}

/* ---------------------------------------------------------------- placements of statements */

bool grant_names_object(const GrantStmt *grant, Placement placement)
{
	return HAS(place_objects(grant->objtype, grant->objects), placement);
}

/*
 * Privileges on built-in objects, such as paxos_put(), follow a replicated role to all nodes if they are granted on the primary.  The other
 * nodes could not run a statement that also names something local, and would silently differ without it, so that is refused.
 */
static Placement place_builtin_grant(const GrantStmt *grant, bool has_local_object)
{
	bool has_local_role = false;
	bool has_other_role = false;
	ListCell *cell;

	if (paxoskv_new_objects == NEW_OBJECTS_LOCAL)
		return PLACED_LOCAL;
	foreach (cell, grant->grantees)
	{
		Placements grantee = place_roles(list_make1(lfirst(cell)));

		has_local_role |= HAS(grantee, PLACED_LOCAL);
		has_other_role |= !HAS(grantee, PLACED_LOCAL) && !HAS(grantee, PLACED_NOWHERE);
	}
	if (has_other_role && (has_local_role || has_local_object))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot change replicated and local privileges in the same statement"),
				 errdetail("Privileges on built-in objects are replicated, but the statement also names %s "
						   "that exists only on this node.",
						   has_local_role ? "a role" : "an object"),
				 errhint("Use a separate statement for each role and object." PHYSICAL_MODE_HINT)));
	return has_local_role || has_local_object ? PLACED_LOCAL : PLACED_REPLICATED;
}

static Placement place_grant(GrantStmt *grant)
{
	Placements placements;

	if (grant->objtype == OBJECT_PARAMETER_ACL)
		return replicates_server_changes() ? place_builtin_grant(grant, false) : PLACED_LOCAL;
	if (grant->objtype == OBJECT_LARGEOBJECT || grant->objtype == OBJECT_TABLESPACE)
		return PLACED_LOCAL;
	placements =
		place_objects(grant->targtype == ACL_TARGET_OBJECT ? grant->objtype : OBJECT_SCHEMA, grant->objects);
	if (placements == PLACEMENT_BIT(PLACED_NOWHERE)) /* TOAST tables and their schema */
		return PLACED_LOCAL;
	if (grant->objtype == OBJECT_DATABASE && paxoskv_new_objects == NEW_OBJECTS_LOCAL)
		return PLACED_LOCAL;
	if ((placements & ~PLACEMENT_BIT(PLACED_LOCAL)) == PLACEMENT_BIT(PLACED_BUILTIN) && term_await_claim())
		return place_builtin_grant(grant, HAS(placements, PLACED_LOCAL));
	return only_placement(placements);
}

static Placement place_role_membership(Placements roles)
{
	if (HAS(roles, PLACED_LOCAL) && paxoskv_new_objects == NEW_OBJECTS_LOCAL)
		return PLACED_LOCAL;
	return HAS(roles, PLACED_REPLICATED) ? PLACED_REPLICATED : PLACED_LOCAL;
}

static Placement place_grant_role(const GrantRoleStmt *grant)
{
	Placements roles = place_roles(grant->grantee_roles);
	ListCell *cell;

	foreach (cell, grant->granted_roles)
	{
		const char *name = lfirst_node(AccessPriv, cell)->priv_name;

		roles |=
			PLACEMENT_BIT(object_placement(AuthIdRelationId, name ? get_role_oid(name, true) : InvalidOid));
	}
	return place_role_membership(roles);
}

static Placement place_default_privileges(const AlterDefaultPrivilegesStmt *alter)
{
	List *roles = roles_of_options(alter->options);
	Placements owners =
		roles != NIL ? place_roles(roles) : PLACEMENT_BIT(object_placement(AuthIdRelationId, GetUserId()));
	ListCell *cell;

	foreach (cell, alter->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "schemas") == 0)
			return only_placement(place_objects(OBJECT_SCHEMA, (List *) lfirst_node(DefElem, cell)->arg));
	/* Without a schema, they apply to the owner's future replicated objects, too. */
	return owners == PLACEMENT_BIT(PLACED_BUILTIN) ? PLACED_REPLICATED : only_placement(owners);
}

static Placement place_role_settings(const AlterRoleSetStmt *alter)
{
	if (alter->database != NULL && !is_this_database(alter->database))
		return PLACED_LOCAL;
	if (alter->role == NULL)
		return alter->database != NULL ? place_new_object() : PLACED_LOCAL;
	return only_placement(place_roles(list_make1(alter->role)));
}

static Placement place_create_extension(const CreateExtensionStmt *create)
{
	ListCell *cell;

	if (strcmp(create->extname, PAXOSKV_EXTENSION) == 0)
		return PLACED_LOCAL;
	foreach (cell, create->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "schema") == 0 &&
			HAS(place_schema(defGetString(lfirst(cell))), PLACED_LOCAL))
			return PLACED_LOCAL;
	return PLACED_NOWHERE;
}

static Placement place_extension_member(const AlterExtensionContentsStmt *alter)
{
	return HAS(place_object(alter->objtype, alter->object), PLACED_REPLICATED) ? PLACED_REPLICATED
																			   : PLACED_NOWHERE;
}

ListedKind rename_listed_kind(const RenameStmt *rename)
{
	static const int kinds[][2] = {{OBJECT_SCHEMA, LISTED_SCHEMA},
								   {OBJECT_ROLE, LISTED_ROLE},
								   {OBJECT_EVENT_TRIGGER, LISTED_EVENT_TRIGGER},
								   {OBJECT_LANGUAGE, LISTED_LANGUAGE},
								   {OBJECT_FOREIGN_SERVER, LISTED_SERVER},
								   {OBJECT_FDW, LISTED_WRAPPER}};

	for (int i = 0; i < (int) lengthof(kinds); i++)
		if (kinds[i][0] == (int) rename->renameType)
			return (ListedKind) kinds[i][1];
	return 0;
}

static Placement place_rename(const RenameStmt *rename)
{
	if (rename->relation != NULL)
		return only_placement(place_relation(rename->relation));
	if (rename->renameType == OBJECT_SCHEMA || rename->renameType == OBJECT_ROLE)
		return only_placement(place_object(rename->renameType, (Node *) makeString(rename->subname)));
	if (rename_listed_kind(rename) != 0)
		return only_placement(place_object(rename->renameType, rename->object));
	return rename->renameType == OBJECT_DATABASE ? PLACED_LOCAL : PLACED_NOWHERE;
}

/* An object cannot move into or out of a replicated schema: the other nodes would not have it, or would keep it. */
static Placement place_set_schema(const AlterObjectSchemaStmt *alter)
{
	Node *object = alter->relation != NULL ? (Node *) alter->relation : alter->object;
	Placements from = place_object(alter->objectType, object);
	Placements to = place_schema(alter->newschema);

	if (HAS(from | to, PLACED_REPLICATED) && HAS(from | to, PLACED_BUILTIN))
		refuse_mixed_statement();
	return only_placement(from | to);
}

bool statement_reassigns_paxoskv(const Node *statement)
{
	ListCell *cell;

	foreach (cell, IsA(statement, ReassignOwnedStmt) ? ((const ReassignOwnedStmt *) statement)->roles : NIL)
		if (role_owns_part_of_paxoskv(get_rolespec_oid(lfirst(cell), false)))
			return true;
	return false;
}

static Placement place_statement_on_roles(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateRoleStmt:
			return place_new_object();
		case T_AlterRoleStmt:
			return place_role_membership(place_roles(statement_roles(statement)));
		case T_AlterRoleSetStmt:
			return place_role_settings((AlterRoleSetStmt *) statement);
		case T_GrantRoleStmt:
			return place_grant_role((GrantRoleStmt *) statement);
		case T_ReassignOwnedStmt:
			if (paxoskv_new_objects == NEW_OBJECTS_LOCAL && statement_reassigns_paxoskv(statement))
				return PLACED_LOCAL;
			return only_placement(place_roles(((ReassignOwnedStmt *) statement)->roles));
		case T_DropRoleStmt:
		case T_DropOwnedStmt:
			return only_placement(place_roles(statement_roles(statement)));
		case T_CreateUserMappingStmt:
			return only_placement(
				place_object(OBJECT_FOREIGN_SERVER,
							 (Node *) makeString(((CreateUserMappingStmt *) statement)->servername)));
		case T_AlterDefaultPrivilegesStmt:
			return place_default_privileges((AlterDefaultPrivilegesStmt *) statement);
		default:
			return PLACED_NOWHERE;
	}
}

static const RangeVar *changed_relation(const Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_AlterTableStmt:
			return ((const AlterTableStmt *) statement)->relation;
		case T_IndexStmt:
			return ((const IndexStmt *) statement)->relation;
		case T_CreateTrigStmt:
			return ((const CreateTrigStmt *) statement)->relation;
		case T_RuleStmt:
			return ((const RuleStmt *) statement)->relation;
		case T_AlterSeqStmt:
			return ((const AlterSeqStmt *) statement)->sequence;
		default:
			return NULL;
	}
}

Oid statement_relation(const Node *statement)
{
	const RangeVar *name = changed_relation(statement);

	return name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;
}

static List *grant_targets(const GrantStmt *grant)
{
	Oid catalog = is_relation_type(grant->objtype) ? RelationRelationId : ProcedureRelationId;
	List *targets = NIL;
	ListCell *name;
	ListCell *cell;

	foreach (name, grant->objects)
		if (grant->targtype == ACL_TARGET_OBJECT)
			targets = lappend(targets, find_object(grant->objtype, lfirst(name)));
		else
			foreach (cell, objects_in_schema(get_namespace_oid(strVal(lfirst(name)), false)))
				if (((ObjectAddress *) lfirst(cell))->classId == catalog)
					targets = lappend(targets, lfirst(cell));
	return targets;
}

List *statement_targets(Node *statement)
{
	List *targets = NIL;
	ListCell *cell;

	if (IsA(statement, GrantStmt))
		return grant_targets((GrantStmt *) statement);
	if (IsA(statement, CommentStmt))
		return list_make1(
			find_object(((CommentStmt *) statement)->objtype, ((CommentStmt *) statement)->object));
	if (IsA(statement, GrantRoleStmt))
		foreach (cell, ddl_named_roles(statement))
			targets = lappend(targets, object_address(AuthIdRelationId, lfirst_oid(cell)));
	return targets;
}

Placement statement_placement(Node *statement)
{
	if (changed_relation(statement) != NULL)
		return only_placement(place_relation(changed_relation(statement)));
	switch (nodeTag(statement))
	{
		case T_CreateStmt:
			return only_placement(place_new_relation(((CreateStmt *) statement)->relation));
		case T_CreateTableAsStmt:
			return only_placement(place_new_relation(((CreateTableAsStmt *) statement)->into->rel));
		case T_CreateSeqStmt:
			return only_placement(place_new_relation(((CreateSeqStmt *) statement)->sequence));
		case T_ViewStmt: /* a view on a temporary table becomes temporary */
			return HAS(place_new_relation(((ViewStmt *) statement)->view), PLACED_LOCAL) ? PLACED_LOCAL
																						 : PLACED_NOWHERE;
		case T_CreateSchemaStmt:
			return paxoskv_new_objects == NEW_OBJECTS_LOCAL ? PLACED_LOCAL : PLACED_NOWHERE;
		case T_CreateExtensionStmt:
			return place_create_extension((CreateExtensionStmt *) statement);
		case T_AlterExtensionStmt:
			return only_placement(place_object(
				OBJECT_EXTENSION, (Node *) makeString(((AlterExtensionStmt *) statement)->extname)));
		case T_AlterExtensionContentsStmt:
			return place_extension_member((AlterExtensionContentsStmt *) statement);
		case T_AlterDatabaseSetStmt:
			return is_this_database(((AlterDatabaseSetStmt *) statement)->dbname) ? place_new_object()
																				  : PLACED_LOCAL;
		case T_DropStmt:
			if (list_length(((DropStmt *) statement)->objects) == 1 &&
				!is_relation_type(((DropStmt *) statement)->removeType))
				return PLACED_NOWHERE;
			return only_placement(
				place_objects(((DropStmt *) statement)->removeType, ((DropStmt *) statement)->objects));
		case T_CommentStmt:
			return only_placement(
				place_object(((CommentStmt *) statement)->objtype, ((CommentStmt *) statement)->object));
		case T_SecLabelStmt: /* label providers are loaded per server */
			return PLACED_LOCAL;
		case T_GrantStmt:
			return place_grant((GrantStmt *) statement);
		case T_RenameStmt:
			return place_rename((RenameStmt *) statement);
		case T_AlterObjectSchemaStmt:
			return place_set_schema((AlterObjectSchemaStmt *) statement);
		default:
			return place_statement_on_roles(statement);
	}
}
