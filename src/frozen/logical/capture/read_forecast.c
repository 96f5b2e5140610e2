/*
 * read_forecast.c - predicts from a statement's text whether it will read replicated tables.
 *
 * The prediction only decides when a statement waits for replay, and never what it may see.  A name that is unknown here counts as
 * replicated, because replay may be about to create it.  We are called from within namespace.c, which is not reentrant, so this file
 * resolves names itself.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "commands/defrem.h"
#include "commands/prepare.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "parser/parser.h"
#include "parser/scansup.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "frozen/logical/capture/read_forecast.h"
#include "frozen/logical/objects.h"

#define LOCAL_TEXTS 64
#define WORD_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

typedef struct Forecast
{
	List *path;        /* OIDs of the schemas to search */
	List *query_names; /* those that WITH has defined, as String nodes */
	bool may_create;   /* an earlier statement of the text may create what is unknown now */
} Forecast;

static Oid usable_schema(const char *name)
{
	LOCAL_FCINFO(call, 2);
	Oid schema = get_namespace_oid(name, true);

	/* DirectFunctionCall2() would reject the NULL that a missing schema yields. */
	InitFunctionCallInfoData(*call, NULL, 2, InvalidOid, NULL, NULL);
	call->args[0] = (NullableDatum){ObjectIdGetDatum(schema), false};
	call->args[1] = (NullableDatum){CStringGetTextDatum("USAGE"), false};
	return OidIsValid(schema) && DatumGetBool(has_schema_privilege_id(call)) ? schema : InvalidOid;
}

List *forecast_search_path(void)
{
	List *schemas;
	List *names;
	ListCell *cell;
	Oid temporary;
	Oid toast;

	GetTempNamespaceState(&temporary, &toast);
	schemas = list_make2_oid(temporary, PG_CATALOG_NAMESPACE);
	(void) SplitIdentifierString(pstrdup(namespace_search_path), ',', &names);
	foreach (cell, names)
	{
		const char *name =
			strcmp(lfirst(cell), "$user") == 0 ? GetUserNameFromId(GetUserId(), true) : lfirst(cell);

		if (name != NULL)
			schemas = lappend_oid(schemas, usable_schema(name));
	}
	return schemas;
}

static List *schemas_for(const Forecast *forecast, const char *schema)
{
	if (schema == NULL || strcmp(schema, "pg_temp") == 0)
		return forecast->path;
	return list_make1_oid(get_namespace_oid(schema, true));
}

static Oid find_relation(const List *schemas, const char *name)
{
	Oid relation = InvalidOid;

	for (int i = 0; i < list_length(schemas) && !OidIsValid(relation); i++)
		relation = get_relname_relid(name, list_nth_oid(schemas, i));
	return relation;
}

/* The code may be in any language, so every word is tried as a table's name. */
static bool code_reads(const char *code, const List *schemas)
{
	while (*(code += strcspn(code, WORD_CHARACTERS)) != '\0')
	{
		int length = (int) strspn(code, WORD_CHARACTERS);

		if (relation_is_replicated(find_relation(schemas, downcase_truncate_identifier(code, length, false))))
			return true;
		code += length;
	}
	return false;
}

static bool function_reads(const Forecast *forecast, const List *name)
{
	const List *schemas =
		schemas_for(forecast, list_length(name) > 1 ? strVal(list_nth(name, list_length(name) - 2)) : NULL);
	CatCList *overloads = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(strVal(llast(name))));
	bool reads = overloads->n_members == 0 && !forecast->may_create;

	for (int i = 0; i < overloads->n_members && !reads; i++)
	{
		HeapTuple tuple = &overloads->members[i]->tuple;
		Form_pg_proc function = (Form_pg_proc) GETSTRUCT(tuple);
		bool is_null;

		if (function->prolang != INTERNALlanguageId && function->prolang != ClanguageId &&
			list_member_oid(schemas, function->pronamespace) &&
			object_placement(ProcedureRelationId, function->oid) == PLACED_REPLICATED)
			reads = code_reads(
				TextDatumGetCString(SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_prosrc, &is_null)),
				lappend_oid(list_copy(forecast->path), function->pronamespace));
	}
	ReleaseSysCacheList(overloads);
	return reads;
}

static bool relation_reads(const Forecast *forecast, const RangeVar *name)
{
	Oid relation;

	if (name->schemaname == NULL && list_member(forecast->query_names, makeString(name->relname)))
		return false;
	relation = find_relation(schemas_for(forecast, name->schemaname), name->relname);
	return OidIsValid(relation) ? relation_is_replicated(relation) : !forecast->may_create;
}

