/*
 * direct.c - replays small transactions in the apply worker, while the replay worker has nothing left to do (M46).
 *
 * Keys, locks and the term depend on apply, so it must not get stuck here.  It runs no user's code, and a timer cancels whatever
 * takes long, such as a wait for a lock.  After any error the batch is applied again, with its transactions in the queue.
 */
#include "postgres.h"

#include "utils/timeout.h"

#include "frozen/logical/board.h"
#include "libs/command/row.h"
#include "frozen/logical/capture/reads.h"
#include "frozen/logical/replay/direct.h"
#include "frozen/logical/replay/replay.h"
#include "store/shared/clock.h"
#include "store/shared/metrics.h"
#include "store/shared/workers.h"

#define TRANSACTION_BYTES_MAX (16 * 1024)
/* No further transaction is begun after the first of these times, and the batch is aborted after the second. */
#define BUDGET_US 20000
#define TIMEOUT_MS 100
/* An abort wastes the batch's work, so this many transactions are queued afterwards.  The number doubles while aborts are frequent. */
#define BACKOFF_MIN 256
#define BACKOFF_MAX 65536

static struct
{
	bool accepts;
	bool has_begun;
	uint64 start_slot; /* replayed_slot before the batch */
	uint64 end_slot;   /* of the last transaction that was replayed, or 0 */
	List *accepted;
} batch;

/* Counted in transactions. */
static uint64 backoff = 0;
static uint64 since_failure = 0;

/* ---------------------------------------------------------------- which transactions */

/* The replay worker withdraws its consent before it advances the slot, so the consent that we see is not older than that slot. */
void direct_replay_begin_batch(void)
{
	memset(&batch, 0, sizeof(batch));
	batch.start_slot = pg_atomic_read_u64(&logical_board->replayed_slot);
	pg_read_barrier();
	batch.accepts = worker_kind == WORKER_APPLY && since_failure >= backoff && batch.start_slot != 0 &&
					batch.start_slot >= pg_atomic_read_u64(&logical_board->queued_slot) &&
					pg_atomic_read_u64(&logical_board->consent_ms) > clock_ms() && !primary_cannot_replay();
}

/* The positions of a cycling sequence are ordered by numbers that only the replay worker remembers (M19). */
static bool is_simple_step(enum step_kind kind, const char *payload, uint32 length)
{
	if (kind == STEP_SEQUENCE)
		return length >= ROW_HEADER_BYTES && row_open(payload).n_columns == SEQUENCE_TERM;
	return kind == STEP_TABLE || kind == STEP_INSERT || kind == STEP_UPDATE || kind == STEP_DELETE;
}

static bool is_simple_transaction(const struct operation *operation)
{
	struct steps_key key = steps_key_decode(operation->key);
	const char *step = operation->value;
	uint32 left = operation->value_length;

	if (key.flags != STEPS_LAST || key.previous != 0 || left > TRANSACTION_BYTES_MAX)
		return false;
	while (left >= STEP_HEADER_BYTES)
	{
		uint32 length = get_u32((const uint8 *) step + 1);

		if (length > left - STEP_HEADER_BYTES ||
			!is_simple_step((enum step_kind) step[0], step + STEP_HEADER_BYTES, length))
			return false;
		step += STEP_HEADER_BYTES + length;
		left -= STEP_HEADER_BYTES + length;
	}
	return left == 0;
}

/* Once a transaction is in the queue, no later one may overtake it. */
bool direct_replay_offer(ChosenPart part)
{
	since_failure++;
	batch.accepts = batch.accepts && is_simple_transaction(&part.operation);
	if (batch.accepts)
		batch.accepted = lappend(batch.accepted, memcpy(palloc(sizeof(part)), &part, sizeof(part)));
	return batch.accepts;
}

/* ---------------------------------------------------------------- replaying */

/* Returns the number of transactions. */
static int replay_within_budget(void)
{
	uint64 deadline_us = metrics_clock_us() + BUDGET_US;
	StepReplay replay;
	int n = 0;

	replay_lock();
	replay_begin(&replay, false);
	replay_rows_expect_simple();
	while (n < list_length(batch.accepted) && metrics_clock_us() < deadline_us)
	{
		const ChosenPart *part = list_nth(batch.accepted, n++);

		Assert(part->slot > batch.end_slot);
		steps_cut(&replay.pending, part->operation.value, part->operation.value_length, replay_step, &replay);
		replay_end_stream(&replay);
		batch.end_slot = part->slot;
	}
	Assert(!replay.has_ddl);
	replay_finish(&replay);
	return n;
}

List *direct_replay_run(void)
{
	volatile int n = 0;

	if (batch.accepted == NIL)
		return NIL;
	batch.has_begun = true;
	/* The hooks must not grant these steps the privileges of apply. */
	worker_kind = WORKER_SCHEMA_REPLAY;
	enable_timeout_after(STATEMENT_TIMEOUT, TIMEOUT_MS);
	PG_TRY();
	{
		n = replay_within_budget();
	}
	PG_FINALLY();
	{
		replay_stop_timer();
		worker_kind = WORKER_APPLY;
	}
	PG_END_TRY();
	reads_note_replayed_rows();
	return list_copy_tail(batch.accepted, n);
}

/* If another process has changed the slot meanwhile, there seems to be a backlog, and the replay worker corrects that. */
void direct_replay_publish(void)
{
	if (batch.end_slot != 0)
		(void) pg_atomic_compare_exchange_u64(&logical_board->replayed_slot, &batch.start_slot,
											  batch.end_slot);
	memset(&batch, 0, sizeof(batch));
}

bool direct_replay_has_failed(const ErrorData *error)
{
	bool has_begun = batch.has_begun;

	memset(&batch, 0, sizeof(batch));
	if (!has_begun)
		return false;
	elog(DEBUG1, "paxoskv is leaving transactions to the replay worker: %s", error->message);
	backoff = since_failure < 2 * backoff ? Min(2 * backoff, BACKOFF_MAX) : BACKOFF_MIN;
	since_failure = 0;
	return true;
}
