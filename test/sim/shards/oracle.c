/*
 * oracle.c - the checks that look into the shards, as no client can.
 */
#include <assert.h>

#include "model.h"

#define WRITES_MAX 256
#define ATTEMPTS_MAX 10000

struct write
{
	const struct transaction *transaction;
	int value;
	bool is_restored;
};

static struct
{
	struct
	{
		bool is_applied;
		bool is_reported_not_applied;
		bool has_expired;
	} requests[REQUEST_IDS];
	uint8_t attempts[ATTEMPTS_MAX]; /* bit 0: aborted somewhere; bit 1: committed */
	struct write writes[KEYS][WRITES_MAX];
	int n_writes[KEYS];
	bool is_restoring;
} truth;

void oracle_begin(void)
{
	memset(&truth, 0, sizeof(truth));
}

/* ---------------------------------------------------------------- transactions and request IDs */

/* Clients see half of a transaction only if they read it in time, so this catches more than the history does. */
void oracle_note_ended(const char *key, bool is_committed)
{
	const char *name = strrchr(key, '/') + 1;
	uint8_t *ends = &truth.attempts[value_of(name, (uint32_t) strlen(name))];

	*ends |= BIT(is_committed);
	if (*ends == (BIT(false) | BIT(true)) && options.theme != THEME_FORCED)
		fail("an attempt was committed in one shard and aborted in another");
}

static void check_request(int id)
{
	if (truth.requests[id].is_applied && truth.requests[id].is_reported_not_applied)
		fail("a command was both applied and reported as not applied");
}

void oracle_note_applied(int request_id)
{
	if (truth.requests[request_id].is_applied)
		fail("a command was applied twice");
	truth.requests[request_id].is_applied = true;
	check_request(request_id);
}

void oracle_note_not_applied(int request_id)
{
	truth.requests[request_id].is_reported_not_applied = true;
	check_request(request_id);
}

void oracle_note_expired(int request_id)
{
	counts.expired++;
	truth.requests[request_id].has_expired = true;
}

bool oracle_has_expired(int request_id)
{
	return truth.requests[request_id].has_expired;
}

/* ---------------------------------------------------------------- ownership */

void oracle_check_owners(void)
{
	unsigned owned = 0;

	for (struct shard *shard = shards; shard < shards + SHARDS; shard++)
	{
		if (!shard->is_attached)
			continue;
		if ((owned & shard->owned_keys) != 0)
			fail("a key has two owners");
		owned |= shard->owned_keys;
		foreach (key, shard->owned_keys)
			shard->writes_seen[key] = truth.n_writes[key];
	}
}

static const char *find_unfinished_in(const struct shard *shard, const struct shard_directory *directory)
{
	if (!shard->is_attached)
		return "a shard stays detached";
	if (!has_same_directory(shard, &shards[FIRST_SHARD]))
		return "a copy of the directory stays out of date";
	if (shard->n_intents > 0 || has_records(shard))
		return "an intent or a commit record stays forever";
	if (find_row(shard, SHARD_PAUSE) != NULL || find_row(shard, SHARD_HOLD_MOVES) != NULL ||
		find_row(shard, SHARD_HOLD_PREPARES) != NULL)
		return "a pause or a hold stays forever";
	if (shard_next_step(directory, shard->name, &shard->move) != MOVE_STEP_NONE)
		return "a worker never finishes its step";
	for (int key = 0; key < options.n_keys; key++)
	{
		struct shard_span span = span_of_key(key);
		bool is_owner = (shard->owned_keys & BIT(key)) != 0;

		if (is_owner != shard_map_owns_all(&directory->map, shard->name, &span))
			return "a key has no owner, or not the one in the directory";
		/* A forced source may have lost its purge. */
		if (!is_owner && shard->values[key] != 0 && options.theme != THEME_FORCED)
			return "rows stay in a shard that does not own them";
	}
	return NULL;
}

const char *oracle_find_unfinished(void)
{
	const struct shard_directory *directory = shards[FIRST_SHARD].directory;
	const char *unfinished = directory->plan.number != 0 ? "a move never ends" : NULL;

	for (uint32_t i = 0; i < directory->n_members && unfinished == NULL; i++)
		unfinished = directory->members[i].is_leaving
						 ? "a removal never ends"
						 : find_unfinished_in(&shards[shard_number(directory->members[i].name)], directory);
	return unfinished;
}

/* ---------------------------------------------------------------- restores */

/* In a restored store, a write can only be the finish of an intent that the backup contains. */
void oracle_note_write(const struct transaction *transaction, int key, int value)
{
	if (!truth.is_restoring)
	{
		assert(truth.n_writes[key] < WRITES_MAX);
		truth.writes[key][truth.n_writes[key]++] = (struct write){transaction, value, false};
		return;
	}
	for (int i = 0; i < truth.n_writes[key]; i++)
		truth.writes[key][i].is_restored |= truth.writes[key][i].transaction == transaction;
}

/* A backup must have each key as it was in the last snapshot of a shard that owned it. */
void oracle_begin_restore(const struct shard *const snapshots[SHARDS])
{
	truth.is_restoring = true;
	foreach (shard, members_of(snapshots[FIRST_SHARD]->directory))
		if (snapshots[shard] == NULL)
			fail("a backup lacks a shard that its directory lists");
	for (int shard = 0; shard < SHARDS; shard++)
		for (int key = 0; key < KEYS && snapshots[shard] != NULL; key++)
			for (int i = 0; i < snapshots[shard]->writes_seen[key]; i++)
				truth.writes[key][i].is_restored = true;
}

static bool is_fully_restored(const struct transaction *transaction)
{
	for (int key = 0; key < KEYS; key++)
		for (int i = 0; i < truth.n_writes[key]; i++)
			if (truth.writes[key][i].transaction == transaction && !truth.writes[key][i].is_restored)
				return false;
	return true;
}

void oracle_check_restore(void)
{
	for (int key = 0; key < options.n_keys; key++)
	{
		int expected = 0;

		for (const struct write *write = truth.writes[key]; write < truth.writes[key] + truth.n_writes[key];
			 write++)
		{
			if (!write->is_restored)
				continue;
			if (!is_fully_restored(write->transaction))
				fail("a restore has half of a transaction");
			expected = write->value;
		}
		for (const struct shard *shard = shards; shard < shards + SHARDS; shard++)
			if (shard->is_attached && (shard->owned_keys & BIT(key)) != 0 && shard->values[key] != expected)
				fail("a restore has lost a key's value");
	}
}
