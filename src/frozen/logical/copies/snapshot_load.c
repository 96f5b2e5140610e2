/*
 * snapshot_load.c - loads the replicated schemas from a snapshot, and divides that into transactions (M28).
 *
 * One transaction keeps the old copy until the new one is complete, but needs room for both, and locks and memory for every object.  A
 * staged load commits as it goes, behind a marker that keeps everything from using the copy.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_enum.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/replay_queue.h"
#include "store/backup/backup.h"
#include "store/catalog/store_tables.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/copies/copy_steps.h"
#include "frozen/logical/copies/old_copy.h"
#include "frozen/logical/copies/published.h"
#include "frozen/logical/copies/snapshot.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/replay/index_build.h"
#include "frozen/logical/replay/suspended_domains.h"
#include "frozen/logical/roles.h"
#include "frozen/logical/keeper/comparison.h"
#include "frozen/logical/keeper/healing.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

/* A smaller copy takes about a second, so staging would not let apply resume noticeably sooner. */
#define STAGED_WORK_MIN (32u << 20)
/* Beyond this, one transaction takes too much memory. */
#define UNSTAGED_STATEMENTS_MAX 10000
#define STEPS_PER_COMMIT 32
#define COMMIT_INTERVAL_MS 1000
#define COMMITS_PER_CACHE_RESET 64
/* Releasing the locks of new objects means reading the whole lock table, which costs more than most statements. */
#define STEPS_PER_UNLOCK 8

static struct
{
	ChunkReader reader;
	const CopyHost *host;
	bool is_needed; /* the extension has primary mode */
	bool has_steps;
	bool is_dump;     /* they carry the current schema, and not a history */
	bool is_leftover; /* what is here was left by an interrupted load */
	bool is_staged;

	StepReplay replay;
	MemoryContext step_memory;
	StringInfoData note;  /* the payload of the STEP_COPY_NOTE for the next step */
	BufFile *postponed;   /* the steps after STEP_COPY_FINISH */
	bool is_at_roles;     /* or at the schemas and their privileges */
	bool has_new_objects; /* since publications were last restored */
	int n_steps;          /* in this transaction, not counting rows */
	int n_commits;
	uint64 commit_ms;

	SnapshotPhase phase;
	uint64 work_total;
	uint64 work_done;
	uint64 work_left; /* of the current step */
} load;

/* ---------------------------------------------------------------- transactions */

static void begin_replay(void)
{
	replay_begin(&load.replay, true);
	replay_rows_expect_copy();
	if (load.is_dump)
		extension_domains_suspend();
	load.n_steps = 0;
	load.commit_ms = clock_ms() + COMMIT_INTERVAL_MS;
}

static void commit(void)
{
	replay_finish(&load.replay);
	extension_domains_resume();
	if (load.host->before_commit != NULL)
		load.host->before_commit();
	PopActiveSnapshot();
	CommitTransactionCommand();
	(void) pgstat_report_stat(false); /* autovacuum goes by it */
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	/* The last commit is flushed, and a crash before it repeats the load. */
	(void) set_config_option("synchronous_commit", "off", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0,
							 false);
	if (++load.n_commits % COMMITS_PER_CACHE_RESET == 0)
		InvalidateSystemCaches();
	PushActiveSnapshot(GetTransactionSnapshot());
	begin_replay();
}

/*
 * Clients still log in here to use keys or to be relayed.  So the roles get their memberships and their privileges on schemas back in the
 * transaction that revokes them, if locks allow.
 */
static void commit_if_due(void)
{
	load.n_steps++;
	if (load.is_staged &&
		(load.is_at_roles ? load.n_steps >= locks_capacity() / 2
						  : load.n_steps >= STEPS_PER_COMMIT || clock_ms() >= load.commit_ms))
		commit();
}

/* A history is never staged, because it may move a local schema aside until its end. */
static void between_steps(void)
{
	if (load.is_staged && load.is_dump)
	{
		commit_if_due();
		return;
	}
	replay_close_tables();
	/* See run_definition() in multiwriter/snapshot_load.c. */
	AtEOXact_Enum();
	if (++load.n_steps % STEPS_PER_UNLOCK == 0)
		snapshot_unlock_created();
}

