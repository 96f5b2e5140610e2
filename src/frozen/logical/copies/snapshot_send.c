/*
 * snapshot_send.c - sends the replicated schemas as part of a snapshot (M8).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "frozen/logical/board.h"
#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/client/relation_locks.h"
#include "store/client/request.h"
#include "frozen/logical/capture/move.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/copies/extension_tables.h"
#include "frozen/logical/copies/schema_dump.h"
#include "frozen/logical/copies/snapshot.h"
#include "frozen/logical/frozen_catalog.h"
#include "frozen/logical/keeper/schema_summary.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/roles.h"
#include "store/shared/shmem.h"

/* A copy takes at most this fraction of the lock table. */
#define LOCK_SHARE 4
/* A STEP_COPY_BEGIN has to fit in the first chunk. */
#define BEGIN_FIELDS_MAX 500
#define TABLES_PER_CACHE_RESET 1000
/* For NOTE_WORK.  A statement takes about as long as loading this many bytes. */
#define STATEMENT_WORK 65536

typedef struct CopiedTable
{
	Oid id;         /* must be first, for oid_cmp() */
	int32 pages;    /* according to the statistics */
	bool is_locked; /* otherwise the storage lock protects it */
	bool is_late;   /* its rows have to follow the indexes and constraints */
	bool is_sent;
	uint64 bytes;
} CopiedTable;

static struct
{
	CopiedTable *tables; /* by OID */
	int n_tables;
	int n_unlocked; /* and not yet sent */
	int n_sent;
	List *parents;   /* OIDs of partitioned tables, locked until the schema is dumped */
	List *sequences; /* OIDs */
	List *positions; /* for each, a text value with its step */
	TableSize size;
	bool has_schemas;
} copy;

static ChunkWriter send_chunk;
static StringInfoData unsent;
static bool vetoes_early_commits = false;

/* ---------------------------------------------------------------- locking */

static int compare_pages(const void *a, const void *b)
{
	int32 first = ((const CopiedTable *) a)->pages;
	int32 second = ((const CopiedTable *) b)->pages;

	return (first < second) - (first > second);
}

static void add_table(Oid id)
{
	HeapTuple tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(id));

	if (!HeapTupleIsValid(tuple))
		return;
	copy.tables[copy.n_tables++] =
		(CopiedTable){.id = id, .pages = ((Form_pg_class) GETSTRUCT(tuple))->relpages};
	ReleaseSysCache(tuple);
}

/* Returns the tables to lock: the largest, so that the storage lock is soon released. */
static List *list_relations(void)
{
	List *relations = objects_relations();
	List *chosen = NIL;
	ListCell *cell;

	if (copy.tables != NULL)
		pfree(copy.tables);
	memset(&copy, 0, sizeof(copy));
	copy.tables = palloc(list_length(relations) * sizeof(CopiedTable));
	foreach (cell, relations)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_SEQUENCE)
			copy.sequences = lappend_oid(copy.sequences, lfirst_oid(cell));
		else if (relation_has_replicated_rows(lfirst_oid(cell)))
			add_table(lfirst_oid(cell));
	qsort(copy.tables, copy.n_tables, sizeof(CopiedTable), compare_pages);
	for (int i = 0; i < Min(copy.n_tables, locks_capacity() / LOCK_SHARE); i++)
	{
		copy.tables[i].is_locked = true;
		chosen = lappend_oid(chosen, copy.tables[i].id);
	}
	copy.n_unlocked = copy.n_tables - list_length(chosen);
	qsort(copy.tables, copy.n_tables, sizeof(CopiedTable), oid_cmp);
	/* pg_dump opens these, while their DDL would hold them and wait for a partition. */
	copy.parents = list_truncate(objects_relations_of((const char[]){RELKIND_PARTITIONED_TABLE, '\0'}),
								 locks_capacity() / LOCK_SHARE);
	return list_concat(chosen, copy.parents);
}

/* Returns the position of the first relation that is not available, or the length of the list. */
static int lock_without_waiting(const List *relations)
{
	int n = 0;

	while (n < list_length(relations) &&
		   ConditionalLockRelationOid(list_nth_oid(relations, n), AccessShareLock))
		n++;
	return n;
}

