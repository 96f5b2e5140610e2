/*
 * utility.c - which utility commands are refused, and why.
 *
 * Most changes of a protected table's definition would be caught by the object access hook too; here they are
 * refused before they take a lock, and some that it does not see.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "nodes/value.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "store/catalog/store_tables.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/client.h"
#include "store/protect/protect.h"
#include "store/shared/settings.h"

static Oid relation_named(const RangeVar *name)
{
	return name ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;
}

static void check_definition_of(const RangeVar *name)
{
	Oid relation = relation_named(name);

	if (protect_is_protected(relation))
		protect_refuse_definition(relation);
}

/* ---------------------------------------------------------------- leaving the cluster */

/* Until its log is read, a server that may be a member counts as one. */
static bool is_starting(void)
{
	NodeStatus status;

	client_status(&status);
	return strcmp(status.role, "starting") == 0;
}

/* What is asked right after the server's start waits for the moments until it is known whether it is a member. */
static void wait_for_start(void)
{
	for (int i = 0; i < 500 && is_starting(); i++)
	{
		CHECK_FOR_INTERRUPTS();
		pg_usleep(10000);
	}
}

static bool is_member(void)
{
	wait_for_start();
	return client_is_member() || is_starting();
}

/* 55006: what would take the store away under a running member; "what" is the object as a message names it. */
static void refuse_while_member(const char *action, const char *what, const char *name)
{
	if (!client_is_member())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE), errmsg("cannot %s %s \"%s\" yet", action, what, name),
				 errdetail("paxoskv is still starting, and has not determined whether this server is a "
						   "member of a cluster."),
				 errhint("Retry in a moment. If this persists, see column \"detail\" of paxos_status().")));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE), errmsg("cannot %s %s \"%s\"", action, what, name),
			 errdetail("This server is a member of a paxoskv cluster, whose data depends on it."),
			 errhint("If the other nodes are to continue, call paxos_remove_node() first. Then, to discard "
					 "this server's data permanently, remove paxoskv from shared_preload_libraries, restart "
					 "the server, delete its log (paxoskv.log_directory), and repeat the command.")));
}

static void check_database_use(const char *action, const char *name)
{
	if (name != NULL && strcmp(paxoskv_database, name) == 0 && is_member())
		refuse_while_member(action, "database", name);
}

/* 55006 at once, where the server would first wait some seconds for the apply worker to go. */
static void check_database_copy(const char *action, const char *name)
{
	if (name != NULL && strcmp(paxoskv_database, name) == 0 && client_is_member())
		ereport(ERROR, (errcode(ERRCODE_OBJECT_IN_USE), errmsg("cannot %s database \"%s\"", action, name),
						errdetail("The paxoskv apply worker is connected to it."),
						errhint("Remove paxoskv from shared_preload_libraries and restart the server; then "
								"repeat the command, put paxoskv back, and restart again.")));
}

/* The text of a CREATE or ALTER DATABASE option; NULL: it is not there. */
static const char *option_text(List *options, const char *name)
{
	ListCell *cell;

	foreach (cell, options)
	{
		DefElem *option = lfirst(cell);

		if (strcmp(option->defname, name) == 0 && option->arg != NULL && IsA(option->arg, String))
			return strVal(option->arg);
	}
	return NULL;
}

static bool names_extension(const DropStmt *drop)
{
	ListCell *cell;

	if (drop->removeType != OBJECT_EXTENSION)
		return false;
	foreach (cell, drop->objects)
		if (strcmp(strVal(lfirst(cell)), PAXOSKV_EXTENSION) == 0)
			return true;
	return false;
}

bool protect_drops_extension(const Node *command)
{
	return IsA(command, DropStmt) && names_extension((const DropStmt *) command);
}

/* The object access hook would refuse this too, but could only name one of the extension's tables. */
static void check_drop_schemas(const List *schemas)
{
	Oid extension = get_extension_oid(PAXOSKV_EXTENSION, true);
	ListCell *cell;

	if (!OidIsValid(extension) || !client_in_store_database())
		return;
	foreach (cell, schemas)
		if (get_namespace_oid(strVal(lfirst(cell)), true) == extension_schema(extension))
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("cannot drop schema \"%s\" because it contains extension \"%s\"",
							strVal(lfirst(cell)), PAXOSKV_EXTENSION),
					 errdetail("That would also drop the tables in which paxoskv stores replicated data."),
					 errhint("Drop the other objects in the schema instead. DROP OWNED BY drops all that "
							 "a role owns in this database.")));
}

