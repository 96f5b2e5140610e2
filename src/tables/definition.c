/*
 * definition.c - what is defined in schema "replicated", run on each node alike (W10, W11).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_namespace.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "tables/definition.h"
#include "tables/replicated.h"
#include "tables/sequences.h"
#include "tables/table_state.h"

/* The trigger's argument is there to be read in psql's \d, which shows nothing that changes with the rows. */
#define CAPTURE_NOTE "replicated; rows, bytes and the slot that last changed it: TABLE paxoskv.tables"

static bool running = false;
/* The last other schema in which a name was looked up, and what that was when the last definition's own text had run. */
static Oid looked_into = InvalidOid;
static Oid other_schema = InvalidOid;

bool definition_is_running(void)
{
	return running;
}

void definition_note_schema(Oid schema)
{
	if (running && schema != PG_CATALOG_NAMESPACE && schema != replicated_schema())
		looked_into = schema;
}

Oid definition_other_schema(void)
{
	return other_schema;
}

/* ---------------------------------------------------------------- counting */

bool definition_lock_tables(List **tables)
{
	uint64 newest;
	ListCell *cell;

	InvalidateCatalogSnapshot();
	*tables = replicated_tables();
	foreach (cell, *tables)
		LockRelationOid(lfirst_oid(cell), AccessShareLock);
	PushActiveSnapshot(GetLatestSnapshot());
	newest = definition_newest();
	PopActiveSnapshot();
	return newest == definition_newest();
}

void definition_count_rows(ReplicatedTable *table, int64 *rows, struct state_hash *hash)
{
	TupleTableSlot *slot = table_slot_create(table->relation, NULL);
	TableScanDesc scan = table_beginscan(table->relation, GetActiveSnapshot(), 0, NULL);
	MemoryContext row_context =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	int settings = replicated_pin_settings();

	*rows = 0;
	*hash = (struct state_hash){0, 0};
	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		MemoryContext outer = MemoryContextSwitchTo(row_context);

		CHECK_FOR_INTERRUPTS();
		*hash = state_hash_add(*hash, replicated_row_hash(table, slot));
		(*rows)++;
		MemoryContextSwitchTo(outer);
		MemoryContextReset(row_context);
	}
	replicated_unpin_settings(settings);
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
}

/* ---------------------------------------------------------------- what has changed */

/* What a table's hash depends on, but for its rows. */
typedef struct Shape
{
	Oid id;
	NameData name;
	char *columns;
} Shape;

static Shape *shape_of(Oid id)
{
	Shape *shape = palloc(sizeof(*shape));
	Relation relation = table_open(id, AccessShareLock);
	TupleDesc columns = RelationGetDescr(relation);
	StringInfoData text;

	initStringInfo(&text);
	/* another file: its rows were written anew, perhaps with other values of the same types */
	appendStringInfo(&text, "%u ", relation->rd_rel->relfilenode);
	for (int i = 0; i < columns->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(columns, i);

		if (!column->attisdropped)
			appendStringInfo(&text, "%d:%u:%d ", column->attnum, column->atttypid, column->atttypmod);
	}
	shape->id = id;
	shape->columns = text.data;
	namestrcpy(&shape->name, RelationGetRelationName(relation));
	table_close(relation, NoLock);
	return shape;
}

static List *shapes_of_all(void)
{
	List *shapes = NIL;
	ListCell *cell;

	foreach (cell, replicated_tables())
		shapes = lappend(shapes, shape_of(lfirst_oid(cell)));
	return shapes;
}

static const Shape *find_shape(const List *shapes, Oid id)
{
	ListCell *cell;

	foreach (cell, shapes)
		if (((const Shape *) lfirst(cell))->id == id)
			return lfirst(cell);
	return NULL;
}

static bool is_same(const Shape *a, const Shape *b)
{
	return a != NULL && b != NULL && strcmp(NameStr(a->name), NameStr(b->name)) == 0 &&
		   strcmp(a->columns, b->columns) == 0;
}

/* What the table had before no longer counts. */
static void forget(const Shape *shape, struct state_hash *hash)
{
	TableState state;

	if (!table_state_read(NameStr(shape->name), &state))
		return;
	*hash = state_hash_subtract(*hash, state.hash);
	table_state_delete(NameStr(shape->name));
}

