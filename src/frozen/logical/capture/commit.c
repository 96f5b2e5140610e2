/*
 * commit.c - commits a transaction on the primary.
 *
 * At XACT_EVENT_PRE_COMMIT, which every way of committing passes, the backend submits its steps and waits with all its locks held.
 * Apply checks the term and puts the steps into the replay queue.  The backend then deletes them from the queue, and commits.
 * If the verdict is certain without apply, the backend gets it as soon as the command is chosen, and leaves a receipt instead (M45).
 *
 * A large transaction submits its leading parts while it is still running.  They have no effect without the last one (M20).
 *
 * From the moment that the last part is submitted, the transaction must not abort: the other nodes may replay it.  If it aborts
 * all the same, it is an orphan.  Its steps stay in the queue, the term ends, and this node replays them like a secondary.
 *
 * Nothing is sent before COMMIT while ABANDONED_PARTS_MAX parts are waiting for a cleanup, which an open transaction can hold up.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/transam.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "storage/predicate.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/keeper/members.h"
#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/errors.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/commit_locks.h"
#include "frozen/logical/capture/fragile_rows.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/login_changes.h"
#include "serving/session/effects.h"
#include "serving/session/session.h"
#include "frozen/logical/keeper/pacing.h"
#include "serving/term/term.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/table.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/metrics.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define RETRY_US 10000
#define WARNING_INTERVAL_MS 60000
/* A commit that has waited this long checks whether its own locks are what holds up apply. */
#define SLOW_COMMIT_MS 50
/* Before COMMIT, it cannot release any, so it leaves the remaining parts for later. */
#define SLOW_PART_MS 1000
/* Nothing is sent before COMMIT while this many parts are waiting for a cleanup. */
#define ABANDONED_PARTS_MAX 256
/* Every node writes a part three times, to its log, its WAL and its queue, so compression pays for all but small transactions. */
#define COMPRESSED_BYTES_MIN (32 * 1024)
/* M49: the ceiling is set this far above the next transaction ID, and raised again when half of that is left. */
#define XID_MARGIN 32768

static struct
{
	struct steps_key key;
	uint64 submitted_ms;
	uint64 bytes;
	uint64 n_leading; /* leading parts that may be in the queue, including abandoned ones */
	bool has_ended_statements;
	bool is_committing;
	bool defers_parts; /* until COMMIT */
	const CommitExtension *extension;
	bool adopts;
	uint64 xid_ceiling; /* the new one that the last part sets, or 0 */
	bool awaits_fragile_rows;
	bool compresses;
	bool may_end_early;
	bool has_local_changes;
	bool has_released_locks;
	bool is_in_doubt;      /* the last part may take effect */
	bool holds_interrupts; /* from the submission of the last part until the local commit */
	bool skips_wal_flush;
	int synchronous_commit; /* the session's value, if skips_wal_flush */
} xact;

static uint64 last_slot = 0;

/*
 * Only a command with steps records a transaction's ID correctly: any other is remembered even if it loses a conflict.  This path does not
 * check the reads of a transaction without an XID, so a serializable one is left to commit_run(), which refuses the ID.
 */
static bool has_only_keys_and_id(void)
{
	uint32 n_keys;

	(void) deferred_writes_operations(&n_keys);
	return n_keys > 0 && paxoskv_transaction_id[0] != '\0' && pg_atomic_read_u64(&primary_board->term) != 0 &&
		   !TransactionIdIsValid(GetTopTransactionIdIfAny()) && !IsolationIsSerializable();
}

bool primary_commit_is_needed(void)
{
	return term_of_transaction() != 0 || has_only_keys_and_id();
}

void primary_commit_note_local_change(void)
{
	session_mark();
	xact.has_local_changes = true;
}

void primary_commit_note_adoption(void)
{
	xact.adopts = xact.has_local_changes = true;
}

void primary_commit_await_fragile_rows(void)
{
	xact.awaits_fragile_rows = true;
}

bool primary_commit_has_begun(void)
{
	return xact.has_ended_statements;
}

void primary_commit_extend(const CommitExtension *extension)
{
	xact.extension = extension;
}

