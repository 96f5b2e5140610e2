/*
 * late_errors.c - turns errors between a write's effect and the client's answer into 40003 (W19).
 *
 * Much happens in that interval outside of all executor hooks: the server sends stored rows, commits, reads the next message
 * of a pipeline, and waits for Sync.  A cancel or a timeout can strike anywhere on the way, and a client that took it for "not
 * applied" would repeat the write.  So errors are corrected where they leave the server, from the moment a command is applied
 * until ReadyForQuery.  Many drivers report only one error for everything up to that message.
 */
#include "postgres.h"

#include "access/xact.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "utils/timeout.h"

#include "pg_compat.h"
#include "store/client/replies.h"
#include "store/client/late_errors.h"

#define LATE_HINT "Do not repeat it. Read the data to see its current state."

/* The progress of a statement whose whole effect is one applied command. */
typedef enum StatementState
{
	STATEMENT_NONE,
	STATEMENT_RUNNING,
	STATEMENT_ANSWERED /* its local transaction has yet to commit, at Sync */
} StatementState;

/* What has happened since the last ReadyForQuery. */
static struct
{
	uint64 commands;
	uint64 slot;    /* of the last one */
	bool completed; /* CommandComplete has been sent for the statement that submitted it */
	StatementState statement;
	TimestampTz answered_start; /* STATEMENT_ANSWERED: the next statement has another start time */
} applied;

typedef struct SuspendedQuery
{
	dlist_node node;
	MemoryContext context;
	MemoryContextCallback on_end;
	uint64 slot;
} SuspendedQuery;

static dlist_head suspended = DLIST_STATIC_INIT(suspended);

/* ---------------------------------------------------------------- which errors */

/* Errors that come from outside of the SQL, and on an ordinary server mean that the statement had no effect. */
static bool is_interruption(int sqlstate)
{
	return ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_OPERATOR_INTERVENTION ||
		   sqlstate == ERRCODE_LOCK_NOT_AVAILABLE ||
		   sqlstate == ERRCODE_IDLE_IN_TRANSACTION_SESSION_TIMEOUT ||
		   compat_is_transaction_timeout(sqlstate) || sqlstate == ERRCODE_OUT_OF_MEMORY ||
		   sqlstate == ERRCODE_UNTRANSLATABLE_CHARACTER;
}

static bool is_late(int sqlstate)
{
	if (applied.commands == 0 || sqlstate == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
		return false;
	return is_interruption(sqlstate) || applied.statement == STATEMENT_RUNNING ||
		   (applied.statement == STATEMENT_ANSWERED &&
			applied.answered_start == GetCurrentStatementStartTimestamp());
}

static char *late_detail(void)
{
	return psprintf(applied.completed ? "A write in the same message or pipeline had already been applied%s."
									  : "The statement's change had already been applied%s.",
					applied.slot != 0 ? psprintf(", in slot %llu", (unsigned long long) applied.slot) : "");
}

/* ---------------------------------------------------------------- correcting them */

/* This corrects an error for the server's log and the client alike, but is called only if the error is logged. */
void late_errors_correct(ErrorData *error)
{
	if (error->elevel >= ERROR && is_late(error->sqlerrcode))
	{
		error->sqlerrcode = ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN;
		error->detail = late_detail();
		error->hint = pstrdup(LATE_HINT);
	}
}

/* The body of an ErrorResponse is a list of strings, each led by its field type, that ends with an empty one. */
static const char *next_field(const char *field)
{
	return field + strlen(field) + 1;
}

/* For errors that log_min_messages keeps out of the log. */
static StringInfo correct_response(const char *body)
{
	const char *code = reply_field(body, PG_DIAG_SQLSTATE);
	StringInfo corrected;

	if (strlen(code) != 5 || !is_late(MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4])))
		return NULL;
	corrected = makeStringInfo();
	for (const char *field = body; *field != '\0'; field = next_field(field))
		if (*field != PG_DIAG_SQLSTATE && *field != PG_DIAG_MESSAGE_DETAIL && *field != PG_DIAG_MESSAGE_HINT)
			reply_add_field(corrected, *field, field + 1);
	reply_add_field(corrected, PG_DIAG_SQLSTATE, unpack_sql_state(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN));
	reply_add_field(corrected, PG_DIAG_MESSAGE_DETAIL, late_detail());
	reply_add_field(corrected, PG_DIAG_MESSAGE_HINT, LATE_HINT);
	appendStringInfoChar(corrected, '\0');
	return corrected;
}

/* ---------------------------------------------------------------- following the answer */

/*
 * A statement_timeout that expires after a statement's last check for interrupts stays pending, and PostgreSQL raises it when
 * it reads the next message.  The client would take it for the outcome of this statement, or of the next one, which runs all
 * the same.  The statement is complete, so there is nothing left to cancel.
 */
static void forget_expired_timeout(void)
{
	if (get_timeout_indicator(STATEMENT_TIMEOUT, true))
		QueryCancelPending = false;
}

static void note_answer(bool completed)
{
	if (completed)
		forget_expired_timeout();
	applied.completed |= completed;
	if (applied.statement != STATEMENT_RUNNING)
		return;
	applied.statement = IsTransactionState() ? STATEMENT_ANSWERED : STATEMENT_NONE;
	applied.answered_start = GetCurrentStatementStartTimestamp();
}

static StringInfo on_reply(char type, const char *body)
{
	if (type == REPLY_READY_FOR_QUERY)
	{
		forget_expired_timeout();
		memset(&applied, 0, sizeof(applied));
	}
	if (applied.commands == 0)
		return NULL;
	if (type == REPLY_COMMAND_COMPLETE || type == REPLY_PORTAL_SUSPENDED)
		note_answer(type == REPLY_COMMAND_COMPLETE);
	return type == REPLY_ERROR ? correct_response(body) : NULL;
}

void late_errors_note_command(uint64 slot)
{
	/* A background worker has nobody to answer. */
	if (MyProcPort == NULL)
		return;
	replies_set_filter(on_reply);
	applied.commands++;
	applied.slot = slot;
	applied.completed = false;
}

void late_errors_discount(uint64 n)
{
	applied.commands -= Min(n, applied.commands);
}

void late_errors_expect(uint64 slot)
{
	if (slot != 0)
		applied.statement = STATEMENT_RUNNING;
}

/* ---------------------------------------------------------------- suspended queries */

static SuspendedQuery *find_suspended(MemoryContext context)
{
	dlist_iter iterator;

	dlist_foreach(iterator, &suspended)
	{
		SuspendedQuery *query = dlist_container(SuspendedQuery, node, iterator.cur);

		if (query->context == context)
			return query;
	}
	return NULL;
}

static void forget_suspended(void *query)
{
	dlist_delete(&((SuspendedQuery *) query)->node);
}

void late_errors_suspend(MemoryContext context)
{
	SuspendedQuery *query = find_suspended(context);

	if (query == NULL)
	{
		query = MemoryContextAlloc(context, sizeof(*query));
		query->context = context;
		query->on_end = (MemoryContextCallback){.func = forget_suspended, .arg = query};
		MemoryContextRegisterResetCallback(context, &query->on_end);
		dlist_push_head(&suspended, &query->node);
	}
	query->slot = applied.slot;
}

void late_errors_resume(MemoryContext context)
{
	const SuspendedQuery *query = find_suspended(context);

	if (query != NULL)
		late_errors_note_command(query->slot);
}
