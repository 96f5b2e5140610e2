/*
 * write_set.c - computes a transaction's net change to replicated tables from its capture notes.
 *
 * A row may be updated several times and then deleted, and a trigger may change a row before the statement's
 * own trigger for it fires.  So the order of the notes means nothing.  Each note links one row version to the
 * next, and each chain is followed from the committed version to the last one (W3).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/tableam.h"
#include "commands/trigger.h"
#include "common/hashfn.h"
#include "executor/tuptable.h"
#include "utils/datum.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "store/client/errors.h"
#include "frozen/multiwriter/index_limits.h"
#include "frozen/multiwriter/table_state.h"
#include "frozen/multiwriter/write_set.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/table.h"
#include "store/shared/shmem.h"

/* A version of a row. */
typedef struct Version
{
	Oid table;
	ItemPointerData place;
} Version;

/* The note that replaces a version, if any, and whether this transaction created the version. */
typedef struct VersionNotes
{
	Version version;
	const RowNote *next;
	bool made_here;
} VersionNotes;

/* A table that was changed. */
typedef struct TouchedTable
{
	ReplicatedTable *table;
	TupleTableSlot *old;
	TupleTableSlot *new;
	List *index_limits;
	Bitmapset *unique; /* format 1: columns that unique indexes are made of */
	bool all_unique;   /* one of them has an expression or predicate */
} TouchedTable;

/* The operations are collected in three lists, because apply removes old rows before it adds new ones (W5). */
typedef struct Collected
{
	DdlCheck check;
	HTAB *versions;
	List *tables;
	List *deletes;
	List *updates;
	List *inserts;
	uint64 bytes; /* size of the new rows so far */
	int settings; /* result of replicated_pin_settings(), or 0 if not needed */
} Collected;

/* ---------------------------------------------------------------- versions */

