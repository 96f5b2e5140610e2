/*
 * changes.c - what commands do to replicated tables: rows by the tables' own functions, definitions by SQL.
 *
 * No trigger, default or CHECK runs here: their results are in the command.  Unique indexes and foreign keys are asked, as
 * others may have been faster than the node that the command came from.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/stratnum.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "executor/executor.h"
#include "mb/pg_wchar.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "apply/changes.h"
#include "apply/yield.h"
#include "base/bytes.h"
#include "pg_compat.h"
#include "shared/shmem.h"
#include "store/row.h"
#include "tables/definition.h"
#include "tables/replicated.h"
#include "tables/sequences.h"
#include "tables/table_state.h"
#include "tables/verdict.h"

/* A table that the batch changes. */
typedef struct ChangedTable
{
	ReplicatedTable *table;
	TableState state;
	TableState before; /* the command that runs */
	bool dirty;        /* "state" since it was written */
	EState *executor;
	ResultRelInfo *result; /* its indexes */
	Relation index;        /* of the primary key */
	ScanKey keys;
	TupleTableSlot *old;
	TupleTableSlot *new;
	List *sequences; /* SequenceColumn; of who inserts */
	bool sequences_known;
	bool has_foreign_keys;
} ChangedTable;

/* A row whose foreign keys are to be checked once all rows of the command are written. */
typedef struct KeyCheck
{
	ChangedTable *table;
	TupleTableSlot *old; /* NULL: it was not there */
	ItemPointerData new; /* invalid: it is gone */
} KeyCheck;

/* Behind a command without effect, those of so many slots get subtransactions: more of its kind are likely. */
#define CAREFUL_SLOTS 1000

/* Indexes get a row just now, or did when an error came. */
static bool in_index = false;
/* The command that runs without a subtransaction just now, or did when an error came; 0: none. */
static uint64 direct_slot = 0;
/* Commands up to this slot get a subtransaction each. */
static uint64 careful_through = 0;

/* ---------------------------------------------------------------- tables */

static void open_executor(ChangedTable *t)
{
	t->executor = CreateExecutorState();
	t->result = makeNode(ResultRelInfo);
	InitResultRelInfo(t->result, t->table->relation, 0, NULL, 0);
	ExecOpenIndices(t->result, false);
	t->old = table_slot_create(t->table->relation, NULL);
	t->new = MakeSingleTupleTableSlot(RelationGetDescr(t->table->relation), &TTSOpsVirtual);
}

/* What a key is compared by: the primary key's own equality. */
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

/* Opened by the batch and not by the command, whose subtransaction may fail. */
static ChangedTable *find_table(TableChanges *changes, const char *name, uint32 length)
{
	ChangedTable *t;
	ListCell *cell;

	foreach (cell, changes->tables)
		if (is_named(lfirst(cell), name, length))
			return lfirst(cell);
	t = palloc0(sizeof(*t));
	t->table = replicated_open(name, length, RowExclusiveLock);
	(void) table_state_read(RelationGetRelationName(t->table->relation), &t->state);
	t->has_foreign_keys = foreign_keys_concern(t->table->relation);
	open_executor(t);
	open_index(t);
	changes->tables = lappend(changes->tables, t);
	return t;
}

static void close_table(ChangedTable *t)
{
	ExecDropSingleTupleTableSlot(t->old);
	ExecDropSingleTupleTableSlot(t->new);
	ExecCloseIndices(t->result);
	FreeExecutorState(t->executor);
	index_close(t->index, NoLock);
	replicated_close(t->table);
}

void changes_end(TableChanges *changes)
{
	ListCell *cell;

	foreach (cell, changes->tables)
	{
		ChangedTable *t = lfirst(cell);

		if (t->dirty)
			table_state_write(&t->state);
		close_table(t);
	}
	changes->tables = NIL;
	yield_end();
}

/* ---------------------------------------------------------------- checks */

