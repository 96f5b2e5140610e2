/*
 * replicated_load.c - makes this node's replicated tables another's, in the loader's one transaction.
 *
 * The definitions that this node lacks are run in their order, on empty tables; a table whose rows have the hash that comes
 * with it is left as it is.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_namespace.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "pg_compat.h"
#include "snapshot/replicated.h"
#include "snapshot/table.h"
#include "store/row.h"
#include "tables/definition.h"
#include "tables/replicated.h"
#include "tables/rewrite.h"
#include "tables/table_state.h"

#define TABLE_HEAD_BYTES 32

pg_noreturn static void refuse(void)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("a replicated table came that can be none")));
}

/* ---------------------------------------------------------------- definitions */

static List *take_definitions(void)
{
	List *definitions = NIL;
	const uint8 *payload;

	while (snapshot_chunk(&payload)->kind == CHUNK_DEFINITION)
	{
		uint64 length = snapshot_chunk(&payload)->length;
		Definition *definition = palloc(sizeof(*definition));

		if (length < 8)
			refuse();
		definition->slot = get_u64(payload);
		definition->sql = pnstrdup((const char *) payload + 8, length - 8);
		definitions = lappend(definitions, definition);
		snapshot_next_chunk();
	}
	return definitions;
}

/* Whether those that this node has are the first ones of those that come. */
static bool are_first(const List *own, const List *coming)
{
	ListCell *a;
	ListCell *b;

	if (list_length(own) > list_length(coming))
		return false;
	forboth(a, own, b, coming)
	{
		const Definition *x = lfirst(a);
		const Definition *y = lfirst(b);

		if (x->slot != y->slot || strcmp(x->sql, y->sql) != 0)
			return false;
	}
	return true;
}

static void empty_schema(void)
{
	ObjectAddress schema;

	ObjectAddressSet(schema, NamespaceRelationId, replicated_schema());
	performDeletion(&schema, DROP_CASCADE,
					PERFORM_DELETION_QUIETLY | PERFORM_DELETION_SKIP_ORIGINAL |
						PERFORM_DELETION_SKIP_EXTENSIONS);
	table_states_forget();
	CommandCounterIncrement();
}

static void delete_rows(Oid id)
{
	Relation table = table_open(id, RowExclusiveLock);
	TupleTableSlot *slot = table_slot_create(table, NULL);
	TableScanDesc scan = table_beginscan(table, GetActiveSnapshot(), 0, NULL);

	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		CHECK_FOR_INTERRUPTS();
		simple_table_tuple_delete(table, &slot->tts_tid, GetActiveSnapshot());
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	table_close(table, NoLock);
	CommandCounterIncrement();
}

/* Rows that there were could be in a definition's way. */
static void empty_tables(void)
{
	ListCell *cell;

	foreach (cell, replicated_tables())
		delete_rows(lfirst_oid(cell));
	table_states_forget();
	UpdateActiveSnapshotCommandId();
}

static void run_definition(const Definition *definition)
{
	struct state_hash hash = {0, 0};
	Oid table = rewrite_table_of(definition->sql);

	/* A new index would get the rows that this transaction has deleted. */
	if (OidIsValid(table))
		rewrite_table(table, false);
	definition_run(definition->sql, definition->slot, &hash);
	/*
	 * PostgreSQL lets nobody use a new value of an enum until it is committed, as an index would have it after a rollback.
	 * Later definitions and the rows need it now; and who fails here makes all tables anew.
	 */
	AtEOXact_Enum();
}

static void run_missing(const List *coming, int known)
{
	for (int i = known; i < list_length(coming); i++)
	{
		const Definition *definition = list_nth(coming, i);

		if (definition->sql[0] != '\0')
			run_definition(definition);
		definition_remember(definition->slot, definition->sql, (uint32) strlen(definition->sql));
		CommandCounterIncrement();
		UpdateActiveSnapshotCommandId();
	}
}

