/*
 * backlog_board.c - the accounts of pending cleanup, and the queues of the writes that feed them (K17).
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "storage/spin.h"

#include "libs/command/command.h"
#include "store/shared/backlog_board.h"
#include "store/shared/clock.h"

/* While a backlog lasts, writes may add one part for so many parts that are cleaned up. */
#define REMOVED_PER_ADDED 4
/* Trimming begins when a history is a tenth too large.  Writes wait from a quarter on, plus this much for small histories. */
#define HISTORY_SLACK_BYTES (256 * 1024)
/* What a record takes besides the key and the value. */
#define RECORD_BYTES 60
/* In the backlog of all partitions, a command of at most this cost does not wait behind larger ones, which are usually another tenant's. */
#define SMALL_COST 8

/* A backlog is forgotten if nothing is removed for so long, so that neither a wrong account nor a former leader can block writes for good. */
#define PATIENCE_MS 8000

struct Backlog
{
	/* Apply writes these without the lock. */
	enum backlog_kind kind;
	uint32 partition_length;
	uint32 prefix_length;
	char partition[COMMAND_KEY_BYTES_MAX];
	char prefix[COMMAND_KEY_BYTES_MAX + 1]; /* followed by 0xFF, which makes it the end of the range */
	uint64 begun_by; /* the revision at which the size last came to exceed the allowance */

	slock_t lock;
	/* Apply writes these. */
	int64 size; /* at most the real one, since it counts from this server's start */
	int64 allowance;
	int64 credit;    /* what has been removed and not used up while the size exceeds the allowance, */
	uint64 since_ms; /* which it has done since then, */
	uint64 until_ms; /* unless this time has passed */
	/* Backends write these: the cost of all commands that have ever joined the queue, and left it. */
	int64 joined;
	int64 left;
};

typedef struct BacklogBoard
{
	volatile int n[N_BACKLOG_KINDS];
	Backlog backlogs[N_BACKLOG_KINDS][BACKLOGS_MAX];
} BacklogBoard;

static BacklogBoard *board = NULL;

Size backlog_board_shmem_size(void)
{
	return MAXALIGN(sizeof(BacklogBoard));
}

void backlog_board_attach(void *memory, bool first)
{
	board = memory;
	if (!first)
		return;
	memset(board, 0, sizeof(*board));
	for (int kind = 0; kind < N_BACKLOG_KINDS; kind++)
		for (int i = 0; i < BACKLOGS_MAX; i++)
		{
			board->backlogs[kind][i].kind = (enum backlog_kind) kind;
			SpinLockInit(&board->backlogs[kind][i].lock);
		}
}

/* Returns for how long the backlog has exceeded its allowance, or 0 if it does not. */
static uint64 behind_for_ms(Backlog *backlog, uint64 now_ms)
{
	uint64 ms = 0;

	SpinLockAcquire(&backlog->lock);
	if (backlog->size > backlog->allowance && now_ms < backlog->until_ms)
		ms = now_ms + 1 - Min(backlog->since_ms, now_ms);
	SpinLockRelease(&backlog->lock);
	return ms;
}

struct backlog_report backlog_board_report(enum backlog_kind kind)
{
	struct backlog_report report = {0};
	bool are_all_behind = false;
	uint64 now_ms = clock_ms();

	for (int i = 0; i < board->n[kind]; i++)
	{
		Backlog *backlog = &board->backlogs[kind][i];
		uint64 ms = behind_for_ms(backlog, now_ms);

		are_all_behind |= ms > 0 && backlog->partition_length == 0;
		if (ms <= report.lasted_ms)
			continue;
		report = (struct backlog_report){.lasted_ms = ms};
		memcpy(report.partition, backlog->partition,
			   pg_encoding_mbcliplen(PG_UTF8, backlog->partition, (int) backlog->partition_length,
									 sizeof(report.partition) - 1));
	}
	if (are_all_behind)
		report.partition[0] = '\0';
	return report;
}

/* ---------------------------------------------------------------- apply */

