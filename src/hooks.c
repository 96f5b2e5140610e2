/*
 * hooks.c - installs every hook and transaction callback of the extension, and dispatches them to the store, serving and the engines.
 *
 * No other file sets a hook or registers a transaction callback ("make lint" checks this), so the order in which the store, serving and
 * the engines see an event can be read here.  All of this runs in every process of the server, including those that never use paxoskv, so
 * each feature returns at once if it has nothing to do.
 *
 * PqCommMethods is a hook in all but name; client/replies.c replaces it, in the sessions that need that.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "executor/executor.h"
#include "optimizer/paths.h"
#include "optimizer/planner.h"
#include "storage/ipc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/guc.h"
#include "utils/selfuncs.h"
#include "utils/snapmgr.h"

#include "serving/health/shards.h"
#include "store/api/admin_functions.h"
#include "store/api/extension.h"
#include "store/apply/deleted_keys.h"
#include "store/client/client.h"
#include "store/client/deferred_writes.h"
#include "store/client/doomed.h"
#include "store/client/late_errors.h"
#include "store/client/replies.h"
#include "hooks.h"
#include "store/commit/commit.h"
#include "store/commit/local_effects.h"
#include "store/commit/serializable.h"
#include "store/commit/two_phase.h"
#include "pg_compat.h"
#include "store/engine/engine.h"
#include "store/engine/hooks.h"
#include "store/leases/lease.h"
#include "store/planner/planner.h"
#include "serving/relay/prober.h"
#include "serving/relay/relay.h"
#include "serving/session/effects.h"
#include "serving/session/process_ids.h"
#include "serving/session/session.h"
#include "store/legacy/table_engines.h"
#include "store/protect/protect.h"
#include "store/shards/request_id.h"
#include "store/shards/route.h"
#include "store/shards/serve.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"
#include "store/shared/vitals.h"

/* The hooks that other extensions had installed, or NULL. */
static shmem_request_hook_type next_shmem_request = NULL;
static shmem_startup_hook_type next_shmem_startup = NULL;
static ClientAuthentication_hook_type next_authentication = NULL;
static set_rel_pathlist_hook_type next_rel_pathlist = NULL;
static get_relation_stats_hook_type next_relation_stats = NULL;
static object_access_hook_type next_object_access = NULL;
static emit_log_hook_type next_emit_log = NULL;
static needs_fmgr_hook_type next_needs_fmgr = NULL;
static fmgr_hook_type next_fmgr = NULL;

/* Another extension's hook, or else PostgreSQL's standard function. */
static planner_hook_type next_planner = NULL;
static ExecutorStart_hook_type next_executor_start = NULL;
static ExecutorRun_hook_type next_executor_run = NULL;
static ExecutorFinish_hook_type next_executor_finish = NULL;
static ProcessUtility_hook_type next_utility = NULL;

/* Runs the following statement for each engine that handles the event. */
#define foreach_hook(engine, event)                                                                          \
	for (const EngineHooks *const *next_engine = engine_hooks, *engine; (engine = *next_engine++) != NULL;)  \
		if (engine->event == NULL)                                                                           \
			continue;                                                                                        \
		else

/* ---------------------------------------------------------------- shared memory */

static void on_shmem_request(void)
{
	if (next_shmem_request != NULL)
		next_shmem_request();
	shmem_request_space();
	foreach_hook (engine, shmem_size)
		RequestAddinShmemSpace(engine->shmem_size());
}

void hooks_request_shmem(void)
{
	next_shmem_request = shmem_request_hook;
	shmem_request_hook = on_shmem_request;
}

static void on_shmem_startup(void)
{
	if (next_shmem_startup != NULL)
		next_shmem_startup();
	shmem_startup();
	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	foreach_hook (engine, shmem_attach)
		engine->shmem_attach();
	LWLockRelease(AddinShmemInitLock);
}

/* ---------------------------------------------------------------- logins */

