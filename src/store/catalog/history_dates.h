/*
 * history_dates.h - gives the changes of some keys dates that rise with their revisions (K18).
 */
#ifndef PAXOSKV_CATALOG_HISTORY_DATES_H
#define PAXOSKV_CATALOG_HISTORY_DATES_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "store/catalog/history_rows.h"

typedef struct HistoryDates HistoryDates;

/* Reads the changes of the keys in the active snapshot, and the floor of their history. */
extern HistoryDates *history_dates_read(const KeptHistory *kept, const KeyRange *keys);
/* The revision must be the floor, or that of such a change. */
extern TimestampTz history_date_of(const HistoryDates *dates, uint64 revision);
/* Returns the last of those revisions whose date is no later, or 0. */
extern uint64 history_revision_at(const HistoryDates *dates, TimestampTz time);

#endif /* PAXOSKV_CATALOG_HISTORY_DATES_H */