uint64 primary_commit_last_slot(void)
{
	return last_slot;
}

static LOCKTAG commit_gate(void)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, LOCK_SCHEMA_COMMIT);
	return tag;
}

void primary_commit_hold_back(bool hold)
{
	LOCKTAG gate = commit_gate();

	if (hold)
		(void) LockAcquire(&gate, ExclusiveLock, true, false);
	else
		(void) LockRelease(&gate, ExclusiveLock, true);
}

/* ---------------------------------------------------------------- orphans (M7) */

/* Whatever fails after the submission, such as a full NOTIFY queue, must not tell the client that nothing was changed. */
static void report_as_unknown(void *argument)
{
	int category = ERRCODE_TO_CATEGORY(geterrcode());

	if (category == ERRCODE_SUCCESSFUL_COMPLETION || category == ERRCODE_WARNING)
		return;
	errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN);
	errdetail("The transaction was submitted to the cluster, and may or may not be committed.");
}

/* On the stack from the verdict until XACT_EVENT_COMMIT.  An error unwinds the stack by itself. */
static ErrorContextCallback late_error_callback = {.callback = report_as_unknown};

static void set_in_doubt(bool is_in_doubt)
{
	xact.is_in_doubt = is_in_doubt;
	(void) pg_atomic_exchange_u32(&logical_own_backend()->xid,
								  is_in_doubt ? GetTopTransactionId() : InvalidTransactionId);
}

/*
 * Others can see that an orphan has aborted, and change its rows, before its own abort callback has ended the term.  No secondary
 * could replay such a change after the orphan's.  So every commit looks for orphans first.  An orphan stays among the writers
 * until it has ended the term, so we see either the one or the other.
 */
static void check_for_orphans(void)
{
	List *writers = primary_writers_in_doubt();
	ListCell *cell;

	foreach (cell, writers)
	{
		pg_atomic_uint32 *slot = &((LogicalBackend *) lfirst(cell))->xid;
		TransactionId xid = pg_atomic_read_u32(slot);

		if (TransactionIdIsValid(xid) && TransactionIdDidAbort(xid) && pg_atomic_read_u32(slot) == xid)
			primary_end_term();
	}
	list_free(writers);
	pg_memory_barrier();
	term_check_session();
}

/* ---------------------------------------------------------------- submitting */

/* Cancel requests, timeouts and termination do not end the wait for the last part: any role could create orphans at will. */
static bool keep_waiting(bool is_chosen, void *argument)
{
	if (!xact.is_committing && clock_ms() > xact.submitted_ms + SLOW_PART_MS)
		return false;
	if (xact.is_committing && !xact.has_released_locks && clock_ms() > xact.submitted_ms + SLOW_COMMIT_MS)
	{
		xact.has_released_locks = true;
		release_locks_that_block_apply();
	}
	if ((xact.key.flags & STEPS_LAST) == 0 && (QueryCancelPending || ProcDiePending))
		return false;
	return primary_active_term() == xact.key.term;
}

static void before_submit(void *argument)
{
	xact.submitted_ms = clock_ms();
	if ((xact.key.flags & STEPS_LAST) == 0)
		return;
	HOLD_INTERRUPTS();
	xact.holds_interrupts = true;
	set_in_doubt(true);
}

pg_noreturn static void raise_unknown_outcome(void)
{
	ereport(FATAL,
			(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
			 errmsg("terminating connection because this node's term as primary ended during COMMIT"),
			 errdetail("The transaction was submitted to the cluster, and may or may not be committed."),
			 paxoskv_transaction_id[0] != '\0'
				 ? errhint("Reconnect, and pass the transaction ID to paxos_outcome().")
				 : errhint("Reconnect, and check whether the changes are there before repeating them.")));
}

