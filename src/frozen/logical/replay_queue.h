/*
 * replay_queue.h - table paxoskv.replay_queue: the primary's transactions that are chosen but not yet in this node's tables (M5).
 *
 * Apply inserts a row for each part that it does not replay itself (M46).
 * The transaction that puts the steps into the tables deletes the rows: the primary's own
 * backend, or else the replay worker.  So under any MVCC snapshot, and after any crash, the tables plus the queue equal the log
 * up to the applied slot.
 *
 * A backend that commits before apply has reached its slot has no row to delete.  It inserts a receipt instead: a row with the negated
 * slot and no steps, which cancels the transaction's row, whether that is in the queue already or has yet to come (M45).
 */
#ifndef PAXOSKV_CATALOG_REPLAY_QUEUE_H
#define PAXOSKV_CATALOG_REPLAY_QUEUE_H

#include "postgres.h"

#include "access/genam.h"
#include "storage/itemptr.h"
#include "utils/relcache.h"

#include "store/engine/engine.h"

#define REPLAY_QUEUE "replay_queue"

typedef struct QueuedPart
{
	uint64 slot;
	uint64 term;
	uint64 previous; /* slot of the transaction's previous part, or 0 */
	bool is_last;
	Datum steps; /* a bytea, possibly toasted; valid until the scan moves */
	ItemPointerData tid;
} QueuedPart;

typedef struct QueueScan
{
	Relation table;
	Relation index;
	SysScanDesc scan;
	List *receipts;
} QueueScan;

/* The caller closes the table. */
extern Relation replay_queue_open(LOCKMODE mode);
extern void replay_queue_insert(Relation queue, const QueuedPart *part);

/*
 * Returns the part in the format of STEPS_COMPRESSED, palloc'd, and updates its length; or NULL if that would save too little.
 * PostgreSQL must have been built with LZ4.
 */
extern char *replay_queue_compress(const char *bytes, uint32 *length);
/* Turns the value of an OPERATION_STEPS into the "steps" of a QueuedPart. */
extern Datum replay_queue_datum(const char *value, uint32 length, bool is_compressed);

typedef struct Receipt
{
	uint64 slot;
	uint64 term;
	ItemPointerData tid;
} Receipt;

extern QueuedPart receipt_as_part(uint64 slot, uint64 term);
/* Returns the receipts for that slot and later ones, the latest first. */
extern List *replay_queue_receipts(Relation queue, uint64 first_slot, Snapshot snapshot);
/* Deletes the receipt and the row that it cancels.  Returns false if there is no such row. */
extern bool replay_queue_redeem(Relation queue, const Receipt *receipt);

/* Scans the parts from that slot on, in order, except for those that have a receipt. */
extern QueueScan replay_queue_scan(Relation queue, uint64 first_slot, Snapshot snapshot);
extern bool replay_queue_next(QueueScan *scan, QueuedPart *part);
extern void replay_queue_end(QueueScan *scan);
/* Returns the first slot from that one on in which a transaction ends, or PG_UINT64_MAX. */
extern uint64 replay_queue_first_transaction(Relation queue, uint64 first_slot, Snapshot snapshot);
/* Whether the active snapshot sees a part in that slot, which may be 0. */
extern bool replay_queue_has(uint64 slot);

/* Deletes the part in that slot, which may be 0, and the earlier parts of its transaction. */
extern void replay_queue_remove(Relation queue, uint64 last_slot);
/* Deletes the parts of unfinished transactions that are in an earlier term or not after that slot. */
extern void replay_queue_sweep(Relation queue, uint64 term, uint64 slot);
/* Whether the active snapshot sees the last part of any transaction. */
extern bool replay_queue_has_transaction(void);

/* Raises 0A000 for a read of the queue under SERIALIZABLE. */
extern void replay_queue_check_use(Oid relation, RelationUse use, const char *command);

#endif /* PAXOSKV_CATALOG_REPLAY_QUEUE_H */
