/*
 * command.c - a backend's half of a command: encode it, submit it, take what came of it.
 */
#include "postgres.h"

#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/catalog/caller.h"
#include "store/client/call_stats.h"
#include "store/client/client.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/large_delete.h"
#include "store/client/late_errors.h"
#include "store/client/privileges.h"
#include "store/client/request.h"
#include "store/client/request_history.h"
#include "libs/command/leases.h"
#include "libs/command/members.h"
#include "libs/command/shards.h"
#include "store/shared/arena.h"
#include "store/shared/backlog_board.h"
#include "store/shared/settings.h"
#include "store/shared/vitals.h"
#include "store/shared/workers.h"

#define CLEANUP_POLL_MS 5

int statement_nesting = 0;
bool statement_is_execute = false;
ClientResult (*command_router)(const Command *command) = NULL;
void (*command_check_id_age)(TextArgument id) = NULL;
void (*command_before_effect)(void) = NULL;
bool command_holds_forwarded_locks = false;
int command_retry_limit_ms = 0;
List *command_own_revisions = NIL;

/* ---------------------------------------------------------------- cancelled too late */

/* The last command of this session that was applied, and how many there were. */
static struct
{
	uint64 count;
	uint64 session;
	uint64 number;
	uint64 slot;
} applied;

static void note_applied(const Request *request)
{
	late_errors_note_command(request->slot);
	applied.count++;
	applied.session = request->session;
	applied.number = request->number;
	applied.slot = request->slot;
	if (IsTransactionState() && IsolationIsSerializable() && !request->is_repeated)
	{
		MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);

		command_own_revisions = lappend_int(command_own_revisions, (int) request->revision);
		MemoryContextSwitchTo(context);
	}
}

/* A command that an earlier call, perhaps of another session, had applied: its name is not kept. */
static void note_remembered(uint64 slot)
{
	late_errors_note_command(slot);
	applied.count++;
	applied.session = applied.number = 0;
	applied.slot = slot;
}

void command_note_forwarded(void)
{
	note_remembered(0);
}

uint64 client_commands_applied(void)
{
	return applied.count;
}

void command_discount(uint64 count)
{
	late_errors_discount(applied.count - count);
	applied.count = count;
}

void client_raise_cancelled_late(MemoryContext context)
{
	char why[256];

	client_error_as_sentence(context, why, sizeof(why));
	client_raise_cancelled(applied.session, applied.number, applied.slot, why);
}

/* ---------------------------------------------------------------- commands */

void client_check_write_allowed(void)
{
	client_check_session_may_write("a paxoskv write");
	PreventCommandIfReadOnly("a paxoskv write");
	PreventCommandIfParallelMode("a paxoskv write");
	PreventCommandDuringRecovery("a paxoskv write");
	if (paxoskv_in_transaction == IN_TRANSACTION_ERROR && compat_in_transaction_block())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("a paxoskv write cannot run inside a transaction block"),
				 errdetail("The write could not be rolled back, and paxoskv.in_transaction is \"error\"."),
				 errhint("Call it outside a transaction block.")));
}

void client_check_archive_space(void)
{
	if ((pg_atomic_read_u32(&paxos_shared->state.vitals.physical) & VITAL_REFUSES_WRITES) == 0)
		return;
	if (pg_atomic_read_u32(&paxos_shared->state.vitals.is_witness_full) != 0)
		ereport(ERROR, (errcode(ERRCODE_DISK_FULL),
						errmsg("cannot write while WAL nearly fills the disk of a witness"),
						errdetail("Nothing was changed."),
						errhint("Start or replace the standby that is away, or enlarge that disk. Writes "
								"then resume automatically.")));
	ereport(ERROR,
			(errcode(ERRCODE_DISK_FULL),
			 errmsg("cannot write while unarchived WAL nearly fills the disk of node %d", paxoskv_node_id),
			 errdetail("Nothing was changed."),
			 errhint("Repair WAL archiving, or enlarge the disk. Writes then resume automatically.")));
}

