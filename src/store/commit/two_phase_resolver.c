/*
 * two_phase_resolver.c - a background worker that finishes transactions left prepared by a crash or a lost
 * majority (see two_phase.h).
 *
 * It fences each transaction's request ID, so that a command that has not been applied yet never will be
 * (O4).  After that, the commit record tells whether the keys were written.  When no transaction is left, the
 * worker deletes obsolete commit records and exits.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/request_history.h"
#include "store/commit/two_phase.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

#define RETRY_MS 1000

/* The maximum number of commit records that one command deletes. */
#define RECORDS_MAX 1000

static const char *const prepared_query =
	"SELECT gid FROM pg_catalog.pg_prepared_xacts "
	"WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database() "
	"AND pg_catalog.starts_with(gid, '" PREPARED_PREFIX "')";
/*
 * pg_prepared_xacts is read after the query's snapshot was taken.  A transaction is prepared before its
 * record is written, so if the record is visible and the transaction is not listed, it has ended.
 */
static const char *const records_query =
	"SELECT key FROM paxoskv.kv WHERE partition OPERATOR(pg_catalog.=) '" COMMITS_PARTITION "' "
	"AND pg_catalog.starts_with(key, $1) " /* this node's */
	"AND NOT EXISTS (SELECT FROM pg_catalog.pg_prepared_xacts WHERE gid OPERATOR(pg_catalog.=) key) LIMIT $2";

/* Runs one of the queries in its own transaction, and returns the names, allocated in "context". */
static List *find_names(const char *query, MemoryContext context)
{
	Oid types[2] = {TEXTOID, INT4OID};
	Datum values[2] = {CStringGetTextDatum(psprintf(PREPARED_PREFIX "%d:", paxoskv_node_id)),
					   Int32GetDatum(RECORDS_MAX)};
	List *names = NIL;

	worker_begin_transaction("looking for prepared transactions");
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	if (SPI_execute_with_args(query, 2, types, values, NULL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for prepared transactions");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		MemoryContext outer = MemoryContextSwitchTo(context);

		names = lappend(names, pstrdup(SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1)));
		MemoryContextSwitchTo(outer);
	}
	SPI_finish();
	PopActiveSnapshot();
	worker_end_transaction();
	return names;
}

/* ---------------------------------------------------------------- one transaction */

/*
 * The table is locked before the MVCC snapshot is taken.  If the loader replaced its contents in between, an
 * older MVCC snapshot would not see the new rows.
 */
static bool has_record(const char *name)
{
	Relation table = store_open_table("kv");
	uint64 revision;

	PushActiveSnapshot(GetLatestSnapshot());
	revision = client_revision_of_key(COMMITS_PARTITION, strlen(COMMITS_PARTITION), name, strlen(name));
	PopActiveSnapshot();
	table_close(table, AccessShareLock);
	return revision > 0;
}

static void settle(const char *name)
{
	struct fence fence = {.request_id = name, .request_id_length = (uint32) strlen(name)};
	bool committed;

	worker_begin_transaction("settling a prepared transaction");
	/* An existing record decides without apply, which may be waiting for this very transaction. */
	committed = has_record(name);
	if (!committed)
	{
		client_give_up(&fence);
		client_wait_for_read(READ_LINEARIZABLE);
		committed = has_record(name);
	}
	FinishPreparedTransaction(name, committed);
	ereport(LOG,
			(errmsg("paxoskv %s prepared transaction \"%s\"", committed ? "committed" : "rolled back", name),
			 errdetail("Its session had not learned whether the transaction's writes to keys took effect.")));
	worker_end_transaction();
}

/* Returns false if the transaction has to be tried again.  One that its session still holds is skipped. */
static bool try_to_settle(const char *name)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool done = false;

	if (prepared_is_held(name))
		return true;
	PG_TRY();
	{
		settle(name);
		done = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		EmitErrorReport();
		FlushErrorState();
		AbortCurrentTransaction();
		worker_is_idle();
	}
	PG_END_TRY();
	prepared_release(name);
	MemoryContextSwitchTo(context);
	return done;
}

/* ---------------------------------------------------------------- records */

static void remove_records(const List *names)
{
	struct operation *operations = palloc0(list_length(names) * sizeof(struct operation));
	uint32 n = 0;
	ListCell *cell;

	Assert(list_length(names) <= RECORDS_MAX);

	foreach (cell, names)
		operations[n++] = (struct operation){.kind = OPERATION_DELETE,
											 .partition = COMMITS_PARTITION,
											 .partition_length = sizeof(COMMITS_PARTITION) - 1,
											 .key = lfirst(cell),
											 .key_length = (uint32) strlen(lfirst(cell))};
	worker_begin_transaction("removing commit records");
	if (n > 0)
		(void) command_submit(operations, n, NULL, 0);
	worker_end_transaction();
}

/* ---------------------------------------------------------------- main loop */

static long settle_all(void *state, bool has_new_settings)
{
	MemoryContext context = CurrentMemoryContext;
	bool has_failed = false;
	ListCell *cell;

	foreach (cell, find_names(prepared_query, context))
		has_failed |= !try_to_settle(lfirst(cell));
	if (has_failed)
		return RETRY_MS;
	/* Without a majority this fails, and the next run of the worker deletes the records. */
	remove_records(find_names(records_query, context));
	return WORKER_DONE;
}

void paxoskv_settle_main(Datum arg)
{
	worker_start(NULL);
	worker_loop(settle_all, NULL);
}
