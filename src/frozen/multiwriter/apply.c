/*
 * apply.c - applies commands to replicated tables: rows through the table access method, and DDL through
 * ddl_execute().
 *
 * No triggers, defaults or CHECK constraints run here, because the command already contains their results.
 * Unique indexes and foreign keys are checked again, because other commands may have been applied since the
 * origin checked them.
 *
 * Every node must reach the same verdict on a command, so nothing here may depend on batch boundaries, which
 * differ between nodes.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "executor/executor.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "libs/command/ddl_inputs.h"
#include "libs/command/row.h"
#include "frozen/multiwriter/apply.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/preempt.h"
#include "frozen/multiwriter/recent_writes.h"
#include "frozen/multiwriter/release.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/rows/row_writer.h"
#include "frozen/rows/table.h"
#include "store/shared/shmem.h"

/* A table that the batch changes. */
typedef struct ChangedTable
{
	ReplicatedTable *table;
	TableState state;
	TableState before; /* "state" before the current command */
	bool dirty;        /* "state" has to be written */
	RowWriter writer;
	Relation index; /* of the primary key */
	ScanKey keys;
	List *sequences; /* SequenceColumn; looked up with the first row that may have a new number */
	bool sequences_known;
	bool has_foreign_keys;
} ChangedTable;

/* An updated row that has no index entries yet (W5). */
typedef struct UnindexedRow
{
	ChangedTable *table;
	ItemPointerData place;
	CompatUpdateIndexes indexes;
} UnindexedRow;

/* The command that is being applied. */
typedef struct Command
{
	uint64 slot;
	const struct paxos_entry *entry;
	bool is_format_2;
	uint64 base; /* format 2: slot at which its old rows were current */
	bool checks_keys;
	uint64 *replaced; /* format 2: the hashes of these rows */
	int n_replaced;
	bool defines;
	List *unindexed;  /* UnindexedRow */
	List *key_checks; /* KeyCheck */
} Command;

/* A row whose foreign keys are to be checked once all rows of the command are written. */
typedef struct KeyCheck
{
	ChangedTable *table;
	TupleTableSlot *old; /* NULL for an insert */
	ItemPointerData new; /* invalid for a delete */
} KeyCheck;

/* After a conflict, more are likely, so the commands of this many slots get subtransactions right away. */
#define SUBTRANSACTION_SLOTS 1000

/* The slot of the command that is running without a subtransaction, or 0.  An error leaves it set. */
static uint64 direct_slot = 0;
/* Commands up to this slot get a subtransaction each. */
static uint64 subtransactions_through = 0;

/* ---------------------------------------------------------------- tables */

/* Prepares scan keys that find a row with the primary key's own equality operators. */
static void open_index(ChangedTable *t)
{
	int n = t->table->n_keys;

	t->index = index_open(t->table->primary_key, RowExclusiveLock);
	t->keys = palloc((Size) n * sizeof(ScanKeyData));
	for (int i = 0; i < n; i++)
	{
		Oid type = t->index->rd_opcintype[i];
		Oid equal = get_opfamily_member(t->index->rd_opfamily[i], type, type, BTEqualStrategyNumber);

		ScanKeyEntryInitialize(&t->keys[i], 0, (AttrNumber) (i + 1), BTEqualStrategyNumber, InvalidOid,
							   t->index->rd_indcollation[i], get_opcode(equal), (Datum) 0);
	}
}

static bool is_named(const ChangedTable *t, const char *name, uint32 length)
{
	return strlen(NameStr(t->state.name)) == length && memcmp(NameStr(t->state.name), name, length) == 0;
}

/* Returns NULL if the batch has not opened the table. */
static ChangedTable *find_open_table(const Replay *replay, const struct operation *operation)
{
	ListCell *cell;

	foreach (cell, replay->tables)
		if (is_named(lfirst(cell), operation->partition, operation->partition_length))
			return lfirst(cell);
	return NULL;
}

