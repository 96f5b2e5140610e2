/*
 * local_effects.c - W9: finds what a transaction did beside its changes to replicated tables.
 *
 * Rows of other tables, catalogs among them, are counted by PostgreSQL's statistics, whichever way they were written.  Those of
 * foreign tables are not: there the locks tell.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_foreign_table.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"
#include "pgstat.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/pgstat_internal.h"
#include "utils/syscache.h"

#include "pg_compat.h"
#include "client/relation_locks.h"
#include "replicated/optimistic/local_effects.h"
#include "replicated/table.h"

/* One thing that a (sub)transaction did, for each nesting level that has any; the innermost comes first. */
typedef struct Note
{
	const char *what;
	int level;
	struct Note *outer;
} Note;

static Note *noted = NULL;

void local_effects_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		noted = NULL;
}

static bool is_noted(void)
{
	return noted != NULL && noted->level >= GetCurrentTransactionNestLevel();
}

void local_effects_subxact_event(SubXactEvent event, SubTransactionId id)
{
	Note *note = noted;

	if ((event != SUBXACT_EVENT_COMMIT_SUB && event != SUBXACT_EVENT_ABORT_SUB) || !is_noted())
		return;
	note->level--;
	if (event == SUBXACT_EVENT_ABORT_SUB || (note->outer != NULL && note->outer->level == note->level))
	{
		noted = note->outer;
		pfree(note);
	}
}

static void note_effect(const char *what)
{
	Note *note;

	if (is_noted())
		return;
	note = MemoryContextAlloc(TopTransactionContext, sizeof(*note));
	*note = (Note){what, GetCurrentTransactionNestLevel(), noted};
	noted = note;
}

/* W9: functions whose effect a rollback takes away. */
void local_effects_note_function(Oid function)
{
	if (function == F_PG_NOTIFY)
		note_effect("NOTIFY");
	else if (compat_emits_logical_message(function))
		note_effect("pg_logical_emit_message()");
	else if (function == F_SET_CONFIG)
		session_sets++;
}

void local_effects_note_utility(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_VariableSetStmt:
			session_sets++;
			break;
		case T_NotifyStmt:
			note_effect("NOTIFY");
			break;
		case T_ListenStmt:
			note_effect("LISTEN");
			break;
		case T_UnlistenStmt:
			note_effect("UNLISTEN");
			break;
		case T_DeclareCursorStmt:
			if (((const DeclareCursorStmt *) command)->options & CURSOR_OPT_HOLD)
				note_effect("a cursor WITH HOLD");
			break;
		default:
			break;
	}
}

pg_noreturn static void refuse(const char *what)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
		 errmsg("a transaction that changed replicated tables cannot have %s", what),
		 errdetail(
			 "It would be lost on this node, as the transaction is done by all nodes. Nothing was changed."),
		 errhint("Do it in a transaction of its own.")));
}

/* The rows of a large value are counted with those of their table, too. */
static bool is_other(Oid relation)
{
	return !replicated_is_table(relation) && get_rel_relkind(relation) != RELKIND_TOASTVALUE;
}

/* ---------------------------------------------------------------- foreign tables */

static struct
{
	List *tables;
	uint64 changes; /* of their catalog; 0: it is not watched yet */
	uint64 read_at; /* so many changes */
} foreign;

static void forget_foreign_tables(Datum argument, int cache, uint32 hash)
{
	foreign.changes++;
}