/*
 * A transaction that holds a table may go on to DDL, so waiting for the table with the DDL lock would deadlock, and could abort that
 * transaction.  We therefore wait for one lock at a time, holding no other, and start over.
 */
static bool try_lock(void)
{
	List *tables;
	int locked;

	(void) ddl_lock(ShareLock, true);
	tables = list_relations();
	locked = lock_without_waiting(tables);
	if (locked == list_length(tables) && (copy.n_unlocked == 0 || storage_lock(ShareLock, false)))
		return true;
	for (int i = 0; i < locked; i++)
		UnlockRelationOid(list_nth_oid(tables, i), AccessShareLock);
	ddl_unlock(ShareLock);
	if (locked < list_length(tables))
	{
		LockRelationOid(list_nth_oid(tables, locked), AccessShareLock);
		UnlockRelationOid(list_nth_oid(tables, locked), AccessShareLock);
	}
	else if (storage_lock(ShareLock, true))
		storage_unlock(ShareLock);
	return false;
}

static void check_is_complete(void)
{
	if (objects_are_incomplete())
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("this node has not finished loading a snapshot"),
						errhint("Retry later, or use another node.")));
}

static void resume_early_commits(int code, Datum argument)
{
	if (vetoes_early_commits)
		(void) pg_atomic_fetch_sub_u32(&primary_board->early_vetoes, 1);
	vetoes_early_commits = false;
}

/* M45: the tables must not be ahead of the applied slot when the MVCC snapshot is taken.  Commits go on, but wait for apply. */
static void suspend_early_commits(void)
{
	Assert(!vetoes_early_commits);
	before_shmem_exit(resume_early_commits, (Datum) 0);
	vetoes_early_commits = true;
	(void) pg_atomic_fetch_add_u32(&primary_board->early_vetoes, 1);
	if (pg_atomic_read_u64(&primary_board->early_slot) > pg_atomic_read_u64(&paxos_shared->applied_slot))
		(void) client_try_sync(request_deadline());
}

void primary_snapshot_lock(void)
{
	/* Otherwise the refusal would come only after waiting for the loader's locks. */
	check_is_complete();
	suspend_early_commits();
	if (OidIsValid(store_find_relation(REPLAY_QUEUE)))
	{
		frozen_catalog_lock();
		LockRelationOid(store_relation_id(LIST_TABLE), AccessShareLock);
		LockRelationOid(store_relation_id(HISTORY_TABLE), AccessShareLock);
	}
	while (!try_lock())
		CHECK_FOR_INTERRUPTS();
}

/* M24: a primary requests a snapshot only if an operator has decided against its copy.  It gives up its term meanwhile. */
static bool settles_dispute(void)
{
	SnapshotSide *side = &paxos_shared->snapshot.sides[SNAPSHOT_SENDING];

	return pg_atomic_read_u32(&logical_board->has_diverged) == (DIVERGED_IN_COMPARISON | DIVERGED_DISPUTED) &&
		   pg_atomic_read_u32(&side->pid) == (uint32) MyProcPid &&
		   side->peer == primary_read_view().last_primary_id;
}

static void check_state(void)
{
	check_is_complete();
	if (primary_cannot_replay() && !settles_dispute())
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("replay has stopped on this node")));
	if (move_is_incomplete())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node has not yet replayed the move of schema \"%s\"", REPLICATED_SCHEMA)));
}

static void keep_position(const char *step, Size length)
{
	copy.positions = lappend(copy.positions, cstring_to_text_with_len(step, (int) length));
}

void primary_snapshot_prepare(TableSize *total, uint32 *version)
{
	ListCell *cell;

	resume_early_commits(0, (Datum) 0);
	if (OidIsValid(store_find_relation(REPLAY_QUEUE)))
		check_state();
	copy.has_schemas = objects_are_replicated();
	/* Sequences have no old versions, so they are read while DDL cannot restart or drop them. */
	foreach (cell, copy.sequences)
	{
		LockRelationOid(lfirst_oid(cell), AccessShareLock);
		sequence_send_position(keep_position, lfirst_oid(cell), true);
		RelationCacheInvalidateEntry(lfirst_oid(cell));
		UnlockRelationOid(lfirst_oid(cell), AccessShareLock);
	}
	ddl_unlock(ShareLock);
	for (int i = 0; i < copy.n_tables; i++)
	{
		TableSize size = disk_size_of(copy.tables[i].id);

		CHECK_FOR_INTERRUPTS();
		copy.tables[i].bytes = size.rows;
		copy.size.rows += size.rows;
		copy.size.indexes += size.indexes;
	}
	total->rows += copy.size.rows;
	total->indexes += copy.size.indexes;
}

