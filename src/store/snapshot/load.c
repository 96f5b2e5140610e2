/*
 * load.c - replaces this node's tables with those of a snapshot, which comes from another node or from a backup.
 *
 * The keys are loaded in the caller's transaction, while the apply worker stands still.  Rows of paxoskv.kv arrive in key order,
 * and are merged with the existing ones.  A row that is the same stays as it is, so a table that is nearly right costs a read, and
 * an empty one plain inserts.
 *
 * If the node's own tables cannot be read, the source's "replace" puts the rows into new files instead.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/catalog/policy_rows.h"
#include "store/catalog/snapshot_rows.h"
#include "store/catalog/store_tables.h"
#include "store/legacy/ddl_history.h"
#include "store/legacy/table_engines.h"
#include "store/shared/shmem.h"
#include "store/snapshot/load.h"

/* A payload's memory beyond that is given back. */
#define KEPT_BYTES (1u << 20)

static const SnapshotSource *source;

/* What is coming in. */
static struct
{
	SnapshotChunk chunk;
	uint8 *bytes; /* of its payload */
	uint64 capacity;
	const uint8 *at; /* the next row */
	uint64 rows[SNAPSHOT_TABLES];
	SnapshotHeader header;
	bool taking; /* just now: what goes wrong then is not wrong with this node's own tables */
} in;

pg_noreturn static void refuse_stream(const char *what)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("%s", what)));
}

/* ---------------------------------------------------------------- chunks */

static void make_room(uint64 length)
{
	if (length <= in.capacity && in.capacity <= KEPT_BYTES)
		return;
	if (in.bytes != NULL)
		pfree(in.bytes);
	in.capacity = Max(length, SNAPSHOT_CHUNK_BYTES * 2);
	in.bytes = MemoryContextAllocHuge(TopMemoryContext, in.capacity);
}

/* The next chunk, all of it. */
static void read_chunk(void)
{
	uint8 header[SNAPSHOT_CHUNK_HEADER_BYTES];

	if (in.bytes != NULL && source->after_chunk != NULL)
		source->after_chunk(in.chunk.length, in.rows[SNAPSHOT_KV]);
	source->read(header, sizeof(header));
	if (!snapshot_get_chunk(header, &in.chunk))
		refuse_stream("received an invalid snapshot chunk");
	make_room(in.chunk.length);
	source->read(in.bytes, in.chunk.length);
	if (!snapshot_chunk_is_whole(&in.chunk, in.bytes))
		refuse_stream("checksum mismatch in a snapshot chunk");
	in.at = in.bytes;
	if (in.chunk.kind == CHUNK_ERROR)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("the other node cannot send a snapshot: %.*s", (int) Min(in.chunk.length, 160),
							   (const char *) in.bytes)));
}

static void snapshot_next_chunk(void)
{
	in.taking = true;
	read_chunk();
	in.taking = false;
}

static const uint8 *chunk_end(void)
{
	return in.bytes + in.chunk.length;
}

const SnapshotChunk *load_next_chunk(const uint8 **payload)
{
	snapshot_next_chunk();
	*payload = in.bytes;
	return &in.chunk;
}

bool load_is_reading_source(void)
{
	return in.taking;
}

const SnapshotHeader *load_begin(const SnapshotSource *from)
{
	uint8 *bytes;

	source = from;
	in.taking = true;
	read_chunk();
	bytes = MemoryContextAlloc(TopMemoryContext, in.chunk.length + 1);
	memcpy(bytes, in.bytes, in.chunk.length);
	if (in.chunk.kind != CHUNK_HEADER || !snapshot_get_header(bytes, in.chunk.length, &in.header))
		refuse_stream("snapshot header is missing or has an unsupported version");
	if (in.header.slot < source->oldest_slot)
		refuse_stream("snapshot is older than this node's state");
	return &in.header;
}

