/*
 * replay_queue.c - reads and writes table paxoskv.replay_queue.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/toast_internals.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "libs/command/steps.h"

enum
{
	QUEUE_SLOT = 1,
	QUEUE_TERM,
	QUEUE_PREVIOUS,
	QUEUE_IS_LAST,
	QUEUE_STEPS,
	QUEUE_COLUMNS = QUEUE_STEPS
};

Relation replay_queue_open(LOCKMODE mode)
{
	return table_open(store_relation_id(REPLAY_QUEUE), mode);
}

void replay_queue_insert(Relation queue, const QueuedPart *part)
{
	Datum values[QUEUE_COLUMNS] = {UInt64GetDatum(part->slot), UInt64GetDatum(part->term),
								   UInt64GetDatum(part->previous), BoolGetDatum(part->is_last), part->steps};
	bool nulls[QUEUE_COLUMNS] = {false};
	HeapTuple tuple = heap_form_tuple(RelationGetDescr(queue), values, nulls);

	CatalogTupleInsert(queue, tuple);
	heap_freetuple(tuple);
}

/* ---------------------------------------------------------------- compression */

char *replay_queue_compress(const char *bytes, uint32 *length)
{
	struct varlena *plain = (struct varlena *) DatumGetPointer(store_bytes_datum(bytes, *length));
	struct varlena *compressed = lz4_compress_datum(plain);
	char *value = NULL;

	pfree(plain);
	if (compressed == NULL)
		return NULL;
	/* The datum's header has room for the length, after its own. */
	if (VARSIZE(compressed) - VARHDRSZ < *length / 8 * 7)
	{
		uint32 expanded = *length;

		*length = VARSIZE(compressed) - VARHDRSZ;
		value = memcpy(palloc(*length), VARDATA(compressed), *length);
		put_u32((uint8 *) value, expanded);
	}
	pfree(compressed);
	return value;
}

/* A compressed part becomes a compressed datum, so it is stored as it is, and expanded by whoever detoasts it. */
Datum replay_queue_datum(const char *value, uint32 length, bool is_compressed)
{
	Datum datum = store_bytes_datum(value, length);

	StaticAssertStmt(VARHDRSZ + STEPS_LENGTH_BYTES == VARHDRSZ_COMPRESSED, "the length must fill the header");
	if (is_compressed)
	{
		SET_VARSIZE_COMPRESSED(DatumGetPointer(datum), VARHDRSZ + length);
		TOAST_COMPRESS_SET_SIZE_AND_COMPRESS_METHOD(DatumGetPointer(datum), get_u32((const uint8 *) value),
													TOAST_LZ4_COMPRESSION_ID);
	}
	return datum;
}

/* ---------------------------------------------------------------- reading and deleting */

static QueueScan begin_scan(Relation queue, StrategyNumber strategy, uint64 slot, Snapshot snapshot)
{
	QueueScan scan = {.table = queue, .index = index_open(RelationGetReplicaIndex(queue), AccessShareLock)};
	static const RegProcedure operators[] = {[BTLessEqualStrategyNumber] = F_INT8LE,
											 [BTEqualStrategyNumber] = F_INT8EQ,
											 [BTGreaterEqualStrategyNumber] = F_INT8GE};
	ScanKeyData key;

	ScanKeyInit(&key, QUEUE_SLOT, strategy, operators[strategy], UInt64GetDatum(slot));
	scan.scan = systable_beginscan_ordered(queue, scan.index, snapshot, 1, &key);
	return scan;
}

QueueScan replay_queue_scan(Relation queue, uint64 first_slot, Snapshot snapshot)
{
	QueueScan scan = begin_scan(queue, BTGreaterEqualStrategyNumber, first_slot, snapshot);

	scan.receipts = replay_queue_receipts(queue, first_slot, snapshot);
	return scan;
}

static bool next_row(QueueScan *scan, QueuedPart *part)
{
	HeapTuple tuple = systable_getnext_ordered(scan->scan, ForwardScanDirection);
	Datum values[QUEUE_COLUMNS];
	bool nulls[QUEUE_COLUMNS];

	if (!HeapTupleIsValid(tuple))
		return false;
	heap_deform_tuple(tuple, RelationGetDescr(scan->table), values, nulls);
	*part = (QueuedPart){.slot = DatumGetUInt64(values[QUEUE_SLOT - 1]),
						 .term = DatumGetUInt64(values[QUEUE_TERM - 1]),
						 .previous = DatumGetUInt64(values[QUEUE_PREVIOUS - 1]),
						 .is_last = DatumGetBool(values[QUEUE_IS_LAST - 1]),
						 .steps = values[QUEUE_STEPS - 1],
						 .tid = tuple->t_self};
	return true;
}

