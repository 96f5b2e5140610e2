/*
 * errors.c - what a client is told when a command or a read did not go well: SQLSTATE, message, DETAIL and HINT.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "tcop/utility.h"
#include "utils/builtins.h"

#include "store/client/call_stats.h"
#include "store/client/client.h"
#include "store/client/command.h"
#include "store/client/errors.h"
#include "store/client/request.h"
#include "libs/command/outcome.h"
#include "store/shared/arena.h"
#include "store/shared/settings.h"

const char *client_explain_refusal(Refused refused)
{
	switch (refused)
	{
		case REFUSED_COMMAND:
			return "The command was not applied and will not be.";
		case REFUSED_ATTEMPT:
			return "This attempt was not applied and will not be; an earlier one with the same request ID "
				   "may have been.";
		case REFUSED_TRIM:
			return "The log was not trimmed.";
		case REFUSED_READ:
			break;
	}
	return "Nothing was read; it is safe to retry.";
}

void client_require_preloaded(void)
{
	if (paxos_shared == NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("paxoskv is not preloaded"),
						errhint("Add paxoskv to shared_preload_libraries and restart the server.")));
}

bool client_in_store_database(void)
{
	/* A session's database never changes its name, and the setting none while the server runs. */
	static enum
	{
		UNKNOWN,
		OTHER,
		STORE
	} database = UNKNOWN;

	if (database == UNKNOWN)
	{
		char *current = get_database_name(MyDatabaseId);

		database = current != NULL && strcmp(paxoskv_database, current) == 0 ? STORE : OTHER;
	}
	return database == STORE;
}

void client_require_database(void)
{
	char *current;

	if (paxos_shared == NULL || client_in_store_database())
		return;
	current = get_database_name(MyDatabaseId);
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("paxoskv does not work in database \"%s\"", current ? current : "?"),
					errdetail("The store is in database \"%s\" (paxoskv.database).", paxoskv_database),
					errhint("Connect to database \"%s\".", paxoskv_database)));
}

void client_require_primary(void)
{
	if (RecoveryInProgress())
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot perform this operation on a standby"),
			 paxoskv_physical ? errdetail("This session is not relayed to the primary.")
							  : errdetail("The paxoskv workers are dormant until the standby is promoted."),
			 paxoskv_physical
				 ? errhint("Connect to the primary or as a relayed role, or read with consistency 'local'.")
				 : errhint("Connect to a node of the cluster, or read with consistency 'local'.")));
}

void client_require_workers(void)
{
	client_require_preloaded();
	client_require_database();
	client_require_primary();
}

/* 55000 with what the workers say of it; their own hint, if there is one, is the better one. */
static void refuse_state(Refused refused, const char *message, const char *hint)
{
	NodeStatus status;
	char own_hint[sizeof(paxos_shared->hint)];

	client_status(&status);
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	strlcpy(own_hint, paxos_shared->hint, sizeof(own_hint));
	LWLockRelease(paxos_shared->status_lock);
	if (own_hint[0] != '\0')
		hint = own_hint;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("%s", message),
			 errdetail("%s%s%s", status.detail, status.detail[0] ? " " : "", client_explain_refusal(refused)),
			 hint ? errhint("%s", hint) : 0));
}

