/*
 * expiry.c - finds the keys whose TTL has run out, and deletes them through the log (K12).
 *
 * A key's TTL counts from a revision, and marks say how long ago a revision was written at least.  Every node takes its own marks, so a new
 * leader loses no time.  Those of the cluster's clock cover the time before this process started.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "storage/bufmgr.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/client/command.h"
#include "store/features/features.h"
#include "store/leases/expiry.h"
#include "store/shards/state/state.h"
#include "store/shared/clock.h"
#include "store/shared/delete_board.h"
#include "store/shared/expiry_board.h"

/* These keep a command from delaying other writes, and a turn from delaying leases, by more than a few milliseconds. */
#define KEYS_PER_COMMAND 1000
#define PAGES_PER_TURN 1000
/* A page with due keys is read again after this time, in case that they could not be deleted. */
#define RETRY_MS 1000

static struct
{
	uint32 generation; /* of the board, when the marks were begun */
	Marks own;         /* its time is that of the current turn */
	uint32 capacity;
	Marks cluster;
	uint64 credited_ms; /* the own time that corresponds to the time of the cluster's marks */
	Oid scanned_file;   /* of the table that the board describes; invalid if all pages must be read */
	uint32 next_bucket;
	bool is_in_bucket;    /* still set in the next turn if an error has interrupted the reading */
	uint64 has_keys_from; /* own time, plus 1; 0 if no key has a TTL */
} expiry;

/* ---------------------------------------------------------------- ages */

static void thin_own_marks(void)
{
	Marks *own = &expiry.own;
	uint32 n = 0;

	for (uint32 i = 0; i < own->n; i++)
		if (n == 0 || !lease_mark_can_go(own->marks, own->n, i, own->marks[n - 1].time_ms, own->time_ms))
			own->marks[n++] = own->marks[i];
	own->n = n;
	if (n < expiry.capacity / 2)
		return;
	own->marks = own->marks == NULL
					 ? MemoryContextAlloc(TopMemoryContext, (2 * n + 1024) * sizeof(*own->marks))
					 : repalloc(own->marks, (2 * n + 1024) * sizeof(*own->marks));
	expiry.capacity = 2 * n + 1024;
}

void expiry_mark(struct lease_mark now, bool leads)
{
	Marks *own = &expiry.own;
	uint32 generation = expiry_board_generation();

	own->time_ms = now.time_ms;
	/* After a restore, the same revisions can stand for later writes.  The given revision may be from before that. */
	if (generation != expiry.generation)
	{
		expiry.generation = generation;
		own->n = expiry.cluster.n = 0;
		expiry.scanned_file = InvalidOid;
	}
	else if (own->n == 0 || own->marks[own->n - 1].through < now.through)
	{
		if (own->n == expiry.capacity)
			thin_own_marks();
		own->marks[own->n++] = now;
	}
	/* A follower may apply a write long after it was made, and then notes too late a time. */
	if (!leads)
		expiry.scanned_file = InvalidOid;
}

uint64 expiry_has_keys_for_ms(void)
{
	if (expiry.has_keys_from == 0 || !OidIsValid(expiry.scanned_file))
		return !OidIsValid(expiry.scanned_file);
	return expiry.own.time_ms + 2 - expiry.has_keys_from;
}

void expiry_credit(Marks marks, bool are_new)
{
	Size size = marks.n * sizeof(*marks.marks);

	marks.marks = memcpy(MemoryContextAlloc(TopMemoryContext, size), marks.marks, size);
	if (expiry.cluster.marks != NULL)
		pfree(expiry.cluster.marks);
	expiry.cluster = marks;
	expiry.credited_ms = expiry.own.time_ms;
	if (are_new)
		expiry.scanned_file = InvalidOid;
}

/* Returns 0 if the TTL has run out. */
static uint64 time_left_ms(struct key_expiry key)
{
	const Marks *own = &expiry.own;
	const Marks *cluster = &expiry.cluster;
	uint64 by_own = lease_age_by_marks(own->marks, own->n, key.since, own->time_ms);
	uint64 by_cluster = lease_age_by_marks(cluster->marks, cluster->n, key.since,
										   cluster->time_ms + own->time_ms - expiry.credited_ms);
	uint64 needed = lease_lifetime_ms(key.ttl_ms) + 1;

	return needed - Min(needed, Max(by_own, by_cluster));
}

/* ---------------------------------------------------------------- reading pages */

typedef struct Search
{
	Relation table;
	BlockNumber n_blocks;
	TableScanDesc scan;
	TupleTableSlot *row;
	SnapshotData dirty; /* a row that apply has noted may not be committed yet */
	bool is_shard;
	struct shard_holdings shard;
	uint64 now_ms;
	uint32 n_pages;
	struct operation *operations;
	uint32 n;
} Search;

static const char *copy_column(TupleTableSlot *row, int column, uint32 *length)
{
	text *copy = DatumGetTextPCopy(row->tts_values[column - 1]);

	*length = VARSIZE(copy) - VARHDRSZ;
	return VARDATA(copy);
}

