/*
 * prepared.c - saves and restores a session's prepared statements (M38).
 *
 * A statement is restored as if DDL had invalidated it, with the result columns that its client knows.  So a move takes no locks and analyzes
 * nothing, and PostgreSQL itself refuses a statement whose result type has changed.  Preparing it afresh would send values of the new type
 * to a client that decodes the old one.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "commands/prepare.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "parser/analyze.h"
#include "parser/parser.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "libs/command/conversation.h"
#include "physical/session/records.h"

/* The flags of a statement's record. */
#define FROM_SQL 1
#define STANDARD_STRINGS 2
#define RETURNS_ROWS 4

/* What a statement counts for in addition to its text and columns. */
#define OVERHEAD_BYTES 128

/* It is allocated in the memory of its source, and so ends with that. */
typedef struct Statement
{
	dlist_node node; /* in "unreported", unless is_reported */
	MemoryContextCallback on_drop;
	uint64 key;
	char name[NAMEDATALEN]; /* empty until it has been found */
	bool is_reported;
	const char *text;
	int text_length;
	int signature_length;
	char signature[FLEXIBLE_ARRAY_MEMBER]; /* the flags, parameters and columns of its record */
} Statement;

/* The head of the server's list of saved statements, which has the newest one last. */
static const dlist_node *saved_sources = NULL;

static dlist_head unreported = DLIST_STATIC_INIT(unreported);
static StringInfo dropped_keys = NULL;
static uint64 next_key = RECORD_FIRST_STATEMENT;
static int64 total_bytes = 0;
static bool has_nameless = false;
static int message_encoding = -1; /* the client's before the current message, which may change it */

static struct
{
	CachedPlanSource *source;
	MemoryContextCallback on_drop;
	bool is_unbound; /* no Bind has followed its Parse in this request */
	bool is_kept;
	int encoding; /* the client's at the Parse; the text may not convert to another */
	bool is_reported;
	uint64 expected_hash; /* during a restore, or else 0 */
} unnamed;

void prepared_begin_tracking(void)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	CachedPlanSource *probe = CreateCachedPlan(NULL, "", CMDTAG_UNKNOWN);

	CompleteCachedPlan(probe, NIL, NULL, NULL, 0, NULL, NULL, 0, false);
	SaveCachedPlan(probe);
	saved_sources = probe->node.next;
	DropCachedPlan(probe);
	dropped_keys = makeStringInfo();
	MemoryContextSwitchTo(context);
}

/* ---------------------------------------------------------------- types and collations */

/* All nodes have the same OIDs.  The record has room for a schema and a name too, which 0.7.0 reads. */
static void add_reference(StringInfo record, Oid oid)
{
	pq_sendint32(record, oid);
	record_add_text(record, "");
	record_add_text(record, "");
}

static Oid read_reference(StringInfo record)
{
	Oid oid = pq_getmsgint(record, 4);

	(void) pq_getmsgrawstring(record);
	(void) pq_getmsgrawstring(record);
	return oid;
}

static int count_columns(const CachedPlanSource *source)
{
	return source->resultDesc != NULL ? source->resultDesc->natts : 0;
}

/* After disable_unnamed(), the message has a count but no types. */
void prepared_check_parameters(const char *body, size_t length)
{
	if (length == sizeof(uint16) && body[0] != 0)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_PSTATEMENT), errmsg("unnamed prepared statement does not exist")));
}

void prepared_note_encoding(void)
{
	message_encoding = pg_get_client_encoding();
}

/*
 * The server tells us only the text of a Parse message.  Unless it has converted that, the rest of the message still surrounds it.  It
 * converts nothing to or from SQL_ASCII.
 */
static bool is_text_in_message(void)
{
	return message_encoding == pg_get_client_encoding() &&
		   (message_encoding == GetDatabaseEncoding() || message_encoding == PG_SQL_ASCII ||
			GetDatabaseEncoding() == PG_SQL_ASCII);
}

/* ---------------------------------------------------------------- named statements */

static void note_dropped(uint64 key)
{
	pq_sendint64(dropped_keys, key);
}

static void forget_statement(void *argument)
{
	Statement *statement = argument;

	total_bytes -= OVERHEAD_BYTES + statement->text_length + statement->signature_length;
	if (statement->is_reported)
		note_dropped(statement->key);
	else
		dlist_delete(&statement->node);
}

