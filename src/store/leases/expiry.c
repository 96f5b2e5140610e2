/*
 * expiry.c - finds the keys whose TTL has run out, and deletes them through the log (K12).
 *
 * A key's TTL counts from a revision, and marks say how long ago a revision was written at least.  Every node takes its own marks, so a new
 * leader loses no time.  Those of the cluster's clock cover the time before this process started.
 *
 * A partition with more due keys than one command takes gets a *queue* of the buckets that have them.  Each queue has its own share of a
 * command, and so have the keys that have just fallen due.  So no partition waits for the backlog of another (K17).
 *
 * If there are too many such partitions, the others share one *common* queue.  Each of them can still pass it with a few keys a second, so a
 * partition that has no more than that never joins it.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "common/hashfn.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/catalog/kv_lookup.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "store/features/features.h"
#include "store/leases/expiry.h"
#include "store/leases/lease.h"
#include "store/shards/state/state.h"
#include "store/shared/backlog_board.h"
#include "store/shared/clock.h"
#include "store/shared/delete_board.h"
#include "store/shared/expiry_board.h"

/* This keeps a turn from delaying leases by more than some milliseconds. */
#define PAGES_PER_TURN 4000
/* A page with due keys is read again after this time, in case that they could not be deleted. */
#define RETRY_MS 1000
/* The time of a bucket whose due keys are all in queues. */
#define QUEUED_MS (EXPIRY_NEVER - 1)
/* Due keys that find no share and no queue of their own are counted by a hash of their partition.  So many of them pass the common queue. */
#define FEW_KEYS 10
#define COUNTERS 65536
#define COUNTERS_HALVED_MS 1000
/* Writes begin to wait when their partition has had a queue for this long. */
#define BEHIND_MS 150
/* A smaller table is simply read by each new leader. */
#define LARGE_TABLE_PAGES 2000
#define NO_TTL_VERSION 7
#define NO_TTL_CHECK_MS 1000
#define NO_TTL_RETRY_MS 60000
/* A single node has no failover to prepare for, so a short-lived one is spared the new cluster version and the commands. */
#define NO_TTL_ALONE_MS 600000

typedef struct Queue
{
	bool is_common;
	char *partition;
	char *key; /* any of its keys, to announce the backlog with */
	uint64 since_ms;
	bool is_announced;
	int64 share; /* what it may still add to this turn's command */
	uint32 next_bucket;
	uint32 n_buckets;
	bool has_bucket[EXPIRY_BUCKETS];
} Queue;

static struct
{
	uint32 generation; /* of the board, when the marks were begun */
	Marks own;         /* its time is that of the current turn */
	uint32 capacity;
	Marks cluster;
	uint64 credited_ms; /* the own time that corresponds to the time of the cluster's marks */
	Oid noted_file;     /* of the table, if the board has all its pages with a TTL */
	bool has_times;     /* the board's times are not too late */
	uint32 next_bucket;
	bool is_in_bucket; /* still set in the next turn if an error has interrupted the reading */
	uint32 open_bucket;
	uint64 has_keys_from; /* own time, plus 1; 0 if no key has a TTL */
	uint64 no_ttl_due_ms;
	Queue *queues[BACKLOGS_MAX];
	int n_queues;
	Queue *common; /* one of those, or NULL */
	uint8 counters[COUNTERS];
	uint64 halved_ms;
} expiry;

/* ---------------------------------------------------------------- pages to read */

static bool no_key_has_ttl(void)
{
	uint64 revision;
	const char *value;

	PushActiveSnapshot(GetLatestSnapshot());
	value = lookup_text(LEASES_PARTITION, LEASES_NO_TTL, &revision);
	PopActiveSnapshot();
	return value != NULL && value[0] != '\0';
}

/*
 * The board lacks the rows from before the server's start, or from before VACUUM FULL moved them to a new file.  A follower adds them
 * only if that is cheap, and apply keeps the board complete from then on.
 */
static void note_all_pages(Relation table, bool leads)
{
	BlockNumber n_blocks;

	if (table->rd_rel->relfilenode == expiry.noted_file)
		return;
	n_blocks = no_key_has_ttl() ? 0 : RelationGetNumberOfBlocks(table);
	if (!leads && n_blocks >= LARGE_TABLE_PAGES)
		return;
	for (uint32 bucket = 0; bucket < Min(n_blocks, EXPIRY_BUCKETS); bucket++)
		expiry_board_set(bucket, 0);
	expiry.noted_file = table->rd_rel->relfilenode;
}

static bool is_alone(void)
{
	MembersView *view = palloc(sizeof(*view));

	client_copy_members(view);
	return view->config.n_members == 1;
}