static void check_drop(const DropStmt *drop)
{
	ListCell *cell;

	if (drop->removeType == OBJECT_SCHEMA && drop->behavior == DROP_CASCADE)
		check_drop_schemas(drop->objects);
	if (names_extension(drop) && client_in_store_database() && is_member() &&
		OidIsValid(get_extension_oid(PAXOSKV_EXTENSION, true)))
		refuse_while_member("drop", "extension", PAXOSKV_EXTENSION);
	if (drop->removeType != OBJECT_TABLE && drop->removeType != OBJECT_INDEX)
		return;
	foreach (cell, drop->objects)
	{
		Oid relation = relation_named(makeRangeVarFromNameList(lfirst(cell)));

		if (!protect_is_protected(relation))
			continue;
		if (get_rel_relkind(relation) != RELKIND_RELATION)
			protect_refuse_definition(relation);
		if (client_in_store_database()) /* elsewhere the server says that the extension requires it */
			protect_refuse_drop(relation);
	}
}

/* Taking a table out of the extension would take the protection away; so would a new name of the schema. */
static void refuse_extension_change(const char *what, const char *name)
{
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("cannot change %s \"%s\"", what, name),
					errdetail("Its tables hold replicated data, and paxoskv looks them up by name."),
					errhint("Only ALTER EXTENSION ... UPDATE can change the extension's objects.")));
}

/*
 * A superuser's tool calls our functions by their qualified names, so a new schema of that name would get its calls.
 */
static void check_function_schema(const char *name)
{
	Oid extension = get_extension_oid(PAXOSKV_EXTENSION, true);

	if (OidIsValid(extension) && MyProcPort != NULL && !superuser() && client_in_store_database() &&
		get_namespace_oid(name, true) == extension_schema(extension))
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
						errmsg("permission denied to rename schema \"%s\"", name),
						errdetail("It contains extension \"%s\".", PAXOSKV_EXTENSION),
						errhint("Rename it as a superuser.")));
}

static void check_rename(const RenameStmt *rename)
{
	if (rename->renameType == OBJECT_DATABASE)
		check_database_use("rename", rename->subname);
	else if (rename->renameType == OBJECT_ROLE)
		protect_check_role_name(rename->subname, "rename");
	else if (rename->renameType == OBJECT_SCHEMA && strcmp(rename->subname, PAXOSKV_SCHEMA) == 0 &&
			 OidIsValid(get_extension_oid(PAXOSKV_EXTENSION, true)))
		refuse_extension_change("schema", PAXOSKV_SCHEMA);
	else if (rename->renameType == OBJECT_SCHEMA)
		check_function_schema(rename->subname);
	else
		check_definition_of(rename->relation);
}

/* ---------------------------------------------------------------- rows and locks */

static void check_truncate(const TruncateStmt *truncate)
{
	ListCell *cell;

	foreach (cell, truncate->relations)
	{
		Oid relation = relation_named(lfirst(cell));

		if (protect_keeps_state(relation))
			protect_refuse_rows(relation);
	}
}

/* base_read() waits for loads by locking paxoskv.kv, so a load into any other table needs that lock too. */
static bool begin_load(void)
{
	LockRelationOid(store_relation_id("kv"), RowExclusiveLock);
	return client_begin_load();
}

/*
 * COPY has no executor start.  A superuser may load a node that belongs to no cluster yet.  The lock is the one
 * that COPY takes first itself, and keeps the name's meaning until then.
 */
static void check_copy(const CopyStmt *copy)
{
	Oid relation;

	if (!copy->is_from && copy->relation != NULL)
		protect_check_read(RangeVarGetRelid(copy->relation, NoLock, true));
	if (!copy->is_from)
		return;
	/* without the lock, which the start may need */
	if (superuser() && protect_keeps_state(RangeVarGetRelid(copy->relation, NoLock, true)))
		wait_for_start();
	relation = RangeVarGetRelid(copy->relation, RowExclusiveLock, true);
	if (!protect_keeps_state(relation) ||
		(superuser() && !is_member() && !protect_store_has_state() && begin_load()))
		return;
	if (!client_in_store_database())
		protect_refuse_rows(relation);
	protect_refuse_copy(relation);
}

static const char *lock_command(LOCKMODE mode)
{
	switch (mode)
	{
		case ShareLock:
			return "LOCK IN SHARE MODE";
		case ShareRowExclusiveLock:
			return "LOCK IN SHARE ROW EXCLUSIVE MODE";
		case ExclusiveLock:
			return "LOCK IN EXCLUSIVE MODE";
		default:
			return "LOCK IN ACCESS EXCLUSIVE MODE";
	}
}

/* What a LOCK reaches: the relations of a view's query, and of the views in it. */
typedef struct LockWalk
{
	LOCKMODE mode;
	List *views; /* on the way here */
} LockWalk;

static void check_lock_of(Oid relation, LockWalk *walk);