static void on_authentication(Port *port, int status)
{
	if (next_authentication != NULL)
		next_authentication(port, status);
	prober_note_client(port);
	if (status == STATUS_ERROR)
		relay_client_rejected(port);
	if (status != STATUS_OK)
	{
		foreach_hook (engine, login_failed)
			engine->login_failed(port->user_name);
		return;
	}
	foreach_hook (engine, login_passed)
		engine->login_passed(port->user_name);
	shard_client_authenticated(port->application_name);
	relay_client_authenticated(port);
}

/* ---------------------------------------------------------------- planner */

static PlannedStmt *on_planner(Query *query, const char *text, int options, ParamListInfo parameters)
{
	bool had_used_snapshot = plain_reads_before_planning();
	PlannedStmt *plan;

	barrier_views_rewrite(query);
	plan = next_planner(query, text, options, parameters);
	plain_reads_after_planning(had_used_snapshot);
	return plan;
}

static void on_rel_pathlist(PlannerInfo *root, RelOptInfo *relation, Index index, RangeTblEntry *entry)
{
	plain_reads_note_scan(relation, entry);
	barrier_views_add_index_paths(root, relation, entry);
	if (next_rel_pathlist != NULL)
		next_rel_pathlist(root, relation, index, entry);
	range_scan_replace_path(root, relation, entry);
}

/* Returning true without filling in "data" tells the planner that the column has no statistics. */
static bool on_relation_stats(PlannerInfo *root, RangeTblEntry *entry, AttrNumber column,
							  VariableStatData *data)
{
	return protect_hides_statistics(entry->relid, column) ||
		   (next_relation_stats != NULL && next_relation_stats(root, entry, column, data));
}

/* ---------------------------------------------------------------- executor */

/* The arguments of ExecutorStart_hook or ExecutorRun_hook, on their way through the engines. */
typedef struct ExecutorCall
{
	const EngineHooks *const *engines; /* those that have yet to see it */
	QueryDesc *query;
	int flags;
	ScanDirection direction;
	uint64 count;
	bool execute_once;
} ExecutorCall;

static void start_executor(void *argument)
{
	ExecutorCall *call = argument;
	const EngineHooks *engine = *call->engines++;

	if (engine != NULL)
	{
		engine->executor_start(call->query, call->flags, start_executor, call);
		return;
	}
	/* This comes last, because an engine may turn track_counts on. */
	if (call->query->plannedstmt->resultRelations != NIL && !(call->flags & EXEC_FLAG_EXPLAIN_ONLY))
		local_effects_note_statement(true);
	next_executor_start(call->query, call->flags);
}

/* Partition pruning can run other queries while a plan starts, so the flag is restored afterwards instead of being cleared. */
static pg_noinline void start_parallel_plan(QueryDesc *query, int flags)
{
	bool is_nested = session_starts_parallel_plan;

	session_starts_parallel_plan = true;
	PG_TRY();
	{
		start_executor(&(ExecutorCall){engine_hooks, query, .flags = flags});
	}
	PG_FINALLY();
	{
		session_starts_parallel_plan = is_nested;
	}
	PG_END_TRY();
}

static void on_executor_start(QueryDesc *query, int flags)
{
	if (doomed_reason != NULL)
		doomed_check_statement(NULL);
	engines_check_plan(query->plannedstmt);
	session_check_statement(NULL);
	protect_check_reads(query->plannedstmt);
	if (!(flags & EXEC_FLAG_EXPLAIN_ONLY))
	{
		if (query->plannedstmt->resultRelations != NIL || query->plannedstmt->rowMarks != NIL)
			protect_check_plan(query->plannedstmt);
		read_set_note_plan(query->plannedstmt);
	}
	if ((flags = plain_reads_start(query, flags)) & EXEC_FLAG_OWN_SNAPSHOT)
		PushActiveSnapshot(query->snapshot);
	if (query->plannedstmt->parallelModeNeeded && !(flags & EXEC_FLAG_EXPLAIN_ONLY))
		start_parallel_plan(query, flags);
	else
		start_executor(&(ExecutorCall){engine_hooks, query, .flags = flags});
	if (flags & EXEC_FLAG_OWN_SNAPSHOT)
		PopActiveSnapshot();
}

