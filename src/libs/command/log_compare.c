/*
 * log_compare.c - T3: in which slots two nodes know other entries to be chosen.
 */
#include "libs/command/log_compare.h"

#include "base/state_hash.h"

void log_hashes_add(struct log_hashes *hashes, const struct paxos_entry *entry)
{
	hashes->hashes[hashes->n++] = state_hash_bytes(0, entry->bytes, entry->length).low;
}

uint32_t log_compare(const struct log_hashes *a, const struct log_hashes *b, struct paxos_slots *differing)
{
	uint32_t n = a->n < b->n ? a->n : b->n;

	for (uint32_t i = 0; i < n; i++)
	{
		if (a->hashes[i] == b->hashes[i])
			continue;
		if (differing->first == 0)
			differing->first = a->first_slot + i;
		differing->last = a->first_slot + i;
	}
	return n;
}