/* A TTL from before the first command is on the board.  With a later one, apply deletes the row, and the second command fails. */
static void record_no_ttl(void)
{
	LeaseChange begin = {0};
	LeaseChange confirm = {0};
	struct operation *put = lease_change_add(&confirm, OPERATION_PUT, LEASES_NO_TTL);

	expiry.no_ttl_due_ms = clock_ms() + NO_TTL_RETRY_MS;
	if ((is_alone() && expiry.own.time_ms < NO_TTL_ALONE_MS) || !try_cluster_version(NO_TTL_VERSION))
		return;
	lease_change_set_value(lease_change_add(&begin, OPERATION_PUT, LEASES_NO_TTL), "", 0);
	lease_change_set_value(put, "true", strlen("true"));
	lease_change_require(put, PRECONDITION_REVISION, lease_change_submit(&begin).revision);
	for (uint32 bucket = 0; bucket < EXPIRY_BUCKETS; bucket++)
		if (expiry_board_due(bucket) != EXPIRY_NEVER)
			return;
	if (expiry_marks_are_valid())
		(void) lease_change_submit(&confirm);
}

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

void expiry_add_mark(struct lease_mark mark)
{
	Marks *own = &expiry.own;

	if (own->n > 0 && own->marks[own->n - 1].through >= mark.through)
		return;
	if (own->n == expiry.capacity)
		thin_own_marks();
	own->marks[own->n++] = mark;
}

void expiry_mark(struct lease_mark now, bool leads)
{
	Marks *own = &expiry.own;
	uint32 generation = expiry_board_generation();
	Relation table;

	own->time_ms = now.time_ms;
	/* After a restore, the same revisions can stand for later writes.  The given revision may be from before that. */
	if (generation != expiry.generation)
	{
		expiry.generation = generation;
		own->n = expiry.cluster.n = 0;
		expiry.noted_file = InvalidOid;
		expiry.has_times = false;
	}
	else
		expiry_add_mark(now);
	/* A follower may apply a write long after it was made, and then notes too late a time. */
	expiry.has_times &= leads;
	if (leads || OidIsValid(expiry.noted_file) || (table = store_try_open_table("kv")) == NULL)
		return;
	note_all_pages(table, false);
	table_close(table, AccessShareLock);
}

uint64 expiry_has_keys_for_ms(void)
{
	if (expiry.has_keys_from == 0 || !expiry.has_times)
		return !expiry.has_times;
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
	expiry.has_times &= !are_new;
}

bool expiry_marks_are_valid(void)
{
	return expiry_board_generation() == expiry.generation;
}

uint64 expiry_age_ms(uint64 revision)
{
	const Marks *own = &expiry.own;
	const Marks *cluster = &expiry.cluster;
	uint64 by_own = lease_age_by_marks(own->marks, own->n, revision, own->time_ms);
	uint64 by_cluster = lease_age_by_marks(cluster->marks, cluster->n, revision,
										   cluster->time_ms + own->time_ms - expiry.credited_ms);

	return Max(by_own, by_cluster);
}

/* Returns 0 if the TTL has run out. */
static uint64 time_left_ms(struct key_expiry key)
{
	uint64 age_ms = expiry_age_ms(key.since);
	uint64 needed = lease_lifetime_ms(key.ttl_ms) + 1;

	return needed - Min(needed, age_ms);
}

/* ---------------------------------------------------------------- queues */

static Queue *find_queue(const text *partition)
{
	for (int i = 0; i < expiry.n_queues; i++)
		if (!expiry.queues[i]->is_common &&
			compare_bytes(expiry.queues[i]->partition, (uint32) strlen(expiry.queues[i]->partition),
						  VARDATA_ANY(partition), VARSIZE_ANY_EXHDR(partition)) == 0)
			return expiry.queues[i];
	return NULL;
}

static bool has_room_for_queue(void)
{
	return expiry.n_queues - (expiry.common != NULL) < BACKLOGS_MAX - 1;
}

static Queue *add_queue(const text *partition, const text *key)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	Queue *queue = palloc0(sizeof(*queue));

	queue->partition = text_to_cstring(partition);
	queue->key = text_to_cstring(key);
	queue->since_ms = clock_ms();
	if ((queue->is_common = !has_room_for_queue()))
		expiry.common = queue;
	MemoryContextSwitchTo(caller);
	return expiry.queues[expiry.n_queues++] = queue;
}

static void drop_queue(int position)
{
	Queue *queue = expiry.queues[position];

	expiry.queues[position] = expiry.queues[--expiry.n_queues];
	if (queue->is_common)
		expiry.common = NULL;
	pfree(queue->partition);
	pfree(queue->key);
	pfree(queue);
}

