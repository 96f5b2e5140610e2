/*
 * force_state.c - the apply worker's half of making this node's state the cluster's: when every node has stopped (T6), or a majority is
 * lost (C15).
 *
 * In the first case, one durable transaction gives up the command that apply has stopped at, or accepts the rows as they are, and counts the
 * recovery.  The count is a row of the store's own partition, so it reaches the other nodes with the snapshot that they then take.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/snapmgr.h"

#include "store/apply/events.h"
#include "store/apply/recount.h"
#include "store/apply/worker.h"
#include "paxos/control.h"
#include "store/catalog/policy_rows.h"
#include "store/legacy/table_engines.h"
#include "store/shared/injection.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

/* ---------------------------------------------------------------- the command that is given up */

static void describe_operations(StringInfo text, const ApplyEntry *entry)
{
	struct command_reader reader;
	struct operation operation;
	uint32 n = 0;

	if (command_open(&reader, &entry->entry) != DECODE_OK)
		return;
	while (command_next(&reader, &operation) == DECODE_OK)
	{
		if (!operation_type(&operation)->is_condition && !operation_type(&operation)->answers)
			n++;
	}
	if (n > 0)
		appendStringInfo(text, ", with %u %s", n, n == 1 ? "operation" : "operations");
}

/* Sessions and configurations are the protocol's own state: only a client's command can be done without. */
static void give_up(ApplyWorker *apply, ApplyState *state, ApplyEntry entry, const char *why,
					RecoveryBoard *result)
{
	struct entry_header header;
	StringInfoData text;

	if (!entry_decode_header(&entry.entry, &header) || !entry_is_numbered(header.kind))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot skip the entry of slot %llu, because it is not a client command",
							   (unsigned long long) entry.slot)));
	/* The caller gets only the message, so that has to include the remedy. */
	if (entry_needs_engine(&entry.entry))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot skip the entry of slot %llu, because paxoskv 0.7.0 can apply it; "
							   "reinstall that version, and follow " LEAVING_THE_ENGINES,
							   (unsigned long long) entry.slot)));
	initStringInfo(&text);
	appendStringInfo(&text, "command s%llu-%llu", (unsigned long long) header.session,
					 (unsigned long long) header.number);
	describe_operations(&text, &entry);
	appendStringInfo(&text, ", which failed with: %s", why);
	strlcpy(result->text, text.data, sizeof(result->text));
	result->slot = entry.slot;
	result->origin = header.node_id;
	entry.given_up = true;
	(void) apply_fold(&entry, 1, paxos_shared->map_session, state, apply->results, apply->details_context);
}

/* ---------------------------------------------------------------- recovering */

static pg_noinline void recover_in_transaction(ApplyWorker *apply, const ApplyEntry *entry, const char *why,
											   RecoveryBoard *result)
{
	uint64 chosen = pg_atomic_read_u64(&paxos_shared->chosen_slot) + apply->state.revision_offset;
	struct operation count =
		policy_operation(OPERATION_PUT, RECOVERIES_KEY, psprintf("%u " UINT64_FORMAT, result->count, chosen));
	ApplyState state = apply->state;
	Recount recount;

	if (!state.stored)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("nothing has been applied on this node")));
	apply_begin_transaction("recovering the cluster");
	events_begin();
	PushActiveSnapshot(GetTransactionSnapshot());
	/* The other nodes will verify their snapshots against this hash, so it must be that of the rows as they are. */
	recount_and_repair(&recount);
	state.hash = recount.result.found.hash;
	state.rows = (int64) recount.result.found.rows;
	state.request_count = (int64) recount.requests;
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
	if (entry != NULL)
		give_up(apply, &state, *entry, why, result);
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
	/* Without a date, two nodes that are recovered from the same state at the same moment still agree. */
	apply_own(&state, &count, 1, 0);
	store_write_state(&state);
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
	store_write_diverged(NULL); /* commits synchronously: the log cannot repeat this transaction */
	PopActiveSnapshot();
	worker_end_transaction();
}

bool apply_is_recovery_asked(void)
{
	RecoveryBoard *board = &paxos_shared->state.recovery;
	bool asked;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	asked = board->step == RECOVERY_ASKED;
	LWLockRelease(paxos_shared->status_lock);
	return asked;
}

/* False: the caller has withdrawn it, or it was meant for another slot. */
static bool take_request(const ApplyWorker *apply, RecoveryBoard *request)
{
	RecoveryBoard *board = &paxos_shared->state.recovery;
	bool taken;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	taken = board->step == RECOVERY_ASKED && board->applied == apply->state.applied;
	if (board->step == RECOVERY_ASKED)
		board->step = taken ? RECOVERY_RUNNING : RECOVERY_IDLE;
	*request = *board;
	LWLockRelease(paxos_shared->status_lock);
	return taken;
}

bool apply_recover_if_asked(ApplyWorker *apply, const ApplyEntry *entry, const char *why)
{
	MemoryContext context = CurrentMemoryContext;
	static RecoveryBoard result; /* static, to keep its value across the jump of an error */

	if (!take_request(apply, &result))
		return false;
	PG_TRY();
	{
		recover_in_transaction(apply, entry, why, &result);
		result.step = RECOVERY_DONE;
	}
	PG_CATCH();
	{
		strlcpy(result.text, apply_take_error(context)->message, sizeof(result.text));
		result.step = RECOVERY_FAILED;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	if (result.step == RECOVERY_DONE)
	{
		ereport(LOG, (errmsg("paxoskv recovered the cluster from this node's state after slot %llu",
							 (unsigned long long) result.applied),
					  entry != NULL ? errdetail("Recovery skipped %s.", result.text) : 0));
		apply_begin(apply);
		apply_forget_divergence();
	}
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	paxos_shared->state.recovery = result;
	LWLockRelease(paxos_shared->status_lock);
	return result.step == RECOVERY_DONE;
}

/* ---------------------------------------------------------------- a forced new cluster */

/*
 * The state after the jump is the one before it, with the jump's stop sign applied at the new slot.  That is harmless if apply has got the
 * stop sign from the log already.  The commit is synchronous, because this cannot be repeated once the epoch has ended.
 */
void apply_follow_forced_jump(ApplyWorker *apply)
{
	uint8 bytes[STOP_SIGN_BYTES_MAX];
	ApplyEntry entry = {.entry.bytes = bytes};
	ApplyState state;

	if (pg_atomic_read_u32(&paxos_shared->backup.lacks_state) == 0 || !apply->state.stored ||
		!apply_load_config(apply) || !config_keeps_state_at(&apply->config, apply->state.applied))
		return;
	injection_point("after_forced_jump");
	entry.slot = apply->config.start;
	entry.entry.length = stop_sign_encode(bytes, (uint32) paxoskv_node_id, &apply->config);
	state = apply->state;
	state.applied = entry.slot - 1;
	apply_begin_transaction("continuing after a forced new cluster");
	events_begin();
	PushActiveSnapshot(GetTransactionSnapshot());
	(void) apply_fold(&entry, 1, 0, &state, apply->results, apply->details_context);
	store_write_state(&state);
	PopActiveSnapshot();
	ForceSyncCommit();
	worker_end_transaction();
	MemoryContextSwitchTo(apply->batch_context);
	apply_begin(apply);
}
