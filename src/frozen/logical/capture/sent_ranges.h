/*
 * sent_ranges.h - tells whether setval() may have moved a sequence behind the position that other nodes have (M19).
 *
 * PostgreSQL does not tell us the position before the call.  Moving a sequence back is expensive, and some applications call setval()
 * in every transaction to reserve a block of numbers.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_SENT_RANGES_H
#define PAXOSKV_PRIMARY_CAPTURE_SENT_RANGES_H

#include "postgres.h"

#include "commands/sequence.h"

/* The position has been chosen as an exact one.  No other commit may have been in progress since it was read. */
extern void sent_range_reset(Oid sequence, FormData_pg_sequence_data position);
/* The caller must still have the sequence's buffer locked, so that a later setval() finds the position here. */
extern void sent_range_extend(Oid sequence, FormData_pg_sequence_data position);
/* Returns false if a further position may have been sent. */
extern bool sent_range_ends_by(Oid sequence, FormData_pg_sequence_data position, bool is_ascending);

#endif /* PAXOSKV_PRIMARY_CAPTURE_SENT_RANGES_H */