bool changes_check(TableChanges *changes, const ApplyState *state, const struct operation *operation)
{
	uint64 slot = get_u64((const uint8 *) operation->operand);

	if (operation->precondition == PRECONDITION_DEFINITION)
		return state->definition == slot;
	return find_table(changes, operation->partition, operation->partition_length)->state.changed <= slot;
}

/* ---------------------------------------------------------------- rows */

/* The row of that key as it is now, in t->old; false: there is none. */
static bool find_row(ChangedTable *t, const struct operation *operation)
{
	Datum *values = palloc((Size) t->table->n_keys * sizeof(Datum));
	IndexScanDesc scan;
	bool found;

	replicated_read_key(t->table, operation->key, values);
	for (int i = 0; i < t->table->n_keys; i++)
		t->keys[i].sk_argument = values[i];
	scan = compat_index_beginscan(t->table->relation, t->index, GetActiveSnapshot(), t->table->n_keys);
	index_rescan(scan, t->keys, t->table->n_keys, NULL, 0);
	found = index_getnext_slot(scan, ForwardScanDirection, t->old);
	if (found)
		ExecMaterializeSlot(t->old);
	index_endscan(scan);
	pfree(values);
	return found;
}

/* W4. */
static bool is_as_it_was(ChangedTable *t, const struct operation *operation, struct state_hash *hash)
{
	struct state_hash expected = state_hash_from_bytes((const uint8 *) operation->operand);

	if (!find_row(t, operation))
		return false;
	*hash = replicated_row_hash(t->table, t->old);
	return hash->low == expected.low && hash->high == expected.high;
}

static void count(ChangedTable *t, struct state_hash removed, struct state_hash added, int rows)
{
	t->state.hash = state_hash_add(state_hash_subtract(t->state.hash, removed), added);
	t->state.rows += rows;
}

static void note_numbers(ChangedTable *t)
{
	ListCell *cell;

	if (!t->sequences_known)
		t->sequences = sequences_of_table(RelationGetRelid(t->table->relation));
	t->sequences_known = true;
	foreach (cell, t->sequences)
	{
		const SequenceColumn *column = lfirst(cell);
		bool is_null;
		Datum value = slot_getattr(t->new, column->column, &is_null);

		if (is_null)
			continue;
		switch (TupleDescAttr(RelationGetDescr(t->table->relation), column->column - 1)->attlen)
		{
			case 2:
				sequences_note(column, DatumGetInt16(value));
				break;
			case 4:
				sequences_note(column, DatumGetInt32(value));
				break;
			case 8:
				sequences_note(column, DatumGetInt64(value));
				break;
			default:
				break;
		}
	}
}

static void insert_row(ChangedTable *t, const struct operation *operation)
{
	replicated_read_row(t->table, operation->value, NULL, t->new);
	simple_table_tuple_insert(t->table->relation, t->new);
	in_index = true;
	list_free(compat_insert_index_tuples(t->result, t->new, t->executor, false));
	in_index = false;
	count(t, (struct state_hash){0, 0}, replicated_row_hash(t->table, t->new), 1);
	note_numbers(t);
}

static void update_row(ChangedTable *t, const struct operation *operation, struct state_hash old)
{
	CompatUpdateIndexes update_indexes;

	replicated_read_row(t->table, operation->value, t->old, t->new);
	simple_table_tuple_update(t->table->relation, &t->old->tts_tid, t->new, GetActiveSnapshot(),
							  &update_indexes);
	in_index = true;
	list_free(compat_update_index_tuples(t->result, t->new, t->executor, update_indexes));
	in_index = false;
	count(t, old, replicated_row_hash(t->table, t->new), 0);
}

static TupleTableSlot *copy_of(ChangedTable *t, TupleTableSlot *slot)
{
	TupleTableSlot *copy = MakeSingleTupleTableSlot(RelationGetDescr(t->table->relation), &TTSOpsHeapTuple);

	ExecCopySlot(copy, slot);
	copy->tts_tid = slot->tts_tid;
	return copy;
}