/* A table stays open for the whole batch, so it must first be opened outside a command's subtransaction. */
static ChangedTable *find_table(Replay *replay, const struct operation *operation)
{
	ChangedTable *t = find_open_table(replay, operation);

	if (t != NULL)
		return t;
	t = palloc0(sizeof(*t));
	t->table = replicated_open(operation->partition, operation->partition_length, RowExclusiveLock);
	(void) table_state_read(RelationGetRelationName(t->table->relation), &t->state);
	t->has_foreign_keys = foreign_keys_concern(t->table->relation);
	row_writer_open(&t->writer, t->table);
	open_index(t);
	replay->tables = lappend(replay->tables, t);
	return t;
}

static void close_table(ChangedTable *t)
{
	row_writer_close(&t->writer);
	index_close(t->index, NoLock);
	replicated_close(t->table);
}

void replay_end(Replay *replay)
{
	ListCell *cell;

	foreach (cell, replay->tables)
	{
		ChangedTable *t = lfirst(cell);

		if (t->dirty)
			table_state_write(&t->state);
		sequences_advance_to_noted(t->sequences);
		close_table(t);
	}
	if (replay->notes_writes)
		recent_writes_end();
	replay->tables = NIL;
	preempt_end_apply();
}

/* ---------------------------------------------------------------- checks */

bool replay_check(Replay *replay, const struct operation *operation)
{
	uint64 slot = get_u64((const uint8 *) operation->operand);
	const ChangedTable *open;
	TableState stored;

	if (operation->precondition == PRECONDITION_DEFINITION)
		return *replay->target.definition == slot && release_slot() == 0;
	open = find_open_table(replay, operation);
	if (open != NULL)
		return open->state.changed <= slot;
	/* The table stays closed, because PostgreSQL would refuse DDL of this command on an open one. */
	if (!table_state_read(pnstrdup(operation->partition, operation->partition_length), &stored))
		elog(ERROR, "paxoskv.table_state has no row for table \"%s\"", NameStr(stored.name));
	return stored.changed <= slot;
}

/* ---------------------------------------------------------------- rows */

/* Fetches the current row with the operation's key into t->writer.old.  Returns false if there is none. */
static bool find_row(ChangedTable *t, const struct operation *operation)
{
	Datum *values = palloc((Size) t->table->n_keys * sizeof(Datum));
	IndexScanDesc scan;
	bool found;

	replicated_read_key(t->table, operation->key, values, NULL);
	for (int i = 0; i < t->table->n_keys; i++)
		t->keys[i].sk_argument = values[i];
	scan = compat_index_beginscan(t->table->relation, t->index, GetActiveSnapshot(), t->table->n_keys);
	index_rescan(scan, t->keys, t->table->n_keys, NULL, 0);
	found = index_getnext_slot(scan, ForwardScanDirection, t->writer.old);
	if (found)
		ExecMaterializeSlot(t->writer.old);
	index_endscan(scan);
	pfree(values);
	return found;
}

/*
 * Returns whether the row still has the contents that the origin saw (W4), and sets *counted to its part of
 * the state hash.
 */
static bool old_row_matches(ChangedTable *t, const struct operation *operation, struct state_hash *counted)
{
	struct state_hash expected = state_hash_from_bytes((const uint8 *) operation->operand);
	RowHashes hashes;

	if (!find_row(t, operation))
		return false;
	hashes = replicated_row_hashes(t->table, t->writer.old, t->state.added);
	*counted = hashes.counted;
	return hashes.whole.low == expected.low && hashes.whole.high == expected.high;
}

/* Notes the row's sequence values, so that replay_end() can advance this node's sequences past them (W13). */
static void note_sequence_values(ChangedTable *t, TupleTableSlot *old)
{
	if (!t->sequences_known)
		t->sequences = sequences_of_table(RelationGetRelid(t->table->relation));
	t->sequences_known = true;
	sequences_note_row(t->sequences, t->writer.new, old);
}

