/*
 * snapshot_load.c - makes this node's replicated tables another's, in the loader's one transaction.
 *
 * The definitions that this node lacks are run in their order, on empty tables; a table whose rows have the hash that comes
 * with it is left as it is.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_namespace.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "catalog/bulk_io.h"
#include "catalog/store_tables.h"
#include "command/ddl_inputs.h"
#include "command/row.h"
#include "replicated/ddl_execute.h"
#include "replicated/format_support.h"
#include "replicated/recent_writes.h"
#include "replicated/row_writer.h"
#include "replicated/sequences.h"
#include "replicated/snapshot.h"
#include "replicated/table.h"
#include "replicated/table_state.h"

#define TABLE_HEAD_BYTES 32

/* The snapshot that is being loaded. */
static ChunkReader input;

pg_noreturn static void refuse(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED), errmsg("snapshot contains a malformed replicated table")));
}

static SnapshotChunkKind chunk_kind(void)
{
	const uint8 *payload;

	return input.current(&payload)->kind;
}

/* ---------------------------------------------------------------- locks */

/*
 * The load is one transaction, and would keep some twenty locks for each table that its history has ever created, until the
 * server's lock table is full.  No other transaction can see an object that this one has created, so these locks protect nothing.
 */
static struct
{
	Oid first;      /* OIDs from this one on were assigned since the load began */
	List *existing; /* the relations that the schema had then, which have such OIDs after a wraparound */
} created;

static bool is_lock_of_created(const LOCKTAG *tag, Oid next)
{
	Oid object = tag->locktag_type == LOCKTAG_RELATION ? tag->locktag_field2
				 : tag->locktag_type == LOCKTAG_OBJECT ? tag->locktag_field3
													   : InvalidOid;

	return object >= FirstNormalObjectId && object - created.first < next - created.first &&
		   !list_member_oid(created.existing, object);
}

static void unlock_created(void)
{
	LockData *locks = GetLockStatusData();
	Oid next = GetNewObjectId();

	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		if (lock->pid != MyProcPid || !is_lock_of_created(&lock->locktag, next))
			continue;
		for (LOCKMODE mode = AccessShareLock; mode <= AccessExclusiveLock; mode++)
			while (compat_lock_is_held(&lock->locktag, mode) && LockRelease(&lock->locktag, mode, false))
				;
	}
	pfree(locks->locks);
	pfree(locks);
}

/* ---------------------------------------------------------------- definitions */

static Definition *read_definition(void)
{
	const uint8 *at;
	const SnapshotChunk *chunk = input.current(&at);
	const uint8 *end = at + chunk->length;
	Definition *definition = palloc0(sizeof(*definition));
	struct ddl_inputs inputs;

	if (chunk->length < (chunk->kind == CHUNK_DEFINITION_2 ? 12u : 8u))
		refuse();
	definition->slot = get_u64(at);
	at += 8;
	if (chunk->kind == CHUNK_DEFINITION_2)
	{
		definition->inputs_length = get_u32(at);
		at += 4;
		if (definition->inputs_length > (uint64) (end - at) ||
			!ddl_inputs_decode((const char *) at, definition->inputs_length, &inputs))
			refuse();
		definition->inputs = memcpy(palloc(definition->inputs_length), at, definition->inputs_length);
		at += definition->inputs_length;
	}
	definition->sql = pnstrdup((const char *) at, (Size) (end - at));
	return definition;
}

static List *take_definitions(void)
{
	List *definitions = NIL;

	for (; chunk_kind() == CHUNK_DEFINITION || chunk_kind() == CHUNK_DEFINITION_2; input.next())
		definitions = lappend(definitions, read_definition());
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
	store_table_empty("table_state");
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
	store_table_empty("table_state");
	UpdateActiveSnapshotCommandId();
}

static void run_definition(const Definition *definition)
{
	struct state_hash hash = {0, 0};
	Oid table = ddl_target_table(ddl_parse(definition->sql));

	/* A new index would get the rows that this transaction has deleted. */
	if (OidIsValid(table))
		rewrite_table(table, false);
	(void) ddl_execute(definition, &hash);
	/*
	 * PostgreSQL lets nobody use a new value of an enum until it is committed, as an index would have it after a rollback.
	 * Later definitions and the rows need it now; and who fails here makes all tables anew.
	 */
	AtEOXact_Enum();
}

static void run_missing(const List *coming, int known)
{
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext context = AllocSetContextCreate(outer, "paxoskv definition", ALLOCSET_DEFAULT_SIZES);

	for (int i = known; i < list_length(coming); i++)
	{
		const Definition *definition = list_nth(coming, i);

		MemoryContextSwitchTo(context);
		if (definition->sql[0] != '\0')
			run_definition(definition);
		definition_remember(definition);
		CommandCounterIncrement();
		UpdateActiveSnapshotCommandId();
		unlock_created();
		MemoryContextSwitchTo(outer);
		MemoryContextReset(context);
	}
	MemoryContextDelete(context);
}

