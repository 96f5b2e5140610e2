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

/* A value that has yet to be issued counts as the one before it, in either direction. */
static int64 low_of(FormData_pg_sequence_data position)
{
	return position.last_value + (!position.is_called && position.last_value < PG_INT64_MAX);
}

static int64 high_of(FormData_pg_sequence_data position)
{
	return position.last_value - (!position.is_called && position.last_value > PG_INT64_MIN);
}

void sent_range_reset(Oid sequence, FormData_pg_sequence_data position)
{
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	*slot_of(sequence) = (SentRange){sequence, term_of_transaction(), low_of(position), high_of(position)};
	LWLockRelease(primary_board->lock);
}

/* The OID needs no lock, because it does not change while a commit is reading positions.  A range that is too wide does no harm. */
void sent_range_extend(Oid sequence, FormData_pg_sequence_data position)
{
	SentRange *range = slot_of(sequence);

	if (range->sequence != sequence)
		return;
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	range->low = Min(range->low, low_of(position));
	range->high = Max(range->high, high_of(position));
	LWLockRelease(primary_board->lock);
}

bool sent_range_ends_by(Oid sequence, FormData_pg_sequence_data position, bool is_ascending)
{
	SentRange range;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	range = *slot_of(sequence);
	LWLockRelease(primary_board->lock);
	return range.sequence == sequence && range.term == term_of_transaction() &&
		   (is_ascending ? range.high <= high_of(position) : range.low >= low_of(position));
}
