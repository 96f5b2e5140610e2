/*
 * schema_dump.c - checks the output of pg_dump --schema-only against the catalog, and turns it into DDL history.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_cast.h"
#include "parser/parser.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "catalog/store_tables.h"
#include "primary/capture/ddl_capture.h"
#include "primary/capture/ddl_target.h"
#include "primary/copies/schema_dump.h"
#include "primary/objects.h"
#include "primary/roles.h"
#include "rows/table.h"

bool names_contain(const List *names, const char *name)
{
	ListCell *cell;

	foreach (cell, names)
		if (strcmp(lfirst(cell), name) == 0)
			return true;
	return false;
}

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

List *dump_parse(const char *dump)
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

/* ---------------------------------------------------------------- checking */

static const RangeVar *created_relation(const Node *statement)
{
	if (IsA(statement, CreateStmt))
		return ((const CreateStmt *) statement)->relation;
	if (IsA(statement, CreateTableAsStmt))
		return ((const CreateTableAsStmt *) statement)->into->rel;
	if (IsA(statement, CreateSeqStmt))
		return ((const CreateSeqStmt *) statement)->sequence;
	return IsA(statement, ViewStmt) ? ((const ViewStmt *) statement)->view : NULL;
}

pg_noreturn static void refuse_dump(const char *detail)
{
	ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					errmsg("the dump does not match the replicated schemas"),
					errdetail_internal("%s", detail), errhint(DUMP_HINT)));
}

static List *column_numbers(Oid table)
{
	ReplicatedTable *open = replicated_open_keyless(table, AccessShareLock);
	List *numbers = NIL;

	for (int i = 0; i < open->n_columns; i++)
		numbers = lappend_int(numbers, open->columns[i].number);
	replicated_close(open);
	return numbers;
}

/* Rows travel by position, so the statement must yield the table's columns in their order.  Inherited ones come first. */
static void check_columns(const CreateStmt *create, Oid table)
{
	List *actual = column_numbers(table);
	List *dumped = NIL;
	ListCell *cell;
	ListCell *column;

	if (create->ofTypename != NULL)
		return;
	foreach (cell, create->inhRelations)
	{
		Oid parent = RangeVarGetRelid(lfirst(cell), AccessShareLock, false);

		foreach (column, column_numbers(parent))
			dumped = list_append_unique_int(
				dumped, get_attnum(table, get_attname(parent, (AttrNumber) lfirst_int(column), false)));
	}
	foreach (cell, create->tableElts)
		if (IsA(lfirst(cell), ColumnDef))
			dumped = list_append_unique_int(dumped, get_attnum(table, lfirst_node(ColumnDef, cell)->colname));
	if (equal(dumped, actual))
		return;
	if (create->inhRelations == NIL || list_length(dumped) != list_length(actual) ||
		list_member_int(dumped, InvalidAttrNumber))
		refuse_dump(psprintf("Table \"%s\" has different columns.", get_rel_name(table)));
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot replicate table \"%s\" from a dump", get_rel_name(table)),
			 errdetail("Its inherited columns do not come first, and a dump does not preserve that order."),
			 errhint("Create the table again with INHERITS, and move its rows there.")));
}

/* A constraint's index has the name of the constraint. */
static List *created_indexes(const Node *statement)
{
	const RangeVar *table = NULL;
	List *names = NIL;
	List *indexes = NIL;
	ListCell *cell;

	if (IsA(statement, IndexStmt))
	{
		table = ((const IndexStmt *) statement)->relation;
		names = list_make1(((const IndexStmt *) statement)->idxname);
	}
	else if (IsA(statement, AlterTableStmt))
	{
		table = ((const AlterTableStmt *) statement)->relation;
		foreach (cell, ((const AlterTableStmt *) statement)->cmds)
			if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AddConstraint)
				names = lappend(names, castNode(Constraint, lfirst_node(AlterTableCmd, cell)->def)->conname);
	}
	foreach (cell, names)
		if (lfirst(cell) != NULL && table->schemaname != NULL)
			indexes = lappend_oid(
				indexes, get_relname_relid(lfirst(cell), get_namespace_oid(table->schemaname, true)));
	return indexes;
}

/* Returns the relations that the dump creates.  This catches a stale or wrong dump, but not every difference. */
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
		relations = list_concat(relations, created_indexes(statement));
		if (name == NULL)
			continue;
		if (!relation_is_replicated(relation))
			refuse_dump(psprintf("It creates \"%s\", which is not in a replicated schema.", name->relname));
		if (IsA(statement, CreateStmt))
			check_columns((const CreateStmt *) statement, relation);
		relations = lappend_oid(relations, relation);
	}
	return relations;
}

/* pg_dump leaves out what belongs to an extension, and invalid indexes. */
static bool must_be_dumped(Oid relation)
{
	if (get_rel_relkind(relation) == RELKIND_INDEX)
		return get_index_isvalid(relation) && must_be_dumped(IndexGetRelation(relation, false));
	return strchr("rpmv", get_rel_relkind(relation)) != NULL &&
		   !OidIsValid(getExtensionOfObject(RelationRelationId, relation));
}

