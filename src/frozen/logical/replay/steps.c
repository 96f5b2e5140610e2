/*
 * steps.c - cuts a stream into steps, and replays those that are neither rows nor DDL: the list of objects and sequences.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "commands/matview.h"
#include "commands/schemacmds.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "base/crc32c.h"
#include "store/catalog/store_tables.h"
#include "frozen/logical/capture/move.h"
#include "frozen/logical/capture/reads.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/catalogs/type_oids.h"
#include "frozen/logical/database_objects.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/replay/index_build.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/roles.h"
#include "frozen/logical/keeper/comparison.h"
#include "store/shared/settings.h"

static bool is_true(const char *field)
{
	return field != NULL && strcmp(field, "t") == 0;
}

/* ---------------------------------------------------------------- the list of replicated objects */

void replay_stop_replicating(const char *schema)
{
	ListCell *cell;

	foreach (cell, relations_of_schema(get_namespace_oid(schema, false), RELKIND_RELATION))
		capture_trigger_drop(lfirst_oid(cell));
}

/* One call drops all objects, because some can only be dropped along with their table or extension. */
void replay_drop_schema(const char *name)
{
	ObjectAddress schema = {NamespaceRelationId, get_namespace_oid(name, true), 0};
	ObjectAddresses *contents = new_object_addresses();
	ListCell *cell;

	if (!OidIsValid(schema.objectId))
		return;
	foreach (cell, objects_in_schema(schema.objectId))
		add_exact_object_address(lfirst(cell), contents);
	if (schema.objectId != extension_schema(get_extension_oid(PAXOSKV_EXTENSION, false)))
		add_exact_object_address(&schema, contents);
	performMultipleDeletions(contents, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
	CommandCounterIncrement();
}

Oid replay_find_empty_schema(const char *name)
{
	Oid schema = get_namespace_oid(name, true);

	if (OidIsValid(schema) && objects_in_schema(schema) != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_SCHEMA),
				 errmsg("schema \"%s\" is replicated, but this node has its own objects in it, such as %s",
						name, getObjectDescription(linitial(objects_in_schema(schema)), false))));
	return schema;
}

static void adopt_schema(const char *name)
{
	if (!OidIsValid(replay_find_empty_schema(name)))
		run_sql(psprintf("CREATE SCHEMA %s", quote_identifier(name)));
	privileges_reset_for_schema(name);
}

/* With IF NOT EXISTS, the next statement would take over a local schema, and the next snapshot would drop its tables. */
static void make_room_for_schema(const char *name)
{
	if (OidIsValid(replay_find_empty_schema(name)))
		replay_drop_schema(name);
}

/*
 * The history may create a schema that was dropped, renamed or stopped later, and whose name is now that of a local schema.  The
 * local one is moved out of the way until the snapshot is loaded.
 */
static char *name_aside(const char *name)
{
	return psprintf("paxoskv_aside_%08x", crc32c(0, name, strlen(name)));
}

static void set_schema_aside(StepReplay *replay, const char *name)
{
	Oid schema = get_namespace_oid(name, true);
	MemoryContext context;

	if (!OidIsValid(schema) || objects_contain(LISTED_SCHEMA, name) || objects_in_schema(schema) == NIL)
		return;
	(void) RenameSchema(name, name_aside(name));
	CommandCounterIncrement();
	context = MemoryContextSwitchTo(MemoryContextGetParent(replay->step_memory));
	replay->schemas_aside = lappend(replay->schemas_aside, makeString(pstrdup(name)));
	MemoryContextSwitchTo(context);
}

static void restore_schema(const char *name)
{
	if (OidIsValid(get_namespace_oid(name, true)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_SCHEMA),
				 errmsg("schema \"%s\" is replicated, but this node has its own objects in it", name)));
	(void) RenameSchema(name_aside(name), name);
	CommandCounterIncrement();
}

static void replay_schema(StepReplay *replay, ListAction action, const char *name, const char *new_name)
{
	const char *needed = action == LIST_RENAME ? new_name : name;

	/* The loader has emptied such a schema, except for the extensions that it keeps. */
	if (replay->is_snapshot && (action == LIST_ADOPT || action == LIST_ADD) &&
		objects_contain(LISTED_SCHEMA, name) && OidIsValid(get_namespace_oid(name, true)))
	{
		if (action == LIST_ADOPT)
			privileges_reset_for_schema(name);
		return;
	}
	if (replay->is_snapshot && (action == LIST_ADOPT || action == LIST_ADD || action == LIST_RENAME))
		set_schema_aside(replay, needed);
	if (action == LIST_ADOPT)
		adopt_schema(name);
	else if (action == LIST_ADD || action == LIST_RENAME)
		make_room_for_schema(needed);
	else if (action == LIST_STOP && replay->is_snapshot)
		replay_drop_schema(name); /* the history has rebuilt it, but the snapshot has no rows for it */
	else if (action == LIST_STOP)
		replay_stop_replicating(name);
}

