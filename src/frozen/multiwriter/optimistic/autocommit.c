/*
 * autocommit.c - INSERT, UPDATE, DELETE, MERGE and COPY on replicated tables outside a transaction block.
 *
 * When the ExecutorRun hook is called, the server has already started an executor for the statement.  That
 * executor is never run.  Each attempt (attempt.c) runs the same plan in an executor of its own and saves the
 * returned rows in a tuplestore.  Once the command is applied, the rows and the row count are passed to the
 * original executor's receiver and state, so the client sees an ordinary statement.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "executor/executor.h"
#include "executor/instrument.h"
#include "executor/tstoreReceiver.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "parser/parsetree.h"
#include "tcop/pquery.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/client/late_errors.h"
#include "frozen/multiwriter/optimistic/attempt.h"
#include "frozen/multiwriter/optimistic/autocommit.h"
#include "store/commit/local_effects.h"
#include "frozen/rows/table.h"

typedef struct Statement
{
	const QueryDesc *query;
	PlannedStmt plan;          /* a copy of the query's plan, with queryId zeroed */
	Tuplestorestate *returned; /* NULL if the statement returns no rows */
	uint64 processed;
} Statement;

/* A statement of this local transaction has taken effect, and the transaction's snapshot does not show it. */
static bool snapshot_is_stale = false;

/* ---------------------------------------------------------------- recognizing statements */

/* Returns whether the plan writes a replicated table, and sets *other to a local table that it writes. */
static bool changes_replicated(const PlannedStmt *plan, Oid *other)
{
	bool found = false;
	ListCell *cell;

	*other = InvalidOid;
	foreach (cell, plan->resultRelations)
	{
		Oid relation = rt_fetch(lfirst_int(cell), plan->rtable)->relid;

		if (replicated_is_table(relation))
			found = true;
		else
			*other = relation;
	}
	return found;
}

/*
 * Returns whether the plan is the portal's only statement.  Rules can expand a statement into several, and a
 * function can run statements while the client's is still being planned.  Neither may commit on its own.
 */
static bool is_only_statement(const PlannedStmt *plan)
{
	return ActivePortal != NULL && list_length(ActivePortal->stmts) == 1 &&
		   linitial(ActivePortal->stmts) == plan;
}

bool autocommit_handles_query(const QueryDesc *query)
{
	Oid other;

	if (query->plannedstmt->resultRelations == NIL || !is_only_statement(query->plannedstmt) ||
		!changes_replicated(query->plannedstmt, &other))
		return false;
	if (compat_in_transaction_block())
		return false;
	if (OidIsValid(other))
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot modify multi-writer and local tables in one statement"),
			 errdetail(
				 "Multi-writer tables are committed through the log, and local tables only on this node."),
			 errhint("Use separate statements." PHYSICAL_MODE_HINT)));
	return true;
}

/* ---------------------------------------------------------------- one attempt */

static DestReceiver *make_receiver(const Statement *statement)
{
	DestReceiver *receiver;

	if (statement->returned == NULL)
		return None_Receiver;
	tuplestore_clear(statement->returned);
	receiver = CreateTuplestoreDestReceiver();
	/* Detoast the values, because their TOAST rows are about to be rolled back. */
	SetTuplestoreDestReceiverParams(receiver, statement->returned, CurrentMemoryContext, true, NULL, NULL);
	return receiver;
}

static void run(void *argument)
{
	Statement *statement = argument;
	const QueryDesc *outer = statement->query;
	DestReceiver *receiver = make_receiver(statement);
	QueryDesc *query = CreateQueryDesc(&statement->plan, outer->sourceText, GetActiveSnapshot(),
									   InvalidSnapshot, receiver, outer->params, outer->queryEnv, 0);

	ExecutorStart(query, 0);
	ExecutorRun(query, ForwardScanDirection, 0 COMPAT_EXECUTE_ONCE_ARGUMENT(true));
	statement->processed = query->estate->es_processed;
	ExecutorFinish(query);
	ExecutorEnd(query);
	FreeQueryDesc(query);
	if (statement->returned != NULL)
		receiver->rDestroy(receiver);
}

/* ---------------------------------------------------------------- running a statement */