/* Raises the error for a part that has had no effect, or returns if it should be submitted again. */
static void handle_rejection(CommandFate fate)
{
	CHECK_FOR_INTERRUPTS();
	term_check_session();
	if (fate == FATE_ID_USED)
		command_raise_transaction_id_used();
	if (fate == FATE_OVER_QUOTA)
		command_raise_over_quota();
	if (fate == FATE_FAILED)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not commit because of concurrent changes"),
				 errdetail("A key that the transaction has read was changed, or the primary has changed. "
						   "Nothing was changed."),
				 errhint("Retry the transaction.")));
	if (fate != FATE_REFUSED)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not submit a part of the transaction"),
						errdetail("Nothing was changed."), errhint("Retry the transaction.")));
	pg_usleep(RETRY_US);
}

/* A refused command is submitted again, so it has no outcome yet. */
static void count_commit(CommandFate fate, uint64 begun_us)
{
	CallOutcome outcome = fate == FATE_UNKNOWN || fate == FATE_CHOSEN ? CALL_UNKNOWN : CALL_NOT_DONE;

	if (fate != FATE_REFUSED)
		metrics_count_call(CALL_COMMIT, fate == FATE_APPLIED ? CALL_DONE : outcome,
						   metrics_clock_us() - begun_us);
}

/* A command has the check of the term first, and the steps last.  Before COMMIT, returns 0 instead of retrying or failing. */
static uint64 submit_command(struct operation *operations, uint32 n, const char *request_id)
{
	const CommandWatch watch = {
		.before_submit = before_submit, .keep_waiting = keep_waiting, .may_end_early = xact.may_end_early};

	for (;;)
	{
		uint64 slot;
		uint64 begun_us = metrics_clock_us();
		CommandFate fate = command_submit_watched(operations, n, request_id, &watch, &slot);

		if (!xact.is_committing)
			return fate == FATE_APPLIED ? slot : 0;
		count_commit(fate, begun_us);
		if (fate == FATE_APPLIED)
			return slot;
		if (xact.is_in_doubt && (fate == FATE_UNKNOWN || fate == FATE_CHOSEN))
			raise_unknown_outcome();
		if (xact.is_in_doubt)
		{
			set_in_doubt(false);
			xact.holds_interrupts = false;
			RESUME_INTERRUPTS();
		}
		handle_rejection(fate);
	}
}

struct operation steps_operation(const uint8 *key, const char *steps, uint32 length)
{
	return (struct operation){.kind = OPERATION_STEPS,
							  .key = (const char *) key,
							  .key_length = STEPS_KEY_BYTES,
							  .value_kind = VALUE_STEPS,
							  .value = steps,
							  .value_length = length};
}

/* The spool compresses all parts but the last. */
static uint64 submit_part(const char *bytes, uint32 length, uint8 flags)
{
	bool is_last = (flags & STEPS_LAST) != 0;
	uint32 n_added = is_last && xact.extension != NULL ? lengthof(xact.extension->operations) : 0;
	uint32 n_keys = 0;
	const struct operation *keys = is_last ? deferred_writes_operations(&n_keys) : NULL;
	const List *logins = is_last ? login_changes_keys() : NIL;
	struct operation *operations =
		palloc((n_keys + n_added + list_length(logins) + 4) * sizeof(struct operation));
	uint32 n = 0;
	char operand[PRECONDITION_NUMBER_BYTES];
	uint8 key[STEPS_KEY_BYTES];
	char *compressed = is_last && xact.compresses ? replay_queue_compress(bytes, &length) : NULL;
	uint64 slot;

	xact.key = (struct steps_key){.term = term_of_transaction(),
								  .transaction = session_status.ticket,
								  .previous = spool_last_sent_slot(),
								  .flags = flags | (compressed != NULL ? STEPS_COMPRESSED : 0)};
	steps_key_encode(key, &xact.key);
	operations[n++] = term_check(PRIMARY_KEY_TERM, xact.key.term, operand);
	for (uint32 i = 0; i < n_added; i++)
		operations[n++] = xact.extension->operations[i];
	if (is_last && xact.adopts)
		operations[n++] = term_put(PRIMARY_KEY_ADOPTED, "");
	if (is_last && xact.xid_ceiling != 0)
		operations[n++] = term_put(PRIMARY_KEY_XIDS, psprintf(UINT64_FORMAT, xact.xid_ceiling));
	for (int i = 0; i < list_length(logins); i++)
		operations[n++] = term_put(list_nth(logins, i), "");
	for (uint32 i = 0; i < n_keys; i++)
		operations[n++] = keys[i];
	operations[n++] = steps_operation(key, compressed != NULL ? compressed : bytes, length);
	slot = submit_command(operations, n, is_last ? paxoskv_transaction_id : "");
	if (compressed != NULL)
		pfree(compressed);
	return slot;
}

