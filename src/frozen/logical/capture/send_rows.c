/*
 * send_rows.c - turns the rows that a transaction has changed into steps.
 *
 * The capture trigger notes only TIDs.  They are converted before each DDL statement, which may change what a TID means, during a
 * large statement, and at COMMIT.  Each note links one row version to the next, and only the ends of each chain are sent (W3).
 */
#include "postgres.h"

#include <limits.h>

#include "access/genam.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "base/crc32c.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/ddl_effects.h"
#include "frozen/logical/capture/fragile_rows.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/row_key.h"
#include "frozen/logical/capture/row_sizes.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/capture/write_counts.h"
#include "serving/term/term.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/nested_names.h"
#include "frozen/rows/table.h"

/* ---------------------------------------------------------------- a table and its key */

typedef struct Source
{
	StepSink sink;
	ReplicatedTable *table;
	bool has_unique_key;
	List *fields; /* of its STEP_TABLE */
	IndexCheck *index_check;
	TupleTableSlot *old;
	TupleTableSlot *new;
	StringInfoData step;
} Source;

/* The session's unpinned_settings() while rows are spooled under the pinned ones, or NULL if they did not have to be pinned. */
static const char *session_settings = NULL;

static int pin_settings(void)
{
	int level;

	session_settings = unpinned_settings();
	level = replicated_pin_settings();
	replicated_limit_stack();
	return level;
}

uint32 columns_checksum(const ReplicatedTable *table)
{
	uint32 checksum = 0;

	for (int i = 0; i < table->n_columns; i++)
	{
		const char *name =
			NameStr(TupleDescAttr(table->relation->rd_att, table->columns[i].number - 1)->attname);

		checksum = crc32c(checksum, name, strlen(name) + 1);
	}
	return checksum;
}

/*
 * Consecutive rows are mostly in the page that the slot has pinned, and finding its buffer again would be most of the cost of a fetch.
 * This is what heap_fetch() does for SnapshotAny.
 */
static bool fetch_from_same_page(Relation table, ItemPointer tid, TupleTableSlot *slot)
{
	BufferHeapTupleTableSlot *pinned = (BufferHeapTupleTableSlot *) slot;
	OffsetNumber offset = ItemPointerGetOffsetNumber(tid);
	bool exists;
	Page page;

	if (table->rd_rel->relam != HEAP_TABLE_AM_OID || !BufferIsValid(pinned->buffer) ||
		BufferGetBlockNumber(pinned->buffer) != ItemPointerGetBlockNumber(tid))
		return false;
	page = BufferGetPage(pinned->buffer);
	LockBuffer(pinned->buffer, BUFFER_LOCK_SHARE);
	exists = offset <= PageGetMaxOffsetNumber(page) && ItemIdIsNormal(PageGetItemId(page, offset));
	if (exists)
	{
		ItemId item = PageGetItemId(page, offset);

		pinned->base.tupdata = (HeapTupleData){.t_len = ItemIdGetLength(item),
											   .t_self = *tid,
											   .t_tableOid = RelationGetRelid(table),
											   .t_data = (HeapTupleHeader) PageGetItem(page, item)};
		ExecStoreBufferHeapTuple(&pinned->base.tupdata, slot, pinned->buffer);
	}
	LockBuffer(pinned->buffer, BUFFER_LOCK_UNLOCK);
	return exists;
}

static void fetch_version(Source *source, ItemPointerData tid, TupleTableSlot *slot)
{
	if (!fetch_from_same_page(source->table->relation, &tid, slot) &&
		!table_tuple_fetch_row_version(source->table->relation, &tid, SnapshotAny, slot))
		elog(ERROR, "could not find a changed row of table \"%s\"",
			 RelationGetRelationName(source->table->relation));
}

/* Rows whose keys name dropped objects, or may no longer be valid input, are found by their hashes. */
static void check_key(Source *source, const RowNote *notes, int n)
{
	ReplicatedTable *table = source->table;
	int contents = 0;

	for (int i = 0; i < table->n_keys; i++)
		contents |= table->columns[table->keys[i]].contents;
	for (int i = 0; (contents & (CONTAINS_NAME | CONTAINS_UNSTABLE_NAME)) != 0 && i < n; i++)
	{
		if (!ItemPointerIsValid(&notes[i].old))
			continue;
		fetch_version(source, notes[i].old, source->old);
		if ((contents & CONTAINS_UNSTABLE_NAME) != 0 || replicated_key_has_oids(table, source->old))
		{
			table->n_keys = 0;
			source->has_unique_key = false;
			return;
		}
	}
}