static void run_executor(void *argument)
{
	ExecutorCall *call = argument;
	const EngineHooks *engine = *call->engines++;

	if (engine != NULL)
		engine->executor_run(call->query, run_executor, call);
	else
		next_executor_run(call->query, call->direction,
						  call->count COMPAT_EXECUTE_ONCE_ARGUMENT(call->execute_once));
}

static void end_statement(bool may_have_written)
{
	foreach_hook (engine, end_statement)
		engine->end_statement(may_have_written);
}

static void let_engines_correct(ErrorData *error)
{
	foreach_hook (engine, correct_error)
		engine->correct_error(error);
}

/*
 * SQLSTATE 57014 tells the client that nothing was written, so a cancel that arrives after one of the statement's commands was
 * applied must become another error.  So must a cancel that apply has asked for (W8).  Only the outermost statement converts it:
 * nested ones have to end as canceled, which EXCEPTION WHEN OTHERS cannot catch.
 */
static void correct_cancel(uint64 applied_before, MemoryContext context)
{
	ErrorData *error;

	if (statement_nesting != 0 || geterrcode() != ERRCODE_QUERY_CANCELED)
		return;
	if (client_commands_applied() != applied_before)
		client_raise_cancelled_late(context);
	MemoryContextSwitchTo(context);
	error = CopyErrorData();
	FlushErrorState();
	let_engines_correct(error);
	ReThrowError(error);
}

static void on_executor_run(QueryDesc *query, ScanDirection direction,
							uint64 count COMPAT_EXECUTE_ONCE_PARAMETER)
{
	uint64 applied = client_commands_applied();
	MemoryContext context = CurrentMemoryContext;
	QueryRun run = {
		.query = query, .max_rows = count, .memory = query->estate->es_query_cxt, .outer = query_run};
	ExecutorCall call = {engine_hooks, query, .direction = direction,
						 .count = count COMPAT_EXECUTE_ONCE_ARGUMENT(execute_once)};

	if (statement_nesting == 0 && ActivePortal != NULL)
		late_errors_resume(query->estate->es_query_cxt);
	statement_nesting++;
	query_run = &run;
	PG_TRY();
	{
		if (plain_reads_has_own_snapshot(query))
			PushActiveSnapshot(query->snapshot);
		run_executor(&call);
		if (plain_reads_has_own_snapshot(query))
			PopActiveSnapshot();
	}
	PG_CATCH();
	{
		query_run = run.outer;
		statement_nesting--;
		storage_note_caught_error(context);
		correct_cancel(applied, context);
		PG_RE_THROW();
	}
	PG_END_TRY();
	query_run = run.outer;
	statement_nesting--;
	session_note_query(query);
	if (statement_nesting == 0 && query->operation == CMD_SELECT)
		end_statement(false);
	if (statement_nesting == 0 && count != 0 && client_commands_applied() != applied)
		late_errors_suspend(query->estate->es_query_cxt);
}

/* AFTER triggers run here, and their statements count as nested. */
static void on_executor_finish(QueryDesc *query)
{
	uint64 applied = client_commands_applied();
	MemoryContext context = CurrentMemoryContext;

	statement_nesting++;
	PG_TRY();
	{
		if (plain_reads_has_own_snapshot(query))
			PushActiveSnapshot(query->snapshot);
		next_executor_finish(query);
		if (plain_reads_has_own_snapshot(query))
			PopActiveSnapshot();
	}
	PG_CATCH();
	{
		statement_nesting--;
		correct_cancel(applied, context);
		PG_RE_THROW();
	}
	PG_END_TRY();
	statement_nesting--;
	local_effects_note_statement(false);
	if (statement_nesting == 0 && query->operation != CMD_SELECT)
		end_statement(true);
}

/* ---------------------------------------------------------------- function calls */

