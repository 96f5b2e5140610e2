/*
 * index_check.c - runs users' index functions on the primary as replay will run them, and compares their results.
 *
 * Replay runs them as the table's owner and without the writer's search_path (M16).  A function that works only for the writer would
 * stop replay on every secondary, and no snapshot with that row could be loaded either.  One that has another result there would silently
 * corrupt the index, so both sides hash the keys.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "catalog/pg_index.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/regproc.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/crc32c.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/spool.h"
#include "frozen/rows/table.h"
#include "libs/command/row.h"

typedef struct CheckedIndex
{
	Oid id;
	uint64 hash;        /* of its keys so far, in the order of the rows */
	Bitmapset *columns; /* that its expressions and predicate use, as pull_varattnos() returns them */
	bool is_affected;   /* the current row has a new value in one of them */
	List *expressions;
	Expr *predicate;
	List *expression_states;
	ExprState *predicate_state;
} CheckedIndex;

struct IndexCheck
{
	Relation table;
	List *indexes;
	List *folded;       /* the expressions and predicates of the indexes that replay opens */
	Oid forbidden;      /* a function that the table's owner may not execute, or InvalidOid */
	List *incomparable; /* see replicated_incomparable_columns() */
	Oid incomparable_index;
	EState *executor; /* NULL until the first row */
	MemoryContext memory;
	int settings;              /* pinned as in replay */
	const char *user_settings; /* under which the functions run */
};

static bool is_rehearsing = false;

void rehearse_replay(void (*run)(void *), void *argument)
{
	bool was_rehearsing = is_rehearsing;
	bool was_read_only = XactReadOnly;

	is_rehearsing = XactReadOnly = true;
	PG_TRY();
	{
		run(argument);
	}
	PG_FINALLY();
	{
		is_rehearsing = was_rehearsing;
		XactReadOnly = was_read_only;
	}
	PG_END_TRY();
}

bool is_rehearsing_replay(void)
{
	return is_rehearsing;
}

static bool is_interpreted(Oid function, void *unused)
{
	HeapTuple tuple =
		function >= FirstNormalObjectId ? SearchSysCache1(PROCOID, ObjectIdGetDatum(function)) : NULL;
	Oid language;

	if (!HeapTupleIsValid(tuple))
		return false;
	language = ((Form_pg_proc) GETSTRUCT(tuple))->prolang;
	ReleaseSysCache(tuple);
	return language != INTERNALlanguageId && language != ClanguageId;
}

static bool calls_interpreted(Node *node, void *unused)
{
	return node != NULL && (check_functions_in_node(node, is_interpreted, NULL) ||
							expression_tree_walker(node, calls_interpreted, NULL));
}

/* The relcache's copy will not do, because SQL functions in it were inlined with the writer's search_path. */
static void *stored_expression(Oid index, AttrNumber column)
{
	HeapTuple tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	bool is_null;
	Datum value;
	void *node;

	if (!HeapTupleIsValid(tuple))
		return NULL;
	value = SysCacheGetAttr(INDEXRELID, tuple, column, &is_null);
	node = is_null ? NULL : stringToNode(TextDatumGetCString(value));
	ReleaseSysCache(tuple);
	return node;
}

static bool checks_domain(Node *node, void *unused)
{
	return node != NULL && (IsA(node, CoerceToDomain) || expression_tree_walker(node, checks_domain, NULL));
}

/* A function or domain may have been redefined so that it fails for an old row, which the primary can still delete. */
bool index_can_find_old_rows(Relation index)
{
	Node *expressions;

	if (!index->rd_index->indisvalid || replicated_incomparable_columns(index) != NIL ||
		(index->rd_rel->relam != BTREE_AM_OID && index->rd_rel->relam != HASH_AM_OID))
		return false;
	expressions = (Node *) list_make2(stored_expression(RelationGetRelid(index), Anum_pg_index_indexprs),
									  stored_expression(RelationGetRelid(index), Anum_pg_index_indpred));
	return !calls_interpreted(expressions, NULL) && !checks_domain(expressions, NULL);
}

