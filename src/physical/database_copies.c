/*
 * database_copies.c - keeps replay from copying a database's files whose source may have changed.
 *
 * The record of such a copy has no data.  PostgreSQL replays it by deleting the target and copying the source as it is then, which is
 * right only the first time.  If the database was moved, a second replay leaves it empty.  The primary prevents that with a checkpoint after
 * the copy, but a standby makes its restartpoint only later, and a clone begins with files that are ahead of its replay.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_control.h"
#include "commands/dbcommands_xlog.h"
#include "commands/defrem.h"
#include "postmaster/bgwriter.h"

#include "physical/board.h"
#include "physical/database_copies.h"
#include "physical/local_wal.h"
#include "physical/rejoin.h"

/* The end of the last copy that no restartpoint has passed, or 0. */
static XLogRecPtr copied_lsn = InvalidXLogRecPtr;

/*
 * The files cannot prove that the source is unchanged, because TRUNCATE and DROP empty them at once.  So any such copy costs a clone.
 *
 * A node discards its data only while it recovers from a clone, which has nothing that the primary lacks.
 * It must not do so after a crash, because all nodes could then come to the same verdict.  Nor does it need to: thanks to the restartpoint
 * below, crash recovery repeats only copies whose source is unchanged, or which were aborted.
 */
void database_copies_redo(XLogReaderState *record, RedoFunction next)
{
	bool is_copy = (XLogRecGetInfo(record) & ~XLR_INFO_MASK) == XLOG_DBASE_CREATE_FILE_COPY;

	if (is_copy && local_wal_control_file()->backupStartPoint != InvalidXLogRecPtr)
	{
		rejoin_order_discard();
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("paxoskv cannot replay the copy of a database, because its source may have changed"),
				 errdetail("The node will clone the primary.")));
	}
	next(record);
	if (is_copy)
		copied_lsn = record->EndRecPtr;
}

/* A copy commits only after this checkpoint, and nobody can change its source until then. */
void database_copies_redo_checkpoint(XLogReaderState *record, RedoFunction next)
{
	uint8 kind = XLogRecGetInfo(record) & ~XLR_INFO_MASK;

	next(record);
	if (copied_lsn == InvalidXLogRecPtr ||
		(kind != XLOG_CHECKPOINT_ONLINE && kind != XLOG_CHECKPOINT_SHUTDOWN) ||
		((const CheckPoint *) XLogRecGetData(record))->redo < copied_lsn)
		return;
	RequestCheckpoint(CHECKPOINT_FORCE | CHECKPOINT_IMMEDIATE | CHECKPOINT_WAIT);
	/* A server that is not consistent yet may have skipped the restartpoint. */
	if (local_wal_control_file()->checkPointCopy.redo >= copied_lsn)
		copied_lsn = InvalidXLogRecPtr;
}

/* ---------------------------------------------------------------- on the primary */

/* Returns the ID of another member with data that answers, but is fenced or has no position yet; or 0. */
static uint32 find_rejoining_member(void)
{
	const struct control *control = physical_read_control();
	uint32 others = physical_live_places(control) & ~control_bit_of(control, control->primary_id) &
					~control_witnesses(control);

	for (int i = 0; i < (int) control->config.n_members; i++)
		if ((others >> i & 1) != 0 && (control_has_flag(control, i, REPORT_VOTES | REPORT_IS_DAMAGED) ||
									   control->nodes[i].report.position.lsn == 0))
			return control->config.members[i].node_id;
	return 0;
}

static DefElem *find_file_copy(const PlannedStmt *statement)
{
	ListCell *cell;

	foreach (cell, castNode(CreatedbStmt, statement->utilityStmt)->options)
	{
		DefElem *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "strategy") == 0 && option->arg != NULL &&
			pg_strcasecmp(defGetString(option), "file_copy") == 0)
			return option;
	}
	return NULL;
}

/* A job that keeps creating databases would otherwise spoil every clone.  Both strategies have the same result. */
PlannedStmt *database_copies_choose_strategy(PlannedStmt *statement)
{
	uint32 node_id;

	if (RecoveryInProgress() || find_file_copy(statement) == NULL || (node_id = find_rejoining_member()) == 0)
		return statement;
	ereport(NOTICE,
			(errmsg("using strategy \"wal_log\", because node %u may be cloning the primary", node_id)));
	statement = copyObject(statement);
	find_file_copy(statement)->arg = (Node *) makeString("wal_log");
	return statement;
}
