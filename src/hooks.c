/*
 * hooks.c - installs every hook and transaction callback of the extension, and dispatches them to the features.
 *
 * No other file sets a hook or registers a transaction callback ("make lint" checks this), so the order in which features see an
 * event can be read here.  All of this runs in every process of the server, including those that never use paxoskv, so each
 * feature returns at once if it has nothing to do.
 *
 * Only sessions that use paxoskv replace PqCommMethods, which is a hook in all but name; client/replies.c does that.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_class.h"
#include "executor/executor.h"
#include "optimizer/paths.h"
#include "optimizer/planner.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "tcop/pquery.h"
#include "tcop/utility.h"
#include "utils/guc.h"
#include "utils/selfuncs.h"
#include "utils/snapmgr.h"

#include "store/api/admin_functions.h"
#include "store/api/extension.h"
#include "store/apply/deleted_keys.h"
#include "store/client/client.h"
#include "store/client/deferred_writes.h"
#include "store/client/doomed.h"
#include "store/client/late_errors.h"
#include "hooks.h"
#include "engines/multiwriter/ddl_execute.h"
#include "engines/multiwriter/optimistic/autocommit.h"
#include "engines/multiwriter/optimistic/commit.h"
#include "engines/multiwriter/optimistic/ddl_submit.h"
#include "engines/multiwriter/optimistic/local_effects.h"
#include "engines/multiwriter/optimistic/serializable.h"
#include "engines/multiwriter/optimistic/two_phase.h"
#include "engines/multiwriter/preempt.h"
#include "engines/multiwriter/size_limits.h"
#include "pg_compat.h"
#include "store/planner/planner.h"
#include "engines/logical/capture/commit.h"
#include "engines/logical/capture/ddl_capture.h"
#include "engines/logical/capture/reads.h"
#include "engines/logical/capture/row_notes.h"
#include "engines/logical/capture/script_checks.h"
#include "engines/logical/capture/statements.h"
#include "engines/logical/guard_setting.h"
#include "serving/relay/relay.h"
#include "engines/logical/replay/dead_rows.h"
#include "engines/logical/replay/decoding.h"
#include "engines/logical/replay/replay.h"
#include "engines/logical/replay/validation.h"
#include "serving/session/effects.h"
#include "serving/session/process_ids.h"
#include "serving/session/session.h"
#include "serving/term/blockers.h"
#include "serving/term/cron.h"
#include "store/protect/protect.h"
#include "engines/rows/capture.h"
#include "store/shards/route.h"
#include "store/shards/serve.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"
#include "store/shared/vitals.h"
#include "store/shared/workers.h"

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

/* ---------------------------------------------------------------- shared memory */

static void on_shmem_request(void)
{
	if (next_shmem_request != NULL)
		next_shmem_request();
	shmem_request_space();
}

static void on_shmem_startup(void)
{
	if (next_shmem_startup != NULL)
		next_shmem_startup();
	shmem_startup();
}

/* ---------------------------------------------------------------- logins */

static void on_authentication(Port *port, int status)
{
	if (next_authentication != NULL)
		next_authentication(port, status);
	if (status == STATUS_ERROR)
		relay_client_rejected(port);
	if (status != STATUS_OK)
		return;
	shard_client_authenticated(port->application_name);
	relay_client_authenticated(port);
}

/* ---------------------------------------------------------------- planner */

static PlannedStmt *on_planner(Query *query, const char *text, int options, ParamListInfo parameters)
{
	barrier_views_rewrite(query);
	guard_setting_hide_from_dump(query, text);
	return next_planner(query, text, options, parameters);
}