static void widen_key(Source *source, int n_old_rows, const RowNote *notes, int n)
{
	int n_chosen = source->table->n_keys;

	fetch_version(source, notes[n - 1].old, source->old);
	row_key_widen(source->table, n_old_rows, source->old);
	for (int i = 0; i < n && source->table->n_keys > n_chosen; i++)
		if (ItemPointerIsValid(&notes[i].old))
		{
			fetch_version(source, notes[i].old, source->old);
			row_key_drop_long_columns(source->table, n_chosen, source->old);
		}
}

/* The suffix follows the checksum, where version 0.5.0 ignores it. */
static void send_table_step(const Source *source, const char *suffix)
{
	list_nth_cell(source->fields, TABLE_CHECKSUM)->ptr_value =
		psprintf("%u%s", columns_checksum(source->table), suffix);
	step_send(source->sink, STEP_TABLE, source->fields);
}

/* If there are old rows, the last note must have one. */
static Source open_source(StepSink sink, ReplicatedTable *table, int n_old_rows, const RowNote *notes, int n)
{
	Source source = {.sink = sink, .table = table};
	Relation relation = table->relation;
	const char *settings = "";

	if (sink == spool_write && table_has_fragile_rows(table))
		fragile_rows_protect(primary_commit_has_begun());
	source.old = table_slot_create(relation, NULL);
	source.has_unique_key = row_key_choose(table, n_old_rows);
	check_key(&source, notes, n);
	if (!source.has_unique_key && n_old_rows > 0)
		widen_key(&source, n_old_rows, notes, n);
	source.fields = list_make4(get_namespace_name(RelationGetNamespace(relation)),
							   pstrdup(RelationGetRelationName(relation)), NULL,
							   source.has_unique_key ? "unique" : "hashed");
	for (int i = 0; i < table->n_keys; i++)
		source.fields = lappend(source.fields, psprintf("%d", table->keys[i]));
	if (sink == spool_write && indexes_may_call_users(RelationGetRelid(relation)))
	{
		settings = session_settings != NULL ? session_settings : unpinned_settings();
		source.index_check = index_check_begin(relation, settings);
	}
	send_table_step(&source, source.index_check != NULL ? psprintf("\n%s", settings) : "");
	source.new = table_slot_create(relation, NULL);
	initStringInfo(&source.step);
	return source;
}

static void close_source(Source *source)
{
	const char *hashes = index_check_end(source->index_check);

	if (hashes != NULL)
		send_table_step(source, hashes);
	ExecDropSingleTupleTableSlot(source->old);
	ExecDropSingleTupleTableSlot(source->new);
	pfree(source->step.data);
}

/* ---------------------------------------------------------------- single rows */

/* The name of a TOAST table contains an OID, and other nodes lack an invalid index. */
static bool is_own_relation(Oid id)
{
	return id >= FirstNormalObjectId &&
		   (IsToastNamespace(get_rel_namespace(id)) || isAnyTempNamespace(get_rel_namespace(id)) ||
			(get_rel_relkind(id) == RELKIND_INDEX && !get_index_isvalid(id)));
}

static bool names_local_object(Oid type, Datum value);

static bool field_names_local_object(Oid type, HeapTupleHeader row)
{
	TupleDesc fields = lookup_rowtype_tupdesc(type, -1);
	bool found = false;

	for (int i = 0; !found && i < fields->natts; i++)
	{
		Form_pg_attribute field = TupleDescAttr(fields, i);
		bool is_null;
		Datum value;

		if (field->attisdropped || !type_contains_names(field->atttypid))
			continue;
		value = GetAttributeByNum(row, field->attnum, &is_null);
		found = !is_null && names_local_object(field->atttypid, value);
	}
	ReleaseTupleDesc(fields);
	return found;
}