static void set_queued(Queue *queue, uint32 bucket, bool is_queued)
{
	queue->n_buckets += (int) is_queued - (int) queue->has_bucket[bucket];
	queue->has_bucket[bucket] = is_queued;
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
	int64 share;     /* what the partitions without a queue may still add to the command */
	int64 few_share; /* and beyond that, those with few due keys */
	struct operation *operations;
	uint32 n;
} Search;

/* N1: a key that has left, or that an intent holds, would have the whole command refused.  One in the range of a large delete would undo its preparation (T10). */
static bool add_expiry(Search *search, const char *partition, const char *key, uint64 since)
{
	uint8 *operand = palloc(EXPIRE_OPERAND_BYTES);
	struct operation operation = {.kind = OPERATION_EXPIRE,
								  .partition = partition,
								  .partition_length = (uint16) strlen(partition),
								  .key = key,
								  .key_length = (uint32) strlen(key),
								  .operand = (const char *) operand,
								  .operand_length = EXPIRE_OPERAND_BYTES};
	struct shard_span span = shard_span_of_operation(&operation);

	put_u64(operand, since);
	if (delete_board_conflicts(&operation) ||
		(search->is_shard &&
		 (!shard_owns(&search->shard, &span) || shard_holds(&search->shard, &span, false))))
		return false;
	search->operations[search->n++] = operation;
	return true;
}

/* Adds the due key in the slot to the command, or else its bucket to a queue.  Returns when its page has to be read again. */
static uint64 take_key(Search *search, uint64 since)
{
	const Datum *columns = search->row->tts_values;
	const text *partition = DatumGetTextPP(columns[KV_PARTITION - 1]);
	const text *key = DatumGetTextPP(columns[KV_KEY - 1]);
	Queue *queue = find_queue(partition);
	int64 *share = queue != NULL ? &queue->share : &search->share;

	if (queue == NULL && (expiry.common != NULL || (*share <= 0 && !has_room_for_queue())))
	{
		uint8 *counter = &expiry.counters[hash_bytes((const unsigned char *) VARDATA_ANY(partition),
													 (int) VARSIZE_ANY_EXHDR(partition)) %
										  COUNTERS];

		/* Keys count even if nothing is left for them.  Otherwise large partitions would pass as small ones in every turn. */
		*counter += *counter < PG_UINT8_MAX;
		if (*share <= 0 && *counter <= FEW_KEYS)
		{
			/* If even these are too many, writes have to wait as well, and the common queue announces that. */
			if (expiry.common == NULL)
				(void) add_queue(partition, key);
			if (search->few_share <= 0)
				return search->now_ms;
			share = &search->few_share;
		}
		else if (*share <= 0 && (queue = expiry.common) != NULL)
			share = &queue->share;
	}
	if (*share > 0)
	{
		if (add_expiry(search, text_to_cstring(partition), text_to_cstring(key), since))
			*share -= cleanup_cost(
				VARSIZE_ANY_EXHDR(partition) + VARSIZE_ANY_EXHDR(key),
				search->row->tts_isnull[KV_VALUE - 1] ? 0 : kv_text_length(columns[KV_VALUE - 1]));
		return search->now_ms + RETRY_MS;
	}
	set_queued(queue != NULL ? queue : add_queue(partition, key), expiry.open_bucket, true);
	return QUEUED_MS;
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
		uint64 next_ms;

		slot_getallattrs(search->row);
		key = kv_expiry_of(search->row->tts_values[KV_HASH - 1]);
		if (key.ttl_ms == 0)
			continue;
		left_ms = time_left_ms(key);
		next_ms = left_ms > 0 ? search->now_ms + left_ms : take_key(search, key.since);
		due_ms = Min(due_ms, next_ms);
	}
	if (due_ms != EXPIRY_NEVER)
		expiry_board_note(block, due_ms);
	search->n_pages++;
}

/* The table's size is read after the bucket was taken, because apply may have just added a page to it. */
static void read_bucket(Search *search, uint32 bucket)
{
	expiry.is_in_bucket = true;
	expiry.open_bucket = bucket;
	for (int i = 0; i < expiry.n_queues; i++)
		set_queued(expiry.queues[i], bucket, false);
	expiry_board_set(bucket, EXPIRY_NEVER);
	for (uint64 block = bucket;
		 block < search->n_blocks || block < (search->n_blocks = RelationGetNumberOfBlocks(search->table));
		 block += EXPIRY_BUCKETS)
		read_page(search, (BlockNumber) block);
	expiry.is_in_bucket = false;
}