static StringInfo make_signature(const CachedPlanSource *source, int flags)
{
	StringInfo signature = makeStringInfo();

	pq_sendbyte(signature, flags | (standard_conforming_strings ? STANDARD_STRINGS : 0) |
							   (source->resultDesc != NULL ? RETURNS_ROWS : 0));
	pq_sendint32(signature, source->num_params);
	for (int i = 0; i < source->num_params; i++)
		add_reference(signature, source->param_types[i]);
	pq_sendint32(signature, count_columns(source));
	for (int i = 0; i < count_columns(source); i++)
	{
		Form_pg_attribute column = TupleDescAttr(source->resultDesc, i);

		record_add_text(signature, NameStr(column->attname));
		add_reference(signature, column->atttypid);
		pq_sendint32(signature, column->atttypmod);
		add_reference(signature, column->attcollation);
	}
	return signature;
}

/* A PREPARE is cut out of its source, which may have other statements too. */
static Statement *add_statement(const CachedPlanSource *source, const char *name, bool is_from_sql,
								uint64 key)
{
	StringInfo signature = make_signature(source, is_from_sql ? FROM_SQL : 0);
	Statement *statement =
		MemoryContextAllocZero(source->context, offsetof(Statement, signature) + signature->len);
	const RawStmt *raw = is_from_sql ? source->raw_parse_tree : NULL;

	statement->on_drop = (MemoryContextCallback){.func = forget_statement, .arg = statement};
	statement->key = key;
	strlcpy(statement->name, name, NAMEDATALEN);
	statement->text = source->query_string + (raw != NULL ? Max(raw->stmt_location, 0) : 0);
	statement->text_length = raw != NULL && raw->stmt_len > 0 ? raw->stmt_len : (int) strlen(statement->text);
	statement->signature_length = signature->len;
	memcpy(statement->signature, signature->data, signature->len);
	pfree(signature->data);
	pfree(signature);
	MemoryContextRegisterResetCallback(source->context, &statement->on_drop);
	dlist_push_tail(&unreported, &statement->node);
	total_bytes += OVERHEAD_BYTES + statement->text_length + statement->signature_length;
	has_nameless |= name[0] == '\0';
	return statement;
}

void prepared_note_named(const char *name)
{
	(void) add_statement(FetchPreparedStatement(name, true)->plansource, name, true, next_key++);
}

/* The text follows the name, so the search ends at the message's first byte at the latest.  Returns "" if the message is out of reach. */
static const char *name_in_message(const CachedPlanSource *source)
{
	if (!is_text_in_message())
		return "";
	for (const char *name = debug_query_string - 2; *name != '\0'; name--)
	{
		const PreparedStatement *entry = FetchPreparedStatement(name, false);

		if (entry != NULL && entry->plansource == source)
			return entry->stmt_name;
	}
	return "";
}

static void give_name(const char *name)
{
	MemoryContext memory = FetchPreparedStatement(name, true)->plansource->context;

	for (const MemoryContextCallback *callback = memory->reset_cbs; callback != NULL;
		 callback = callback->next)
		if (callback->func == forget_statement)
			strlcpy(((Statement *) callback->arg)->name, name, NAMEDATALEN);
}

/* This reads pg_prepared_statements, and so takes time for each statement of the session. */
static void find_names(void)
{
	MemoryContext context = CurrentMemoryContext;
	ReturnSetInfo result = {.type = T_ReturnSetInfo, .allowedModes = SFRM_Materialize};
	LOCAL_FCINFO(call, 0);
	TupleTableSlot *row;
	FmgrInfo function;
	bool is_null;
	bool exits_on_error = ExitOnAnyError;
	int own_work_mem = work_mem;

	/* After an error, the server would send ReadyForQuery again, and so fail here forever.  A temporary file could cause one. */
	ExitOnAnyError = true;
	work_mem = 4 * (RECORD_BYTES_MAX / 1024);
	StartTransactionCommand();
	result.econtext = CreateStandaloneExprContext();
	fmgr_info(F_PG_PREPARED_STATEMENT, &function);
	InitFunctionCallInfoData(*call, &function, 0, InvalidOid, NULL, (Node *) &result);
	(void) FunctionCallInvoke(call);
	row = MakeSingleTupleTableSlot(result.setDesc, &TTSOpsMinimalTuple);
	while (tuplestore_gettupleslot(result.setResult, true, false, row))
		give_name(TextDatumGetCString(slot_getattr(row, 1, &is_null)));
	ExecDropSingleTupleTableSlot(row);
	tuplestore_end(result.setResult);
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	work_mem = own_work_mem;
	ExitOnAnyError = exits_on_error;
	has_nameless = false;
}

