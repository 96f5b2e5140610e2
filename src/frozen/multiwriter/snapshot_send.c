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
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/recent_writes.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/multiwriter/snapshot.h"
#include "frozen/multiwriter/table_state.h"
#include "frozen/rows/table.h"

/* A process sends only one snapshot. */
static ChunkWriter send_chunk;

/* What the MVCC snapshot does not cover, because it is read from the current catalogs or from sequences. */
static struct
{
	bool is_fixed;
	List *tables;    /* locked */
	List *positions; /* the payload of a CHUNK_SEQUENCE for each sequence */
} contents;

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
	foreach (cell, definitions_read("ddl_history"))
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

static StringInfo read_position(Oid sequence)
{
	StringInfo chunk = makeStringInfo();

	append_number(chunk, (uint64) sequence_next(sequence));
	appendStringInfoString(chunk, get_rel_name(sequence));
	return chunk;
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

bool replicated_fix_contents(List **tables)
{
	ListCell *cell;

	/* The sequences are read first, so that the check for DDL also detects one that was renamed or restarted meanwhile. */
	contents.positions = NIL;
	if (replicated_snapshot_version() == SNAPSHOT_VERSION_WITH_FORMAT_2)
		foreach (cell, replicated_relations(RELKIND_SEQUENCE))
			contents.positions = lappend(contents.positions, read_position(lfirst_oid(cell)));
	contents.is_fixed = ddl_lock_tables(tables);
	contents.tables = *tables;
	return contents.is_fixed;
}

void replicated_send(ChunkWriter writer)
{
	int settings = replicated_pin_settings();
	ListCell *cell;

	Assert(writer != NULL);

	send_chunk = writer;
	if (!contents.is_fixed && !replicated_fix_contents(&contents.tables))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not send snapshot because of concurrent DDL"),
				 errdetail("The schema of the multi-writer tables changed after the snapshot was started."),
				 errhint("The receiving node retries automatically.")));
	replicated_deepen_stack();
	send_definitions();
	foreach (cell, contents.tables)
	{
		ReplicatedTable *table = replicated_open_id(lfirst_oid(cell), AccessShareLock);

		send_head(table);
		send_rows(table);
		replicated_close(table);
	}
	foreach (cell, contents.positions)
	{
		StringInfo position = lfirst(cell);

		send_chunk(CHUNK_SEQUENCE, 0, position->data, (uint64) position->len);
	}
	if (replicated_snapshot_version() == SNAPSHOT_VERSION_WITH_FORMAT_2)
		recent_writes_export(send_writes);
	replicated_unpin_settings(settings);
}