/* Leakproof functions are comparisons and the like, whose time is at most linear. */
static bool may_be_slow(Oid function, void *unused)
{
	return function != F_LOWER_TEXT && function != F_UPPER_TEXT && function != F_ENUM_EQ &&
		   function != F_ENUM_NE && !get_func_leakproof(function);
}

static bool is_complex(Node *node, void *unused)
{
	if (node == NULL)
		return false;
	if (!IsA(node, List) && !IsA(node, Var) && !IsA(node, Const) && !IsA(node, RelabelType) &&
		!IsA(node, BoolExpr) && !IsA(node, NullTest) && !IsA(node, BooleanTest) && !IsA(node, OpExpr) &&
		!IsA(node, FuncExpr))
		return true;
	return check_functions_in_node(node, may_be_slow, NULL) || expression_tree_walker(node, is_complex, NULL);
}

/* An extension's operator class can ignore the timer too: intarray's takes seconds to split a page of small arrays. */
static bool has_builtin_classes(Oid index)
{
	HeapTuple tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	bool are_builtin = true;

	if (!HeapTupleIsValid(tuple))
		return false;
	for (int i = 1; i <= ((Form_pg_index) GETSTRUCT(tuple))->indnkeyatts; i++)
		are_builtin &= get_index_column_opclass(index, i) < FirstNormalObjectId;
	ReleaseSysCache(tuple);
	return are_builtin;
}

bool indexes_are_simple(Relation table)
{
	ListCell *cell;

	foreach (cell, RelationGetIndexList(table))
		if (!has_builtin_classes(lfirst_oid(cell)) ||
			is_complex(stored_expression(lfirst_oid(cell), Anum_pg_index_indexprs), NULL) ||
			is_complex(stored_expression(lfirst_oid(cell), Anum_pg_index_indpred), NULL))
			return false;
	return true;
}

typedef struct Caller
{
	Oid role;
	Oid function; /* the last one that was checked */
} Caller;

static bool is_forbidden(Oid function, void *argument)
{
	Caller *caller = argument;

	caller->function = function;
	return !DatumGetBool(DirectFunctionCall3(has_function_privilege_id_id, ObjectIdGetDatum(caller->role),
											 ObjectIdGetDatum(function), CStringGetTextDatum("EXECUTE")));
}

static bool calls_forbidden(Node *node, void *caller)
{
	return node != NULL && (check_functions_in_node(node, is_forbidden, caller) ||
							expression_tree_walker(node, calls_forbidden, caller));
}

Oid find_forbidden_function(List *expressions, Oid role)
{
	Caller caller = {.role = role};

	return calls_forbidden((Node *) expressions, &caller) ? caller.function : InvalidOid;
}

/* Whether constant folding is sure to leave a column in the expression.  Trying it would run the owner's code as the writer. */
static bool is_variable(Node *node, void *unused)
{
	if (node == NULL || check_functions_in_node(node, is_interpreted, NULL))
		return false;
	if (IsA(node, List) || IsA(node, RelabelType) || IsA(node, CoerceViaIO) || IsA(node, FuncExpr) ||
		IsA(node, OpExpr))
		return expression_tree_walker(node, is_variable, NULL);
	return IsA(node, Var);
}

/* Opening an index evaluates the constant parts of its expressions, so even a deletion makes these calls. */
static bool folds_forbidden(Node *node, void *caller)
{
	return node != NULL && ((check_functions_in_node(node, is_forbidden, caller) &&
							 !expression_tree_walker(node, is_variable, NULL)) ||
							expression_tree_walker(node, folds_forbidden, caller));
}

static void refuse_if_forbidden(Relation table, Oid function)
{
	Oid owner = table->rd_rel->relowner;

	if (OidIsValid(function))
		ereport(
			ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("owner of table \"%s\" may not execute function %s", RelationGetRelationName(table),
					format_procedure_qualified(function)),
			 errdetail("An index calls the function, and other nodes maintain indexes as the table's owner."),
			 errhint("Grant EXECUTE on the function to role \"%s\".", GetUserNameFromId(owner, false))));
}

static void check_owner_privileges(IndexCheck *check, List *expressions)
{
	Caller owner = {.role = check->table->rd_rel->relowner};

	if (!calls_forbidden((Node *) expressions, &owner))
		return;
	check->forbidden = owner.function;
	if (folds_forbidden((Node *) expressions, &owner))
		refuse_if_forbidden(check->table, owner.function);
}

