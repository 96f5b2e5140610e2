/*
 * reads.c - which replicated tables a SERIALIZABLE transaction has read.
 */
#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/bytes.h"
#include "sql/tables/reads.h"
#include "store/command.h"
#include "tables/replicated.h"
#include "tables/table_state.h"

/* OIDs, in the transaction's memory. */
static List *tables = NIL;

static void on_transaction_end(XactEvent event, void *argument)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		tables = NIL;
}

void reads_note_table(Oid table)
{
	static bool registered = false;
	MemoryContext context;

	if (!IsolationIsSerializable() || !replicated_is_table(table))
		return;
	if (!registered)
		RegisterXactCallback(on_transaction_end, NULL);
	registered = true;
	context = MemoryContextSwitchTo(TopTransactionContext);
	tables = list_append_unique_oid(tables, table);
	MemoryContextSwitchTo(context);
}

void reads_note(const PlannedStmt *plan)
{
	ListCell *cell;

	if (!IsolationIsSerializable())
		return;
	foreach (cell, plan->rtable)
		if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_RELATION)
			reads_note_table(lfirst_node(RangeTblEntry, cell)->relid);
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