static void read_foreign_tables(void)
{
	uint64 changes = foreign.changes;
	Relation catalog = table_open(ForeignTableRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple tuple;

	list_free(foreign.tables);
	foreign.tables = NIL;
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

		foreign.tables = lappend_oid(foreign.tables, ((Form_pg_foreign_table) GETSTRUCT(tuple))->ftrelid);
		MemoryContextSwitchTo(context);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	foreign.read_at = changes;
}

static const char *find_foreign_table(void)
{
	ListCell *cell;

	if (foreign.changes == 0)
	{
		CacheRegisterSyscacheCallback(FOREIGNTABLEREL, forget_foreign_tables, (Datum) 0);
		foreign.changes++;
	}
	if (foreign.read_at != foreign.changes)
		read_foreign_tables();
	foreach (cell, foreign.tables)
		if (locks_held(lfirst_oid(cell), RowExclusiveLock))
			return psprintf("changes of foreign table \"%s\"", get_rel_name(lfirst_oid(cell)));
	return NULL;
}

/* ---------------------------------------------------------------- all of it */

static bool has_changes(const PgStat_TableXactStatus *counts)
{
	return counts->tuples_inserted + counts->tuples_updated + counts->tuples_deleted > 0 ||
		   counts->truncdropped;
}

/* What the current (sub)transaction would lose, as a message names it; NULL: nothing. */
static const char *find(void)
{
	if (is_noted())
		return noted->what;
	for (PgStat_TableXactStatus *counts =
			 pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel())->first;
		 counts != NULL; counts = counts->next)
		if (has_changes(counts) && is_other(counts->parent->compat_table_id))
			return psprintf("changes of table \"%s\"", get_rel_name(counts->parent->compat_table_id));
	return find_foreign_table();
}

bool local_effects_has_changes(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny()) && (!pgstat_track_counts || find() != NULL);
}

LocalTables local_effects_changed_tables(void)
{
	LocalTables tables = pgstat_track_counts ? 0 : ALL_LOCAL_TABLES;

	for (PgStat_TableXactStatus *counts =
			 pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel())->first;
		 counts != NULL; counts = counts->next)
		if (has_changes(counts))
			tables |= local_table_bit(counts->parent->compat_table_id);
	return tables;
}

bool local_effects_has_new_dependencies(void)
{
	for (PgStat_TableXactStatus *counts =
			 pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel())->first;
		 counts != NULL; counts = counts->next)
		if (counts->parent->compat_table_id == DependRelationId)
			return true;
	return !pgstat_track_counts;
}

void local_effects_check(void)
{
	const char *lost = find();

	if (lost != NULL)
		refuse(lost);
	if (!pgstat_track_counts)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("replicated tables need the setting track_counts"),
			 errdetail("Without it nobody knows what else a transaction has changed. Nothing was changed."),
			 errhint("SET track_counts = on.")));
}

/* ---------------------------------------------------------------- session settings */

typedef struct Setting
{
	const char *name;
	char *value; /* NULL: it was RESET */
} Setting;

struct SessionSettings
{
	List *settings;
};

uint64 session_sets = 0;

/* Whether the (sub)transaction of that level has set it for the session. */
static bool is_set(const struct config_generic *setting, int level)
{
	if (setting->stack == NULL || setting->stack->nest_level < level)
		return false;
	if (setting->stack->state == GUC_SET_LOCAL)
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg(
				 "a transaction that changed replicated tables cannot use both SET and SET LOCAL for \"%s\"",
				 setting->name),
			 errhint("Use SET outside of the transaction.")));
	return setting->stack->state == GUC_SET;
}

/* A setting of an application's own may have no value at all. */
static char *value_of(const struct config_generic *setting)
{
	const char *value = GetConfigOption(setting->name, false, false);

	return setting->source < PGC_S_SESSION || value == NULL ? NULL : pstrdup(value);
}

SessionSettings *session_keep_settings(void)
{
	SessionSettings *kept = palloc0(sizeof(*kept));
	struct config_generic **all;
	int next_level = NewGUCNestLevel();
	int n;

	AtEOXact_GUC(true, next_level);
	all = compat_guc_variables(&n);
	for (int i = 0; i < n; i++)
	{
		Setting *setting;

		if (!is_set(all[i], next_level - 1))
			continue;
		setting = palloc(sizeof(*setting));
		setting->name = all[i]->name;
		setting->value = value_of(all[i]);
		/* it resets the role */
		if (strcmp(setting->name, "session_authorization") == 0)
			kept->settings = lcons(setting, kept->settings);
		else
			kept->settings = lappend(kept->settings, setting);
	}
	return kept;
}

bool session_has_local_settings(void)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
		if (all[i]->stack != NULL && all[i]->stack->state != GUC_SET)
			return true;
	return false;
}

void session_set_settings(const SessionSettings *kept)
{
	ListCell *cell;

	foreach (cell, kept->settings)
	{
		const Setting *setting = lfirst(cell);

		/* SET has asked for the right to it.  A warning at most: the transaction is committed. */
		(void) set_config_option(setting->name, setting->value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SET,
								 true, WARNING, false);
	}
}
