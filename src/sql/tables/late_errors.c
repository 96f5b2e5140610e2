/*
 * late_errors.c - makes 40003 of what goes wrong between a statement's effect and the end of its transaction.
 *
 * The server sends the rows of RETURNING and commits outside of all hooks of the executor.  A cancel can come there, a character
 * that the client's encoding lacks, or a serialization failure; and a client that repeated the statement would do it twice.  The
 * hook for the log is the only one that sees such an error before the client does.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/guc.h"

#include "sql/tables/late_errors.h"

static emit_log_hook_type next_emit_log = NULL;
/* 0: no statement of this transaction has taken effect. */
static uint64 applied_slot = 0;
/* When that statement came: the next one of a pipeline has errors of its own. */
static TimestampTz applied_statement;

void late_errors_expect(uint64 slot)
{
	applied_slot = slot;
	applied_statement = GetCurrentStatementStartTimestamp();
	/* The hook is not called for what is not logged. */
	if (log_min_messages == LOG || log_min_messages > ERROR)
		(void) set_config_option("log_min_messages", "error", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
								 true, 0, false);
}

static void on_message(ErrorData *error)
{
	if (applied_slot != 0 && error->elevel >= ERROR &&
		applied_statement == GetCurrentStatementStartTimestamp())
	{
		error->sqlerrcode = ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN;
		error->detail = psprintf("The statement's change was applied before that, in slot %llu.",
								 (unsigned long long) applied_slot);
		error->hint = pstrdup("Do not repeat it; a read shows what is there now.");
	}
	if (next_emit_log != NULL)
		next_emit_log(error);
}

static void on_transaction_end(XactEvent event, void *argument)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		applied_slot = 0;
}

void late_errors_install(void)
{
	next_emit_log = emit_log_hook;
	emit_log_hook = on_message;
	RegisterXactCallback(on_transaction_end, NULL);
}