static void replay_object(StepReplay *replay, const List *fields)
{
	char *name = lthird(fields);
	ListAction action;
	ListedKind kind;

	if (linitial(fields) == NULL || lsecond(fields) == NULL || name == NULL)
		step_refuse_malformed();
	action = (ListAction) * (const char *) linitial(fields);
	kind = (ListedKind) * (const char *) lsecond(fields);
	if (action == LIST_RENAME && lfourth(fields) == NULL)
		step_refuse_malformed();
	if (kind == LISTED_ROLE && (action == LIST_ADOPT || action == LIST_ADD))
		role_replay_adopt(name, action == LIST_ADOPT);
	else if (kind == LISTED_ROLE && action == LIST_RENAME)
		role_replay_rename(name, lfourth(fields));
	else if (kind == LISTED_ROLE && action == LIST_REMOVE)
		role_replay_drop(name);
	else if (kind == LISTED_SCHEMA)
		replay_schema(replay, action, name, lfourth(fields));
	else if (is_database_object_kind(kind) && (action == LIST_ADD || action == LIST_RENAME))
		database_object_make_room(kind, action == LIST_ADD ? name : lfourth(fields));
	if (action == LIST_MOVE)
		move_replay();
	objects_change(action, kind, name, lfourth(fields));
}

/* ---------------------------------------------------------------- other steps */

static void replay_empty(const StepReplay *replay, const List *fields)
{
	Oid id = replay_find_relation(linitial(fields), lsecond(fields), NoLock);
	Relation table;

	if (!replay->is_snapshot)
		pending_index_check_replay(id);
	replay_empty_table(id);
	table = table_open(id, NoLock);
	if (table->rd_rel->relkind == RELKIND_MATVIEW)
		SetMatViewPopulatedState(table, is_true(lthird(fields)));
	table_close(table, NoLock);
}

static void replay_sequence(const List *fields)
{
	sequence_replay_position(replay_find_relation(linitial(fields), lsecond(fields), RowExclusiveLock),
							 fields);
}

/* The node that has the rows gets here if it has lost its own commit in a crash.  All other nodes depend on it. */
static void replay_adoption(const StepReplay *replay, const List *fields)
{
	const char *name = linitial(fields);
	Oid schema = name != NULL ? get_namespace_oid(name, true) : InvalidOid;
	ListCell *cell;

	/* This is the command of paxos_recover(), which only the recovered node may get past (M32). */
	if (name != NULL && name[0] == '\0')
	{
		if (replay->is_snapshot || step_number(lsecond(fields)) != paxoskv_node_id)
			ereport(ERROR,
					(errcode(ERRCODE_COPY_NEEDED), errmsg("the replicated schemas have to be copied from the "
														  "node on which paxos_recover() was called")));
		return;
	}
	if (replay->is_snapshot)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the archived log does not contain the existing rows of schema \"%s\"", name),
			 errhint("Restore to a point before the schema was replicated, or after the next base backup.")));
	if (step_number(lsecond(fields)) != paxoskv_node_id || !OidIsValid(schema) ||
		objects_in_schema(schema) == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_COPY_NEEDED),
				 errmsg("the existing rows of schema \"%s\" have to be copied from the primary", name)));
	(void) ddl_lock(ExclusiveLock, true);
	objects_change(LIST_ADOPT, LISTED_SCHEMA, name, NULL);
	foreach (cell, relations_of_schema(schema, RELKIND_RELATION))
		capture_trigger_ensure(lfirst_oid(cell));
}

/* The objects exist already, so only the list changes. */
static void replay_passive_step(const char *step, uint32 length)
{
	List *fields;

	if (length < STEP_HEADER_BYTES || step[0] != STEP_OBJECT)
		return;
	fields = step_fields(step + STEP_HEADER_BYTES, length - STEP_HEADER_BYTES, 4);
	if (lsecond(fields) == NULL || lthird(fields) == NULL)
		step_refuse_malformed();
	objects_change(LIST_ADD, (ListedKind) * (const char *) lsecond(fields), lthird(fields), NULL);
}

