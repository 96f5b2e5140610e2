/*
 * delete_board.c - the phase and the range of the large delete that this node is preparing.
 */
#include "postgres.h"

#include "storage/shmem.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "libs/command/partitions.h"
#include "store/shared/clock.h"
#include "store/shared/delete_board.h"

#define POLL_MS 100

DeleteBoard *delete_board = NULL;

void delete_board_attach(void)
{
	bool found;

	delete_board = ShmemInitStruct("paxoskv large delete", sizeof(DeleteBoard), &found);
	if (found)
		return;
	memset(delete_board, 0, sizeof(DeleteBoard));
	pg_atomic_init_u32(&delete_board->phase, DELETE_NONE);
	pg_atomic_init_u64(&delete_board->begin_by_ms, 0);
	ConditionVariableInit(&delete_board->changed);
}

/* ---------------------------------------------------------------- the phase */

DeletePhase delete_board_phase(void)
{
	DeletePhase phase = (DeletePhase) pg_atomic_read_u32(&delete_board->phase);

	pg_read_barrier();
	if ((phase == DELETE_HELD || phase == DELETE_OPEN) &&
		clock_ms() >= pg_atomic_read_u64(&delete_board->begin_by_ms))
		return delete_board_move(phase, DELETE_NONE) ? DELETE_NONE : delete_board_phase();
	return phase;
}

bool delete_board_move(DeletePhase from, DeletePhase to)
{
	uint32 expected = from;

	if (!pg_atomic_compare_exchange_u32(&delete_board->phase, &expected, to))
		return false;
	ConditionVariableBroadcast(&delete_board->changed);
	return true;
}

void delete_board_wait(DeletePhase phase)
{
	ConditionVariablePrepareToSleep(&delete_board->changed);
	if (pg_atomic_read_u32(&delete_board->phase) == phase)
		(void) ConditionVariableTimedSleep(&delete_board->changed, POLL_MS,
										   compat_wait_event("PaxoskvLargeDelete"));
	ConditionVariableCancelSleep();
}

/* ---------------------------------------------------------------- the range */

static bool deletes_range(const struct operation *operation)
{
	return operation_is_range_delete(operation) || operation_type(operation)->scope == SCOPE_PARTITION;
}

/* A watcher could not tell an empty end from none. */
bool delete_board_accepts(const struct operation *operation)
{
	return deletes_range(operation) && operation->value_length <= COMMAND_KEY_BYTES_MAX &&
		   (operation->value_length > 0 || operation->value_kind == VALUE_NONE) &&
		   !operation_name_is_too_long(operation) &&
		   !is_internal_partition(operation->partition, operation->partition_length);
}

/* A client can make the same operation with paxos_txn(), and could then occupy the board at no cost.  But its command has a stamp (V3). */
bool delete_board_is_announcement(const struct command_reader *command, const struct operation *operation)
{
	return command->n_operations == 1 && command->header.stamp == 0 && operation->branch == BRANCH_ELSE &&
		   delete_board_accepts(operation);
}

void delete_board_set_range(const struct operation *operation)
{
	struct key_range range = operation_range(operation, delete_board->end);

	memcpy(delete_board->partition, range.partition, delete_board->partition_length = range.partition_length);
	memcpy(delete_board->start, range.start, delete_board->start_length = range.start_length);
	if ((delete_board->has_end = range.end != NULL))
		memmove(delete_board->end, range.end, delete_board->end_length = range.end_length);
}

struct key_range delete_board_range(void)
{
	return (struct key_range){.partition = delete_board->partition,
							  .partition_length = delete_board->partition_length,
							  .start = delete_board->start,
							  .start_length = delete_board->start_length,
							  .end = delete_board->has_end ? delete_board->end : NULL,
							  .end_length = delete_board->has_end ? delete_board->end_length : 0};
}

bool delete_board_is_for(const struct operation *operation)
{
	char end[COMMAND_KEY_BYTES_MAX + 1];
	struct key_range a;
	struct key_range b;

	if (delete_board_phase() == DELETE_NONE || !delete_board_accepts(operation))
		return false;
	a = delete_board_range();
	b = operation_range(operation, end);
	return compare_bytes(a.partition, a.partition_length, b.partition, b.partition_length) == 0 &&
		   compare_bytes(a.start, a.start_length, b.start, b.start_length) == 0 &&
		   (a.end == NULL) == (b.end == NULL) && compare_bytes(a.end, a.end_length, b.end, b.end_length) == 0;
}

bool delete_board_conflicts(const struct operation *operation)
{
	struct key_range range;

	if (delete_board_phase() == DELETE_NONE || !operation_type(operation)->writes)
		return false;
	range = delete_board_range();
	return operation_meets_range(operation, &range);
}
