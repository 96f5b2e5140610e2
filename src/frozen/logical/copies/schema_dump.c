/*
 * schema_dump.c - turns pg_dump's scripts into steps, and adds what a secondary needs but a dump does not preserve: the versions and
 * owners of extensions, the order of inherited columns, and the names and expressions that later DDL depends on.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "parser/scanner.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/regproc.h"
#include "utils/syscache.h"

#include "store/client/relation_locks.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/catalogs/index_choices.h"
#include "frozen/logical/catalogs/type_oids.h"
#include "frozen/logical/copies/extension_queries.h"
#include "frozen/logical/copies/pg_dump.h"
#include "frozen/logical/copies/schema_dump.h"
#include "frozen/logical/database_objects.h"
#include "frozen/logical/roles.h"

typedef struct Script
{
	MemoryContext memory; /* of the result */
	List *statements;
	List *grants;
	List *schema_privileges;
	List *public_execute;     /* see is_public_execute() */
	List *ambiguous_names[2]; /* the result of AMBIGUOUS_NAMES, by may_call_functions() */
	ObjectAddress object;     /* that the current statement defines */
	int n_extensions;         /* how many of them there were after the last CREATE EXTENSION */
	const char *piece;        /* the text that is being parsed */
	const char *role;
	const char *table_method;
	List *mutable_functions; /* the result of MUTABLE_FUNCTIONS */
	List *early_revokes;     /* the result of EARLY_REVOKES */
	bool has_index_columns;
} Script;

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/*
 * Some constructs use an operator "=" and have no syntax for its schema, and a comparison of rows has one name for the operators of all
 * columns.  With a dump's empty search_path they fail for hstore, and silently become case-sensitive for citext.  Any schema in the
 * path can also change what other names mean, so an object only gets those of the operators that it or its parts depend on.  $1 has its
 * catalog and OID, and %s is a pattern for the operators' names.
 */
#define OPERATOR_SCHEMAS                                                                                     \
	"WITH RECURSIVE o (class, id) AS (SELECT ($1::oid[])[1], ($1::oid[])[2] UNION SELECT classid, objid "    \
	"FROM o JOIN pg_depend ON (refclassid, refobjid) = (class, id) WHERE deptype IN ('a', 'e', 'i')) "       \
	"SELECT DISTINCT nspname FROM o JOIN pg_depend ON (classid, objid) = (class, id) "                       \
	"JOIN pg_operator AS p ON (p.tableoid, p.oid) = (refclassid, refobjid) "                                 \
	"JOIN pg_namespace AS n ON n.oid = oprnamespace WHERE oprname ~ '%s' ORDER BY 1"

/*
 * Returns "<schema> <name>" for each object of an ordinary role that could be mistaken for somebody else's, and one empty row.  A function can be
 * mistaken for a cast to a scalar type.  Unless $1 says that the statement may call functions, only overloads of the names in
 * pg_catalog count, because it qualifies all others.  Of those, a function wins anyway unless it is variadic or polymorphic, because a
 * dump casts each argument to the declared type.
 */
#define AMBIGUOUS_NAMES                                                                                      \
	"SELECT format('%s %s', schema, name) FROM (SELECT *, min(owner) OVER w <> max(owner) OVER w "           \
	"AND ($1::bool OR bool_or(schema = 'pg_catalog'::regnamespace AND can_lose) OVER w) AS is_ambiguous "    \
	"FROM (SELECT proname, pronamespace, proowner, provariadic <> 0 OR proargtypes::oid[] && "               \
	"ARRAY(SELECT oid FROM pg_type WHERE typtype = 'p') FROM pg_proc UNION ALL "                             \
	"SELECT oprname, oprnamespace, oprowner, true FROM pg_operator UNION ALL "                               \
	"SELECT typname, typnamespace, typowner, true FROM pg_type WHERE CASE WHEN typnamespace IN "             \
	"(SELECT oid FROM pg_namespace WHERE nspname ~ '^(pg_|information_schema$|paxoskv$)') "                  \
	"THEN typtype IN ('b', 'r', 'm') ELSE $1::bool END "                                                     \
	") AS o (name, schema, owner, can_lose) WINDOW w AS (PARTITION BY name)) AS o "                          \
	"JOIN pg_authid AS r ON r.oid = owner WHERE is_ambiguous AND NOT rolsuper UNION SELECT ''"

/*
 * Returns the comparison operators in the path $1, as a dump spells them, that mean the same without their schema.  That excludes those
 * whose name and argument types recur in another schema of the path.
 */
#define UNIQUE_OPERATORS                                                                                     \
	"SELECT format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname) "                                 \
	"FROM (SELECT *, count(*) OVER (PARTITION BY oprname, oprleft, oprright) AS n FROM pg_operator "         \
	"WHERE oprname ~ '^[<=>]+$' AND strpos(', pg_catalog, ' || $1 || ',', "                                  \
	"', ' || oprnamespace::regnamespace || ',') > 0) AS o GROUP BY oprnamespace, oprname HAVING max(n) = 1"

static bool may_call_functions(const char *sql)
{
	static const char *const inert[] = {
		"CREATE VIEW ",     "CREATE OR REPLACE VIEW ", "CREATE MATERIALIZED VIEW ",
		"CREATE TRIGGER ",  "CREATE POLICY ",          "CREATE RULE ",
		"CREATE FUNCTION ", "CREATE PROCEDURE "};

	for (int i = 0; i < (int) lengthof(inert); i++)
		if (starts_with(sql, inert[i]))
			return false;
	return true;
}

static bool may_imply_equality(const char *sql)
{
	return strstr(sql, " DISTINCT FROM ") != NULL || strstr(sql, "NULLIF(") != NULL ||
		   strstr(sql, "CASE ") != NULL || strstr(sql, " USING (") != NULL || strstr(sql, ") IN (") != NULL;
}

static bool begins_query(const char *text)
{
	return starts_with(text, "SELECT") || starts_with(text, "WITH ") || starts_with(text, "VALUES ");
}

/* Whether this text, which follows an operator, can be the right side of a comparison of rows. */
static bool begins_row(const char *text)
{
	if (starts_with(text, " ROW("))
		return true;
	if (starts_with(text, " ANY (") || starts_with(text, " ALL ("))
		text += strlen(" ANY");
	/* The white space before a subquery differs between views and function bodies. */
	return starts_with(text, " (") && begins_query(text + strspn(text, "( \n"));
}

/*
 * Takes each token in turn, and returns whether it ends a row of several columns.  "groups" has an element for each open parenthesis or
 * bracket: 0 if that cannot be a row, and otherwise the number of its columns so far.
 */
