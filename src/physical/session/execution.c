/*
 * execution.c - notes what the statements of a session that can move do, and announces their commits (M39, M41 to M43).
 */
#include "postgres.h"

#include "miscadmin.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"

#include "store/client/command.h"
#include "store/client/doomed.h"
#include "store/client/port.h"
#include "physical/session/builtins.h"
#include "physical/session/effects.h"
#include "physical/session/process_ids.h"
#include "physical/session/session.h"
#include "physical/session/tracking.h"
#include "physical/term/term.h"

/* The command tag of the client's own statement, until its CommandComplete. */
static QueryCompletion completion_so_far;

/* ---------------------------------------------------------------- statements */

/* M43: doomed_check_statement() has let only ROLLBACK through. */
static pg_noinline void check_rollback(const Node *utility)
{
	if (((const TransactionStmt *) utility)->chain)
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("terminating connection because the primary has changed"),
				 errdetail(
					 "AND CHAIN needs the isolation level and access mode of the transaction that was lost."),
				 errhint("Reconnect, and repeat the transaction.")));
}

void session_check_statement(const Node *utility)
{
	if (doomed_reason == &lost_transaction && utility != NULL)
		check_rollback(utility);
	else if (tracking.is_canceled && (utility == NULL || !IsA(utility, TransactionStmt)))
	{
		tracking.is_canceled = false;
		ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED), errmsg("canceling statement due to user request")));
	}
}

/* A rule can add statements, and then the command tag may be that of another one. */
static bool is_clients_statement(const PlannedStmt *plan)
{
	return ActivePortal != NULL && list_length(ActivePortal->stmts) == 1 &&
		   linitial(ActivePortal->stmts) == plan;
}

static void note_clients_statement(const PlannedStmt *plan)
{
	const char *rest =
		plan->stmt_len > 0 ? ActivePortal->sourceText + plan->stmt_location + plan->stmt_len : "";

	tracking.is_last_statement =
		plan->canSetTag && plan->stmt_location >= 0 && rest[strspn(rest, "; \t\r\n")] == '\0';
	SetQueryCompletion(&completion_so_far, ActivePortal->commandTag, 0);
}

/* Only a Query message has an invisible portal.  In the extended protocol, a query's tag is sent before its commit. */
void session_note_query(const QueryDesc *query)
{
	if (!tracking_is_relayed() || statement_nesting != 0 || ActivePortal == NULL || ActivePortal->visible ||
		!is_clients_statement(query->plannedstmt))
		return;
	note_clients_statement(query->plannedstmt);
	completion_so_far.nprocessed = query->estate->es_processed;
}

void session_before_utility(const PlannedStmt *plan, bool is_top_level)
{
	const Node *utility = plan->utilityStmt;

	if (!tracking.is_tracked)
		return;
	session_check_statement(utility);
	tracking.may_have_new_settings |= !IsA(utility, TransactionStmt) && !IsA(utility, ExecuteStmt);
	pins_note_utility(utility);
	session_mark_utility(utility);
	if (is_top_level && is_clients_statement(plan) &&
		!(IsA(utility, TransactionStmt) && ((const TransactionStmt *) utility)->chain))
		note_clients_statement(plan);
}

void session_after_utility(const QueryCompletion *completion, bool is_top_level)
{
	if (is_top_level && completion != NULL && completion->commandTag != CMDTAG_UNKNOWN)
		completion_so_far = *completion;
}

void session_note_prepare(const PrepareStmt *prepare)
{
	if (tracking.is_tracked)
		prepared_note_named(prepare->name);
}

void session_note_function(Oid function)
{
	if (!tracking.is_tracked)
		return;
	switch (function)
	{
		case F_SET_CONFIG:
			tracking.may_have_new_settings = true;
			break;
		case F_SETSEED:
			pins_set_permanent(PIN_SEED);
			break;
		case F_PG_BACKEND_PID:
			if (term_of_session() != 0 && tracking.greetings == 0 && process_ids_add((uint32) MyProcPid))
				tracking_report_login();
			break;
		case F_CURRVAL:
		case F_LASTVAL:
			tracking.asks_for_sequences = true;
			break;
		case F_PG_ADVISORY_LOCK_INT8:
		case F_PG_ADVISORY_LOCK_INT4_INT4:
		case F_PG_ADVISORY_LOCK_SHARED_INT8:
		case F_PG_ADVISORY_LOCK_SHARED_INT4_INT4:
		case F_PG_TRY_ADVISORY_LOCK_INT8:
		case F_PG_TRY_ADVISORY_LOCK_INT4_INT4:
		case F_PG_TRY_ADVISORY_LOCK_SHARED_INT8:
		case F_PG_TRY_ADVISORY_LOCK_SHARED_INT4_INT4:
			pins_suspect();
			break;
		default:
			if (session_mark_function(function) || (builtin_traits(function) & BUILTIN_HAS_STATE) != 0)
				pins_set_permanent(PIN_FUNCTION);
	}
}

void session_note_lookup(Oid function)
{
	if (tracking.is_tracked && session_mark_trigger(function))
		pins_set_permanent(PIN_FUNCTION);
}

void session_note_local_rows(void)
{
	if (tracking.is_tracked)
		pins_set_permanent(PIN_LOCAL_ROWS);
}

/* The command may take a lease.  The fast path can get here without any statement. */
void session_note_command(void)
{
	if (doomed_reason != NULL)
		doomed_check_statement(NULL);
	if (!tracking.is_tracked)
		return;
	session_check_statement(NULL);
	pins_suspect();
	session_mark();
}

/* ---------------------------------------------------------------- commits */

/* In a procedure, the current memory context outlasts any number of commits. */
static pg_noinline bool commits_new_settings(void)
{
	MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);
	StringInfo settings = variables_save();

	MemoryContextSwitchTo(context);
	return !tracking_relay_has_settings(settings);
}

/*
 * A rollback undoes changed settings, so they only matter if their transaction commits and no idle point follows.  If the transaction is
 * in the log already, they were compared before it was submitted.
 */
static pg_attribute_always_inline void check_committed_state(void)
{
	if ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0 ||
		(tracking_is_relayed() && tracking.may_have_new_settings && !session_has_committed() &&
		 commits_new_settings()))
		pins_suspect();
}

/* M41: without a query string, the commit is that of a Sync, and its command tag has been sent. */
void session_announce_commit(void)
{
	CommandTag command = completion_so_far.commandTag;
	struct session_status status;
	const char *tag = "";

	if (!tracking_is_relayed())
		return;
	session_begin_commit();
	check_committed_state();
	if (statement_nesting != 0 || tracking.greetings != 0 ||
		(debug_query_string != NULL && (!tracking.is_last_statement || command == CMDTAG_UNKNOWN)))
		return;
	if (debug_query_string != NULL)
		tag = GetCommandTagName(command);
	if (debug_query_string != NULL && command_tag_display_rowcount(command))
		tag = psprintf("%s %s" UINT64_FORMAT, tag, command == CMDTAG_INSERT ? "0 " : "",
					   completion_so_far.nprocessed);
	tracking_settle(false);
	status = session_status;
	status.commits++;
	tracking_send_status(&status);
	session_expect_commit();
	tracking_send_report(REPORT_COMMIT, tag, strlen(tag));
	(void) pq_flush();
}

void session_xact_event(XactEvent event)
{
	if (!tracking.is_tracked || event == XACT_EVENT_COMMIT)
		return;
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
		check_committed_state();
	if (tracking_is_relayed())
		session_mark_transaction(event);
}
