/*
 * send.c - writes this node's state as a snapshot, and the worker that sends one to another node (T5).
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "store/catalog/snapshot_rows.h"
#include "store/catalog/store_tables.h"
#include "libs/command/snapshot_format.h"
#include "store/legacy/ddl_history.h"
#include "store/legacy/table_engines.h"
#include "store/shared/snapshot.h"
#include "store/shared/throttle.h"
#include "store/shared/workers.h"
#include "store/snapshot/send.h"

/* Small, because the others must keep their logs for as long as a new node is loading (J2). */
#define PAUSE_FACTOR 4

/* A process writes only one snapshot.  For a backup, there is no worker.side to report progress to. */
static SnapshotWorker worker;
static ChunkWriter write_chunk;
static TableSize size;
static List *ddl_history;

/* ---------------------------------------------------------------- the header */

TableSize snapshot_prepare(void)
{
	engines_refuse_if_in_use();
	ddl_history = ddl_history_read(GetActiveSnapshot());
	size = disk_size_of(store_relation_id("kv"));
	return size;
}

static const uint8 *bytes_of(Datum datum, uint32 *length)
{
	bytea *value = DatumGetByteaPP(datum);

	*length = (uint32) VARSIZE_ANY_EXHDR(value);
	return (const uint8 *) VARDATA_ANY(value);
}

static void fill_header(SnapshotHeader *header, const Datum *values, const bool *nulls)
{
	if (!nulls[STATE_DIVERGED - 1])
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("this node has diverged from the cluster")));
	header->version = ddl_history_snapshot_version(ddl_history);
	header->slot = (uint64) DatumGetInt64(values[STATE_APPLIED_SLOT - 1]);
	header->hash = store_hash_of(values[STATE_HASH - 1]);
	header->rows = (uint64) DatumGetInt64(values[STATE_ROW_COUNT - 1]);
	header->request_count = (uint64) DatumGetInt64(values[STATE_REQUEST_COUNT - 1]);
	header->newest_dropped = (uint64) DatumGetInt64(values[STATE_NEWEST_DROPPED - 1]);
	header->disk_bytes = size.rows;
	header->config = bytes_of(values[STATE_CONFIG - 1], &header->config_length);
	header->sessions = bytes_of(values[STATE_SESSIONS - 1], &header->sessions_length);
	if (header->config_length > FORMATION_BLOB_MAX || header->sessions_length > SNAPSHOT_SESSIONS_MAX)
		elog(ERROR, "session state is too large for a snapshot");
}

static void send_header(void)
{
	Relation table = store_open_table("state");
	TupleTableSlot *slot = table_slot_create(table, NULL);
	TableScanDesc scan = table_beginscan(table, GetActiveSnapshot(), 0, NULL);
	uint8 *bytes = palloc(SNAPSHOT_HEADER_MAX);
	SnapshotHeader header;

	if (!table_scan_getnextslot(scan, ForwardScanDirection, slot))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("nothing has been applied on this node")));
	slot_getallattrs(slot);
	fill_header(&header, slot->tts_values, slot->tts_isnull);
	if (worker.side != NULL)
		snapshot_worker_report_header(&worker, &header);
	write_chunk(CHUNK_HEADER, 0, bytes, snapshot_put_header(bytes, &header));
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	table_close(table, AccessShareLock);
}

/* ---------------------------------------------------------------- rows */

static uint64 send_table(int number)
{
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext row_context = AllocSetContextCreate(outer, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	SnapshotScan scan;
	StringInfoData chunk;
	uint64 rows = 0;

	initStringInfo(&chunk);
	snapshot_scan_begin(&scan, &snapshot_tables[number]);
	while (snapshot_scan_next(&scan))
	{
		CHECK_FOR_INTERRUPTS();
		MemoryContextSwitchTo(row_context);
		snapshot_row_append(&chunk, scan.table, &scan.row);
		MemoryContextSwitchTo(outer);
		MemoryContextReset(row_context);
		rows++;
		if (chunk.len < (int) SNAPSHOT_CHUNK_BYTES)
			continue;
		write_chunk(CHUNK_ROWS, (uint8) number, chunk.data, (uint64) chunk.len);
		resetStringInfo(&chunk);
		if (number == SNAPSHOT_KV && worker.side != NULL)
			pg_atomic_write_u64(&worker.side->rows_done, rows);
		/* A large row's memory is not kept. */
		if (chunk.maxlen > (int) SNAPSHOT_CHUNK_BYTES * 4)
		{
			pfree(chunk.data);
			initStringInfo(&chunk);
		}
	}
	if (chunk.len > 0)
		write_chunk(CHUNK_ROWS, (uint8) number, chunk.data, (uint64) chunk.len);
	if (number == SNAPSHOT_KV && worker.side != NULL)
		pg_atomic_write_u64(&worker.side->rows_done, rows);
	snapshot_scan_end(&scan);
	pfree(chunk.data);
	MemoryContextDelete(row_context);
	return rows;
}

static void send_ddl_history(void)
{
	ListCell *cell;

	foreach (cell, ddl_history)
	{
		StringInfo payload = makeStringInfo();
		SnapshotChunkKind kind = ddl_row_encode(lfirst(cell), payload);

		write_chunk(kind, 0, payload->data, (uint64) payload->len);
	}
}

void snapshot_write_all(ChunkWriter writer)
{
	uint8 counts[8 * SNAPSHOT_TABLES];

	write_chunk = writer;
	send_header();
	for (int i = 0; i < SNAPSHOT_TABLES; i++)
		put_u64(counts + 8 * i, send_table(i));
	send_ddl_history();
	writer(CHUNK_END, 0, counts, sizeof(counts));
}

/* ---------------------------------------------------------------- the worker */

static void snapshot_send_chunk(SnapshotChunkKind kind, uint8 table, const void *payload, uint64 length)
{
	uint8 header[SNAPSHOT_CHUNK_HEADER_BYTES];

	snapshot_put_chunk(header, kind, table, payload, length);
	snapshot_write(&worker, header, sizeof(header));
	snapshot_write(&worker, payload, length);
	snapshot_worker_estimate(&worker, pg_atomic_add_fetch_u64(&worker.side->bytes_done, length), size.rows);
	if (worker.side->is_for_learner)
		throttle(PAUSE_FACTOR);
}

static void send_all(void)
{
	worker_begin_transaction("sending a snapshot");
	XactIsoLevel = XACT_REPEATABLE_READ;
	XactReadOnly = true;
	PushActiveSnapshot(GetTransactionSnapshot());
	pg_atomic_write_u32(&worker.side->phase, SNAPSHOT_COPYING);
	(void) snapshot_prepare();
	snapshot_write_all(snapshot_send_chunk);
	PopActiveSnapshot();
	CommitTransactionCommand();
}

void paxoskv_snapshot_send_main(Datum arg)
{
	snapshot_worker_start(&worker, SNAPSHOT_SENDING, DatumGetUInt32(arg));
	PG_TRY();
	{
		send_all();
	}
	PG_CATCH();
	{
		snapshot_worker_failed(&worker);
	}
	PG_END_TRY();
	pg_atomic_write_u32(&worker.side->phase, SNAPSHOT_ENDING);
	snapshot_worker_step(&worker, STEP_SENT);
	proc_exit(0);
}