/*
 * Updated rows get their index entries only when all old versions are gone, so that two rows can swap unique
 * values and still be updated in place (W5).
 */
static void index_updated_rows(Command *command)
{
	ListCell *cell;

	foreach (cell, command->unindexed)
	{
		UnindexedRow *row = lfirst(cell);

		row_writer_index_at(&row->table->writer, &row->place, row->indexes);
	}
	list_free_deep(command->unindexed);
	command->unindexed = NIL;
}

static void insert_row(Command *command, ChangedTable *t, const struct operation *operation)
{
	index_updated_rows(command);
	row_writer_insert(&t->writer, operation->value);
	note_sequence_values(t, NULL);
}

static void update_row(Command *command, ChangedTable *t, const struct operation *operation)
{
	CompatUpdateIndexes indexes = row_writer_update(&t->writer, operation->value);
	UnindexedRow *row;

	Assert(operation->kind == OPERATION_ROW_UPDATE);

	note_sequence_values(t, t->writer.old);
	if (indexes == COMPAT_NO_INDEXES)
		return;
	if (!command->is_format_2)
	{
		row_writer_index_new(&t->writer, indexes);
		return;
	}
	row = palloc(sizeof(*row));
	*row = (UnindexedRow){t, t->writer.new->tts_tid, indexes};
	command->unindexed = lappend(command->unindexed, row);
}

static TupleTableSlot *copy_old_row(ChangedTable *t, TupleTableSlot *slot)
{
	TupleTableSlot *copy = MakeSingleTupleTableSlot(RelationGetDescr(t->table->relation), &TTSOpsHeapTuple);

	Assert(!TTS_EMPTY(slot));

	ExecCopySlot(copy, slot);
	copy->tts_tid = slot->tts_tid;
	/*
	 * RI_FKey_fk_upd_check_required() checks an unchanged foreign key again if the old row was written by the
	 * current transaction.  Here that only means that two commands share a batch, which differs between
	 * nodes.  The key was checked when the old row was written, so make our private copy of it look frozen
	 * (W6).
	 */
	HeapTupleHeaderSetXmin(ExecFetchSlotHeapTuple(copy, true, NULL)->t_data, FrozenTransactionId);
	return copy;
}

static void note_key_check(Command *command, ChangedTable *t, const struct operation *operation)
{
	KeyCheck *check;

	if (!t->has_foreign_keys || !command->checks_keys)
		return;
	check = palloc0(sizeof(*check));
	check->table = t;
	if (operation->kind != OPERATION_ROW_INSERT)
		check->old = copy_old_row(t, t->writer.old);
	if (operation->kind != OPERATION_ROW_DELETE)
		check->new = t->writer.new->tts_tid;
	command->key_checks = lappend(command->key_checks, check);
}

/* Applies one row change.  Returns false if the old row is missing or has changed. */
static bool apply_row(Replay *replay, Command *command, const struct operation *operation)
{
	ChangedTable *t = find_table(replay, operation);
	struct state_hash old = {0, 0};
	struct state_hash new = {0, 0};

	if (operation->kind != OPERATION_ROW_INSERT && !old_row_matches(t, operation, &old))
		return false;
	t->writer.indexes_stored_form = command->is_format_2;
	if (operation->kind == OPERATION_ROW_INSERT)
		insert_row(command, t, operation);
	else if (operation->kind == OPERATION_ROW_UPDATE)
		update_row(command, t, operation);
	else
		simple_table_tuple_delete(t->table->relation, &t->writer.old->tts_tid, GetActiveSnapshot());
	if (operation->kind != OPERATION_ROW_DELETE)
		new = replicated_row_hashes(t->table, t->writer.new, t->state.added).counted;
	t->state.hash = state_hash_add(state_hash_subtract(t->state.hash, old), new);
	t->state.rows += (operation->kind == OPERATION_ROW_INSERT) - (operation->kind == OPERATION_ROW_DELETE);
	t->state.changed = command->slot;
	t->dirty = true;
	note_key_check(command, t, operation);
	/* The next operation may be on the same row's key. */
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
	return true;
}