static bool has_keys(const Backlog *backlog, const struct key_range *keys)
{
	return compare_bytes(backlog->partition, backlog->partition_length, keys->partition,
						 keys->partition_length) == 0 &&
		   compare_bytes(backlog->prefix, backlog->prefix_length, keys->start, keys->start_length) == 0;
}

static void set_size(Backlog *backlog, int64 size, int64 allowance)
{
	uint64 now_ms = clock_ms();

	SpinLockAcquire(&backlog->lock);
	backlog->size = size;
	backlog->allowance = allowance;
	backlog->credit = 0;
	backlog->since_ms = now_ms;
	backlog->until_ms = now_ms + PATIENCE_MS;
	SpinLockRelease(&backlog->lock);
}

static void set_keys(Backlog *backlog, const struct key_range *keys)
{
	backlog->partition_length = Min(keys->partition_length, COMMAND_KEY_BYTES_MAX);
	backlog->prefix_length = Min(keys->start_length, COMMAND_KEY_BYTES_MAX);
	memcpy(backlog->partition, keys->partition, backlog->partition_length);
	memcpy(backlog->prefix, keys->start, backlog->prefix_length);
	backlog->prefix[backlog->prefix_length] = '\xFF';
}

void backlog_set_history(int position, const struct key_range *keys, int64 max_bytes)
{
	Backlog *backlog = &board->backlogs[BACKLOG_HISTORY][position];
	int64 allowance = Min(max_bytes, PG_INT64_MAX / 8) * 5 / 4 + HISTORY_SLACK_BYTES;
	bool is_known = position < board->n[BACKLOG_HISTORY] && has_keys(backlog, keys);

	if (!is_known || backlog->allowance != allowance)
		set_size(backlog, is_known ? backlog->size : 0, allowance);
	set_keys(backlog, keys);
}

void backlog_count_histories(int n)
{
	board->n[BACKLOG_HISTORY] = n;
}

Backlog *backlog_find(enum backlog_kind kind, const struct key_range *keys)
{
	for (int i = 0; i < board->n[kind]; i++)
		if (has_keys(&board->backlogs[kind][i], keys))
			return &board->backlogs[kind][i];
	return NULL;
}

/* Only the keeper knows how many keys are due, so the size is either more than it can remove, or none. */
void backlog_announce_expiry(const struct key_range *partition, bool is_behind)
{
	Backlog *backlog = backlog_find(BACKLOG_EXPIRY, partition);

	for (int i = 0; i < BACKLOGS_MAX && backlog == NULL && is_behind; i++)
		if (behind_for_ms(&board->backlogs[BACKLOG_EXPIRY][i], clock_ms()) == 0)
		{
			set_keys(backlog = &board->backlogs[BACKLOG_EXPIRY][i], partition);
			board->n[BACKLOG_EXPIRY] = Max(board->n[BACKLOG_EXPIRY], i + 1);
		}
	if (backlog != NULL && is_behind != (behind_for_ms(backlog, clock_ms()) > 0))
		set_size(backlog, is_behind ? PG_INT64_MAX / 2 : 0, PG_INT64_MAX / 4);
}

/* The revision that begins a backlog uses no credit, so that writes need not stop until all of a large delete has been trimmed. */
void backlog_add(Backlog *backlog, int64 amount, uint64 revision)
{
	if (backlog == NULL)
		return;
	if (backlog->size > backlog->allowance && clock_ms() >= backlog->until_ms)
		set_size(backlog, 0, backlog->allowance);
	if (backlog->size <= backlog->allowance && backlog->size + amount > backlog->allowance)
	{
		set_size(backlog, backlog->size, backlog->allowance);
		backlog->begun_by = revision;
	}
	SpinLockAcquire(&backlog->lock);
	backlog->size += amount;
	backlog->credit -= revision != backlog->begun_by ? REMOVED_PER_ADDED * amount : 0;
	SpinLockRelease(&backlog->lock);
}

void backlog_remove(Backlog *backlog, int64 amount)
{
	uint64 now_ms;

	if (backlog == NULL)
		return;
	now_ms = clock_ms();
	SpinLockAcquire(&backlog->lock);
	backlog->size -= Min(amount, backlog->size);
	backlog->credit += amount;
	backlog->until_ms = now_ms + PATIENCE_MS;
	SpinLockRelease(&backlog->lock);
}

