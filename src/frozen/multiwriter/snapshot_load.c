/*
 * snapshot_load.c - replaces this node's replicated tables with those of a snapshot, within the loader's
 * single transaction.
 *
 * The DDL statements that this node lacks are run in order, on empty tables, and the rows are inserted
 * afterwards.  If no DDL is missing, a table whose row count and hash already match is left alone.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_namespace.h"
#include "commands/sequence.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/catalog/snapshot_rows.h"
#include "store/catalog/store_tables.h"
#include "libs/command/ddl_inputs.h"
#include "libs/command/row.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/format_support.h"
#include "frozen/multiwriter/recent_writes.h"
#include "frozen/multiwriter/release.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/multiwriter/snapshot.h"
#include "frozen/multiwriter/table_state.h"
#include "frozen/rows/row_writer.h"
#include "frozen/rows/table.h"
#include "store/shared/shmem.h"

#define TABLE_HEAD_BYTES 32

/* The snapshot that is being loaded. */
static ChunkReader input;

pg_noreturn static void refuse_malformed(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED), errmsg("snapshot contains a malformed multi-writer table")));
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
	List *existing; /* older relations, which may be in that range after wraparound */
} created;

void snapshot_begin_creating(List *existing)
{
	created.existing = existing;
	created.first = GetNewObjectId();
}

static bool is_lock_of_created(const LOCKTAG *tag, Oid next)
{
	Oid object = tag->locktag_type == LOCKTAG_RELATION ? tag->locktag_field2
				 : tag->locktag_type == LOCKTAG_OBJECT ? tag->locktag_field3
													   : InvalidOid;

	return object >= FirstNormalObjectId && object - created.first < next - created.first &&
		   !list_member_oid(created.existing, object);
}

/* Releases the locks on objects whose OIDs were assigned during the load.  The comparison of OIDs is modular. */
void snapshot_unlock_created(void)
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
	/* The cache remembers which sequences this transaction has locked, and would not lock them again. */
	ResetSequenceCaches();
}

/* ---------------------------------------------------------------- DDL history */

static Definition *read_definition(void)
{
	const uint8 *at;
	const SnapshotChunk *chunk = input.current(&at);
	const uint8 *end = at + chunk->length;
	Definition *definition = palloc0(sizeof(*definition));
	struct ddl_inputs inputs;

	if (chunk->length < (chunk->kind == CHUNK_DEFINITION_2 ? 12u : 8u))
		refuse_malformed();
	definition->slot = get_u64(at);
	at += 8;
	if (chunk->kind == CHUNK_DEFINITION_2)
	{
		definition->inputs_length = get_u32(at);
		at += 4;
		if (definition->inputs_length > (uint64) (end - at) ||
			!ddl_inputs_decode((const char *) at, definition->inputs_length, &inputs))
			refuse_malformed();
		definition->inputs = memcpy(palloc(definition->inputs_length), at, definition->inputs_length);
		at += definition->inputs_length;
	}
	definition->sql = pnstrdup((const char *) at, (Size) (end - at));
	return definition;
}

static List *read_definitions(void)
{
	List *definitions = NIL;

	for (; chunk_kind() == CHUNK_DEFINITION || chunk_kind() == CHUNK_DEFINITION_2; input.next())
		definitions = lappend(definitions, read_definition());
	return definitions;
}

/* Returns whether this node's DDL history is a prefix of the snapshot's. */
static bool is_prefix(const List *own, const List *incoming)
{
	ListCell *a;
	ListCell *b;

	if (list_length(own) > list_length(incoming))
		return false;
	forboth(a, own, b, incoming)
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

/* Existing rows are deleted first, because they could make the missing DDL fail. */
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

	/* An index build would include the rows that this transaction has deleted, so get rid of them. */
	if (OidIsValid(table))
		rewrite_table(table, false);
	(void) ddl_execute(definition, &hash);
	/*
	 * PostgreSQL forbids using a new enum value before it is committed, because an index could still contain
	 * it after a rollback.  Later DDL and the rows need it now, so forget which values are uncommitted.  If
	 * the load fails, the tables are rebuilt.
	 */
	AtEOXact_Enum();
}

static void run_missing(const List *incoming, int known)
{
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext context = AllocSetContextCreate(outer, "paxoskv definition", ALLOCSET_DEFAULT_SIZES);

	Assert(known >= 0);
	Assert(known <= list_length(incoming));

	for (int i = known; i < list_length(incoming); i++)
	{
		const Definition *definition = list_nth(incoming, i);

		MemoryContextSwitchTo(context);
		if (definition->sql[0] != '\0')
			run_definition(definition);
		definition_remember(definition);
		CommandCounterIncrement();
		UpdateActiveSnapshotCommandId();
		snapshot_unlock_created();
		MemoryContextSwitchTo(outer);
		MemoryContextReset(context);
	}
	MemoryContextDelete(context);
}

