/*
 * ddl.c - CREATE, ALTER and DROP in schema "replicated" as programs send them.
 *
 * With paxoskv.replicate_definitions they are done as paxos_define() does its text, where names without a schema mean
 * "replicated".  So what a statement names is looked up first, as the session sees it: only what is there, or will be, is done on
 * all nodes.  Temporary tables and those of other schemas stay this node's.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "parser/parse_func.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "tcop/utility.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "shared/settings.h"
#include "sql/arguments.h"
#include "sql/tables/ddl.h"
#include "sql/tables/define.h"
#include "sql/tables/same_everywhere.h"
#include "tables/definition.h"
#include "tables/replicated.h"

/* ---------------------------------------------------------------- what a statement names */

static Oid schema_of(Oid catalog, Oid object)
{
	const ObjectAddress address = {.classId = catalog, .objectId = object};

	return OidIsValid(object) ? get_object_namespace(&address) : InvalidOid;
}

static Oid schema_of_relation(const RangeVar *name)
{
	Oid relation = RangeVarGetRelid(name, NoLock, true);

	return OidIsValid(relation) ? get_rel_namespace(relation) : InvalidOid;
}

static Oid schema_of_names(List *names)
{
	return schema_of_relation(makeRangeVarFromNameList(names));
}

static Oid schema_of_type(Node *name)
{
	TypeName *type = IsA(name, TypeName) ? (TypeName *) name : makeTypeNameFromNameList((List *) name);

	return schema_of(TypeRelationId, LookupTypeNameOid(NULL, type, true));
}

/* InvalidOid: it is not there. */
static Oid schema_of_object(ObjectType type, Node *object)
{
	switch (type)
	{
		case OBJECT_TABLE:
		case OBJECT_INDEX:
		case OBJECT_SEQUENCE:
		case OBJECT_VIEW:
			return schema_of_names((List *) object);
		case OBJECT_COLUMN:
		case OBJECT_TABCONSTRAINT:
		case OBJECT_TRIGGER:
		case OBJECT_POLICY:
			return schema_of_names(list_copy_head((List *) object, list_length((List *) object) - 1));
		case OBJECT_TYPE:
		case OBJECT_DOMAIN:
			return schema_of_type(object);
		case OBJECT_DOMCONSTRAINT:
			/* COMMENT has a type name and the constraint's name; RENAME has the domain's name alone. */
			return schema_of_type(IsA(linitial((List *) object), TypeName) ? linitial((List *) object)
																		   : object);
		case OBJECT_FUNCTION:
		case OBJECT_PROCEDURE:
		case OBJECT_ROUTINE:
			return schema_of(ProcedureRelationId,
							 LookupFuncWithArgs(type, castNode(ObjectWithArgs, object), true));
		case OBJECT_STATISTIC_EXT:
			return schema_of(StatisticExtRelationId, get_statistics_object_oid((List *) object, true));
		default:
			return InvalidOid;
	}
}

/* Whether a name that the session does not find would mean something once names mean what is in schema "replicated". */
static bool is_hidden(ObjectType type, Node *object)
{
	int settings = definition_pin_settings();
	bool found = OidIsValid(schema_of_object(type, object));

	replicated_unpin_settings(settings);
	return found;
}

/* 0A000 where only some are there: others could mean something else than the session does.  Missing ones do not count. */
static Oid schema_of_dropped(const DropStmt *drop)
{
	Oid schema = InvalidOid;
	int n = 0;
	int n_missing = 0;
	ListCell *cell;

	foreach (cell, drop->objects)
	{
		Oid found = schema_of_object(drop->removeType, lfirst(cell));

		if (found == replicated_schema())
			n++;
		else if (OidIsValid(found))
			schema = found;
		else if (!is_hidden(drop->removeType, lfirst(cell)))
			n_missing++;
	}
	if (n > 0 && n + n_missing < list_length(drop->objects))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("one statement cannot drop replicated and other objects"),
						errdetail("What is in schema \"%s\" is dropped on all nodes, the rest on this one.",
								  REPLICATED_SCHEMA),
						errhint("Drop each in a statement of its own.")));
	return n > 0 ? replicated_schema() : schema;
}

/* The relation that it makes; NULL: none. */
static const RangeVar *made_relation(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_CreateStmt:
			return ((const CreateStmt *) command)->relation;
		case T_CreateSeqStmt:
			return ((const CreateSeqStmt *) command)->sequence;
		case T_ViewStmt:
			return ((const ViewStmt *) command)->view;
		default:
			return NULL;
	}
}