/* Whether the slot alone says all that the command's caller is told. */
static bool slot_is_the_result(const struct operation *operations, uint32 n_operations)
{
	for (uint32 i = 0; i < n_operations; i++)
		if (!operation_is_plain_write(&operations[i]))
			return false;
	return true;
}

/* A command, or a fence. */
typedef struct Submission
{
	Command command;
	uint64 stamp;              /* O3, V3; 0: none */
	const struct fence *fence; /* NULL: a command */
} Submission;

static ShardUse shard_use(void)
{
	return (ShardUse) pg_atomic_read_u32(&paxos_shared->shards.use);
}

static bool has_operation(const Command *command, bool (*is_wanted)(const struct operation *))
{
	for (uint32 i = 0; i < command->n_operations; i++)
		if (is_wanted(&command->operations[i]))
			return true;
	return false;
}

/* A shard's own commands wrap keys and values that a client was able to write, so they may be larger than a client's. */
static bool is_too_large(const Command *command, size_t size)
{
	return size == 0 || (size > (size_t) paxoskv_max_command_size &&
						 (size > arena_bytes() || !has_operation(command, operation_is_of_shards)));
}

static void check_text(const char *bytes, uint32 length)
{
	(void) pg_verify_mbstr(PG_UTF8, bytes, (int) length, false);
}

/* Casts can make a text of bytes that are no UTF8, and apply would stop at it on all nodes. */
static void check_texts(const Submission *submission)
{
	if (submission->fence != NULL)
		check_text(submission->fence->request_id, submission->fence->request_id_length);
	check_text(submission->command.request_id, submission->command.request_id_length);
	for (uint32 i = 0; i < submission->command.n_operations; i++)
	{
		const struct operation *operation = &submission->command.operations[i];

		check_text(operation->partition, operation->partition_length);
		if (operation_key_form(operation) == FORM_TEXT)
			check_text(operation->key, operation->key_length);
		if (operation_value_form(operation) == FORM_TEXT)
			check_text(operation->value, operation->value_length);
	}
}

static uint32 checked_size(const Submission *submission)
{
	size_t size;

	check_texts(submission);
	if (submission->fence != NULL)
		return (uint32) fence_size(submission->fence->request_id_length);
	size = command_size(submission->command.request_id_length, submission->command.operations,
						submission->command.n_operations);
	if (is_too_large(&submission->command, size))
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("the command is too large"),
						size == 0 ? errdetail("It exceeds the limits of the command format.")
								  : errdetail("Its size is %zu bytes, but paxoskv.max_command_size is %d.",
											  size, paxoskv_max_command_size),
						errhint(COMMAND_TOO_LARGE_HINT)));
	return (uint32) size;
}

/* Z6: only an archive and the history of keys, which is part of the policy, need the role. */
uint32 command_role_tag(void)
{
	if (MyBackendType != B_BACKEND || (pg_atomic_read_u64(&paxos_shared->backup.first_unarchived) == 0 &&
									   shmem_policy_use() == POLICY_ABSENT))
		return 0;
	return entry_role_tag(caller_is_remote() ? caller_name()
											 : GetConfigOption("session_authorization", false, false));
}