/* The schema belongs to primary mode, whose part of the snapshot follows. */
static void replace_released_definitions(const List *incoming)
{
	ListCell *cell;

	if (incoming == NIL || strcmp(((Definition *) linitial(incoming))->sql, RELEASE_SQL) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("schema \"%s\" has been moved to primary mode on this node, but not in the snapshot",
						REPLICATED_SCHEMA),
				 backup_board_is_restorer(&paxos_shared->backup)
					 ? errhint("An interrupted restore has moved it. Restore into a new cluster.")
					 : errhint("Replace this node with an empty one.")));
	store_table_empty("ddl_history");
	foreach (cell, incoming)
		definition_remember(lfirst(cell));
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

static void load_definitions(bool rebuild)
{
	List *own = definitions_read("ddl_history");
	List *incoming = read_definitions();
	int known = list_length(own);

	if (release_slot() != 0)
	{
		replace_released_definitions(incoming);
		return;
	}
	if (rebuild || !is_prefix(own, incoming))
	{
		empty_schema();
		store_table_empty("ddl_history");
		known = 0;
	}
	else if (known < list_length(incoming))
		empty_tables();
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
	run_missing(incoming, known);
}

/* ---------------------------------------------------------------- rows */

static TableState read_table_header(void)
{
	const uint8 *payload;
	uint64 length = input.current(&payload)->length;
	TableState state = {0};

	if (length <= TABLE_HEAD_BYTES || length - TABLE_HEAD_BYTES >= NAMEDATALEN)
		refuse_malformed();
	state.rows = (int64) get_u64(payload);
	state.changed = get_u64(payload + 8);
	state.hash = state_hash_from_bytes(payload + 16);
	memcpy(NameStr(state.name), payload + TABLE_HEAD_BYTES, length - TABLE_HEAD_BYTES);
	input.next();
	if (chunk_kind() != CHUNK_ADDED)
		return state;
	length = input.current(&payload)->length;
	if (!row_is_whole((const char *) payload, (uint32) length))
		refuse_malformed();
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

/* Small rows are inserted in batches.  Large ones take apply's path, which indexes their compressed form. */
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
			refuse_malformed();
		replicated_read_row(singles->table, row, NULL, slot);
		if (row_may_be_toasted(slot))
			row_writer_insert(singles, row);
		else
			snapshot_writer_add(batches, row_length);
		MemoryContextSwitchTo(outer);
		MemoryContextReset(row_context);
	}
}

static bool rows_match(const TableState *state)
{
	TableState own;

	return table_state_read(NameStr(state->name), &own) && own.rows == state->rows &&
		   own.hash.low == state->hash.low && own.hash.high == state->hash.high;
}

static void load_rows(const TableState *state, bool keep)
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

static void load_sequence(void)
{
	const uint8 *payload;
	uint64 length = input.current(&payload)->length;
	Oid sequence =
		length > 8 ? get_relname_relid(pnstrdup((const char *) payload + 8, length - 8), replicated_schema())
				   : InvalidOid;

	if (get_rel_relkind(sequence) != RELKIND_SEQUENCE)
		refuse_malformed();
	sequence_advance_to(sequence, (int64) get_u64(payload));
}

static void load_recent_writes(void)
{
	const uint8 *payload;
	uint64 length = input.current(&payload)->length;

	if (length == 0 || length % RECENT_WRITE_BYTES != 0)
		refuse_malformed();
	recent_writes_import((const char *) payload, (uint32) length);
}

/* ---------------------------------------------------------------- entry point */

void replicated_load(ChunkReader reader, uint32 version, bool rebuild)
{
	int settings;
	ListCell *cell;

	Assert(ActiveSnapshotSet());

	input = reader;
	if (version != SNAPSHOT_VERSION)
		table_support_require(version == SNAPSHOT_VERSION_WITH_FORMAT_2);
	if (!OidIsValid(replicated_schema()) && release_slot() == 0)
		return;
	replicated_deepen_stack();
	snapshot_begin_creating(replicated_relations(0));
	PushCopiedSnapshot(GetActiveSnapshot());
	load_definitions(rebuild);
	/* Rows need the pinned settings, and index functions need the search_path that they were created with. */
	settings = ddl_pin_settings();
	while (chunk_kind() == CHUNK_TABLE)
	{
		TableState state = read_table_header();

		load_rows(&state, !rebuild && rows_match(&state));
		snapshot_unlock_created();
	}
	for (; chunk_kind() == CHUNK_SEQUENCE; input.next())
		load_sequence();
	if (version == SNAPSHOT_VERSION_WITH_FORMAT_2)
		store_table_empty("recent_writes");
	else
		foreach (cell, replicated_tables())
			sequences_advance_past_rows(lfirst_oid(cell));
	for (; chunk_kind() == CHUNK_WRITES; input.next())
		load_recent_writes();
	replicated_unpin_settings(settings);
	PopActiveSnapshot();
}