/* ---------------------------------------------------------------- leading parts (M20) */

static void submit_leading_parts(void)
{
	while (spool_has_unsent_leading_part())
	{
		uint32 length;
		const char *compressed = xact.compresses ? spool_compressed_part(spool_sent_parts(), &length) : NULL;
		const char *part = compressed != NULL ? compressed : spool_part(spool_sent_parts(), &length);
		uint64 slot;

		CHECK_FOR_INTERRUPTS();
		if (xact.n_leading++ == 0)
			(void) pg_atomic_exchange_u64(&logical_own_backend()->parts_after,
										  pg_atomic_read_u64(&paxos_shared->applied_slot));
		if ((slot = submit_part(part, length, compressed != NULL ? STEPS_COMPRESSED : 0)) == 0)
		{
			xact.defers_parts = true;
			return;
		}
		spool_note_sent(slot);
	}
}

void primary_commit_send_ahead(void)
{
	if (!spool_has_unsent_leading_part() || xact.defers_parts || term_of_transaction() == 0)
		return;
	if (xact.n_leading == 0)
		xact.compresses = term_members_have_lz4();
	/* Stop once a part has been rolled back, or a loop of failing subtransactions would keep resending the earlier rows. */
	xact.defers_parts = xact.n_leading != spool_sent_parts() ||
						pg_atomic_read_u64(&logical_board->abandoned_parts) >= ABANDONED_PARTS_MAX;
	if (!xact.defers_parts)
		submit_leading_parts();
}

/* A cleanup spares everything from an open transaction's first part on, so it has to be repeated when that has ended. */
static void end_leading_parts(bool is_commit)
{
	int64 n_abandoned = (int64) (xact.n_leading - (is_commit ? spool_sent_parts() : 0));

	pg_atomic_write_u64(&logical_own_backend()->parts_after, 0);
	if (pg_atomic_add_fetch_u64(&logical_board->abandoned_parts, n_abandoned) > 0)
		(void) pg_atomic_fetch_or_u32(&logical_board->needs_cleanup, CLEANUP_PARTS);
}

/* ---------------------------------------------------------------- committing */

static void refuse_both_modes(void)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("cannot change schema \"%s\" and a schema of the primary in one transaction",
						   REPLICATED_SCHEMA),
					errhint("Use separate transactions.")));
}

static const char *read_last_part(uint32 *length)
{
	const char *last = "";

	*length = 0;
	if (spool_parts() > 0)
		last = spool_part(spool_parts() - 1, length);
	spool_close();
	return last;
}

static bool is_ahead_of_apply(uint64 slot)
{
	return xact.may_end_early && pg_atomic_read_u64(&paxos_shared->applied_slot) < slot;
}

/* M4: an ordinary lock wait could fail with a deadlock, and would outlast the term. */
static Relation open_queue(void)
{
	Oid queue = store_relation_id(REPLAY_QUEUE);

	while (!ConditionalLockRelationOid(queue, RowExclusiveLock))
	{
		if (!keep_waiting(true, NULL))
			raise_unknown_outcome();
		ResetLatch(MyLatch);
		answers_await(clock_ms() - xact.submitted_ms, RETRY_US / 1000);
	}
	return table_open(queue, NoLock);
}

/* If apply passes the slot just after we have looked, the receipt cancels the row that it queues. */
static void take_from_queue(uint64 slot)
{
	Relation queue = open_queue();

	/* Deleting a toasted value needs a snapshot. */
	PushActiveSnapshot(GetTransactionSnapshot());
	if (is_ahead_of_apply(slot))
	{
		QueuedPart receipt = receipt_as_part(slot, xact.key.term);

		replay_queue_insert(queue, &receipt);
	}
	else
		replay_queue_remove(queue, slot);
	PopActiveSnapshot();
	table_close(queue, NoLock);
}

