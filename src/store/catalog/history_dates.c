/*
 * history_dates.c - gives the changes of some keys dates that rise with their revisions (K18).
 *
 * A stored date is the clock of the node that took the write.  The longest sequence of plausible dates that does not fall is trusted, and
 * each of the others is moved just far enough to lie between its neighbors.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/timestamp.h"

#include "store/catalog/history_dates.h"

#define EPOCH_US ((POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY)

typedef struct DatedRevision
{
	uint64 revision;
	TimestampTz date;
	int64 previous; /* in the longest sequence that ends here, or -1 */
} DatedRevision;

struct HistoryDates
{
	DatedRevision *items; /* by revision */
	int64 n;
	int64 capacity;
};

static int compare_revisions(const void *left, const void *right)
{
	const DatedRevision *a = left;
	const DatedRevision *b = right;

	return (a->revision > b->revision) - (a->revision < b->revision);
}

/* All keys of a command have the same revision, so this often frees most of the array. */
static void sort_and_merge(HistoryDates *dates)
{
	int64 n = 0;

	qsort(dates->items, dates->n, sizeof(DatedRevision), compare_revisions);
	for (int64 i = 0; i < dates->n; i++)
		if (n == 0 || dates->items[i].revision != dates->items[n - 1].revision)
			dates->items[n++] = dates->items[i];
		else
			dates->items[n - 1].date = Min(dates->items[n - 1].date, dates->items[i].date);
	dates->n = n;
}

static void add_change(const KeyChange *change, void *argument)
{
	HistoryDates *dates = argument;

	if (dates->n == dates->capacity)
	{
		sort_and_merge(dates);
		dates->capacity = Max(dates->capacity, 2 * dates->n);
		dates->items = repalloc_huge(dates->items, dates->capacity * sizeof(DatedRevision));
	}
	dates->items[dates->n++] = (DatedRevision){change->revision, change->changed_at_us - EPOCH_US, -1};
}

/*
 * No change lies in the future, nor before a floor that was written earlier.  If the floor itself lies in the future, either it or this
 * node's clock is wrong, and neither is a guide.
 */
static bool is_plausible(const DatedRevision *item, const KeptHistory *kept, TimestampTz now)
{
	TimestampTz floor_date = kept->floor_date_us - EPOCH_US;

	return floor_date > now ||
		   (item->date <= now && (item->revision <= kept->floor_revision || item->date >= floor_date));
}

/* Links the longest sequence of plausible dates that does not fall, and returns its last position, or -1. */
static int64 find_trusted(HistoryDates *dates, const KeptHistory *kept, TimestampTz now)
{
	/* Of the sequences with each length, this has the one that ends with the earliest date. */
	int64 *ends = palloc_extended(dates->n * sizeof(int64), MCXT_ALLOC_HUGE);
	int64 longest = 0;

	for (int64 i = 0; i < dates->n; i++)
	{
		int64 low = 0;

		if (!is_plausible(&dates->items[i], kept, now))
			continue;
		for (int64 high = longest; low < high;)
			if (dates->items[ends[(low + high) / 2]].date <= dates->items[i].date)
				low = (low + high) / 2 + 1;
			else
				high = (low + high) / 2;
		dates->items[i].previous = low > 0 ? ends[low - 1] : -1;
		ends[low] = i;
		longest = Max(longest, low + 1);
	}
	return longest > 0 ? ends[longest - 1] : -1;
}

HistoryDates *history_dates_read(const KeptHistory *kept, const KeyRange *keys)
{
	HistoryDates *dates = palloc(sizeof(*dates));
	/* A change from the future is dated just before now(), so that a read as of now() has it. */
	TimestampTz next = GetCurrentTransactionStartTimestamp();
	int64 trusted;

	*dates = (HistoryDates){.items = palloc(64 * sizeof(DatedRevision)), .capacity = 64};
	add_change(&(KeyChange){.revision = kept->floor, .changed_at_us = kept->floor_date_us}, dates);
	history_walk(keys, add_change, dates);
	sort_and_merge(dates);
	trusted = find_trusted(dates, kept, GetCurrentTimestamp());
	for (int64 i = dates->n - 1; i >= 0; i--)
		if (i == trusted)
		{
			next = dates->items[i].date;
			trusted = dates->items[i].previous;
		}
		else
		{
			next--;
			dates->items[i].date = Min(dates->items[i].date, next);
		}
	/* With equal dates, the earlier version could not be read as of any time. */
	for (int64 i = 1; i < dates->n; i++)
		dates->items[i].date = Max(dates->items[i].date, dates->items[i - 1].date + 1);
	return dates;
}

TimestampTz history_date_of(const HistoryDates *dates, uint64 revision)
{
	const DatedRevision *item = bsearch(&(DatedRevision){.revision = revision}, dates->items, dates->n,
										sizeof(DatedRevision), compare_revisions);

	if (item == NULL)
		elog(ERROR, "revision %llu of a history has no date", (unsigned long long) revision);
	return item->date;
}

uint64 history_revision_at(const HistoryDates *dates, TimestampTz time)
{
	int64 n = dates->n;

	while (n > 0 && dates->items[n - 1].date > time)
		n--;
	return n > 0 ? dates->items[n - 1].revision : 0;
}
