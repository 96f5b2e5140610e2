/*
 * adaptation.c - changes a replayed statement, where it would otherwise fail or have another result than on the primary.
 *
 * A replayed REVOKE, unlike one in a dump, cascades, because only local roles can depend on what the primary has revoked without CASCADE
 * (M27).
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_inherits.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "libs/command/row.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/replay/adaptation.h"
#include "frozen/logical/replay/replay.h"

Oid replay_kept_login = InvalidOid;

static char *local_role_name(char *name, const List *fields)
{
	if (strcmp(name, list_nth(fields, DDL_BOOTSTRAP_ROLE)) == 0)
		return GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false);
	return name;
}

Oid replay_ddl_role(const List *fields)
{
	return get_role_oid(local_role_name(list_nth(fields, DDL_ROLE), fields), false);
}

/* The session's user, the bootstrap superuser and the database may have other names here. */
static void adapt_names(Node *statement, const List *fields)
{
	ListCell *cell;

	foreach (cell, statement_roles(statement))
	{
		RoleSpec *role = lfirst(cell);

		if (role->roletype == ROLESPEC_SESSION_USER)
			*role = (RoleSpec){T_RoleSpec, ROLESPEC_CSTRING, list_nth(fields, DDL_SESSION_ROLE), -1};
		if (role->roletype == ROLESPEC_CSTRING)
			role->rolename = local_role_name(role->rolename, fields);
	}
	foreach (cell, IsA(statement, GrantRoleStmt) ? ((GrantRoleStmt *) statement)->granted_roles : NIL)
		lfirst_node(AccessPriv, cell)->priv_name =
			local_role_name(lfirst_node(AccessPriv, cell)->priv_name, fields);
	if (IsA(statement, GrantStmt) && ((GrantStmt *) statement)->objtype == OBJECT_DATABASE)
		((GrantStmt *) statement)->objects = list_make1(makeString(get_database_name(MyDatabaseId)));
	if (IsA(statement, AlterOwnerStmt) && ((AlterOwnerStmt *) statement)->objectType == OBJECT_DATABASE)
		((AlterOwnerStmt *) statement)->object = (Node *) makeString(get_database_name(MyDatabaseId));
	if (IsA(statement, AlterDatabaseStmt))
		((AlterDatabaseStmt *) statement)->dbname = get_database_name(MyDatabaseId);
	if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_DATABASE)
		((CommentStmt *) statement)->object = (Node *) makeString(get_database_name(MyDatabaseId));
}

static PartitionBoundSpec *parse_bound(const char *bound)
{
	int settings = NewGUCNestLevel();
	RawStmt *raw;

	(void) set_config_option("standard_conforming_strings", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	raw = linitial(raw_parser(psprintf("CREATE TABLE p PARTITION OF t %s", bound), RAW_PARSE_DEFAULT));
	AtEOXact_GUC(true, settings);
	return castNode(CreateStmt, raw->stmt)->partbound;
}

static Node *null_literal(void)
{
	A_Const *literal = makeNode(A_Const);

	literal->isnull = true;
	literal->location = -1;
	return (Node *) literal;
}

/* This node's position may lie outside the new bounds.  The primary's follows at the end of the transaction. */
static List *adapt_sequence_options(List *options)
{
	bool has_bounds = false;
	ListCell *cell;

	foreach (cell, options)
	{
		const char *option = lfirst_node(DefElem, cell)->defname;

		if (strcmp(option, "restart") == 0)
			return options;
		has_bounds |=
			strcmp(option, "minvalue") == 0 || strcmp(option, "maxvalue") == 0 || strcmp(option, "as") == 0;
	}
	return has_bounds ? lappend(options, makeDefElem("restart", NULL, -1)) : options;
}

static void adapt_alter_table(AlterTableStmt *alter, const char *result)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		AlterTableCmd *command = lfirst(cell);

		if (command->subtype == AT_DropColumn || command->subtype == AT_DropConstraint)
			command->behavior = DROP_CASCADE; /* this node may have local views */
		if (command->subtype == AT_SetIdentity)
			command->def = (Node *) adapt_sequence_options((List *) command->def);
		/* The table has been emptied, and the expression may use objects that only the primary has. */
		if (command->subtype == AT_AlterColumnType && result != NULL &&
			castNode(ColumnDef, command->def)->raw_default != NULL)
			castNode(ColumnDef, command->def)->raw_default = null_literal();
		if (command->subtype == AT_AttachPartition && result != NULL)
			castNode(PartitionCmd, command->def)->bound = parse_bound(result);
	}
}

static bool is_invalid_index(Oid relation)
{
	return get_rel_relkind(relation) == RELKIND_INDEX && !get_index_isvalid(relation);
}