static void encode(const Submission *submission, uint8 *bytes, uint32 size)
{
	int64 now_us = GetCurrentTimestamp() + (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY;

	if (submission->fence != NULL)
		fence_encode(bytes, (uint32) paxoskv_node_id, now_us, submission->fence);
	else
		command_encode(bytes, (uint32) paxoskv_node_id, submission->stamp, now_us,
					   submission->command.request_id, submission->command.request_id_length,
					   submission->command.operations, submission->command.n_operations);
	if (submission->command.checked != NULL && submission->command.request_id_length == 0)
		command_set_stamp(bytes, size, submission->stamp);
	entry_set_role_tag(bytes, command_role_tag());
}

/* N4: the bit tells apply to share holds, which it must not do for the commands of older logs. */
static void encode_for_log(const Submission *submission, uint8 *bytes, uint32 size)
{
	encode(submission, bytes, size);
	if (shard_use() == SHARDS_PRESENT && has_operation(&submission->command, operation_shares_key))
		command_set_sharing(bytes, size);
}

/* Copies what lies in a segment; false: it cannot be had. */
static bool copy_segment(dsm_handle handle, char *to, uint32 length)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool copied = false;

	PG_TRY();
	{
		dsm_segment *segment = dsm_attach(handle);

		if (segment != NULL)
		{
			memcpy(to, dsm_segment_address(segment), length);
			dsm_detach(segment);
			copied = true;
		}
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
	}
	PG_END_TRY();
	return copied;
}

/* Copies the details into the caller's memory.  Without them, the caller is told that the command is applied. */
static void take_details(const Request *request, ClientResult *result)
{
	uint32 length = request->details_length;
	bool taken;
	char *copy;

	if (length == 0)
		return;
	copy = MemoryContextAllocExtended(CurrentMemoryContext, length, MCXT_ALLOC_HUGE | MCXT_ALLOC_NO_OOM);
	taken = copy != NULL;
	if (taken && request->details_segment != DSM_HANDLE_INVALID)
		taken = copy_segment(request->details_segment, copy, length);
	else if (taken)
		memcpy(copy, request->details, length);
	if (!taken)
		client_raise_result_lost(request->session, request->number, request->slot, LOSS_OUT_OF_MEMORY);
	result->details = copy;
	result->details_length = length;
}

/* Returns whether the lost details of a repeated command could be rebuilt. */
static bool rebuild_details(const Command *command, ClientResult *result)
{
	uint32 length =
		shard_rebuild_details(command->operations, command->n_operations, result->succeeded, NULL);
	uint8 *details;

	if (length == 0 || (details = palloc_extended(length, MCXT_ALLOC_NO_OOM)) == NULL)
		return false;
	result->details_length =
		shard_rebuild_details(command->operations, command->n_operations, result->succeeded, details);
	result->details = (const char *) details;
	return true;
}

bool client_next_detail(const ClientResult *result, uint32 *at, struct operation_result *detail)
{
	return result_decode(result->details, result->details_length, at, detail);
}

/*
 * O2, O3: looks the request id up.  True: its command is applied here, *result is its first result.  False: nothing is
 * remembered of it here, the submission has its stamp.
 */
static bool is_remembered(Submission *submission, uint32 size, ClientResult *result)
{
	const char *id = submission->command.request_id;
	uint32 length = submission->command.request_id_length;
	struct remembered remembered;
	struct paxos_entry entry;
	enum request_verdict verdict;
	uint8 *bytes;

	if (!client_look_up_request(id, length, &remembered, &submission->stamp))
	{
		command_check_id_age((TextArgument){id, length});
		return false;
	}
	bytes = MemoryContextAllocHuge(CurrentMemoryContext, size);
	encode(submission, bytes, size);
	entry = (struct paxos_entry){bytes, size};
	verdict = request_judge(&remembered, command_digest(&entry), 0, 0);
	pfree(bytes);
	/* N1: the result may be in another shard, so only apply, which checks the owner first, can say so. */
	if (verdict == REQUEST_GIVEN_UP && shard_use() != SHARDS_ABSENT)
		return false;
	if (verdict == REQUEST_GIVEN_UP)
		client_raise_given_up();
	if (verdict == REQUEST_CONFLICT)
		client_raise_conflict(id, length);
	note_remembered(remembered.revision);
	result->revision = remembered.revision;
	result->is_repeated = true;
	result->rows_removed = (int64) remembered.rows_removed;
	result->succeeded = remembered.succeeded;
	result->details = remembered.details;
	result->details_length = remembered.details_length;
	if (remembered.details_lost && !rebuild_details(&submission->command, result))
		client_raise_result_forgotten(remembered.revision);
	return true;
}

