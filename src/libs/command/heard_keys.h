/*
 * heard_keys.h - which keys the end of this node's log may change (Q9).
 *
 * A lease read waits until everything that the node has heard of is applied, and under a stream of writes there is always
 * something.  A read of one key only has to wait for the last entry that may change that key.  This table finds its slot by the
 * key's hash.  Collisions, and slots of entries that were truncated, only make a read wait longer.
 */
#ifndef PAXOSKV_COMMAND_HEARD_KEYS_H
#define PAXOSKV_COMMAND_HEARD_KEYS_H

#include "libs/command/operation.h"
#include "paxos/paxos.h"

#define HEARD_KEYS_BUCKETS 8192

/* All zero at the start of a run. */
struct heard_keys
{
	uint64_t through;  /* the end of the log, as far as this table has followed it */
	uint64_t all_keys; /* the last slot that may change any key */
	uint64_t slots[HEARD_KEYS_BUCKETS];
};

uint32_t heard_keys_bucket(const char *partition, uint32_t partition_length, const char *key,
						   uint32_t key_length);

/* Follows a write of the core.  The host may leave out appends, but no other write. */
void heard_keys_note(struct heard_keys *keys, const struct paxos_write *write);

/* Returns the slot that a read under this lease must wait for, if it only reads a key of that bucket. */
uint64_t heard_keys_index(const struct heard_keys *keys, const struct paxos_read_lease *lease,
						  uint32_t bucket);

/* R6: whether a read of these keys, which are a user's, could have another outcome after the entry than before it. */
bool entry_may_change_keys(const struct paxos_entry *entry, const struct key_range *keys);

#endif /* PAXOSKV_COMMAND_HEARD_KEYS_H */