static void check_keys(List *checks)
{
	ListCell *cell;

	foreach (cell, checks)
	{
		KeyCheck *check = lfirst(cell);
		Relation relation = check->table->table->relation;
		TupleTableSlot *new = NULL;

		if (ItemPointerIsValid(&check->new))
		{
			new = table_slot_create(relation, NULL);
			if (!table_tuple_fetch_row_version(relation, &check->new, SnapshotAny, new))
				elog(ERROR, "could not find the row that was just written");
		}
		foreign_keys_check(relation, check->old, new);
		if (new != NULL)
			ExecDropSingleTupleTableSlot(new);
		if (check->old != NULL)
			ExecDropSingleTupleTableSlot(check->old);
	}
}

/* ---------------------------------------------------------------- DDL */

/*
 * PostgreSQL cancels an autovacuum only when it has blocked someone for deadlock_timeout, and apply normally
 * gives up sooner.  So raise lock_timeout beyond that, for the caller's GUC nesting level.
 */
static void outwait_autovacuum(void)
{
	char timeout[16];

	snprintf(timeout, sizeof(timeout), "%dms", DeadlockTimeout + PREEMPT_MS);
	(void) set_config_option("lock_timeout", timeout, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
}

static void apply_ddl(Replay *replay, uint64 slot, const struct operation *operation)
{
	int settings;

	Assert(IsSubTransaction());

	replay->defined = true;
	replay->definition = (Definition){.slot = slot,
									  .sql = pnstrdup(operation->value, operation->value_length),
									  .inputs = operation->operand_length > 0 ? operation->operand : NULL,
									  .inputs_length = operation->operand_length};
	replay->target.before_ddl();
	settings = NewGUCNestLevel();
	outwait_autovacuum();
	preempt_expect_sequences(replicated_relations(RELKIND_SEQUENCE));
	(void) ddl_execute(&replay->definition, replay->target.hash);
	AtEOXact_GUC(true, settings);
}

/*
 * Adds the DDL to the history and advances the schema version.  DDL that was rejected is recorded as an empty
 * statement.  It must still invalidate older commands, whose clients may already have been told that they had
 * no effect (W18).
 */
static void remember_definition(Replay *replay, bool done)
{
	Definition *definition = &replay->definition;
	struct ddl_inputs inputs;

	if (!done)
		definition->sql = pstrdup("");
	if (definition->inputs != NULL &&
		ddl_inputs_decode(definition->inputs, definition->inputs_length, &inputs))
		definition->inputs_length = inputs.kept_length;
	definition_remember(definition);
	*replay->target.hash = state_hash_add(*replay->target.hash, definition_state_hash(definition));
	*replay->target.definition = definition->slot;
}

void replay_skip_ddl(ReplayTarget target, uint64 slot)
{
	/*
	 * These are the inputs of a statement that has computed nothing: zeros, except for the length of an empty
	 * row.
	 */
	char inputs[DDL_INPUTS_HEAD_BYTES + ROW_HEADER_BYTES] = {[8] = ROW_HEADER_BYTES};
	Replay replay = {.target = target, .definition = {.slot = slot, .inputs_length = sizeof(inputs)}};
	bool is_format_2;

	/* Before the first DDL there is no command to invalidate, and the history table may not exist. */
	if (definition_newest_with_format(&is_format_2) == 0)
		return;
	replay.definition.inputs = is_format_2 ? inputs : NULL;
	remember_definition(&replay, false);
}

/* ---------------------------------------------------------------- a command */

static bool is_row_operation(const struct operation *operation)
{
	return operation->value_kind == VALUE_ROW || operation->precondition == PRECONDITION_ROW;
}

/* The check of the schema version has shown that the sequence exists. */
static void advance_sequence(const struct operation *operation)
{
	Oid sequence =
		get_relname_relid(pnstrdup(operation->partition, operation->partition_length), replicated_schema());

	if (get_rel_relkind(sequence) == RELKIND_SEQUENCE)
		sequence_advance_past(sequence, (int64) get_u64((const uint8 *) operation->operand));
}

/* Returns false if the command has no effect.  The caller must then roll back what it has written. */
static bool apply_operations(Replay *replay, Command *command)
{
	struct command_reader reader;
	struct operation operation;

	if (command_open(&reader, command->entry) != DECODE_OK)
		elog(ERROR, "could not decode entry of slot %llu", (unsigned long long) command->slot);
	while (command_next(&reader, &operation) == DECODE_OK)
		if (operation.kind == OPERATION_DEFINE)
			apply_ddl(replay, command->slot, &operation);
		else if (operation.kind == OPERATION_SEQUENCE)
			advance_sequence(&operation);
		else if (is_row_operation(&operation) && !apply_row(replay, command, &operation))
			return false;
	index_updated_rows(command);
	check_keys(command->key_checks);
	return true;
}

bool replay_has_released(const Replay *replay)
{
	return replay->defined && strcmp(replay->definition.sql, RELEASE_SQL) == 0;
}

/* Returns whether every node meets this error (W7).  The command has been rolled back by now. */
static bool is_deterministic_error(const Replay *replay, const ErrorData *error)
{
	int settings;
	bool verdict;

	if (!replay->defined)
		return row_error_is_deterministic(error, row_writer_in_index);
	if (replay_has_released(replay))
		return false;
	settings = NewGUCNestLevel();
	outwait_autovacuum();
	verdict = ddl_error_is_deterministic(error, &replay->definition);
	AtEOXact_GUC(true, settings);
	return verdict;
}

/* Saves the state of each table, to be restored if the command has no effect. */
static void save_states(Replay *replay)
{
	ListCell *cell;

	foreach (cell, replay->tables)
	{
		ChangedTable *t = lfirst(cell);

		t->before = t->state;
	}
}

/* Adds the command's changes to the state hash if it took effect, or else restores the saved states. */
static void settle_states(Replay *replay, bool done)
{
	ListCell *cell;

	foreach (cell, replay->tables)
	{
		ChangedTable *t = lfirst(cell);

		if (done)
			*replay->target.hash =
				state_hash_add(state_hash_subtract(*replay->target.hash, t->before.hash), t->state.hash);
		else
			t->state = t->before;
	}
}

/* Reads the command's preconditions and opens all its tables, before any subtransaction begins. */
static Command open_command(Replay *replay, uint64 slot, const struct paxos_entry *entry)
{
	Command command = {.slot = slot, .entry = entry, .checks_keys = true};
	struct command_reader reader;
	struct operation operation;

	if (command_open(&reader, entry) != DECODE_OK)
		return command;
	command.is_format_2 = (reader.header.features & ENTRY_FEATURE_TABLES_2) != 0;
	command.replaced = palloc(reader.n_operations * sizeof(uint64));
	while (command_next(&reader, &operation) == DECODE_OK)
	{
		const uint8 *operand = (const uint8 *) operation.operand;

		command.defines |= operation.kind == OPERATION_DEFINE;
		if (operation.precondition == PRECONDITION_DEFINITION && operation_is_of_format_2(&operation))
		{
			command.base = get_u64(operand + PRECONDITION_BASE_SLOT_AT);
			command.checks_keys = (operand[PRECONDITION_BASE_FLAGS_AT] & BASE_SKIPS_FOREIGN_KEYS) == 0;
		}
		if (operation.precondition == PRECONDITION_ROW && command.is_format_2)
			command.replaced[command.n_replaced++] = get_u64(operand);
		if (is_row_operation(&operation))
			(void) find_table(replay, &operation);
	}
	return command;
}

/*
 * Returns whether another command has written one of its rows since the origin read it, even with the same
 * contents (W4).
 */
static bool has_write_conflict(Replay *replay, Command *command)
{
	if (command->n_replaced == 0)
		return false;
	if (!replay->notes_writes)
		recent_writes_begin(*replay->target.applied);
	replay->notes_writes = true;
	return recent_writes_conflict(command->base, command->replaced, command->n_replaced);
}

/* Catches any error.  This is not inlined, so that longjmp() cannot clobber the caller's variables. */
static pg_noinline bool try_operations(Replay *replay, Command *command, ErrorData **error)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool done = false;

	PG_TRY();
	{
		done = apply_operations(replay, command);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		*error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	return done;
}

static void unpin_writers(Replay *replay, bool aborted)
{
	ListCell *cell;

	foreach (cell, replay->tables)
		row_writer_unpin(&((ChangedTable *) lfirst(cell))->writer, aborted);
}

/* Returns false if the command has no effect.  An error that other nodes may not meet is raised again. */
static bool apply_in_subtransaction(Replay *replay, Command *command)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	struct state_hash hash = *replay->target.hash;
	ErrorData *error = NULL;
	bool done;

	unpin_writers(replay, false);
	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PushCopiedSnapshot(GetActiveSnapshot());
	UpdateActiveSnapshotCommandId();
	done = try_operations(replay, command, &error);
	Assert(!done || error == NULL);
	if (done)
	{
		unpin_writers(replay, false);
		PopActiveSnapshot();
		ReleaseCurrentSubTransaction();
	}
	else
	{
		RollbackAndReleaseCurrentSubTransaction();
		MemoryContextSwitchTo(context);
		CurrentResourceOwner = owner;
		unpin_writers(replay, true);
		if (error != NULL && !is_deterministic_error(replay, error))
			ReThrowError(error);
		*replay->target.hash = hash;
	}
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return done;
}