/* ---------------------------------------------------------------- the stream */

static void flush_steps(void)
{
	send_chunk(CHUNK_STEPS, 0, unsent.data, (uint64) unsent.len);
	resetStringInfo(&unsent);
}

static void write_steps(const char *bytes, Size length)
{
	while (length > 0)
	{
		Size piece = Min(length, SNAPSHOT_CHUNK_BYTES - (Size) unsent.len);

		appendBinaryStringInfo(&unsent, bytes, (int) piece);
		if (unsent.len == (int) SNAPSHOT_CHUNK_BYTES)
			flush_steps();
		bytes += piece;
		length -= piece;
	}
}

static void send_note(uint64 work, bool is_optional, const List *more)
{
	char number[MAXINT8LEN + 1];
	List *fields = list_concat(list_make2(number, is_optional ? "t" : NULL), more);

	(void) pg_lltoa((int64) work, number);
	step_send(write_steps, STEP_COPY_NOTE, fields);
	list_free(fields);
}

static void send_queue_row(QueuedPart part)
{
	bytea *steps = DatumGetByteaPCopy(part.steps);
	uint8 header[QUEUED_HEADER_BYTES];

	CHECK_FOR_INTERRUPTS();
	put_u64(header, part.slot);
	put_u64(header + 8, part.term);
	put_u64(header + 16, part.previous);
	header[24] = part.is_last;
	appendBinaryStringInfo(&unsent, (char *) header, sizeof(header));
	appendBinaryStringInfo(&unsent, VARDATA(steps), (int) (VARSIZE(steps) - VARHDRSZ));
	send_chunk(CHUNK_QUEUED, 0, unsent.data, (uint64) unsent.len);
	resetStringInfo(&unsent);
	pfree(steps);
}

/*
 * The tables are still ahead if apply cannot advance, as on a crashed primary without a majority.  A backup is most valuable just
 * then, so it takes the receipts along.
 */
static void send_queue(void)
{
	Relation queue = replay_queue_open(AccessShareLock);
	QueueScan scan = replay_queue_scan(queue, 0, GetActiveSnapshot());
	QueuedPart part;
	ListCell *cell;

	foreach (cell, replay_queue_receipts(queue, store_applied_slot() + 1, GetActiveSnapshot()))
	{
		const Receipt *receipt = lfirst(cell);

		send_queue_row(receipt_as_part(receipt->slot, receipt->term));
	}
	while (replay_queue_next(&scan, &part))
		send_queue_row(part);
	replay_queue_end(&scan);
	table_close(queue, AccessShareLock);
}

/* ---------------------------------------------------------------- rows */

static CopiedTable *find_table(Oid id)
{
	return bsearch(&id, copy.tables, copy.n_tables, sizeof(CopiedTable), oid_cmp);
}

static bool contains_regclass(Oid type)
{
	TupleDesc fields;

	check_stack_depth();
	type = getBaseType(type);
	if (type_is_array(type))
		return contains_regclass(get_element_type(type));
	if (get_typtype(type) != TYPTYPE_COMPOSITE)
		return type == REGCLASSOID;
	fields = lookup_rowtype_tupdesc_copy(type, -1);
	for (int i = 0; i < fields->natts; i++)
		if (!TupleDescAttr(fields, i)->attisdropped && contains_regclass(TupleDescAttr(fields, i)->atttypid))
			return true;
	return false;
}

