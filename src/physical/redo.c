/*
 * redo.c - the table of all wrappers around PostgreSQL's redo functions.
 */
#include "postgres.h"

#include "access/xlog_internal.h"

#include "physical/data_files.h"
#include "physical/database_copies.h"
#include "physical/postmaster.h"
#include "physical/redo.h"
#include "physical/replay_locks.h"
#include "physical/tablespaces.h"
#include "physical/term/tickets.h"

static void count_tickets(XLogReaderState *record, RedoFunction next)
{
	next(record);
	tickets_after_redo(record);
}

/* Among the rows for one resource manager, each wraps those after it. */
static const struct
{
	RedoServer server;
	RmgrId manager;
	void (*wrap)(XLogReaderState *record, RedoFunction next);
} wrappers[] = {
	{REDO_ON_NODE, RM_HEAP_ID, tablespaces_redo_heap},
	{REDO_ON_NODE, RM_HEAP2_ID, tablespaces_redo_heap},
	{REDO_ON_NODE, RM_XLOG_ID, database_copies_redo_checkpoint},
	{REDO_ON_NODE, RM_XLOG_ID, count_tickets},
	{REDO_ON_NODE, RM_SMGR_ID, data_files_redo},
	{REDO_ON_NODE, RM_STANDBY_ID, replay_locks_redo_standby},
	{REDO_ON_NODE, RM_DBASE_ID, replay_locks_redo_database},
	{REDO_ON_NODE, RM_DBASE_ID, database_copies_redo},
	{REDO_ON_NODE, RM_TBLSPC_ID, tablespaces_redo},
	{REDO_ON_RESTORED, RM_XLOG_ID, postmaster_redo_restored},
};

static RedoServer this_server;
static RedoFunction originals[RM_N_BUILTIN_IDS];
/* The first row that the current record has not passed yet. */
static size_t position;

static void continue_redo(XLogReaderState *record)
{
	while (position < lengthof(wrappers) &&
		   (wrappers[position].manager != XLogRecGetRmid(record) || wrappers[position].server != this_server))
		position++;
	if (position < lengthof(wrappers))
		wrappers[position++].wrap(record, continue_redo);
	else
		originals[XLogRecGetRmid(record)](record);
}

static void begin_redo(XLogReaderState *record)
{
	position = 0;
	continue_redo(record);
}

void redo_install(RedoServer server)
{
	this_server = server;
	for (size_t i = 0; i < lengthof(wrappers); i++)
	{
		RmgrId manager = wrappers[i].manager;

		if (wrappers[i].server != server || originals[manager] != NULL)
			continue;
		originals[manager] = RmgrTable[manager].rm_redo;
		RmgrTable[manager].rm_redo = begin_redo;
	}
}