/* ---------------------------------------------------------------- steps */

static void report(SnapshotPhase phase)
{
	load.phase = phase;
	if (load.host->report != NULL)
		load.host->report(phase, load.work_done, load.work_total);
}

static void confirm_object(const List *fields)
{
	if (lsecond(fields) == NULL || lthird(fields) == NULL)
		step_refuse_malformed();
	old_copy_confirm((ListedKind) * (char *) lsecond(fields), lthird(fields));
}

/*
 * Roles and schemas are created by steps of another kind, so the first CREATE follows them.  The grants on schema "public" come later,
 * and must commit together with the REVOKE from PUBLIC that precedes them.
 */
static void before_statement(const char *payload, uint32 length)
{
	const char *sql;

	MemoryContextSwitchTo(load.step_memory);
	sql = list_nth(step_fields(payload, length, DDL_FIELDS), DDL_SQL);
	MemoryContextSwitchTo(CurTransactionContext);
	if (sql == NULL)
		step_refuse_malformed();
	if (strncmp(sql, "CREATE ", strlen("CREATE ")) == 0)
		load.is_at_roles = false;
	if (strncmp(sql, "GRANT ", strlen("GRANT ")) != 0 || strstr(sql, " ON SCHEMA public TO ") == NULL)
		between_steps();
}

static void restore_publications(void)
{
	replay_close_tables();
	published_restore(between_steps);
	load.has_new_objects = false;
}

static void run_step(enum step_kind kind, const char *payload, uint32 length)
{
	CopyStep step = {&load.replay, kind, payload, length, NIL, load.is_dump};

	copy_rows_flush(&load.replay);
	if (kind == STEP_EMPTY && load.has_new_objects)
		restore_publications();
	load.has_new_objects |= kind == STEP_DDL;
	if (kind == STEP_DDL && load.is_dump)
		before_statement(payload, length);
	else if (kind != STEP_TABLE)
		between_steps();
	MemoryContextSwitchTo(load.step_memory);
	if (load.note.len > 0)
	{
		step.note = step_fields(load.note.data, (uint32) load.note.len, NOTE_FIELDS);
		load.work_done += load.work_left;
		load.work_left = (uint64) step_number(list_nth(step.note, NOTE_WORK));
		resetStringInfo(&load.note);
	}
	report(load.phase == SNAPSHOT_INDEXING            ? SNAPSHOT_INDEXING
		   : kind == STEP_EMPTY || kind == STEP_TABLE ? SNAPSHOT_COPYING
													  : SNAPSHOT_DEFINING);
	if (kind == STEP_OBJECT && load.is_dump)
		confirm_object(step_fields(payload, length, 4));
	copy_step_run(&step);
	if (kind == STEP_SETTINGS)
		replay_use_database_settings();
	MemoryContextSwitchTo(CurTransactionContext);
	MemoryContextReset(load.step_memory);
}

static void take_step(void *argument, enum step_kind kind, const char *payload, uint32 length)
{
	if (kind == STEP_INSERT)
	{
		uint64 work = Min(load.work_left, length);

		copy_row_insert(&load.replay, payload, length);
		load.work_left -= work;
		load.work_done += work;
	}
	else if (kind == STEP_COPY_NOTE)
		appendBinaryStringInfo(&load.note, payload, (int) length);
	else if (kind != STEP_COPY_BEGIN)
		run_step(kind, payload, length);
}

/* The sender holds locks and an MVCC snapshot until the stream has been read, so no index is built before that. */
static void take_or_postpone(void *argument, enum step_kind kind, const char *payload, uint32 length)
{
	MemoryContext context;

	if (load.postponed == NULL && kind != STEP_COPY_FINISH)
	{
		take_step(NULL, kind, payload, length);
		return;
	}
	context = MemoryContextSwitchTo(TopMemoryContext);
	if (load.postponed == NULL)
		load.postponed = BufFileCreateTemp(true);
	else
		BufFileWrite(load.postponed, unconstify(char *, payload - STEP_HEADER_BYTES),
					 STEP_HEADER_BYTES + length);
	MemoryContextSwitchTo(context);
}

