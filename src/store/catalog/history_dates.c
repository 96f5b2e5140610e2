/*
 * history_dates.c - gives the changes of some keys dates that rise with their revisions (K18).
 *
 * A stored date is the clock of the node that took the write.  The longest sequence of plausible dates that does not fall is trusted, and
 * each of the others is moved just far enough to lie between its neighbors.
 *
 * The keys of a range may have been written in different shards, whose revisions are unrelated.  Changes from before their history's floor was
 * created and dated are therefore *settled*: they keep their dates, and count as made at any time that can be read.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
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
	int64 n_sorted;
	const KeptHistory *kept;
	bool is_one_key;
	TimestampTz now;
	TimestampTz floor_date;
	TimestampTz earliest;
	uint64 last_settled;
	uint64 last_unrecorded; /* of the changes that are not settled */
	Witness start;
	List *witnesses; /* NIL until they are needed */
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
	int64 n = dates->n_sorted;

	qsort(dates->items + n, dates->n - n, sizeof(DatedRevision), compare_revisions);
	for (int64 i = n; i < dates->n; i++)
		if (n == 0 || dates->items[i].revision != dates->items[n - 1].revision)
			dates->items[n++] = dates->items[i];
		else
			dates->items[n - 1].date = Min(dates->items[n - 1].date, dates->items[i].date);
	dates->n = n;
}

static bool is_settled(const HistoryDates *dates, const KeyChange *change)
{
	return !dates->is_one_key && change->revision <= dates->kept->create_revision &&
		   change->changed_at_us - EPOCH_US <= Min(dates->floor_date, dates->now);
}

static bool add_change(const KeyChange *change, void *argument)
{
	HistoryDates *dates = argument;

	if (dates->n_sorted > 0 && change->revision <= dates->items[dates->n_sorted - 1].revision)
		return true;
	if (is_settled(dates, change))
	{
		dates->last_settled = Max(dates->last_settled, change->revision);
		return true;
	}
	if (!change->is_recorded)
		dates->last_unrecorded = Max(dates->last_unrecorded, change->revision);
	if (dates->n == dates->capacity)
	{
		sort_and_merge(dates);
		dates->capacity = Max(dates->capacity, 2 * dates->n);
		dates->items = repalloc_huge(dates->items, dates->capacity * sizeof(DatedRevision));
	}
	dates->items[dates->n++] = (DatedRevision){change->revision, change->changed_at_us - EPOCH_US, -1};
	return true;
}

/*
 * The stored dates of the keys that this session has read last.  Those after the floor never change, and reading them takes a walk over all
 * versions.  Those up to the floor stay valid until the history is trimmed.
 */
static struct
{
	char *subject;
	DatedRevision *items;
	int64 n;
	uint64 floor_revision; /* see lasting_floor() */
	uint64 last_settled;
	uint64 last_unrecorded;
} known;

/* Returns the revision of the floor's row, or 0 if its date is in the future, because more changes can then become settled. */
static uint64 lasting_floor(const HistoryDates *dates)
{
	return dates->floor_date <= dates->now ? dates->kept->floor_revision : 0;
}

/* Begins with the known dates, and reads those through the floor again if they may have changed.  Returns the last revision that needs no walk. */
static uint64 add_known(HistoryDates *dates, const KeyRange *keys)
{
	uint64 floor = Max(dates->kept->floor, dates->kept->create_revision);
	int64 first = 0;

	if (known.floor_revision != 0 && known.floor_revision == lasting_floor(dates))
	{
		dates->last_settled = known.last_settled;
		dates->last_unrecorded = known.last_unrecorded;
	}
	else
	{
		history_walk(keys, 0, floor, ALL_KEYS, add_change, dates);
		sort_and_merge(dates);
		while (first < known.n && known.items[first].revision <= floor)
			first++;
	}
	dates->capacity += known.n - first;
	dates->items = repalloc_huge(dates->items, dates->capacity * sizeof(DatedRevision));
	memcpy(dates->items + dates->n, known.items + first, (known.n - first) * sizeof(DatedRevision));
	dates->n_sorted = dates->n += known.n - first;
	return known.n > 0 ? Max(known.items[known.n - 1].revision, floor) : floor;
}