/* The type must satisfy type_contains_names(). */
static bool names_local_object(Oid type, Datum value)
{
	Oid base = getBaseType(type);
	Oid catalog = catalog_of_alias_type(base);
	ArrayIterator elements;
	bool is_null;

	check_stack_depth();
	if (OidIsValid(catalog))
		return object_placement(catalog, DatumGetObjectId(value)) == PLACED_LOCAL ||
			   (catalog == RelationRelationId && is_own_relation(DatumGetObjectId(value)));
	if (type_is_rowtype(base))
		return field_names_local_object(base, DatumGetHeapTupleHeader(value));
	elements = array_create_iterator(DatumGetArrayTypeP(value), 0, NULL);
	while (array_iterate(elements, &value, &is_null))
		if (!is_null && names_local_object(get_element_type(base), value))
			return true;
	return false;
}

/* A regclass or similar value is sent as a name, which other nodes could not look up if the object is local. */
static void check_object_names(const ReplicatedTable *table, TupleTableSlot *row)
{
	for (int i = 0; i < table->n_columns; i++)
	{
		const ReplicatedColumn *column = &table->columns[i];
		Oid type = TupleDescAttr(row->tts_tupleDescriptor, column->number - 1)->atttypid;
		bool is_null;
		Datum value;

		if (!column->has_names && !OidIsValid(column->nesting_type))
			continue;
		value = slot_getattr(row, column->number, &is_null);
		if (!is_null && names_local_object(type, value))
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
							errmsg("column \"%s\" of replicated table \"%s\" cannot refer to a local object",
								   get_attname(RelationGetRelid(table->relation), column->number, false),
								   RelationGetRelationName(table->relation)),
							errhint("Store the name as text instead." PHYSICAL_MODE_HINT)));
	}
}

static void finish_step(Source *source)
{
	step_end(&source->step);
	source->sink(source->step.data, (Size) source->step.len);
	if (source->sink == spool_write)
		primary_commit_send_ahead();
}

/* The primary refuses a value that other nodes could not read back, before it is committed anywhere. */
static void append_new_row(Source *source, TupleTableSlot *row, TupleTableSlot *old)
{
	int begin = source->step.len;

	replicated_append_changes(&source->step, source->table, row, old);
	if (source->sink != spool_write)
		return;
	replicated_check_row(source->table, source->step.data + begin);
	check_object_names(source->table, row);
	(void) index_keys_expect(source->index_check, source->table, source->step.data + begin);
	index_check_row(source->index_check, row);
	row_sizes_check(source->table->relation, row);
}

static void send_insert(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	Source *source = argument;

	step_begin(&source->step, STEP_INSERT);
	append_new_row(source, row, NULL);
	finish_step(source);
}

static void send_update(Source *source)
{
	step_begin(&source->step, STEP_UPDATE);
	appendStringInfoSpaces(&source->step, 4);
	replicated_append_key(&source->step, source->table, source->old);
	put_u32((uint8 *) source->step.data + STEP_HEADER_BYTES,
			(uint32) source->step.len - STEP_HEADER_BYTES - 4);
	append_new_row(source, source->new, source->old);
	finish_step(source);
}

static void send_delete(Source *source)
{
	uint8 hash[STEP_HASH_BYTES];

	step_begin(&source->step, STEP_DELETE);
	if (!source->has_unique_key)
	{
		state_hash_to_bytes(replicated_row_hashes(source->table, source->old, NULL).whole, hash);
		appendBinaryStringInfo(&source->step, (char *) hash, sizeof(hash));
	}
	replicated_append_key(&source->step, source->table, source->old);
	finish_step(source);
}

/* ---------------------------------------------------------------- the net change of a table */

/* An invalid TID comes first. */
static inline uint64 position_of(const ItemPointerData *tid)
{
	return (uint64) ItemPointerGetBlockNumberNoCheck(tid) << 16 | ItemPointerGetOffsetNumberNoCheck(tid);
}

