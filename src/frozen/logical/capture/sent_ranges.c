/*
 * sent_ranges.c - remembers the range of positions that were sent for the sequences on which setval() is contended.
 */
#include "postgres.h"

#include "frozen/logical/board.h"
#include "frozen/logical/capture/sent_ranges.h"
#include "serving/term/term.h"

static SentRange *slot_of(Oid sequence)
{
	return &logical_board->sent_ranges[sequence % SENT_RANGES];
}

/* Positions have the same order as in replay: by value, and then by whether that has been issued. */
static bool reaches_end(const SentRange *range, FormData_pg_sequence_data position, bool is_ascending)
{
	int64 end = is_ascending ? range->high : range->low;

	if (position.last_value != end)
		return (position.last_value > end) == is_ascending;
	return position.is_called || !(is_ascending ? range->high_is_called : range->low_is_called);
}

void sent_range_reset(Oid sequence, FormData_pg_sequence_data position)
{
	LWLockAcquire(&logical_board->lock, LW_EXCLUSIVE);
	*slot_of(sequence) =
		(SentRange){sequence,           term_of_transaction(), position.last_value, position.last_value,
					position.is_called, position.is_called};
	LWLockRelease(&logical_board->lock);
}

/* The OID needs no lock, because it does not change while a commit is reading positions.  A range that is too wide does no harm. */
void sent_range_extend(Oid sequence, FormData_pg_sequence_data position)
{
	SentRange *range = slot_of(sequence);

	if (range->sequence != sequence)
		return;
	LWLockAcquire(&logical_board->lock, LW_EXCLUSIVE);
	if (reaches_end(range, position, false))
	{
		range->low = position.last_value;
		range->low_is_called = position.is_called;
	}
	if (reaches_end(range, position, true))
	{
		range->high = position.last_value;
		range->high_is_called = position.is_called;
	}
	LWLockRelease(&logical_board->lock);
}

bool sent_range_ends_by(Oid sequence, FormData_pg_sequence_data position, bool is_ascending)
{
	SentRange range;

	LWLockAcquire(&logical_board->lock, LW_SHARED);
	range = *slot_of(sequence);
	LWLockRelease(&logical_board->lock);
	return range.sequence == sequence && range.term == term_of_transaction() &&
		   reaches_end(&range, position, is_ascending);
}
