/*
 * retention.h - decides how much of the log to keep for members, clones and archives that are behind (T8).
 *
 * These rules only ever keep more than T2 requires, so safety does not depend on them.
 */
#ifndef PAXOSKV_COMMAND_RETENTION_H
#define PAXOSKV_COMMAND_RETENTION_H

#include <stdbool.h>
#include <stdint.h>

/* The slot that a reader needs if it needs none. */
#define RETENTION_NOTHING UINT64_MAX
/* A member that is catching up keeps its claim through a restart or a network fault of this length. */
#define RETENTION_GRACE_MS 60000

/* What a node remembers about another member between two decisions.  It starts as zero. */
struct retention_member
{
	uint64_t needed;
	uint64_t until_ms;
};

/*
 * Returns the first slot to keep for a member, or RETENTION_NOTHING.  "wanted" is the slot at which the log would begin if nobody
 * were behind.
 */
uint64_t retention_member_needs(struct retention_member *member, bool is_live, uint64_t applied,
								uint64_t wanted, uint64_t now_ms);

/* Returns the size to which the log may grow for readers that are behind. */
uint64_t retention_room(uint64_t log_bytes, uint64_t free_bytes);

/*
 * Returns the slot at which the log should begin, which is at most "wanted".  "affordable" is the oldest slot that fits into the
 * room.  A result above "needed" gives up on the reader.
 */
uint64_t retention_first_slot(uint64_t wanted, uint64_t needed, uint64_t affordable);

#endif /* PAXOSKV_COMMAND_RETENTION_H */