static List *note_check(List *checks, ChangedTable *t, const struct operation *operation)
{
	KeyCheck *check;

	if (!t->has_foreign_keys)
		return checks;
	check = palloc0(sizeof(*check));
	check->table = t;
	if (operation->kind != OPERATION_ROW_INSERT)
		check->old = copy_of(t, t->old);
	if (operation->kind != OPERATION_ROW_DELETE)
		check->new = t->new->tts_tid;
	return lappend(checks, check);
}

/* False: the row is not what it was. */
static bool apply_row(TableChanges *changes, uint64 slot, const struct operation *operation, List **checks)
{
	ChangedTable *t = find_table(changes, operation->partition, operation->partition_length);
	struct state_hash old;

	if (operation->kind != OPERATION_ROW_INSERT && !is_as_it_was(t, operation, &old))
		return false;
	if (operation->kind == OPERATION_ROW_INSERT)
		insert_row(t, operation);
	else if (operation->kind == OPERATION_ROW_UPDATE)
		update_row(t, operation, old);
	else
	{
		simple_table_tuple_delete(t->table->relation, &t->old->tts_tid, GetActiveSnapshot());
		count(t, old, (struct state_hash){0, 0}, -1);
	}
	t->dirty = true;
	t->state.changed = slot;
	*checks = note_check(*checks, t, operation);
	ResetPerTupleExprContext(t->executor);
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
				elog(ERROR, "a row is not where it was written");
		}
		foreign_keys_check(relation, check->old, new);
		if (new != NULL)
			ExecDropSingleTupleTableSlot(new);
		if (check->old != NULL)
			ExecDropSingleTupleTableSlot(check->old);
	}
}

/* ---------------------------------------------------------------- definitions */

/*
 * An autovacuum of the table is ended by whoever waits for it longer than deadlock_timeout, and apply otherwise gives up before.
 * Until the command's subtransaction ends.
 */