void load_decode_header(struct session_table *sessions, struct paxos_config *config)
{
	store_sessions_of(sessions, store_bytes_datum(in.header.sessions, in.header.sessions_length));
	if (!config_decode(config, in.header.config, in.header.config_length))
		refuse_stream("snapshot has an unsupported cluster configuration");
	in.taking = false;
}

/* The next row of the table, in the current context; false: there are no more. */
static bool next_row(int number, SnapshotRow *row)
{
	in.taking = true;
	while (in.chunk.kind == CHUNK_ROWS && in.chunk.table == number && in.at == chunk_end())
		read_chunk();
	if (in.chunk.kind != CHUNK_ROWS || in.chunk.table != number)
	{
		in.taking = false;
		return false;
	}
	snapshot_row_read(row, &snapshot_tables[number], &in.at, chunk_end());
	in.rows[number]++;
	in.taking = false;
	return true;
}

static void check_end(void)
{
	in.taking = true;
	if (in.chunk.kind != CHUNK_END || in.chunk.length != 8 * SNAPSHOT_TABLES)
		refuse_stream("snapshot has no valid end marker");
	for (int i = 0; i < SNAPSHOT_TABLES; i++)
		if (get_u64(in.bytes + 8 * i) != in.rows[i])
			refuse_stream("snapshot row count does not match the number of rows sent");
	in.taking = false;
	if (source->after_chunk != NULL)
		source->after_chunk(in.chunk.length, in.rows[SNAPSHOT_KV]);
}

/* ---------------------------------------------------------------- tables */

