/*
 * misplaced_rows.c - moves rows into the hash partitions in which this node looks for them.
 *
 * An enum is hashed by the OIDs of its labels, which version 0.4.0 kept neither on secondaries nor in backups.  A load cannot move the
 * rows, because the transactions that follow it name the old partitions.  The primary can, and the secondaries replay that.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/tupconvert.h"
#include "access/xact.h"
#include "catalog/pg_inherits.h"
#include "executor/execPartition.h"
#include "executor/executor.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "frozen/logical/catalogs/description.h"
#include "frozen/logical/copies/misplaced_rows.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/objects.h"
#include "serving/term/term.h"
#include "store/shared/workers.h"

/* Ancestors come first, because a row may have to leave a hashed table that is itself a hash partition. */
#define HASHED_TABLES                                                                                        \
	"SELECT partrelid FROM pg_partitioned_table WHERE partstrat = 'h' "                                      \
	"ORDER BY (SELECT count(*) FROM pg_partition_ancestors(partrelid))"

typedef struct Repair
{
	ModifyTableState *state;        /* of the hashed table, for tuple routing */
	PartitionTupleRouting *routing; /* NULL if the rows are only counted */
	ResultRelInfo *partition;       /* the one that is being scanned */
	uint64 n_misplaced;
} Repair;

/* Partition keys and indexes can call users' functions (M16). */
static Identity become_owner(const ResultRelInfo *table)
{
	return replay_become_found((TableOwner){table->ri_RelationDesc->rd_rel->relowner, true});
}

static ResultRelInfo *result_of(Relation table)
{
	ResultRelInfo *result = makeNode(ResultRelInfo);

	InitResultRelInfo(result, table, 0, NULL, 0);
	return result;
}

/* Returns a new slot, with the columns in that table's order. */
static TupleTableSlot *convert_row(TupleTableSlot *row, const ResultRelInfo *table)
{
	TupleDesc columns = RelationGetDescr(table->ri_RelationDesc);
	TupleTableSlot *copy = MakeSingleTupleTableSlot(columns, &TTSOpsVirtual);
	TupleConversionMap *map = convert_tuples_by_name(row->tts_tupleDescriptor, columns);

	return map != NULL ? execute_attr_map_slot(map->attrMap, row, copy) : ExecCopySlot(copy, row);
}

/* The application has changed nothing, so no trigger, rule or CHECK may run.  The commit finds these writes without a trigger (M30). */
static void move_row(Repair *repair, TupleTableSlot *row)
{
	EState *executor = repair->state->ps.state;
	ResultRelInfo *table = repair->state->resultRelInfo;
	TupleTableSlot *routed = convert_row(row, table);
	ResultRelInfo *target = ExecFindPartition(repair->state, table, repair->routing, routed, executor);
	TupleTableSlot *moved = convert_row(row, target);
	Identity identity;

	if (!relation_has_replicated_rows(RelationGetRelid(target->ri_RelationDesc)))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot move a row into foreign or unlogged partition \"%s\"",
							   RelationGetRelationName(target->ri_RelationDesc))));
	/* A subscriber that sees the partitions as one table needs the deletion first. */
	simple_table_tuple_delete(repair->partition->ri_RelationDesc, &row->tts_tid, GetActiveSnapshot());
	identity = become_owner(target);
	simple_table_tuple_insert(target->ri_RelationDesc, moved);
	(void) compat_insert_index_tuples(target, moved, executor, false);
	replay_restore(identity);
	ExecDropSingleTupleTableSlot(moved);
	ExecDropSingleTupleTableSlot(routed);
}

static void check_row(ReplicatedTable *partition, TupleTableSlot *row, void *argument)
{
	Repair *repair = argument;

	ResetPerTupleExprContext(repair->state->ps.state);
	if (ExecPartitionCheck(repair->partition, row, repair->state->ps.state, false))
		return;
	repair->n_misplaced++;
	if (repair->routing != NULL)
		move_row(repair, row);
}

/* Returns the number of misplaced rows.  Queries would miss them and accept duplicate keys, so a move locks them out. */
static uint64 scan_partitions(Oid id, bool moves_rows)
{
	LOCKMODE lock = moves_rows ? AccessExclusiveLock : AccessShareLock;
	Relation table = try_table_open(id, lock);
	Repair repair = {.state = makeNode(ModifyTableState)};
	Identity identity;
	List *members;
	ListCell *cell;

	if (table == NULL)
		return 0;
	members = find_all_inheritors(id, lock, NULL);
	PushActiveSnapshot(GetLatestSnapshot());
	repair.state->operation = CMD_INSERT;
	repair.state->ps.state = CreateExecutorState();
	repair.state->resultRelInfo = repair.state->rootResultRelInfo = result_of(table);
	identity = become_owner(repair.state->resultRelInfo);
	if (moves_rows)
		repair.routing = ExecSetupPartitionTupleRouting(repair.state->ps.state, table);
	foreach (cell, members)
		if (relation_has_replicated_rows(lfirst_oid(cell)))
		{
			ReplicatedTable *partition = replicated_open_keyless(lfirst_oid(cell), lock);

			repair.partition = result_of(partition->relation);
			replicated_scan(partition, check_row, &repair);
			replicated_close(partition);
		}
	if (moves_rows)
		ExecCleanupTupleRouting(repair.state, repair.routing);
	replay_restore(identity);
	ExecResetTupleTable(repair.state->ps.state->es_tupleTable, false);
	FreeExecutorState(repair.state->ps.state);
	PopActiveSnapshot();
	table_close(table, NoLock);
	return repair.n_misplaced;
}

/* The first transaction releases its locks, so that the second does not deadlock by upgrading them. */
static void repair_table(void *argument)
{
	Oid table = *(Oid *) argument;
	uint64 n_misplaced;

	worker_begin_transaction("checking hash partitions");
	(void) set_config_option("lock_timeout", "0", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
	if ((n_misplaced = scan_partitions(table, false)) > 0)
		ereport(LOG, (errmsg("paxoskv is moving %llu rows of table \"%s\" to other hash partitions",
							 (unsigned long long) n_misplaced, get_rel_name(table))));
	worker_end_transaction();
	if (n_misplaced == 0)
		return;
	worker_begin_transaction("repairing hash partitions");
	(void) set_config_option("lock_timeout", "0", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
	(void) term_begin_write("move rows between partitions");
	(void) scan_partitions(table, true);
	CommandCounterIncrement();
	worker_end_transaction();
}

void misplaced_rows_move(void)
{
	List *tables = NIL;
	List *names = NIL;
	ListCell *cell;

	worker_begin_transaction("checking hash partitions");
	MemoryContextSwitchTo(TopMemoryContext);
	foreach (cell, catalog_query(HASHED_TABLES, NULL))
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
