/*
 * snapshot.c - sends and loads the replicated schemas as part of a snapshot.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "catalog/replay_queue.h"
#include "catalog/store_tables.h"
#include "client/relation_locks.h"
#include "primary/capture/move.h"
#include "primary/capture/send_rows.h"
#include "primary/capture/sequences.h"
#include "primary/copies/snapshot.h"
#include "primary/replay/index_build.h"
#include "primary/replay/replay.h"
#include "primary/roles.h"
#include "primary/term/term.h"
#include "shared/shmem.h"
#include "shared/workers.h"

/* Of a CHUNK_QUEUED: 8 slot, 8 term, 8 previous slot, 1 whether it is the last part. */
#define QUEUED_HEADER_BYTES 25

/* ---------------------------------------------------------------- sending */

/* A process sends only one snapshot. */
static ChunkWriter send_chunk;
static StringInfoData unsent;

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
 * transaction.  We therefore wait for one table at a time, holding nothing else, and start over.
 */
List *primary_snapshot_lock(void)
{
	for (;;)
	{
		List *relations;
		int locked;

		(void) ddl_lock(ShareLock, true);
		relations = objects_relations();
		if ((locked = lock_without_waiting(relations)) == list_length(relations))
			return relations;
		for (int i = 0; i < locked; i++)
			UnlockRelationOid(list_nth_oid(relations, i), AccessShareLock);
		ddl_unlock(ShareLock);
		LockRelationOid(list_nth_oid(relations, locked), AccessShareLock);
		UnlockRelationOid(list_nth_oid(relations, locked), AccessShareLock);
		list_free(relations);
	}
}

static void send_queue(void)
{
	Relation queue = replay_queue_open(AccessShareLock);
	QueueScan scan = replay_queue_scan(queue, 0, GetActiveSnapshot());
	QueuedPart part;

	while (replay_queue_next(&scan, &part))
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
	replay_queue_end(&scan);
	table_close(queue, AccessShareLock);
}

void primary_snapshot_send(ChunkWriter writer, const List *relations)
{
	int settings;
	ListCell *cell;

	if (!OidIsValid(store_find_relation(REPLAY_QUEUE)))
		return;
	if (pg_atomic_read_u32(&primary_board->replay_stopped) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("replay has stopped on this node")));
	if (move_is_incomplete())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node has not yet replayed the move of schema \"%s\"", REPLICATED_SCHEMA)));
	send_chunk = writer;
	initStringInfo(&unsent);
	replicated_deepen_stack();
	settings = replicated_pin_settings();
	history_send(write_steps);
	foreach (cell, relations)
	{
		Oid id = lfirst_oid(cell);

		if (get_rel_relkind(id) == RELKIND_SEQUENCE)
			sequence_send_position(write_steps, id, true);
		if (!relation_has_replicated_rows(id))
			continue;
		send_empty(write_steps, id);
		send_all_rows(write_steps, id);
	}
	/* Without primary mode nothing is sent, so older versions can read the snapshot. */
	if (unsent.len > 0)
		flush_steps();
	send_queue();
	replicated_unpin_settings(settings);
}

/* ---------------------------------------------------------------- loading */

static void stop_all_writing(void)
{
	primary_end_term();
	while (primary_has_writers())
	{
		CHECK_FOR_INTERRUPTS();
		pg_usleep(1000);
	}
	replay_lock(ExclusiveLock);
	index_build_terminate();
	pg_atomic_fetch_add_u32(&primary_board->loads, 1);
	pg_atomic_write_u64(&primary_board->replayed_slot, 0);
}

static void unlist_all(ListedKind kind)
{
	ListCell *cell;

	foreach (cell, objects_names(kind))
		objects_change(LIST_REMOVE, kind, lfirst(cell), NULL);
}