static void load_steps(void)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	StringInfo pending = makeStringInfo();
	const SnapshotChunk *chunk;
	const uint8 *payload;

	initStringInfo(&load.note);
	load.step_memory = AllocSetContextCreate(TopMemoryContext, "paxoskv copy", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(context);
	for (; (chunk = load.reader.current(&payload))->kind == CHUNK_STEPS; load.reader.next())
	{
		restore_skips_errors = chunk->table == SNAPSHOT_SKIP_ERRORS;
		steps_cut(pending, (const char *) payload, chunk->length, take_or_postpone, NULL);
		report(load.phase);
	}
	if (pending->len > 0)
		step_refuse_malformed();
	copy_rows_flush(&load.replay);
	copy_steps_end_definitions(&load.replay);
	replay_close_tables();
}

static void load_queue(ChunkReader reader)
{
	Relation queue = replay_queue_open(RowExclusiveLock);
	const SnapshotChunk *chunk;
	const uint8 *payload;

	for (; (chunk = reader.current(&payload))->kind == CHUNK_QUEUED; reader.next())
	{
		QueuedPart part;

		if (chunk->length < QUEUED_HEADER_BYTES)
			step_refuse_malformed();
		restore_skips_errors = chunk->table == SNAPSHOT_SKIP_ERRORS;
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

/* ---------------------------------------------------------------- the plan */

static void stop_all_writing(void)
{
	primary_end_term();
	while (primary_has_writers())
	{
		CHECK_FOR_INTERRUPTS();
		pg_usleep(1000);
	}
	replay_lock_for_life();
	index_build_terminate();
	pg_atomic_write_u64(&logical_board->recovery_slot, 0);
	pg_atomic_fetch_add_u32(&logical_board->loads, 1);
	pg_atomic_write_u64(&logical_board->replayed_slot, 0);
}

/* Returns the fields of the STEP_COPY_BEGIN, or NIL. */
static List *read_totals(void)
{
	const uint8 *payload;
	const SnapshotChunk *chunk = load.reader.current(&payload);

	if (chunk->kind != CHUNK_STEPS || chunk->length < STEP_HEADER_BYTES || payload[0] != STEP_COPY_BEGIN)
		return NIL;
	if (get_u32(payload + 1) > chunk->length - STEP_HEADER_BYTES)
		step_refuse_malformed();
	return step_fields((const char *) payload + STEP_HEADER_BYTES, get_u32(payload + 1), COPY_FIELDS);
}

static void check_name(const char *field)
{
	if (field == NULL)
		step_refuse_malformed();
	if (field[0] == LISTED_SCHEMA && !objects_contain(LISTED_SCHEMA, field + 1))
		(void) replay_find_empty_schema(field + 1);
	if (field[0] == LISTED_EXTENSION &&
		catalog_query("SELECT name FROM pg_available_extensions WHERE name = $1", field + 1) == NIL)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("extension \"%s\" is not available", field + 1),
						errhint("Install its package on every node.")));
}

/* Raises an error, before anything is lost, if the load is bound to fail. */
static bool needs_stages(const List *totals, bool has_old_copy)
{
	uint64 needed = (uint64) step_number(list_nth(totals, COPY_DISK_BYTES));
	uint64 wal = Min(needed, (uint64) max_wal_size_mb << 20);
	bool fits = old_copy_fits_locks() && needed + wal <= disk_free_bytes() &&
				(uint64) step_number(list_nth(totals, COPY_STATEMENTS)) <= UNSTAGED_STATEMENTS_MAX;
	bool is_staged =
		has_old_copy ? !fits && load.host->may_discard() : !fits || load.work_total >= STAGED_WORK_MIN;

	if (needed > disk_free_bytes())
		disk_check_room(needed, is_staged ? old_copy_bytes() : 0);
	if (has_old_copy)
		old_copy_check_drop(is_staged);
	for (int i = COPY_FIELDS; is_staged && i < list_length(totals); i++)
		check_name(list_nth(totals, i));
	return is_staged;
}