static void wait_for_autovacuum_to_go(void)
{
	char timeout[16];

	snprintf(timeout, sizeof(timeout), "%dms", DeadlockTimeout + YIELD_MS);
	(void) set_config_option("lock_timeout", timeout, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
}

static void define(TableChanges *changes, ApplyState *state, const ApplyEntry *entry,
				   const struct operation *operation)
{
	char *sql = pnstrdup(operation->value, operation->value_length);
	int settings;

	changes->defined = true;
	changes->definition = *operation;
	results_refuse_outdated();
	settings = NewGUCNestLevel();
	wait_for_autovacuum_to_go();
	yield_expect_sequences(replicated_relations(RELKIND_SEQUENCE));
	definition_run(sql, entry->slot, &state->hash);
	AtEOXact_GUC(true, settings);
	pfree(sql);
}

/*
 * One that rows were in the way of is remembered as an empty one: what was made before it has no effect all the same, as its
 * clients may have been told.
 */
static void remember_definition(const TableChanges *changes, ApplyState *state, uint64 slot)
{
	const struct operation *definition = &changes->definition;

	definition_remember(slot, definition->value, definition->value_length);
	state->hash =
		state_hash_add(state->hash, definition_hash(slot, definition->value, definition->value_length));
	state->definition = slot;
}

/* ---------------------------------------------------------------- a command */

/* False: no effect. */
static bool apply_operations(TableChanges *changes, ApplyState *state, const ApplyEntry *entry)
{
	struct command_reader reader;
	struct operation operation;
	List *checks = NIL;

	if (command_open(&reader, &entry->entry) != DECODE_OK)
		elog(ERROR, "entry of slot %llu cannot be decoded", (unsigned long long) entry->slot);
	while (command_next(&reader, &operation) == DECODE_OK)
		if (operation.kind == OPERATION_DEFINE)
			define(changes, state, entry, &operation);
		else if (operation.value_kind == VALUE_ROW || operation.precondition == PRECONDITION_ROW)
			if (!apply_row(changes, entry->slot, &operation, &checks))
				return false;
	check_keys(checks);
	return true;
}

/* W7.  The command is rolled back by now. */
static bool is_verdict(const TableChanges *changes, const ErrorData *error)
{
	int settings;
	bool verdict;

	if (!changes->defined)
		return verdict_of_rows(error, in_index);
	settings = NewGUCNestLevel();
	wait_for_autovacuum_to_go();
	verdict =
		verdict_of_definition(error, pnstrdup(changes->definition.value, changes->definition.value_length));
	AtEOXact_GUC(true, settings);
	return verdict;
}

/* What is kept of each table before the command, to go back to. */
static void keep_states(TableChanges *changes)
{
	ListCell *cell;

	foreach (cell, changes->tables)
	{
		ChangedTable *t = lfirst(cell);

		t->before = t->state;
	}
}

/* What the command has changed of them counts, or does not. */
static void settle_states(TableChanges *changes, ApplyState *state, bool done)
{
	ListCell *cell;

	foreach (cell, changes->tables)
	{
		ChangedTable *t = lfirst(cell);

		if (done)
			state->hash = state_hash_add(state_hash_subtract(state->hash, t->before.hash), t->state.hash);
		else
			t->state = t->before;
	}
}

/* All tables that a command names, before its subtransaction begins.  True: it is a definition. */
static bool open_tables(TableChanges *changes, const ApplyEntry *entry)
{
	struct command_reader reader;
	struct operation operation;
	bool defines = false;

	if (command_open(&reader, &entry->entry) == DECODE_OK)
		while (command_next(&reader, &operation) == DECODE_OK)
		{
			defines |= operation.kind == OPERATION_DEFINE;
			if (operation.value_kind == VALUE_ROW || operation.precondition == PRECONDITION_ROW)
				(void) find_table(changes, operation.partition, operation.partition_length);
		}
	return defines;
}

/* Not inlined: its variables are not those that live across the jump. */
static pg_noinline bool try_operations(TableChanges *changes, ApplyState *state, const ApplyEntry *entry,
									   ErrorData **error)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool done = false;

	PG_TRY();
	{
		done = apply_operations(changes, state, entry);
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

/* False: no effect. */
static bool apply_in_subtransaction(TableChanges *changes, ApplyState *state, const ApplyEntry *entry)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	struct state_hash hash = state->hash;
	ErrorData *error = NULL;
	bool done;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PushCopiedSnapshot(GetActiveSnapshot());
	UpdateActiveSnapshotCommandId();
	done = try_operations(changes, state, entry, &error);
	if (done)
	{
		PopActiveSnapshot();
		ReleaseCurrentSubTransaction();
	}
	else
	{
		RollbackAndReleaseCurrentSubTransaction();
		MemoryContextSwitchTo(context);
		CurrentResourceOwner = owner;
		if (error != NULL && !is_verdict(changes, error))
			ReThrowError(error);
		changes->definition = (struct operation){.value = ""};
		state->hash = hash;
	}
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return done;
}

/* W7: it takes effect, or an error ends the batch: nothing else could take back what it has written. */
static void apply_directly(TableChanges *changes, ApplyState *state, const ApplyEntry *entry)
{
	PushCopiedSnapshot(GetActiveSnapshot());
	UpdateActiveSnapshotCommandId();
	direct_slot = entry->slot;
	if (!apply_operations(changes, state, entry))
		ereport(ERROR, (errcode(ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION),
						errmsg_internal("a row is not what it was")));
	direct_slot = 0;
	PopActiveSnapshot();
}

bool changes_ask_for_repeat(const ErrorData *error)
{
	bool repeat = direct_slot != 0 && verdict_of_rows(error, in_index);

	if (repeat)
		careful_through = direct_slot + CAREFUL_SLOTS;
	direct_slot = 0;
	return repeat;
}

bool changes_apply(TableChanges *changes, ApplyState *state, const ApplyEntry *entry)
{
	bool defines = open_tables(changes, entry);
	bool done = true;

	keep_states(changes);
	changes->n_commands++;
	yield_begin();
	in_index = false;
	if (defines || entry->slot <= careful_through)
		done = apply_in_subtransaction(changes, state, entry);
	else
		apply_directly(changes, state, entry);
	settle_states(changes, state, done);
	if (changes->defined)
		remember_definition(changes, state, entry->slot);
	return done;
}
