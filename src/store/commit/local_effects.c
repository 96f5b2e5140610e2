/*
 * local_effects.c - finds what a transaction did besides its deferred writes of keys.
 *
 * The origin rolls its transaction back even when it commits, so anything else that the transaction did would
 * silently be lost.  Such a transaction is refused, except that its SET commands are repeated after the
 * rollback (W9).
 *
 * Writes to local tables and catalogs are found in the per-transaction counters of the cumulative statistics
 * system, which see them however they were made.  Foreign tables have no counters and are recognized by their
 * locks.  NOTIFY, LISTEN and the like are noted by the hooks as they run.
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
#include "store/client/relation_locks.h"
#include "store/commit/local_effects.h"

/* A stack with one effect for each transaction nesting level that has any, innermost first. */
typedef struct Note
{
	const char *what;
	int level;
	struct Note *outer;
} Note;

static Note *noted = NULL;

/* The transaction may have written something while track_counts was off, whatever the setting is now. */
static bool has_uncounted_writes = false;

void local_effects_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
	{
		noted = NULL;
		has_uncounted_writes = false;
	}
}

static bool is_noted(void)
{
	return noted != NULL && noted->level >= GetCurrentTransactionNestLevel();
}

/* A subtransaction's note passes to its parent on commit, unless that has one, and is dropped on abort. */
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

	Assert(what != NULL);

	if (is_noted())
		return;
	note = MemoryContextAlloc(TopTransactionContext, sizeof(*note));
	*note = (Note){what, GetCurrentTransactionNestLevel(), noted};
	noted = note;
}

/* Notes functions whose effect a rollback would undo (W9). */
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

void local_effects_note_statement(bool will_write)
{
	if (!pgstat_track_counts && IsTransactionState() &&
		(will_write || TransactionIdIsValid(GetTopTransactionIdIfAny())))
		has_uncounted_writes = true;
}

static bool counts_are_complete(void)
{
	return pgstat_track_counts && !has_uncounted_writes;
}

pg_noreturn static void refuse_local_effect(const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot commit %s together with deferred writes of keys", what),
			 errdetail("The changes are committed through the log and the local transaction is rolled back, "
					   "so this would be lost. Nothing was changed."),
			 errhint("Use a separate transaction.")));
}

/* TOAST tables are ignored, because a write to one is also counted for the table that owns it. */
static bool is_local_table(Oid relation)
{
	return get_rel_relkind(relation) != RELKIND_TOASTVALUE;
}

/* ---------------------------------------------------------------- foreign tables */

static struct
{
	/* A cache of the OIDs of all foreign tables, in TopMemoryContext. */
	List *tables;
	uint64 changes; /* invalidations seen; 0 until the callback is registered */
	uint64 read_at; /* value of "changes" when the list was read */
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
			return psprintf("changes to foreign table \"%s\"", get_rel_name(lfirst_oid(cell)));
	return NULL;
}

/* ---------------------------------------------------------------- local tables */

static bool has_changes(const PgStat_TableXactStatus *counts)
{
	return counts->tuples_inserted + counts->tuples_updated + counts->tuples_deleted > 0 ||
		   counts->truncdropped;
}

/*
 * Describes an effect that rolling back the current (sub)transaction would lose, or returns NULL.
 *
 * pgstat_get_xact_stack_level() lists the tables written at one nesting level.  The counts of a committed
 * subtransaction have been merged into its parent's, and those of an aborted one are gone from the list.
 */
static const char *find_local_effect(void)
{
	if (is_noted())
		return noted->what;
	for (PgStat_TableXactStatus *counts =
			 pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel())->first;
		 counts != NULL; counts = counts->next)
		if (has_changes(counts) && is_local_table(counts->parent->compat_table_id))
			return psprintf("changes to table \"%s\"", get_rel_name(counts->parent->compat_table_id));
	return find_foreign_table();
}

bool local_effects_has_changes(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		   (!counts_are_complete() || find_local_effect() != NULL);
}

LocalTables local_effects_changed_tables(void)
{
	LocalTables tables = counts_are_complete() ? 0 : ALL_LOCAL_TABLES;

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
	return !counts_are_complete();
}

void local_effects_check(void)
{
	const char *lost = find_local_effect();

	if (lost != NULL)
		refuse_local_effect(lost);
	if (!counts_are_complete())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot commit deferred writes of keys while track_counts is off"),
				 errdetail("The setting is needed to detect changes to local tables. Nothing was changed."),
				 errhint("Set track_counts to on before the transaction's first write.")));
}

/* ---------------------------------------------------------------- session settings */

typedef struct Setting
{
	const char *name;
	char *value; /* NULL after RESET */
} Setting;

struct SessionSettings
{
	List *settings;
};

uint64 session_sets = 0;

/*
 * Returns whether the transaction at this GUC nesting level has changed the setting for the session.  After
 * SET followed by SET LOCAL, the value to keep is hidden in the GUC stack, so that case is refused.
 */
static bool is_set(const struct config_generic *setting, int level)
{
	if (setting->stack == NULL || setting->stack->nest_level < level)
		return false;
	if (setting->stack->state == GUC_SET_LOCAL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot use both SET and SET LOCAL for \"%s\" in a transaction that has deferred "
						"writes of keys",
						setting->name),
				 errhint("Run SET outside the transaction.")));
	return setting->stack->state == GUC_SET;
}

/* Returns NULL if the setting was reset, or is a custom one without a value. */
static char *session_value(const struct config_generic *setting)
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

	/* guc.c does not export its nesting level, so open and close a new one to learn it. */
	AtEOXact_GUC(true, next_level);
	all = compat_guc_variables(&n);
	for (int i = 0; i < n; i++)
	{
		Setting *setting;

		if (!is_set(all[i], next_level - 1))
			continue;
		setting = palloc(sizeof(*setting));
		setting->name = all[i]->name;
		setting->value = session_value(all[i]);
		/* Setting session_authorization resets the role, so it has to come first. */
		if (strcmp(setting->name, "session_authorization") == 0)
			kept->settings = lcons(setting, kept->settings);
		else
			kept->settings = lappend(kept->settings, setting);
	}
	return kept;
}

void session_set_settings(const SessionSettings *kept)
{
	ListCell *cell;

	Assert(kept != NULL);
	Assert(IsTransactionState());

	foreach (cell, kept->settings)
	{
		const Setting *setting = lfirst(cell);

		/*
		 * The original SET has checked privileges.  The transaction is already committed, so a failure must
		 * be no more than a warning.
		 */
		(void) set_config_option(setting->name, setting->value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SET,
								 true, WARNING, false);
	}
}
