/*
 * misplaced_rows.c - moves rows into the hash partitions in which this node looks for them.
 *
 * An enum is hashed by the OIDs of its labels, which version 0.4.0 kept neither on secondaries nor in backups.  A load cannot move the
 * rows, because the transactions that follow it name the old partitions.  The primary can, and the secondaries replay that.
 */
#include "postgres.h"

#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "primary/catalogs/description.h"
#include "primary/copies/misplaced_rows.h"
#include "primary/identity.h"
#include "primary/objects.h"
#include "shared/workers.h"

#define FIND_MISPLACED                                                                                       \
	"SELECT format('SELECT FROM %s WHERE NOT (%s) LIMIT 1', $1::oid::regclass, "                             \
	"pg_get_partition_constraintdef($1::oid))"
/* An update through the root moves a row that violates its partition's constraint, even if it changes nothing. */
#define MOVE_MISPLACED                                                                                       \
	"SELECT format('UPDATE %s SET %I = %I WHERE tableoid = %s AND NOT (%s)', attrelid::regclass, "           \
	"attname, attname, $1::oid, pg_get_partition_constraintdef($1::oid)) FROM pg_attribute "                 \
	"WHERE attrelid = pg_partition_root($1::oid) AND attnum > 0 AND NOT attisdropped "                       \
	"AND attgenerated = '' AND attidentity = '' ORDER BY attnum LIMIT 1"

/* Runs the statement that the query generates for a partition, and returns its row count.  A key can call users' functions (M16). */
static uint64 run_as_owner(Oid table, const char *query, Oid partition)
{
	const char *sql = linitial(catalog_query(query, psprintf("%u", partition)));
	Identity identity = replay_become_found((TableOwner){relation_owner(table), true});
	int security;
	Oid owner;
	uint64 n_rows;

	GetUserIdAndSecContext(&owner, &security);
	SetUserIdAndSecContext(owner, security | SECURITY_NOFORCE_RLS);
	SPI_connect();
	if (SPI_execute(sql, false, 0) < 0)
		elog(ERROR, "could not run \"%s\"", sql);
	n_rows = SPI_processed;
	SPI_finish();
	replay_restore(identity);
	return n_rows;
}

/* Queries would miss rows and accept duplicate keys, so they are locked out as soon as one misplaced row is found. */
static uint64 move_rows(Oid table)
{
	uint64 n_moved = 0;
	ListCell *cell;

	foreach (cell, find_all_inheritors(table, AccessShareLock, NULL))
	{
		Oid partition = lfirst_oid(cell);
		Oid root;

		if (get_rel_relkind(partition) != RELKIND_RELATION ||
			run_as_owner(partition, FIND_MISPLACED, partition) == 0)
			continue;
		root = llast_oid(get_partition_ancestors(partition));
		LockRelationOid(root, AccessExclusiveLock);
		n_moved += run_as_owner(root, MOVE_MISPLACED, partition);
	}
	return n_moved;
}

static void repair_table(void *argument)
{
	/* The planner must not assume that rows satisfy their partition's constraint. */
	static const WorkerSetting settings[] = {
		{"lock_timeout", "0"}, {"constraint_exclusion", "off"}, {"enable_partition_pruning", "off"}};
	Oid table = *(Oid *) argument;
	uint64 n_moved;

	worker_begin_transaction("checking hash partitions");
	for (int i = 0; i < (int) lengthof(settings); i++)
		(void) set_config_option(settings[i][0], settings[i][1], PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
								 true, 0, false);
	PushActiveSnapshot(GetTransactionSnapshot());
	LockRelationOid(table, AccessShareLock);
	if ((n_moved = move_rows(table)) > 0)
		ereport(LOG,
				(errmsg("paxoskv is moving " UINT64_FORMAT " rows of table \"%s\" to other hash partitions",
						n_moved, get_rel_name(table))));
	PopActiveSnapshot();
	worker_end_transaction();
}

void misplaced_rows_move(void)
{
	List *tables = NIL;
	List *names = NIL;
	ListCell *cell;

	worker_begin_transaction("checking hash partitions");
	MemoryContextSwitchTo(TopMemoryContext);
	foreach (cell, catalog_query("SELECT partrelid FROM pg_partitioned_table WHERE partstrat = 'h'", NULL))
	{
		Oid table = atooid(lfirst(cell));

		if (!relation_is_replicated(table) || describe_hash_key(table)[0] == '\0')
			continue;
		tables = lappend_oid(tables, table);
		names = lappend(names, psprintf("%s", get_rel_name(table)));
	}
	worker_end_transaction();
	foreach (cell, tables)
	{
		ErrorData *error = worker_try(repair_table, &lfirst_oid(cell));

		if (error != NULL)
			ereport(WARNING,
					(errcode(error->sqlerrcode),
					 errmsg("paxoskv could not move rows of table \"%s\" to their hash partitions: %s",
							(char *) list_nth(names, foreach_current_index(cell)), error->message),
					 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
					 errhint("Remove the cause, and call paxos_verify() to retry.")));
	}
}