/* Roles stay, because sessions and local objects refer to them.  The history brings them up to date. */
static void drop_replicated_objects(void)
{
	ListCell *cell;

	privileges_reset_defaults();
	foreach (cell, objects_names(LISTED_EXTENSION))
	{
		ObjectAddress extension = {ExtensionRelationId, get_extension_oid(lfirst(cell), true), 0};

		if (OidIsValid(extension.objectId))
			performDeletion(&extension, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
		CommandCounterIncrement();
	}
	foreach (cell, objects_names(LISTED_SCHEMA))
		replay_drop_schema(lfirst(cell));
	unlist_all(LISTED_EXTENSION);
	unlist_all(LISTED_SCHEMA);
}

/* Replication was stopped while this node was away.  Its copy is out of date, but it is the user's to drop. */
static void keep_as_local(void)
{
	ListCell *cell;

	foreach (cell, objects_names(LISTED_SCHEMA))
		replay_stop_replicating(lfirst(cell));
	unlist_all(LISTED_EXTENSION);
	unlist_all(LISTED_SCHEMA);
	unlist_all(LISTED_ROLE);
}

static void load_steps(ChunkReader reader)
{
	const SnapshotChunk *chunk;
	const uint8 *payload;
	StepReplay replay;

	replay_begin(&replay, true);
	replay_rows_expect_copy();
	for (; (chunk = reader.current(&payload))->kind == CHUNK_STEPS; reader.next())
		replay_feed(&replay, (const char *) payload, chunk->length);
	replay_end_stream(&replay);
	replay_finish(&replay);
}

static void load_queue(ChunkReader reader)
{
	Relation queue = replay_queue_open(RowExclusiveLock);
	const SnapshotChunk *chunk;
	const uint8 *payload;

	store_table_empty(REPLAY_QUEUE);
	CommandCounterIncrement();
	for (; (chunk = reader.current(&payload))->kind == CHUNK_QUEUED; reader.next())
	{
		QueuedPart part;

		if (chunk->length < QUEUED_HEADER_BYTES)
			step_refuse_malformed();
		part = (QueuedPart){
			.slot = get_u64(payload),
			.term = get_u64(payload + 8),
			.previous = get_u64(payload + 16),
			.is_last = payload[24] != 0,
			.steps = store_bytes_datum(payload + QUEUED_HEADER_BYTES, chunk->length - QUEUED_HEADER_BYTES)};
		replay_queue_insert(queue, &part);
		pfree(DatumGetPointer(part.steps));
	}
	table_close(queue, NoLock);
}

void primary_snapshot_load(ChunkReader reader)
{
	const uint8 *payload;
	SnapshotChunkKind first = reader.current(&payload)->kind;
	int settings;

	if (first != CHUNK_STEPS && first != CHUNK_QUEUED && !OidIsValid(store_find_relation(REPLAY_QUEUE)))
		return;
	(void) store_relation_id(REPLAY_QUEUE);
	stop_all_writing();
	replicated_deepen_stack();
	settings = replicated_pin_settings();
	/* Users' functions may run from here on, so the loader gives up its exemptions (M16). */
	worker_kind = WORKER_SCHEMA_REPLAY;
	PushActiveSnapshot(GetLatestSnapshot());
	/* Z3: what a restore finds here was left by an interrupted one, and must not survive as local tables. */
	if (first == CHUNK_STEPS || backup_board_is_restorer(&paxos_shared->backup))
		drop_replicated_objects();
	if (first != CHUNK_STEPS)
		keep_as_local();
	history_clear();
	snapshot_begin_creating(NIL);
	load_steps(reader);
	load_queue(reader);
	PopActiveSnapshot();
	worker_kind = WORKER_SNAPSHOT_LOADER;
	/* If the load fails after all, the next comparison finds the divergence again. */
	pg_atomic_write_u64(&primary_board->hashed_slot, 0);
	pg_atomic_write_u32(&primary_board->has_diverged, 0);
	replicated_unpin_settings(settings);
}
