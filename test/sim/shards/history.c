/*
 * history.c - judges what the clients saw.  It knows nothing of shards.
 *
 * The history is strictly serializable if one order of the calls explains all answers and respects real time.  The search extends
 * prefixes of such orders.  A call with an unknown outcome may be placed anywhere after its start, or nowhere; prefixes that have
 * used fewer of those are extended first.
 */
#include <assert.h>
#include <stdlib.h>

#include "model.h"

#define ANSWERED_MAX 384
#define UNKNOWN_MAX 64
#define SIGHTS_MAX (KEYS * ANSWERED_MAX)
#define VALUES_MAX 1024
#define PREFIXES_MAX (1 << 22)
#define BUCKET_BITS 12

struct entry
{
	double began;
	double ended;
	const struct transaction *transaction;
	struct result result;
};

/* A read has returned this revision for this value. */
struct sight
{
	double began;
	double ended;
	int key;
	int value;
	uint64_t revision;
};

/* A set of answered calls. */
struct call_set
{
	uint64_t words[ANSWERED_MAX / 64];
};

struct point
{
	struct call_set placed;
	int values[KEYS];
};

/* Lists of prefixes are linked by index, and 0 ends them. */
struct prefix
{
	struct point point;
	uint64_t unknown_used;
	int next_to_extend;
	int next_in_bucket;
};

static struct entry answered[ANSWERED_MAX];
static struct entry unknown[UNKNOWN_MAX];
static struct sight sights[SIGHTS_MAX];
static int n_answered, n_unknown, n_sights;

static struct prefix prefixes[PREFIXES_MAX];
static int n_prefixes;
static int buckets[1 << BUCKET_BITS];
static struct call_set readers[VALUES_MAX];

void history_begin(void)
{
	n_answered = n_unknown = n_sights = 0;
}

void history_add(double began, double ended, const struct transaction *transaction,
				 const struct result *result)
{
	assert(n_answered < ANSWERED_MAX);
	assert(n_unknown < UNKNOWN_MAX);
	counts.calls++;
	counts.unknown += result == NULL;
	if (result != NULL)
		answered[n_answered++] = (struct entry){began, ended, transaction, *result};
	else
		unknown[n_unknown++] = (struct entry){.began = began, .transaction = transaction};
}

void history_add_revision(double began, double ended, int key, int value, uint64_t revision)
{
	assert(n_sights < SIGHTS_MAX);
	sights[n_sights++] = (struct sight){began, ended, key, value, revision};
}

/* ---------------------------------------------------------------- the search for a serial order */

static bool contains(const struct call_set *set, int call)
{
	return (set->words[call / 64] >> call % 64 & 1) != 0;
}

static void insert(struct call_set *set, int call)
{
	set->words[call / 64] |= 1ull << call % 64;
}

/* What a transaction does in a single store.  This uses none of the product's code. */
static struct result run_transaction(const struct transaction *transaction, int values[KEYS])
{
	struct result result = {.branch = 1};

	foreach (key, transaction->checks)
		result.branch &= values[key] == transaction->expected[key];
	foreach (key, transaction->gets[result.branch])
		result.seen[key] = values[key];
	foreach (key, transaction->writes[result.branch])
		values[key] = transaction->values[result.branch][key];
	return result;
}

/* Of two prefixes that reach the same point, the one that has used only a subset of the other's unknown calls is better. */
static bool is_worth_extending(int index)
{
	struct prefix *prefix = &prefixes[index];
	uint64_t hash = 0;

	for (int i = 0; i < ANSWERED_MAX / 64; i++)
		hash = (hash ^ hash >> 29 ^ prefix->point.placed.words[i]) * 0x9e3779b97f4a7c15u;
	for (int key = 0; key < KEYS; key++)
		hash = (hash ^ hash >> 29 ^ (uint64_t) prefix->point.values[key]) * 0x9e3779b97f4a7c15u;
	hash >>= 64 - BUCKET_BITS;
	for (int other = buckets[hash]; other != 0; other = prefixes[other].next_in_bucket)
		if ((prefixes[other].unknown_used & ~prefix->unknown_used) == 0 &&
			memcmp(&prefixes[other].point, &prefix->point, sizeof(prefix->point)) == 0)
			return false;
	prefix->next_in_bucket = buckets[hash];
	buckets[hash] = index;
	return true;
}

/* A value is written only once, so it may not be overwritten before all calls that saw it have been placed. */
static void push(int *list, struct prefix prefix, const struct point *before)
{
	for (int key = 0; key < KEYS; key++)
	{
		int old = before->values[key];

		for (int i = 0; i < ANSWERED_MAX / 64 && old != 0 && old != prefix.point.values[key]; i++)
			if ((readers[old].words[i] & ~prefix.point.placed.words[i]) != 0)
				return;
	}
	assert(n_prefixes + 1 < PREFIXES_MAX);
	prefix.next_to_extend = *list;
	*list = ++n_prefixes;
	prefixes[n_prefixes] = prefix;
}

/* Pushes each call that can come next.  Returns true if all answered calls have been placed. */
static bool extend(const struct prefix *prefix, int *sooner, int *later)
{
	double first_end = NEVER;

	for (int i = 0; i < n_answered && answered[i].began <= first_end; i++)
	{
		struct prefix next;
		struct result result;

		if (contains(&prefix->point.placed, i))
			continue;
		if (answered[i].ended < first_end)
			first_end = answered[i].ended;
		next = *prefix;
		result = run_transaction(answered[i].transaction, next.point.values);
		insert(&next.point.placed, i);
		if (memcmp(&result, &answered[i].result, sizeof(result)) == 0)
			push(sooner, next, &prefix->point);
	}
	for (int i = 0; i < n_unknown; i++)
		if ((prefix->unknown_used >> i & 1) == 0 && unknown[i].began <= first_end)
		{
			struct prefix next = *prefix;

			(void) run_transaction(unknown[i].transaction, next.point.values);
			next.unknown_used |= 1ull << i;
			push(later, next, &prefix->point);
		}
	return first_end == NEVER;
}

static int compare_beginnings(const void *a, const void *b)
{
	const struct entry *x = a;
	const struct entry *y = b;

	return (x->began > y->began) - (x->began < y->began);
}

static bool has_serial_order(void)
{
	int sooner = 0;
	int later = 0;

	qsort(answered, (size_t) n_answered, sizeof(*answered), compare_beginnings);
	memset(readers, 0, sizeof(readers));
	memset(buckets, 0, sizeof(buckets));
	n_prefixes = 0;
	for (int i = 0; i < n_answered; i++)
		for (int key = 0; key < KEYS; key++)
			insert(&readers[answered[i].result.seen[key]], i);
	push(&sooner, (struct prefix){0}, &(struct point){0});
	while (sooner != 0)
	{
		int index = sooner;

		sooner = prefixes[index].next_to_extend;
		if (is_worth_extending(index) && extend(&prefixes[index], &sooner, &later))
			return true;
		if (sooner == 0)
		{
			sooner = later;
			later = 0;
		}
	}
	return false;
}

void history_check(void)
{
	if (!has_serial_order())
		fail("no serial order explains the answers");
	for (const struct sight *a = sights; a < sights + n_sights; a++)
		for (const struct sight *b = sights; b < sights + n_sights; b++)
			if (a->key == b->key && ((a->value == b->value) != (a->revision == b->revision) ||
									 (a->ended < b->began && b->revision < a->revision)))
				fail("a key's revision decreased or repeated");
}
