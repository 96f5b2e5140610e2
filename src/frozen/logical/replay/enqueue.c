/*
 * enqueue.c - passes the primary's transactions from apply on to replay.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/keeper/healing.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/replay/direct.h"
#include "frozen/logical/replay/enqueue.h"
#include "frozen/logical/replay_queue.h"
#include "libs/command/steps.h"
#include "store/catalog/store_tables.h"
#include "store/shared/shmem.h"
#include "store/shared/tickets.h"

/* What the transactions since the last steps_publish() have queued, including those that aborted. */
static struct
{
	uint64 queued_slot;
	uint64 begun_slot;
} batch;

/* The replay queue in the current transaction.  It is opened only when needed, so that keys do not depend on it. */
static struct
{
	Relation table;
	Snapshot snapshot;
	List *receipts;        /* those that are still to be redeemed, the latest first */
	uint64 first_inserted; /* the slot of the first transaction that was queued, or 0 */
	uint64 receipts_from;  /* replaces the variable below if the transaction commits */
} queue;

/* No receipt for an earlier slot exists or can still appear.  Without this bound, each batch would walk over all dead ones. */
static uint64 receipts_from = 1;

/* ---------------------------------------------------------------- the queue */

void steps_begin_batch(ReplayTarget target)
{
	memset(&queue, 0, sizeof(queue));
	queue.receipts_from = receipts_from;
	direct_replay_begin_batch();
}

static void open_queue(void)
{
	if (queue.table != NULL)
		return;
	queue.table = replay_queue_open(RowExclusiveLock);
	queue.snapshot = RegisterSnapshot(GetLatestSnapshot());
	queue.receipts = replay_queue_receipts(queue.table, receipts_from, queue.snapshot);
}

static Receipt *oldest_receipt(void)
{
	return queue.receipts != NIL ? llast(queue.receipts) : NULL;
}

/* These belong to backends that were still committing when an earlier batch queued their steps. */
static void redeem_receipts_before(uint64 slot)
{
	for (; queue.receipts != NIL && oldest_receipt()->slot < slot;
		 queue.receipts = list_delete_last(queue.receipts))
		if (!replay_queue_redeem(queue.table, oldest_receipt()))
			ereport(WARNING, (errcode(ERRCODE_DATA_CORRUPTED),
							  errmsg("paxoskv has committed a transaction that is not in the log"),
							  errdetail("It was in slot " UINT64_FORMAT ".", oldest_receipt()->slot),
							  errhint("Compare the nodes with paxos_verify().")));
}

static void insert_part(uint64 slot, const struct operation *operation)
{
	struct steps_key key = steps_key_decode(operation->key);
	QueuedPart part = {.slot = slot,
					   .term = key.term,
					   .previous = key.previous,
					   .is_last = (key.flags & STEPS_LAST) != 0,
					   .steps = replay_queue_datum(operation->value, operation->value_length,
												   (key.flags & STEPS_COMPRESSED) != 0)};

	replay_queue_insert(queue.table, &part);
	pfree(DatumGetPointer(part.steps));
	if (!part.is_last && part.previous == 0)
		batch.begun_slot = slot;
	if (part.is_last && (queue.first_inserted == 0 || slot < queue.first_inserted))
		queue.first_inserted = slot;
}

void steps_enqueue(uint64 slot, const struct operation *operation)
{
	struct steps_key key = steps_key_decode(operation->key);
	Receipt *receipt;

	open_queue();
	redeem_receipts_before(slot);
	receipt = oldest_receipt();
	if (receipt != NULL && receipt->slot == slot && receipt->term == key.term)
	{
		simple_heap_delete(queue.table, &receipt->tid);
		queue.receipts = list_delete_last(queue.receipts);
	}
	else if ((key.flags & STEPS_LAST) == 0 || !direct_replay_offer((ChosenPart){slot, *operation}))
		insert_part(slot, operation);
	if ((key.flags & STEPS_LAST) == 0)
		return;
	batch.queued_slot = slot;
	ticket_note_commit(key.term, key.transaction, slot);
}

/* Any transaction that is still in the queue may be an early commit in progress.  Returns 0 if there is none. */
static uint64 first_unfinished_commit(void)
{
	uint64 slot = replay_queue_first_transaction(queue.table, receipts_from, queue.snapshot);

	return slot != PG_UINT64_MAX ? slot : queue.first_inserted;
}

void steps_end_batch(uint64 applied)
{
	bool expects_receipts = pg_atomic_read_u64(&primary_board->early_slot) >= receipts_from;
	uint64 unfinished;
	ListCell *cell;

	foreach (cell, direct_replay_run())
	{
		const ChosenPart *part = lfirst(cell);

		insert_part(part->slot, &part->operation);
	}
	if (expects_receipts && ConditionalLockRelationOid(store_relation_id(REPLAY_QUEUE), RowExclusiveLock))
		open_queue();
	if (queue.table == NULL)
		return;
	redeem_receipts_before(applied + 1);
	unfinished = expects_receipts ? first_unfinished_commit() : 0;
	/* A staged load brings its snapshot's receipts only at its end. */
	if (!primary_is_incomplete())
		queue.receipts_from = unfinished != 0 ? unfinished : applied + 1;
	UnregisterSnapshot(queue.snapshot);
	table_close(queue.table, NoLock);
}

/* ---------------------------------------------------------------- publishing */

void steps_note_start(uint64 applied)
{
	Relation table;
	uint32 divergence;

	receipts_from = queue.receipts_from = 1;
	pg_atomic_write_u64(&logical_board->sequence_reset_slot,
						Max(applied, pg_atomic_read_u64(&paxos_shared->chosen_slot)));
	if (!OidIsValid(store_find_relation(REPLAY_QUEUE)))
		return;
	divergence = healing_saved_divergence();
	Assert((divergence & ~DIVERGED_ALL) == 0);
	if (primary_assume_copy_state(objects_are_incomplete()))
		(void) pg_atomic_fetch_or_u32(&logical_board->has_diverged, divergence);
	/* No page is read, so that damage to this table cannot keep apply from starting. */
	table = replay_queue_open(AccessShareLock);
	if (RelationGetNumberOfBlocks(table) > 0 || primary_is_incomplete())
		(void) pg_atomic_exchange_u64(&logical_board->queued_slot, applied);
	table_close(table, AccessShareLock);
}

void steps_publish(uint64 applied)
{
	direct_replay_publish();
	/* An aborted transaction may have come further.  Replay would then report slots as done that are not yet in the queue. */
	if (batch.queued_slot != 0)
		pg_atomic_write_u64(&logical_board->queued_slot, Min(batch.queued_slot, applied));
	if (batch.begun_slot != 0)
	{
		pg_atomic_write_u64(&logical_board->begun_slot, batch.begun_slot);
		primary_wake(REPLAY_WORKER);
	}
	memset(&batch, 0, sizeof(batch));
	receipts_from = queue.receipts_from;
}

/* On the primary, backends take their own transactions out of the queue. */
void steps_wake_replay(void)
{
	pg_memory_barrier();
	if (pg_atomic_read_u64(&primary_board->active_term) == 0 && primary_has_backlog() &&
		pg_atomic_read_u32(&logical_board->replay_gathers) == 0)
		primary_wake(REPLAY_WORKER);
}