void replay_drop_invalid_index(Oid table, const char *name)
{
	ObjectAddress index = {RelationRelationId, get_relname_relid(name, get_rel_namespace(table)), 0};

	if (!is_invalid_index(index.objectId))
		return;
	/* A local REINDEX CONCURRENTLY may finish during this wait. */
	LockRelationOid(table, AccessExclusiveLock);
	if (is_invalid_index(index.objectId))
		performDeletion(&index, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
}

/* An interrupted CREATE INDEX CONCURRENTLY, as the primary or in the index builder, may have left an index of that name. */
static void adapt_index(IndexStmt *index, char *name, const List *column_names)
{
	List *columns = list_concat_copy(index->indexParams, index->indexIncludingParams);

	for (int i = 0; i < Min(list_length(columns), list_length(column_names)); i++)
		list_nth_node(IndexElem, columns, i)->indexcolname = list_nth(column_names, i);
	index->concurrent = false;
	if (name == NULL)
		return;
	index->idxname = name;
	replay_drop_invalid_index(RangeVarGetRelid(index->relation, ShareLock, false), name);
}

static void remove_option(List **options, const char *name)
{
	ListCell *cell;

	foreach (cell, *options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			*options = foreach_delete_current(*options, cell);
}

/* CREATE TABLE AS arrives as a list of columns, whose types and collations may be in schemas that its role cannot search. */
static void resolve_column_types(CreateStmt *create)
{
	Identity identity = replay_become(BOOTSTRAP_SUPERUSERID);
	ListCell *cell;

	foreach (cell, create->tableElts)
	{
		ColumnDef *column = lfirst(cell);
		int32 modifier;
		Oid type;

		if (!IsA(column, ColumnDef) || column->typeName == NULL)
			continue;
		if (column->collClause != NULL && list_length(column->collClause->collname) == 2)
		{
			column->collOid = get_collation_oid(column->collClause->collname, false);
			column->collClause = NULL;
		}
		if (list_length(column->typeName->names) != 2 ||
			strcmp(strVal(linitial(column->typeName->names)), "pg_catalog") == 0)
			continue;
		typenameTypeIdAndMod(NULL, column->typeName, &type, &modifier);
		column->typeName = makeTypeNameFromOid(type, modifier);
	}
	replay_restore(identity);
}

#define DEFAULT_VERSION "SELECT default_version FROM pg_available_extensions WHERE name = $1"
#define INSTALLABLE_VERSIONS "SELECT version FROM pg_available_extension_versions WHERE name = $1"
#define REACHABLE_VERSIONS                                                                                   \
	"SELECT target FROM pg_extension, pg_extension_update_paths(extname) WHERE extname = $1 AND source = "   \
	"extversion "                                                                                            \
	"AND path IS NOT NULL UNION ALL SELECT extversion FROM pg_extension WHERE extname = $1"

/*
 * A package may have been upgraded since a copy's statement ran.  Like pg_restore, we then take the version that it has.  Returns false
 * if the statement has to be skipped.
 */
bool adapt_extension_version(Node *statement)
{
	bool creates = IsA(statement, CreateExtensionStmt);
	const char *name;
	List **options;
	ListCell *cell;

	if (!creates && !IsA(statement, AlterExtensionStmt))
		return true;
	name =
		creates ? ((CreateExtensionStmt *) statement)->extname : ((AlterExtensionStmt *) statement)->extname;
	options = creates ? &((CreateExtensionStmt *) statement)->options
					  : &((AlterExtensionStmt *) statement)->options;
	foreach (cell, *options)
	{
		const char *version = strcmp(lfirst_node(DefElem, cell)->defname, "new_version") == 0
								  ? defGetString(lfirst(cell))
								  : NULL;

		if (version == NULL || find_name(catalog_query(DEFAULT_VERSION, name), version) != NULL ||
			find_name(catalog_query(creates ? INSTALLABLE_VERSIONS : REACHABLE_VERSIONS, name), version) !=
				NULL)
			continue;
		ereport(
			WARNING,
			(errmsg("paxoskv cannot install version \"%s\" of extension \"%s\", and uses another one",
					version, name),
			 errhint("If other nodes still have that version, run ALTER EXTENSION UPDATE on the primary.")));
		*options = list_delete_cell(*options, cell);
		return creates;
	}
	return true;
}

void adapt_statement(Node *statement, const List *fields)
{
	char *result = list_nth(fields, DDL_RESULT);

	adapt_names(statement, fields);
	if (IsA(statement, AlterTableStmt))
		adapt_alter_table((AlterTableStmt *) statement, result);
	else if (IsA(statement, IndexStmt))
		adapt_index((IndexStmt *) statement, result, step_attachment(fields, ATTACHED_INDEX_COLUMNS));
	/*
	 * A function's settings are copied from the primary.  FROM CURRENT would mean something else here, a setting's library may not be
	 * loaded, and "role" cannot even be validated in a security-restricted operation.
	 */
	else if (IsA(statement, CreateFunctionStmt) && result != NULL)
		remove_option(&((CreateFunctionStmt *) statement)->options, "set");
	else if (IsA(statement, AlterFunctionStmt) && result != NULL)
		remove_option(&((AlterFunctionStmt *) statement)->actions, "set");
	else if (IsA(statement, AlterRoleStmt) && OidIsValid(replay_kept_login) &&
			 get_rolespec_oid(((AlterRoleStmt *) statement)->role, true) == replay_kept_login)
	{
		remove_option(&((AlterRoleStmt *) statement)->options, "password");
		remove_option(&((AlterRoleStmt *) statement)->options, "validUntil");
		remove_option(&((AlterRoleStmt *) statement)->options, "canlogin");
	}
	else if (IsA(statement, AlterSeqStmt))
		((AlterSeqStmt *) statement)->options = adapt_sequence_options(((AlterSeqStmt *) statement)->options);
	else if ((IsA(statement, CreateStmt) || IsA(statement, CreateForeignTableStmt)) &&
			 ((CreateStmt *) statement)->partbound != NULL && result != NULL)
		((CreateStmt *) statement)->partbound = parse_bound(result);
	else if (IsA(statement, CreateStmt))
		resolve_column_types((CreateStmt *) statement);
	else if (IsA(statement, CreateForeignTableStmt) && result != NULL)
		((CreateStmt *) statement)->relation->schemaname = result; /* IMPORT FOREIGN SCHEMA omits it */
	else if (IsA(statement, DropOwnedStmt))
		((DropOwnedStmt *) statement)->behavior = DROP_CASCADE;
	/* A local role's membership or privilege may depend on one that is revoked. */
	else if (IsA(statement, GrantRoleStmt))
		((GrantRoleStmt *) statement)->behavior = DROP_CASCADE;
	/* A dump, however, may revoke a privilege only to grant it again. */
	else if (IsA(statement, GrantStmt) && !replay_suspends_domains)
		((GrantStmt *) statement)->behavior = DROP_CASCADE;
	else if (IsA(statement, CreateTableAsStmt))
		((CreateTableAsStmt *) statement)->into->skipData = true;
	else if (IsA(statement, DropStmt))
	{
		DropStmt *drop = (DropStmt *) statement;

		/* The primary may have had an invalid index that no other node has, and this node may have local views. */
		drop->missing_ok |= drop->removeType == OBJECT_INDEX;
		drop->behavior = DROP_CASCADE;
		drop->concurrent = false;
	}
}

static bool alter_sets_default(const AlterTableStmt *alter, const char *column)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		const AlterTableCmd *command = lfirst(cell);

		if (command->subtype == AT_ColumnDefault && command->def != NULL &&
			strcmp(command->name, column) == 0)
			return true;
	}
	return false;
}

