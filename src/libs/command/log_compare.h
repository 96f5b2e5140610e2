/*
 * log_compare.h - T3: what two nodes know to be chosen, side by side: pure, table-tested.
 */
#ifndef PAXOSKV_COMMAND_LOG_COMPARE_H
#define PAXOSKV_COMMAND_LOG_COMPARE_H

#include <stdint.h>

#include "paxos/paxos.h"

#define LOG_HASHES_MAX 256

/* Of the entries that a node knows to be chosen from a slot on.  All zero: it says nothing. */
struct log_hashes
{
	uint64_t first_slot; /* from which slot on was asked for, or where the log begins, if that is later */
	uint32_t n;          /* 0: it knows of none there */
	uint64_t hashes[LOG_HASHES_MAX];
};

void log_hashes_add(struct log_hashes *hashes, const struct paxos_entry *entry);

/*
 * Compares slots that both have, from the first one on, which is the same.  Returns how many there are; "differing" gets
 * wider by those that differ (first 0: none did so far).
 */
uint32_t log_compare(const struct log_hashes *a, const struct log_hashes *b, struct paxos_slots *differing);

#endif /* PAXOSKV_COMMAND_LOG_COMPARE_H */