static void make_definitions(bool anew)
{
	List *own = definitions_read();
	List *coming = take_definitions();
	int known = list_length(own);

	if (anew || !are_first(own, coming))
	{
		empty_schema();
		definitions_forget();
		known = 0;
	}
	else if (known < list_length(coming))
		empty_tables();
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
	run_missing(coming, known);
}

/* ---------------------------------------------------------------- rows */

static TableState take_head(void)
{
	const uint8 *payload;
	uint64 length = snapshot_chunk(&payload)->length;
	TableState state = {0};

	if (length <= TABLE_HEAD_BYTES || length - TABLE_HEAD_BYTES >= NAMEDATALEN)
		refuse();
	state.rows = (int64) get_u64(payload);
	state.changed = get_u64(payload + 8);
	state.hash = state_hash_from_bytes(payload + 16);
	memcpy(NameStr(state.name), payload + TABLE_HEAD_BYTES, length - TABLE_HEAD_BYTES);
	snapshot_next_chunk();
	return state;
}

static bool is_row_chunk(void)
{
	const uint8 *payload;
	const SnapshotChunk *chunk = snapshot_chunk(&payload);

	return chunk->kind == CHUNK_ROWS && chunk->table == SNAPSHOT_REPLICATED;
}

static void insert_chunk(const ReplicatedTable *table, SnapshotWriter *writer, MemoryContext row_context)
{
	const uint8 *at;
	uint64 length = snapshot_chunk(&at)->length;
	const uint8 *end = at + length;

	while (at < end)
	{
		MemoryContext outer = MemoryContextSwitchTo(row_context);
		uint32 row = end - at < 4 ? UINT32_MAX : get_u32(at);

		CHECK_FOR_INTERRUPTS();
		if ((uint64) (end - at) < 4 + (uint64) row || !row_is_whole((const char *) at + 4, row))
			refuse();
		replicated_read_row(table, (const char *) at + 4, NULL, snapshot_writer_slot(writer));
		snapshot_writer_add(writer, row);
		at += 4 + row;
		MemoryContextSwitchTo(outer);
		MemoryContextReset(row_context);
	}
}

static bool has_those_rows(const TableState *state)
{
	TableState own;

	return table_state_read(NameStr(state->name), &own) && own.rows == state->rows &&
		   own.hash.low == state->hash.low && own.hash.high == state->hash.high;
}

static void take_rows(const TableState *state, bool keep)
{
	MemoryContext row_context =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	ReplicatedTable *table =
		replicated_open(NameStr(state->name), (uint32) strlen(NameStr(state->name)), RowExclusiveLock);
	SnapshotWriter *writer = palloc(sizeof(SnapshotWriter));

	if (!keep)
		delete_rows(RelationGetRelid(table->relation));
	snapshot_writer_begin_relation(writer, table->relation);
	for (; is_row_chunk(); snapshot_next_chunk())
		if (!keep)
			insert_chunk(table, writer, row_context);
	snapshot_writer_end(writer);
	pfree(writer);
	MemoryContextDelete(row_context);
	table_state_write(state);
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

void replicated_load(bool anew)
{
	const uint8 *payload;
	int settings;

	if (!OidIsValid(replicated_schema()))
	{
		if (snapshot_chunk(&payload)->kind == CHUNK_DEFINITION)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("replicated tables came, and this database has no schema \"%s\" of paxoskv",
							REPLICATED_SCHEMA)));
		return;
	}
	replicated_deepen_stack();
	PushCopiedSnapshot(GetActiveSnapshot());
	make_definitions(anew);
	/* those of rows, and the search_path that the function of an index was defined with */
	settings = definition_pin_settings();
	while (snapshot_chunk(&payload)->kind == CHUNK_TABLE)
	{
		TableState state = take_head();

		take_rows(&state, !anew && has_those_rows(&state));
	}
	replicated_unpin_settings(settings);
	PopActiveSnapshot();
}
