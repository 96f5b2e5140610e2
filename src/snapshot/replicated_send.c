/*
 * replicated_send.c - sends replicated tables: their definitions, then each with its rows.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "executor/tuptable.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "snapshot/replicated.h"
#include "tables/definition.h"
#include "tables/replicated.h"
#include "tables/table_state.h"

static void append_number(StringInfo to, uint64 number)
{
	uint8 bytes[8];

	put_u64(bytes, number);
	appendBinaryStringInfo(to, (char *) bytes, sizeof(bytes));
}

static void send_definitions(void)
{
	StringInfoData chunk;
	ListCell *cell;

	initStringInfo(&chunk);
	foreach (cell, definitions_read())
	{
		const Definition *definition = lfirst(cell);

		resetStringInfo(&chunk);
		append_number(&chunk, definition->slot);
		appendStringInfoString(&chunk, definition->sql);
		snapshot_send_chunk(CHUNK_DEFINITION, 0, chunk.data, (uint64) chunk.len);
	}
	pfree(chunk.data);
}

static void send_head(const char *name)
{
	StringInfoData head;
	TableState state;
	uint8 hash[16];

	if (!table_state_read(name, &state))
		elog(ERROR, "nothing is known of table \"" REPLICATED_SCHEMA ".%s\"", name);
	initStringInfo(&head);
	append_number(&head, (uint64) state.rows);
	append_number(&head, state.changed);
	state_hash_to_bytes(state.hash, hash);
	appendBinaryStringInfo(&head, (char *) hash, sizeof(hash));
	appendStringInfoString(&head, name);
	snapshot_send_chunk(CHUNK_TABLE, 0, head.data, (uint64) head.len);
	pfree(head.data);
}

/* A row: 4 length, its bytes. */
static void append_row(StringInfo chunk, const ReplicatedTable *table, TupleTableSlot *slot)
{
	int begin = chunk->len;

	appendStringInfoSpaces(chunk, 4);
	replicated_append_row(chunk, table, slot, NULL);
	put_u32((uint8 *) chunk->data + begin, (uint32) (chunk->len - begin - 4));
}

static void send_rows(const ReplicatedTable *table)
{
	TupleTableSlot *slot = table_slot_create(table->relation, NULL);
	TableScanDesc scan = table_beginscan(table->relation, GetActiveSnapshot(), 0, NULL);
	MemoryContext row_context =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	MemoryContext outer = CurrentMemoryContext;
	StringInfoData chunk;

	initStringInfo(&chunk);
	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		CHECK_FOR_INTERRUPTS();
		MemoryContextSwitchTo(row_context);
		append_row(&chunk, table, slot);
		MemoryContextSwitchTo(outer);
		MemoryContextReset(row_context);
		if (chunk.len < (int) SNAPSHOT_CHUNK_BYTES)
			continue;
		snapshot_send_chunk(CHUNK_ROWS, SNAPSHOT_REPLICATED, chunk.data, (uint64) chunk.len);
		resetStringInfo(&chunk);
	}
	if (chunk.len > 0)
		snapshot_send_chunk(CHUNK_ROWS, SNAPSHOT_REPLICATED, chunk.data, (uint64) chunk.len);
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
	pfree(chunk.data);
}

void replicated_send(void)
{
	int settings = replicated_pin_settings();
	List *tables;
	ListCell *cell;

	if (!definition_lock_tables(&tables))
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("replicated tables are being defined anew"),
						errdetail("The rows that were being sent are of an earlier definition."),
						errhint("The other node asks again by itself.")));
	replicated_deepen_stack();
	send_definitions();
	foreach (cell, tables)
	{
		ReplicatedTable *table = replicated_open_id(lfirst_oid(cell), AccessShareLock);

		send_head(RelationGetRelationName(table->relation));
		send_rows(table);
		replicated_close(table);
	}
	replicated_unpin_settings(settings);
}
