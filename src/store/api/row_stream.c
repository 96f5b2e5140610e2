/*
 * row_stream.c - sends the rows of a set-returning function to the client while the function is still running.
 *
 * A Function Scan returns no row before its function has ended.  So the function takes the place of the executor's loop, and passes its rows
 * through the scan's projection to the statement's destination.  That is correct only if the scan is the whole plan.
 */
#include "postgres.h"

#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "pg_compat.h"
#include "store/api/row_stream.h"
#include "store/client/port.h"
#include "store/client/relation_locks.h"
#include "store/client/watch_wait.h"

/* Any other expression might read a table with the statement's snapshot, which is given up. */
static bool has_only_columns(const List *targets)
{
	ListCell *cell;

	foreach (cell, targets)
		if (!IsA(lfirst_node(TargetEntry, cell)->expr, Var) || lfirst_node(TargetEntry, cell)->resjunk ||
			((Var *) lfirst_node(TargetEntry, cell)->expr)->varattno <= 0)
			return false;
	return true;
}

/* The expression context tells the scan's own call from one in a subquery. */
static bool is_whole_plan(const QueryDesc *query, const ReturnSetInfo *result)
{
	const FunctionScanState *scan = (const FunctionScanState *) query->planstate;

	return IsA(scan, FunctionScanState) && scan->simple && scan->ss.ps.ps_ExprContext == result->econtext &&
		   scan->ss.ps.qual == NULL && has_only_columns(scan->ss.ps.plan->targetlist);
}

static bool goes_to_client(const QueryRun *run)
{
	CommandDest destination = run->query->dest->mydest;

	return run->max_rows == 0 && MyProcPort != NULL &&
		   (destination == DestRemote || destination == DestRemoteExecute || destination == DestCopyOut);
}

RowStream row_stream_begin(FunctionCallInfo fcinfo)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	const char *name = get_func_name(fcinfo->flinfo->fn_oid);

	if (running_query() == NULL || !is_whole_plan(running_query()->query, result) ||
		!goes_to_client(running_query()))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s() must send its rows directly to the client", name),
				 errdetail("It cannot be used with other clauses or expressions, in a function, or through a "
						   "cursor or a fetch size."),
				 errhint("Run SELECT columns FROM %s(...), or put that into COPY (...) TO STDOUT.", name)));
	if (!client_has_only_own_snapshot() || locks_relations() != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("%s() cannot run in a transaction that has used a table or has an open cursor", name),
				 errdetail("Its locks or its snapshot would be held for as long as the stream lasts."),
				 errhint("Commit first, and pass any values from tables as parameters.")));
	return (RowStream){fcinfo->flinfo->fn_oid, result->setResult, running_query()->query};
}

void row_stream_check(const RowStream *stream)
{
	AcceptInvalidationMessages();
	if (compat_function_aclcheck(stream->function, GetUserId(), ACL_EXECUTE) != ACLCHECK_OK)
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, get_func_name(stream->function));
}

TupleTableSlot *row_stream_next(RowStream *stream)
{
	TupleTableSlot *row = ((ScanState *) stream->query->planstate)->ss_ScanTupleSlot;

	CHECK_FOR_INTERRUPTS();
	if (!tuplestore_gettupleslot(stream->rows, true, false, row))
		return NULL;
	slot_getallattrs(row);
	return row;
}

void row_stream_send(RowStream *stream)
{
	ScanState *scan = (ScanState *) stream->query->planstate;
	TupleTableSlot *row = scan->ss_ScanTupleSlot;
	/* The destination allocates its state with the first row. */
	MemoryContext caller = MemoryContextSwitchTo(stream->query->estate->es_query_cxt);

	if (scan->ps.ps_ProjInfo != NULL)
	{
		scan->ps.ps_ExprContext->ecxt_scantuple = row;
		row = ExecProject(scan->ps.ps_ProjInfo);
	}
	client_give_up_snapshot();
	(void) stream->query->dest->receiveSlot(row, stream->query->dest);
	stream->query->estate->es_processed++;
	MemoryContextSwitchTo(caller);
}

void row_stream_flush(RowStream *stream, bool is_empty)
{
	tuplestore_clear(stream->rows);
	client_give_up_snapshot();
	if (pq_flush() != 0 || (is_empty && WaitEventSetCanReportClosed() && !pq_check_connection()))
		ClientConnectionLost = InterruptPending = true;
	CHECK_FOR_INTERRUPTS();
}
