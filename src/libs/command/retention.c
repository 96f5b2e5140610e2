/*
 * retention.c - decides how much of the log to keep for members, clones and archives that are behind (T8).
 */
#include "libs/command/retention.h"

/*
 * A member's applied slot does not change while it loads a snapshot, which can take any time, so being live has to count as
 * progress.  One that was up to date when it fell silent gets no grace, because paxoskv.log_retention is meant for that case.
 */
uint64_t retention_member_needs(struct retention_member *member, bool is_live, uint64_t applied,
								uint64_t wanted, uint64_t now_ms)
{
	if (is_live)
	{
		member->needed = applied + 1;
		member->until_ms = member->needed < wanted ? now_ms + RETENTION_GRACE_MS : 0;
	}
	return now_ms < member->until_ms ? member->needed : RETENTION_NOTHING;
}

/*
 * The log leaves as much space free as it takes, so it shrinks when a database on the same disk grows.  Reserving a fixed share
 * of the disk instead would keep nothing on a large disk that is mostly full.
 */
uint64_t retention_room(uint64_t log_bytes, uint64_t free_bytes)
{
	return log_bytes / 2 + free_bytes / 2;
}

/* What fits is kept even if the needed slot does not, because the reader may be loading a copy of a later slot. */
uint64_t retention_first_slot(uint64_t wanted, uint64_t needed, uint64_t affordable)
{
	uint64_t kept = needed > affordable ? needed : affordable;

	return kept < wanted ? kept : wanted;
}