static bool walk_view(Node *node, LockWalk *walk)
{
	ListCell *cell;

	if (node == NULL)
		return false;
	if (IsA(node, Query))
	{
		foreach (cell, ((Query *) node)->rtable)
		{
			RangeTblEntry *entry = lfirst(cell);

			if (entry->rtekind == RTE_RELATION)
				check_lock_of(entry->relid, walk);
		}
		return query_tree_walker((Query *) node, walk_view, walk, QTW_IGNORE_JOINALIASES);
	}
	return expression_tree_walker(node, walk_view, walk);
}

static void check_lock_of(Oid relation, LockWalk *walk)
{
	Relation view;

	check_stack_depth();
	if (protect_keeps_state(relation))
		protect_refuse_table_lock(relation, lock_command(walk->mode));
	if (get_rel_relkind(relation) != RELKIND_VIEW || list_member_oid(walk->views, relation))
		return;
	walk->views = lappend_oid(walk->views, relation);
	view = try_table_open(relation, AccessShareLock);
	if (view == NULL)
		return;
	if (view->rd_rules != NULL)
		walk_view((Node *) get_view_query(view), walk);
	table_close(view, AccessShareLock);
}

static void check_lock(const LockStmt *lock)
{
	LockWalk walk = {lock->mode, NIL};
	ListCell *cell;

	if (lock->mode < ShareLock)
		return;
	foreach (cell, lock->relations)
		check_lock_of(relation_named(lfirst(cell)), &walk);
}

/* Harmless as commands of their own: the lock goes when they end, which in a client's pipeline is not by itself. */
static void check_rewrite(const RangeVar *name, const char *command, bool is_top_level)
{
	Oid relation = relation_named(name);

	if (!protect_keeps_state(relation))
		return;
	if (IsInTransactionBlock(is_top_level))
		protect_refuse_table_lock(relation, command);
	MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT;
}

static void check_alter(const AlterTableStmt *alter, bool is_top_level)
{
	Oid relation = relation_named(alter->relation);

	if (!protect_is_protected(relation))
		return;
	if (!protect_only_adjusts(alter))
		protect_refuse_definition(relation);
	if (protect_keeps_state(relation) && IsInTransactionBlock(is_top_level))
		protect_refuse_table_lock(relation, "ALTER TABLE");
}

/*
 * Planning a statement on a table computes the constant parts of its statistics' expressions: in the apply worker, with
 * a superuser's rights, and an error there would stop it.
 */
static void check_statistics(const CreateStatsStmt *statistics)
{
	ListCell *cell;
	bool computes = false;

	foreach (cell, statistics->exprs)
		computes |= lfirst_node(StatsElem, cell)->expr != NULL;
	if (!computes)
		return;
	foreach (cell, statistics->relations)
	{
		Oid relation = IsA(lfirst(cell), RangeVar) ? relation_named(lfirst(cell)) : InvalidOid;

		if (protect_is_protected(relation))
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
							errmsg("cannot create expression statistics on table \"%s.%s\"", PAXOSKV_SCHEMA,
								   get_rel_name(relation)),
							errdetail("The apply worker would have to compute the expression."),
							errhint("Specify only columns.")));
	}
}

/* PostgreSQL 16 and later say the same, wherever the workers' rights come from. */
static void check_alter_role(const AlterRoleStmt *alter)
{
	ListCell *cell;

	foreach (cell, alter->options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "superuser") == 0 && !boolVal(option->arg) && client_is_member() &&
			get_rolespec_oid(alter->role, true) == BOOTSTRAP_SUPERUSERID)
			ereport(
				ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("permission denied to alter role"),
				 errdetail("The bootstrap superuser must have the SUPERUSER attribute, because the paxoskv "
						   "workers run as that role."),
				 errhint("Use ALTER ROLE ... NOLOGIN to prevent logins. It does not affect the workers.")));
	}
}

static void check_drop_role(const DropRoleStmt *drop)
{
	ListCell *cell;

	foreach (cell, drop->roles)
		protect_check_role_name(lfirst_node(RoleSpec, cell)->rolename, "drop");
}

/* ---------------------------------------------------------------- all */

/* Commands on databases and extensions, rows and locks; false: not one of them. */
static bool check_special(Node *command, bool is_top_level)
{
	switch (nodeTag(command))
	{
		case T_DropdbStmt:
			check_database_use("drop", ((DropdbStmt *) command)->dbname);
			return true;
		case T_AlterDatabaseStmt:
			if (option_text(((AlterDatabaseStmt *) command)->options, "tablespace") != NULL)
				check_database_copy("move", ((AlterDatabaseStmt *) command)->dbname);
			return true;
		case T_CreatedbStmt:
			check_database_copy("copy", option_text(((CreatedbStmt *) command)->options, "template"));
			return true;
		case T_DropStmt:
			check_drop((DropStmt *) command);
			return true;
		case T_RenameStmt:
			check_rename((RenameStmt *) command);
			return true;
		case T_AlterExtensionContentsStmt:
			if (strcmp(((AlterExtensionContentsStmt *) command)->extname, PAXOSKV_EXTENSION) == 0 &&
				!(creating_extension && CurrentExtensionObject == get_extension_oid(PAXOSKV_EXTENSION, true)))
				refuse_extension_change("extension", PAXOSKV_EXTENSION);
			return true;
		case T_TruncateStmt:
			check_truncate((TruncateStmt *) command);
			return true;
		case T_CopyStmt:
			check_copy((CopyStmt *) command);
			return true;
		case T_LockStmt:
			check_lock((LockStmt *) command);
			return true;
		case T_ReindexStmt:
			check_rewrite(((ReindexStmt *) command)->relation, "REINDEX", is_top_level);
			return true;
		case T_ClusterStmt:
			check_rewrite(((ClusterStmt *) command)->relation, "CLUSTER", is_top_level);
			return true;
		default:
			return false;
	}
}

