/*
 * replicate.c - puts a schema under primary mode, and takes it out again.
 *
 * A schema that already has objects is adopted in place.  Its dump goes into the DDL history, and its rows do not go through the
 * log at all: the other nodes load a snapshot, as a new node would.  So the primary's writers wait only for the capture triggers.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "catalog/store_tables.h"
#include "client/members.h"
#include "client/request.h"
#include "replicated/format_support.h"
#include "replicated/primary/commit.h"
#include "replicated/primary/ddl_capture.h"
#include "replicated/primary/ddl_target.h"
#include "replicated/primary/replay.h"
#include "replicated/primary/replicate.h"
#include "replicated/primary/roles.h"
#include "replicated/primary/send_rows.h"
#include "replicated/primary/term.h"
#include "replicated/table.h"

#define DUMP_HINT "Use paxosctl replicate, which makes the dump and calls this function."
#define MEMBERS_POLL_US 20000

/* ---------------------------------------------------------------- what can be replicated */

static void require_superuser(const char *function)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("must be superuser to call %s", function)));
}

/* X7: an older node would stop at the first transaction. */
static void check_members(void)
{
	uint64 deadline = request_deadline();
	enum table_support support;
	uint32 node_id;

	client_look_at_members(palloc(sizeof(MembersView)));
	if ((node_id = client_member_without(FEATURE_PRIMARY)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node %u does not support replicated schemas", node_id),
				 errdetail("It runs an older version of paxoskv, or has not been seen since it was updated."),
				 errhint("Update paxoskv on all nodes, and start them.")));
	while ((support = table_support_of_cluster(&node_id)) == TABLES_UNKNOWN &&
		   request_time_left(deadline) > 0)
	{
		CHECK_FOR_INTERRUPTS();
		pg_usleep(MEMBERS_POLL_US);
	}
	if (support < TABLES_FORMAT_2)
		table_support_refuse(node_id, support);
}

static Oid find_schema(const char *name)
{
	Oid schema = get_namespace_oid(name, false);

	if (schema == replicated_schema())
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot replicate schema \"%s\" through a primary", name),
						errdetail("It is already replicated, and is writable on every node."),
						errhint("Copy its tables into another schema, and replicate that one.")));
	if (strncmp(name, "pg_", 3) == 0 || strcmp(name, "information_schema") == 0 ||
		strcmp(name, PAXOSKV_SCHEMA) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME), errmsg("cannot replicate system schema \"%s\"", name)));
	return schema;
}

/* Also checks what belongs to the object without being in a schema, such as constraints, triggers and a view's query. */
static void check_object(const ObjectAddress *object)
{
	ListCell *cell;

	ddl_check_replicable(object->classId, object->objectId);
	if (object->classId == RelationRelationId)
		foreach (cell, find_inheritance_children(object->objectId, NoLock))
			if (!relation_is_replicated(lfirst_oid(cell)))
				ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
								errmsg("cannot replicate table \"%s\" without its partition or child \"%s\"",
									   get_rel_name(object->objectId), get_rel_name(lfirst_oid(cell))),
								errhint("Move them into the same schema.")));
	foreach (cell, dependents_of(object->classId, object->objectId))
	{
		const ObjectAddress *dependent = &((Dependency *) lfirst(cell))->object;

		if (object_placement(dependent->classId, dependent->objectId) == PLACED_REPLICATED)
			ddl_check_replicable(dependent->classId, dependent->objectId);
	}
}

/* ---------------------------------------------------------------- the dump */

typedef struct DumpStatement
{
	Node *statement;
	char *sql;
} DumpStatement;

/* Blanks out the psql commands with which pg_dump encloses its output, and a byte order mark. */
static char *without_psql_commands(const char *dump)
{
	char *text = pstrdup(dump);

	if (strncmp(text, "\xEF\xBB\xBF", 3) == 0)
		memset(text, ' ', 3);
	for (char *line = text; line != NULL; line = strchr(line, '\n'), line += line != NULL)
		if (strncmp(line, "\\restrict ", strlen("\\restrict ")) == 0 ||
			strncmp(line, "\\unrestrict ", strlen("\\unrestrict ")) == 0)
			memset(line, ' ', strcspn(line, "\n"));
	return text;
}