/* The index may be in the process of being dropped concurrently. */
static void note_incomparable(IndexCheck *check, Oid id)
{
	Relation index = try_relation_open(id, AccessShareLock);
	List *columns;

	if (index == NULL)
		return;
	columns = replicated_incomparable_columns(index);
	if (columns != NIL)
		check->incomparable_index = id;
	check->incomparable = list_concat(check->incomparable, columns);
	relation_close(index, NoLock);
}

/*
 * The primary has not compared the value, but another node may have to, because it has other dead rows or cannot make a HOT update.
 * NULL stands for any row.
 */
static void refuse_incomparable(const IndexCheck *check, TupleTableSlot *row)
{
	ListCell *cell;

	foreach (cell, check->incomparable)
		if (row == NULL || lfirst_int(cell) == InvalidAttrNumber || !slot_attisnull(row, lfirst_int(cell)))
			ereport(ERROR, (errcode(ERRCODE_UNDEFINED_FUNCTION),
							errmsg("index \"%s\" cannot compare its values",
								   get_rel_name(check->incomparable_index)),
							errdetail("A key is an array or row that contains a type without a sort order, "
									  "such as json or point."),
							errhint("Drop the index, or move that column to its INCLUDE clause.")));
}

/* Keeps the index if it can run a user's code.  Returns its expressions and its predicate. */
static List *add_index(IndexCheck *check, Oid id)
{
	CheckedIndex index = {.id = id,
						  .expressions = stored_expression(id, Anum_pg_index_indexprs),
						  .predicate = stored_expression(id, Anum_pg_index_indpred)};
	List *both = list_make2(index.expressions, index.predicate);

	if (!calls_interpreted((Node *) both, NULL) && !checks_domain((Node *) both, NULL))
		return both;
	pull_varattnos((Node *) both, 1, &index.columns);
	check->indexes = lappend(check->indexes, memcpy(palloc(sizeof(index)), &index, sizeof(index)));
	return both;
}

IndexCheck *index_check_begin(Relation table, const char *settings)
{
	IndexCheck check = {.table = table, .memory = CurrentMemoryContext, .user_settings = settings};
	ListCell *cell;

	if (!indexes_may_call_users(RelationGetRelid(table)))
		return NULL;
	foreach (cell, RelationGetIndexList(table))
	{
		List *both = add_index(&check, lfirst_oid(cell));

		/* Other nodes do not have an invalid index, unless it is pending here (M26). */
		if (get_index_isvalid(lfirst_oid(cell)) || pending_index_table() == RelationGetRelid(table))
		{
			check_owner_privileges(&check, both);
			note_incomparable(&check, lfirst_oid(cell));
			check.folded = lappend(check.folded, both);
		}
	}
	if (check.indexes == NIL && check.incomparable == NIL && !OidIsValid(check.forbidden))
		return NULL;
	check.settings = replicated_pin_settings();
	replicated_limit_stack();
	return memcpy(palloc(sizeof(check)), &check, sizeof(check));
}

static void prepare(IndexCheck *check)
{
	MemoryContext context = MemoryContextSwitchTo(check->memory);
	ListCell *cell;

	check->executor = CreateExecutorState();
	foreach (cell, check->indexes)
	{
		CheckedIndex *index = lfirst(cell);

		index->expression_states = ExecPrepareExprList(index->expressions, check->executor);
		index->predicate_state = ExecPrepareQual(make_ands_implicit(index->predicate), check->executor);
	}
	MemoryContextSwitchTo(context);
}

/* An update that leaves an index's columns alone may make no entry in replay, so it is not hashed.  Both sides go by the step. */
bool index_keys_expect(IndexCheck *check, const ReplicatedTable *table, const char *row)
{
	bool affects_any = false;
	ListCell *cell;

	foreach (cell, check != NULL ? check->indexes : NIL)
	{
		CheckedIndex *index = lfirst(cell);
		struct row_reader reader = row_open(row);

		index->is_affected = false;
		for (int i = 0; i < Min(reader.n_columns, table->n_columns); i++)
			index->is_affected |=
				row_next(&reader).format != ROW_UNCHANGED &&
				(bms_is_member(table->columns[i].number - FirstLowInvalidHeapAttributeNumber,
							   index->columns) ||
				 bms_is_member(-FirstLowInvalidHeapAttributeNumber, index->columns));
		affects_any |= index->is_affected;
	}
	return affects_any;
}

