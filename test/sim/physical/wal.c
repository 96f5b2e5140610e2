/*
 * wal.c - the tree of all WAL records, and data directories.  Each record is one unit of LSN long.
 */
#include "sim.h"

static struct record records[RECORDS_MAX];

struct record *wal_append(Wal parent, uint32_t timeline, uint32_t writer)
{
	struct record *record = &records[world.n_records++];

	CONTROL_ASSERT(world.n_records < RECORDS_MAX);
	*record = parent != NULL ? *parent : (struct record){.checkpoint = record};
	if (record->position.timeline != timeline)
		record->fork = parent;
	record->position = (struct wal_position){timeline, lsn_of(parent) + 1};
	record->parent = parent;
	record->writer = writer;
	record->number = world.n_records - 1;
	return record;
}

Wal wal_at(Wal wal, uint64_t lsn)
{
	while (lsn_of(wal) > lsn)
		wal = wal->parent;
	return wal;
}

Wal wal_common(Wal a, Wal b)
{
	while (a != b)
		if (lsn_of(a) > lsn_of(b))
			a = a->parent;
		else
			b = b->parent;
	return a;
}

bool wal_is_prefix(Wal a, Wal b)
{
	return wal_at(b, lsn_of(a)) == a;
}

/* What a primary can tell from its history file. */
bool wal_has_position(Wal wal, struct wal_position position)
{
	struct wal_position ends[512];
	uint32_t n = 0;

	for (; wal != NULL && n < 512; wal = wal->fork)
		ends[n++] = wal->position;
	return position_is_in_history(position, ends, n);
}

struct data data_at(uint64_t system_id, Wal checkpoint, Wal end)
{
	return (struct data){.system_id = system_id,
						 .written = end,
						 .flushed = end,
						 .checkpoint = checkpoint,
						 .needed = end,
						 .pages = end,
						 .newest_timeline = end->position.timeline,
						 .oldest_lsn = lsn_of(checkpoint)};
}

struct data data_of_new_system(void)
{
	Wal first = wal_append(NULL, 1, 0);
	struct data data = data_at(++world.last_id, first, first);

	data.is_replaceable = true;
	return data;
}
