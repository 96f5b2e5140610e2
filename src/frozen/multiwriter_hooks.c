/*
 * multiwriter_hooks.c - passes PostgreSQL's events on to the code of multi-writer tables.
 */
#include "postgres.h"

#include "tcop/pquery.h"

#include "frozen/engines.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/optimistic/autocommit.h"
#include "frozen/multiwriter/optimistic/ddl_submit.h"
#include "frozen/multiwriter/preempt.h"
#include "frozen/multiwriter/protect.h"
#include "frozen/multiwriter/size_limits.h"
#include "frozen/rows/capture.h"
#include "store/client/client.h"
#include "store/shared/workers.h"

/* ---------------------------------------------------------------- statements */

static void executor_start(QueryDesc *query, int flags, RunStatement next, void *argument)
{
	next(argument);
	if (query->plannedstmt->resultRelations != NIL && !am_state_writer())
		size_limits_watch_executor(query->estate);
}

static void executor_run(QueryDesc *query, RunStatement next, void *argument)
{
	int outer = statement_nesting - 1;
	bool is_autocommit =
		statement_is_top_level(outer) && !am_state_writer() && autocommit_handles_query(query);

	if (outer == 0 && ActivePortal != NULL)
		autocommit_check_snapshot();
	if (is_autocommit)
		autocommit_run_query(query);
	else
		next(argument);
}

static void before_utility(const Utility *utility)
{
	if (utility->context == PROCESS_UTILITY_TOPLEVEL)
		autocommit_check_snapshot();
	if (IsA(utility->statement->utilityStmt, ReindexStmt))
		protect_check_reindex((const ReindexStmt *) utility->statement->utilityStmt);
}

static void run_utility(Utility *utility, RunStatement next, void *argument)
{
	Oid table = copy_replicated_target(utility->statement);

	if (OidIsValid(table))
		size_limits_watch_copy(table, next, argument);
	else
		next(argument);
}

typedef struct AutocommitCopy
{
	Utility utility;
	RunStatement run;
	void *argument;
} AutocommitCopy;

static void run_copy(void *argument)
{
	AutocommitCopy *copy = argument;

	run_utility(&copy->utility, copy->run, copy->argument);
}

/* DDL, and a COPY that is a transaction of its own, have to go through the log. */
static bool take_over_utility(const Utility *utility, RunStatement run, void *argument)
{
	if (ddl_is_replicated(utility->statement, utility->text))
		ddl_run_replicated(utility->statement, utility->text);
	else if (autocommit_handles_copy(utility->statement))
		autocommit_run_copy(run_copy, &(AutocommitCopy){*utility, run, argument});
	else
		return false;
	return true;
}

static void object_access(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	/* Only a schema that the statement names is looked up with ereport_on_violation; those of search_path are not. */
	if (access == OAT_NAMESPACE_SEARCH && ((ObjectAccessNamespaceSearch *) argument)->ereport_on_violation)
		ddl_note_schema(object);
}

/* ---------------------------------------------------------------- transactions */

static void refuse(XactEvent event)
{
	preempt_xact_event(event);
	capture_xact_event(event);
}

static void finish(XactEvent event)
{
	if (event == XACT_EVENT_ABORT)
		preempt_end_apply();
	preempt_xact_event(event);
	capture_xact_event(event);
	autocommit_xact_event(event);
	size_limits_xact_event(event);
}

static void subxact_event(SubXactEvent event, SubTransactionId id)
{
	capture_subxact_event(event, id);
	size_limits_subxact_event(event, id);
	preempt_subxact_event(event);
}

const EngineHooks multiwriter_hooks = {
	.shmem_size = preempt_shmem_size,
	.shmem_attach = preempt_shmem_attach,
	.executor_start = executor_start,
	.executor_run = executor_run,
	.run_utility = run_utility,
	.before_utility = before_utility,
	.take_over_utility = take_over_utility,
	.object_access = object_access,
	.correct_error = preempt_correct_error,
	.refuse = refuse,
	.finish = finish,
	.subxact_event = subxact_event,
};