static void remember(const HistoryDates *dates, const char *subject)
{
	static MemoryContext memory = NULL;

	if (memory == NULL)
		memory = AllocSetContextCreate(TopMemoryContext, "paxoskv history dates", ALLOCSET_SMALL_SIZES);
	known.subject = NULL;
	MemoryContextReset(memory);
	known.n = dates->n;
	known.floor_revision = lasting_floor(dates);
	known.last_settled = dates->last_settled;
	known.last_unrecorded = dates->last_unrecorded;
	known.items = memcpy(MemoryContextAllocHuge(memory, known.n * sizeof(DatedRevision)), dates->items,
						 known.n * sizeof(DatedRevision));
	known.subject = MemoryContextStrdup(memory, subject);
}

/*
 * The cache key includes the history's creation revision and the apply worker's start time, so re-creating the history or replacing the
 * node's data invalidates the cache.  A move can add changes with older revisions, but it also renews the creation revision (K13).
 */
static void read_stored_dates(HistoryDates *dates, const KeyRange *keys)
{
	KeyRange records = history_records_range(keys);
	const char *subject =
		psprintf(UINT64_FORMAT " " INT64_FORMAT " %d %u %s%s", dates->kept->create_revision,
				 dates->start.date, dates->is_one_key, records.start_length, records.start, records.end);

	if (known.subject != NULL && strcmp(known.subject, subject) == 0)
		history_walk(keys, add_known(dates, keys), HISTORY_END, RECORDED_KEYS, add_change, dates);
	else
		history_walk(keys, 0, HISTORY_END, ALL_KEYS, add_change, dates);
	sort_and_merge(dates);
	remember(dates, subject);
}

/* No change lies in the future, nor before a floor that was written earlier, unless that floor lies in the future itself. */
static bool is_plausible(const HistoryDates *dates, const DatedRevision *item)
{
	return item->date <= dates->now && (item->revision <= dates->kept->floor_revision ||
										item->date >= dates->floor_date || dates->floor_date > dates->now);
}

static void add_witness(HistoryDates *dates, uint64 revision, TimestampTz date)
{
	Witness *witness = palloc(sizeof(*witness));

	*witness = (Witness){revision, date};
	dates->witnesses = lappend(dates->witnesses, witness);
}

/* The keeper writes a mark now and then for as long as there is a history (K12).  The start of apply covers the time before the first one. */
static void read_witnesses(HistoryDates *dates)
{
	KeyRange marks =
		key_range_of_prefix(LEASES_PARTITION, strlen(LEASES_PARTITION), "mark/", strlen("mark/"));
	KvScan scan;

	add_witness(dates, dates->start.revision, dates->start.date);
	kv_scan_begin(&scan, &marks, GetActiveSnapshot());
	while (kv_scan_next(&scan))
	{
		uint64 through;

		(void) lease_read_number(scan.key + marks.start_length, scan.key_length - marks.start_length,
								 &through);
		add_witness(dates, through, DatumGetTimestampTz(scan.columns[KV_WRITTEN_AT - 1]));
	}
	kv_scan_end(&scan);
}

/* Returns the earliest date within the bounds at which the revision is known to have existed, or else the upper bound. */
static TimestampTz witnessed_date(HistoryDates *dates, uint64 revision, TimestampTz after, TimestampTz until)
{
	ListCell *cell;

	if (dates->witnesses == NIL)
		read_witnesses(dates);
	foreach (cell, dates->witnesses)
	{
		const Witness *witness = lfirst(cell);

		if (witness->revision >= revision && witness->date > after)
			until = Min(until, witness->date);
	}
	return until;
}