void protect_check_utility(PlannedStmt *statement, bool is_top_level)
{
	Node *command = statement->utilityStmt;

	if (check_special(command, is_top_level))
		return;
	switch (nodeTag(command))
	{
		case T_AlterTableStmt:
			check_alter((AlterTableStmt *) command, is_top_level);
			break;
		case T_AlterObjectDependsStmt:
			check_definition_of(((AlterObjectDependsStmt *) command)->relation);
			break;
		case T_AlterObjectSchemaStmt:
			check_definition_of(((AlterObjectSchemaStmt *) command)->relation);
			break;
		case T_CreateTrigStmt:
			check_definition_of(((CreateTrigStmt *) command)->relation);
			break;
		case T_RuleStmt:
			check_definition_of(((RuleStmt *) command)->relation);
			break;
		case T_CreatePolicyStmt:
			check_definition_of(((CreatePolicyStmt *) command)->table);
			break;
		case T_IndexStmt:
			check_definition_of(((IndexStmt *) command)->relation);
			break;
		case T_CreateStatsStmt:
			check_statistics((CreateStatsStmt *) command);
			break;
		case T_AlterRoleStmt:
			check_alter_role((AlterRoleStmt *) command);
			break;
		case T_DropRoleStmt:
			check_drop_role((DropRoleStmt *) command);
			break;
		default:
			break;
	}
}

/* ---------------------------------------------------------------- locks before privileges */

/*
 * W24.  PostgreSQL locks some relations that a command names before it checks any privilege on them.  While such a request
 * queues behind a reader, apply queues behind the request, so any role could stop the node.  None of these commands is allowed on
 * our tables; the object access hook would refuse them, but only once they have the lock.
 */

static void check_parents(const CreateStmt *create)
{
	ListCell *cell;

	foreach (cell, create->inhRelations)
	{
		Oid parent = relation_named(lfirst(cell));

		/* The owner is told what PostgreSQL would say once it had the lock. */
		if (create->partbound != NULL && protect_is_protected(parent) && compat_owns_relation(parent))
			ereport(ERROR, (errcode(ERRCODE_INVALID_OBJECT_DEFINITION),
							errmsg("\"%s\" is not partitioned", get_rel_name(parent))));
		check_definition_of(lfirst(cell));
	}
}

static void check_referenced(const List *constraints)
{
	ListCell *cell;

	foreach (cell, constraints)
		if (IsA(lfirst(cell), Constraint) && lfirst_node(Constraint, cell)->contype == CONSTR_FOREIGN)
			check_definition_of(lfirst_node(Constraint, cell)->pktable);
}

/* The foreign keys of CREATE TABLE come here too, as an ALTER TABLE of their own. */
static void check_alter_operands(const AlterTableStmt *alter)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		Node *operand = lfirst_node(AlterTableCmd, cell)->def;

		if (operand == NULL)
			continue;
		if (IsA(operand, Constraint))
			check_referenced(list_make1(operand));
		else if (IsA(operand, ColumnDef))
			check_referenced(((ColumnDef *) operand)->constraints);
		else if (IsA(operand, PartitionCmd))
			check_definition_of(((PartitionCmd *) operand)->name);
		else if (IsA(operand, RangeVar)) /* INHERIT */
			check_definition_of((RangeVar *) operand);
	}
}

void protect_check_local_utility(const PlannedStmt *statement)
{
	const Node *command = statement->utilityStmt;

	switch (nodeTag(command))
	{
		case T_AlterTableStmt:
			check_alter_operands((const AlterTableStmt *) command);
			break;
		case T_CreateStmt:
		case T_CreateForeignTableStmt: /* begins with a CreateStmt */
			check_parents((const CreateStmt *) command);
			break;
		case T_CreateTrigStmt:
			check_definition_of(((const CreateTrigStmt *) command)->relation);
			break;
		case T_AlterObjectDependsStmt:
			check_definition_of(((const AlterObjectDependsStmt *) command)->relation);
			break;
		default:
			break;
	}
}