static bool value_names_index(Oid type, Datum value)
{
	bool is_found = false;
	bool is_null;

	check_stack_depth();
	type = getBaseType(type);
	if (type == REGCLASSOID)
	{
		char kind = get_rel_relkind(DatumGetObjectId(value));

		return kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX;
	}
	if (type_is_array(type))
	{
		ArrayIterator elements = array_create_iterator(DatumGetArrayTypeP(value), 0, NULL);

		while (!is_found && array_iterate(elements, &value, &is_null))
			is_found = !is_null && value_names_index(get_element_type(type), value);
	}
	else if (get_typtype(type) == TYPTYPE_COMPOSITE)
	{
		HeapTupleHeader row = DatumGetHeapTupleHeader(value);
		TupleDesc fields = lookup_rowtype_tupdesc_copy(type, -1);

		for (int i = 0; !is_found && i < fields->natts; i++)
		{
			Form_pg_attribute field = TupleDescAttr(fields, i);

			value = GetAttributeByNum(row, field->attnum, &is_null);
			is_found = !is_null && !field->attisdropped && value_names_index(field->atttypid, value);
		}
	}
	return is_found;
}

typedef struct IndexSearch
{
	List *columns; /* the numbers of those that contain a regclass */
	bool is_found;
} IndexSearch;

static void look_for_index(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	IndexSearch *search = argument;
	ListCell *cell;

	slot_getallattrs(row);
	foreach (cell, search->columns)
	{
		int at = lfirst_int(cell) - 1;

		if (!search->is_found && !row->tts_isnull[at])
			search->is_found =
				value_names_index(TupleDescAttr(row->tts_tupleDescriptor, at)->atttypid, row->tts_values[at]);
	}
}

/* Such a value cannot be read before the index exists.  No other table may wait for that, because an index's function may read it. */
static bool names_an_index(Oid id)
{
	ReplicatedTable *table = replicated_open_keyless(id, AccessShareLock);
	IndexSearch search = {NIL, false};

	for (int i = 0; i < table->n_columns; i++)
		if (contains_regclass(get_atttype(id, table->columns[i].number)))
			search.columns = lappend_int(search.columns, table->columns[i].number);
	if (search.columns != NIL)
		replicated_scan(table, look_for_index, &search);
	replicated_close(table);
	return search.is_found;
}

static void send_rows_unless_late(void *argument)
{
	CopiedTable *table = argument;
	List *storage = frozen_catalog_open_storage(table->id);

	if (!table->is_late && names_an_index(table->id))
		table->is_late = true;
	else
	{
		send_note(table->bytes, false, extension_table_describe(table->id));
		send_empty(write_steps, table->id);
		send_all_rows(write_steps, table->id);
		table->is_sent = true;
	}
	frozen_catalog_close_storage(storage);
}

/* Once a table has been sent, nothing has to wait for the copy on its account. */
static void send_table(CopiedTable *table)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv table", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);

	locks_release_after(send_rows_unless_late, table);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(memory);
	if (!table->is_sent)
		return;
	if (table->is_locked)
		UnlockRelationOid(table->id, AccessShareLock);
	else if (--copy.n_unlocked == 0)
		storage_unlock(ShareLock);
	if (++copy.n_sent % TABLES_PER_CACHE_RESET == 0)
		InvalidateSystemCaches();
}

static void send_tables(bool (*is_due)(const CopiedTable *table))
{
	for (int i = 0; i < copy.n_tables; i++)
		if (!copy.tables[i].is_sent && is_due(&copy.tables[i]))
			send_table(&copy.tables[i]);
}

static bool is_configuration(const CopiedTable *table)
{
	return extension_table_stands_alone(table->id);
}

/* These are the likeliest to hold up the application: REFRESH needs an exclusive lock, and the storage lock covers many tables. */
static bool is_urgent(const CopiedTable *table)
{
	return !table->is_late && (!table->is_locked || get_rel_relkind(table->id) == RELKIND_MATVIEW);
}

static bool is_on_time(const CopiedTable *table)
{
	return !table->is_late;
}

static bool is_late(const CopiedTable *table)
{
	return table->is_late;
}

static bool is_of_extension(Oid sequence)
{
	Oid table;
	int32 column;

	return OidIsValid(getExtensionOfObject(RelationRelationId, sequence)) ||
		   (sequenceIsOwned(sequence, DEPENDENCY_INTERNAL, &table, &column) &&
			OidIsValid(getExtensionOfObject(RelationRelationId, table)));
}