/* Links the longest sequence of plausible dates that does not fall, and returns its last position, or -1. */
static int64 find_trusted(HistoryDates *dates)
{
	/* Of the sequences with each length, this has the one that ends with the earliest date. */
	int64 *ends = palloc_extended(dates->n * sizeof(int64), MCXT_ALLOC_HUGE);
	int64 longest = 0;

	for (int64 i = 0; i < dates->n; i++)
	{
		int64 low = longest > 0 && dates->items[ends[longest - 1]].date <= dates->items[i].date ? longest : 0;

		if (!is_plausible(dates, &dates->items[i]))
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

/*
 * Whatever is missing precedes the floor's date.  If that is in the future, a later change is the better bound.  Otherwise an earlier date of
 * such a change may come from a slow clock, and is not trusted.
 */
static TimestampTz find_earliest(HistoryDates *dates)
{
	uint64 floor = Max(dates->kept->floor, dates->kept->create_revision);
	TimestampTz earliest = dates->floor_date;

	if (earliest > dates->now)
		earliest = witnessed_date(dates, floor, DT_NOBEGIN, GetCurrentTransactionStartTimestamp());
	for (int64 i = 0; i < dates->n; i++)
		if (dates->items[i].revision <= dates->last_unrecorded)
			earliest = Max(earliest, dates->items[i].date);
		else if (dates->items[i].revision > floor)
			return dates->floor_date > dates->now ? Min(earliest, dates->items[i].date) : earliest;
	return earliest;
}

HistoryDates *history_dates_read(const KeptHistory *kept, const KeyRange *keys, bool is_one_key,
								 Witness start)
{
	HistoryDates *dates = palloc(sizeof(*dates));
	/* A change from the future is dated before now(), so that a read as of now() has it. */
	TimestampTz next = GetCurrentTransactionStartTimestamp();
	TimestampTz first;
	int64 trusted;

	*dates = (HistoryDates){.items = palloc(64 * sizeof(DatedRevision)),
							.capacity = 64,
							.kept = kept,
							.is_one_key = is_one_key,
							.start = start,
							.now = GetCurrentTimestamp(),
							.floor_date = kept->floor_date_us - EPOCH_US};
	first = dates->floor_date <= dates->now ? dates->floor_date : DT_NOBEGIN;
	read_stored_dates(dates, keys);
	trusted = find_trusted(dates);
	for (int64 i = dates->n - 1; i >= 0; i--)
		if (i == trusted)
		{
			next = dates->items[i].date;
			trusted = dates->items[i].previous;
		}
		else
		{
			next--;
			if (dates->items[i].date > dates->now)
				next = witnessed_date(dates, dates->items[i].revision,
									  trusted >= 0 ? dates->items[trusted].date : first, next);
			dates->items[i].date = Min(dates->items[i].date, next);
		}
	/* With equal dates, the earlier version could not be read as of any time. */
	for (int64 i = 1; i < dates->n; i++)
		dates->items[i].date = Max(dates->items[i].date, dates->items[i - 1].date + 1);
	dates->earliest = find_earliest(dates);
	return dates;
}

TimestampTz history_date_of(const HistoryDates *dates, const KeyChange *change)
{
	const DatedRevision *item;

	if (is_settled(dates, change))
		return change->changed_at_us - EPOCH_US;
	item = bsearch(&(DatedRevision){.revision = change->revision}, dates->items, dates->n,
				   sizeof(DatedRevision), compare_revisions);
	if (item == NULL)
		elog(ERROR, "revision %llu of a history has no date", (unsigned long long) change->revision);
	return item->date;
}

TimestampTz history_earliest_date(const HistoryDates *dates)
{
	return dates->earliest;
}

uint64 history_revision_at(const HistoryDates *dates, TimestampTz time)
{
	int64 n = dates->n;

	while (n > 0 && dates->items[n - 1].date > time)
		n--;
	return Max(dates->last_settled, n > 0 ? dates->items[n - 1].revision : 0);
}
