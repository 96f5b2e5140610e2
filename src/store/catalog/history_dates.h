/*
 * history_dates.h - gives the changes of some keys dates that rise with their revisions (K18).
 */
#ifndef PAXOSKV_CATALOG_HISTORY_DATES_H
#define PAXOSKV_CATALOG_HISTORY_DATES_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "store/catalog/history_rows.h"

typedef struct HistoryDates HistoryDates;

/* A revision that had been applied at that date. */
typedef struct Witness
{
	uint64 revision;
	TimestampTz date;
} Witness;

/* Reads the changes of the keys in the active snapshot.  "start" describes the start of apply on this node. */
extern HistoryDates *history_dates_read(const KeptHistory *kept, const KeyRange *keys, bool is_one_key,
										Witness start);
/* The change must be one of those. */
extern TimestampTz history_date_of(const HistoryDates *dates, const KeyChange *change);
/* Returns the date from which on no change of the keys is missing. */
extern TimestampTz history_earliest_date(const HistoryDates *dates);
/* Returns the revision of their last change whose date is no later, or 0.  For a range, the time must not precede the earliest date. */
extern uint64 history_revision_at(const HistoryDates *dates, TimestampTz time);

#endif /* PAXOSKV_CATALOG_HISTORY_DATES_H */
