/*
 * hooks.c - installs every hook and transaction callback of the extension, and dispatches them to the store and physical mode.
 *
 * No other file sets a hook or registers a transaction callback ("make lint" checks this), so the order in which the parts see an event can
 * be read here.  All of this runs in every process of the server, including those that never use paxoskv, so each feature returns at once if
 * it has nothing to do.
 *
 * PqCommMethods is a hook in all but name; client/replies.c replaces it, in the sessions that need that.
 */
#include "postgres.h"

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

#include "health/shards.h"
#include "store/api/admin_functions.h"
#include "store/api/extension.h"
#include "store/apply/deleted_keys.h"
#include "store/client/client.h"
#include "store/client/deferred_writes.h"
#include "store/client/doomed.h"
#include "store/client/late_errors.h"
#include "hooks.h"
#include "store/commit/commit.h"
#include "store/commit/local_effects.h"
#include "store/commit/serializable.h"
#include "store/commit/two_phase.h"
#include "pg_compat.h"
#include "physical/events.h"
#include "store/leases/lease.h"
#include "store/planner/planner.h"
#include "physical/relay/relay.h"
#include "physical/session/builtins.h"
#include "physical/session/effects.h"
#include "physical/session/process_ids.h"
#include "physical/session/session.h"
#include "store/legacy/table_engines.h"
#include "store/protect/protect.h"
#include "store/shards/request_id.h"
#include "store/shards/route.h"
#include "store/shards/serve.h"
#include "store/shared/restart_drain.h"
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

/* Another extension's hook, or else PostgreSQL's standard function. */
static planner_hook_type next_planner = NULL;
static ExecutorStart_hook_type next_executor_start = NULL;
static ExecutorRun_hook_type next_executor_run = NULL;
static ExecutorFinish_hook_type next_executor_finish = NULL;
static ProcessUtility_hook_type next_utility = NULL;

/* ---------------------------------------------------------------- shared memory */

static void on_shmem_request(void)
{
	if (next_shmem_request != NULL)
		next_shmem_request();
	shmem_request_space();
	physical_request_shmem();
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
	physical_attach_shmem();
}

/* ---------------------------------------------------------------- logins */

