/*
 * reads.c - which tables a SERIALIZABLE transaction has read.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "storage/lmgr.h"
#include "storage/predicate_internals.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/bytes.h"
#include "sql/tables/reads.h"
#include "command/command.h"
#include "tables/replicated.h"
#include "tables/table_state.h"

/* Of the running transaction. */
static struct
{
	List *tables; /* OIDs of replicated tables, in its memory */
	LocalTables local_tables;
	bool in_parallel; /* workers may have read tables that are not noted yet */
} reads;

static void on_transaction_end(XactEvent event, void *argument)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		reads_forget();
}

void reads_forget(void)
{
	memset(&reads, 0, sizeof(reads));
}

void reads_note_table(Oid table)
{
	MemoryContext context;

	if (!IsolationIsSerializable() || table < FirstNormalObjectId || !OidIsValid(replicated_schema()))
		return;
	if (!replicated_is_table(table))
	{
		if (get_rel_relkind(table) != RELKIND_VIEW)
			reads.local_tables |= local_table_bit(table);
		return;
	}
	context = MemoryContextSwitchTo(TopTransactionContext);
	reads.tables = list_append_unique_oid(reads.tables, table);
	MemoryContextSwitchTo(context);
}

void reads_note(const PlannedStmt *plan)
{
	ListCell *cell;

	if (!IsolationIsSerializable())
		return;
	reads.in_parallel |= plan->parallelModeNeeded;
	foreach (cell, plan->rtable)
		if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_RELATION)
			reads_note_table(lfirst_node(RangeTblEntry, cell)->relid);
}

/*
 * A function in a parallel worker runs queries of its own, which this backend's hooks never see.  But workers take their
 * predicate locks in the leader's name, and each scan takes at least one, on the table or on an index.
 */
static void note_reads_of_workers(void)
{
	const PredicateLockData *locks;

	if (!reads.in_parallel || !OidIsValid(replicated_schema()))
		return;
	locks = GetPredicateLockStatusData();
	for (int i = 0; i < locks->nelements; i++)
	{
		Oid relation = GET_PREDICATELOCKTARGETTAG_RELATION(locks->locktags[i]);
		Oid table;

		if (locks->xacts[i].pid != MyProcPid ||
			(locks->xacts[i].flags & (SXACT_FLAG_COMMITTED | SXACT_FLAG_ROLLED_BACK)) != 0)
			continue;
		table = IndexGetRelation(relation, true);
		reads_note_table(OidIsValid(table) ? table : relation);
	}
	reads.in_parallel = false;
}

const List *reads_replicated_tables(void)
{
	note_reads_of_workers();
	return reads.tables;
}

LocalTables reads_local_tables(void)
{
	note_reads_of_workers();
	return reads.local_tables;
}

void reads_install(void)
{
	RegisterXactCallback(on_transaction_end, NULL);
}

/* ROLLBACK TO may have given its lock up; and the name has to be that of the definition that the command is made under. */
static const char *lock_and_name(Oid table)
{
	const char *name;

	LockRelationOid(table, AccessShareLock);
	name = get_rel_name(table);
	if (name == NULL)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not commit because of concurrent changes"),
						errdetail("A table that the transaction has read was dropped. Nothing was changed."),
						errhint("Try again from BEGIN on.")));
	return name;
}

List *reads_make_checks(void)
{
	const List *tables = reads_replicated_tables();
	uint64 slot = tables == NIL ? 0 : table_state_slot();
	List *checks = NIL;
	ListCell *cell;

	foreach (cell, tables)
	{
		struct operation *check = palloc0(sizeof(*check));
		uint8 *operand = palloc(PRECONDITION_SLOT_BYTES);

		put_u64(operand, slot);
		check->kind = OPERATION_CHECK;
		check->precondition = PRECONDITION_TABLE;
		check->partition = lock_and_name(lfirst_oid(cell));
		check->partition_length = (uint16_t) strlen(check->partition);
		check->operand = (char *) operand;
		check->operand_length = PRECONDITION_SLOT_BYTES;
		checks = lappend(checks, check);
	}
	return checks;
}