bool primary_load_begin(const CopyLoad *input)
{
	const uint8 *payload;
	SnapshotChunkKind first = input->reader.current(&payload)->kind;
	bool has_objects;
	List *totals;

	load.reader = input->reader;
	load.host = input->host;
	load.has_steps = first == CHUNK_STEPS;
	load.is_needed = load.has_steps || first == CHUNK_QUEUED || OidIsValid(store_find_relation(REPLAY_QUEUE));
	if (!load.is_needed)
		return false;
	(void) store_relation_id(REPLAY_QUEUE);
	stop_all_writing();
	/* Z3: what a restore finds here was left by an interrupted one, and must not survive as local tables. */
	load.is_leftover = objects_are_incomplete() || backup_board_is_restorer(&paxos_shared->backup);
	has_objects = old_copy_survey();
	load.is_dump = (totals = read_totals()) != NIL;
	load.work_total = load.is_dump ? (uint64) step_number(list_nth(totals, COPY_WORK)) : 0;
	load.is_staged = load.is_dump ? needs_stages(totals, has_objects && !load.is_leftover)
								  : load.is_leftover && !old_copy_fits_locks();
	if (load.is_staged)
		objects_change(LIST_ADD, LISTED_INCOMPLETE, "", NULL);
	/* During a staged load, apply already queues the transactions that follow the snapshot. */
	PushActiveSnapshot(GetLatestSnapshot());
	store_table_empty(REPLAY_QUEUE);
	PopActiveSnapshot();
	history_clear();
	return load.is_staged;
}

/* ---------------------------------------------------------------- loading */

void primary_load_stream(void)
{
	if (!load.is_needed)
		return;
	replicated_pin_settings_for_life();
	/* Users' functions may run from here on, so the loader gives up its exemptions (M16). */
	worker_kind = WORKER_SCHEMA_REPLAY;
	replay_trusts_by_contents = true;
	replay_suspends_domains = load.is_dump;
	begin_replay();
	if (load.has_steps || load.is_leftover)
	{
		report(SNAPSHOT_DROPPING);
		published_save();
		old_copy_drop(load.is_dump, commit_if_due);
	}
	if (!load.has_steps)
		old_copy_keep_as_local();
	if ((load.is_at_roles = load.is_dump))
		roles_reset_all();
	snapshot_begin_creating(NIL);
	load_steps();
	load_queue(load.reader);
}

/*
 * M51: returns the DIVERGED_ bits of the new copy.  The load goes on in any case, because the node needs the keys, and a restore has no other
 * copy to turn to.  A copy by version 0.5.0 has no summary.
 */
static uint32 compare_with_source(void)
{
	bool is_restore = backup_board_is_restorer(&paxos_shared->backup);
	SchemaDifference difference;

	if (load.note.len == 0 || restore_skips_errors)
		return 0;
	difference = summary_compare_copy(
		list_nth(step_fields(load.note.data, (uint32) load.note.len, NOTE_FIELDS + 1), NOTE_FIELDS),
		!is_restore);
	if (!difference.is_certain)
		return 0;
	ereport(WARNING, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("the loaded schema differs from its source"),
					  difference.detail != NULL ? errdetail_internal("%s", difference.detail) : 0,
					  is_restore ? errhint("Create these objects again.") : errhint(INEXACT_COPY_HINT)));
	return is_restore ? 0 : DIVERGED_IN_COMPARISON | DIVERGED_IN_COPY;
}

void primary_load_finish(void)
{
	if (!load.is_needed)
		return;
	if (load.has_steps)
		report(SNAPSHOT_INDEXING);
	if (load.postponed != NULL)
		copy_steps_read(load.postponed, take_step, NULL);
	copy_rows_flush(&load.replay);
	restore_publications();
	published_finish();
	if (load.is_dump)
		old_copy_drop_unconfirmed(commit_if_due);
	replay_finish(&load.replay);
	domains_resume_all();
	replay_trusts_by_contents = replay_suspends_domains = false;
	worker_kind = WORKER_SNAPSHOT_LOADER;
	objects_change(LIST_REMOVE, LISTED_INCOMPLETE, "", NULL);
	if (load.has_steps)
		pg_atomic_write_u64(&logical_board->copy_xid, U64FromFullTransactionId(GetTopFullTransactionId()));
	pg_atomic_write_u64(&logical_board->hashed_slot, 0);
	logical_board->loaded_divergence = compare_with_source();
	healing_save_divergence(logical_board->loaded_divergence);
}
