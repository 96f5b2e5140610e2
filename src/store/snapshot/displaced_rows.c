/*
 * displaced_rows.c - compares a stopped node's rows before and after a snapshot is loaded, and saves what the snapshot lacks.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/resowner.h"

#include "store/catalog/store_tables.h"
#include "store/shared/shmem.h"
#include "store/snapshot/displaced_rows.h"

#define OLD_ROWS "pg_temp.\"paxoskv: rows before the snapshot\""

/* The store's own partitions hold nothing that a client has written. */
#define KEYS                                                                                                 \
	"(SELECT partition, key, value, revision FROM paxoskv.kv "                                               \
	"WHERE partition <> ALL ('{paxoskv:cluster,paxoskv:commits,paxoskv:history,paxoskv:leases}'))"

static uint64 slot;

static uint64 run(const char *sql)
{
	uint64 rows;

	SPI_connect();
	if (SPI_execute(sql, false, 0) < 0)
		elog(ERROR, "could not run \"%s\"", sql);
	rows = SPI_processed;
	SPI_finish();
	return rows;
}

/* A damaged table is one reason for a snapshot, and must not prevent it.  A full disk or a lock fails the load as usual. */
static void copy_rows(void)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		(void) run("INSERT INTO " OLD_ROWS " SELECT row_to_json(t.*)::text FROM " KEYS " AS t");
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		ErrorData *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
		CurrentResourceOwner = owner;
		if (table_error_judge(error->sqlerrcode) == TABLE_ERROR_PASSES &&
			error->sqlerrcode != ERRCODE_IO_ERROR)
			ReThrowError(error);
		ereport(WARNING, (errmsg("paxoskv could not save the old rows of paxoskv.kv: %s", error->message)));
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
}

bool displaced_begin(void)
{
	bool stopped;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	stopped = paxos_shared->report.stopped || pg_atomic_read_u32(&paxos_shared->state.diverged) != 0;
	LWLockRelease(paxos_shared->status_lock);
	if (!stopped)
		return false;
	slot = pg_atomic_read_u64(&paxos_shared->applied_slot);
	(void) run("CREATE TABLE " OLD_ROWS " (data text COLLATE \"C\")");
	copy_rows();
	return true;
}

void displaced_end(void)
{
	uint64 n;

	(void) run("ANALYZE " OLD_ROWS);
	(void) run("DELETE FROM " OLD_ROWS " WHERE data IN (SELECT row_to_json(t.*)::text FROM " KEYS " AS t)");
	if (run("SELECT FROM " OLD_ROWS " LIMIT 1") == 0)
		return;
	if (!OidIsValid(get_relname_relid("displaced_rows", get_namespace_oid(PAXOSKV_SCHEMA, false))))
		(void) run(CREATE_DISPLACED_ROWS);
	n = run(psprintf("INSERT INTO paxoskv.displaced_rows SELECT now(), " UINT64_FORMAT
					 ", 'paxoskv.kv', data::json FROM " OLD_ROWS,
					 slot));
	ereport(LOG,
			(errmsg("paxoskv is saving %llu rows replaced by the snapshot in table paxoskv.displaced_rows",
					(unsigned long long) n),
			 errhint("Check whether the cluster needs any of these rows, and then drop the table.")));
}
