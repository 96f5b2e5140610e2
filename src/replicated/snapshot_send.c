/*
 * snapshot_send.c - writes the replicated tables into a snapshot: the DDL history, each table with its rows,
 * the positions of sequences, and the recent writes.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "executor/tuptable.h"
#include "lib/stringinfo.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/bytes.h"
#include "replicated/ddl_execute.h"
#include "replicated/recent_writes.h"
#include "replicated/sequences.h"
#include "replicated/snapshot.h"
#include "replicated/table.h"
#include "replicated/table_state.h"

/* A process sends only one snapshot. */
static ChunkWriter send_chunk;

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
	foreach (cell, definitions_read("definitions"))
	{
		const Definition *definition = lfirst(cell);

		resetStringInfo(&chunk);
		append_number(&chunk, definition->slot);
		if (definition->inputs != NULL)
		{
			appendStringInfoSpaces(&chunk, 4);
			put_u32((uint8 *) chunk.data + 8, definition->inputs_length);
			appendBinaryStringInfo(&chunk, definition->inputs, (int) definition->inputs_length);
		}
		appendStringInfoString(&chunk, definition->sql);
		send_chunk(definition->inputs != NULL ? CHUNK_DEFINITION_2 : CHUNK_DEFINITION, 0, chunk.data,
				   (uint64) chunk.len);
	}
	pfree(chunk.data);
}

static bool has_exact_output(const ReplicatedTable *table)
{
	for (int i = 0; i < table->n_columns; i++)
		if (table->columns[i].exact_output != NULL)
			return true;
	return false;
}

static void send_head(const ReplicatedTable *table)
{
	const char *name = RelationGetRelationName(table->relation);
	StringInfoData head;
	TableState state;
	uint8 hash[16];

	if (!table_state_read(name, &state))
		elog(ERROR, "paxoskv.table_state has no row for table \"" REPLICATED_SCHEMA ".%s\"", name);
	initStringInfo(&head);
	append_number(&head, (uint64) state.rows);
	append_number(&head, state.changed);
	state_hash_to_bytes(state.hash, hash);
	appendBinaryStringInfo(&head, (char *) hash, sizeof(hash));
	appendStringInfoString(&head, name);
	send_chunk(CHUNK_TABLE, has_exact_output(table) ? SNAPSHOT_HASHED_OTHERWISE : 0, head.data,
			   (uint64) head.len);
	pfree(head.data);
	if (state.added != NULL)
		send_chunk(CHUNK_ADDED, 0, VARDATA(state.added), VARSIZE(state.added) - VARHDRSZ);
}

static void send_row_chunk(StringInfo chunk)
{
	if (chunk->len > 0)
		send_chunk(CHUNK_ROWS, SNAPSHOT_REPLICATED, chunk->data, (uint64) chunk->len);
	resetStringInfo(chunk);
}

static void add_row(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	StringInfo chunk = argument;

	replicated_append_listed_row(chunk, table, row);
	if (chunk->len >= (int) SNAPSHOT_CHUNK_BYTES)
		send_row_chunk(chunk);
}

static void send_rows(ReplicatedTable *table)
{
	StringInfoData chunk;

	initStringInfo(&chunk);
	replicated_scan(table, add_row, &chunk);
	send_row_chunk(&chunk);
	pfree(chunk.data);
}

/* Sequences are not versioned by MVCC.  They are read first, before later DDL can rename or restart one. */
static StringInfoData *read_sequences(const List *sequences)
{
	StringInfoData *chunks = palloc(list_length(sequences) * sizeof(StringInfoData));

	for (int i = 0; i < list_length(sequences); i++)
	{
		initStringInfo(&chunks[i]);
		append_number(&chunks[i], (uint64) sequence_next(list_nth_oid(sequences, i)));
		appendStringInfoString(&chunks[i], get_rel_name(list_nth_oid(sequences, i)));
	}
	return chunks;
}

static void send_writes(const char *bytes, uint32 length)
{
	send_chunk(CHUNK_WRITES, 0, bytes, length);
}

uint32 replicated_snapshot_version(void)
{
	bool is_format_2;

	if (definition_newest_with_format(&is_format_2) == 0)
		return SNAPSHOT_VERSION;
	return is_format_2 ? SNAPSHOT_VERSION_WITH_FORMAT_2 : SNAPSHOT_VERSION_WITH_TABLES;
}

void replicated_send(ChunkWriter writer)
{
	int settings = replicated_pin_settings();
	bool is_format_2 = replicated_snapshot_version() == SNAPSHOT_VERSION_WITH_FORMAT_2;
	List *sequences = is_format_2 ? replicated_relations(RELKIND_SEQUENCE) : NIL;
	const StringInfoData *positions = read_sequences(sequences);
	List *tables;
	ListCell *cell;

	Assert(writer != NULL);

	send_chunk = writer;
	if (!ddl_lock_tables(&tables))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not send snapshot because of concurrent DDL"),
				 errdetail("The schema of the replicated tables changed after the snapshot was started."),
				 errhint("A receiving node retries automatically. A backup must be run again.")));
	replicated_deepen_stack();
	send_definitions();
	foreach (cell, tables)
	{
		ReplicatedTable *table = replicated_open_id(lfirst_oid(cell), AccessShareLock);

		send_head(table);
		send_rows(table);
		replicated_close(table);
	}
	for (int i = 0; i < list_length(sequences); i++)
		send_chunk(CHUNK_SEQUENCE, 0, positions[i].data, (uint64) positions[i].len);
	if (is_format_2)
		recent_writes_export(send_writes);
	replicated_unpin_settings(settings);
}