static HTAB *make_versions(int n)
{
	HASHCTL control = {
		.keysize = sizeof(Version), .entrysize = sizeof(VersionNotes), .hcxt = CurrentMemoryContext};

	return hash_create("changed rows", n, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

static VersionNotes *version_at(HTAB *versions, Oid table, ItemPointerData place, HASHACTION action)
{
	Version version;
	bool found;
	VersionNotes *notes;

	memset(&version, 0, sizeof(version));
	version.table = table;
	version.place = place;
	notes = hash_search(versions, &version, action, &found);
	if (!found && notes != NULL)
	{
		notes->next = NULL;
		notes->made_here = false;
	}
	return notes;
}

static void gather_versions(HTAB *versions, const RowNote *notes, int n)
{
	for (int i = 0; i < n; i++)
	{
		if (ItemPointerIsValid(&notes[i].old))
			version_at(versions, notes[i].table, notes[i].old, HASH_ENTER)->next = &notes[i];
		if (ItemPointerIsValid(&notes[i].new))
			version_at(versions, notes[i].table, notes[i].new, HASH_ENTER)->made_here = true;
	}
}

/* Returns the TID of the last version of the note's row, which is invalid if the row was deleted. */
static ItemPointerData last_version(HTAB *versions, const RowNote *note)
{
	ItemPointerData place = note->new;

	while (ItemPointerIsValid(&place))
	{
		const VersionNotes *notes = version_at(versions, note->table, place, HASH_FIND);

		if (notes == NULL || notes->next == NULL)
			break;
		place = notes->next->new;
	}
	return place;
}

/* ---------------------------------------------------------------- tables */

static void note_unique(TouchedTable *touched, Oid id)
{
	Relation index = index_open(id, AccessShareLock);
	Form_pg_index form = index->rd_index;

	if (form->indisunique || form->indisexclusion)
	{
		touched->all_unique |=
			RelationGetIndexExpressions(index) != NIL || RelationGetIndexPredicate(index) != NIL;
		for (int i = 0; i < form->indnkeyatts; i++)
			touched->unique = bms_add_member(touched->unique, form->indkey.values[i]);
	}
	index_close(index, AccessShareLock);
}

static TouchedTable *find_table(Collected *collected, Oid id)
{
	TouchedTable *touched;
	List *indexes;
	ListCell *cell;

	foreach (cell, collected->tables)
	{
		touched = lfirst(cell);
		if (RelationGetRelid(touched->table->relation) == id)
			return touched;
	}
	touched = palloc0(sizeof(*touched));
	touched->table = replicated_open_id(id, AccessShareLock);
	/* Pinning the settings takes longer than writing a row, so skip it unless a column needs it. */
	if (touched->table->needs_settings && collected->settings == 0)
	{
		collected->settings = replicated_pin_settings();
		replicated_limit_stack();
	}
	touched->old = table_slot_create(touched->table->relation, NULL);
	touched->new = table_slot_create(touched->table->relation, NULL);
	indexes = RelationGetIndexList(touched->table->relation);
	touched->index_limits = index_limits_prepare(indexes);
	/* Format 2 updates every row in place.  Without unique columns, changes_unique() finds no reason to do otherwise. */
	if (!collected->check.is_format_2)
		foreach (cell, indexes)
			note_unique(touched, lfirst_oid(cell));
	collected->tables = lappend(collected->tables, touched);
	return touched;
}

static void close_tables(Collected *collected)
{
	ListCell *cell;

	foreach (cell, collected->tables)
	{
		TouchedTable *touched = lfirst(cell);

		index_limits_free(touched->index_limits);
		ExecDropSingleTupleTableSlot(touched->old);
		ExecDropSingleTupleTableSlot(touched->new);
		replicated_close(touched->table);
	}
}

static bool is_column_changed(TouchedTable *touched, int column)
{
	Form_pg_attribute attribute = TupleDescAttr(touched->new->tts_tupleDescriptor, column - 1);
	bool was_null;
	bool is_null;
	Datum before = slot_getattr(touched->old, column, &was_null);
	Datum value = slot_getattr(touched->new, column, &is_null);

	return was_null != is_null ||
		   (!is_null && !datum_image_eq(before, value, attribute->attbyval, attribute->attlen));
}

/* In format 1, an update that may change a unique value is sent as a delete and an insert (W5). */
static bool changes_unique(TouchedTable *touched)
{
	int column = -1;

	while ((column = bms_next_member(touched->unique, column)) >= 0)
		if (column == 0 || is_column_changed(touched, column))
			return true;
	return touched->all_unique;
}

/* ---------------------------------------------------------------- operations */

/* Copies the bytes and frees the StringInfo, whose buffer of at least 1 kB the next row can then reuse. */
static const char *shrink_to_fit(StringInfoData bytes)
{
	const char *kept = write_set_copy_bytes(bytes.data, (uint32) bytes.len);

	pfree(bytes.data);
	return kept;
}

static struct operation *make_operation(TouchedTable *touched, uint8 kind)
{
	struct operation *operation = palloc0(sizeof(*operation));

	operation->kind = kind;
	operation->partition = pstrdup(RelationGetRelationName(touched->table->relation));
	operation->partition_length = (uint16_t) strlen(operation->partition);
	return operation;
}

static StringInfoData key_of(const struct operation *operation, TouchedTable *touched, TupleTableSlot *row)
{
	StringInfoData key;

	initStringInfo(&key);
	replicated_append_key(&key, touched->table, row);
	if (operation->partition_length + (uint32) key.len > COMMAND_KEY_BYTES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("primary key of replicated row is too long"),
				 errdetail("The key and the name of table \"%s\" together must not exceed %d bytes.",
						   operation->partition, COMMAND_KEY_BYTES_MAX)));
	return key;
}

static void set_old_row(struct operation *operation, TouchedTable *touched)
{
	uint8 *hash = palloc(PRECONDITION_ROW_BYTES);
	StringInfoData key = key_of(operation, touched, touched->old);

	Assert(!TTS_EMPTY(touched->old));

	operation->key = shrink_to_fit(key);
	operation->key_length = (uint32) key.len;
	state_hash_to_bytes(replicated_row_hashes(touched->table, touched->old, NULL).whole, hash);
	operation->precondition = PRECONDITION_ROW;
	operation->operand = (char *) hash;
	operation->operand_length = PRECONDITION_ROW_BYTES;
}

static void set_new_row(struct operation *operation, TouchedTable *touched, TupleTableSlot *unchanged_from)
{
	StringInfoData row;

	Assert(!TTS_EMPTY(touched->new));

	initStringInfo(&row);
	replicated_append_row(&row, touched->table, touched->new, unchanged_from);
	replicated_check_row(touched->table, row.data);
	index_limits_check(touched->index_limits, touched->new);
	operation->value_kind = VALUE_ROW;
	operation->value = shrink_to_fit(row);
	operation->value_length = (uint32) row.len;
}

static void add_delete(Collected *collected, TouchedTable *touched)
{
	struct operation *operation = make_operation(touched, OPERATION_ROW_DELETE);

	set_old_row(operation, touched);
	collected->deletes = lappend(collected->deletes, operation);
}

static void add_insert(Collected *collected, TouchedTable *touched)
{
	struct operation *operation = make_operation(touched, OPERATION_ROW_INSERT);

	set_new_row(operation, touched, NULL);
	/* A row whose key does not fit in a command could never be updated or deleted. */
	if (operation->partition_length + operation->value_length > COMMAND_KEY_BYTES_MAX)
		(void) key_of(operation, touched, touched->new);
	client_check_command_bytes(collected->bytes += operation->value_length);
	collected->inserts = lappend(collected->inserts, operation);
}

static void add_update(Collected *collected, TouchedTable *touched)
{
	struct operation *operation = make_operation(touched, OPERATION_ROW_UPDATE);

	set_old_row(operation, touched);
	set_new_row(operation, touched, touched->old);
	/* Unchanged large values are not in the command, but the whole row must still fit in a snapshot. */
	if (HeapTupleHasExternal(ExecFetchSlotHeapTuple(touched->new, false, NULL)))
		replicated_check_size(touched->table,
							  replicated_row_hashes(touched->table, touched->new, NULL).bytes);
	client_check_command_bytes(collected->bytes += operation->value_length);
	collected->updates = lappend(collected->updates, operation);
}

/*
 * Fetches a version with SnapshotAny.  It cannot have been pruned, because this transaction wrote or replaced
 * it.
 */
static bool fetch_version(TouchedTable *touched, ItemPointerData place, TupleTableSlot *slot)
{
	if (!ItemPointerIsValid(&place))
		return false;
	if (!table_tuple_fetch_row_version(touched->table->relation, &place, SnapshotAny, slot))
		elog(ERROR, "could not fetch a captured row version");
	return true;
}

/* Adds the operations for the chain that begins with this note. */
static void collect_row(Collected *collected, const RowNote *note)
{
	TouchedTable *touched = find_table(collected, note->table);
	bool was_there = fetch_version(touched, note->old, touched->old);
	bool is_there = fetch_version(touched, last_version(collected->versions, note), touched->new);

	if (was_there && is_there && !changes_unique(touched))
		add_update(collected, touched);
	else
	{
		if (was_there)
			add_delete(collected, touched);
		if (is_there)
			add_insert(collected, touched);
	}
	ExecClearTuple(touched->old);
	ExecClearTuple(touched->new);
}

static bool begins_chain(HTAB *versions, const RowNote *note)
{
	return !ItemPointerIsValid(&note->old) ||
		   !version_at(versions, note->table, note->old, HASH_FIND)->made_here;
}

/* ---------------------------------------------------------------- the command */

/* Puts the check of the schema version first, then the other checks, then the rows. */
static WriteSet make_change(const Collected *collected, const List *checks)
{
	const List *lists[] = {checks, collected->deletes, collected->updates, collected->inserts};
	WriteSet change = {0};
	ListCell *cell;

	for (int i = 1; i < (int) lengthof(lists); i++)
		change.n_rows += (uint32) list_length(lists[i]);
	if (change.n_rows == 0)
		return change;
	change.operations = MemoryContextAllocHuge(
		CurrentMemoryContext, (change.n_rows + (uint32) list_length(checks) + 1) * sizeof(struct operation));
	change.operations[change.n_operations++] = collected->check.operation;
	for (int i = 0; i < (int) lengthof(lists); i++)
		foreach (cell, lists[i])
			change.operations[change.n_operations++] = *(struct operation *) lfirst(cell);
	Assert(change.n_operations == change.n_rows + (uint32) list_length(checks) + 1);
	change.contended = hash_bytes_extended(
		(const unsigned char *) change.operations[change.n_operations - change.n_rows].key,
		(int) change.operations[change.n_operations - change.n_rows].key_length, 0);
	return change;
}

/* ---------------------------------------------------------------- the schema version */

/*
 * Counts relcache invalidations; apply sends one whenever it adds to the DDL history.  This is 0 until the
 * callback is registered.
 */
static uint64 invalidations = 0;

static void count_invalidation(Datum argument, Oid relation)
{
	invalidations++;
}

/*
 * Returns the cached schema version.  While apply commits DDL it may be stale, and the command then has no
 * effect.
 */
static DdlCheck newest_definition(void)
{
	static uint64 read_at = 0;
	static DdlCheck newest;
	uint64 now;

	if (invalidations == 0)
	{
		CacheRegisterRelcacheCallback(count_invalidation, (Datum) 0);
		invalidations++;
	}
	AcceptInvalidationMessages();
	now = invalidations;
	if (read_at == now)
		return newest;
	PushActiveSnapshot(GetLatestSnapshot());
	newest.definition = definition_newest_with_format(&newest.is_format_2);
	PopActiveSnapshot();
	read_at = now;
	return newest;
}

/*
 * Apply cannot have replaced a row that this transaction holds locked.  So the version that the transaction has changed was still
 * the newest at the slot that this node has applied by now, however long ago it was read.
 */
DdlCheck write_set_ddl_check(void)
{
	DdlCheck check = newest_definition();
	uint8 *operand = palloc(PRECONDITION_BASE_BYTES);

	put_u64(operand, check.definition);
	put_u64(operand + PRECONDITION_BASE_SLOT_AT, pg_atomic_read_u64(&paxos_shared->applied_slot));
	operand[PRECONDITION_BASE_FLAGS_AT] =
		SessionReplicationRole == SESSION_REPLICATION_ROLE_REPLICA ? BASE_SKIPS_FOREIGN_KEYS : 0;
	check.operation = (struct operation){.kind = OPERATION_CHECK,
										 .precondition = PRECONDITION_DEFINITION,
										 .operand = (const char *) operand,
										 .operand_length = check.is_format_2 ? PRECONDITION_BASE_BYTES
																			 : PRECONDITION_SLOT_BYTES};
	return check;
}

WriteSet write_set_take(int first_note, List *(*make_checks)(void) )
{
	Collected collected = {0};
	const RowNote *notes;
	WriteSet change;
	int n;

	Assert(first_note >= 0);
	Assert(ActiveSnapshotSet());

	notes = capture_notes(&n);
	Assert(first_note <= n);
	if (n == first_note)
		return (WriteSet){0};
	collected.check = write_set_ddl_check();
	collected.versions = make_versions(n - first_note);
	gather_versions(collected.versions, notes + first_note, n - first_note);
	for (int i = first_note; i < n; i++)
		if (begins_chain(collected.versions, &notes[i]))
			collect_row(&collected, &notes[i]);
	if (collected.settings != 0)
		replicated_unpin_settings(collected.settings);
	close_tables(&collected);
	change = make_change(&collected, make_checks());
	hash_destroy(collected.versions);
	return change;
}