static void replay_history_step(StepReplay *replay, enum step_kind kind, const char *payload, uint32 length)
{
	if (kind == STEP_DDL || kind == STEP_OBJECT)
		reads_note_replayed_ddl();
	if (kind == STEP_NEW_HISTORY)
		history_clear();
	else if (kind == STEP_HISTORY)
		replay_passive_step(payload, length);
	else if (!replay->is_snapshot)
		history_append(payload - STEP_HEADER_BYTES, STEP_HEADER_BYTES + length);
	if (kind == STEP_DDL)
	{
		List *fields = step_fields(payload, length, DDL_FIELDS);

		if (step_attachment(fields, ATTACHED_IF_EXISTS) != NIL)
			replay_grant_if_exists(fields);
		else if (replay->is_snapshot || !index_build_is_deferred(fields))
			replay_ddl(fields, replay->is_snapshot);
		else
			appendBinaryStringInfo(&replay->deferred, payload, (int) length);
	}
	else if (kind == STEP_OBJECT)
		replay_object(replay, step_fields(payload, length, 4));
	else if (kind == STEP_SETTINGS)
	{
		List *fields = step_fields(payload, length, 3);

		role_replay_settings(linitial(fields), is_true(lsecond(fields)), lthird(fields));
	}
}

static void replay_exclusive_step(StepReplay *replay, enum step_kind kind, const char *payload, uint32 length)
{
	replay_close_tables();
	replay->has_ddl = true;
	if (kind == STEP_EMPTY)
		replay_empty(replay, step_fields(payload, length, 3));
	else
	{
		if (!replay->is_snapshot)
			pending_index_check_replay(InvalidOid);
		(void) ddl_lock(ExclusiveLock, true);
		replay_history_step(replay, kind, payload, length);
	}
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

/* In a pipeline, other statements can share the last transaction of a CREATE INDEX CONCURRENTLY.  They cannot wait for a builder. */
static void replay_deferred(StepReplay *replay)
{
	replay_ddl(step_fields(replay->deferred.data, (uint32) replay->deferred.len, DDL_FIELDS), false);
	resetStringInfo(&replay->deferred);
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

static void dispatch_step(StepReplay *replay, enum step_kind kind, const char *payload, uint32 length)
{
	if (kind == STEP_DELETE || kind == STEP_UPDATE || kind == STEP_INSERT)
	{
		replay_row(kind, payload, length);
		return;
	}
	replay_leave_table();
	if (replay->deferred.len > 0 && kind != STEP_SEQUENCE)
		replay_deferred(replay);
	if (kind == STEP_TABLE)
		replay_select_table(step_fields(payload, length, 0), replay->is_snapshot);
	else if (kind == STEP_SEQUENCE)
		replay_sequence(step_fields(payload, length, 5));
	else if (kind == STEP_CHECK)
	{
		checker_note_step(step_fields(payload, length, 0));
		replay->wants_check = true;
	}
	else if (kind == STEP_SWEEP)
		replay->sweep_slot = (uint64) step_number(linitial(step_fields(payload, length, 1)));
	else if (kind == STEP_COPY_NEEDED)
		replay_adoption(replay, step_fields(payload, length, 2));
	else if (kind == STEP_EMPTY || kind == STEP_DDL || kind == STEP_OBJECT || kind == STEP_SETTINGS ||
			 kind == STEP_NEW_HISTORY || kind == STEP_HISTORY)
		replay_exclusive_step(replay, kind, payload, length);
	else
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("transaction of the primary contains a step that this version of paxoskv does "
							   "not support")));
}

/* ---------------------------------------------------------------- the stream */

void replay_begin(StepReplay *replay, bool is_snapshot)
{
	*replay = (StepReplay){.is_snapshot = is_snapshot};
	replay->step_memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv step", ALLOCSET_DEFAULT_SIZES);
	initStringInfo(&replay->pending);
	initStringInfo(&replay->deferred);
	replay_expects_statement = false;
	replay_rows_begin();
	type_oids_refresh_cache();
	PushCopiedSnapshot(GetLatestSnapshot());
}

void replay_refresh_snapshot(void)
{
	PopActiveSnapshot();
	PushCopiedSnapshot(GetLatestSnapshot());
}

void replay_step(void *argument, enum step_kind kind, const char *payload, uint32 length)
{
	StepReplay *replay = argument;
	MemoryContext context = MemoryContextSwitchTo(replay->step_memory);

	dispatch_step(replay, kind, payload, length);
	MemoryContextSwitchTo(context);
	MemoryContextReset(replay->step_memory);
}

void replay_end_stream(StepReplay *replay)
{
	if (replay->pending.len > 0)
		step_refuse_malformed();
	replay_leave_table();
}

void replay_finish(StepReplay *replay)
{
	ListCell *cell;

	replay_close_tables();
	replay_rebuild_indexes();
	foreach (cell, replay->schemas_aside)
		restore_schema(strVal(lfirst(cell)));
	PopActiveSnapshot();
}

void replay_stop_timer(void)
{
	disable_timeout(STATEMENT_TIMEOUT, true);
	if (get_timeout_indicator(STATEMENT_TIMEOUT, true))
		QueryCancelPending = false;
}