static bool on_needs_fmgr(Oid function)
{
	session_mark_trigger(function);
	foreach_hook (engine, needs_fmgr)
	{
		if (engine->needs_fmgr(function))
			return true;
	}
	return next_needs_fmgr != NULL && next_needs_fmgr(function);
}

static void on_fmgr(FmgrHookEventType event, FmgrInfo *function, Datum *private)
{
	foreach_hook (engine, fmgr)
		engine->fmgr(event, function);
	if (next_fmgr != NULL)
		next_fmgr(event, function, private);
}

/* ---------------------------------------------------------------- DDL and other utility commands */

static void on_object_access(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	if (next_object_access)
		next_object_access(access, catalog, object, column, argument);
	if (access == OAT_TRUNCATE && protect_keeps_state(object))
		protect_refuse_rows(object);
	if (access == OAT_FUNCTION_EXECUTE && object >= FirstNormalObjectId)
		engines_wake();
	foreach_hook (engine, object_access)
		engine->object_access(access, catalog, object, column, argument);
	if (access == OAT_FUNCTION_EXECUTE)
	{
		/* A call by the fast-path interface, as for a large object, runs no statement. */
		if (debug_query_string == NULL)
			plain_reads_note_snapshot();
		engines_check_function(object);
		admin_functions_check_caller(object);
		local_effects_note_function(object);
		session_note_function(object);
		process_ids_note_function(object);
	}
	if (access == OAT_POST_CREATE || access == OAT_POST_ALTER || access == OAT_DROP)
	{
		protect_check_definition(access, catalog, object, column, argument);
		local_effects_note_statement(true);
	}
}

/* The arguments of ProcessUtility_hook, on their way through the engines. */
typedef struct UtilityCall
{
	const EngineHooks *const *engines; /* those that have yet to see it */
	Utility utility;
	bool read_only_tree;
	ParamListInfo parameters;
	QueryEnvironment *environment;
	DestReceiver *receiver;
	QueryCompletion *completion;
} UtilityCall;

static void call_next_hook(void *argument)
{
	const UtilityCall *call = argument;

	if (protect_reindex_database(call->utility.statement->utilityStmt,
								 call->utility.context == PROCESS_UTILITY_TOPLEVEL))
		return;
	/* Rewritten last, because primary mode decides by the schemas of a GRANT whether to replicate it. */
	next_utility(protect_omit_from_vacuum(admin_functions_omit_from_grant(call->utility.statement)),
				 call->utility.text, call->read_only_tree, call->utility.context, call->parameters,
				 call->environment, call->receiver, call->completion);
}