void client_refuse(Refused refused, Admission admission)
{
	call_note_refusal(call_refusal_of(admission));
	switch (admission)
	{
		case ADMIT_NO_QUORUM:
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
							paxos_shared->members.view.config.write_quorum == 0
								? errmsg("this node cannot reach a majority of the nodes")
								: errmsg("this node cannot reach a working leader or an election quorum"),
							errdetail("%s", client_explain_refusal(refused)),
							errhint("See paxoskv.nodes for which nodes are connected.")));
			break;
		case ADMIT_APPLY_BEHIND:
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
							errmsg("this node is too far behind in applying commands"),
							errdetail("%s", client_explain_refusal(refused)),
							errhint("Retry later, or on another node.")));
			break;
		case ADMIT_DISK_FULL:
			ereport(ERROR, (errcode(ERRCODE_DISK_FULL), errmsg("the disk of this node's paxoskv log is full"),
							errdetail("%s", client_explain_refusal(refused)),
							errhint("Free space on that disk, or retry on another node.")));
			break;
		case ADMIT_UNFORMED:
			refuse_state(
				refused, "the cluster has not formed",
				"A cluster forms once all nodes of paxoskv.peers are up, with the same list on each.");
			break;
		case ADMIT_JOINING:
			refuse_state(refused, "this server is not a member of the cluster yet",
						 "Use another node until this server has joined.");
			break;
		case ADMIT_OUTSIDER:
			refuse_state(refused, "this server is not a member of the cluster",
						 "Put its original log directory back. If that is lost, " JOIN_ANEW);
			break;
		case ADMIT_REMOVED:
			refuse_state(
				refused, "this node was removed from the cluster",
				"Use another node. Reads with consistency 'local' still return this node's old data.");
			break;
		case ADMIT_RESTORING:
			refuse_state(refused, "the cluster is being restored from a backup",
						 "Wait for \"paxosctl restore\" to finish. If it was interrupted, run it again.");
			break;
		case ADMIT_SHUT_OUT:
			refuse_state(refused, "another instance of this node is running",
						 "Stop both servers, and keep neither log. Then " JOIN_ANEW);
			break;
		case ADMIT_FORGOT:
			refuse_state(refused, "this node's log has lost acknowledged entries", "Use another node.");
			break;
		case ADMIT_APPLY_STOPPED:
			refuse_state(refused, "apply has stopped on this node", "See the server log for the cause.");
			break;
		case ADMIT_DIVERGED:
			refuse_state(refused, "this node has diverged from the cluster",
						 psprintf("Use another node. %s", state_board_advice()));
			break;
		default:
			refuse_state(refused, "the paxoskv worker is dormant", "See the server log for the cause.");
	}
	pg_unreachable();
}

void client_refuse_late(Refused refused)
{
	Admission admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);
	NodeStatus status;

	call_note_refusal(admission == ADMIT_STARTING ? REFUSAL_STARTING : REFUSAL_TIMEOUT);
	client_status(&status);
	if (admission == ADMIT_STARTING && status.detail[0] != '\0')
		refuse_state(refused, "paxoskv is not ready on this node", NULL);
	if (admission == ADMIT_STARTING)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES), errmsg("paxoskv is still starting on this node"),
				 errdetail("%s", client_explain_refusal(refused)), errhint("Retry the call.")));
	if (refused == REFUSED_TRIM)
		ereport(
			ERROR,
			(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
			 errmsg("the log was not trimmed within paxoskv.commit_timeout"),
			 errdetail("Trimming may still complete. It only discards entries that are no longer needed."),
			 errhint("Retry the call.")));
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
			 refused != REFUSED_READ ? errmsg("no leader accepted the command within paxoskv.commit_timeout")
									 : errmsg("the read was not confirmed within paxoskv.commit_timeout"),
			 errdetail("%s", client_explain_refusal(refused)), errhint("Retry the call.")));
}

void client_refuse_full(Refused refused, bool for_bytes)
{
	call_note_refusal(for_bytes ? REFUSAL_MEMORY_FULL : REFUSAL_QUEUE_FULL);
	if (for_bytes)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 errmsg("could not allocate shared memory for the command within paxoskv.commit_timeout"),
				 errdetail("Large commands share %llu MB of memory. %s",
						   (unsigned long long) (arena_bytes() >> 20), client_explain_refusal(refused)),
				 errhint("Retry later, or write less data at a time.")));
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
					errmsg("the request queue stayed full for paxoskv.commit_timeout"),
					errdetail("%s", client_explain_refusal(refused)),
					errhint("Retry later, or raise paxoskv.queue_size.")));
}

void client_refuse_overloaded(Refused refused, bool for_bytes, uint64 waited_ms)
{
	call_note_refusal(for_bytes ? REFUSAL_MEMORY_FULL : REFUSAL_QUEUE_FULL);
	ereport(
		ERROR,
		(errcode(ERRCODE_INSUFFICIENT_RESOURCES), errmsg("this node is overloaded"),
		 errdetail("Other calls have been queued for %llu ms, more than half of paxoskv.commit_timeout. %s",
				   (unsigned long long) waited_ms, client_explain_refusal(refused)),
		 errhint("Retry later, or raise paxoskv.commit_timeout to wait longer.")));
}