/* Applied, but its result is not there: an error unless the slot says it all. */
static void check_result(const Submission *submission, const Request *request)
{
	if (request->outcome != OUTCOME_RESULT_LOST || submission->fence != NULL)
		return;
	if (!request->details_lost &&
		slot_is_the_result(submission->command.operations, submission->command.n_operations))
		return;
	client_raise_result_lost(request->session, request->number, request->slot,
							 request->details_lost ? LOSS_TOO_LARGE : LOSS_APPLY_EXITED);
}

static bool is_governed(const Submission *submission)
{
	struct operation governed;

	for (uint32 i = 0; i < submission->command.n_operations; i++)
		if (policy_governs(&submission->command.operations[i], &governed))
			return true;
	/* A shard always has a policy, and N1 can refuse these, too. */
	return has_operation(&submission->command, operation_is_of_shards) ||
		   (shard_use() != SHARDS_ABSENT && has_operation(&submission->command, operation_has_owner));
}

static void take_result(const Submission *submission, const Request *request, ClientResult *result)
{
	if (request->outcome == OUTCOME_GUARDED)
	{
		result->verdict = request->verdict;
		return;
	}
	note_applied(request);
	result->revision = request->revision;
	result->is_repeated = request->is_repeated;
	result->rows_removed = request->rows_removed;
	result->succeeded = request->succeeded;
	if (request->is_repeated && request->details_lost && rebuild_details(&submission->command, result))
		return;
	check_result(submission, request);
	take_details(request, result);
}

/* Returns false if the command had no effect because its privileges must be checked again (V3). */
static pg_noinline bool submit(const Submission *submission, uint32 size, uint64 deadline,
							   ClientResult *result)
{
	Request *request =
		request_allocate(REQUEST_COMMAND, submission->command.request_id_length > 0, size, deadline);
	volatile bool is_stale = false;

	PG_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	{
		encode_for_log(submission, shmem_request_data(request), size);
		request->is_governed = is_governed(submission);
		request->can_fail = has_operation(&submission->command, operation_can_fail);
		request_run(request, deadline);
		is_stale = request->outcome == OUTCOME_STALE;
		if (!is_stale)
			take_result(submission, request, result);
	}
	PG_END_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	request_release(0, PointerGetDatum(request));
	return !is_stale;
}

/* K17: half of the time is kept for the command itself, whose outcome would otherwise be unknown. */
static void wait_for_cleanup(const Command *command, uint64 deadline)
{
	enum backlog_kind kind;

	while (!backlog_admits(&kind))
	{
		if (request_time_left(deadline) > paxoskv_commit_timeout / 2)
		{
			request_pause(CLEANUP_POLL_MS, compat_wait_event("PaxoskvCleanup"));
			continue;
		}
		call_note_refusal(REFUSAL_TIMEOUT);
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 kind == BACKLOG_EXPIRY
					 ? errmsg("keys with a TTL are being written faster than expired ones can be deleted")
					 : errmsg("keys are being written faster than their history can be trimmed"),
				 errdetail("The command has waited for half of paxoskv.commit_timeout. %s",
						   client_explain_refusal(command->request_id_length > 0 ? REFUSED_ATTEMPT
																				 : REFUSED_COMMAND)),
				 errhint("Retry the call, or raise paxoskv.commit_timeout to wait longer.")));
	}
}

/* As submit(), for a command that has joined the queue of a backlog. */
static pg_noinline bool submit_in_turn(const Submission *submission, uint32 size, uint64 deadline,
									   ClientResult *result)
{
	volatile bool is_done = false;

	PG_ENSURE_ERROR_CLEANUP(backlog_leave, (Datum) 0);
	{
		wait_for_cleanup(&submission->command, deadline);
		is_done = submit(submission, size, deadline, result);
	}
	PG_END_ENSURE_ERROR_CLEANUP(backlog_leave, (Datum) 0);
	backlog_leave(0, (Datum) 0);
	return is_done;
}