/* Rows are sent in physical order, so that the other nodes' tables are clustered like ours, and are read sequentially. */
static inline int compare_notes(const RowNote *left, const RowNote *right)
{
	int64 order = (int64) left->table - (int64) right->table;

	if (order == 0)
		order = (int64) (position_of(&left->old) - position_of(&right->old));
	if (order == 0)
		order = (int64) (position_of(&left->new) - position_of(&right->new));
	return order < 0 ? -1 : order > 0;
}

#define ST_SORT sort_notes
#define ST_ELEMENT_TYPE RowNote
#define ST_COMPARE(a, b) compare_notes(a, b)
#define ST_SCOPE static
#define ST_DEFINE
#include "lib/sort_template.h"

/* Returns the note that has replaced or deleted this version, or NULL. */
static RowNote *find_successor(RowNote *notes, int n, const ItemPointerData *version)
{
	uint64 position = position_of(version);
	int first = 0;

	/* A large statement puts most new versions after all old ones. */
	if (position > position_of(&notes[n - 1].old))
		return NULL;
	for (int last = n - 1; first < last;)
	{
		int middle = first + (last - first) / 2;

		if (position_of(&notes[middle].old) < position)
			first = middle + 1;
		else
			last = middle;
	}
	return position_of(&notes[first].old) == position ? &notes[first] : NULL;
}

/* Once a note has been taken, its subtransaction field holds what is to be sent for it. */
enum
{
	SEND_NOTHING,
	SEND_UNDECIDED,
	SEND_UPDATE,
	SEND_INSERT
};

/* Makes the first note of each chain point to the chain's last version.  Returns the number of old rows. */
static int join_chains(RowNote *notes, int n)
{
	int n_old_rows = 0;

	for (int i = 0; i < n; i++)
		notes[i].subtransaction = SEND_UNDECIDED;
	for (int i = 0; i < n; i++)
		while (notes[i].subtransaction != SEND_NOTHING && ItemPointerIsValid(&notes[i].new))
		{
			RowNote *next = find_successor(notes, n, &notes[i].new);

			if (next == NULL)
				break;
			notes[i].new = next->new;
			next->subtransaction = SEND_NOTHING;
		}
	for (int i = 0; i < n; i++)
		n_old_rows += notes[i].subtransaction != SEND_NOTHING && ItemPointerIsValid(&notes[i].old);
	return n_old_rows;
}

static bool keeps_unique_key(Source *source, const RowNote *note)
{
	if (!source->has_unique_key || !ItemPointerIsValid(&note->new))
		return false;
	fetch_version(source, note->new, source->new);
	for (int i = 0; i < source->table->n_keys; i++)
		if (!replicated_value_is_same(&source->table->columns[source->table->keys[i]], source->new,
									  source->old))
			return false;
	return true;
}

/* An update that does not keep a unique key is sent as a deletion and an insertion. */
static void send_old_version(Source *source, RowNote *note)
{
	note->subtransaction = ItemPointerIsValid(&note->new) ? SEND_INSERT : SEND_NOTHING;
	if (!ItemPointerIsValid(&note->old))
		return;
	fetch_version(source, note->old, source->old);
	if (keeps_unique_key(source, note))
		note->subtransaction = SEND_UPDATE;
	else
		send_delete(source);
}

static void send_note(Source *source, RowNote *note)
{
	if (note->subtransaction == SEND_UNDECIDED)
	{
		send_old_version(source, note);
		return;
	}
	fetch_version(source, note->new, source->new);
	if (note->subtransaction == SEND_INSERT)
		send_insert(source->table, source->new, source);
	else
	{
		fetch_version(source, note->old, source->old);
		send_update(source);
	}
}

static void send_notes(ReplicatedTable *table, RowNote *notes, int n, MemoryContext row_memory)
{
	Source source = open_source(spool_write, table, join_chains(notes, n), notes, n);
	MemoryContext context = MemoryContextSwitchTo(row_memory);

	for (SubTransactionId pass = SEND_UNDECIDED; pass <= SEND_INSERT; pass++)
		for (int i = 0; i < n; i++)
			if (notes[i].subtransaction == pass)
			{
				CHECK_FOR_INTERRUPTS();
				send_note(&source, &notes[i]);
				MemoryContextReset(row_memory);
			}
	MemoryContextSwitchTo(context);
	close_source(&source);
}

