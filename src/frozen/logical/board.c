/*
 * board.c - the logical engine's state in shared memory.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/shmem.h"

#include "frozen/logical/board.h"
#include "pg_compat.h"
#include "frozen/term/transaction_ids.h"
#include "store/shared/shmem.h"

LogicalBoard *logical_board = NULL;

Size logical_board_size(void)
{
	return add_size(offsetof(LogicalBoard, backends), mul_size(MaxBackends, sizeof(LogicalBackend)));
}

static void initialize(LogicalBoard *board)
{
	memset(board, 0, logical_board_size());
	LWLockInitialize(&board->lock, primary_board->lock->tranche);
	pg_atomic_init_u64(&board->replay_xid, 0);
	pg_atomic_init_u64(&board->ddl_time, 0);
	pg_atomic_init_u32(&board->needs_cleanup, 0);
	pg_atomic_init_u64(&board->abandoned_parts, 0);
	pg_atomic_init_u64(&board->ddl_orphan_term, 0);
	pg_atomic_init_u64(&board->repaired_term, 0);
	pg_atomic_init_u64(&board->queued_slot, 0);
	pg_atomic_init_u64(&board->begun_slot, 0);
	pg_atomic_init_u64(&board->replayed_slot, 0);
	pg_atomic_init_u64(&board->consent_ms, 0);
	pg_atomic_init_u32(&board->loads, 0);
	pg_atomic_init_u32(&board->replay_gathers, 0);
	pg_atomic_init_u32(&board->replay_stopped, 0);
	pg_atomic_init_u64(&board->copy_xid, 0);
	pg_atomic_init_u64(&board->check_slot, 0);
	pg_atomic_init_u64(&board->hashed_slot, 0);
	pg_atomic_init_u32(&board->has_diverged, 0);
	pg_atomic_init_u32(&board->wants_copy, 0);
	pg_atomic_init_u64(&board->recovery_slot, 0);
	pg_atomic_init_u32(&board->analyze_requests, 0);
	pg_atomic_init_u64(&board->sequence_reset_slot, 0);
	pg_atomic_init_u64(&board->sequence_readings, 0);
	pg_atomic_init_u32(&board->slot_cost_us, 0);
	pg_atomic_init_u32(&board->replaying_class, PACE_SMALL);
	pg_atomic_init_u32(&board->is_paced, 0);
	pg_atomic_init_u32(&board->index_build.table, InvalidOid);
	pg_atomic_init_u32(&board->index_build.is_unique, 0);
	pg_atomic_init_u32(&board->index_build.is_awaited, 0);
	pg_atomic_init_u32(&board->index_build.has_ended, 0);
	for (int i = 0; i < SLOW_CHANGES; i++)
	{
		pg_atomic_init_u32(&board->slow_signatures[i], 0);
		pg_atomic_init_u32(&board->paced_signatures[i], 0);
	}
	for (int i = 0; i < PACE_CLASSES; i++)
	{
		pg_atomic_init_u32(&board->paces[i].cost_us, 0);
		pg_atomic_init_u64(&board->paces[i].spent, 0);
		pg_atomic_init_u64(&board->paces[i].credit, 0);
	}
	for (int i = 0; i < MaxBackends; i++)
	{
		pg_atomic_init_u64(&board->backends[i].parts_after, 0);
		pg_atomic_init_u32(&board->backends[i].xid, InvalidTransactionId);
	}
}

void logical_board_attach(void)
{
	bool found;

	logical_board = ShmemInitStruct("paxoskv logical replication", logical_board_size(), &found);
	if (!found)
		initialize(logical_board);
}

LogicalBackend *logical_own_backend(void)
{
	Assert(compat_my_procno() < MaxBackends);

	return &logical_board->backends[compat_my_procno()];
}

List *primary_writers_in_doubt(void)
{
	List *found = NIL;
	dlist_iter iterator;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	dlist_foreach(iterator, &primary_board->writers)
	{
		ptrdiff_t procno =
			dlist_container(PrimaryBackend, writer_link, iterator.cur) - primary_board->backends;
		LogicalBackend *writer = &logical_board->backends[procno];

		if (TransactionIdIsValid(pg_atomic_read_u32(&writer->xid)))
			found = lappend(found, writer);
	}
	LWLockRelease(primary_board->lock);
	return found;
}

EngineProgress logical_progress(void)
{
	EngineProgress progress = {.received_slot = pg_atomic_read_u64(&logical_board->queued_slot)};

	progress.replayed_slot = pg_atomic_read_u64(&logical_board->replayed_slot);
	progress.ddl_time = (TimestampTz) pg_atomic_read_u64(&logical_board->ddl_time);
	progress.is_stopped = pg_atomic_read_u32(&logical_board->replay_stopped) != 0 ||
						  pg_atomic_read_u32(&logical_board->has_diverged) != 0;
	progress.builds_index = pg_atomic_read_u32(&logical_board->index_build.is_unique) != 0;
	return progress;
}

char *logical_replay_error(void)
{
	SnapshotSide *loader = &paxos_shared->snapshot.sides[SNAPSHOT_RECEIVING];
	char *error = palloc(sizeof(logical_board->replay_error));
	const char *obstacle = xids_obstacle();

	/* A load that is under way is no cause for an alert. */
	if (primary_is_incomplete() &&
		(pg_atomic_read_u32(&loader->job) == 0 || pg_atomic_read_u32(&loader->is_staging) == 0))
		return strcpy(error, "Replay is waiting until a snapshot has been loaded.");
	LWLockAcquire(&logical_board->lock, LW_SHARED);
	strlcpy(error, logical_board->replay_error, sizeof(logical_board->replay_error));
	LWLockRelease(&logical_board->lock);
	/* A long message may have been truncated inside a character. */
	error[pg_encoding_verifymbstr(GetDatabaseEncoding(), error, (int) strlen(error))] = '\0';
	return error[0] == '\0' && obstacle != NULL ? pstrdup(obstacle) : error;
}

void primary_note_new_copy(void)
{
	uint32 stopped = REPLAY_STOPPED;

	Assert(!primary_is_incomplete());
	pg_atomic_write_u32(&logical_board->wants_copy, 0);
	pg_atomic_write_u32(&logical_board->has_diverged, logical_board->loaded_divergence);
	(void) pg_atomic_compare_exchange_u32(&logical_board->replay_stopped, &stopped, REPLAY_RESUMING);
	(void) pg_atomic_fetch_add_u32(&logical_board->analyze_requests, 1);
}