static void send_returned_rows(const Statement *statement, QueryDesc *query)
{
	TupleTableSlot *slot = MakeSingleTupleTableSlot(query->tupDesc, &TTSOpsMinimalTuple);
	DestReceiver *receiver = query->dest;

	Assert(statement->returned != NULL);

	receiver->rStartup(receiver, query->operation, query->tupDesc);
	while (tuplestore_gettupleslot(statement->returned, true, false, slot))
		if (!receiver->receiveSlot(slot, receiver))
			break;
	receiver->rShutdown(receiver);
	ExecDropSingleTupleTableSlot(slot);
}

void autocommit_run_query(QueryDesc *query)
{
	bool returns = query->operation == CMD_SELECT || query->plannedstmt->hasReturning;
	Statement statement = {.query = query, .plan = *query->plannedstmt};
	Attempt attempt = {.run = run, .argument = &statement, .keeps_locks = true};

	Assert(query->plannedstmt->resultRelations != NIL);
	Assert(!IsTransactionBlock());

	/*
	 * pg_stat_statements ignores a plan whose queryId is 0.  It thus counts the client's statement once, with
	 * the time and I/O of all attempts.
	 */
	statement.plan.queryId = 0;
	if (query->totaltime != NULL)
		InstrStartNode(query->totaltime);
	if (returns)
		statement.returned = tuplestore_begin_heap(false, false, work_mem);
	autocommit_note_effect(attempt_until_done(&attempt));
	query->estate->es_processed = statement.processed;
	query->estate->compat_total_processed = statement.processed;
	/*
	 * ExecutorFinish() runs every data-modifying WITH query in this list to completion.  The attempt has
	 * already run them, and the original executor must not write the rows a second time.
	 */
	query->estate->es_auxmodifytables = NIL;
	if (returns)
	{
		send_returned_rows(&statement, query);
		tuplestore_end(statement.returned);
	}
	if (query->totaltime != NULL)
		InstrStopNode(query->totaltime, (double) statement.processed);
}

/* ---------------------------------------------------------------- pipelines */

void autocommit_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		snapshot_is_stale = false;
}

/*
 * The statements of a pipeline share one local transaction.  Under REPEATABLE READ they share its snapshot too, in which the rows
 * that apply has just written do not exist.  So that transaction ends with this statement, unless it has settings, such as a
 * role, that the later statements may rely on.
 */
void autocommit_note_effect(uint64 slot)
{
	late_errors_expect(slot);
	if (slot == 0 || !IsolationUsesXactSnapshot())
		return;
	snapshot_is_stale = true;
	if ((MyXactFlags & XACT_FLAGS_PIPELINING) == 0 || !session_has_local_settings())
		MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT;
}

/* The transaction also stays open if the statement's portal was suspended at a row limit. */
void autocommit_check_snapshot(void)
{
	if (snapshot_is_stale)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot continue this pipeline under REPEATABLE READ or SERIALIZABLE"),
				 errdetail("An earlier statement changed multi-writer tables, and this one would not see the "
						   "change. The earlier change is committed."),
				 errhint("Enclose the statements of a pipeline in BEGIN and COMMIT." PHYSICAL_MODE_HINT)));
}

/* ---------------------------------------------------------------- COPY */

Oid copy_replicated_target(const PlannedStmt *command)
{
	const CopyStmt *copy = (const CopyStmt *) command->utilityStmt;
	Oid table =
		IsA(copy, CopyStmt) && copy->is_from ? RangeVarGetRelid(copy->relation, NoLock, true) : InvalidOid;

	return OidIsValid(table) && replicated_is_table(table) ? table : InvalidOid;
}

bool autocommit_handles_copy(const PlannedStmt *command)
{
	return OidIsValid(copy_replicated_target(command)) && !compat_in_transaction_block();
}

/* The client sends its rows only once, so COPY cannot be retried and fails on a conflict. */
void autocommit_run_copy(void (*run)(void *argument), void *argument)
{
	const Attempt attempt = {.run = run, .argument = argument, .only_once = true, .keeps_locks = true};

	autocommit_note_effect(attempt_until_done(&attempt));
}