/* The extension's own workers do not wait, because they do the cleanup, or finish what was admitted earlier. */
static bool feeds_backlog(const Command *command)
{
	return (MyBgworkerEntry == NULL || strcmp(MyBgworkerEntry->bgw_library_name, "paxoskv") != 0) &&
		   backlog_join(command->operations, command->n_operations);
}

static ClientResult run(Submission *submission)
{
	bool has_request_id = submission->command.request_id_length > 0;
	uint32 size = checked_size(submission);
	ClientResult result = {0};
	uint64 deadline = 0;

	if (submission->fence == NULL)
		request_check_not_diverged(REQUEST_COMMAND, has_request_id);
	for (bool is_first = true;; is_first = false)
	{
		uint64 checked_at = 0;

		/* This comes first, because a remembered result can contain values. */
		if (submission->command.checked != NULL)
			checked_at = privileges_check_command(submission->command.checked, submission->command.n_checked,
												  has_request_id);
		if (has_request_id && is_remembered(submission, size, &result))
			break;
		if (submission->command.checked != NULL)
			submission->stamp = checked_at;
		request_check_admission(REQUEST_COMMAND, has_request_id);
		/* Preparing a large delete can outlast the stamp, so the checks above are repeated afterwards. */
		if (is_first && large_delete_prepare(&submission->command, command_submit_preparatory))
			continue;
		if (deadline == 0)
			deadline = request_deadline();
		large_delete_wait(&submission->command, deadline);
		if (feeds_backlog(&submission->command) ? submit_in_turn(submission, size, deadline, &result)
												: submit(submission, size, deadline, &result))
			break;
	}
	return result;
}

ClientResult command_submit_here(const Command *command)
{
	Submission submission = {.command = *command};

	return run(&submission);
}

struct paxos_entry command_as_entry(const Command *command)
{
	Submission submission = {.command = *command};
	uint32 size = checked_size(&submission);
	uint8 *bytes = MemoryContextAllocHuge(CurrentMemoryContext, size);

	encode(&submission, bytes, size);
	return (struct paxos_entry){bytes, size};
}

/* A node that does not know yet that it is in a shard finds out from the refusal. */
static ClientResult route(Submission *submission)
{
	ClientResult result;

	if (shard_use() == SHARDS_PRESENT && has_operation(&submission->command, operation_has_owner))
		return command_router(&submission->command);
	result = run(submission);
	return result.verdict == SHARD_DONE ? result : command_router(&submission->command);
}

static ClientResult run_counted(Submission *submission, CallKind kind)
{
	ClientResult result = {0};
	Call call;

	client_require_preloaded();
	client_check_write_allowed();
	client_require_database();
	command_before_effect();
	call = call_begins(kind);
	PG_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	{
		result = route(submission);
	}
	PG_END_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	call_done(&call);
	return result;
}

static ClientResult submit_operations(CallKind kind, const struct operation *operations, uint32 n_operations,
									  const char *request_id, uint32 request_id_length)
{
	Submission submission = {.command = {operations, n_operations, request_id, request_id_length, NULL, 0}};

	return run_counted(&submission, kind);
}

/* Who declares something waits on, and says himself what a cancel leaves: it is not one that came too late. */
ClientResult client_submit_own(const struct operation *operations, uint32 n_operations,
							   const char *request_id, uint32 request_id_length)
{
	uint64 count = applied.count;
	ClientResult result =
		submit_operations(CALL_MEMBERS, operations, n_operations, request_id, request_id_length);

	command_discount(count);
	return result;
}