/* Likewise a type or function. */
static List *made_names(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_CreateEnumStmt:
			return ((const CreateEnumStmt *) command)->typeName;
		case T_CreateDomainStmt:
			return ((const CreateDomainStmt *) command)->domainname;
		case T_CreateFunctionStmt:
			return ((const CreateFunctionStmt *) command)->funcname;
		default:
			return NIL;
	}
}

/* InvalidOid: it is not there, or the statement defines nothing that could be. */
static Oid schema_of_other(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_AlterEnumStmt:
			return schema_of_type((Node *) ((const AlterEnumStmt *) command)->typeName);
		case T_AlterDomainStmt:
			return schema_of_type((Node *) ((const AlterDomainStmt *) command)->typeName);
		case T_RenameStmt:
			return schema_of_object(((const RenameStmt *) command)->renameType,
									((const RenameStmt *) command)->object);
		case T_CommentStmt:
			return schema_of_object(((const CommentStmt *) command)->objtype,
									((const CommentStmt *) command)->object);
		case T_DropStmt:
			return schema_of_dropped((const DropStmt *) command);
		default:
			return InvalidOid;
	}
}

static Oid schema_of_command(const Node *command)
{
	char *name;

	if (made_relation(command) != NULL)
		return RangeVarGetCreationNamespace(made_relation(command));
	if (made_names(command) != NIL)
		return QualifiedNameGetCreationNamespace(made_names(command), &name);
	if (statement_changed_relation(command) != NULL)
		return schema_of_relation(statement_changed_relation(command));
	return schema_of_other(command);
}

/* Whether another node could just have made what it names in that schema. */
static bool may_be_made(const char *text)
{
	List *path = fetch_search_path(false);
	bool result = list_member_oid(path, replicated_schema()) || strstr(text, REPLICATED_SCHEMA) != NULL;

	list_free(path);
	return result;
}

bool ddl_is_ours(const PlannedStmt *command, const char *text)
{
	Oid schema;

	if (!paxoskv_replicate_definitions || !OidIsValid(replicated_schema()) ||
		!same_everywhere_may_run(command->utilityStmt))
		return false;
	schema = schema_of_command(command->utilityStmt);
	if (!OidIsValid(schema) && !IsTransactionBlock() && may_be_made(text))
	{
		client_wait_for_read(READ_LINEARIZABLE);
		AcceptInvalidationMessages();
		schema = schema_of_command(command->utilityStmt);
	}
	return schema == replicated_schema();
}

/* ---------------------------------------------------------------- running it */

/* Without what stands before and behind it. */
static char *own_text(const PlannedStmt *command, const char *text)
{
	const char *begin = text + Max(command->stmt_location, 0);
	size_t length = command->stmt_len > 0 ? (size_t) command->stmt_len : strlen(begin);

	for (; length > 0 && isspace((unsigned char) *begin); length--)
		begin++;
	return pnstrdup(begin, length);
}

/* Nodes read the text by settings of their own (tables/definition.c). */
static void check_reads_alike(const char *name, const char *sql)
{
	if (!standard_conforming_strings && strchr(sql, '\\') != NULL)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("%s in schema \"%s\" cannot have backslashes while standard_conforming_strings is off",
					name, REPLICATED_SCHEMA),
			 errdetail("The other nodes would read them in another way."),
			 errhint("SET standard_conforming_strings = on.")));
}

void ddl_run(const PlannedStmt *command, const char *text)
{
	const char *name = CreateCommandName(command->utilityStmt);
	char *sql = own_text(command, text);

	sql_check_may_write(name);
	if (IsInTransactionBlock(true))
		ereport(
			ERROR,
			(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
			 errmsg("%s in schema \"%s\" cannot run inside a transaction block", name, REPLICATED_SCHEMA),
			 errdetail("All nodes do it at once, and ROLLBACK could not undo it. Several statements in one "
					   "message are a transaction block, too."),
			 errhint("Send it by itself, outside of BEGIN and COMMIT. docs/using/tables.md says how migrations of "
					 "Django and Alembic do that.")));
	check_reads_alike(name, sql);
	define_on_all(sql);
	/* Others' statements that come in the same pipeline are another transaction. */
	MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT;
}