/* Returns a table, view or index of the schema that the dump lacks, or InvalidOid. */
static Oid find_omission(const char *schema, const List *dumped)
{
	ListCell *cell;

	foreach (cell, relations_of_schema(get_namespace_oid(schema, false), 0))
		if (!list_member_oid(dumped, lfirst_oid(cell)) && must_be_dumped(lfirst_oid(cell)))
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

bool dump_check(const List *dump, const List *new_schemas)
{
	List *dumped = relations_of_dump(dump);
	bool has_old_schema = new_schemas == NIL;
	bool is_complete = true;
	ListCell *cell;

	foreach (cell, objects_names(LISTED_SCHEMA))
		has_old_schema |= !names_contain(new_schemas, lfirst(cell)) && mentions_schema(dump, lfirst(cell));
	foreach (cell, objects_names(LISTED_SCHEMA))
	{
		Oid omission = find_omission(lfirst(cell), dumped);

		/* Appending part of the old schemas to the history would create their objects twice. */
		if (has_old_schema || names_contain(new_schemas, lfirst(cell)))
		{
			if (OidIsValid(omission))
				refuse_dump(psprintf("It lacks \"%s.%s\".", (char *) lfirst(cell), get_rel_name(omission)));
			if (!mentions_schema(dump, lfirst(cell)) && strcmp(lfirst(cell), "public") != 0 &&
				objects_in_schema(get_namespace_oid(lfirst(cell), false)) != NIL)
				refuse_dump(psprintf("It lacks schema \"%s\".", (char *) lfirst(cell)));
		}
		else if (objects_in_schema(get_namespace_oid(lfirst(cell), false)) != NIL)
			is_complete = false;
	}
	return is_complete;
}

/* ---------------------------------------------------------------- recording */

/* Returns the unqualified name of the type or function that the statement creates, or "". */
static const char *created_name(const Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateFunctionStmt:
			return strVal(llast(((const CreateFunctionStmt *) statement)->funcname));
		case T_CreateEnumStmt:
			return strVal(llast(((const CreateEnumStmt *) statement)->typeName));
		case T_CreateRangeStmt:
			return strVal(llast(((const CreateRangeStmt *) statement)->typeName));
		case T_CreateDomainStmt:
			return strVal(llast(((const CreateDomainStmt *) statement)->domainname));
		case T_DefineStmt:
			return strVal(llast(((const DefineStmt *) statement)->defnames));
		case T_CompositeTypeStmt:
			return ((const CompositeTypeStmt *) statement)->typevar->relname;
		default:
			return created_relation(statement) != NULL ? created_relation(statement)->relname : "";
	}
}

#define FIRST_USER_OID CppAsString2(FirstNormalObjectId)
#define USERS_CASTS                                                                                          \
	"SELECT oid FROM pg_cast AS c WHERE oid >= " FIRST_USER_OID " AND NOT EXISTS (SELECT FROM pg_depend "    \
	"WHERE classid = c.tableoid AND objid = c.oid AND deptype IN ('e', 'i')) ORDER BY oid"
#define CAST_STATEMENT                                                                                       \
	"SELECT format('CREATE CAST (%s AS %s) %s%s', castsource::regtype, casttarget::regtype, "                \
	"CASE castmethod WHEN 'f' THEN 'WITH FUNCTION ' || castfunc::regprocedure::text "                        \
	"WHEN 'i' THEN 'WITH INOUT' ELSE 'WITHOUT FUNCTION' END, "                                               \
	"CASE castcontext WHEN 'a' THEN ' AS ASSIGNMENT' WHEN 'i' THEN ' AS IMPLICIT' END) "                     \
	"FROM pg_cast WHERE oid = $1::oid"
#define CAST_REQUIREMENTS                                                                                    \
	"SELECT typname FROM pg_cast AS c, pg_type AS t WHERE c.oid = $1::oid AND t.oid >= " FIRST_USER_OID      \
	" AND ARRAY[t.oid, typarray] && ARRAY[castsource, casttarget] UNION ALL "                                \
	"SELECT proname FROM pg_cast AS c JOIN pg_proc AS p ON p.oid = castfunc WHERE c.oid = $1::oid"

/* A cast is in no schema, so pg_dump --schema omits it.  It goes right after its types and function, before any view that uses it. */
static List *add_casts(List *dump, bool is_new_history)
{
	ListCell *cast;
	ListCell *cell;

	foreach (cell, dump)
		if (IsA(((DumpStatement *) lfirst(cell))->statement, CreateCastStmt))
			dump = foreach_delete_current(dump, cell);
	foreach (cast, catalog_query(USERS_CASTS, NULL))
	{
		List *requirements = catalog_query(CAST_REQUIREMENTS, lfirst(cast));
		int position = 0;

		if (object_placement(CastRelationId, (Oid) strtoul(lfirst(cast), NULL, 10)) != PLACED_REPLICATED)
			continue;
		foreach (cell, dump)
			if (names_contain(requirements, created_name(((DumpStatement *) lfirst(cell))->statement)))
				position = foreach_current_index(cell) + 1;
		if (position > 0 || is_new_history)
			dump = list_insert_nth(
				dump, position, linitial(dump_parse(linitial(catalog_query(CAST_STATEMENT, lfirst(cast))))));
	}
	return dump;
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

void dump_record(const List *dump, bool is_new_history)
{
	const char *role = NULL;
	ListCell *cell;

	foreach (cell, add_casts(list_copy(dump), is_new_history))
	{
		const DumpStatement *statement = lfirst(cell);

		role = follow_session_user(statement->statement, role);
		if (!is_needed(statement->statement) || statement_placement(statement->statement) == PLACED_LOCAL)
			continue;
		roles_replicate(ddl_named_roles(statement->statement), false);
		history_record_sql(statement->sql, role);
	}
}