static void on_rel_pathlist(PlannerInfo *root, RelOptInfo *relation, Index index, RangeTblEntry *entry)
{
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

static void on_executor_start(QueryDesc *query, int flags)
{
	bool has_pushed;

	if (doomed_reason != NULL)
		doomed_check_statement(NULL);
	session_check_statement(NULL);
	protect_check_reads(query->plannedstmt);
	if ((query->plannedstmt->resultRelations != NIL || query->plannedstmt->rowMarks != NIL) &&
		!(flags & EXEC_FLAG_EXPLAIN_ONLY))
		protect_check_plan(query->plannedstmt);
	if (!(flags & EXEC_FLAG_EXPLAIN_ONLY) && !replay_skips_query(query))
	{
		read_set_note_plan(query->plannedstmt);
		primary_executor_start(query);
	}
	if (query->plannedstmt->resultRelations != NIL && !(flags & EXEC_FLAG_EXPLAIN_ONLY))
		local_effects_note_statement(true);
	has_pushed = reads_push_snapshot(query);
	next_executor_start(query, flags);
	if (has_pushed)
		PopActiveSnapshot();
	if (query->plannedstmt->resultRelations != NIL && !am_state_writer())
		size_limits_watch_executor(query->estate);
	if (query->plannedstmt->resultRelations != NIL && statement_nesting == 0)
		row_notes_begin_statement(query);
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
	if (!preempt_was_requested())
		return;
	MemoryContextSwitchTo(context);
	error = CopyErrorData();
	FlushErrorState();
	preempt_correct_error(error);
	ReThrowError(error);
}

static void on_executor_run(QueryDesc *query, ScanDirection direction,
							uint64 count COMPAT_EXECUTE_ONCE_PARAMETER)
{
	uint64 applied = client_commands_applied();
	MemoryContext context = CurrentMemoryContext;

	bool is_autocommit =
		statement_is_top_level(statement_nesting) && !am_state_writer() && autocommit_handles_query(query);

	if (statement_nesting == 0 && ActivePortal != NULL)
	{
		late_errors_resume(query->estate->es_query_cxt);
		autocommit_check_snapshot();
	}
	statement_nesting++;
	PG_TRY();
	{
		if (is_autocommit)
			autocommit_run_query(query);
		else if (replay_skips_query(query))
			skip_query(query);
		else
		{
			bool has_pushed = reads_push_snapshot(query);

			next_executor_run(query, direction, count COMPAT_EXECUTE_ONCE_ARGUMENT);
			if (has_pushed)
				PopActiveSnapshot();
		}
	}
	PG_CATCH();
	{
		statement_nesting--;
		storage_note_caught_error(context);
		correct_cancel(applied, context);
		PG_RE_THROW();
	}
	PG_END_TRY();
	statement_nesting--;
	session_note_query(query);
	if (statement_nesting == 0 && query->operation == CMD_SELECT)
		primary_statement_end(false);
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
		next_executor_finish(query);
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
		primary_statement_end(true);
}

/* ---------------------------------------------------------------- function calls */

static bool on_needs_fmgr(Oid function)
{
	session_mark_trigger(function);
	return replay_confines_function(function) || script_watches_function(function) ||
		   (next_needs_fmgr != NULL && next_needs_fmgr(function));
}

static void on_fmgr(FmgrHookEventType event, FmgrInfo *function, Datum *private)
{
	if (event == FHET_START)
		primary_check_function(function->fn_oid);
	replay_confine_function(event, function);
	script_note_call(event, function->fn_oid);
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
	primary_object_access(access, catalog, object, column, argument);
	if (access == OAT_FUNCTION_EXECUTE)
	{
		admin_functions_check_caller(object);
		local_effects_note_function(object);
		session_note_function(object);
		process_ids_note_function(object);
	}
	if (access == OAT_NAMESPACE_SEARCH && statement_nesting == 0)
		reads_before_lookup(object);
	if (access == OAT_POST_CREATE && catalog == RelationRelationId && column == 0)
		decoding_note_created(object);
	/* Only a schema that the statement names is looked up with ereport_on_violation; those of search_path are not. */
	if (access == OAT_NAMESPACE_SEARCH && ((ObjectAccessNamespaceSearch *) argument)->ereport_on_violation)
		ddl_note_schema(object);
	if (access == OAT_POST_CREATE || access == OAT_POST_ALTER || access == OAT_DROP)
	{
		protect_check_definition(access, catalog, object, column, argument);
		local_effects_note_statement(true);
	}
	if (access == OAT_POST_CREATE && catalog == RelationRelationId && column == 0)
		dead_rows_note_relation(object);
}

/* The arguments of ProcessUtility_hook. */
typedef struct UtilityCall
{
	PlannedStmt *statement;
	const char *text;
	bool read_only_tree;
	ProcessUtilityContext context;
	ParamListInfo parameters;
	QueryEnvironment *environment;
	DestReceiver *receiver;
	QueryCompletion *completion;
} UtilityCall;

static void call_next_hook(void *argument)
{
	const UtilityCall *call = argument;

	/* Rewritten last, because primary mode decides by the schemas of a GRANT whether to replicate it. */
	next_utility(admin_functions_omit_from_grant(call->statement), call->text, call->read_only_tree,
				 call->context, call->parameters, call->environment, call->receiver, call->completion);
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
	Oid table = copy_replicated_target(((UtilityCall *) argument)->statement);

	if (OidIsValid(table))
		size_limits_watch_copy(table, call_next_hook, argument);
	else if (protect_needs_row_security(((UtilityCall *) argument)->statement->utilityStmt))
		call_with_row_security(argument);
	else
		call_next_hook(argument);
}

/* A top-level COMMIT, DDL statement or COPY may have to go through the log. */
static void dispatch(UtilityCall *call)
{
	bool is_top_level = call->context == PROCESS_UTILITY_TOPLEVEL;

	if (is_top_level && !primary_commit_is_needed() && commit_is_replicated(call->statement))
		commit_run();
	else if (is_top_level && ddl_is_replicated(call->statement, call->text))
		ddl_run_replicated(call->statement, call->text);
	else if (is_top_level && autocommit_handles_copy(call->statement))
		autocommit_run_copy(call_next, call);
	else
	{
		protect_check_local_utility(call->statement);
		primary_utility(call->statement, call->text, call->context, call_next, call);
	}
}

/* Never inlined: a longjmp to PG_CATCH() may clobber registers of the caller, and gcc 14 warns about that. */
static pg_noinline void run_utility(UtilityCall *call)
{
	uint64 applied = client_commands_applied();
	MemoryContext memory = CurrentMemoryContext;
	Waiver outer = protect_begin_waiver(call->statement, call->context == PROCESS_UTILITY_TOPLEVEL);

	statement_is_execute = statement_nesting == 0 && IsA(call->statement->utilityStmt, ExecuteStmt);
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
	/* Determined first, because running the statement may free it. */
	ReplicationChange change = protect_replication_change(statement);
	bool is_prepare = IsA(statement->utilityStmt, PrepareStmt);
	UtilityCall call = {statement,  text,        read_only_tree, context,
						parameters, environment, receiver,       completion};

	if (doomed_reason != NULL)
		doomed_check_statement(statement->utilityStmt);
	session_before_utility(statement, context == PROCESS_UTILITY_TOPLEVEL);
	if (statement_nesting == 0)
		reads_before_utility(statement->utilityStmt);
	if (context == PROCESS_UTILITY_TOPLEVEL)
		autocommit_check_snapshot();
	protect_check_utility(statement, context == PROCESS_UTILITY_TOPLEVEL);
	read_set_note_utility(statement->utilityStmt);
	local_effects_note_utility(statement->utilityStmt);
	call.statement =
		primary_spare_capture_trigger(grant_name_all_overloads(copy_definitions_by_query(statement)));
	local_effects_note_statement(false);
	if (worker_kind == WORKER_SCHEMA_REPLAY)
		decoding_flush();
	run_utility(&call);
	if (is_prepare)
		session_note_prepare((const PrepareStmt *) statement->utilityStmt);
	session_after_utility(completion, context == PROCESS_UTILITY_TOPLEVEL);
	if (worker_kind == WORKER_SCHEMA_REPLAY)
		decoding_flush();
	local_effects_note_statement(false);
	protect_check_replication(change);
	if (statement_nesting == 0)
		primary_statement_end(true);
}

/* ---------------------------------------------------------------- transactions and errors */

static void on_worker_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT)
	{
		cron_before_commit();
		decoding_flush();
	}
	else if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT)
		decoding_reset();
}

