/*
 * waiting_writes.c - keeps overlapping readers across shards from starving a writer (N4).
 *
 * When apply refuses a write because intents read its key, it marks the key in shared memory.  Every node does so, and submits no
 * further prepare that reads the key until a write has passed or the mark has expired.  Apply's verdicts never depend on the marks,
 * so a collision or a lost mark only costs a retry.
 *
 * A mark has the key's hash in its upper half, and the low bits of clock_ms() in its lower half.
 */
#include "postgres.h"

#include "common/hashfn.h"

#include "store/shards/state/state.h"
#include "store/shared/clock.h"

/* A writer that is still waiting renews its mark with each retry, which comes well within this time. */
#define MARK_MS 300

/* In the apply worker, when its last mark expires, or 0.  This spares other commands the hashing. */
static uint64 marked_until_ms = 0;

static uint32 hash_of_key(const struct shard_span *key)
{
	return hash_combine(hash_bytes((const unsigned char *) key->partition.data, (int) key->partition.length),
						hash_bytes((const unsigned char *) key->start.data, (int) key->start.length));
}

static pg_atomic_uint64 *slot_of(uint32 hash)
{
	return &paxos_shared->shards.waiting_writes[hash % WAITING_WRITE_SLOTS];
}

static bool is_marked(uint32 hash)
{
	uint64 found = pg_atomic_read_u64(slot_of(hash));

	return found >> 32 == hash && (uint32) (clock_ms() - found) < MARK_MS;
}

static bool may_have_marks(void)
{
	if (marked_until_ms != 0 && clock_ms() >= marked_until_ms)
		marked_until_ms = 0;
	return marked_until_ms != 0;
}

static void mark(const struct shard_span *key)
{
	uint32 hash = hash_of_key(key);

	pg_atomic_write_u64(slot_of(hash), (uint64) hash << 32 | (uint32) clock_ms());
	marked_until_ms = clock_ms() + MARK_MS;
}

static void unmark(const struct shard_span *key)
{
	uint32 hash = hash_of_key(key);

	if (is_marked(hash))
		pg_atomic_write_u64(slot_of(hash), 0);
}

/* A prepare that passes keeps its marks, because its transaction may still be waiting in another shard. */
void shard_note_waiting_writes(const struct shard_holdings *shard, struct command_reader command,
							   enum shard_verdict verdict)
{
	struct command_reader part;
	struct operation operation;

	if (verdict != SHARD_BUSY && !(verdict == SHARD_DONE && may_have_marks()))
		return;
	while (command_next(&command, &operation) == DECODE_OK)
	{
		struct shard_span key = shard_span_of_operation(&operation);

		if (verdict == SHARD_BUSY && shard_open_part(&part, &operation))
			shard_note_waiting_writes(shard, part, verdict);
		if (!key.is_key || !operation_has_owner(&operation) || operation_shares_key(&operation))
			continue;
		if (verdict == SHARD_DONE)
			unmark(&key);
		else if (shard_holds(shard, &key, false) && !shard_holds(shard, &key, true))
			mark(&key);
	}
}

/*
 * Two transactions that each write what the other reads can refuse each other, and would then both yield.  So a mark also ends when
 * the key's last reader is aborted.
 */
void shard_note_finished(const struct shard_holdings *others, const struct shard_intent *intent,
						 bool is_aborted)
{
	if (!may_have_marks())
		return;
	for (uint32 i = 0; i < intent->n_keys; i++)
	{
		struct shard_span key = shard_span_of_key(intent->keys[i].partition, intent->keys[i].key);

		if (is_aborted ? is_marked(hash_of_key(&key)) && !shard_intent_holds(intent, &key, true) &&
							 !shard_holds(others, &key, false)
					   : intent->keys[i].is_written)
			unmark(&key);
	}
}

bool shard_must_yield_to_write(const struct operation *prepare)
{
	struct shard_intent intent =
		shard_intent_of(&(struct paxos_entry){(const uint8 *) prepare->value, prepare->value_length});
	bool reads_marked_key = false;

	for (uint32 i = 0; i < intent.n_keys; i++)
	{
		struct shard_span key = shard_span_of_key(intent.keys[i].partition, intent.keys[i].key);

		if (!is_marked(hash_of_key(&key)))
			continue;
		/* This may be the very writer that is waiting. */
		if (intent.keys[i].is_written)
			return false;
		reads_marked_key = true;
	}
	return reads_marked_key;
}