static List *parse_dump(const char *dump)
{
	char *text = without_psql_commands(dump);
	int settings = NewGUCNestLevel();
	List *statements = NIL;
	ListCell *cell;

	(void) set_config_option("standard_conforming_strings", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	foreach (cell, raw_parser(text, RAW_PARSE_DEFAULT))
	{
		const RawStmt *raw = lfirst(cell);
		DumpStatement *statement = palloc(sizeof(*statement));

		statement->statement = raw->stmt;
		statement->sql = raw->stmt_len > 0 ? pnstrdup(text + raw->stmt_location, raw->stmt_len)
										   : pstrdup(text + raw->stmt_location);
		statements = lappend(statements, statement);
	}
	AtEOXact_GUC(true, settings);
	return statements;
}

static const RangeVar *created_relation(const Node *statement)
{
	if (IsA(statement, CreateStmt))
		return ((const CreateStmt *) statement)->relation;
	if (IsA(statement, CreateTableAsStmt))
		return ((const CreateTableAsStmt *) statement)->into->rel;
	return IsA(statement, ViewStmt) ? ((const ViewStmt *) statement)->view : NULL;
}

/* The dump of an inheriting or typed table omits columns; their order is then checked when the rows are loaded. */
static bool has_same_columns(const CreateStmt *create, Oid table)
{
	ReplicatedTable *open = replicated_open_keyless(table, AccessShareLock);
	bool is_same = true;
	int n = 0;
	ListCell *cell;

	foreach (cell, create->tableElts)
		if (IsA(lfirst(cell), ColumnDef))
			is_same &= n < open->n_columns &&
					   get_attnum(table, lfirst_node(ColumnDef, cell)->colname) == open->columns[n++].number;
	replicated_close(open);
	return (is_same && n == open->n_columns) || create->inhRelations != NIL || create->ofTypename != NULL;
}

pg_noreturn static void refuse_dump(const char *detail)
{
	ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					errmsg("the dump does not match the replicated schemas"),
					errdetail_internal("%s", detail), errhint(DUMP_HINT)));
}

/* Returns the tables and views that the dump creates.  This catches a stale or wrong dump, but not every difference. */
static List *relations_of_dump(const List *dump)
{
	List *relations = NIL;
	ListCell *cell;

	foreach (cell, dump)
	{
		const Node *statement = ((DumpStatement *) lfirst(cell))->statement;
		const RangeVar *name = created_relation(statement);
		Oid relation = name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

		if (IsA(statement, CopyStmt) || IsA(statement, InsertStmt))
			refuse_dump("It contains data.");
		if (IsA(statement, CreateSchemaStmt) &&
			!objects_contain(LISTED_SCHEMA, ((const CreateSchemaStmt *) statement)->schemaname))
			refuse_dump(
				psprintf("It creates schema \"%s\".", ((const CreateSchemaStmt *) statement)->schemaname));
		if (name == NULL)
			continue;
		if (!relation_is_replicated(relation))
			refuse_dump(psprintf("It creates \"%s\", which is not in a replicated schema.", name->relname));
		if (IsA(statement, CreateStmt) && !has_same_columns((const CreateStmt *) statement, relation))
			refuse_dump(psprintf("Table \"%s\" has different columns.", name->relname));
		relations = lappend_oid(relations, relation);
	}
	return relations;
}

/* Returns a table or view of the schema that the dump lacks, or InvalidOid. */
static Oid find_omission(const char *schema, const List *dumped)
{
	ListCell *cell;

	foreach (cell, relations_of_schema(get_namespace_oid(schema, false), 0))
		if (strchr("rpmv", get_rel_relkind(lfirst_oid(cell))) != NULL &&
			!list_member_oid(dumped, lfirst_oid(cell)) &&
			!OidIsValid(getExtensionOfObject(RelationRelationId, lfirst_oid(cell))))
			return lfirst_oid(cell);
	return InvalidOid;
}

static bool mentions_schema(const List *dump, const char *schema)
{
	ListCell *cell;

	foreach (cell, dump)
	{
		const Node *statement = ((DumpStatement *) lfirst(cell))->statement;

		if (IsA(statement, CreateSchemaStmt) &&
			strcmp(((const CreateSchemaStmt *) statement)->schemaname, schema) == 0)
			return true;
		if (created_relation(statement) != NULL && created_relation(statement)->schemaname != NULL &&
			strcmp(created_relation(statement)->schemaname, schema) == 0)
			return true;
	}
	return false;
}

/* Schemas and extensions are created by steps of their own, and the rest is about the session or about one server. */
static bool is_needed(const Node *statement)
{
	if (IsA(statement, CommentStmt) && ((const CommentStmt *) statement)->objtype == OBJECT_EXTENSION)
		return false;
	return statement_is_ddl(statement) && !IsA(statement, SelectStmt) && !IsA(statement, CreateSchemaStmt) &&
		   !IsA(statement, CreateExtensionStmt) && !IsA(statement, SecLabelStmt);
}