static void read_queues(Search *search, int64 budget)
{
	int n = expiry.n_queues;

	for (int i = 0; i < n; i++)
		expiry.queues[i]->share = Max(budget / n, 1);
	if (expiry.common != NULL)
		expiry.common->share = budget / 2;
	for (int i = 0; i < n; i++)
	{
		Queue *queue = expiry.queues[i];
		uint32 pages_max = queue->is_common ? PAGES_PER_TURN : PAGES_PER_TURN / n;

		search->n_pages = 0;
		while (queue->share > 0 && queue->n_buckets > 0 && search->n_pages < pages_max)
			if (queue->has_bucket[queue->next_bucket])
				read_bucket(search, queue->next_bucket);
			else
				queue->next_bucket = (queue->next_bucket + 1) % EXPIRY_BUCKETS;
	}
}

/* Returns whether it has stopped before the last due bucket. */
static bool read_due_buckets(Search *search)
{
	bool has_keys = false;
	int n_left = EXPIRY_BUCKETS;

	for (search->n_pages = 0; n_left > 0 && search->n_pages < PAGES_PER_TURN; n_left--)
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

/* K17: tells all nodes which partitions are behind, and drops the queues that are empty. */
static void announce_queues(Search *search)
{
	for (int i = expiry.n_queues - 1; i >= 0; i--)
	{
		Queue *queue = expiry.queues[i];
		uint64 behind = queue->is_common ? EXPIRY_ALL_ARE_BEHIND : EXPIRY_IS_BEHIND;
		uint64 caught_up = queue->is_common ? EXPIRY_ALL_HAVE_CAUGHT_UP : EXPIRY_HAS_CAUGHT_UP;
		bool is_behind = queue->n_buckets > 0 || (queue->is_common && search->few_share <= 0);

		queue->is_announced |= is_behind && search->now_ms >= queue->since_ms + BEHIND_MS;
		if (queue->is_announced)
			(void) add_expiry(search, pstrdup(queue->partition), pstrdup(queue->key),
							  is_behind ? behind : caught_up);
		if (!is_behind)
			drop_queue(i);
	}
}

static void begin_search(Search *search)
{
	const ShardState *state = shards_use() != SHARDS_ABSENT ? shard_state() : NULL;

	note_all_pages(search->table, true);
	for (uint32 bucket = 0; bucket < EXPIRY_BUCKETS && !expiry.has_times; bucket++)
		if (expiry_board_due(bucket) != EXPIRY_NEVER)
			expiry_board_set(bucket, 0);
	expiry.has_times = true;
	if (expiry.is_in_bucket)
		expiry_board_set(expiry.open_bucket, 0);
	if (search->now_ms >= expiry.halved_ms + COUNTERS_HALVED_MS)
	{
		for (int i = 0; i < COUNTERS; i++)
			expiry.counters[i] /= 2;
		expiry.halved_ms = search->now_ms;
	}
	InitDirtySnapshot(search->dirty);
	search->row = table_slot_create(search->table, NULL);
	search->operations = palloc((3 * search->share + 2 * BACKLOGS_MAX) * sizeof(struct operation));
	if (!(search->is_shard = state != NULL))
		return;
	search->shard = shard_holdings_of(state);
	shard_intents_read(&search->shard, NULL, PG_UINT64_MAX);
}

bool expiry_delete_keys(int64 budget)
{
	Search search = {.now_ms = clock_ms(), .share = budget, .few_share = budget / 2};
	bool checks_no_ttl = search.now_ms >= expiry.no_ttl_due_ms;
	bool has_more;

	if ((expiry_has_keys_for_ms() == 0 && !expiry_board_is_in_use() && !checks_no_ttl) ||
		(search.table = store_try_open_table("kv")) == NULL)
		return false;
	PushActiveSnapshot(GetLatestSnapshot()); /* for keys that are stored out of line */
	begin_search(&search);
	read_queues(&search, budget);
	has_more = read_due_buckets(&search);
	announce_queues(&search);
	if (checks_no_ttl)
		expiry.no_ttl_due_ms = search.now_ms + NO_TTL_CHECK_MS;
	checks_no_ttl = checks_no_ttl && expiry.has_keys_from == 0 &&
					RelationGetNumberOfBlocks(search.table) >= LARGE_TABLE_PAGES && !no_key_has_ttl();
	ExecDropSingleTupleTableSlot(search.row);
	if (search.scan != NULL)
		table_endscan(search.scan);
	PopActiveSnapshot();
	table_close(search.table, AccessShareLock);
	if (checks_no_ttl)
		record_no_ttl();
	if (search.n > 0 && expiry_marks_are_valid())
	{
		require_known_operations(search.operations, 1);
		(void) command_submit_here(&(Command){.operations = search.operations, .n_operations = search.n});
	}
	return has_more || expiry.n_queues > 0;
}
