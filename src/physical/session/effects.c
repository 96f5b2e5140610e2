/*
 * effects.c - counts a relayed session's commits, and marks it in the log before any other effect.
 *
 * The relay resends a request only if the log has neither.  A report would not do, because it can be lost with the primary.  Statements
 * and functions count as having such an effect unless they are known not to.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/proclang.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/pgstat_internal.h"
#include "utils/syscache.h"

#include "physical/session/builtins.h"
#include "physical/session/effects.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "physical/term/tickets.h"

/* A mark stays for at least this long, so that a session that writes keys all the time rarely pays for one. */
#define MARK_MS 1000

struct session_status session_status = {0};

static uint64 last_mark = 0;
static uint64 marked_ms = 0; /* 0 unless that mark is in the log and has not been retired */
static bool expects_commit = false;
/* Of the current transaction. */
static bool has_ticket = false;
static bool has_notified = false;

bool session_starts_parallel_plan = false;

void session_begin_counting(uint64 ticket)
{
	session_status.ticket = ticket;
	session_status.commits = 0;
}

/* ---------------------------------------------------------------- marks */

/* A backend that exits only drops its temporary objects, and must not hold up a shutdown by waiting for the log. */
void session_mark(void)
{
	if (session_status.ticket == 0 || marked_ms != 0 || term_of_session() == 0 || proc_exit_inprogress)
		return;
	ticket_log_mark(session_status.ticket, ++last_mark);
	marked_ms = clock_ms();
}

void session_retire_mark(void)
{
	if (session_status.retired_mark == last_mark || clock_ms() < marked_ms + MARK_MS)
		return;
	session_status.retired_mark = last_mark;
	marked_ms = 0;
}

/* ---------------------------------------------------------------- commits */

/* If an announced commit has failed and its error is lost, the relay would take a later commit for that one. */
void session_begin_commit(void)
{
	if (expects_commit)
		session_mark();
	expects_commit = false;
}

void session_expect_commit(void)
{
	expects_commit = true;
}

void session_count_commit(void)
{
	session_status.commits++;
	expects_commit = false;
	has_ticket = true;
}

bool session_has_committed(void)
{
	return has_ticket;
}

/*
 * This comes after the submission, if there is one.  A transaction of the term that submits nothing has only locked rows, because its
 * changes to local tables have marked it already.
 */
void session_mark_transaction(XactEvent event)
{
	if ((event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE) && !has_ticket &&
		(has_notified || (TransactionIdIsValid(GetTopTransactionIdIfAny()) && term_of_transaction() == 0)))
		session_mark();
	has_ticket = has_notified = false;
}

/* ---------------------------------------------------------------- functions and statements */

/* Any other language can keep state in the process, even if it is trusted. */
static bool is_confined(Oid language)
{
	return language == SQLlanguageId || language == get_language_oid("plpgsql", true);
}

/* Our own functions mark the session when they submit a command. */
static bool is_in_harmless_library(HeapTuple function)
{
	static const char *const libraries[] = {"paxoskv", "moddatetime", "pgcrypto", "uuid-ossp"};
	bool is_null;
	Datum file = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_probin, &is_null);
	bool is_found = false;
	const char *name;
	char *path;

	if (is_null)
		return false;
	path = TextDatumGetCString(file);
	name = strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
	for (int i = 0; i < (int) lengthof(libraries) && !is_found; i++)
		is_found = strcmp(name, libraries[i]) == 0;
	pfree(path);
	return is_found;
}

static bool is_unconfined(Oid id, bool must_be_trigger)
{
	HeapTuple tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(id));
	Form_pg_proc function;
	bool unconfined;

	if (!HeapTupleIsValid(tuple))
		return false;
	function = (Form_pg_proc) GETSTRUCT(tuple);
	unconfined =
		(must_be_trigger ? function->prorettype == TRIGGEROID || function->prorettype == EVENT_TRIGGEROID
						 : function->provolatile == PROVOLATILE_VOLATILE) &&
		!is_in_harmless_library(tuple) && !is_confined(function->prolang);
	ReleaseSysCache(tuple);
	return unconfined;
}

/*
 * A parallel worker cannot write a mark, and its leader does not see which other functions a function calls there.  So the leader assumes
 * the worst of a volatile one that its plan mentions.
 */
static pg_noinline bool may_have_effect_in_worker(Oid id)
{
	HeapTuple tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(id));
	Form_pg_proc function;
	bool may;

	if (!HeapTupleIsValid(tuple))
		return false;
	function = (Form_pg_proc) GETSTRUCT(tuple);
	may = function->provolatile == PROVOLATILE_VOLATILE && function->proparallel == PROPARALLEL_SAFE &&
		  !is_in_harmless_library(tuple);
	ReleaseSysCache(tuple);
	return may;
}

