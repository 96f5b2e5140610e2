/*
 * outcomes.c - lets paxos_outcome() find out whether the transaction with a paxoskv.transaction_id has committed (U22).
 *
 * Before it commits, the transaction submits a command with that request ID, whose remembered result is PostgreSQL's own transaction ID.
 * The commit log then has the verdict.  So duplicates, giving up and expiry work as for any request ID (O1 to O6), in every database.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/xid8.h"

#include "physical/commit.h"
#include "physical/outcomes.h"
#include "physical/statements.h"
#include "physical/term/term.h"
#include "store/catalog/policy_rows.h"
#include "store/client/command.h"
#include "store/client/request.h"
#include "store/client/request_history.h"

#define TRANSACTION_KEY "physical/transaction"
#define N_OPERATIONS 2
#define POLL_MS 10

/* Only paxoskv can write to this partition, so no application's command has the same digest. */
static void make_operations(struct operation operations[N_OPERATIONS], uint64 xid)
{
	operations[0] = policy_operation(OPERATION_PUT, TRANSACTION_KEY, psprintf(UINT64_FORMAT, xid));
	operations[1] = policy_operation(OPERATION_GET, TRANSACTION_KEY, NULL);
}

/* ---------------------------------------------------------------- committing */

static bool keep_waiting(bool is_chosen, void *deadline)
{
	return !QueryCancelPending && !ProcDiePending && request_time_left(*(uint64 *) deadline) > 0;
}

/*
 * After a failover or a crash, PostgreSQL reuses the transaction IDs that are not in its WAL.  This record has ours in its header.  It also
 * makes the commit wait for its quorum, even if the transaction has written nothing else.
 */
static void secure_transaction_id(void)
{
	XLogBeginInsert();
	XLogRegisterData("", 1);
	term_await_quorum(XLogInsert(RM_XLOG_ID, XLOG_NOOP));
}

/* Just after a promotion, apply may have yet to start or to catch up. */
static CommandFate submit(const struct operation *operations, const char *id)
{
	uint64 deadline = request_deadline();
	const CommandWatch watch = {.keep_waiting = keep_waiting, .argument = &deadline};
	CommandFate fate = FATE_REFUSED;
	uint64 slot;

	while (fate == FATE_REFUSED && request_time_left(deadline) > 0)
	{
		if (client_applied_revision() != 0)
			fate = command_submit_watched(operations, N_OPERATIONS, id, &watch, &slot);
		if (fate == FATE_REFUSED)
			term_sleep(POLL_MS);
	}
	CHECK_FOR_INTERRUPTS();
	return fate;
}

void outcomes_register(const char *id)
{
	struct operation operations[N_OPERATIONS];
	CommandFate fate;

	make_operations(operations, U64FromFullTransactionId(GetTopFullTransactionId()));
	secure_transaction_id();
	fate = submit(operations, pg_server_to_any(id, (int) strlen(id), PG_UTF8));
	if (fate == FATE_ID_USED)
		command_raise_transaction_id_used();
	/* Whatever becomes of the command, the transaction that it names is rolled back. */
	if (fate != FATE_APPLIED)
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
						errmsg("could not record transaction ID \"%s\" in the cluster's log", id),
						errdetail("This transaction was rolled back."),
						errhint("Retry the transaction with a new ID.")));
}

/* ---------------------------------------------------------------- looking up */

/* Returns 0 if the ID belongs to an ordinary command. */
static uint64 find_transaction(const struct remembered *remembered)
{
	struct operation operations[N_OPERATIONS];
	struct operation_result result = {0};
	struct paxos_entry entry;
	uint32 at = 0;
	uint64 xid;

	for (int i = 0; i < N_OPERATIONS; i++)
		if (!result_decode(remembered->details, remembered->details_length, &at, &result))
			return 0;
	if (result.row.value_length == 0)
		return 0;
	xid = strtou64(pnstrdup(result.row.value, result.row.value_length), NULL, 10);
	make_operations(operations, xid);
	entry = command_as_entry(&(Command){.operations = operations, .n_operations = N_OPERATIONS});
	return request_judge(remembered, command_digest(&entry), 0, 0) == REQUEST_REPEATED ? xid : 0;
}

/* A commit counts as in progress until it has its quorum.  Returns "" if the commit log no longer has the transaction. */
static const char *read_status(uint64 transaction)
{
	LOCAL_FCINFO(call, 1);
	Datum status;

	/* A deposed primary can have given the same number to another transaction. */
	physical_check_may_read();
	InitFunctionCallInfoData(*call, NULL, 1, InvalidOid, NULL, NULL);
	call->args[0] = (NullableDatum){FullTransactionIdGetDatum(FullTransactionIdFromU64(transaction)), false};
	status = pg_xact_status(call);
	return call->isnull ? "" : TextDatumGetCString(status);
}

ClientOutcome outcomes_find(const char *id, uint32 length, bool waits)
{
	uint64 deadline = request_deadline();
	struct remembered remembered;
	uint64 applied;
	uint64 transaction;
	const char *status;

	if (!client_look_up_request(id, length, &remembered, &applied))
		return CLIENT_UNKNOWN;
	if ((transaction = find_transaction(&remembered)) == 0)
		return CLIENT_APPLIED;
	while (strcmp(status = read_status(transaction), "in progress") == 0 && waits &&
		   request_time_left(deadline) > 0)
		term_sleep(POLL_MS);
	if (strcmp(status, "committed") == 0)
		return CLIENT_APPLIED;
	return strcmp(status, "aborted") == 0 ? CLIENT_NOT_APPLIED : CLIENT_UNKNOWN;
}