/*
 * The order matters before a commit or prepare, when a callback may still raise an error.  Those that refuse the transaction
 * outright come first, so that it fails with their error and not with a serialization failure, which the client would retry.
 */
static void on_xact_event(XactEvent event, void *argument)
{
	if (MyBgworkerEntry != NULL)
		on_worker_xact_event(event);
	reads_xact_event(event);
	relay_xact_event(event);
	preempt_xact_event(event);
	ddl_capture_xact_event(event);
	primary_check_xact_event(event);
	if (event != XACT_EVENT_PRE_COMMIT || !primary_commit_is_needed())
		deferred_writes_xact_event(event);
	capture_xact_event(event);
	two_phase_xact_event(event);
	blockers_xact_event(event);
	serializable_xact_event(event, primary_commit_is_needed());
	/* This one submits the transaction, after which nothing may refuse it (M4). */
	primary_xact_event(event);
	/* This can only refuse a transaction that was not submitted. */
	session_xact_event(event);

	/* These only act once the outcome is final. */
	autocommit_xact_event(event);
	local_effects_xact_event(event);
	size_limits_xact_event(event);
	deleted_xact_event(event);
	extension_xact_event(event);
}

static void on_subxact_event(SubXactEvent event, SubTransactionId id, SubTransactionId parent, void *argument)
{
	deferred_writes_subxact_event(event, id);
	capture_subxact_event(event, id);
	primary_subxact_event(event, id); /* after capture, because it may bring notes back */
	local_effects_subxact_event(event, id);
	size_limits_subxact_event(event, id);
	preempt_subxact_event(event);
}

static void on_emit_log(ErrorData *error)
{
	late_errors_correct(error);
	/* A cancel can also arrive where correct_cancel() does not see it, as in the parser or planner. */
	preempt_correct_error(error);
	relay_correct_error(error);
	vitals_note_error(error);
	storage_note_error(error);
	if (next_emit_log != NULL)
		next_emit_log(error);
}

/* ---------------------------------------------------------------- installation */

void hooks_install(void)
{
	next_shmem_request = shmem_request_hook;
	shmem_request_hook = on_shmem_request;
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

	primary_note_hook = row_notes_add;
	command_before_effect = session_note_command;
	command_router = shard_route_command;
	shard_dispatch = shard_serve_method;
	RegisterXactCallback(on_xact_event, NULL);
	RegisterSubXactCallback(on_subxact_event, NULL);
	next_emit_log = emit_log_hook;
	emit_log_hook = on_emit_log;
}