/* pg_dump switches the session's user around privileges that were granted by somebody other than the owner. */
static const char *follow_session_user(const Node *statement, const char *role)
{
	const VariableSetStmt *set = (const VariableSetStmt *) statement;

	if (!IsA(statement, VariableSetStmt) || set->name == NULL ||
		strcmp(set->name, "session_authorization") != 0)
		return role;
	return set->kind == VAR_SET_VALUE ? strVal(&linitial_node(A_Const, set->args)->val) : NULL;
}

static void record_dump(const List *dump)
{
	const char *role = NULL;
	ListCell *cell;

	foreach (cell, dump)
	{
		const DumpStatement *statement = lfirst(cell);

		role = follow_session_user(statement->statement, role);
		if (!is_needed(statement->statement) || statement_placement(statement->statement) == PLACED_LOCAL)
			continue;
		roles_replicate(ddl_named_roles(statement->statement), false);
		history_record_sql(statement->sql, role);
	}
}

/* ---------------------------------------------------------------- recording schemas */

#define EXTENSIONS_IN_ORDER "SELECT extname FROM pg_extension ORDER BY oid"

/* Lists the schema and its extensions on this node only, so that the checks and the search for roles can see them. */
static void list_here(const char *name)
{
	Oid schema = get_namespace_oid(name, false);
	ListCell *cell;

	objects_change(LIST_ADOPT, LISTED_SCHEMA, name, NULL);
	foreach (cell, objects_in_schema(schema))
		if (((ObjectAddress *) lfirst(cell))->classId == ExtensionRelationId)
			objects_change(LIST_ADD, LISTED_EXTENSION,
						   get_extension_name(((ObjectAddress *) lfirst(cell))->objectId), NULL);
}

static void record_extensions(const List *schemas, bool all)
{
	ListCell *cell;

	foreach (cell, catalog_query(EXTENSIONS_IN_ORDER, NULL))
	{
		const char *name = lfirst(cell);
		char *schema = get_namespace_name(extension_schema(get_extension_oid(name, false)));

		if (!objects_contain(LISTED_EXTENSION, name) || (!all && strcmp(schema, linitial(schemas)) != 0))
			continue;
		term_check_members(name);
		history_record_object(LIST_ADD, LISTED_EXTENSION, name, NULL);
		history_record_sql(
			psprintf("CREATE EXTENSION %s SCHEMA %s", quote_identifier(name), quote_identifier(schema)),
			NULL);
	}
}

static void record_schemas(const List *schemas, bool is_new_history)
{
	List *roles = roles_in_use();
	ListCell *cell;

	if (is_new_history)
	{
		history_clear();
		step_send(spool_write, STEP_NEW_HISTORY, NIL);
		foreach (cell, objects_names(LISTED_ROLE))
			roles = lappend_oid(roles, get_role_oid(lfirst(cell), true));
	}
	roles_replicate(roles, is_new_history);
	foreach (cell, schemas)
	{
		history_record_object(LIST_ADOPT, LISTED_SCHEMA, lfirst(cell), NULL);
		privileges_record_for_schema(lfirst(cell));
	}
	if (is_new_history)
		privileges_record_for_database();
	record_extensions(schemas, is_new_history);
}

/* Returns whether the dump is one of all replicated schemas, and can therefore replace the history. */
static bool check_dump(const List *dump, const char *name, bool is_new)
{
	List *dumped = relations_of_dump(dump);
	bool is_complete = true;
	ListCell *cell;

	foreach (cell, objects_names(LISTED_SCHEMA))
	{
		Oid omission = find_omission(lfirst(cell), dumped);
		bool is_included = strcmp(lfirst(cell), name) == 0 || !is_new || mentions_schema(dump, lfirst(cell));

		if (is_included && OidIsValid(omission))
			refuse_dump(psprintf("It lacks \"%s.%s\".", (char *) lfirst(cell), get_rel_name(omission)));
		if (!is_included && objects_in_schema(get_namespace_oid(lfirst(cell), false)) != NIL)
			is_complete = false;
	}
	return is_complete;
}

/* Waits for the transactions that are writing, and holds off new ones until we commit. */
static void capture_tables(Oid schema)
{
	ListCell *cell;

	foreach (cell, relations_of_schema(schema, RELKIND_RELATION))
		capture_trigger_ensure(lfirst_oid(cell));
}