/* ---------------------------------------------------------------- savepoints */

/*
 * Notes of outer transaction levels that were turned into steps inside a subtransaction.  If that is rolled back, its steps are
 * discarded, and these notes have to be sent again.
 */
typedef struct SentNotes
{
	SubTransactionId sent_in;
	int n;
	RowNote notes[FLEXIBLE_ARRAY_MEMBER];
} SentNotes;

static List *sent_notes = NIL; /* in TopTransactionContext */

static void remember_outer_notes(const RowNote *notes, int n, const List *postponed)
{
	SubTransactionId current = GetCurrentSubTransactionId();
	MemoryContext context;
	SentNotes *sent;
	int n_outer = 0;

	while (n_outer < n && notes[n_outer].subtransaction < current)
		n_outer++;
	if (n_outer == 0)
		return;
	sent =
		MemoryContextAllocHuge(TopTransactionContext, offsetof(SentNotes, notes) + n_outer * sizeof(RowNote));
	sent->sent_in = current;
	sent->n = 0;
	for (int i = 0; i < n_outer; i++)
		if (!list_member_oid(postponed, notes[i].table))
			sent->notes[sent->n++] = notes[i];
	context = MemoryContextSwitchTo(TopTransactionContext);
	sent_notes = lappend(sent_notes, sent);
	MemoryContextSwitchTo(context);
}

static int compare_subtransactions(const void *a, const void *b)
{
	SubTransactionId left = ((const RowNote *) a)->subtransaction;
	SubTransactionId right = ((const RowNote *) b)->subtransaction;

	return left < right ? -1 : left > right;
}

/* The notes of each open subtransaction must stay after those of its parents, hence the sort. */
void send_rows_subxact_event(SubXactEvent event, SubTransactionId id)
{
	bool restored = false;

	counts_subxact_event(event);
	while (event == SUBXACT_EVENT_ABORT_SUB && sent_notes != NIL &&
		   ((SentNotes *) llast(sent_notes))->sent_in >= id)
	{
		SentNotes *sent = llast(sent_notes);

		for (int i = 0; i < sent->n; i++)
			if (sent->notes[i].subtransaction < id)
				notes_add(&primary_notes, &sent->notes[i]);
		sent_notes = list_delete_last(sent_notes);
		pfree(sent);
		restored = true;
	}
	if (restored)
		qsort(primary_notes.notes, primary_notes.n, sizeof(RowNote), compare_subtransactions);
}

void send_rows_end_transaction(void)
{
	sent_notes = NIL;
	counts_end_transaction();
}

/* ---------------------------------------------------------------- all changes */

static List *tables_with_pending_triggers(void)
{
	List *seen = NIL;
	List *pending = NIL;

	for (int i = 0; i < primary_notes.n; i++)
	{
		Oid table = primary_notes.notes[i].table;

		if (list_member_oid(seen, table))
			continue;
		seen = lappend_oid(seen, table);
		if (AfterTriggerPendingOnRel(table) && !counts_are_complete(table))
			pending = lappend_oid(pending, table);
	}
	return pending;
}

/* Moves the notes of the other tables behind the end of the list, keeping the order of those that stay.  Returns their number. */
static int take_notes(const List *postponed)
{
	RowNote *notes = primary_notes.notes;
	int n = primary_notes.n;
	int kept = 0;

	remember_outer_notes(notes, n, postponed);
	for (int i = 0; i < n && postponed != NIL; i++)
		if (list_member_oid(postponed, notes[i].table))
		{
			RowNote note = notes[i];

			notes[i] = notes[kept];
			notes[kept++] = note;
		}
	primary_notes.n = kept;
	return n - kept;
}

typedef struct TakenNotes
{
	int n;
	const List *skipped; /* OIDs of tables */
} TakenNotes;