/*
 * Takes the result of each expression, or NULL if the predicate is false.  Keys are hashed as text, because their bytes can contain OIDs.
 * Both sides have the same settings.
 */
static void hash_keys(CheckedIndex *index, const Datum *keys, const bool *nulls)
{
	if (!index->is_affected)
		return;
	index->hash = hash_combine64(index->hash, keys != NULL);
	for (int i = 0; keys != NULL && i < list_length(index->expressions); i++)
	{
		const char *text;
		bool is_varlena;
		Oid output;

		getTypeOutputInfo(exprType(list_nth(index->expressions, i)), &output, &is_varlena);
		text = nulls[i] ? "" : OidOutputFunctionCall(output, keys[i]);
		index->hash =
			hash_combine64(index->hash, state_hash_bytes(nulls[i], text, (uint32) strlen(text)).low);
	}
}

static void evaluate(CheckedIndex *index, ExprContext *context)
{
	bool is_indexed = ExecQual(index->predicate_state, context);
	Datum keys[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];

	for (int i = 0; is_indexed && i < list_length(index->expression_states); i++)
		keys[i] = ExecEvalExprSwitchContext(list_nth(index->expression_states, i), context, &nulls[i]);
	hash_keys(index, is_indexed ? keys : NULL, nulls);
}

/* Returns what precedes the index's hash in a step, or NULL if the index is invalid or gone. */
static char *label_of(const CheckedIndex *index)
{
	HeapTuple tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index->id));
	const char *name = get_rel_name(index->id);

	if (!HeapTupleIsValid(tuple) || !((Form_pg_index) GETSTRUCT(tuple))->indisvalid || name == NULL)
		return NULL;
	return psprintf(" %u:", crc32c(0, name, strlen(name)));
}

/*
 * A session can choose code for a function to call: PL/pgSQL keeps the types that it has once resolved, even temporary ones.  So the
 * functions run as the owner only if that gives the session no new privileges.
 */
bool index_check_become(Oid table, Identity *identity)
{
	Oid user = GetUserId();
	bool is_owner = has_privs_of_role(user, relation_owner(table));
	int security;
	Oid owner;

	/* It has written through a view or function, and may not be allowed to call the index functions. */
	if (!is_owner && pg_class_aclmask(table, user, ACL_INSERT | ACL_UPDATE, ACLMASK_ANY) == 0)
		return false;
	*identity = replay_become_owner(table);
	GetUserIdAndSecContext(&owner, &security);
	SetUserIdAndSecContext(is_owner ? owner : user, security);
	return true;
}

static void describe_check(void *table)
{
	errcontext("checking that other nodes can compute the indexes of table \"%s\"", (const char *) table);
	if (ERRCODE_TO_CATEGORY(geterrcode()) == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION)
		errhint("Other nodes run index functions as the table's owner, without this session's search_path. "
				"Qualify the names in the function, or give it a search_path with ALTER FUNCTION.");
}

void index_check_row(IndexCheck *check, TupleTableSlot *row)
{
	ErrorContextCallback callback = {.previous = error_context_stack, .callback = describe_check};
	ExprContext *context;
	Identity identity;
	ListCell *cell;

	if (check == NULL)
		return;
	refuse_if_forbidden(check->table, check->forbidden);
	refuse_incomparable(check, row);
	if (!index_check_become(RelationGetRelid(check->table), &identity))
		return;
	callback.arg = RelationGetRelationName(check->table);
	error_context_stack = &callback;
	use_unpinned_settings(check->user_settings, false);
	if (check->executor == NULL)
		prepare(check);
	context = GetPerTupleExprContext(check->executor);
	context->ecxt_scantuple = row;
	foreach (cell, check->indexes)
		evaluate(lfirst(cell), context);
	ResetExprContext(context);
	error_context_stack = callback.previous;
	replay_restore(identity);
}

