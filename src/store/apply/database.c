/*
 * database.c - the apply worker's way to its tables: the database, its settings there, the extension.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_database.h"
#include "commands/extension.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "store/apply/worker.h"
#include "store/catalog/store_tables.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

/* Looks the database up in a worker that is bound to none: by a scan, as autovacuum does. */
static Oid find_database(void)
{
	Relation relation;
	TableScanDesc scan;
	HeapTuple tuple;
	Oid found = InvalidOid;

	worker_begin_transaction("looking for the store's database");
	(void) GetTransactionSnapshot();
	relation = table_open(DatabaseRelationId, AccessShareLock);
	scan = table_beginscan_catalog(relation, 0, NULL);
	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		Form_pg_database database = (Form_pg_database) GETSTRUCT(tuple);

		if (strcmp(NameStr(database->datname), paxoskv_database) == 0)
			found = database->oid;
	}
	table_endscan(scan);
	table_close(relation, AccessShareLock);
	worker_end_transaction();
	return found;
}

/* A worker connects once in its life: this one waits for the database, the next one connects to it. */
static void look_for_database(ApplyWorker *apply)
{
	PaxosShared *shared = paxos_shared;
	char detail[NAMEDATALEN + 80];
	bool said = false;
	Oid oid;

	BackgroundWorkerInitializeConnection(NULL, NULL, 0);
	snprintf(detail, sizeof(detail), "Database \"%s\" does not exist.", paxoskv_database);
	while (!OidIsValid(oid = find_database()))
	{
		if (!said)
			ereport(LOG, (errmsg("paxoskv is waiting for database \"%s\" to be created", paxoskv_database)));
		said = true;
		apply_report(apply, DATABASE_MISSING, false, detail);
		apply_wait(APPLY_MISSING_POLL_MS);
		(void) worker_reload_settings();
	}
	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	shared->database_oid = oid;
	LWLockRelease(shared->status_lock);
	proc_exit(1);
}

void apply_connect(ApplyWorker *apply)
{
	PaxosShared *shared = paxos_shared;
	bool tried;
	Oid oid;

	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	tried = shared->by_name;
	oid = shared->database_oid;
	shared->by_name = true;
	shared->database_oid = InvalidOid;
	LWLockRelease(shared->status_lock);
	if (OidIsValid(oid))
		BackgroundWorkerInitializeConnectionByOid(oid, InvalidOid, BGWORKER_BYPASS_ALLOWCONN);
	else if (!tried)
		BackgroundWorkerInitializeConnection(paxoskv_database, NULL, BGWORKER_BYPASS_ALLOWCONN);
	else
		look_for_database(apply);
	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	shared->by_name = false;
	LWLockRelease(shared->status_lock);
}

/*
 * A command that locks several tables may wait for apply while apply waits for it.  Whoever finds that out, after
 * deadlock_timeout, is the one that fails: apply gives up before, and tries again.
 */
static const char *lock_timeout(void)
{
	static char text[16];

	snprintf(text, sizeof(text), "%dms", Min(Max(DeadlockTimeout / 2, 1), 1000));
	return text;
}

void apply_override_settings(void)
{
	const WorkerSetting settings[] = {
		{"synchronous_commit", "off"},
		{"lock_timeout", lock_timeout()},
		{"temp_file_limit", "-1"}, /* a clear of many rows must not stop at it, again and again */
		{"max_parallel_workers_per_gather", "0"},
		{"plan_cache_mode", "force_generic_plan"},
		{"enable_seqscan", "off"},
		{"enable_hashjoin", "off"},
		{"enable_mergejoin", "off"},
		{"enable_nestloop", "on"},
		{"enable_indexscan", "on"},
		{"jit", "off"},
	};

	worker_override_settings(settings, lengthof(settings));
}

Oid apply_find_extension(void)
{
	Oid extension;

	worker_begin_transaction("looking for the extension");
	PushActiveSnapshot(GetTransactionSnapshot());
	extension = get_extension_oid(PAXOSKV_EXTENSION, true);
	PopActiveSnapshot();
	worker_end_transaction();
	return extension;
}

void apply_wait_for_extension(ApplyWorker *apply)
{
	char detail[NAMEDATALEN + 100];
	bool said = false;

	if (GetDatabaseEncoding() != PG_UTF8)
	{
		snprintf(detail, sizeof(detail), "Database \"%s\" does not have encoding UTF8.", paxoskv_database);
		ereport(LOG, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					  errmsg("paxoskv requires a database with encoding UTF8"), errdetail("%s", detail)));
		apply_report(apply, DATABASE_MISSING, true, detail);
		for (;;)
			apply_wait(-1);
	}
	snprintf(detail, sizeof(detail), "Extension paxoskv has not been created in database \"%s\".",
			 paxoskv_database);
	while (!OidIsValid(apply->extension = apply_find_extension()))
	{
		if (!said)
		{
			ereport(LOG, (errmsg("paxoskv is waiting for its extension to be created in database \"%s\"",
								 paxoskv_database),
						  errhint("Run CREATE EXTENSION paxoskv in that database.")));
			apply_report(apply, EXTENSION_MISSING, false, detail);
		}
		said = true;
		apply_wait(APPLY_MISSING_POLL_MS);
		(void) worker_reload_settings();
	}
}