/* N1: a key that has left, or that an intent holds, would have the whole command refused.  One in the range of a large delete would undo its preparation (T10). */
static void add_expiry(Search *search, uint64 since)
{
	struct operation operation = {.kind = OPERATION_EXPIRE, .operand_length = EXPIRE_OPERAND_BYTES};
	uint8 *operand = palloc(EXPIRE_OPERAND_BYTES);
	struct shard_span span;
	uint32 length;

	put_u64(operand, since);
	operation.operand = (const char *) operand;
	operation.partition = copy_column(search->row, KV_PARTITION, &length);
	operation.partition_length = (uint16) length;
	operation.key = copy_column(search->row, KV_KEY, &operation.key_length);
	if (delete_board_conflicts(&operation))
		return;
	span = shard_span_of_operation(&operation);
	if (!search->is_shard ||
		(shard_owns(&search->shard, &span) && !shard_holds(&search->shard, &span, false)))
		search->operations[search->n++] = operation;
}

static void read_page(Search *search, BlockNumber block)
{
	uint64 due_ms = EXPIRY_NEVER;
	ItemPointerData first;
	ItemPointerData last;

	ItemPointerSet(&first, block, FirstOffsetNumber);
	ItemPointerSet(&last, block, MaxOffsetNumber);
	if (search->scan == NULL)
		search->scan = table_beginscan_tidrange(search->table, &search->dirty, &first, &last);
	else
		table_rescan_tidrange(search->scan, &first, &last);
	while (table_scan_getnextslot_tidrange(search->scan, ForwardScanDirection, search->row))
	{
		struct key_expiry key;
		uint64 left_ms;

		slot_getallattrs(search->row);
		key = kv_expiry_of(search->row->tts_values[KV_HASH - 1]);
		if (key.ttl_ms == 0)
			continue;
		if ((left_ms = time_left_ms(key)) == 0 && search->n < KEYS_PER_COMMAND)
		{
			add_expiry(search, key.since);
			left_ms = RETRY_MS;
		}
		due_ms = Min(due_ms, search->now_ms + left_ms);
	}
	if (due_ms != EXPIRY_NEVER)
		expiry_board_note(block, due_ms);
	search->n_pages++;
}

/* The table's size is read after the bucket was taken, because apply may have just added a page to it. */
static void read_bucket(Search *search, uint32 bucket)
{
	expiry.is_in_bucket = true;
	expiry_board_set(bucket, EXPIRY_NEVER);
	for (uint64 block = bucket;
		 block < search->n_blocks || block < (search->n_blocks = RelationGetNumberOfBlocks(search->table));
		 block += EXPIRY_BUCKETS)
		read_page(search, (BlockNumber) block);
	expiry.is_in_bucket = false;
}

/* Returns whether it has stopped before the last due bucket. */
static bool read_due_buckets(Search *search)
{
	bool has_keys = false;
	int n_left = EXPIRY_BUCKETS;

	if (expiry.is_in_bucket)
		expiry_board_set(expiry.next_bucket, 0);
	for (; n_left > 0 && search->n < KEYS_PER_COMMAND && search->n_pages < PAGES_PER_TURN; n_left--)
	{
		if (expiry_board_due(expiry.next_bucket) <= search->now_ms)
			read_bucket(search, expiry.next_bucket);
		has_keys |= expiry_board_due(expiry.next_bucket) != EXPIRY_NEVER;
		expiry.next_bucket = (expiry.next_bucket + 1) % EXPIRY_BUCKETS;
	}
	has_keys |= n_left > 0 || search->n > 0;
	if (!has_keys || expiry.has_keys_from == 0)
		expiry.has_keys_from = has_keys ? expiry.own.time_ms + 1 : 0;
	return n_left > 0;
}

/* VACUUM FULL moves the rows to other pages, in a new file. */
static void begin_search(Search *search)
{
	const ShardState *state = shards_use() != SHARDS_ABSENT ? shard_state() : NULL;

	if (search->table->rd_rel->relfilenode != expiry.scanned_file)
		for (uint32 bucket = 0, n = Min(RelationGetNumberOfBlocks(search->table), EXPIRY_BUCKETS); bucket < n;
			 bucket++)
			expiry_board_set(bucket, 0);
	expiry.scanned_file = search->table->rd_rel->relfilenode;
	InitDirtySnapshot(search->dirty);
	search->row = table_slot_create(search->table, NULL);
	search->operations = palloc(KEYS_PER_COMMAND * sizeof(struct operation));
	if (!(search->is_shard = state != NULL))
		return;
	search->shard = shard_holdings_of(state);
	shard_intents_read(&search->shard, NULL, PG_UINT64_MAX);
}

bool expiry_delete_keys(void)
{
	Search search = {.now_ms = clock_ms()};
	bool has_more;

	if ((OidIsValid(expiry.scanned_file) && expiry.has_keys_from == 0 && !expiry_board_is_in_use()) ||
		(search.table = store_try_open_table("kv")) == NULL)
		return false;
	PushActiveSnapshot(GetLatestSnapshot()); /* for keys that are stored out of line */
	begin_search(&search);
	has_more = read_due_buckets(&search);
	ExecDropSingleTupleTableSlot(search.row);
	if (search.scan != NULL)
		table_endscan(search.scan);
	PopActiveSnapshot();
	table_close(search.table, AccessShareLock);
	if (search.n == 0 || expiry_board_generation() != expiry.generation)
		return has_more;
	require_known_operations(search.operations, 1);
	(void) command_submit_here(&(Command){.operations = search.operations, .n_operations = search.n});
	return has_more;
}