/* Also rows that no index leads to. */
static void delete_all(SnapshotWriter *writer)
{
	TupleTableSlot *old = table_slot_create(writer->relation, NULL);
	TableScanDesc scan = table_beginscan(writer->relation, GetActiveSnapshot(), 0, NULL);

	while (table_scan_getnextslot(scan, ForwardScanDirection, old))
	{
		CHECK_FOR_INTERRUPTS();
		snapshot_writer_delete(writer, &old->tts_tid);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(old);
}

/* A table without rows, or one that will be. */
static void begin_empty(SnapshotWriter *writer, const SnapshotTable *table)
{
	if (source->replace)
	{
		snapshot_writer_begin_anew(writer, table);
		return;
	}
	snapshot_writer_begin(writer, table);
	delete_all(writer);
}

static void copy_table(int number)
{
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext row_context = AllocSetContextCreate(outer, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	SnapshotWriter *writer = palloc(sizeof(SnapshotWriter));
	SnapshotRow row;

	begin_empty(writer, &snapshot_tables[number]);
	MemoryContextSwitchTo(row_context);
	while (next_row(number, &row))
	{
		CHECK_FOR_INTERRUPTS();
		snapshot_writer_insert(writer, &row);
		MemoryContextReset(row_context);
	}
	MemoryContextSwitchTo(outer);
	snapshot_writer_end(writer);
	pfree(writer);
	MemoryContextDelete(row_context);
}

/*
 * All that is there before a key, or at it where it differs, goes; what comes is put in.  For a table with one unique
 * index: another one could have a row in the way that goes only later.
 */
static void merge_table(int number)
{
	const SnapshotTable *table = &snapshot_tables[number];
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext row_context = AllocSetContextCreate(outer, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	SnapshotWriter *writer = palloc(sizeof(SnapshotWriter));
	SnapshotScan own;
	SnapshotRow row;
	bool have_own;

	snapshot_writer_begin(writer, table);
	snapshot_scan_begin(&own, table);
	have_own = snapshot_scan_next(&own);
	for (;;)
	{
		int order = 1;

		CHECK_FOR_INTERRUPTS();
		MemoryContextReset(row_context);
		MemoryContextSwitchTo(row_context);
		if (!next_row(number, &row))
			break;
		while (have_own && (order = snapshot_row_compare(table, &own.row, &row)) < 0)
		{
			snapshot_writer_delete(writer, &own.tuple->t_self);
			MemoryContextSwitchTo(outer);
			have_own = snapshot_scan_next(&own);
			MemoryContextSwitchTo(row_context);
		}
		if (!have_own || order > 0)
		{
			snapshot_writer_insert(writer, &row);
			continue;
		}
		if (!snapshot_row_equal(table, &own.row, &row))
		{
			snapshot_writer_delete(writer, &own.tuple->t_self);
			snapshot_writer_insert(writer, &row);
		}
		MemoryContextSwitchTo(outer);
		have_own = snapshot_scan_next(&own);
	}
	MemoryContextSwitchTo(outer);
	for (; have_own; have_own = snapshot_scan_next(&own))
		snapshot_writer_delete(writer, &own.tuple->t_self);
	snapshot_scan_end(&own);
	snapshot_writer_end(writer);
	pfree(writer);
	MemoryContextDelete(row_context);
}

/* Reads up to the end marker.  A cluster that has left the table engines of 0.7.0 still sends some of their chunks. */
static void load_ddl_history(void)
{
	List *rows = NIL;

	in.taking = true;
	for (; in.chunk.kind != CHUNK_END; read_chunk())
	{
		DdlRow *row = ddl_row_decode(&in.chunk, in.bytes);

		if (row != NULL)
			rows = lappend(rows, row);
		if (snapshot_chunk_needs_engine(&in.chunk, in.bytes) || ddl_history_has_objects(rows))
			source->refuse_tables();
		if (row == NULL && in.chunk.kind != CHUNK_WRITES && in.chunk.kind != CHUNK_QUEUED)
			refuse_stream("snapshot has no valid end marker");
	}
	in.taking = false;
	ddl_history_replace(rows);
}

void load_tables(void)
{
	in.taking = true;
	engines_refuse_if_has_tables();

	snapshot_next_chunk();
	for (int i = 0; i < SNAPSHOT_TABLES; i++)
	{
		if (i == SNAPSHOT_KV && !source->replace)
			merge_table(i);
		else
			copy_table(i);
	}
	in.taking = true;
	if (in.rows[SNAPSHOT_REQUESTS] != in.header.request_count)
		refuse_stream("number of request IDs in the snapshot does not match its header");
	in.taking = false;
	load_ddl_history();
	check_end();
	/* The new rows may have other privileges and quotas. */
	(void) pg_atomic_exchange_u32(&paxos_shared->policy.use, POLICY_UNKNOWN);
	policy_invalidate();
	shard_board_invalidate(&paxos_shared->shards);
}

void load_write_state(const SnapshotHeader *header, const struct paxos_id *store_id)
{
	static const SnapshotTable state = {"state", "state_pkey", STATE_COLUMNS, 0, "bv8v8vv88v", ".........n"};
	SnapshotWriter *writer = palloc(sizeof(SnapshotWriter));
	SnapshotRow row = {0};

	begin_empty(writer, &state);
	row.values[STATE_ONLY_ROW - 1] = BoolGetDatum(true);
	row.values[STATE_STORE_ID - 1] = store_bytes_datum(store_id, sizeof(*store_id));
	row.values[STATE_APPLIED_SLOT - 1] = Int64GetDatum((int64) header->slot);
	row.values[STATE_HASH - 1] = store_hash_datum(header->hash);
	row.values[STATE_ROW_COUNT - 1] = Int64GetDatum((int64) header->rows);
	row.values[STATE_CONFIG - 1] = store_bytes_datum(header->config, header->config_length);
	row.values[STATE_SESSIONS - 1] = store_bytes_datum(header->sessions, header->sessions_length);
	row.values[STATE_REQUEST_COUNT - 1] = Int64GetDatum((int64) header->request_count);
	row.values[STATE_NEWEST_DROPPED - 1] = Int64GetDatum((int64) header->newest_dropped);
	row.values[STATE_DIVERGED - 1] = (Datum) 0;
	row.nulls[STATE_DIVERGED - 1] = true;
	snapshot_writer_insert(writer, &row);
	snapshot_writer_end(writer);
	pfree(writer);
}
