/*
 * guard.c - checks commands and reads against what a shard owns and what its intents hold.
 */
#include "store/shards/rules/guard.h"

/* ---------------------------------------------------------------- sorted keys */

static int compare_key(const struct shard_held_key *held, struct shard_text partition, struct shard_text key)
{
	int order = shard_text_compare(held->partition, partition);

	return order != 0 ? order : shard_text_compare(held->key, key);
}

static void merge_sort(struct shard_held_key *keys, struct shard_held_key *scratch, uint32_t n)
{
	uint32_t half = n / 2;
	uint32_t right = half;

	if (n < 2)
		return;
	merge_sort(keys, scratch, half);
	merge_sort(keys + half, scratch, n - half);
	memcpy(scratch, keys, half * sizeof(*keys));
	for (uint32_t left = 0, to = 0; left < half; to++)
		if (right < n && compare_key(&scratch[left], keys[right].partition, keys[right].key) > 0)
			keys[to] = keys[right++];
		else
			keys[to] = scratch[left++];
}

/* Users choose the keys, and apply sorts them, so the worst case must not be quadratic. */
void shard_sort_keys(struct shard_held_key *keys, uint32_t n)
{
	if (n > 1)
		merge_sort(keys, shard_alloc(n / 2 * sizeof(*keys)), n);
}

uint32_t shard_search_keys(const struct shard_held_key *keys, uint32_t n, const struct shard_span *span)
{
	uint32_t low = 0;

	while (low < n)
	{
		uint32_t middle = low + (n - low) / 2;

		if (compare_key(&keys[middle], span->partition, span->start) < 0)
			low = middle + 1;
		else
			n = middle;
	}
	return low;
}

/* ---------------------------------------------------------------- intents */

struct shard_intent shard_intent_of(const struct paxos_entry *part)
{
	struct shard_intent intent = {0};
	struct command_reader reader;
	struct operation operation;

	if (command_open(&reader, part) != DECODE_OK)
		return intent;
	intent.keys = shard_alloc(reader.n_operations * sizeof(*intent.keys));
	while (command_next(&reader, &operation) == DECODE_OK)
		intent.keys[intent.n_keys++] =
			(struct shard_held_key){.partition = {operation.partition, operation.partition_length},
									.key = {operation.key, operation.key_length},
									.is_written = operation_type(&operation)->writes,
									.put_bytes = evaluate_stored_bytes(&operation)};
	shard_sort_keys(intent.keys, intent.n_keys);
	return intent;
}

bool shard_intent_holds(const struct shard_intent *intent, const struct shard_span *span,
						bool only_if_written)
{
	for (uint32_t i = shard_search_keys(intent->keys, intent->n_keys, span);
		 i < intent->n_keys && shard_span_contains(span, intent->keys[i].partition, intent->keys[i].key); i++)
		if (intent->keys[i].is_written || !only_if_written)
			return true;
	return false;
}

void shard_intent_add_reserved(const struct shard_intent *intent, struct shard_text partition, int64_t *keys,
							   int64_t *bytes)
{
	struct shard_span all = shard_span_of_partition(partition);

	for (uint32_t i = shard_search_keys(intent->keys, intent->n_keys, &all);
		 i < intent->n_keys && shard_text_compare(intent->keys[i].partition, partition) == 0; i++)
	{
		*keys += intent->keys[i].put_bytes > 0;
		*bytes += (int64_t) intent->keys[i].put_bytes;
	}
}

/* ---------------------------------------------------------------- the guard */

bool shard_owns(const struct shard_holdings *shard, const struct shard_span *span)
{
	return shard->is_attached && shard_map_owns_all(&shard->own, shard->name, span);
}

bool shard_holds(const struct shard_holdings *shard, const struct shard_span *span, bool only_if_written)
{
	for (uint32_t i = 0; i < shard->n_intents; i++)
		if (shard_intent_holds(&shard->intents[i], span, only_if_written))
			return true;
	return false;
}

static enum shard_verdict guard_span(const struct shard_holdings *shard, const struct shard_span *span,
									 bool is_read)
{
	if (!shard_owns(shard, span))
		return SHARD_NOT_HERE;
	return shard_holds(shard, span, is_read) ? SHARD_BUSY : SHARD_DONE;
}

enum shard_verdict shard_guard_read(const struct shard_holdings *shard, const struct shard_span *span)
{
	return guard_span(shard, span, true);
}

static enum shard_verdict guard_operation(const struct shard_holdings *shard,
										  const struct operation *operation, uint16_t features)
{
	struct shard_span span = shard_span_of_operation(operation);
	bool shares = (features & ENTRY_FEATURE_SHARING) != 0 && operation_shares_key(operation);
	struct command_reader part;

	switch (operation->kind)
	{
		case OPERATION_CLEAR_ALL:
			return SHARD_NOT_HERE;
		case OPERATION_PREPARE:
			if (!shard_open_part(&part, operation))
				return SHARD_NOT_HERE;
			part.header.features |= features & ENTRY_FEATURE_SHARING;
			return shard_guard_command(shard, part);
		case OPERATION_RELEASE:
			return guard_span(shard, &span, false);
		case OPERATION_IMPORT:
		case OPERATION_PURGE:
			/* N9 and N11 already rule this out, but a mistake here would destroy acknowledged writes. */
			return !is_history_partition(operation->partition, operation->partition_length) &&
						   shard_map_owns_any(&shard->own, shard->name, &span)
					   ? SHARD_REQUIRED
					   : SHARD_DONE;
		default:
			return operation_has_owner(operation) ? guard_span(shard, &span, shares) : SHARD_DONE;
	}
}

enum shard_verdict shard_guard_command(const struct shard_holdings *shard, struct command_reader command)
{
	enum shard_verdict verdict = SHARD_DONE;
	struct operation operation;

	while (verdict == SHARD_DONE && command_next(&command, &operation) == DECODE_OK)
		verdict = guard_operation(shard, &operation, command.header.features);
	return verdict;
}