/*
 * The fast path, without a subtransaction.  If the command turns out to have no effect, only aborting the
 * batch can undo what it has written.  replay_wants_retry() recognizes the error and has the batch repeated
 * with subtransactions (W7).
 */
static void apply_directly(Replay *replay, Command *command)
{
	Assert(!command->defines);

	PushCopiedSnapshot(GetActiveSnapshot());
	UpdateActiveSnapshotCommandId();
	direct_slot = command->slot;
	if (!apply_operations(replay, command))
		ereport(ERROR, (errcode(ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION),
						errmsg_internal("replicated row was changed concurrently")));
	direct_slot = 0;
	PopActiveSnapshot();
}

bool replay_wants_retry(const ErrorData *error)
{
	bool repeat = direct_slot != 0 && row_error_is_deterministic(error, row_writer_in_index);

	if (repeat)
		subtransactions_through = direct_slot + SUBTRANSACTION_SLOTS;
	direct_slot = 0;
	return repeat;
}

bool replay_command(Replay *replay, uint64 slot, const struct paxos_entry *entry)
{
	Command command = open_command(replay, slot, entry);
	bool done = true;

	Assert(ActiveSnapshotSet());
	Assert(!replay->defined);
	Assert(replay->n_commands < REPLAY_BATCH_COMMANDS);

	if (has_write_conflict(replay, &command))
		return false;
	save_states(replay);
	replay->n_commands++;
	preempt_begin_apply();
	row_writer_in_index = false;
	if (command.defines || slot <= subtransactions_through)
		done = apply_in_subtransaction(replay, &command);
	else
		apply_directly(replay, &command);
	settle_states(replay, done);
	if (done)
		recent_writes_add(slot, command.replaced, command.n_replaced);
	if (replay->defined)
		remember_definition(replay, done);
	return done;
}
