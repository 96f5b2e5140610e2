/*
 * large_delete.c - how apply works beside the range deleter, and hands it the command of a large delete (T10).
 *
 * The deleter keeps its transaction open, so nobody sees its work, and apply goes on with other commands.  When the command arrives,
 * the deleter applies that one entry in the same transaction.  The rows and the applied position thus change in one commit, as always.
 *
 * This is only correct if the rows of the range have not changed since the deleter's snapshot.  So the deleter begins only between apply's
 * transactions or during one that has not touched the range, and apply makes it roll back before it does.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"

#include "store/apply/deleted_keys.h"
#include "store/apply/events.h"
#include "store/apply/large_delete.h"
#include "store/catalog/kv_scan.h"
#include "store/shared/clock.h"
#include "store/shared/workers.h"

StaticAssertDecl(sizeof(DeleteHandover) <= DELETE_HANDOVER_BYTES, "the board must hold the handover");

static bool needs_deleter = false;

/* Returns when the deleter has no transaction, and cannot begin one. */
static DeletePhase hold_deleter(void)
{
	DeletePhase phase;

	while ((phase = delete_board_phase()) != DELETE_NONE && phase != DELETE_HELD && phase != DELETE_APPLIED)
		if (phase == DELETE_YIELDING || phase == DELETE_APPLYING)
			delete_board_wait(phase);
		else
			(void) delete_board_move(phase, phase == DELETE_OPEN ? DELETE_HELD : DELETE_YIELDING);
	return phase;
}

void large_delete_stop(void)
{
	(void) delete_board_move(hold_deleter(), DELETE_NONE);
}

void large_delete_note(const struct operation *operation)
{
	if (!am_apply_worker() || delete_board_phase() != DELETE_NONE)
		return;
	delete_board_set_range(operation);
	pg_atomic_write_u64(&delete_board->begin_by_ms, PG_UINT64_MAX);
	needs_deleter = delete_board_move(DELETE_NONE, DELETE_HELD);
}

void large_delete_before_rows(ApplyRow *const *rows, int n)
{
	KeyRange range;

	if (!am_apply_worker() || delete_board_phase() == DELETE_NONE)
		return;
	range = delete_board_range();
	for (int i = 0; i < n; i++)
		if (key_range_contains(&range, rows[i]->partition, rows[i]->partition_length, rows[i]->key,
							   rows[i]->key_length))
			(void) hold_deleter();
}

/* If apply deletes the very range itself, as when the announcement is in the same batch, no command is left to prepare for. */
void large_delete_before_range(const struct operation *operation)
{
	if (am_apply_worker() && delete_board_is_for(operation))
		large_delete_stop();
	else if (am_apply_worker() && delete_board_conflicts(operation))
		(void) hold_deleter();
}

void large_delete_proceed(void)
{
	bool launches = needs_deleter;

	needs_deleter = false;
	if (launches)
		pg_atomic_write_u64(&delete_board->begin_by_ms, clock_ms() + large_delete_patience_ms());
	if (delete_board_phase() == DELETE_HELD)
		(void) delete_board_move(DELETE_HELD,
								 !launches || worker_launch(RANGE_DELETER) ? DELETE_OPEN : DELETE_NONE);
}

static bool is_awaited(const ApplyEntry *entry, struct operation *operation)
{
	struct command_reader reader;

	return !entry->given_up && entry->entry.length <= sizeof(delete_handover->entry) &&
		   command_open(&reader, &entry->entry) == DECODE_OK && reader.n_operations == 1 &&
		   command_next(&reader, operation) == DECODE_OK && operation->branch == BRANCH_ALWAYS &&
		   delete_board_is_for(operation);
}

int large_delete_limit_batch(const ApplyEntry *entries, int n)
{
	struct operation operation;

	for (int i = 0; i < n && delete_board_phase() != DELETE_NONE; i++)
		if (is_awaited(&entries[i], &operation))
			return Max(i, 1);
	return n;
}

/* An error in this wait would let apply go on while the deleter commits.  If apply exits, the next one waits in large_delete_stop(). */
static bool hand_over(const ApplyEntry *entry, const ApplyState *state)
{
	DeletePhase phase;

	deleted_note_progress(PG_INT64_MAX);
	delete_handover->slot = entry->slot;
	memcpy(delete_handover->entry, entry->entry.bytes, delete_handover->length = entry->entry.length);
	delete_handover->state = *state;
	HOLD_CANCEL_INTERRUPTS();
	while ((phase = delete_board_phase()) == DELETE_RUNNING || phase == DELETE_READY ||
		   phase == DELETE_APPLYING)
		if (!delete_board_move(DELETE_READY, DELETE_APPLYING))
			delete_board_wait(phase);
	RESUME_CANCEL_INTERRUPTS();
	return phase == DELETE_APPLIED;
}

bool large_delete_apply(const ApplyEntry *entry, ApplyState *state, ApplyResult *result)
{
	struct operation operation;
	bool is_applied;

	if (delete_board_phase() == DELETE_NONE || !is_awaited(entry, &operation))
		return false;
	/* This comes first, because nothing may fail once the deleter has committed. */
	events_begin();
	if (events_are_wanted())
		events_add_clear(WATCH_CLEAR, &operation, entry->slot + state->revision_offset);
	is_applied = hand_over(entry, state);
	large_delete_stop();
	if (!is_applied)
		return false;
	*state = delete_handover->state;
	*result = delete_handover->result;
	XactLastCommitEnd = delete_handover->commit_end; /* for flush_note() */
	/* These caches know only what this process has written. */
	state->policy_generation = state->shards_generation = 0;
	deleted_forget_all();
	return true;
}

bool large_delete_take(const struct operation *operation, ApplyState *state, Usage *deleted)
{
	if (worker_kind != WORKER_RANGE_DELETER || delete_handover->is_taken || !delete_board_is_for(operation))
		return false;
	delete_handover->is_taken = true;
	state->hash = state_hash_subtract(state->hash, delete_handover->sum);
	state->rows -= delete_handover->usage.keys;
	*deleted = delete_handover->usage;
	return true;
}