static char *decode_added_values(const char *hex)
{
	char *values = palloc(strlen(hex) / 2 + 1);

	if (!row_is_whole(values, (uint32) hex_decode(hex, strlen(hex), values)))
		step_refuse_malformed();
	return values;
}

AlterTableStmt *adapt_defaults(AlterTableStmt *alter, const char *values)
{
	AlterTableStmt *restore =
		(AlterTableStmt *) added_columns_substitute((Node *) alter, decode_added_values(values));
	ListCell *cell;

	if (restore == NULL)
		return NULL;
	foreach (cell, restore->cmds)
		if (alter_sets_default(alter, lfirst_node(AlterTableCmd, cell)->name))
			restore->cmds = foreach_delete_current(restore->cmds, cell);
	return restore->cmds != NIL ? restore : NULL;
}

static bool is_new_column(const StatementEffects *effects, Oid table, const char *name)
{
	return effects_have_created(effects, (ObjectAddress){RelationRelationId, table, get_attnum(table, name)});
}

/* A child that already had such a column keeps its own default, so if there is one, the statement cannot simply recurse. */
List *default_restorers(AlterTableStmt *restore, Oid table, const StatementEffects *effects)
{
	List *statements = NIL;
	bool can_recurse = true;
	ListCell *member;
	ListCell *cell;

	foreach (member, find_all_inheritors(table, AccessExclusiveLock, NULL))
	{
		AlterTableStmt *own = makeNode(AlterTableStmt);
		Oid id = lfirst_oid(member);

		own->objtype = OBJECT_TABLE;
		own->relation = makeRangeVar(get_namespace_name(get_rel_namespace(id)), get_rel_name(id), -1);
		own->relation->inh = false;
		foreach (cell, restore->cmds)
			if (is_new_column(effects, id, lfirst_node(AlterTableCmd, cell)->name))
				own->cmds = lappend(own->cmds, copyObjectImpl(lfirst(cell)));
		can_recurse &= list_length(own->cmds) == list_length(restore->cmds);
		if (own->cmds != NIL)
			statements = lappend(statements, own);
	}
	return can_recurse ? list_make1(restore) : statements;
}
