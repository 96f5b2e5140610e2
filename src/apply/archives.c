/*
 * archives.c - publishes the first slot that some archive lacks.
 */
#include "postgres.h"

#include "executor/spi.h"

#include "apply/archives.h"
#include "command/members.h"
#include "shared/shmem.h"

#define POSITIONS                                                                                            \
	"SELECT pg_catalog.split_part(value, ' ', 2) FROM paxoskv.kv WHERE partition OPERATOR(pg_catalog.=) "    \
	"'" MEMBERS_PARTITION "' AND pg_catalog.starts_with(key, '" ARCHIVE_KEY_PREFIX "')"

static bool keys_changed = false;

bool archives_note_key(const struct operation *operation)
{
	if (!is_own_key_with_prefix(operation, ARCHIVE_KEY_PREFIX))
		return false;
	keys_changed = true;
	return true;
}

/* This need not wait for the commit: the command is chosen, so the archive does have these entries. */
void archives_publish(bool always)
{
	uint64 first = 0;

	if (!keys_changed && !always)
		return;
	SPI_connect();
	if (SPI_execute(POSITIONS, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the positions of the archives");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		const char *position = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);
		uint64 next = position != NULL ? strtou64(position, NULL, 10) + 1 : 1;

		first = first == 0 ? next : Min(first, next);
	}
	SPI_finish();
	pg_atomic_write_u64(&paxos_shared->backup.first_unarchived, first);
	keys_changed = false;
}