/* M45.  Other transactions are rare, and the code that follows them expects the applied slot to cover them. */
static bool may_commit_early(void)
{
	return last_slot != 0 && spool_parts() == 1 && !spool_has_ddl() && !xact.has_local_changes &&
		   MyBgworkerEntry == NULL;
}

/* The term keeper reports this in the server log, which short sessions would otherwise flood. */
static void warn_if_irreplaceable(void)
{
	static uint64 next_ms = 0;

	if (pg_atomic_read_u32(&primary_board->lacks_successor) == 0 || clock_ms() < next_ms)
		return;
	next_ms = clock_ms() + WARNING_INTERVAL_MS;
	ereport(WARNING_CLIENT_ONLY, (errmsg("no other node could take over as the primary"),
								  errdetail("Every other voter is down, cannot replay this node's "
											"transactions, or runs too new a version of PostgreSQL."),
								  errhint("See replay_error in paxos_status() on the other nodes.")));
}

static void begin_committing(void)
{
	xact.is_committing = true;
	xact.bytes = spool_length();
	xact.compresses = xact.bytes >= COMPRESSED_BYTES_MIN && term_members_have_lz4();
	submit_leading_parts();
}

/* The leading parts go first, because other commits could otherwise have to wait for all of them. */
void primary_commit_enter(bool is_alone)
{
	LOCKTAG gate = commit_gate();

	if (spool_has_unsent_leading_part())
		begin_committing();
	commit_lock_acquire(&gate, is_alone ? ExclusiveLock : ShareLock);
}

static bool is_well_below(uint64 ceiling)
{
	return U64FromFullTransactionId(ReadNextFullTransactionId()) + XID_MARGIN / 2 < ceiling;
}

/* Concurrent commits all set the same ceiling, or a lower one could overtake a higher one. */
static uint64 choose_xid_ceiling(void)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 2, LOCK_SCHEMA_COMMIT);
	commit_lock_acquire(&tag, ShareLock);
	while (!is_well_below(logical_board->next_xid_ceiling))
	{
		(void) LockRelease(&tag, ShareLock, false);
		commit_lock_acquire(&tag, ExclusiveLock);
		if (!is_well_below(logical_board->next_xid_ceiling))
			logical_board->next_xid_ceiling =
				U64FromFullTransactionId(ReadNextFullTransactionId()) + XID_MARGIN;
		(void) LockRelease(&tag, ExclusiveLock, false);
		commit_lock_acquire(&tag, ShareLock);
	}
	return logical_board->next_xid_ceiling;
}

/* M49: the transaction can have stored any ID up to the next one.  The checker stores none, and leaves an idle cluster's ceiling alone. */
static void cover_transaction_ids(void)
{
	static uint64 ceiling = 0;
	static uint64 term = 0;

	if (U64FromFullTransactionId(GetTopFullTransactionId()) < pg_atomic_read_u64(&primary_board->xid_floor))
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not serialize access because this node has just become the primary"),
						errhint("Retry the transaction.")));
	if (term == term_of_transaction() && is_well_below(ceiling))
		return;
	term = term_of_transaction();
	ceiling = primary_read_view().xid_ceiling;
	if (ceiling != 0 && MyBgworkerEntry != NULL &&
		strcmp(MyBgworkerEntry->bgw_type, worker_name(SCHEMA_CHECKER)) == 0)
		return;
	if (!is_well_below(ceiling))
		xact.xid_ceiling = choose_xid_ceiling();
}