/* ---------------------------------------------------------------- the unnamed statement */

/* The statement still works here, but will not move. */
static void release_unnamed(void)
{
	if (unnamed.is_reported)
		note_dropped(RECORD_UNNAMED);
	unnamed.is_unbound = unnamed.is_kept = unnamed.is_reported = false;
}

static void forget_unnamed(void *argument)
{
	release_unnamed();
	unnamed.source = NULL;
}

/* Only the server can drop this statement, but no Bind has this number of parameters. */
static void disable_unnamed(void)
{
	if (unnamed.source != NULL)
		unnamed.source->num_params = -1;
	forget_unnamed(NULL);
}

static uint64 hash_columns(const CachedPlanSource *source)
{
	uint64 hash = 0;

	for (int i = 0; i < count_columns(source); i++)
	{
		Form_pg_attribute column = TupleDescAttr(source->resultDesc, i);
		const char *name = NameStr(column->attname);

		hash = hash_bytes_extended((const unsigned char *) name, (int) strlen(name), hash + column->atttypid);
	}
	return hash | 1;
}

static void report_unnamed(RecordSink sink)
{
	const CachedPlanSource *source = unnamed.source;
	StringInfo record = makeStringInfo();

	pq_sendint64(record, hash_columns(source));
	pq_sendstring(record, "");
	pq_sendstring(record, source->query_string);
	pq_sendint16(record, source->num_params);
	for (int i = 0; i < source->num_params; i++)
		pq_sendint32(record, source->param_types[i]);
	sink(RECORD_UNNAMED, record->data, record->len);
	unnamed.is_reported = true;
}

void prepared_note_parse(void)
{
	CachedPlanSource *source = dlist_container(CachedPlanSource, node, saved_sources->prev);

	Assert(strcmp(source->query_string, debug_query_string) == 0);
	if (strcmp(source->query_context->name, "unnamed prepared statement") != 0)
	{
		(void) add_statement(source, name_in_message(source), false, next_key++);
		return;
	}
	unnamed.source = source;
	unnamed.is_unbound = true;
	unnamed.encoding = pg_get_client_encoding();
	unnamed.on_drop.func = forget_unnamed;
	MemoryContextRegisterResetCallback(source->context, &unnamed.on_drop);
}

/* Most drivers use the unnamed statement once, in the request that parses it.  Reporting those would double the traffic. */
void prepared_note_bind(void)
{
	unnamed.is_unbound = false;
}

bool prepared_keeps_unnamed(void)
{
	return unnamed.is_kept;
}

/* ---------------------------------------------------------------- reporting */

int prepared_settle(bool is_idle)
{
	unnamed.is_kept |= unnamed.is_unbound;
	if (unnamed.is_kept && unnamed.encoding != pg_get_client_encoding())
		release_unnamed();
	if (total_bytes + (unnamed.is_kept ? (int64) strlen(unnamed.source->query_string) : 0) > RECORD_BYTES_MAX)
		return PIN_SIZE;
	if (has_nameless && is_idle)
		find_names();
	return has_nameless ? PIN_UNREPORTED : PIN_NONE;
}

static void note_reported(Statement *statement)
{
	dlist_delete(&statement->node);
	statement->is_reported = true;
}

void prepared_report(RecordSink sink)
{
	Assert(!has_nameless);
	while (dropped_keys->cursor < dropped_keys->len)
		sink((uint64) pq_getmsgint64(dropped_keys), "", 0);
	dropped_keys->len = dropped_keys->cursor = 0;
	if (unnamed.is_kept && !unnamed.is_reported)
		report_unnamed(sink);
	while (!dlist_is_empty(&unreported))
	{
		Statement *statement = dlist_head_element(Statement, node, &unreported);
		StringInfoData record;

		initStringInfo(&record);
		record_add_text(&record, statement->name);
		pq_sendbytes(&record, statement->text, statement->text_length);
		pq_sendbyte(&record, 0);
		pq_sendbytes(&record, statement->signature, statement->signature_length);
		sink(statement->key, record.data, record.len);
		pfree(record.data);
		note_reported(statement);
	}
}

void prepared_drop_all(void)
{
	DropAllPreparedStatements();
	disable_unnamed();
	resetStringInfo(dropped_keys);
}

/* ---------------------------------------------------------------- restoring */