void command_submit_preparatory(const struct operation *operations, uint32 n_operations)
{
	MemoryContext context = CurrentMemoryContext;
	uint64 count = applied.count;

	PG_TRY();
	{
		(void) command_submit(operations, n_operations, "", 0);
	}
	PG_CATCH();
	{
		command_discount(count);
		if (geterrcode() != ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		FlushErrorState();
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 errmsg("an internal command that must precede this call timed out or was canceled"),
				 errdetail("%s", client_explain_refusal(REFUSED_ATTEMPT)), errhint("Retry the call.")));
	}
	PG_END_TRY();
	command_discount(count);
}

/* Leases are changed by functions that know what they mean; anybody may make sure that one is there. */
static void check_leases(const struct operation *operation)
{
	if (!operation_type(operation)->is_condition &&
		is_leases_partition(operation->partition, operation->partition_length))
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
						errmsg("partition \"%s\" is reserved for paxoskv", LEASES_PARTITION),
						errdetail("It stores leases and locks."),
						errhint("Use paxos_lease(), paxos_lock() and the related functions.")));
}

static void check_commits(const struct operation *operation)
{
	if (is_commits_partition(operation->partition, operation->partition_length))
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
						errmsg("partition \"%s\" is reserved for paxoskv", COMMITS_PARTITION),
						errdetail("It records which prepared transactions have written their keys."),
						errhint("Use another partition.")));
}

static void check_history(const struct operation *operation)
{
	if (is_history_partition(operation->partition, operation->partition_length))
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
						errmsg("partition \"%s\" is reserved for paxoskv", HISTORY_PARTITION),
						errdetail("It stores the earlier versions of keys."),
						errhint("Use paxos_keep_history() to shorten or remove a history.")));
}

/* A grant there is meant for locks, and the partition cannot have a quota.  Keys that an older version accepted can be deleted. */
static void check_locks(const struct operation *operation)
{
	if (operation_type(operation)->stores &&
		is_locks_partition(operation->partition, operation->partition_length))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("partition \"%s\" is reserved for paxoskv", LOCKS_PARTITION),
				 errdetail("Its name stands for locks in grants."), errhint("Use another partition.")));
}

/* What is declared of the nodes is changed by functions that know what it means. */
void client_check_partition(const struct operation *operation)
{
	if (operation_only_reads(operation) || operation_type(operation)->scope == SCOPE_STORE ||
		operation_is_of_tables(operation))
		return;
	check_leases(operation);
	check_commits(operation);
	check_history(operation);
	check_locks(operation);
	if (!is_members_partition(operation->partition, operation->partition_length))
		return;
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					errmsg("partition \"%s\" is reserved for paxoskv", MEMBERS_PARTITION),
					errdetail("It stores the cluster's membership."),
					errhint("Use paxos_add_node(), paxos_remove_node() or paxos_set_nodes().")));
}

ClientResult command_submit(const struct operation *operations, uint32 n_operations, const char *request_id,
							uint32 request_id_length)
{
	return submit_operations(call_kind_of(operations, n_operations), operations, n_operations, request_id,
							 request_id_length);
}

ClientResult command_submit_checked(const struct operation *operations, uint32 n_operations,
									const char *request_id, uint32 request_id_length)
{
	Submission submission = {
		.command = {operations, n_operations, request_id, request_id_length, operations, n_operations}};

	return run_counted(&submission, call_kind_of(operations, n_operations));
}

ClientResult client_submit(const struct operation *operations, uint32 n_operations, const char *request_id,
						   uint32 request_id_length)
{
	for (uint32 i = 0; i < n_operations; i++)
		client_check_partition(&operations[i]);
	/* Leases and locks do not come this way, so they outlast the refusal. */
	if (paxoskv_physical && paxos_shared != NULL)
		client_check_archive_space();
	if (!deferred_writes_is_wanted())
		return command_submit_checked(operations, n_operations, request_id, request_id_length);
	client_require_preloaded();
	client_check_write_allowed();
	client_require_database();
	/* As for a table, the statement is checked, not the COMMIT, which may run as another role. */
	(void) privileges_check_command(operations, n_operations, false);
	return deferred_writes_add(operations, n_operations, request_id_length);
}