static void send_taken_notes(void *argument)
{
	const TakenNotes *taken = argument;
	RowNote *notes = primary_notes.notes + primary_notes.n;
	int n = taken->n;
	MemoryContext row_memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	int settings = 0;

	session_settings = NULL;
	sort_notes(notes, n);
	for (int first = 0, end = 0; first < n; first = end)
	{
		ReplicatedTable *table;

		while (end < n && notes[end].table == notes[first].table)
			end++;
		if (!relation_has_replicated_rows(notes[first].table) ||
			list_member_oid(taken->skipped, notes[first].table))
			continue;
		counts_note_sent(notes[first].table);
		(void) term_begin_write("change a replicated table");
		table = objects_open_table(notes[first].table, AccessShareLock);
		if (settings == 0 && replicated_needs_pinning(table))
			settings = pin_settings();
		send_notes(table, notes + first, end - first, row_memory);
		replicated_close(table);
	}
	if (settings != 0)
		replicated_unpin_settings(settings);
}

void send_noted_changes(bool all_triggers_fired, const List *skipped)
{
	MemoryContext memory;
	MemoryContext context;
	TakenNotes taken = {.skipped = skipped};

	if (primary_notes.n == 0)
		return;
	memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv changes", ALLOCSET_DEFAULT_SIZES);
	context = MemoryContextSwitchTo(memory);
	taken.n = take_notes(all_triggers_fired ? NIL : tables_with_pending_triggers());
	PushActiveSnapshot(GetTransactionSnapshot());
	/*
	 * Checking a value can run a user's function, in a domain's constraint.  If that wrote rows, their notes would overwrite the
	 * taken ones.
	 */
	rehearse_replay(send_taken_notes, &taken);
	PopActiveSnapshot();
	MemoryContextSwitchTo(context);
	MemoryContextDelete(memory);
}

/* M30.  If the whole table is sent, other writers have to be in the log before this transaction, or begin after it. */
static void send_missed_writes(Oid table)
{
	(void) term_begin_write("change a replicated table");
	elog(DEBUG1, "paxoskv is scanning table \"%s\" for writes that have fired no trigger",
		 get_rel_name(table));
	if (counts_allow_difference(table) && send_difference(table, FirstCommandId))
		return;
	LockRelationOid(table, ShareRowExclusiveLock);
	CommandCounterIncrement();
	send_empty(spool_write, table);
	send_contents(table);
}

/* A DDL statement that is still running sends the tables that it fills when it ends. */
void send_changes(bool all_triggers_fired)
{
	List *missed = effects_observed() != NULL ? NIL : counts_find_missed();
	ListCell *cell;

	foreach (cell, missed)
		if (!all_triggers_fired && AfterTriggerPendingOnRel(lfirst_oid(cell)))
			missed = foreach_delete_current(missed, cell);
	send_noted_changes(all_triggers_fired, missed);
	foreach (cell, missed)
		send_missed_writes(lfirst_oid(cell));
}

/* pg_repack swaps the files of a table that it has just written to, without DDL.  The notes would then point to other rows. */
void send_changes_before_call(Oid function)
{
	const char *name =
		function >= FirstNormalObjectId && primary_notes.n > 0 ? get_func_name(function) : NULL;

	if (name != NULL && strcmp(name, "repack_swap") == 0 && !is_rehearsing_replay() &&
		OidIsValid(getExtensionOfObject(ProcedureRelationId, function)))
		send_changes(false);
}

/* ---------------------------------------------------------------- whole tables */

void send_empty(StepSink sink, Oid id)
{
	Relation table = table_open(id, AccessShareLock);

	step_send(sink, STEP_EMPTY,
			  list_make3(get_namespace_name(RelationGetNamespace(table)), RelationGetRelationName(table),
						 RelationIsPopulated(table) ? "t" : "f"));
	table_close(table, NoLock);
}

bool table_has_rows(Relation table)
{
	TupleTableSlot *row = table_slot_create(table, NULL);
	TableScanDesc scan = table_beginscan(table, GetActiveSnapshot(), 0, NULL);
	bool found = table_scan_getnextslot(scan, ForwardScanDirection, row);

	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	return found;
}

/* Replay would open the indexes of an empty table, and no row has shown that it can run their functions (M18). */
void send_all_rows(StepSink sink, Oid id)
{
	ReplicatedTable *table = objects_open_table(id, AccessShareLock);

	if (table_has_rows(table->relation))
	{
		Source source = open_source(sink, table, 0, NULL, 0);

		replicated_scan(table, send_insert, &source);
		close_source(&source);
	}
	replicated_close(table);
}