void backlog_forget_all(void)
{
	for (int kind = 0; kind < N_BACKLOG_KINDS; kind++)
		for (int i = 0; i < board->n[kind]; i++)
			set_size(&board->backlogs[kind][i], 0, board->backlogs[kind][i].allowance);
}

/* ---------------------------------------------------------------- backends */

typedef struct Place
{
	Backlog *backlog;
	int64 ticket; /* what had joined before */
	int64 cost;
} Place;

static Place places[N_BACKLOG_KINDS * BACKLOGS_MAX];
static int n_places = 0;

/* A record holds the old value.  Counting the new one instead comes to the same, because it will be replaced in turn. */
static int64 cost_of(const Backlog *backlog, const struct operation *operation)
{
	struct key_range keys = {backlog->partition,     backlog->partition_length, backlog->prefix,
							 backlog->prefix_length, backlog->prefix,           backlog->prefix_length + 1};
	uint32 name_bytes = operation->partition_length + operation->key_length;
	struct command_reader part;
	struct operation inner;
	int64 cost = 0;

	if (operation->kind == OPERATION_PREPARE &&
		command_open(&part, &(struct paxos_entry){(const uint8 *) operation->value,
												  operation->value_length}) == DECODE_OK)
		while (command_next(&part, &inner) == DECODE_OK)
			cost += inner.kind != OPERATION_PREPARE ? cost_of(backlog, &inner) : 0;
	if (!operation_is_of_keys(operation) || !operation_type(operation)->writes ||
		(backlog->partition_length > 0 && !operation_meets_range(operation, &keys)))
		return cost;
	if (backlog->kind == BACKLOG_HISTORY)
		return (int64) name_bytes + operation->value_length + RECORD_BYTES;
	return operation->ttl_ms != 0 ? cleanup_cost(name_bytes, operation->value_length) : 0;
}

bool backlog_join(const struct operation *operations, uint32 n)
{
	Assert(n_places == 0);
	for (int kind = 0; kind < N_BACKLOG_KINDS; kind++)
		for (int i = 0; i < board->n[kind]; i++)
		{
			Place place = {.backlog = &board->backlogs[kind][i]};

			if (kind == BACKLOG_EXPIRY && place.backlog->size <= place.backlog->allowance)
				continue;
			for (uint32 k = 0; k < n; k++)
				place.cost += cost_of(place.backlog, &operations[k]);
			if (place.cost == 0)
				continue;
			SpinLockAcquire(&place.backlog->lock);
			place.ticket = place.backlog->joined;
			place.backlog->joined += place.cost;
			SpinLockRelease(&place.backlog->lock);
			places[n_places++] = place;
		}
	return n_places > 0;
}

/* The commands ahead count as added already.  Otherwise any number of connections could pass at the same moment. */
bool backlog_admits(enum backlog_kind *kind)
{
	uint64 now_ms = clock_ms();
	bool admits = true;

	for (int i = 0; i < n_places && admits; i++)
	{
		Backlog *backlog = places[i].backlog;
		int64 ahead;

		SpinLockAcquire(&backlog->lock);
		ahead = Max(places[i].ticket - backlog->left, 0);
		if (backlog->partition_length == 0 && places[i].cost <= SMALL_COST)
			ahead = 0;
		if (backlog->size <= backlog->allowance)
			admits = backlog->size + ahead <= backlog->allowance;
		else
			admits = now_ms >= backlog->until_ms ||
					 REMOVED_PER_ADDED * (ahead + places[i].cost) <= backlog->credit;
		SpinLockRelease(&backlog->lock);
		*kind = backlog->kind;
	}
	return admits;
}

void backlog_leave(int code, Datum argument)
{
	while (n_places > 0)
	{
		const Place *place = &places[--n_places];

		SpinLockAcquire(&place->backlog->lock);
		place->backlog->left += place->cost;
		SpinLockRelease(&place->backlog->lock);
	}
}
