/*
 * logical_hooks.c - passes PostgreSQL's events on to the logical engine.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "postmaster/bgworker.h"
#include "utils/snapmgr.h"

#include "frozen/engines.h"
#include "frozen/logical/board.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/ddl_capture.h"
#include "frozen/logical/capture/reads.h"
#include "frozen/logical/capture/row_notes.h"
#include "frozen/logical/capture/script_checks.h"
#include "frozen/logical/capture/statements.h"
#include "frozen/logical/keeper/blockers.h"
#include "frozen/logical/keeper/cron.h"
#include "frozen/logical/replay/dead_rows.h"
#include "frozen/logical/replay/decoding.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/replay/validation.h"
#include "frozen/rows/capture.h"
#include "store/client/client.h"

static void shmem_attach(void)
{
	logical_board_attach();
	primary_note_receiver = row_notes_add;
}

/* ---------------------------------------------------------------- statements */

static void run_with_current_snapshot(QueryDesc *query, RunStatement next, void *argument)
{
	bool has_pushed = reads_push_snapshot(query);

	next(argument);
	if (has_pushed)
		PopActiveSnapshot();
}

static void executor_start(QueryDesc *query, int flags, RunStatement next, void *argument)
{
	idle_begin_query();
	if (!(flags & EXEC_FLAG_EXPLAIN_ONLY) && !replay_skips_query(query))
		primary_executor_start(query);
	run_with_current_snapshot(query, next, argument);
	if (query->plannedstmt->resultRelations != NIL && statement_nesting == 0)
		row_notes_begin_statement(query);
}

static void executor_run(QueryDesc *query, RunStatement next, void *argument)
{
	if (replay_skips_query(query))
		skip_query(query);
	else
		run_with_current_snapshot(query, next, argument);
}

static void before_utility(const Utility *utility)
{
	if (statement_nesting == 0)
		reads_before_utility(utility->statement->utilityStmt);
}

static void run_utility(Utility *utility, RunStatement next, void *argument)
{
	utility->statement = primary_spare_capture_trigger(utility->statement);
	if (worker_kind == WORKER_SCHEMA_REPLAY)
		decoding_flush();
	primary_utility(utility->statement, utility->text, utility->context, next, argument);
	if (worker_kind == WORKER_SCHEMA_REPLAY)
		decoding_flush();
}

static void object_access(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	primary_object_access(access, catalog, object, column, argument);
	if (access == OAT_NAMESPACE_SEARCH && statement_nesting == 0)
		reads_before_lookup(object);
	if (access == OAT_POST_CREATE && catalog == RelationRelationId && column == 0)
	{
		decoding_note_created(object);
		dead_rows_note_relation(object);
	}
}

static bool needs_fmgr(Oid function)
{
	return replay_confines_function(function) || script_watches_function(function);
}

static void fmgr(FmgrHookEventType event, FmgrInfo *function)
{
	/* This hook sees every call of a SECURITY DEFINER function, even by a trigger or the planner. */
	if (event == FHET_START)
		reads_check_is_loaded(ProcedureRelationId, function->fn_oid);
	replay_confine_function(event, function);
	script_note_call(event, function->fn_oid);
}

/* ---------------------------------------------------------------- transactions */

static void refuse(XactEvent event)
{
	if (MyBgworkerEntry != NULL && event == XACT_EVENT_PRE_COMMIT)
	{
		cron_before_commit();
		decoding_flush();
	}
	reads_xact_event(event);
	ddl_capture_xact_event(event);
	primary_check_xact_event(event);
	blockers_xact_event(event);
}

static void finish(XactEvent event)
{
	if (MyBgworkerEntry != NULL && (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT))
		decoding_reset();
	reads_xact_event(event);
	ddl_capture_xact_event(event);
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		notes_forget(&primary_notes);
	blockers_xact_event(event);
	primary_xact_event(event);
	if (event == XACT_EVENT_COMMIT)
		idle_commit();
}

static void subxact_event(SubXactEvent event, SubTransactionId id)
{
	if (event == SUBXACT_EVENT_ABORT_SUB)
		notes_discard_from(&primary_notes, id);
	primary_subxact_event(event, id); /* afterwards, because it may bring notes back */
}

const EngineHooks logical_hooks = {
	.shmem_size = logical_board_size,
	.shmem_attach = shmem_attach,
	.executor_start = executor_start,
	.executor_run = executor_run,
	.run_utility = run_utility,
	.before_utility = before_utility,
	.end_statement = primary_statement_end,
	.object_access = object_access,
	.needs_fmgr = needs_fmgr,
	.fmgr = fmgr,
	.refuse = refuse,
	.will_submit = primary_commit_is_needed,
	.submit = primary_xact_event,
	.finish = finish,
	.subxact_event = subxact_event,
};
