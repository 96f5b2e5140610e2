/*
 * watchers.c - clients that keep a copy of some keys, by the loop of docs/using/watches.md.
 *
 * Every node has the real ring (shared/watch.c), a small one, and answers by shared/watch_answer.c.  Every client is a watcher:
 * it asks whenever one of its reads is served, as paxos_watch() begins with a read (H4).  Now and then its connection breaks
 * within an answer.  Watchers have their own randomness and cause no event, so they change no seed's story.
 *
 * S18: a watcher's copy is the fold of the chosen log at "seen", it misses no change, and "seen" never goes back.
 */
#include "sim.h"

#include <stdlib.h>

#include "store/shared/settings.h"
#include "store/shared/watch_answer.h"

#define VALUE_BYTES 64
#define BATCH_BYTES (64 * 1024)
#define CALL_BYTES (128 * 1024)

static const char *const partitions[SIM_PARTITIONS] = {"p0", "p1"};

struct watcher
{
	uint32_t partition;
	const char *prefix;
	uint32_t first, end;     /* the keys that have that prefix */
	uint64_t copy[SIM_KEYS]; /* digests; 0: the key is not there */
	uint64_t after;          /* 0: NULL */
	uint64_t newest;         /* revision of which it has a change, though maybe not all of them */
};

struct watchers
{
	struct rng rng;
	struct watcher watchers[SIM_CLIENTS];
	void *rings[SIM_MACHINES + 1];
	WatchCursor cursors[SIM_MACHINES + 1]; /* as of a pooled connection, which all watchers use */
	uint64_t (*folds)[SIM_ROWS];           /* by slot */
	uint64_t n_folds, capacity;
	char batch[BATCH_BYTES]; /* the events of the transaction that is being applied */
	uint64_t batch_length;
};

/* One call of paxos_watch(). */
struct call
{
	struct world *w;
	const struct node *n;
	struct watcher *watcher;
	bool lists;
	bool broken; /* the rest of the answer does not arrive */
};

/* ---------------------------------------------------------------- what the server gives the real code */

int paxoskv_watch_buffer;

static char call_memory[CALL_BYTES];
static Size call_used;

void *palloc(Size size)
{
	call_used += size;
	if (call_used > sizeof(call_memory))
		abort();
	return call_memory + call_used - size;
}

/* All of it is free again with the next call. */
void pfree(void *pointer)
{
}

/* Nobody sleeps here. */
void watch_wake_all(void)
{
}

/* A call is one step here; test/unit/test_watch.c has the writer come between the reader's steps. */
void unit_interleave(void)
{
}

/* ---------------------------------------------------------------- judging */

/* The time of a write is unique, and stands for its value. */
static uint64_t digest_of(uint64_t revision, uint64_t create_revision, int64_t written_at_us)
{
	return (((uint64_t) written_at_us * 0x9e3779b97f4a7c15u + revision) * 0x100000001b3u + create_revision) *
			   2 +
		   1;
}

void watchers_folded(struct world *w, const struct table *table)
{
	struct watchers *all = w->watchers;

	if (table->applied >= all->capacity)
	{
		all->capacity = 2 * table->applied;
		all->folds = realloc(all->folds, all->capacity * sizeof(*all->folds));
	}
	all->n_folds = table->applied + 1;
	for (uint32_t i = 0; i < SIM_ROWS; i++)
	{
		const struct table_row *row = &table->rows[i];

		all->folds[table->applied][i] =
			row->present ? digest_of(row->revision, row->create_revision, row->written_at_us) : 0;
	}
}

static void check_copy(const struct call *call, uint64_t slot)
{
	const struct watchers *all = call->w->watchers;
	const struct watcher *watcher = call->watcher;

	if (slot >= all->n_folds)
		world_fail(call->w, "S18", "n%u tells a watcher of slot %u, which is not chosen", call->n->id,
				   (unsigned) slot);
	for (uint32_t key = 0; key < SIM_KEYS; key++)
	{
		bool watched = key >= watcher->first && key < watcher->end;

		if (watcher->copy[key] != (watched ? all->folds[slot][watcher->partition * SIM_KEYS + key] : 0))
			world_fail(call->w, "S18",
					   "watcher %u at n%u: its key %u is not as the chosen log has it at slot %u",
					   (unsigned) (watcher - all->watchers), call->n->id, key, (unsigned) slot);
	}
}