void command_raise_transaction_id_used(void)
{
	ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					errmsg("transaction ID \"%s\" has already been used", paxoskv_transaction_id),
					errdetail("This transaction was rolled back."),
					errhint("Call paxos_outcome() to see whether the earlier one was committed.")));
}

static CommandFate fate_of(Request *request)
{
	if (shmem_request_move(request, REQUEST_SUBMITTED, REQUEST_WITHDRAWN))
		return FATE_REFUSED;
	if (shmem_request_state(request) != REQUEST_DONE)
		return request_is_chosen(request) ? FATE_CHOSEN : FATE_UNKNOWN;
	switch (request->outcome)
	{
		case OUTCOME_OK:
			return request->succeeded ? FATE_APPLIED : FATE_FAILED;
		case OUTCOME_GUARDED:
			return FATE_FAILED;
		case OUTCOME_REFUSED:
		case OUTCOME_STALE:
			return FATE_REFUSED;
		case OUTCOME_OVER_QUOTA:
			return FATE_OVER_QUOTA;
		case OUTCOME_CONFLICT:
		case OUTCOME_TOO_OLD:
			return FATE_ID_USED;
		case OUTCOME_GIVEN_UP:
			return request->has_request_id ? FATE_ID_USED : FATE_REFUSED;
		default:
			return FATE_UNKNOWN;
	}
}

static bool is_temporary_refusal(void)
{
	Admission admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);

	return admission == ADMIT_NO_QUORUM || admission == ADMIT_APPLY_BEHIND;
}

CommandFate command_submit_watched(const struct operation *operations, uint32 n_operations,
								   const char *request_id, const CommandWatch *watch, uint64 *slot)
{
	Submission submission = {
		.command = {operations, n_operations, request_id, (uint32) strlen(request_id), NULL, 0}};
	bool has_request_id = submission.command.request_id_length > 0;
	uint32 size = checked_size(&submission);
	struct remembered remembered;
	volatile CommandFate fate = FATE_UNKNOWN;
	Request *request;

	/* Another database cannot see the remembered IDs, so only apply finds a duplicate. */
	if (has_request_id && !client_in_store_database())
		submission.stamp = client_applied_revision();
	else if (has_request_id && client_look_up_request(request_id, submission.command.request_id_length,
													  &remembered, &submission.stamp))
		return FATE_ID_USED;
	if (is_temporary_refusal())
		return FATE_REFUSED;
	request_check_admission(REQUEST_COMMAND, has_request_id);
	large_delete_wait(&submission.command, request_deadline());
	request = request_allocate(REQUEST_COMMAND, has_request_id, size, request_deadline());
	PG_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	{
		encode_for_log(&submission, shmem_request_data(request), size);
		request->is_governed = is_governed(&submission);
		HOLD_INTERRUPTS();
		request_run_while(request, watch->keep_waiting, watch->argument);
		fate = fate_of(request);
		*slot = request->slot;
		RESUME_INTERRUPTS();
	}
	PG_END_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	request_release(0, PointerGetDatum(request));
	return fate;
}

bool client_is_remembered(const struct operation *operations, uint32 n_operations, const char *request_id,
						  uint32 request_id_length, ClientResult *result)
{
	Submission submission = {.command = {operations, n_operations, request_id, request_id_length, NULL, 0}};

	client_require_preloaded();
	client_check_write_allowed();
	client_require_database();
	return is_remembered(&submission, checked_size(&submission), result);
}

void client_give_up(const struct fence *fence)
{
	Submission submission = {.fence = fence};

	(void) run_counted(&submission, CALL_GIVE_UP);
}