/* The names in INTO and FOR UPDATE OF are not those of existing tables. */
static bool node_reads(Node *node, void *argument)
{
	Forecast *forecast = argument;
	ListCell *cell;

	if (node == NULL || IsA(node, IntoClause) || IsA(node, LockingClause))
		return false;
	if (IsA(node, RangeVar))
		return relation_reads(forecast, (RangeVar *) node);
	if (IsA(node, FuncCall) && function_reads(forecast, ((FuncCall *) node)->funcname))
		return true;
	if (IsA(node, SelectStmt) && ((SelectStmt *) node)->withClause != NULL)
		foreach (cell, ((SelectStmt *) node)->withClause->ctes)
			forecast->query_names =
				lappend(forecast->query_names, makeString(lfirst_node(CommonTableExpr, cell)->ctename));
	return raw_expression_tree_walker(node, node_reads, forecast);
}

static Node *prepared_query(const char *name)
{
	const PreparedStatement *prepared = FetchPreparedStatement(name, false);
	const RawStmt *raw = prepared != NULL ? prepared->plansource->raw_parse_tree : NULL;

	return raw != NULL ? raw->stmt : NULL;
}

static bool statement_reads(Forecast *forecast, Node *node)
{
	check_stack_depth();
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_SelectStmt:
			return node_reads(node, forecast);
		case T_CallStmt:
			return node_reads((Node *) ((CallStmt *) node)->funccall, forecast);
		case T_LockStmt:
			return node_reads((Node *) ((LockStmt *) node)->relations, forecast);
		case T_CopyStmt:
			return !((CopyStmt *) node)->is_from &&
				   (node_reads((Node *) ((CopyStmt *) node)->relation, forecast) ||
					statement_reads(forecast, ((CopyStmt *) node)->query));
		case T_DeclareCursorStmt:
			return statement_reads(forecast, ((DeclareCursorStmt *) node)->query);
		case T_ExplainStmt:
			return statement_reads(forecast, ((ExplainStmt *) node)->query);
		case T_PrepareStmt:
			return statement_reads(forecast, ((PrepareStmt *) node)->query);
		case T_ExecuteStmt:
			return statement_reads(forecast, prepared_query(((ExecuteStmt *) node)->name));
		case T_DoStmt:
			return code_reads(defGetString(linitial(((DoStmt *) node)->args)), forecast->path) ||
				   code_reads(defGetString(llast(((DoStmt *) node)->args)), forecast->path);
		case T_CreateTableAsStmt:
			forecast->may_create = true;
			return statement_reads(forecast, ((CreateTableAsStmt *) node)->query);
		case T_InsertStmt:
			forecast->may_create = true;
			return statement_reads(forecast, ((InsertStmt *) node)->selectStmt);
		case T_TransactionStmt:
		case T_VariableSetStmt:
			return false;
		default:
			forecast->may_create = true;
			return false;
	}
}

/*
 * The client has had the parser's warnings already.  A syntax error means that standard_conforming_strings has changed since
 * PostgreSQL parsed the text.  The parser holds nothing but memory, so that needs no rollback.
 */
static List *parse_again(const char *sql)
{
	MemoryContext context = CurrentMemoryContext;
	int level = client_min_messages;
	List *volatile statements = NIL;

	client_min_messages = ERROR;
	PG_TRY();
	{
		statements = raw_parser(sql, RAW_PARSE_DEFAULT);
	}
	PG_CATCH();
	{
		client_min_messages = level;
		MemoryContextSwitchTo(context);
		if (geterrcode() != ERRCODE_SYNTAX_ERROR)
			PG_RE_THROW();
		FlushErrorState();
	}
	PG_END_TRY();
	client_min_messages = level;
	return statements;
}

static bool text_reads(const char *sql, List *path)
{
	MemoryContext memory =
		AllocSetContextCreate(CurTransactionContext, "paxoskv forecast", ALLOCSET_DEFAULT_SIZES);
	MemoryContext context = MemoryContextSwitchTo(memory);
	Forecast forecast = {.path = path};
	const List *statements = parse_again(sql);
	bool reads = false;

	for (int i = 0; i < list_length(statements) && !reads; i++)
		reads = statement_reads(&forecast, list_nth_node(RawStmt, statements, i)->stmt);
	MemoryContextSwitchTo(context);
	MemoryContextDelete(memory);
	return reads;
}

/* Texts that read nothing replicated are remembered, so that a prepared call on keys is not parsed each time. */
bool forecast_reads_replicated(const char *sql, List **path)
{
	static uint64 local_texts[LOCAL_TEXTS];
	uint64 hash =
		hash_bytes_extended((const unsigned char *) sql, (int) strlen(sql), objects_invalidations());

	if (local_texts[hash % LOCAL_TEXTS] == hash)
		return false;
	*path = forecast_search_path();
	if (text_reads(sql, *path))
		return true;
	local_texts[hash % LOCAL_TEXTS] = hash;
	return false;
}