static void adopt(const char *name, const char *text, bool is_new)
{
	Oid schema = get_namespace_oid(name, false);
	List *dump = parse_dump(text);
	bool replaces_history;
	ListCell *cell;

	list_here(name);
	capture_tables(schema);
	replaces_history = check_dump(dump, name, is_new);
	foreach (cell, objects_in_schema(schema))
		check_object(lfirst(cell));
	if (is_new)
		step_send(spool_write, STEP_COPY_NEEDED,
				  list_make2(unconstify(char *, name), psprintf("%d", paxoskv_node_id)));
	else
		roles_replicate(roles_in_use(), false);
	/* No other node has the rows yet. */
	primary_commit_note_local_change();
	history_is_passive = true;
	record_schemas(replaces_history ? objects_names(LISTED_SCHEMA) : list_make1(unconstify(char *, name)),
				   replaces_history);
	record_dump(dump);
	history_is_passive = false;
	if (is_new && catalog_query("SELECT oid FROM pg_largeobject_metadata LIMIT 1", NULL) != NIL)
		ereport(WARNING, (errmsg("the database has large objects, which are not replicated"),
						  errhint("Store them in bytea columns instead.")));
}

uint64 replicate_schema(const char *name, const char *dump)
{
	Oid schema;
	uint64 term;
	bool is_first;
	bool is_new;

	require_superuser("paxos_replicate()");
	(void) find_schema(name);
	check_members();
	(void) client_wait_for_read(READ_LINEARIZABLE);
	(void) ddl_lock(ExclusiveLock, true);
	term_claim_first();
	term = term_begin_write("call paxos_replicate()");
	schema = find_schema(name);
	/* Waits for the transactions that are creating objects in it. */
	LockDatabaseObject(NamespaceRelationId, schema, 0, AccessExclusiveLock);
	is_first = !objects_are_replicated();
	is_new = !objects_contain(LISTED_SCHEMA, name);
	term_check_members(NULL);
	if (dump != NULL && (!is_new || objects_in_schema(schema) != NIL))
		adopt(name, dump, is_new);
	else if (is_new && objects_in_schema(schema) != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("schema \"%s\" is not empty", name),
				 errdetail("It contains %s. The other nodes need a dump of the schema to create its objects.",
						   getObjectDescription(linitial(objects_in_schema(schema)), false)),
				 errhint(DUMP_HINT)));
	else if (is_new)
	{
		list_here(name);
		record_schemas(list_make1(unconstify(char *, name)), is_first);
	}
	return term;
}

/* ---------------------------------------------------------------- stopping */

static void stop_schema(const char *name)
{
	ListCell *cell;

	replay_stop_replicating(name);
	history_record_object(LIST_STOP, LISTED_SCHEMA, name, NULL);
	foreach (cell, objects_names(LISTED_EXTENSION))
		if (extension_schema(get_extension_oid(lfirst(cell), false)) == get_namespace_oid(name, false))
			history_record_object(LIST_STOP, LISTED_EXTENSION, lfirst(cell), NULL);
}

static void stop_all(ListedKind kind)
{
	ListCell *cell;

	foreach (cell, objects_names(kind))
		history_record_object(LIST_STOP, kind, lfirst(cell), NULL);
}

uint64 replicate_stop(const char *name)
{
	List *schemas;
	uint64 term;
	ListCell *cell;
	ListCell *object;

	require_superuser("paxos_stop_replicating()");
	if (name != NULL ? !objects_contain(LISTED_SCHEMA, name) : !objects_are_replicated())
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						name != NULL ? errmsg("schema \"%s\" is not replicated", name)
									 : errmsg("no schema is replicated"),
						errhint("View paxoskv.schemas lists the replicated schemas.")));
	term = term_begin_write("call paxos_stop_replicating()");
	(void) ddl_lock(ExclusiveLock, true);
	send_changes(statement_nesting <= 1);
	schemas = name != NULL ? list_make1(unconstify(char *, name)) : objects_names(LISTED_SCHEMA);
	/* Commits carry the positions of sequences by name, and must not do so after us. */
	foreach (cell, schemas)
		foreach (object, relations_of_schema(get_namespace_oid(lfirst(cell), false), 0))
			if (strchr("Sm", get_rel_relkind(lfirst_oid(object))) != NULL)
				LockRelationOid(lfirst_oid(object), ShareLock);
	foreach (cell, schemas)
		stop_schema(lfirst(cell));
	foreach (cell, objects_names(LISTED_SCHEMA))
		foreach (object, objects_in_schema(get_namespace_oid(lfirst(cell), false)))
			check_object(lfirst(object));
	if (objects_are_replicated())
		return term;
	stop_all(LISTED_EXTENSION);
	stop_all(LISTED_ROLE);
	history_clear();
	step_send(spool_write, STEP_NEW_HISTORY, NIL);
	return term;
}