static void spool_all_rows(void *table)
{
	send_all_rows(spool_write, *(Oid *) table);
}

void send_contents(Oid table)
{
	int settings = pin_settings();
	int kept = 0;

	/* These were made by the current statement: earlier ones were sent before it began. */
	for (int i = 0; i < primary_notes.n; i++)
		if (primary_notes.notes[i].table != table)
			primary_notes.notes[kept++] = primary_notes.notes[i];
	primary_notes.n = kept;
	counts_settle(table);
	PushActiveSnapshot(GetLatestSnapshot());
	rehearse_replay(spool_all_rows, &table);
	PopActiveSnapshot();
	replicated_unpin_settings(settings);
}

/* ---------------------------------------------------------------- changes without notes */

typedef struct Difference
{
	ReplicatedTable *table;
	CommandId first_command;
	Snapshot other; /* a scan skips the rows that this snapshot sees too */
	int n_old_rows;
	Source source; /* opened for the first row that is sent */
} Difference;

static void count_old_row(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	Difference *difference = argument;

	if (difference->n_old_rows < INT_MAX &&
		!table_tuple_satisfies_snapshot(table->relation, row, difference->other))
		difference->n_old_rows++;
}

/* Returns NULL if the row has not changed. */
static Source *source_for_row(Difference *difference, TupleTableSlot *row)
{
	if (table_tuple_satisfies_snapshot(difference->table->relation, row, difference->other))
		return NULL;
	if (difference->source.table == NULL)
	{
		MemoryContext row_memory = MemoryContextSwitchTo(GetMemoryChunkContext(difference->table));

		difference->source = open_source(spool_write, difference->table, difference->n_old_rows,
										 &(RowNote){.old = row->tts_tid}, 1);
		MemoryContextSwitchTo(row_memory);
	}
	return &difference->source;
}

static void send_old_row(ReplicatedTable *table, TupleTableSlot *row, void *difference)
{
	Source *source = source_for_row(difference, row);

	if (source == NULL)
		return;
	fetch_version(source, row->tts_tid, source->old);
	send_delete(source);
}

static void send_new_row(ReplicatedTable *table, TupleTableSlot *row, void *difference)
{
	Source *source = source_for_row(difference, row);

	if (source != NULL)
		send_insert(table, row, source);
}

/* Two snapshots that differ only in their command ID see the rows before and after this transaction's changes. */
static void spool_difference(void *argument)
{
	Difference *difference = argument;
	Snapshot after = GetActiveSnapshot();
	Snapshot before;

	PushCopiedSnapshot(after);
	before = GetActiveSnapshot();
	before->curcid = difference->first_command;
	difference->other = after;
	replicated_scan(difference->table, count_old_row, difference);
	if (difference->n_old_rows > 0)
		replicated_scan(difference->table, send_old_row, difference);
	PushActiveSnapshot(after);
	difference->other = before;
	replicated_scan(difference->table, send_new_row, difference);
	PopActiveSnapshot();
	PopActiveSnapshot();
	if (difference->source.table != NULL)
		close_source(&difference->source);
}

/* Once its object has been dropped, such a value reads as an OID, by which no other node would find the row.  Nested values may have one. */
static bool has_object_names(const ReplicatedTable *table)
{
	for (int i = 0; i < table->n_columns; i++)
	{
		Oid type = getBaseType(table->columns[i].input_type);

		if (OidIsValid(catalog_of_alias_type(type)) || type == ACLITEMOID || type_is_rowtype(type) ||
			type_is_array(type))
			return true;
	}
	return false;
}

bool send_difference(Oid table, CommandId first_command)
{
	Difference difference = {.table = objects_open_table(table, AccessShareLock),
							 .first_command = first_command};
	bool is_possible = !has_object_names(difference.table);

	if (is_possible)
	{
		int settings = pin_settings();

		CommandCounterIncrement();
		PushActiveSnapshot(GetLatestSnapshot());
		rehearse_replay(spool_difference, &difference);
		counts_settle(table);
		PopActiveSnapshot();
		replicated_unpin_settings(settings);
	}
	replicated_close(difference.table);
	return is_possible;
}