static void make_definitions(bool rebuild)
{
	List *own = definitions_read("definitions");
	List *coming = take_definitions();
	int known = list_length(own);

	if (rebuild || !are_first(own, coming))
	{
		empty_schema();
		store_table_empty("definitions");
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
	uint64 length = input.current(&payload)->length;
	TableState state = {0};

	if (length <= TABLE_HEAD_BYTES || length - TABLE_HEAD_BYTES >= NAMEDATALEN)
		refuse();
	state.rows = (int64) get_u64(payload);
	state.changed = get_u64(payload + 8);
	state.hash = state_hash_from_bytes(payload + 16);
	memcpy(NameStr(state.name), payload + TABLE_HEAD_BYTES, length - TABLE_HEAD_BYTES);
	input.next();
	if (chunk_kind() != CHUNK_ADDED)
		return state;
	length = input.current(&payload)->length;
	if (!row_is_whole((const char *) payload, (uint32) length))
		refuse();
	state.added = (const bytea *) DatumGetPointer(store_bytes_datum(payload, length));
	input.next();
	return state;
}

static bool is_row_chunk(void)
{
	const uint8 *payload;
	const SnapshotChunk *chunk = input.current(&payload);

	return chunk->kind == CHUNK_ROWS && chunk->table == SNAPSHOT_REPLICATED;
}

/* Small rows are inserted in batches.  Large ones go the way of apply, which indexes them in their compressed form. */
static void insert_chunk(SnapshotWriter *batches, RowWriter *singles, MemoryContext row_context)
{
	const uint8 *payload;
	uint64 length = input.current(&payload)->length;
	const char *at = (const char *) payload;
	const char *end = at + length;

	while (at < end)
	{
		MemoryContext outer = MemoryContextSwitchTo(row_context);
		TupleTableSlot *slot = snapshot_writer_slot(batches);
		uint32 row_length;
		const char *row = row_list_next(&at, end, &row_length);

		CHECK_FOR_INTERRUPTS();
		if (row == NULL)
			refuse();
		replicated_read_row(singles->table, row, NULL, slot);
		if (row_may_be_toasted(slot))
			row_writer_insert(singles, row);
		else
			snapshot_writer_add(batches, row_length);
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
	RowWriter singles;

	if (!keep)
		delete_rows(RelationGetRelid(table->relation));
	snapshot_writer_begin_relation(writer, table->relation);
	row_writer_open(&singles, table);
	for (; is_row_chunk(); input.next())
		if (!keep)
			insert_chunk(writer, &singles, row_context);
	row_writer_close(&singles);
	snapshot_writer_end(writer);
	pfree(writer);
	MemoryContextDelete(row_context);
	table_state_write(state);
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

/* ---------------------------------------------------------------- sequences and recent writes */

static void take_sequence(void)
{
	const uint8 *payload;
	uint64 length = input.current(&payload)->length;
	Oid sequence =
		length > 8 ? get_relname_relid(pnstrdup((const char *) payload + 8, length - 8), replicated_schema())
				   : InvalidOid;

	if (get_rel_relkind(sequence) != RELKIND_SEQUENCE)
		refuse();
	sequence_advance_to(sequence, (int64) get_u64(payload));
}

static void take_writes(void)
{
	const uint8 *payload;
	uint64 length = input.current(&payload)->length;

	if (length == 0 || length % RECENT_WRITE_BYTES != 0)
		refuse();
	recent_writes_import((const char *) payload, (uint32) length);
}

/* ---------------------------------------------------------------- all of it */

void replicated_load(ChunkReader reader, uint32 version, bool rebuild)
{
	int settings;
	ListCell *cell;

	input = reader;
	if (version != SNAPSHOT_VERSION)
		table_support_require(version == SNAPSHOT_VERSION_WITH_FORMAT_2);
	if (!OidIsValid(replicated_schema()))
		return;
	replicated_deepen_stack();
	created.existing = replicated_relations(0);
	created.first = GetNewObjectId();
	PushCopiedSnapshot(GetActiveSnapshot());
	make_definitions(rebuild);
	/* those of rows, and the search_path that the function of an index was defined with */
	settings = ddl_pin_settings();
	while (chunk_kind() == CHUNK_TABLE)
	{
		TableState state = take_head();

		take_rows(&state, !rebuild && has_those_rows(&state));
		unlock_created();
	}
	for (; chunk_kind() == CHUNK_SEQUENCE; input.next())
		take_sequence();
	if (version == SNAPSHOT_VERSION_WITH_FORMAT_2)
		store_table_empty("recent_writes");
	else
		foreach (cell, replicated_tables())
			sequences_advance_past_rows(lfirst_oid(cell));
	for (; chunk_kind() == CHUNK_WRITES; input.next())
		take_writes();
	replicated_unpin_settings(settings);
	PopActiveSnapshot();
}