/* ---------------------------------------------------------------- apply */

void watchers_node_starts(struct world *w, const struct node *n)
{
	struct watchers *all = w->watchers;

	/* Shared memory outlives a worker, and not its server. */
	if (all->rings[n->id] == NULL || rng_chance(&all->rng, 500))
	{
		paxoskv_watch_buffer = 1 << rng_below(&all->rng, 5);
		all->rings[n->id] = realloc(all->rings[n->id], watch_shmem_size());
		all->cursors[n->id] = (WatchCursor){0};
		watch_attach(all->rings[n->id], true);
	}
	watchers_apply_begins(w, n);
}

void watchers_apply_begins(struct world *w, const struct node *n)
{
	watch_attach(w->watchers->rings[n->id], false);
	watch_begin(n->database.table.applied);
}

void watchers_batch_begins(struct world *w)
{
	w->watchers->batch_length = 0;
}

static void add_event(struct world *w, WatchHead head, const struct operation *operation, int64_t value)
{
	struct watchers *all = w->watchers;
	char *at = all->batch + all->batch_length;

	head.partition_length = operation->partition_length;
	head.key_length = operation->key_length;
	head.value_length = (uint32) sizeof(value) + operation->value_length % VALUE_BYTES;
	head.length =
		(uint32) MAXALIGN(sizeof(head) + head.partition_length + head.key_length + head.value_length);
	/* As in apply, a clear has no value, which would be the end of a range. */
	if (head.kind == WATCH_CLEAR)
		head.value_length = 0;
	all->batch_length += head.length;
	if (all->batch_length > sizeof(all->batch))
		world_fail(w, "world", "a transaction has more events than there is room for");
	memcpy(at, &head, sizeof(head));
	at += sizeof(head);
	memcpy(at, operation->partition, head.partition_length);
	memcpy(at + head.partition_length, operation->key, head.key_length);
	memcpy(at + head.partition_length + head.key_length, &value, sizeof(value));
}

void watchers_operation(struct world *w, const struct table *table, const struct operation *operation,
						int64_t written_at_us)
{
	WatchHead head = {.kind = operation->kind == OPERATION_CLEAR ? WATCH_CLEAR : WATCH_CLEAR_ALL,
					  .revision = table->applied};

	if (operation->kind == OPERATION_PUT || operation->kind == OPERATION_DELETE)
	{
		const struct table_row *row = &table->rows[row_of(w, operation)];

		if (operation->kind == OPERATION_DELETE && !row->present)
			return;
		head.kind = operation->kind == OPERATION_PUT ? WATCH_PUT : WATCH_DELETE;
		head.create_revision = row->present ? row->create_revision : table->applied;
	}
	add_event(w, head, operation, written_at_us);
}

void watchers_committed(struct world *w, const struct node *n)
{
	watch_attach(w->watchers->rings[n->id], false);
	watch_put(w->watchers->batch, w->watchers->batch_length, false, n->database.table.applied);
}

/* ---------------------------------------------------------------- a call */

static void change_copy(struct watcher *watcher, const WatchRow *row)
{
	int64_t value;

	if (strcmp(row->kind, "clear") == 0)
		memset(watcher->copy, 0, sizeof(watcher->copy));
	if (row->key == NULL)
		return;
	memcpy(&value, row->value, sizeof(value));
	watcher->copy[(row->key[1] - '0') * 10 + (row->key[2] - '0')] =
		strcmp(row->kind, "put") == 0 ? digest_of(row->revision, row->create_revision, value) : 0;
}

static void take_row(WatchAnswer *answer, const WatchRow *row, uint64 seen)
{
	struct call *call = answer->context;
	struct watcher *watcher = call->watcher;

	if (call->broken)
		return;
	if (seen < watcher->after && !(call->lists && seen == 0))
		world_fail(call->w, "S18", "n%u takes a watcher back from slot %u to %u", call->n->id,
				   (unsigned) watcher->after, (unsigned) seen);
	if (!call->lists && row->revision > watcher->newest)
		check_copy(call, row->revision - 1); /* it has missed nothing before */
	watcher->newest = call->lists ? 0 : Max(watcher->newest, row->revision);
	change_copy(watcher, row);
	watcher->after = seen;
	if (seen != 0 && seen >= watcher->newest)
		check_copy(call, seen);
	call->broken = rng_chance(&call->w->watchers->rng, 30);
}