/* The term is compared too, because a forced recovery can give the slot to another transaction. */
static bool has_receipt(QueueScan *scan, const QueuedPart *part)
{
	for (; scan->receipts != NIL; scan->receipts = list_delete_last(scan->receipts))
	{
		const Receipt *oldest = llast(scan->receipts);

		if (oldest->slot >= part->slot)
			return oldest->slot == part->slot && oldest->term == part->term;
	}
	return false;
}

bool replay_queue_next(QueueScan *scan, QueuedPart *part)
{
	QueuedPart row;

	do
	{
		if (!next_row(scan, &row))
			return false;
	} while (has_receipt(scan, &row));
	*part = row;
	return true;
}

void replay_queue_end(QueueScan *scan)
{
	systable_endscan_ordered(scan->scan);
	index_close(scan->index, NoLock);
}

/* SnapshotSelf, because apply has inserted the rows after the snapshot of a committing transaction was taken. */
void replay_queue_remove(Relation queue, uint64 last_slot)
{
	for (uint64 slot = last_slot; slot != 0;)
	{
		QueueScan scan = begin_scan(queue, BTEqualStrategyNumber, slot, SnapshotSelf);
		QueuedPart part;

		if (!replay_queue_next(&scan, &part))
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg_internal("slot " UINT64_FORMAT " is missing from the replay queue", slot)));
		simple_heap_delete(queue, &part.tid);
		replay_queue_end(&scan);
		slot = part.previous;
	}
}

void replay_queue_sweep(Relation queue, uint64 term, uint64 slot)
{
	QueueScan scan = replay_queue_scan(queue, 0, SnapshotSelf);
	QueuedPart part;

	while (replay_queue_next(&scan, &part) && (part.term < term || part.slot <= slot))
		if (!part.is_last)
			simple_heap_delete(queue, &part.tid);
	replay_queue_end(&scan);
}

bool replay_queue_has(uint64 slot)
{
	Relation queue;
	QueueScan scan;
	QueuedPart part;
	bool is_queued;

	if (slot == 0)
		return false;
	queue = replay_queue_open(AccessShareLock);
	scan = begin_scan(queue, BTEqualStrategyNumber, slot, GetActiveSnapshot());
	is_queued = replay_queue_next(&scan, &part);
	replay_queue_end(&scan);
	table_close(queue, AccessShareLock);
	return is_queued;
}

uint64 replay_queue_first_transaction(Relation queue, uint64 first_slot, Snapshot snapshot)
{
	QueueScan scan = replay_queue_scan(queue, first_slot, snapshot);
	QueuedPart part = {0};

	while (!part.is_last && replay_queue_next(&scan, &part))
		;
	replay_queue_end(&scan);
	return part.is_last ? part.slot : PG_UINT64_MAX;
}

bool replay_queue_has_transaction(void)
{
	Relation queue = replay_queue_open(AccessShareLock);
	uint64 slot = replay_queue_first_transaction(queue, 0, GetActiveSnapshot());

	table_close(queue, AccessShareLock);
	return slot != PG_UINT64_MAX;
}

/* ---------------------------------------------------------------- receipts (M45) */

QueuedPart receipt_as_part(uint64 slot, uint64 term)
{
	Assert(slot > 0);
	return (QueuedPart){.slot = -slot, .term = term, .steps = store_bytes_datum("", 0)};
}

List *replay_queue_receipts(Relation queue, uint64 first_slot, Snapshot snapshot)
{
	QueueScan scan = begin_scan(queue, BTLessEqualStrategyNumber, -first_slot, snapshot);
	List *receipts = NIL;
	QueuedPart row;

	while (next_row(&scan, &row))
	{
		Receipt *receipt = palloc(sizeof(Receipt));

		*receipt = (Receipt){.slot = -row.slot, .term = row.term, .tid = row.tid};
		receipts = lappend(receipts, receipt);
	}
	replay_queue_end(&scan);
	return receipts;
}

bool replay_queue_redeem(Relation queue, const Receipt *receipt)
{
	QueueScan scan = begin_scan(queue, BTEqualStrategyNumber, receipt->slot, SnapshotSelf);
	QueuedPart row;
	bool is_queued = next_row(&scan, &row) && row.term == receipt->term;

	if (is_queued)
		simple_heap_delete(queue, &row.tid);
	replay_queue_end(&scan);
	simple_heap_delete(queue, unconstify(ItemPointerData *, &receipt->tid));
	return is_queued;
}

void replay_queue_check_use(Oid relation, RelationUse use, const char *command)
{
	/*
	 * M4: a commit writes to the queue after its submission.  A predicate lock there could abort it at that point, which would end the
	 * primary's term.
	 */
	if (use == USE_READ && IsolationIsSerializable() && relation == store_find_relation(REPLAY_QUEUE))
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot read table \"paxoskv." REPLAY_QUEUE "\" in a SERIALIZABLE transaction"),
			 errdetail("Its predicate locks could abort other transactions after they have been replicated."),
			 errhint("Use REPEATABLE READ or READ COMMITTED.")));
}