static bool ends_row(const char *token, List **groups)
{
	int n_columns;

	if (token[0] == '(' || token[0] == '[')
		*groups = lappend_int(*groups, token[0] == '(' && token[1] != ' ' && !begins_query(token + 1) &&
										   (token[-1] == '(' || token[-1] == 'W'));
	else if (token[0] == ',' && *groups != NIL && llast_int(*groups) > 0)
		llast_int(*groups)++;
	if ((token[0] != ')' && token[0] != ']') || *groups == NIL)
		return false;
	n_columns = llast_int(*groups);
	*groups = list_delete_last(*groups);
	return n_columns > 1;
}

/* Whether the token begins a comparison operator whose right side can be a row. */
static bool precedes_row(const char *token)
{
	const char *end = starts_with(token, "OPERATOR(") ? strstr(token, ") ") : NULL;

	end = end != NULL ? end + 1 : token + strspn(token, "<=>");
	return end > token && begins_row(end);
}

/* A scalar that is compared with a subquery must not count, because each schema in the path can change what other names mean. */
static bool may_compare_rows(const char *sql)
{
	core_yy_extra_type state;
	core_yyscan_t scanner = scanner_init(sql, &state, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE location;
	List *groups = NIL;
	bool follows_row = false;

	while (core_yylex(&value, &location, scanner) != 0)
	{
		const char *token = sql + location;

		if (follows_row && precedes_row(token))
			return true;
		follows_row = ends_row(token, &groups);
	}
	return false;
}

/* A statement that calls no function can only use the names in its text. */
static bool is_safe_schema(Script *script, const char *schema, const char *sql)
{
	MemoryContext context = MemoryContextSwitchTo(script->memory);
	bool calls = may_call_functions(sql);
	Oid id = get_namespace_oid(schema, false);
	ListCell *cell;
	char *name;

	if (script->ambiguous_names[calls] == NIL)
		script->ambiguous_names[calls] = catalog_query(AMBIGUOUS_NAMES, calls ? "t" : "f");
	MemoryContextSwitchTo(context);
	foreach (cell, script->ambiguous_names[calls])
		if (strtoul(lfirst(cell), &name, 10) == id && (calls || strstr(sql, name + 1) != NULL))
			return false;
	return objects_contain(LISTED_SCHEMA, schema);
}

/* If a schema has to be left out, the definition fails or gets another operator.  The receiver's comparison detects the latter (M51). */
static const char *operator_path(Script *script, const char *sql, bool compares_rows)
{
	const char *object = psprintf("{%u,%u}", script->object.classId, script->object.objectId);
	StringInfo path = makeStringInfo();
	ListCell *cell;

	foreach (cell, catalog_query(psprintf(OPERATOR_SCHEMAS, compares_rows ? "^[<=>]+$" : "^=$"), object))
		if (is_safe_schema(script, lfirst(cell), sql))
			appendStringInfo(path, "%s%s", path->len > 0 ? ", " : "", quote_identifier(lfirst(cell)));
	return path->data;
}

/*
 * A dump writes the operator between two rows as OPERATOR(schema.sign), with the schema of the first column's operator.  The other columns'
 * operators may be elsewhere, so the schema has to go.  Given the token after a row, this returns a pointer to the sign if that is safe.
 */
static const char *find_row_operator(const char *token, List *unique_operators)
{
	ListCell *cell;

	foreach (cell, unique_operators)
	{
		const char *name = lfirst(cell);

		if (starts_with(token, name) && begins_row(token + strlen(name)))
			return token + (strrchr(name, '.') + 1 - name);
	}
	return NULL;
}

/*
 * A schema in the path may have a closer match for a built-in operator, as intarray has for "@>".  The signs of arithmetic and
 * comparison are left alone, because they have other roles in the grammar.
 */
static char *qualify_operators(const char *sql, const char *path, bool compares_rows)
{
	List *unique_operators = compares_rows ? catalog_query(UNIQUE_OPERATORS, path) : NIL;
	StringInfo result = makeStringInfo();
	core_yy_extra_type state;
	core_yyscan_t scanner = scanner_init(sql, &state, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE location;
	List *groups = NIL;
	bool follows_row = false;
	int start = 0;

	while (core_yylex(&value, &location, scanner) != 0)
	{
		const char *token = sql + location;
		const char *sign = follows_row ? find_row_operator(token, unique_operators) : NULL;
		int length = (int) strspn(token, "+-*/<>=%^~!@#&|`?");

		follows_row = ends_row(token, &groups);
		if (sign != NULL)
		{
			appendBinaryStringInfo(result, sql + start, location - start);
			appendBinaryStringInfo(result, sign, (int) strcspn(sign, ")"));
			start = (int) (strchr(sign, ')') + 1 - sql);
		}
		if ((int) strspn(token, "+-*/<>=%^") == length || token[-1] == '.')
			continue;
		appendBinaryStringInfo(result, sql + start, location - start);
		appendStringInfo(result, "OPERATOR(pg_catalog.%.*s)", length, token);
		start = location + length;
	}
	appendStringInfoString(result, sql + start);
	return result->data;
}

static List *column_names(ObjectAddress index)
{
	List *names = NIL;
	char *name;

	while (index.classId == RelationRelationId &&
		   (name = get_attname(index.objectId, (AttrNumber) (list_length(names) + 1), true)) != NULL)
		names = lappend(names, name);
	return names;
}

static DumpStatement *add_sql(Script *script, const char *sql)
{
	bool compares_rows = may_compare_rows(sql);
	const char *path =
		compares_rows || may_imply_equality(sql) ? operator_path(script, sql, compares_rows) : NULL;
	const char *text = path != NULL && path[0] != '\0' ? qualify_operators(sql, path, compares_rows) : sql;
	MemoryContext context = MemoryContextSwitchTo(script->memory);
	DumpStatement *statement = palloc(sizeof(*statement));

	*statement =
		(DumpStatement){.sql = pstrdup(text), .role = script->role, .table_method = script->table_method};
	statement->search_path = path != NULL ? pstrdup(path) : NULL;
	if (starts_with(sql, "CREATE TYPE ") || starts_with(sql, "CREATE DOMAIN ") ||
		starts_with(sql, "CREATE EXTENSION "))
		statement->type_oids = type_oids_append(NIL, script->object.classId, script->object.objectId);
	if (starts_with(sql, "CREATE INDEX ") || starts_with(sql, "CREATE UNIQUE INDEX "))
		statement->index_columns = column_names(script->object);
	if (script->object.classId == ConstraintRelationId && strstr(sql, " FOREIGN KEY ") != NULL)
		statement->key_index = key_index_describe(script->object.objectId);
	if (script->role != NULL && starts_with(sql, "GRANT ") && objects_contain(LISTED_ROLE, script->role))
		statement->grantor = list_make1(pstrdup(script->role));
	script->statements = lappend(script->statements, statement);
	MemoryContextSwitchTo(context);
	return statement;
}

/* ---------------------------------------------------------------- expressions */

/*
 * The parser simplifies two common expressions when it reads them back: it moves the cast of "varchar IN (...)" into the array, and merges
 * the AND of a BETWEEN into an AND that follows.  The nodes' dumps would then differ, and a new partition's constraint or index would not
 * match its parent's on one of them.  A cast to the type that the expression already has prevents that, and leaves no trace.
 *
 * Takes each token in turn.  "groups" has an element for each open parenthesis: if it directly follows another, the first letter
 * of its operator once that is known.  Returns a cast to insert, or NULL.
 */
static const char *find_protecting_cast(const char *token, List **groups, int *offset)
{
	static const char array_end[] = "::character varying]";
	int letter;

	*offset = token[0] == ')' ? 1 : (int) strlen(array_end);
	if (starts_with(token, array_end) && starts_with(token + *offset, ")::text[]"))
		return "::character varying[]";
	if (token[0] == '(')
		*groups = lappend_int(*groups, token[-1] == '(' ? '(' : '\0');
	else if (*groups != NIL && llast_int(*groups) == '(' &&
			 (starts_with(token, "AND ") || starts_with(token, "OR ")))
		llast_int(*groups) = (unsigned char) token[0];
	if (token[0] != ')' || *groups == NIL)
		return NULL;
	letter = llast_int(*groups);
	*groups = list_delete_last(*groups);
	return (letter == 'A' && starts_with(token, ") AND ")) || (letter == 'O' && starts_with(token, ") OR "))
			   ? "::boolean"
			   : NULL;
}

static char *protect_expressions(const char *sql)
{
	StringInfo result = makeStringInfo();
	core_yy_extra_type state;
	core_yyscan_t scanner = scanner_init(sql, &state, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE location;
	List *groups = NIL;
	int start = 0;

	while (core_yylex(&value, &location, scanner) != 0)
	{
		int offset;
		const char *cast = find_protecting_cast(sql + location, &groups, &offset);

		if (cast == NULL)
			continue;
		appendBinaryStringInfo(result, sql + start, location + offset - start);
		appendStringInfoString(result, cast);
		start = location + offset;
	}
	appendStringInfoString(result, sql + start);
	return result->data;
}

/* ---------------------------------------------------------------- the order of columns */

static List *append_columns(List *numbers, Oid table, Oid source)
{
	ReplicatedTable *open = replicated_open_keyless(source, AccessShareLock);

	for (int i = 0; i < open->n_columns; i++)
		numbers = list_append_unique_int(
			numbers, get_attnum(table, get_attname(source, open->columns[i].number, false)));
	replicated_close(open);
	return numbers;
}

/* CREATE TABLE puts inherited columns first, but one that was added to the parent later follows the child's own. */
static bool keeps_column_order(const CreateStmt *create, Oid table)
{
	List *created = NIL;
	ListCell *cell;

	foreach (cell, create->inhRelations)
		created = append_columns(created, table, RangeVarGetRelid(lfirst(cell), NoLock, false));
	return equal(append_columns(created, table, table), append_columns(NIL, table, table));
}

/*
 * Parents must agree on a column's storage and generation expression.  A generated column of the child's own must be generated in
 * its parents since PostgreSQL 16, and must not be before that.
 */
#define COLUMNS_WITH_ORIGIN                                                                                  \
	"FROM pg_attribute AS a LEFT JOIN LATERAL (SELECT p.* FROM pg_inherits JOIN pg_attribute AS p ON "       \
	"p.attrelid = inhparent "                                                                                \
	"WHERE inhrelid = a.attrelid AND p.attname = a.attname ORDER BY inhseqno LIMIT 1) AS p ON true "         \
	"WHERE a.attrelid = $1::oid AND a.attnum > 0 AND NOT a.attisdropped"
#define COLUMN_DEFINITIONS                                                                                   \
	"SELECT string_agg(format('%I %s%s%s', a.attname, format_type(a.atttypid, a.atttypmod), "                \
	"' COLLATE ' || nullif(a.attcollation, 0)::regcollation::text, "                                         \
	"(SELECT format(' GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, adrelid), CASE a.attgenerated WHEN "  \
	"'s' THEN 'STORED' END) "                                                                                \
	"FROM pg_attrdef WHERE (adrelid, adnum) = (coalesce(p.attrelid, a.attrelid), coalesce(p.attnum, "        \
	"a.attnum)) "                                                                                            \
	"AND coalesce(p.attgenerated <> '', a.attgenerated <> '' AND " PG_MAJORVERSION                           \
	" >= 16))), ', ' ORDER BY a.attnum) " COLUMNS_WITH_ORIGIN
#define COLUMN_STORAGE                                                                                       \
	"SELECT string_agg(format('ALTER %I SET STORAGE %s', a.attname, CASE p.attstorage WHEN 'p' THEN "        \
	"'PLAIN' WHEN 'e' THEN 'EXTERNAL' "                                                                      \
	"WHEN 'm' THEN 'MAIN' ELSE 'EXTENDED' END), ', ' ORDER BY a.attnum) " COLUMNS_WITH_ORIGIN                \
	" AND p.attrelid IS NOT NULL"

/* Rows travel by position.  The table gets its order from a first parent that has all its columns, and is dropped at once. */
static void add_child_table(Script *script, const CreateStmt *create, const char *sql, int parents_at)
{
	const RangeVar *name = create->relation;
	Oid table = RangeVarGetRelid(name, NoLock, false);
	const char *argument = psprintf("%u", table);
	const char *parent;

	if (keeps_column_order(create, table))
	{
		(void) add_sql(script, sql);
		return;
	}
	parent = "paxoskv_column_order";
	for (int i = 1; OidIsValid(get_relname_relid(parent, get_rel_namespace(table))) ||
					SearchSysCacheExists2(TYPENAMENSP, CStringGetDatum(parent),
										  ObjectIdGetDatum(get_rel_namespace(table)));
		 i++)
		parent = psprintf("paxoskv_column_order%d", i);
	parent = quote_qualified_identifier(name->schemaname, parent);
	(void) add_sql(script,
				   psprintf("CREATE TABLE %s (%s)", parent,
							protect_expressions(linitial(catalog_query(COLUMN_DEFINITIONS, argument)))));
	(void) add_sql(script, psprintf("ALTER TABLE %s %s", parent,
									(char *) linitial(catalog_query(COLUMN_STORAGE, argument))));
	(void) add_sql(script, psprintf("%.*s%s, %s", parents_at, sql, parent, sql + parents_at));
	(void) add_sql(script, psprintf("ALTER TABLE %s NO INHERIT %s",
									quote_qualified_identifier(name->schemaname, name->relname), parent));
	(void) add_sql(script, psprintf("DROP TABLE %s", parent));
}

/* ---------------------------------------------------------------- tables */

/*
 * From PostgreSQL 18 on, a NOT NULL constraint has a name, which pg_dump omits if it is the default.  The receiver would choose another
 * one if a table that was created with LIKE has it too.  "start" is the statement's offset in the parsed text.
 */
static const char *name_not_null_constraints(const CreateStmt *create, const char *sql, int start)
{
	Oid table = RangeVarGetRelid(create->relation, NoLock, false);
	StringInfo result = makeStringInfo();
	int copied = 0;
	ListCell *element;
	ListCell *cell;

	foreach (element, create->tableElts)
	{
		ColumnDef *column = lfirst(element);

		foreach (cell, IsA(column, ColumnDef) ? column->constraints : list_make1(column))
		{
			const Constraint *constraint = lfirst_node(Constraint, cell);
			const char *name;

			if (constraint->contype != CONSTR_NOTNULL || constraint->conname != NULL)
				continue;
			name = makeObjectName(
				create->relation->relname,
				IsA(column, ColumnDef) ? column->colname : strVal(linitial(constraint->keys)), "not_null");
			if (!OidIsValid(get_relation_constraint_oid(table, name, true)))
				continue;
			appendBinaryStringInfo(result, sql + copied, constraint->location - start - copied);
			appendStringInfo(result, "CONSTRAINT %s ", quote_identifier(name));
			copied = constraint->location - start;
		}
	}
	appendStringInfoString(result, sql + copied);
	return result->data;
}

static void add_table(Script *script, const CreateStmt *create, const char *dumped, int start)
{
	const char *sql = PG_MAJORVERSION_NUM >= 18 ? name_not_null_constraints(create, dumped, start) : dumped;
	int added = (int) (strlen(sql) - strlen(dumped));

	if (create->inhRelations != NIL)
		add_child_table(script, create, sql,
						linitial_node(RangeVar, create->inhRelations)->location - start + added);
	else
		(void) add_sql(script, sql);
}

/* ---------------------------------------------------------------- extensions */

/* If a role may no longer create its extension, it becomes the owner afterwards. */
static void add_extension(Script *script, const CreateExtensionStmt *create, const char *sql)
{
	MemoryContext context = MemoryContextSwitchTo(script->memory);
	List *facts = catalog_query(EXTENSION_FACTS, create->extname);
	DumpStatement *statement =
		add_sql(script, psprintf("%s VERSION %s", sql, quote_literal_cstr(lsecond(facts))));

	if (!objects_contain(LISTED_ROLE, lthird(facts)))
		lthird(facts) = NULL;
	else if (superuser_arg(get_role_oid(lthird(facts), false)) ||
			 catalog_query(IS_CREATABLE_BY_OWNER, create->extname) != NIL)
		statement->role = lthird(facts);
	statement->extension = facts;
	script->n_extensions = list_length(script->statements);
	MemoryContextSwitchTo(context);
}

static List *describe_member_tables(const char *query)
{
	Script script = {.memory = CurrentMemoryContext};
	ListCell *extension;
	ListCell *cell;

	foreach (extension, objects_names(LISTED_EXTENSION))
	{
		ObjectAddressSet(script.object, ExtensionRelationId, get_extension_oid(lfirst(extension), true));
		foreach (cell, catalog_query(query, lfirst(extension)))
		{
			DumpStatement *statement = add_sql(&script, protect_expressions(lfirst(cell)));

			statement->is_optional = true;
			statement->extension = list_make1(lfirst(extension));
		}
	}
	return script.statements;
}

/* ---------------------------------------------------------------- other statements */

static Oid find_function(const CreateFunctionStmt *create)
{
	Oid types[FUNC_MAX_ARGS];
	int n = 0;
	ListCell *cell;
	Oid function;

	foreach (cell, create->parameters)
	{
		const FunctionParameter *parameter = lfirst(cell);

		if (parameter->mode != FUNC_PARAM_OUT && parameter->mode != FUNC_PARAM_TABLE)
			types[n++] = LookupTypeNameOid(NULL, parameter->argType, false);
	}
	function =
		GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum(strVal(llast(create->funcname))),
						PointerGetDatum(buildoidvector(types, n)),
						ObjectIdGetDatum(get_namespace_oid(strVal(linitial(create->funcname)), false)));
	if (!OidIsValid(function))
		elog(ERROR, "could not find function %s", NameListToString(create->funcname));
	return function;
}

/* The functions of indexes, partition keys and generated columns that have been replaced by ones that are not IMMUTABLE. */
#define MUTABLE_FUNCTIONS                                                                                    \
	"SELECT DISTINCT p.oid FROM pg_proc AS p JOIN pg_depend ON (refclassid, refobjid) = (p.tableoid, "       \
	"p.oid) "                                                                                                \
	"LEFT JOIN pg_attrdef AS d ON (d.tableoid, d.oid) = (classid, objid) LEFT JOIN pg_attribute ON "         \
	"(attrelid, attnum) = (adrelid, adnum) "                                                                 \
	"WHERE provolatile <> 'i' AND (classid = 'pg_class'::regclass OR attgenerated <> '')"

/*
 * Users' functions run during a load, and must not find a function that runs as its owner still open to PUBLIC.  But a definition may
 * need an immutable one, or one that an immutable function calls: see is_public_execute().  Such a call only counts if that function's
 * owner may make it, or any role could keep any function open.  A body that is a string has no dependencies, so it is searched for names.
 */
#define EARLY_REVOKES                                                                                        \
	"WITH RECURSIVE needed (id, role) AS (SELECT oid, proowner FROM pg_proc "                                \
	"WHERE provolatile = 'i' AND pronamespace <> 'pg_catalog'::regnamespace UNION "                          \
	"SELECT callee, role FROM needed JOIN pg_proc AS p ON p.oid = id, LATERAL ( "                            \
	"SELECT refobjid FROM pg_depend WHERE (classid, objid, refclassid) = (p.tableoid, id, p.tableoid) "      \
	"UNION ALL SELECT c.oid FROM regexp_matches(p.prosrc COLLATE \"default\", "                              \
	"'(?:\"([^\"(]+)\"|(\\w+))\\s*[(]', 'g') AS m "                                                          \
	"JOIN pg_proc AS c ON c.proname = coalesce(m[1], lower(m[2]))::name COLLATE \"C\" "                      \
	") AS c (callee) WHERE has_function_privilege(role, callee, 'EXECUTE')) "                                \
	"SELECT oid FROM pg_proc WHERE prosecdef AND NOT proacl @> makeaclitem(0, proowner, 'EXECUTE', false) "  \
	"AND oid NOT IN (SELECT id FROM needed)"

/* Replay cannot validate every setting, so it stores them as they are (M13). */
static void complete_function(Script *script, const CreateFunctionStmt *create, DumpStatement *statement)
{
	Oid function = find_function(create);
	bool has_settings = false;
	ListCell *cell;

	foreach (cell, create->options)
		has_settings |= strcmp(lfirst_node(DefElem, cell)->defname, "set") == 0;
	if (has_settings)
		statement->function_settings = MemoryContextStrdup(
			script->memory, linitial(catalog_query("SELECT proconfig::text FROM pg_proc WHERE oid = $1::oid",
												   psprintf("%u", function))));
	if (list_member_oid(script->mutable_functions, function))
		(void) add_sql(script, psprintf("ALTER FUNCTION %s IMMUTABLE", format_procedure_qualified(function)));
	else if (list_member_oid(script->early_revokes, function))
		(void) add_sql(
			script, psprintf("REVOKE ALL ON ROUTINE %s FROM PUBLIC", format_procedure_qualified(function)));
}

/*
 * Later DDL depends on two kinds of names that a dump resets.  A constraint's index keeps the old name of a renamed column, and passes it on to the
 * names of new partitions' indexes.  An attached partition keeps the name of its own foreign key.
 */
#define IS_REPLICATED(schema)                                                                                \
	"(SELECT ('s', nspname) IN (TABLE paxoskv.replicated_objects) FROM pg_namespace WHERE oid = " schema ")"
#define INDEX_COLUMNS                                                                                        \
	"SELECT format('ALTER TABLE %s RENAME %I TO %I', indexrelid::regclass, t.attname, i.attname) FROM "      \
	"pg_index "                                                                                              \
	"JOIN pg_class AS c ON c.oid = indexrelid JOIN pg_attribute AS i ON i.attrelid = indexrelid "            \
	"JOIN pg_attribute AS t ON (t.attrelid, t.attnum) = (indrelid, indkey[i.attnum - 1]) WHERE i.attname "   \
	"<> t.attname "                                                                                          \
	"AND indexrelid IN (SELECT conindid FROM pg_constraint WHERE contype <> 'f') "                           \
	"AND (indisvalid OR relkind = 'I') AND cardinality(array_positions(indkey::int2[], t.attnum)) = 1 "      \
	"AND " IS_REPLICATED("relnamespace") " ORDER BY 1"
#define FOREIGN_KEY_NAMES                                                                                    \
	"WITH RECURSIVE k (id, relation, name, root) AS (SELECT oid, conrelid, conname, conname FROM "           \
	"pg_constraint "                                                                                         \
	"WHERE contype = 'f' AND conparentid = 0 AND " IS_REPLICATED(                                            \
		"connamespace") " UNION ALL "                                                                        \
						"SELECT oid, conrelid, conname, root FROM k JOIN pg_constraint ON conparentid = id " \
						"AND conrelid <> relation) "                                                         \
						"SELECT format('ALTER TABLE %s RENAME CONSTRAINT %I TO %I', relation::regclass, "    \
						"root, name) FROM k WHERE name <> root "                                             \
						"AND NOT EXISTS (SELECT FROM pg_constraint WHERE (conrelid, conname) = (relation, "  \
						"root)) ORDER BY 1"

/* Before PostgreSQL 18, a child can lack its parent's NOT NULL, which a dump gives it back. */
#define NULLABLE_CHILDREN                                                                                    \
	"SELECT DISTINCT format('ALTER TABLE ONLY %s ALTER %I DROP NOT NULL', id::regclass, name) FROM ( "       \
	"WITH RECURSIVE n (id, name) AS (SELECT inhrelid, attname FROM pg_inherits JOIN pg_attribute "           \
	"ON attrelid = inhparent WHERE attnotnull AND attnum > 0 UNION "                                         \
	"SELECT inhrelid, name FROM n JOIN pg_inherits ON inhparent = id) TABLE n) AS n "                        \
	"JOIN pg_attribute ON (attrelid, attname) = (id, name) JOIN pg_class AS c ON c.oid = id "                \
	"WHERE NOT attnotnull AND " IS_REPLICATED("relnamespace") " ORDER BY 1"

/* Likewise, a dump gives a domain the default of the domain on which it is based. */
#define DOMAINS_WITHOUT_DEFAULT                                                                              \
	"SELECT format('ALTER DOMAIN %s DROP DEFAULT', d.oid::regtype) FROM pg_type AS d "                       \
	"JOIN pg_type AS b ON b.oid = d.typbasetype WHERE b.typtype = 'd' AND d.typdefault IS NULL "             \
	"AND " IS_REPLICATED("d.typnamespace") " ORDER BY 1"

/* It also gives an identity column's sequence the type of the column, which it need not have after CREATE TABLE ... LIKE. */
#define IDENTITY_TYPES                                                                                       \
	"SELECT format('ALTER SEQUENCE %s AS %s MINVALUE %s MAXVALUE %s', seqrelid::regclass, "                  \
	"seqtypid::regtype, seqmin, seqmax) FROM pg_sequence JOIN pg_class AS c ON c.oid = seqrelid "            \
	"JOIN pg_depend ON (classid, objid, deptype) = (c.tableoid, c.oid, 'i') "                                \
	"JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid) WHERE atttypid <> seqtypid "          \
	"AND " IS_REPLICATED("relnamespace") " ORDER BY 1"

/*
 * A child that was created after its parent's NOT VALID constraint has a valid one, which it keeps when it is detached.  If it also
 * inherits a valid NOT NULL from another parent, its copy is valid from the start, and may have the name of that one.
 */
#define VALID_CHILDREN                                                                                       \
	"SELECT DISTINCT format('ALTER TABLE %s VALIDATE CONSTRAINT %I', inhrelid::regclass, c.conname) "        \
	"FROM pg_constraint AS p JOIN pg_inherits ON inhparent = p.conrelid "                                    \
	"JOIN pg_constraint AS c ON (c.conrelid, c.conname) = (inhrelid, p.conname) "                            \
	"WHERE c.convalidated AND NOT p.convalidated AND NOT EXISTS (SELECT FROM pg_inherits AS i "              \
	"JOIN pg_constraint AS o ON (o.conrelid, o.contype, o.convalidated) = (i.inhparent, 'n', true) "         \
	"JOIN pg_attribute AS oa ON (oa.attrelid, oa.attnum) = (o.conrelid, o.conkey[1]) "                       \
	"JOIN pg_attribute AS ca ON (ca.attrelid, ca.attname) = (i.inhrelid, oa.attname) "                       \
	"WHERE (c.conrelid, c.conkey[1], c.contype) = (ca.attrelid, ca.attnum, 'n')) "                           \
	"AND " IS_REPLICATED("c.connamespace") " ORDER BY 1"

static void add_optional_statements(Script *script, const List *statements)
{
	ListCell *cell;

	foreach (cell, statements)
	{
		char *sql = lfirst(cell);
		MemoryContext context = MemoryContextSwitchTo(script->memory);
		List *grantor = take_grantor(&sql);
		DumpStatement *statement;

		MemoryContextSwitchTo(context);
		statement = add_sql(script, sql);
		statement->is_optional = true;
		statement->grantor = grantor;
	}
}

/* ALTER TYPE neither renames nor moves the constructors of a range, but a dump creates them with the type's present name and schema. */
#define RANGE_CONSTRUCTORS                                                                                   \
	"SELECT unnest(ARRAY[CASE WHEN proname <> t.typname THEN "                                               \
	"format('ALTER FUNCTION %s.%I(%s) RENAME TO %I', home, t.typname, arguments, proname) END, "             \
	"CASE WHEN pronamespace <> home THEN "                                                                   \
	"format('ALTER FUNCTION %s.%I(%s) SET SCHEMA %s', home, proname, arguments, "                            \
	"pronamespace::regnamespace) END]) "                                                                     \
	"FROM pg_range JOIN pg_type AS r ON r.oid = rngtypid JOIN pg_type AS t ON t.oid IN (rngtypid, "          \
	"rngmultitypid) "                                                                                        \
	"JOIN pg_depend ON (refclassid, refobjid, deptype) = (t.tableoid, t.oid, 'i') "                          \
	"JOIN pg_proc AS p ON (p.tableoid, p.oid) = (classid, objid), "                                          \
	"CAST(r.typnamespace AS regnamespace) AS home, pg_get_function_identity_arguments(p.oid) AS arguments "  \
	"WHERE rngtypid = $1::oid ORDER BY p.oid"

static void add_optional(Script *script, const char *query)
{
	add_optional_statements(script, catalog_query(query, NULL));
}

static List *describe_builtin_privileges(const char *condition)
{
	Script script = {.memory = CurrentMemoryContext};

	add_optional_statements(&script, privileges_changed_on_builtins(condition));
	return script.statements;
}

/*
 * pg_dump omits the privileges on parameters, on language "sql", on a column that has lost all of them, and in information_schema.
 *
 * An index function may use information_schema, and runs as its table's owner.  So the REVOKEs there come last.  The GRANTs also come
 * first, because the receiver may have had those REVOKEs before.
 */
static void add_omitted_privileges(SchemaDump *dump)
{
	const char *is_omitted = psprintf(
		"kind = 'p' OR kind = 'l' AND id = %d OR kind = 'c' AND cardinality(acl) = 0", SQLlanguageId);
	ListCell *cell;

	dump->grants = list_concat(dump->grants, describe_builtin_privileges(is_omitted));
	dump->last_grants = describe_builtin_privileges(IN_INFORMATION_SCHEMA);
	foreach (cell, dump->last_grants)
		if (starts_with(((const DumpStatement *) lfirst(cell))->sql, "GRANT "))
			dump->grants = lappend(dump->grants, lfirst(cell));
}

/* This has to precede the first ALTER INDEX ... ATTACH PARTITION, or renaming would recurse. */
static void add_index_columns(Script *script)
{
	if (!script->has_index_columns)
		add_optional(script, INDEX_COLUMNS);
	script->has_index_columns = true;
}

static int compare_tables(const ListCell *a, const ListCell *b)
{
	const DumpStatement *left = lfirst(a);
	const DumpStatement *right = lfirst(b);

	return left->indexed != right->indexed ? oid_cmp(&left->indexed, &right->indexed)
										   : left->position - right->position;
}

static int compare_positions(const ListCell *a, const ListCell *b)
{
	const DumpStatement *left = lfirst(a);
	const DumpStatement *right = lfirst(b);

	return left->position != right->position ? left->position - right->position
											 : oid_cmp(&left->index, &right->index);
}

/* Later DDL chooses among a table's indexes by their OIDs, so they are all created in that order, at the position of the first. */
static void order_indexes(List *statements)
{
	const DumpStatement *previous = NULL;
	ListCell *cell;

	foreach (cell, statements)
		((DumpStatement *) lfirst(cell))->position = foreach_current_index(cell);
	list_sort(statements, compare_tables);
	foreach (cell, statements)
	{
		DumpStatement *statement = lfirst(cell);

		if (previous != NULL && OidIsValid(statement->indexed) && statement->indexed == previous->indexed)
			statement->position = previous->position;
		previous = statement;
	}
	list_sort(statements, compare_positions);
}

static void add_epilogue(Script *script)
{
	ListCell *cell;

	order_indexes(script->statements);
	add_index_columns(script);
	add_optional(script, FOREIGN_KEY_NAMES);
	add_optional(script, NULLABLE_CHILDREN);
	add_optional(script, VALID_CHILDREN);
	add_optional(script, IDENTITY_TYPES);
	add_optional(script, DOMAINS_WITHOUT_DEFAULT);
	foreach (cell, script->mutable_functions)
		(void) add_sql(
			script, psprintf("ALTER FUNCTION %s %s", format_procedure_qualified(lfirst_oid(cell)),
							 func_volatile(lfirst_oid(cell)) == PROVOLATILE_STABLE ? "STABLE" : "VOLATILE"));
}

static List *find_functions(const char *query)
{
	List *functions = NIL;
	ListCell *cell;

	foreach (cell, catalog_query(query, NULL))
	{
		Oid function = atooid(lfirst(cell));

		if (object_placement(ProcedureRelationId, function) == PLACED_REPLICATED &&
			!OidIsValid(getExtensionOfObject(ProcedureRelationId, function)))
			functions = lappend_oid(functions, function);
	}
	return functions;
}

/* An index is built as its table's owner, who may since have lost the privilege to call its function.  So these follow the indexes. */
static bool is_public_execute(const GrantStmt *grant)
{
	return grant->objtype == OBJECT_FUNCTION &&
		   linitial_node(RoleSpec, grant->grantees)->roletype == ROLESPEC_PUBLIC;
}

/*
 * A loading node serves keys through functions that may be in a replicated schema, and users' functions run as their owners (M16).  So
 * schemas get their owners and privileges first, unless an extension creates them.  Everybody can use "public" from the start.
 */
static bool is_schema_privilege(const Node *node)
{
	const char *name;

	if (IsA(node, GrantStmt) && ((const GrantStmt *) node)->objtype == OBJECT_SCHEMA)
		name = strVal(linitial(((const GrantStmt *) node)->objects));
	else if (IsA(node, AlterOwnerStmt) && ((const AlterOwnerStmt *) node)->objectType == OBJECT_SCHEMA)
		name = strVal(((const AlterOwnerStmt *) node)->object);
	else
		return false;
	return strcmp(name, "public") != 0 &&
		   !OidIsValid(getExtensionOfObject(NamespaceRelationId, get_namespace_oid(name, false)));
}

static void move_last(Script *script, List **to)
{
	MemoryContext context = MemoryContextSwitchTo(script->memory);

	*to = lappend(*to, llast(script->statements));
	script->statements = list_delete_last(script->statements);
	MemoryContextSwitchTo(context);
}

static void add_other(Script *script, const Node *node, const char *sql)
{
	DumpStatement *statement;
	const AlterTableCmd *command =
		IsA(node, AlterTableStmt) ? linitial(((const AlterTableStmt *) node)->cmds) : NULL;
	const Constraint *constraint =
		command != NULL && command->subtype == AT_AddConstraint ? castNode(Constraint, command->def) : NULL;

	if (command != NULL && command->subtype == AT_AttachPartition &&
		((const AlterTableStmt *) node)->objtype == OBJECT_INDEX)
		add_index_columns(script);
	statement = add_sql(script, sql);
	/* pg_dump also sets the compression of a foreign table's column, which PostgreSQL rejects. */
	statement->is_optional =
		IsA(node, GrantStmt) || IsA(node, SecLabelStmt) ||
		(command != NULL && command->subtype == AT_SetCompression && starts_with(sql, "ALTER FOREIGN "));
	if (IsA(node, GrantStmt) && grant_names_object((const GrantStmt *) node, PLACED_BUILTIN))
		move_last(script, &script->grants);
	else if (is_schema_privilege(node))
		move_last(script, &script->schema_privileges);
	else if (IsA(node, GrantStmt) && is_public_execute((const GrantStmt *) node))
		move_last(script, &script->public_execute);
	else if (IsA(node, CreateFunctionStmt))
		complete_function(script, (const CreateFunctionStmt *) node, statement);
	else if (IsA(node, CreateRangeStmt))
		add_optional_statements(script,
								catalog_query(RANGE_CONSTRUCTORS, psprintf("%u", script->object.objectId)));
	else if (IsA(node, CreateTableAsStmt))
		statement->view = RangeVarGetRelid(((const CreateTableAsStmt *) node)->into->rel, NoLock, false);
	else if (IsA(node, IndexStmt))
	{
		statement->indexed = RangeVarGetRelid(((const IndexStmt *) node)->relation, NoLock, false);
		statement->index =
			script->object.classId == RelationRelationId ? script->object.objectId : InvalidOid;
		statement->is_btree = strcmp(((const IndexStmt *) node)->accessMethod, "btree") == 0;
	}
	else if (constraint != NULL &&
			 (constraint->contype == CONSTR_PRIMARY || constraint->contype == CONSTR_UNIQUE ||
			  constraint->contype == CONSTR_EXCLUSION))
	{
		statement->indexed = RangeVarGetRelid(((const AlterTableStmt *) node)->relation, NoLock, false);
		statement->index = get_constraint_index(script->object.objectId);
		statement->is_btree = constraint->contype != CONSTR_EXCLUSION;
	}
}

/* pg_dump switches the session's user around privileges that were granted by somebody other than the owner. */
static void follow_setting(Script *script, const VariableSetStmt *set)
{
	const char **value = strcmp(set->name, "session_authorization") == 0         ? &script->role
						 : strcmp(set->name, "default_table_access_method") == 0 ? &script->table_method
																				 : NULL;

	if (value != NULL)
		*value = set->kind == VAR_SET_VALUE
					 ? MemoryContextStrdup(script->memory, strVal(&linitial_node(A_Const, set->args)->val))
					 : NULL;
}

static bool names_local_role(const Script *script, Node *statement)
{
	ListCell *cell;

	foreach (cell, lappend_oid(ddl_named_roles(statement),
							   script->role != NULL ? get_role_oid(script->role, false) : InvalidOid))
		if (object_placement(AuthIdRelationId, lfirst_oid(cell)) == PLACED_LOCAL)
			return true;
	return false;
}

/* These statements can be about an object that has no entry in the table of contents. */
static bool is_local(const Script *script, Node *statement)
{
	if (IsA(statement, GrantStmt))
		return grant_names_object((GrantStmt *) statement, PLACED_LOCAL) ||
			   names_local_role(script, statement);
	if (IsA(statement, AlterDefaultPrivilegesStmt) || IsA(statement, CommentStmt) ||
		IsA(statement, SecLabelStmt) || IsA(statement, CreateUserMappingStmt))
		return statement_placement(statement) == PLACED_LOCAL || names_local_role(script, statement);
	return IsA(statement, DefineStmt) &&
		   !objects_contain(LISTED_SCHEMA, strVal(linitial(((DefineStmt *) statement)->defnames)));
}

/* ---------------------------------------------------------------- splitting a script */

static const char *skip_comments(const char *text)
{
	while (text += strspn(text, " \n"), strncmp(text, "--", 2) == 0)
		text += strcspn(text, "\n");
	return text;
}

/*
 * pg_restore --verbose precedes each object with "-- TOC entry ID (class CATALOG OID OID)".  An entry can be empty, so the last such
 * line before the first statement counts.
 */
static ObjectAddress object_of_piece(const char *piece)
{
	ObjectAddress object = InvalidObjectAddress;
	const char *end = skip_comments(piece);

	for (const char *line = piece; line < end; line += strcspn(line, "\n") + 1)
	{
		const char *class = starts_with(line, "-- TOC entry ") ? strstr(line, "(class ") : NULL;
		char *rest;

		if (class == NULL)
			continue;
		object.classId = (Oid) strtoul(class + strlen("(class "), &rest, 10);
		object.objectId = atooid(rest + strlen(" OID "));
	}
	return object;
}

static void add_piece(void *argument)
{
	Script *script = argument;
	ListCell *cell;

	script->object = object_of_piece(script->piece);
	foreach (cell, raw_parser(script->piece, RAW_PARSE_DEFAULT))
	{
		const RawStmt *raw = lfirst(cell);
		int start = (int) (skip_comments(script->piece + raw->stmt_location) - script->piece);
		const char *sql = pnstrdup(script->piece + start, raw->stmt_location + raw->stmt_len - start);

		/* The only query sets the search_path, and schemas are created by steps of their own. */
		if (IsA(raw->stmt, SelectStmt) || IsA(raw->stmt, CreateSchemaStmt) || is_local(script, raw->stmt))
			continue;
		if (IsA(raw->stmt, VariableSetStmt))
			follow_setting(script, (const VariableSetStmt *) raw->stmt);
		else if (IsA(raw->stmt, CreateExtensionStmt))
			add_extension(script, (const CreateExtensionStmt *) raw->stmt, sql);
		else if (IsA(raw->stmt, CreateStmt))
			add_table(script, (const CreateStmt *) raw->stmt, sql, start);
		else
			add_other(script, raw->stmt, sql);
	}
}

/*
 * The parse tree of a whole script would take many times its size, so it is parsed in pieces.  A semicolon can be inside a rule or
 * BEGIN ATOMIC, but not if a comment follows, as it does after each object.  Frees the text.
 */
static Script parse_script(char *text)
{
	Script script = {.memory = CurrentMemoryContext,
					 .mutable_functions = find_functions(MUTABLE_FUNCTIONS),
					 .early_revokes = find_functions(EARLY_REVOKES)};
	MemoryContext scanning = AllocSetContextCreate(script.memory, "paxoskv dump", ALLOCSET_DEFAULT_SIZES);
	MemoryContext parsing = AllocSetContextCreate(scanning, "paxoskv dump piece", ALLOCSET_DEFAULT_SIZES);
	core_yy_extra_type state;
	core_yyscan_t scanner;
	core_YYSTYPE value;
	YYLTYPE location;
	int start = 0;
	int token;

	MemoryContextSwitchTo(scanning);
	scanner = scanner_init(text, &state, &ScanKeywords, ScanKeywordTokens);
	while ((token = core_yylex(&value, &location, scanner)) != 0)
	{
		const char *next = text + location + 1;

		if (token != ';' || !starts_with(next + strspn(next, "\n"), "--"))
			continue;
		CHECK_FOR_INTERRUPTS();
		MemoryContextSwitchTo(parsing);
		script.piece = protect_expressions(pnstrdup(text + start, location + 1 - start));
		locks_release_after(add_piece, &script);
		MemoryContextSwitchTo(scanning);
		MemoryContextReset(parsing);
		start = location + 1;
	}
	if (*skip_comments(text + start) != '\0')
		elog(ERROR, "unexpected end of the output of pg_restore");
	MemoryContextSwitchTo(script.memory);
	MemoryContextDelete(scanning);
	pfree(text);
	return script;
}

SchemaDump dump_make(void)
{
	/* Parallel workers would not share a frozen catalog. */
	static const char *const fixed[][2] = {{"standard_conforming_strings", "on"},
										   {"transform_null_equals", "off"},
										   {"max_parallel_workers_per_gather", "0"},
										   {"jit", "off"},
										   {"temp_file_limit", "-1"},
										   {"search_path", "pg_catalog, pg_temp"}};
	int settings = replicated_pin_settings();
	DumpScripts scripts;
	SchemaDump dump;
	Script script;
	List *public_execute;
	Script owners = {.memory = CurrentMemoryContext};

	for (int i = 0; i < (int) lengthof(fixed); i++)
		(void) set_config_option(fixed[i][0], fixed[i][1], PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
								 false);
	scripts = pg_dump_schema();
	/* This only frees memory: the caches now have an entry for every object. */
	InvalidateSystemCaches();
	add_optional(&owners, MEMBER_OWNERS);
	add_optional(&owners, IMMUTABLE_MEMBERS);
	script = parse_script(scripts.before_rows);
	dump.before_rows = list_concat(owners.statements, list_copy_tail(script.statements, script.n_extensions));
	dump.grants = script.grants;
	add_omitted_privileges(&dump);
	public_execute = script.public_execute;
	dump.extensions =
		list_concat(script.schema_privileges, list_truncate(script.statements, script.n_extensions));
	script = parse_script(scripts.after_rows);
	add_epilogue(&script);
	dump.after_rows = list_concat(script.statements, script.grants);
	dump.after_rows = list_concat(dump.after_rows, list_concat(public_execute, script.public_execute));
	dump.tables = describe_member_tables(TABLE_DEFINITIONS);
	dump.table_parts = describe_member_tables(TABLE_PARTS);
	dump.table_keys = describe_member_tables(TABLE_KEYS);
	replicated_unpin_settings(settings);
	return dump;
}

/* ---------------------------------------------------------------- steps */

/* pg_dump only says how schema "public" differs from that of a new database. */
static void send_schema(StepSink sink, const char *name)
{
	static const char *const public_defaults[] = {
		"ALTER SCHEMA public OWNER TO pg_database_owner", "GRANT ALL ON SCHEMA public TO pg_database_owner",
		"GRANT USAGE ON SCHEMA public TO PUBLIC", "COMMENT ON SCHEMA public IS 'standard public schema'"};
	bool is_of_extension =
		OidIsValid(getExtensionOfObject(NamespaceRelationId, get_namespace_oid(name, false)));

	step_send_object(sink, is_of_extension ? LIST_ADD : LIST_ADOPT, LISTED_SCHEMA, name, NULL);
	for (int i = 0; strcmp(name, "public") == 0 && i < (int) lengthof(public_defaults); i++)
		step_send(sink, STEP_DDL, ddl_fields_of_sql(public_defaults[i], NULL));
}

void dump_send_schemas(StepSink sink)
{
	ListCell *cell;

	foreach (cell, objects_names(LISTED_SCHEMA))
		send_schema(sink, lfirst(cell));
	foreach (cell, objects_names(LISTED_EXTENSION))
		step_send_object(sink, LIST_ADD, LISTED_EXTENSION, lfirst(cell), NULL);
	database_objects_send(sink, LIST_ADD);
}

void dump_send_statement(StepSink sink, const DumpStatement *statement)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv step", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	List *fields = list_concat(ddl_fields_of_sql(statement->sql, statement->role),
							   list_make2("transform_null_equals", "off"));

	lfirst(list_nth_cell(fields, DDL_RESULT)) = statement->function_settings;
	if (statement->search_path != NULL)
		fields = list_concat(fields, list_make2("search_path", unconstify(char *, statement->search_path)));
	if (statement->table_method != NULL)
		fields = list_concat(
			fields, list_make2("default_table_access_method", unconstify(char *, statement->table_method)));
	fields = step_attach(fields, ATTACHED_INDEX_COLUMNS, statement->index_columns);
	fields = step_attach(fields, ATTACHED_GRANTOR, statement->grantor);
	fields = step_attach(fields, ATTACHED_KEY_INDEXES, statement->key_index);
	step_send(sink, STEP_DDL, step_attach(fields, ATTACHED_TYPE_OIDS, statement->type_oids));
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(memory);
}