static void forget_rows(WatchAnswer *answer)
{
	const struct call *call = answer->context;

	if (answer->rows > 0)
		world_fail(call->w, "S18", "n%u takes a watcher for overtaken, and nothing was applied meanwhile",
				   call->n->id);
}

static uint64 list_keys(WatchAnswer *answer)
{
	struct call *call = answer->context;
	const struct table *table = &call->n->database.table;

	call->lists = true;
	for (uint32_t key = call->watcher->first; key < call->watcher->end; key++)
	{
		const struct table_row *row = &table->rows[call->watcher->partition * SIM_KEYS + key];
		const char name[] = {'k', (char) ('0' + key / 10), (char) ('0' + key % 10)};

		if (row->present)
			watch_answer_list(answer,
							  (WatchRow){"put", row->revision, name, (const char *) &row->written_at_us,
										 sizeof(name), sizeof(row->written_at_us), row->create_revision});
	}
	return table->applied;
}

/* Its max_wait is 0. */
static bool do_not_wait(WatchAnswer *answer)
{
	return false;
}

void watchers_ask(struct world *w, const struct node *n, const struct request *read)
{
	static const WatchHost host = {take_row, forget_rows, list_keys, do_not_wait, NULL};
	struct watchers *all = w->watchers;
	struct watcher *watcher = &all->watchers[read->client];
	struct call call = {.w = w, .n = n, .watcher = watcher};
	WatchBytes prefix = {watcher->prefix, (uint32) strlen(watcher->prefix)};
	WatchAnswer answer = {.host = &host,
						  .context = &call,
						  .cursor = &all->cursors[n->id],
						  .keys = {{partitions[watcher->partition], 2}, &prefix, 1},
						  .max_bytes = UINT64_MAX,
						  .max_rows = rng_chance(&all->rng, 200) ? 2 : UINT64_MAX};
	uint64_t applied = n->database.table.applied;

	if (n->database.diverged)
		return;
	/* H4: paxos_watch() would call that a revision of another cluster. */
	if (read->level == READ_LINEARIZABLE && watcher->after > applied)
		world_fail(w, "S18", "watcher %u has seen slot %u, and a confirmed read at n%u has only %u",
				   read->client, (unsigned) watcher->after, n->id, (unsigned) applied);
	call_used = 0;
	watch_attach(all->rings[n->id], false);
	watch_answer(&answer, watcher->after == 0 ? -1 : (int64) watcher->after);
	if (!call.broken && answer.rows <= answer.max_rows && watcher->after < applied)
		world_fail(w, "S18", "n%u has applied slot %u, and tells watcher %u no more than %u", n->id,
				   (unsigned) applied, read->client, (unsigned) watcher->after);
}

/* ---------------------------------------------------------------- the world */

void watchers_init(struct world *w)
{
	static const struct watcher kinds[] = {{.prefix = "", .end = SIM_KEYS},
										   {.prefix = "k0", .end = 10},
										   {.prefix = "k01", .first = 1, .end = 2}};
	struct watchers *all = w->watchers = calloc(1, sizeof(*all));

	rng_seed(&all->rng, w->draws, 20);
	all->n_folds = all->capacity = 1;
	all->folds = calloc(1, sizeof(*all->folds));
	for (uint32_t i = 0; i < SIM_CLIENTS; i++)
	{
		all->watchers[i] = kinds[rng_below(&all->rng, sizeof(kinds) / sizeof(kinds[0]))];
		all->watchers[i].partition = (uint32_t) rng_below(&all->rng, SIM_PARTITIONS);
	}
}

void watchers_free(struct world *w)
{
	for (uint32_t i = 0; i <= SIM_MACHINES; i++)
		free(w->watchers->rings[i]);
	free(w->watchers->folds);
	free(w->watchers);
}