/* An error resets the setting too. */
static void call_with_row_security(void *argument)
{
	int nest_level = NewGUCNestLevel();

	(void) set_config_option("row_security", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
	call_next_hook(argument);
	AtEOXact_GUC(true, nest_level);
}

static void call_next(void *argument)
{
	if (protect_needs_row_security(((UtilityCall *) argument)->utility.statement->utilityStmt))
		call_with_row_security(argument);
	else
		call_next_hook(argument);
}

static void call_engines(void *argument)
{
	UtilityCall call = *(UtilityCall *) argument;
	const EngineHooks *engine = *call.engines++;

	if (engine != NULL)
		engine->run_utility(&call.utility, call_engines, &call);
	else
		call_next(&call);
}

static bool engine_will_submit(void)
{
	bool will_submit = false;

	foreach_hook (engine, will_submit)
		will_submit |= engine->will_submit();
	return will_submit;
}

/* A top-level statement may have to go through the log instead.  Returns true if it has. */
static bool take_over(UtilityCall *call)
{
	if (!engine_will_submit() && commit_is_replicated(call->utility.statement))
	{
		commit_run(lock_release_with_commit);
		return true;
	}
	foreach_hook (engine, take_over_utility)
	{
		if (engine->take_over_utility(&call->utility, call_next, call))
			return true;
	}
	return false;
}

static void dispatch(UtilityCall *call)
{
	if (call->utility.context == PROCESS_UTILITY_TOPLEVEL && take_over(call))
		return;
	protect_check_local_utility(call->utility.statement);
	plain_reads_before_utility(call->utility.statement->utilityStmt);
	call_engines(call);
}

/* Never inlined: a longjmp to PG_CATCH() may clobber registers of the caller, and gcc 14 warns about that. */
static pg_noinline void run_utility(UtilityCall *call)
{
	uint64 applied = client_commands_applied();
	MemoryContext memory = CurrentMemoryContext;
	Waiver outer =
		protect_begin_waiver(call->utility.statement, call->utility.context == PROCESS_UTILITY_TOPLEVEL);

	statement_is_execute = statement_nesting == 0 && IsA(call->utility.statement->utilityStmt, ExecuteStmt);
	statement_nesting++;
	PG_TRY();
	{
		dispatch(call);
	}
	PG_CATCH();
	{
		statement_nesting--;
		statement_is_execute = false;
		protect_end_waiver(outer);
		correct_cancel(applied, memory);
		PG_RE_THROW();
	}
	PG_END_TRY();
	statement_nesting--;
	statement_is_execute = false;
	protect_end_waiver(outer);
}

static void on_utility(PlannedStmt *statement, const char *text, bool read_only_tree,
					   ProcessUtilityContext context, ParamListInfo parameters, QueryEnvironment *environment,
					   DestReceiver *receiver, QueryCompletion *completion)
{
	bool may_use_snapshot = plain_reads_utility_may_use_snapshot(statement);
	/* Determined first, because running the statement may free it. */
	ReplicationChange change = protect_replication_change(statement);
	bool is_prepare = IsA(statement->utilityStmt, PrepareStmt);
	UtilityCall call = {
		NULL, {statement, text, context}, read_only_tree, parameters, environment, receiver, completion};

	/* These two cannot be the first use of an engine: the hooks of the executor see what EXECUTE runs. */
	if (!IsA(statement->utilityStmt, TransactionStmt) && !IsA(statement->utilityStmt, ExecuteStmt))
		engines_wake();
	call.engines = engine_hooks;
	if (doomed_reason != NULL)
		doomed_check_statement(statement->utilityStmt);
	engines_check_utility(statement->utilityStmt);
	session_before_utility(statement, context == PROCESS_UTILITY_TOPLEVEL);
	call.utility.statement = statement = protect_omit_from_dump(statement, text);
	foreach_hook (engine, before_utility)
		engine->before_utility(&call.utility);
	protect_check_utility(statement, context == PROCESS_UTILITY_TOPLEVEL);
	read_set_note_utility(statement->utilityStmt);
	local_effects_note_utility(statement->utilityStmt);
	call.utility.statement = grant_name_all_overloads(statement);
	local_effects_note_statement(false);
	run_utility(&call);
	if (may_use_snapshot)
		plain_reads_note_snapshot();
	/* An engine that is first used during such a transaction must know which statement took its snapshot. */
	if (IsolationUsesXactSnapshot())
		engines_wake();
	if (is_prepare)
		session_note_prepare((const PrepareStmt *) statement->utilityStmt);
	session_after_utility(completion, context == PROCESS_UTILITY_TOPLEVEL);
	local_effects_note_statement(false);
	protect_check_replication(change);
	if (statement_nesting == 0)
		end_statement(true);
}

/* ---------------------------------------------------------------- transactions and errors */

/* The last engine goes first, because it knows the earlier ones and can explain a transaction that has used several. */
static void let_engines_refuse(const EngineHooks *const *engines, XactEvent event)
{
	if (*engines == NULL)
		return;
	let_engines_refuse(engines + 1, event);
	(*engines)->refuse(event);
}

/*
 * Those that refuse the transaction outright come first, so that it fails with their error and not with a serialization failure, which the
 * client would retry.
 */
static void refuse(XactEvent event)
{
	bool will_submit;

	relay_xact_event(event);
	let_engines_refuse(engine_hooks, event);
	will_submit = engine_will_submit();
	if (event != XACT_EVENT_PRE_COMMIT || !will_submit)
		deferred_writes_xact_event(event);
	two_phase_xact_event(event);
	serializable_xact_event(event, will_submit);
}

static void submit(XactEvent event)
{
	lock_release_with_commit();
	/* Once an engine has put the transaction into the log, nothing may refuse it (M4). */
	foreach_hook (engine, submit)
		engine->submit(event);
	/* This can only refuse a transaction that was not submitted. */
	session_xact_event(event);
}

static void finish(XactEvent event)
{
	deferred_writes_xact_event(event);
	two_phase_xact_event(event);
	serializable_xact_event(event, false);
	foreach_hook (engine, finish)
		engine->finish(event);
	session_xact_event(event);
	local_effects_xact_event(event);
	deleted_xact_event(event);
	extension_xact_event(event);
	plain_reads_end_transaction();
	if (!commit_is_running())
		lock_release_pending();
}

/* Only the first two phases may raise an error. */
static void on_xact_event(XactEvent event, void *argument)
{
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
	{
		refuse(event);
		submit(event);
	}
	else
		finish(event);
}

static void on_subxact_event(SubXactEvent event, SubTransactionId id, SubTransactionId parent, void *argument)
{
	/* An engine that is first used inside a subtransaction must have seen it begin. */
	engines_wake();
	deferred_writes_subxact_event(event, id);
	local_effects_subxact_event(event, id);
	foreach_hook (engine, subxact_event)
		engine->subxact_event(event, id);
}

static void on_emit_log(ErrorData *error)
{
	late_errors_correct(error);
	/* A cancel can also arrive where correct_cancel() does not see it, as in the parser or planner. */
	let_engines_correct(error);
	relay_correct_error(error);
	vitals_note_error(error);
	storage_note_error(error);
	if (paxoskv_physical)
		replies_limit_last_error(error);
	if (next_emit_log != NULL)
		next_emit_log(error);
}

/* ---------------------------------------------------------------- installation */

void hooks_install(void)
{
	foreach_hook (engine, start_server)
		engine->start_server();

	hooks_request_shmem();
	next_shmem_startup = shmem_startup_hook;
	shmem_startup_hook = on_shmem_startup;

	next_authentication = ClientAuthentication_hook;
	ClientAuthentication_hook = on_authentication;

	next_planner = planner_hook ? planner_hook : standard_planner;
	planner_hook = on_planner;
	next_rel_pathlist = set_rel_pathlist_hook;
	set_rel_pathlist_hook = on_rel_pathlist;
	next_relation_stats = get_relation_stats_hook;
	get_relation_stats_hook = on_relation_stats;
	range_scan_register();

	next_executor_start = ExecutorStart_hook ? ExecutorStart_hook : standard_ExecutorStart;
	ExecutorStart_hook = on_executor_start;
	next_executor_run = ExecutorRun_hook ? ExecutorRun_hook : standard_ExecutorRun;
	ExecutorRun_hook = on_executor_run;
	next_executor_finish = ExecutorFinish_hook ? ExecutorFinish_hook : standard_ExecutorFinish;
	ExecutorFinish_hook = on_executor_finish;

	next_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
	ProcessUtility_hook = on_utility;
	next_object_access = object_access_hook;
	object_access_hook = on_object_access;

	next_needs_fmgr = needs_fmgr_hook;
	needs_fmgr_hook = on_needs_fmgr;
	next_fmgr = fmgr_hook;
	fmgr_hook = on_fmgr;
	process_ids_install();
	session_watch_messages();
	session_watch_seed();

	command_before_effect = session_note_command;
	command_router = shard_route_command;
	command_check_id_age = request_id_check_age;
	shard_dispatch = shard_serve_method;
	shard_health_method = shard_serve_health;
	RegisterXactCallback(on_xact_event, NULL);
	RegisterSubXactCallback(on_subxact_event, NULL);
	next_emit_log = emit_log_hook;
	emit_log_hook = on_emit_log;
}