/* These come last, because the identity columns of an extension's table may be created after its rows. */
static void send_positions(void)
{
	for (int i = 0; i < list_length(copy.sequences); i++)
	{
		const text *step = list_nth(copy.positions, i);

		if (is_of_extension(list_nth_oid(copy.sequences, i)))
			send_note(0, true, NIL);
		write_steps(VARDATA(step), VARSIZE(step) - VARHDRSZ);
	}
}

/* ---------------------------------------------------------------- the schema */

/* A B-tree takes about a quarter of the time that loading its table has taken, and other indexes about as long as that. */
static uint64 work_of(const DumpStatement *statement)
{
	const CopiedTable *table = find_table(statement->indexed);

	return STATEMENT_WORK + (table == NULL ? 0 : statement->is_btree ? table->bytes / 4 : table->bytes);
}

static void send_statements(const List *statements)
{
	ListCell *cell;

	foreach (cell, statements)
	{
		const DumpStatement *statement = lfirst(cell);

		send_note(work_of(statement), statement->is_optional, statement->extension);
		dump_send_statement(write_steps, statement);
	}
}

static void send_totals(const SchemaDump *dump)
{
	List *statements = list_concat(list_concat_copy(dump->extensions, dump->before_rows), dump->after_rows);
	int n_grants = list_length(dump->grants) + list_length(dump->last_grants);
	uint64 work = copy.size.rows + (uint64) n_grants * STATEMENT_WORK;
	List *fields;
	ListCell *cell;

	foreach (cell, statements)
		work += work_of(lfirst(cell));
	fields = list_make3(psprintf("%d", list_length(statements) + list_length(objects_names(LISTED_ROLE))),
						psprintf(UINT64_FORMAT, copy.size.rows + copy.size.indexes),
						psprintf(UINT64_FORMAT, work));
	foreach (cell, objects_names(LISTED_EXTENSION))
		fields = lappend(fields, psprintf("%c%s", LISTED_EXTENSION, (char *) lfirst(cell)));
	foreach (cell, objects_names(LISTED_SCHEMA))
		fields = lappend(fields, psprintf("%c%s", LISTED_SCHEMA, (char *) lfirst(cell)));
	step_send(write_steps, STEP_COPY_BEGIN, list_truncate(fields, BEGIN_FIELDS_MAX));
}

static void send_current_schema(void *argument)
{
	SchemaDump dump = dump_make();
	PendingIndex index;
	ListCell *cell;

	foreach (cell, copy.parents)
		UnlockRelationOid(lfirst_oid(cell), AccessShareLock);
	/* pg_dump postpones a materialized view that relies on a primary key. */
	foreach (cell, dump.after_rows)
	{
		CopiedTable *view = find_table(((DumpStatement *) lfirst(cell))->view);

		if (view != NULL)
			view->is_late = true;
	}
	/* A user's view can need such a table.  If the table needs a user's type in turn, the receiver defers it. */
	dump.extensions = list_concat(dump.extensions, dump.tables);
	dump.after_rows = list_concat(list_concat(dump.table_parts, dump.after_rows), dump.table_keys);
	send_totals(&dump);
	roles_send_all(write_steps);
	send_statements(dump.grants);
	dump_send_schemas(write_steps);
	send_statements(dump.extensions);
	/* Definitions can need an extension's rows, as a column of PostGIS needs its spatial reference system. */
	send_tables(is_configuration);
	send_statements(dump.before_rows);
	send_tables(is_urgent);
	send_tables(is_on_time);
	step_send(write_steps, STEP_COPY_FINISH, NIL);
	send_statements(dump.after_rows);
	send_tables(is_late);
	send_positions();
	/* Its step has left the queue, but pg_dump does not see the index yet (M26). */
	if (pending_index_find(&index))
		step_send(write_steps, STEP_DDL, index.fields);
	send_statements(dump.last_grants);
	send_note(0, false, list_make1(summary_of_copy()));
}

void primary_snapshot_send(ChunkWriter writer)
{
	int settings;

	if (!OidIsValid(store_find_relation(REPLAY_QUEUE)))
		return;
	send_chunk = writer;
	initStringInfo(&unsent);
	replicated_deepen_stack();
	settings = replicated_pin_settings();
	if (copy.has_schemas)
		frozen_catalog_run(send_current_schema, NULL);
	if (unsent.len > 0)
		flush_steps();
	send_queue();
	replicated_unpin_settings(settings);
}