/* Replay opens the indexes even if it only deletes, which inlines their SQL functions and evaluates constant calls. */
static void check_opening(IndexCheck *check)
{
	ErrorContextCallback callback = {.previous = error_context_stack, .callback = describe_check};
	Identity identity;

	if (!index_check_become(RelationGetRelid(check->table), &identity))
		return;
	callback.arg = RelationGetRelationName(check->table);
	error_context_stack = &callback;
	use_unpinned_settings(check->user_settings, false);
	(void) eval_const_expressions(NULL, (Node *) check->folded);
	error_context_stack = callback.previous;
	replay_restore(identity);
}

static void release_check(IndexCheck *check)
{
	if (check->executor != NULL)
		FreeExecutorState(check->executor);
	replicated_unpin_settings(check->settings);
}

char *index_check_end(IndexCheck *check)
{
	char *hashes = NULL;
	ListCell *cell;

	if (check == NULL)
		return NULL;
	if (check->executor == NULL)
		check_opening(check);
	foreach (cell, check->executor != NULL ? check->indexes : NIL)
	{
		const CheckedIndex *index = lfirst(cell);
		const char *label = label_of(index);

		if (label != NULL)
			hashes = psprintf("%s%s" UINT64_FORMAT, hashes != NULL ? hashes : "", label, index->hash);
	}
	release_check(check);
	return hashes;
}

IndexCheck *index_keys_begin(Relation table)
{
	IndexCheck check = {0};
	ListCell *cell;

	foreach (cell, RelationGetIndexList(table))
		if (get_index_isvalid(lfirst_oid(cell)))
			(void) add_index(&check, lfirst_oid(cell));
	return check.indexes != NIL ? memcpy(palloc(sizeof(check)), &check, sizeof(check)) : NULL;
}

void index_keys_add_entry(void *check, Relation index, const Datum *values, const bool *nulls)
{
	Datum keys[INDEX_MAX_KEYS];
	bool key_nulls[INDEX_MAX_KEYS];
	ListCell *cell;
	int n = 0;

	for (int i = 0; values != NULL && i < IndexRelationGetNumberOfAttributes(index); i++)
		if (index->rd_index->indkey.values[i] == InvalidAttrNumber)
		{
			keys[n] = values[i];
			key_nulls[n++] = nulls[i];
		}
	foreach (cell, ((IndexCheck *) check)->indexes)
		if (((CheckedIndex *) lfirst(cell))->id == RelationGetRelid(index))
			hash_keys(lfirst(cell), values != NULL ? keys : NULL, key_nulls);
}

/* Indexes are created, renamed and dropped beside open transactions, so one that only one side has is not compared. */
void index_keys_compare(const IndexCheck *check, const char *primary_hashes, int level)
{
	ListCell *cell;

	foreach (cell, check->indexes)
	{
		const CheckedIndex *index = lfirst(cell);
		const char *label = label_of(index);
		const char *found = label != NULL ? strstr(primary_hashes, label) : NULL;

		if (found != NULL && strtou64(found + strlen(label), NULL, 10) != index->hash)
			ereport(
				level,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the keys of index \"%s\" differ from the primary's", get_rel_name(index->id)),
				 errdetail("One of its functions is marked IMMUTABLE, but has another result on this node."),
				 errhint("Correct the function, and run REINDEX on the primary.")));
	}
}

static void check_first_row(void *argument)
{
	Relation table = argument;
	IndexCheck *check = index_check_begin(table, unpinned_settings());

	if (check != NULL)
	{
		TupleTableSlot *row = table_slot_create(table, NULL);
		TableScanDesc scan = table_beginscan(table, GetActiveSnapshot(), 0, NULL);

		/* A secondary may have dead rows to index, even if the table is empty here. */
		refuse_if_forbidden(table, check->forbidden);
		refuse_incomparable(check, NULL);
		if (table_scan_getnextslot(scan, ForwardScanDirection, row))
			index_check_row(check, row);
		release_check(check);
		ExecDropSingleTupleTableSlot(row);
		table_endscan(scan);
	}
}

void index_check_sample(Oid id)
{
	Relation table = table_open(id, AccessShareLock);

	rehearse_replay(check_first_row, table);
	table_close(table, NoLock);
}