static void count_anew(const Shape *shape, uint64 slot, struct state_hash *hash)
{
	ReplicatedTable *table = replicated_open_id(shape->id, AccessShareLock);
	TableState state = {.name = shape->name, .changed = slot};

	definition_count_rows(table, &state.rows, &state.hash);
	replicated_close(table);
	*hash = state_hash_add(*hash, state.hash);
	table_state_write(&state);
}

/* All old names go before new ones come: two tables may have changed theirs. */
static void count_changed(const List *before, const List *after, uint64 slot, struct state_hash *hash)
{
	ListCell *cell;

	foreach (cell, before)
		if (!is_same(lfirst(cell), find_shape(after, ((Shape *) lfirst(cell))->id)))
			forget(lfirst(cell), hash);
	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	foreach (cell, after)
		if (!is_same(lfirst(cell), find_shape(before, ((Shape *) lfirst(cell))->id)))
			count_anew(lfirst(cell), slot, hash);
	PopActiveSnapshot();
	CommandCounterIncrement();
}

/* ---------------------------------------------------------------- running */

static void run(const char *sql)
{
	int result = SPI_execute(sql, false, 0);

	if (result < 0)
		elog(ERROR, "could not run \"%s\": %s", sql, SPI_result_code_string(result));
}

static bool has_capture(Oid table)
{
	return OidIsValid(get_trigger_oid(table, CAPTURE_TRIGGER, true));
}

static void capture_new_tables(void)
{
	ListCell *cell;

	foreach (cell, replicated_tables())
	{
		const char *name = quote_qualified_identifier(REPLICATED_SCHEMA, get_rel_name(lfirst_oid(cell)));

		if (has_capture(lfirst_oid(cell)))
			continue;
		run(psprintf("CREATE TRIGGER " CAPTURE_TRIGGER " AFTER INSERT OR UPDATE OR DELETE ON %s "
					 "FOR EACH ROW EXECUTE FUNCTION paxoskv.capture('" CAPTURE_NOTE "')",
					 name));
		run(psprintf("ALTER TABLE %s ENABLE ALWAYS TRIGGER " CAPTURE_TRIGGER, name));
	}
}

/* What a definition does must not depend on who runs it, or where. */
int definition_pin_settings(void)
{
	static const char *const settings[][2] = {
		{"search_path", REPLICATED_SCHEMA},
		{"default_tablespace", ""},
		{"default_table_access_method", "heap"},
		{"default_toast_compression", "pglz"},
		{"check_function_bodies", "off"},
		{"session_replication_role", "replica"}, /* no event triggers of this node */
		/* what its text means */
		{"backslash_quote", "on"},
		{"timezone_abbreviations", "Default"},
		{"array_nulls", "on"},
		{"standard_conforming_strings", "on"},
		{"transform_null_equals", "off"},
		/* what values become of those that there are */
		{"bytea_output", "hex"},
		{"datestyle", "ISO, YMD"},
		{"extra_float_digits", "1"},
		{"intervalstyle", "postgres"},
		{"timezone", "UTC"},
		{"xmlbinary", "base64"},
		{"xmloption", "content"},
	};
	int level = NewGUCNestLevel();

	for (int i = 0; i < (int) lengthof(settings); i++)
		(void) set_config_option(settings[i][0], settings[i][1], PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE,
								 true, 0, false);
	return level;
}

void definition_run(const char *sql, uint64 slot, struct state_hash *hash)
{
	int settings = definition_pin_settings();
	List *sequences;
	List *before;

	running = true;
	PG_TRY();
	{
		SPI_connect();
		before = shapes_of_all();
		sequences = replicated_relations(RELKIND_SEQUENCE);
		looked_into = InvalidOid;
		run(sql);
		other_schema = looked_into;
		capture_new_tables();
		sequences_divide(sequences);
		CommandCounterIncrement();
		/* rows may have been applied until the tables were locked */
		PushActiveSnapshot(GetLatestSnapshot());
		count_changed(before, shapes_of_all(), slot, hash);
		PopActiveSnapshot();
		SPI_finish();
	}
	PG_FINALLY();
	{
		running = false;
	}
	PG_END_TRY();
	AtEOXact_GUC(true, settings);
}
