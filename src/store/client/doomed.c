/*
 * doomed.c - makes everything but ROLLBACK fail in a doomed transaction block.
 */
#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"

#include "pg_compat.h"
#include "store/client/doomed.h"
#include "store/client/replies.h"

#define DOOMED_HINT "Retry the transaction."

const DoomedReason *doomed_reason = NULL;

/* Whether the current request has had any reply of its own. */
static bool has_reply;

pg_noreturn static void refuse(void)
{
	ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg_internal("%s", doomed_reason->message),
					errdetail_internal("%s", doomed_reason->detail), errhint(DOOMED_HINT)));
}

void doomed_check_statement(const Node *utility)
{
	TransactionStmtKind kind;

	if (utility == NULL || !IsA(utility, TransactionStmt))
		refuse();
	kind = ((const TransactionStmt *) utility)->kind;
	/* A savepoint exists only if the work before it has survived. */
	if (kind == TRANS_STMT_ROLLBACK || (kind == TRANS_STMT_ROLLBACK_TO && IsSubTransaction()))
		return;
	/* A failed COMMIT must end the block, because drivers and pools send no ROLLBACK after it. */
	if (kind == TRANS_STMT_COMMIT || kind == TRANS_STMT_PREPARE)
		UserAbortTransactionBlock(false);
	refuse();
}

StringInfo doomed_replace_error(const char *body, const DoomedReason *reason)
{
	return reply_make_error(body, "40001", reason->message, reason->detail, DOOMED_HINT);
}

/*
 * Some requests reach no hook, and so are caught by their replies: an empty query and a lone Sync, which drivers use as pings, a
 * fast-path call, and a statement that a rule has rewritten to nothing.  After an error, a lone Sync has to succeed, because users of
 * libpq's pipeline mode send one before they roll back.
 *
 * Other errors must not hide the cause either.  A retry loop gives up on a missing portal or on 25P02, and JDBC's
 * isValid() even takes 25P02 for success.
 */
static StringInfo before_reply(char type, const char *body)
{
	if ((type == REPLY_COMMAND_COMPLETE && strcmp(body, "ROLLBACK") == 0) ||
		(type == REPLY_READY_FOR_QUERY && body[0] == 'I'))
	{
		doomed_reason = NULL;
		replies_set_override(NULL);
		return NULL;
	}
	if (type == REPLY_COMMAND_COMPLETE || type == REPLY_EMPTY_QUERY || type == REPLY_FUNCTION_RESULT ||
		(type == REPLY_READY_FOR_QUERY && !has_reply && body[0] == 'T'))
		refuse();
	/* Notices and parameters can be sent at any time. */
	if (type != 'N' && type != 'S')
		has_reply = type != REPLY_READY_FOR_QUERY;
	if (type == REPLY_ERROR && strcmp(reply_field(body, PG_DIAG_SEVERITY_NONLOCALIZED), "ERROR") == 0)
		return doomed_replace_error(body, doomed_reason);
	return NULL;
}

void doomed_begin(const DoomedReason *reason, bool ends_request)
{
	doomed_reason = reason;
	has_reply = ends_request;
	replies_set_override(before_reply);
}