static void on_authentication(Port *port, int status)
{
	if (next_authentication != NULL)
		next_authentication(port, status);
	if (status == STATUS_OK)
	{
		restart_drain_check_login(port->user_name);
		shard_client_authenticated(port->application_name);
	}
	relay_after_authentication(port, status);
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
	index_conditions_add_paths(root, relation, entry);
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

/* Partition pruning can call functions while a plan starts, and their queries start other plans. */
static pg_noinline void start_executor(QueryDesc *query, int flags)
{
	bool was_parallel = session_starts_parallel_plan;
	QueryRun run = {.query = query, .outer = query_stack};

	session_starts_parallel_plan |=
		query->plannedstmt->parallelModeNeeded && !(flags & EXEC_FLAG_EXPLAIN_ONLY);
	PG_TRY();
	{
		physical_before_executor(query->plannedstmt, flags);
		if (query->plannedstmt->resultRelations != NIL && !(flags & EXEC_FLAG_EXPLAIN_ONLY))
			local_effects_note_statement(true);
		query_stack = &run;
		next_executor_start(query, flags);
	}
	PG_FINALLY();
	{
		query_stack = run.outer;
		session_starts_parallel_plan = was_parallel;
	}
	PG_END_TRY();
}

static void on_executor_start(QueryDesc *query, int flags)
{
	if (statement_nesting == 0)
		restart_drain_check_statement();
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
	start_executor(query, flags);
	if (flags & EXEC_FLAG_OWN_SNAPSHOT)
		PopActiveSnapshot();
}

/*
 * SQLSTATE 57014 tells the client that nothing was written, so a cancel that arrives after one of the statement's commands was
 * applied must become another error.  Only the outermost statement converts it:
 * nested ones have to end as canceled, which EXCEPTION WHEN OTHERS cannot catch.
 */
static void correct_cancel(uint64 applied_before, MemoryContext context)
{
	if (statement_nesting == 0 && geterrcode() == ERRCODE_QUERY_CANCELED &&
		client_commands_applied() != applied_before)
		client_raise_cancelled_late(context);
}

static void on_executor_run(QueryDesc *query, ScanDirection direction,
							uint64 count COMPAT_EXECUTE_ONCE_PARAMETER)
{
	uint64 applied = client_commands_applied();
	MemoryContext context = CurrentMemoryContext;
	QueryRun run = {
		.query = query, .max_rows = count, .memory = query->estate->es_query_cxt, .outer = query_stack};

	if (statement_nesting == 0 && ActivePortal != NULL)
		late_errors_resume(query->estate->es_query_cxt);
	statement_nesting++;
	query_stack = &run;
	PG_TRY();
	{
		if (plain_reads_has_own_snapshot(query))
			PushActiveSnapshot(query->snapshot);
		next_executor_run(query, direction, count COMPAT_EXECUTE_ONCE_ARGUMENT(execute_once));
		if (plain_reads_has_own_snapshot(query))
			PopActiveSnapshot();
	}
	PG_CATCH();
	{
		query_stack = run.outer;
		statement_nesting--;
		storage_note_caught_error(context);
		correct_cancel(applied, context);
		PG_RE_THROW();
	}
	PG_END_TRY();
	query_stack = run.outer;
	statement_nesting--;
	session_note_query(query);
	if (statement_nesting == 0 && query->operation == CMD_SELECT)
		physical_end_statement();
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
		physical_end_statement();
}

/* ---------------------------------------------------------------- function calls */

static bool on_needs_fmgr(Oid function)
{
	session_note_lookup(function);
	return next_needs_fmgr != NULL && next_needs_fmgr(function);
}

/* ---------------------------------------------------------------- DDL and other utility commands */

static void on_object_access(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	if (next_object_access)
		next_object_access(access, catalog, object, column, argument);
	if (access == OAT_TRUNCATE && protect_keeps_state(object))
		protect_refuse_rows(object);
	if (access == OAT_FUNCTION_EXECUTE)
	{
		physical_note_function(object);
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

/* The arguments of ProcessUtility_hook. */
typedef struct UtilityCall
{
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

static void dispatch(UtilityCall *call)
{
	if (call->utility.context == PROCESS_UTILITY_TOPLEVEL && commit_is_replicated(call->utility.statement))
	{
		commit_run(lock_release_with_commit);
		return;
	}
	protect_check_local_utility(call->utility.statement);
	plain_reads_before_utility(call->utility.statement->utilityStmt);
	physical_run_utility(&call->utility, call_next, call);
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
		{statement, text, context}, read_only_tree, parameters, environment, receiver, completion};

	if (statement_nesting == 0)
		restart_drain_check_statement();
	if (doomed_reason != NULL)
		doomed_check_statement(statement->utilityStmt);
	engines_check_utility(statement->utilityStmt);
	session_before_utility(statement, context == PROCESS_UTILITY_TOPLEVEL);
	call.utility.statement = statement = protect_omit_from_dump(statement, text);
	protect_check_utility(statement, context == PROCESS_UTILITY_TOPLEVEL);
	read_set_note_utility(statement->utilityStmt);
	local_effects_note_utility(statement->utilityStmt);
	call.utility.statement = grant_name_all_overloads(statement);
	local_effects_note_statement(false);
	run_utility(&call);
	if (may_use_snapshot)
		plain_reads_note_snapshot();
	if (is_prepare)
		session_note_prepare((const PrepareStmt *) statement->utilityStmt);
	session_after_utility(completion, context == PROCESS_UTILITY_TOPLEVEL);
	local_effects_note_statement(false);
	protect_check_replication(change);
	if (statement_nesting == 0)
		physical_end_statement();
}

/* ---------------------------------------------------------------- transactions and errors */

/*
 * Those that refuse the transaction outright come first, so that it fails with their error and not with a serialization failure, which the
 * client would retry.
 */
static void refuse(XactEvent event)
{
	relay_xact_event(event);
	physical_refuse(event);
	deferred_writes_xact_event(event);
	two_phase_xact_event(event);
	serializable_xact_event(event);
}

static void submit(XactEvent event)
{
	lock_release_with_commit();
	physical_submit(event);
	/* This can only refuse a transaction that was not submitted. */
	session_xact_event(event);
}

static void finish(XactEvent event)
{
	deferred_writes_xact_event(event);
	two_phase_xact_event(event);
	serializable_xact_event(event);
	physical_finish(event);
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
	deferred_writes_subxact_event(event, id);
	local_effects_subxact_event(event, id);
}

static void on_emit_log(ErrorData *error)
{
	late_errors_correct(error);
	relay_correct_error(error);
	vitals_note_error(error);
	storage_note_error(error);
	physical_note_error(error);
	if (next_emit_log != NULL)
		next_emit_log(error);
}

/* ---------------------------------------------------------------- installation */

void hooks_install(void)
{
	physical_start_server();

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
	(void) builtin_replace("pg_get_publication_tables", protect_list_published);
	protect_filter_pgoutput();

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