static void commit_through_log(void)
{
	LOCKTAG gate = commit_gate();
	uint32 length;
	const char *last;

	Assert(term_of_transaction() != 0);
	Assert(!xact.is_in_doubt);
	warn_if_irreplaceable();
	xact.may_end_early = may_commit_early();
	(void) GetTopTransactionId();
	begin_committing();
	last = read_last_part(&length);
	/* CommitTransaction() calls these after us, and they can fail.  Now is the last moment at which that is harmless (M4). */
	PreCommit_on_commit_actions();
	session_announce_commit();
	commit_lock_acquire(&gate, ShareLock);
	PreCommit_CheckForSerializationFailure();
	injection_point("commit_ready");
	cover_transaction_ids();
	check_for_orphans();
	last_slot = submit_part(last, length, STEPS_LAST);
	Assert(xact.is_in_doubt);
	Assert(xact.holds_interrupts);
	injection_point("commit_chosen");
	session_count_commit();
	late_error_callback.previous = error_context_stack;
	error_context_stack = &late_error_callback;
	take_from_queue(last_slot);
	moved_sequences_confirm();
	deferred_writes_forget();
	if (xact.has_local_changes)
		return;
	/* A majority has the transaction on disk.  If a crash loses the local commit, the steps are back in the queue. */
	xact.synchronous_commit = synchronous_commit;
	xact.skips_wal_flush = true;
	synchronous_commit = SYNCHRONOUS_COMMIT_OFF;
}

/* A procedure's COMMIT runs in a memory context that lasts as long as the call. */
static void pre_commit(void)
{
	MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);
	uint32 n_keys;

	if (xact.extension != NULL)
		xact.extension->check();
	(void) deferred_writes_operations(&n_keys);
	if (spool_length() > 0 || n_keys > 0)
		commit_through_log();
	else
		spool_close();
	MemoryContextSwitchTo(context);
}

void primary_check_xact_event(XactEvent event)
{
	int n_optimistic_notes;

	if (worker_kind != WORKER_OTHER || (event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE))
		return;
	xact.has_ended_statements = true;
	send_changes(true);
	if (xact.awaits_fragile_rows)
		fragile_rows_await();
	moved_sequences_send();
	if (event == XACT_EVENT_PRE_COMMIT && has_only_keys_and_id())
		(void) term_begin_write("commit a transaction that has a paxoskv.transaction_id");
	if (term_of_transaction() == 0)
		return;
	if (event == XACT_EVENT_PRE_PREPARE)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot prepare a transaction that has changed or locked replicated objects"),
						errhint("Use COMMIT instead." PHYSICAL_MODE_HINT)));
	(void) capture_notes(&n_optimistic_notes);
	if (n_optimistic_notes > 0)
		refuse_both_modes();
}

static void end_transaction(bool is_commit)
{
	if (error_context_stack == &late_error_callback)
		error_context_stack = late_error_callback.previous;
	if (xact.skips_wal_flush)
		synchronous_commit = xact.synchronous_commit;
	if (xact.is_in_doubt && !is_commit)
	{
		ereport(LOG, (errmsg("paxoskv is ending this node's term as primary: %s",
							 "a transaction was aborted after it had been submitted")));
		if (spool_has_ddl())
			pg_atomic_write_u64(&logical_board->ddl_orphan_term, xact.key.term);
		if (pg_atomic_read_u64(&primary_board->claimed_term) == xact.key.term)
			primary_end_term();
		ProcDiePending = InterruptPending = true;
	}
	if (xact.n_leading > 0)
		end_leading_parts(is_commit);
	pg_memory_barrier();
	pg_atomic_write_u32(&logical_own_backend()->xid, InvalidTransactionId);
	/* An error has already reset the count of held interrupts. */
	if (xact.holds_interrupts && is_commit)
	{
		/* A cancel request that came too late must not be reported as the failure of this COMMIT. */
		if (statement_nesting == 0)
			QueryCancelPending = false;
		pacing_note_commit(xact.bytes);
		RESUME_INTERRUPTS();
	}
	term_end_write();
}

void primary_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT && term_of_transaction() != 0)
		pre_commit();
	if (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE)
		return;
	if (term_of_transaction() != 0)
		end_transaction(event == XACT_EVENT_COMMIT);
	memset(&xact, 0, sizeof(xact));
	login_changes_forget();
	spool_end_transaction();
	send_rows_end_transaction();
	moved_sequences_xact_event(event);
}

void primary_subxact_event(SubXactEvent event, SubTransactionId id)
{
	spool_subxact_event(event, id);
	send_rows_subxact_event(event, id);
	moved_sequences_subxact_event(event);
}
