/*
 * sent_ranges.c - remembers the range of positions that were sent for the sequences on which setval() is contended.
 */
#include "postgres.h"

#include "primary/capture/sent_ranges.h"
#include "primary/term/term.h"

static SentRange *slot_of(Oid sequence)
{
	return &primary_board->sent_ranges[sequence % SENT_RANGES];
}

void sent_range_reset(Oid sequence, int64 value)
{
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	*slot_of(sequence) = (SentRange){sequence, term_of_transaction(), value, value};
	LWLockRelease(primary_board->lock);
}

/* The OID needs no lock, because it does not change while a commit is reading positions.  A range that is too wide does no harm. */
void sent_range_extend(Oid sequence, int64 value)
{
	SentRange *range = slot_of(sequence);

	if (range->sequence != sequence)
		return;
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	range->low = Min(range->low, value);
	range->high = Max(range->high, value);
	LWLockRelease(primary_board->lock);
}

bool sent_range_ends_by(Oid sequence, int64 value, bool is_ascending)
{
	SentRange range;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	range = *slot_of(sequence);
	LWLockRelease(primary_board->lock);
	return range.sequence == sequence && range.term == term_of_transaction() &&
		   (is_ascending ? range.high <= value : range.low >= value);
}