void client_check_command_bytes(uint64 bytes)
{
	if (bytes > (uint64) paxoskv_max_command_size)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("the command is too large"),
						errdetail("Its size is at least %llu bytes, but paxoskv.max_command_size is %d.",
								  (unsigned long long) bytes, paxoskv_max_command_size),
						errhint(COMMAND_TOO_LARGE_HINT)));
}

const char *request_id_of(Request *request)
{
	return (const char *) shmem_request_data(request) + ENTRY_HEADER_BYTES + 1;
}

uint32 request_id_length_of(Request *request)
{
	return request->has_request_id ? shmem_request_data(request)[ENTRY_HEADER_BYTES] : 0;
}

static void tagged_name(uint64 session, uint64 number, char *name)
{
	if ((session & SESSION_TAG_MASK) == 0)
		session |= pg_atomic_read_u64(&paxos_shared->shards.session_tag);
	command_name(session, number, name);
}

/* "s12-34", or "s12-34 (request id "mine")". */
static const char *name_of(Request *request)
{
	char name[COMMAND_NAME_MAX];

	tagged_name(request->session, request->number, name);
	if (request->has_request_id)
		return psprintf("%s (request ID \"%.*s\")", name, (int) request_id_length_of(request),
						request_id_of(request));
	return pstrdup(name);
}

/* What paxos_outcome() is asked, as a literal. */
static const char *question_of(Request *request)
{
	char name[COMMAND_NAME_MAX];

	tagged_name(request->session, request->number, name);
	if (request->has_request_id)
		return quote_literal_cstr(pnstrdup(request_id_of(request), request_id_length_of(request)));
	return quote_literal_cstr(name);
}

static bool will_be_applied = false;

bool command_will_be_applied(void)
{
	return will_be_applied;
}

void client_raise_unknown(Request *request, const char *why)
{
	uint64 slot;

	will_be_applied = request_is_chosen(request);
	slot = pg_atomic_read_u64(&request->chosen_slot);
	if (will_be_applied)
		ereport(ERROR, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
						errmsg("the command is chosen but not yet applied on this node"),
						errdetail("Command %s was chosen in slot %llu and will be applied. %s",
								  name_of(request), (unsigned long long) slot, why),
						errhint("Do not repeat it. It is visible on this node once applied_slot in "
								"paxos_status() reaches slot %llu.",
								(unsigned long long) slot)));
	ereport(ERROR, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					errmsg("the outcome of the command is unknown"),
					errdetail("Command %s may or may not be applied. %s", name_of(request), why),
					errhint("SELECT * FROM paxos_outcome(%s) reports the outcome. Add give_up => true to "
							"ensure that the command is not applied later.",
							question_of(request))));
}

void client_raise_conflict(const char *request_id, uint32 length)
{
	call_note_refusal(REFUSAL_REQUEST_ID);
	ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					errmsg("request ID \"%.*s\" belongs to another command", (int) length, request_id),
					errdetail("This command was not applied."),
					errhint("Use a new request ID for each command, and reuse it only for retries.")));
}

void client_raise_given_up(void)
{
	call_note_refusal(REFUSAL_REQUEST_ID);
	/* Of a request id an earlier attempt may have been applied and forgotten (O5). */
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("the command was given up"),
			 errdetail("This attempt was not applied and will not be: paxos_outcome() was called for it "
					   "with give_up => true."),
			 errhint("To run the command anyway, use a new request ID.")));
}

void client_raise_failed(const FailedOperation *failed, Refused refused)
{
	if (failed->failure == FAILURE_NOT_INTEGER)
		ereport(ERROR, (errcode(ERRCODE_INVALID_TEXT_REPRESENTATION),
						errmsg("value of key \"%s\" in partition \"%s\" is not an integer", failed->key,
							   failed->partition),
						errdetail("%s", client_explain_refusal(refused)),
						errhint("Set the key to an integer, or delete it to count from 0.")));
	if (failed->failure == FAILURE_OVERFLOW)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("value of key \"%s\" in partition \"%s\" would be out of range for type bigint",
						failed->key, failed->partition),
				 errdetail("%s", client_explain_refusal(refused)),
				 errhint("Set the key to a number closer to 0, or delete it.")));
	elog(ERROR, "could not evaluate an operation on key \"%s\"", failed->key);
}