bool session_mark_function(Oid function)
{
	bool unconfined = function >= FirstNormalObjectId && is_unconfined(function, false);

	has_notified |= function == F_PG_NOTIFY;
	if (unconfined || (builtin_traits(function) & BUILTIN_HAS_EFFECT) != 0 ||
		(session_starts_parallel_plan && function >= FirstNormalObjectId &&
		 may_have_effect_in_worker(function)))
		session_mark();
	return unconfined;
}

/* The commit's ticket covers a transactional message, which an outbox sends in every transaction.  Both types of message work alike. */
static Datum emit_message(PG_FUNCTION_ARGS)
{
	if (!PG_GETARG_BOOL(0))
		session_mark();
	return pg_logical_emit_message_bytea(fcinfo);
}

void session_watch_messages(void)
{
	(void) builtin_replace("pg_logical_emit_message_text", emit_message);
	(void) builtin_replace("pg_logical_emit_message_bytea", emit_message);
}

bool session_mark_trigger(Oid function)
{
	bool unconfined = function >= FirstNormalObjectId && is_unconfined(function, true);

	if (unconfined)
		session_mark();
	return unconfined;
}

static bool knows_foreign_partitions = false;

static void forget_foreign_partitions(Datum argument, int cache, uint32 hash)
{
	knows_foreign_partitions = false;
}

/* Looking through a table's own partitions would take too long for each INSERT. */
static bool database_has_foreign_partitions(void)
{
	static bool is_registered = false;
	static bool has_any = true;
	Relation catalog;
	SysScanDesc scan;
	HeapTuple tuple;

	if (!is_registered)
		CacheRegisterSyscacheCallback(RELOID, forget_foreign_partitions, (Datum) 0);
	is_registered = true;
	if (knows_foreign_partitions)
		return has_any;
	knows_foreign_partitions = has_any = true;
	catalog = table_open(ForeignTableRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	do
		tuple = systable_getnext(scan);
	while (HeapTupleIsValid(tuple) &&
		   !get_rel_relispartition(((Form_pg_foreign_table) GETSTRUCT(tuple))->ftrelid));
	has_any = HeapTupleIsValid(tuple);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return has_any;
}

/* Only the definition of a foreign table is replicated. */
void session_mark_target(Oid relation)
{
	char kind = session_status.ticket != 0 ? get_rel_relkind(relation) : RELKIND_RELATION;

	if (kind == RELKIND_FOREIGN_TABLE ||
		(kind == RELKIND_PARTITIONED_TABLE && database_has_foreign_partitions()))
		session_mark();
}

bool session_block_is_unconfined(const DoStmt *block)
{
	ListCell *cell;

	foreach (cell, block->args)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "language") == 0)
			return !is_confined(get_language_oid(defGetString(lfirst(cell)), true));
	return false;
}

static bool has_own_effect(const Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_TransactionStmt:
			return ((const TransactionStmt *) statement)->gid != NULL && IsTransactionState();
		case T_CopyStmt:
			return ((const CopyStmt *) statement)->filename != NULL;
		case T_DoStmt:
			return session_block_is_unconfined((const DoStmt *) statement);
		case T_CallStmt:
		case T_ClosePortalStmt:
		case T_ConstraintsSetStmt:
		case T_DeallocateStmt:
		case T_DeclareCursorStmt:
		case T_DiscardStmt:
		case T_ExecuteStmt:
		case T_ExplainStmt:
		case T_FetchStmt:
		case T_ListenStmt:
		case T_LockStmt:
		case T_NotifyStmt:
		case T_PrepareStmt:
		case T_UnlistenStmt:
		case T_VariableSetStmt:
		case T_VariableShowStmt:
			return false;
		default:
			return true;
	}
}

void session_mark_utility(const Node *statement)
{
	has_notified |= IsA(statement, NotifyStmt);
	if (has_own_effect(statement))
		session_mark();
}

/* ---------------------------------------------------------------- written tables */

List *session_written_tables(void)
{
	List *tables = NIL;

	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return NIL;
	for (PgStat_SubXactStatus *level = pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel());
		 level != NULL; level = level->prev)
		for (PgStat_TableXactStatus *counts = level->first; counts != NULL; counts = counts->next)
			if (counts->parent->trans == counts)
				tables = lappend(tables, counts->parent);
	return tables;
}
