/*
 * pins.c - finds the state that keeps a session from moving to another primary (M39).
 *
 * Going on without it would give a lock two holders, lose notifications unnoticed, or send a temporary table's rows to its permanent namesake.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/portal.h"

#include "pg_compat.h"
#include "store/client/command.h"
#include "libs/command/conversation.h"
#include "physical/session/records.h"
#include "physical/session/effects.h"
#include "physical/session/session.h"
#include "physical/session/tracking.h"

static bool is_suspected = false;
static bool may_be_released = false;
static int permanent_pin = PIN_NONE;
static int object_pin = PIN_NONE; /* the last result of find_objects() */

void pins_suspect(void)
{
	is_suspected = true;
}

void pins_set_permanent(int pin)
{
	permanent_pin = pin;
	is_suspected = true;
}

static GucRealAssignHook next_assign_seed;

static void assign_seed(double value, void *extra)
{
	next_assign_seed(value, extra);
	if (tracking.is_tracked)
		pins_set_permanent(PIN_SEED);
}

/* The setting keeps no value, and SET and set_config() have only this hook in common. */
void session_watch_seed(void)
{
	struct config_real *seed = (struct config_real *) setting_find("seed");

	next_assign_seed = seed->assign_hook;
	seed->assign_hook = assign_seed;
}

/* The rewrite counts its rows for a table that no longer exists at the commit. */
static bool makes_table_unlogged(const Node *statement)
{
	ListCell *cell;

	foreach (cell, IsA(statement, AlterTableStmt) ? ((const AlterTableStmt *) statement)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, cell)->subtype == AT_SetUnLogged)
			return true;
	return false;
}

void pins_note_utility(const Node *statement)
{
	if (IsA(statement, LoadStmt))
		pins_set_permanent(PIN_LIBRARY);
	else if (IsA(statement, DoStmt) && session_block_is_unconfined((const DoStmt *) statement))
		pins_set_permanent(PIN_FUNCTION);
	else if (makes_table_unlogged(statement))
		pins_set_permanent(PIN_LOCAL_ROWS);
	is_suspected |= IsA(statement, ListenStmt) ||
					(IsA(statement, DeclareCursorStmt) &&
					 (((const DeclareCursorStmt *) statement)->options & CURSOR_OPT_HOLD) != 0);
	may_be_released |= object_pin != PIN_NONE && !IsA(statement, TransactionStmt);
}

/* Outside a transaction, no other process changes these lists.  The holder of a lease has an advisory lock too. */
static bool holds_locks(void)
{
	for (int i = 0; i < NUM_LOCK_PARTITIONS; i++)
		if (!compat_has_no_locks(&MyProc->myProcLocks[i]))
			return true;
	return command_holds_forwarded_locks;
}

static bool is_listening(void)
{
	LOCAL_FCINFO(call, 0);
	ReturnSetInfo result = {.type = T_ReturnSetInfo, .econtext = CreateStandaloneExprContext()};
	FmgrInfo function;

	fmgr_info(F_PG_LISTENING_CHANNELS, &function);
	InitFunctionCallInfoData(*call, &function, 0, InvalidOid, NULL, (Node *) &result);
	(void) FunctionCallInvoke(call);
	FreeExprContext(result.econtext, true);
	return result.isDone != ExprEndResult;
}

/* PostgreSQL leaves its scan open if it finds one, and would warn of that at the next commit.  No other scan is open between transactions. */
static bool has_cursors(void)
{
	if (ThereAreNoReadyPortals())
		return false;
	AtEOXact_HashTables(false);
	return true;
}

static bool has_temporary_objects(void)
{
	MemoryContext context = CurrentMemoryContext;
	ScanKeyData keys[2];
	Relation catalog;
	SysScanDesc scan;
	Oid schema;
	Oid toast_schema;
	bool is_found;
	bool exits_on_error = ExitOnAnyError;

	GetTempNamespaceState(&schema, &toast_schema);
	if (!OidIsValid(schema))
		return false;
	/* After an error, the server would send ReadyForQuery again, and could fail here forever. */
	ExitOnAnyError = true;
	StartTransactionCommand();
	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(NamespaceRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(schema));
	catalog = table_open(DependRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, DependReferenceIndexId, true, NULL, lengthof(keys), keys);
	is_found = HeapTupleIsValid(systable_getnext(scan));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	ExitOnAnyError = exits_on_error;
	return is_found;
}

static int find_objects(void)
{
	if (permanent_pin != PIN_NONE)
		return permanent_pin;
	if (is_listening())
		return PIN_LISTEN;
	if (has_cursors())
		return PIN_CURSOR;
	return has_temporary_objects() ? PIN_TEMPORARY : PIN_NONE;
}

int pins_find(bool is_idle)
{
	static int pin = PIN_NONE;

	if (!is_idle)
		return pin == PIN_NONE && is_suspected ? PIN_UNREPORTED : pin;
	if (is_suspected || may_be_released)
	{
		object_pin = find_objects();
		is_suspected = false;
		/* A Close message or a function can close a cursor without any utility statement. */
		may_be_released = object_pin == PIN_CURSOR;
	}
	pin = object_pin == PIN_NONE && holds_locks() ? PIN_LOCK : object_pin;
	return pin;
}