static TupleDesc read_columns(StringInfo record, MemoryContext memory)
{
	MemoryContext context = MemoryContextSwitchTo(memory);
	TupleDesc columns = CreateTemplateTupleDesc((int) pq_getmsgint(record, 4));

	MemoryContextSwitchTo(context);
	for (int i = 1; i <= columns->natts; i++)
	{
		const char *name = pq_getmsgrawstring(record);
		Oid type = read_reference(record);

		TupleDescInitEntry(columns, (AttrNumber) i, name, type, (int32) pq_getmsgint(record, 4), 0);
		TupleDescInitEntryCollation(columns, (AttrNumber) i, read_reference(record));
	}
	return columns;
}

static RawStmt *parse_statement(const char *text, bool is_from_sql)
{
	List *statements = pg_parse_query(text);
	RawStmt *raw = statements != NIL ? linitial(statements) : NULL;

	if (!is_from_sql)
		return raw;
	if (raw == NULL || !IsA(raw->stmt, PrepareStmt))
		elog(ERROR, "the text of a prepared statement is not a PREPARE command");
	raw->stmt = ((PrepareStmt *) raw->stmt)->query;
	return raw;
}

/* The server never analyzes most utility statements again, so those have to be analyzed now. */
static Statement *restore_statement(uint64 key, StringInfo record)
{
	const char *name = pq_getmsgrawstring(record);
	const char *text = pq_getmsgrawstring(record);
	int flags = pq_getmsgbyte(record);
	int n_parameters = (int) pq_getmsgint(record, 4);
	Oid *parameters = palloc(n_parameters * sizeof(Oid));
	CachedPlanSource *source;
	List *queries = NIL;
	RawStmt *raw;
	bool is_deferred;

	for (int i = 0; i < n_parameters; i++)
		parameters[i] = read_reference(record);
	standard_conforming_strings = (flags & STANDARD_STRINGS) != 0;
	raw = parse_statement(text, (flags & FROM_SQL) != 0);
	source = CreateCachedPlan(raw, text, raw != NULL ? CreateCommandTag(raw->stmt) : CMDTAG_UNKNOWN);
	is_deferred = raw != NULL && analyze_requires_snapshot(raw);
	if (raw != NULL && !is_deferred)
		queries = pg_analyze_and_rewrite_fixedparams(raw, text, parameters, n_parameters, NULL);
	CompleteCachedPlan(source, queries, NULL, parameters, n_parameters, NULL, NULL, CURSOR_OPT_PARALLEL_OK,
					   true);
	source->resultDesc = (flags & RETURNS_ROWS) != 0 ? read_columns(record, source->context) : NULL;
	source->is_valid = !is_deferred;
	StorePreparedStatement(name, source, (flags & FROM_SQL) != 0);
	return add_statement(source, name, (flags & FROM_SQL) != 0, key);
}

/* A statement that fails, for example because its type has been dropped, is left out.  Drivers prepare it again after error 26000. */
static pg_noinline void try_restore_statement(uint64 key, StringInfo record, bool is_reported)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	bool has_standard_strings = standard_conforming_strings;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		Statement *statement = restore_statement(key, record);

		if (is_reported)
			note_reported(statement);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
		note_dropped(key);
	}
	PG_END_TRY();
	/* A prepared statement survives this, and the memory for parsing it does not. */
	RollbackAndReleaseCurrentSubTransaction();
	standard_conforming_strings = has_standard_strings;
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
}

void prepared_restore(uint64 key, StringInfo record, bool is_reported)
{
	next_key = Max(next_key, key + 1);
	if (key == RECORD_UNNAMED)
		unnamed.expected_hash = (uint64) pq_getmsgint64(record);
	else if (key >= RECORD_FIRST_STATEMENT)
		try_restore_statement(key, record, is_reported);
	else
		ereport(ERROR, (errmsg("the session has state that this version of paxoskv does not know")));
}

void prepared_end_restore(bool is_reported)
{
	dlist_iter iterator;

	/* The statements of a login trigger may have got the keys of restored ones. */
	dlist_foreach(iterator, &unreported) dlist_container(Statement, node, iterator.cur)->key = next_key++;
	unnamed.is_reported = is_reported && unnamed.expected_hash != 0;
	if (unnamed.source == NULL || hash_columns(unnamed.source) != unnamed.expected_hash)
		disable_unnamed();
	unnamed.expected_hash = 0;
	prepared_note_encoding();
}
