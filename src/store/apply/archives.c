/*
 * archives.c - publishes the first slot that some archive or clone lacks.
 */
#include "postgres.h"

#include <time.h>

#include "executor/spi.h"
#include "utils/timestamp.h"

#include "store/apply/archives.h"
#include "libs/command/clone.h"
#include "libs/command/members.h"
#include "store/shared/shmem.h"

#define POSITIONS                                                                                            \
	"SELECT pg_catalog.split_part(value, ' ', 2), written_at, "                                              \
	"pg_catalog.starts_with(key, '" ARCHIVE_KEY_PREFIX CLONE_ARCHIVE_PREFIX "') "                            \
	"FROM paxoskv.kv WHERE partition OPERATOR(pg_catalog.=) "                                                \
	"'" MEMBERS_PARTITION "' AND pg_catalog.starts_with(key, '" ARCHIVE_KEY_PREFIX "')"

static bool keys_changed = false;

bool archives_note_key(const struct operation *operation)
{
	if (!is_own_key_with_prefix(operation, ARCHIVE_KEY_PREFIX))
		return false;
	keys_changed = true;
	return true;
}

static Datum column(uint64 row, int number)
{
	bool is_null;

	return SPI_getbinval(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, number, &is_null);
}

static void lower_to(uint64 *first, uint64 slot)
{
	*first = *first == 0 ? slot : Min(*first, slot);
}

/*
 * This need not wait for the commit: the command is chosen, so the archive does have these entries.  One expiry time is enough,
 * because each report of a running archiver leads here, and drops those that have fallen silent.
 */
void archives_publish(bool always)
{
	uint64 first = 0;
	uint64 for_archivers = 0;
	uint64 for_clones = 0;
	pg_time_t active_until = 0;

	if (!keys_changed && !always)
		return;
	SPI_connect();
	if (SPI_execute(POSITIONS, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the positions of the archives");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		const char *position = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);
		uint64 next = position != NULL ? strtou64(position, NULL, 10) + 1 : 1;
		pg_time_t until = timestamptz_to_time_t(DatumGetTimestampTz(column(i, 2))) + ARCHIVE_ACTIVE_SECONDS;
		bool is_clone = DatumGetBool(column(i, 3));

		if (!is_clone)
			lower_to(&first, next);
		if (until > time(NULL))
			lower_to(is_clone ? &for_clones : &for_archivers, next);
		active_until = Max(active_until, until);
	}
	SPI_finish();
	pg_atomic_write_u64(&paxos_shared->backup.first_unarchived, first);
	pg_atomic_write_u64(&paxos_shared->backup.first_for_archivers, for_archivers);
	pg_atomic_write_u64(&paxos_shared->backup.first_for_clones, for_clones);
	pg_atomic_write_u64(&paxos_shared->backup.active_until, (uint64) active_until);
	keys_changed = false;
}