void client_raise_over_quota(const QuotaExcess *excess, Refused refused)
{
	call_note_refusal(REFUSAL_QUOTA);
	ereport(ERROR,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("quota exceeded for partition \"%s\"", excess->partition),
			 errdetail("The write would raise its number of %s from %lld to %lld, and the limit is %lld. %s",
					   excess->is_of_keys ? "keys" : "bytes", (long long) excess->used,
					   (long long) (excess->used + excess->added), (long long) excess->limit,
					   client_explain_refusal(refused)),
			 errhint("Delete keys from the partition, or ask an administrator to raise the limit with "
					 "paxos_set_quota().")));
}

void client_raise_too_old(Request *request)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
			 errmsg("the command arrived too late to be deduplicated"),
			 errdetail("Command %s was not applied, but an earlier attempt may have been: so many newer "
					   "request IDs were recorded that its ID may have expired.",
					   name_of(request)),
			 errhint("Read the data to see whether it took effect. To run it again, use a new request ID.")));
}

void client_raise_result_lost(uint64 session, uint64 number, uint64 slot, ResultLoss loss)
{
	static const char *const reasons[] = {[LOSS_TOO_LARGE] = "its results are too large to return",
										  [LOSS_OUT_OF_MEMORY] = "there is not enough memory for its results",
										  [LOSS_APPLY_EXITED] =
											  "the apply worker exited before reporting the result"};
	char name[COMMAND_NAME_MAX];

	tagged_name(session, number, name);
	ereport(
		ERROR,
		(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
		 errmsg("the command was applied, but its result is not available"),
		 errdetail("Command %s was applied in slot %llu; %s.", name, (unsigned long long) slot,
				   reasons[loss]),
		 errhint("Do not repeat it. Read the data to see its current state."),
		 loss == LOSS_TOO_LARGE ? err_generic_string(PG_DIAG_CONSTRAINT_NAME, RESULT_SIZE_CONSTRAINT) : 0));
}

void client_raise_result_forgotten(uint64 slot)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
			 errmsg("the command was applied, but its result is not available"),
			 errdetail("It was applied in slot %llu; its results were too large to be stored for retries.",
					   (unsigned long long) slot),
			 errhint("Do not repeat it. Read the data to see its current state.")));
}

void client_raise_cancelled(uint64 session, uint64 number, uint64 slot, const char *why)
{
	char name[COMMAND_NAME_MAX + 1] = "";

	if (number != 0)
	{
		name[0] = ' ';
		tagged_name(session, number, name + 1);
	}
	ereport(ERROR, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					errmsg("the statement was canceled after its command was applied"),
					slot != 0 ? errdetail("Command%s was applied in slot %llu. %s", name,
										  (unsigned long long) slot, why)
							  : errdetail("It was applied in another shard. %s", why),
					errhint("Do not repeat it.")));
}

void client_refuse_not_applied(uint64 slot, uint64 applied)
{
	bool is_chosen = slot - applied + pg_atomic_read_u64(&paxos_shared->applied_slot) <=
					 pg_atomic_read_u64(&paxos_shared->chosen_slot);

	call_note_refusal(REFUSAL_TIMEOUT);
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
			 errmsg("slot %llu was not applied on this node within paxoskv.commit_timeout",
					(unsigned long long) slot),
			 errdetail("This node has applied through slot %llu. Nothing was changed; it is safe to retry.",
					   (unsigned long long) applied),
			 is_chosen ? errhint("Another session may hold a lock on paxoskv.kv. Column \"detail\" of "
								 "paxos_status() shows what apply is waiting for.")
					   : errhint("Check the revision. Either no write has it yet, or this node has not "
								 "received that write.")));
}

void client_error_as_sentence(MemoryContext context, char *why, size_t size)
{
	ErrorData *error;

	MemoryContextSwitchTo(context);
	error = CopyErrorData();
	FlushErrorState();
	snprintf(why, size, "%c%s.", pg_toupper((unsigned char) error->message[0]), error->message + 1);
}

void client_check_session_may_write(const char *function_name)
{
	if (paxoskv_read_only)
		ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
						errmsg("cannot execute %s in a read-only session", function_name),
						errdetail("The session was started with paxoskv.read_only."),
						errhint("Connect without that option, or start paxosctl ui without --read-only.")));
}

void client_check_may_write(const char *function_name)
{
	client_check_session_may_write(function_name);
	PreventCommandIfReadOnly(function_name);
	PreventCommandIfParallelMode(function_name);
	PreventCommandDuringRecovery(function_name);
	client_require_database();
}
