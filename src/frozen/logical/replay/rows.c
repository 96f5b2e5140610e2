/*
 * rows.c - replays the row steps of the primary's transactions (M10).
 *
 * No trigger, default or constraint is evaluated.  The functions of indexes do run, as the table's owner.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "libs/command/row.h"
#include "frozen/logical/board.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/replay/decoding.h"
#include "frozen/logical/replay/hashed_rows.h"
#include "frozen/logical/replay/nested_domains.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/rows/nested_names.h"
#include "frozen/rows/row_writer.h"

#define OPEN_TABLES_MAX 64
#define UPDATED_ROWS 512
#define SIMPLE_ROW_BYTES_MAX (256 * 1024)
#define BULK_UPDATE_ROWS 10000
/* Beyond this many rows in a snapshot, sorting a table for its indexes is cheaper than inserting each entry. */
#define REBUILD_INDEXES_ROWS 10000

typedef struct RowPlace
{
	uint32 key_hash;
	ItemPointerData tid;
} RowPlace;

typedef struct Target
{
	ReplicatedTable *table;
	const char *schema;
	RowWriter writer;
	TableOwner owner;
	uint32 checksum;
	Relation index; /* on the key columns, or NULL */
	bool has_unique_key;
	RowPlace *places; /* sorted; only if the key has no index */
	Size n_places;
	uint64 n_copied;
	uint64 n_updated;
	ItemPointerData last_found;
	bool is_sequential;             /* that row came right after the one before it */
	RowPlace updated[UPDATED_ROWS]; /* the newest versions of recently updated rows */
} Target;

/* Tables stay open from one transaction of a batch to the next. */
static struct
{
	MemoryContext memory;
	List *targets;
	Target *selected;
	Identity identity;
	bool is_copy;
	bool expects_simple;
	List *unindexed;    /* OIDs, in the parent of "memory" */
	HashedRows *doomed; /* to be deleted from the selected table, or NULL */
	MemoryContext key_memory;
	IndexCheck *keys; /* of the rows since the last STEP_TABLE, if the primary has hashed them too */
} rows;

/* ---------------------------------------------------------------- tables */

Oid replay_find_relation(const char *schema, const char *name, LOCKMODE lock)
{
	Oid relation;

	if (schema == NULL || name == NULL)
		step_refuse_malformed();
	relation = RangeVarGetRelid(makeRangeVar(pstrdup(schema), pstrdup(name), -1), lock, false);
	if (!relation_is_replicated(relation))
		step_refuse_malformed();
	return relation;
}

void replay_empty_table(Oid table)
{
	Identity identity;

	if (relation_has_replicated_rows(table))
		(void) storage_lock(RowExclusiveLock, true);
	LockRelationOid(table, AccessExclusiveLock);
	replay_drop_invalid_indexes(table);
	identity = replay_become_owner(table);
	rewrite_table(table, false);
	decoding_note_emptied(table);
	replay_restore(identity);
}

void replay_rows_begin(void)
{
	memset(&rows, 0, sizeof(rows));
	rows.memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv replay tables", ALLOCSET_DEFAULT_SIZES);
	rows.key_memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv index keys", ALLOCSET_DEFAULT_SIZES);
}

void replay_rows_expect_copy(void)
{
	rows.is_copy = true;
	decoding_expect_copy();
}

void replay_rows_expect_simple(void)
{
	rows.expects_simple = true;
}

/* This comes before the indexes are opened, which can already call their functions. */
static void check_has_no_code(Oid id, TableOwner owner)
{
	Relation table = table_open(id, NoLock);
	bool has_code =
		owner.needs_search_path || table->rd_rel->relam != HEAP_TABLE_AM_OID || !indexes_are_simple(table);

	for (int i = 0; !has_code && i < RelationGetNumberOfAttributes(table); i++)
	{
		Oid type = TupleDescAttr(RelationGetDescr(table), i)->atttypid;

		has_code = type >= FirstGenbkiObjectId && (type_contents(type) & CONTAINS_CODE) != 0;
	}
	if (has_code)
		elog(ERROR, "table \"%s\" needs code that could take long", RelationGetRelationName(table));
	table_close(table, NoLock);
}

/* An open table keeps its name, because DDL closes all tables and others cannot get the lock. */
static Target *find_open_target(const char *schema, const char *name)
{
	ListCell *cell;

	foreach (cell, rows.targets)
	{
		Target *target = lfirst(cell);

		if (strcmp(RelationGetRelationName(target->table->relation), name) == 0 &&
			strcmp(target->schema, schema) == 0)
			return target;
	}
	return NULL;
}

/* Opening an index evaluates the constant calls in it, so that needs the settings too. */
static Target *open_target(Oid id, const char *schema, const char *settings)
{
	MemoryContext context = MemoryContextSwitchTo(rows.memory);
	Target *target = palloc0(sizeof(*target));
	int level = NewGUCNestLevel();

	target->schema = pstrdup(schema);
	target->table = objects_open_table(id, NoLock);
	target->table->keys = palloc(INDEX_MAX_KEYS * sizeof(int));
	skip_nested_domains(target->table);
	target->checksum = columns_checksum(target->table);
	use_unpinned_settings(settings != NULL ? settings : "", false);
	row_writer_open(&target->writer, target->table);
	AtEOXact_GUC(false, level);
	target->writer.checks_constraints = false;
	rows.targets = lappend(rows.targets, target);
	MemoryContextSwitchTo(context);
	return target;
}

static bool is_on_key(const ReplicatedTable *table, Relation index)
{
	if (IndexRelationGetNumberOfKeyAttributes(index) != table->n_keys || !replicated_index_is_plain(index))
		return false;
	for (int i = 0; i < table->n_keys; i++)
		if (index->rd_index->indkey.values[i] != table->columns[table->keys[i]].number)
			return false;
	return true;
}

/* The primary names columns and not an index, because indexes can be created, renamed and dropped beside open transactions. */
static void use_key(Target *target, const List *fields)
{
	ReplicatedTable *table = target->table;
	const ResultRelInfo *result = target->writer.result;

	table->n_keys = list_length(fields) - TABLE_FIRST_KEY;
	if (table->n_keys > INDEX_MAX_KEYS)
		step_refuse_malformed();
	for (int i = 0; i < table->n_keys; i++)
	{
		table->keys[i] = pg_strtoint32(list_nth(fields, TABLE_FIRST_KEY + i));
		if (table->keys[i] < 0 || table->keys[i] >= table->n_columns)
			step_refuse_malformed();
	}
	target->has_unique_key = strcmp(list_nth(fields, TABLE_KEY_KIND), "unique") == 0;
	target->index = NULL;
	for (int i = 0; i < result->ri_NumIndices && target->index == NULL; i++)
		if (is_on_key(table, result->ri_IndexRelationDescs[i]))
			target->index = result->ri_IndexRelationDescs[i];
	/* Waiting for the index is faster than a scan for each row, which would also hold up the build. */
	if (target->has_unique_key && target->index == NULL)
		pending_index_check_replay(RelationGetRelid(table->relation));
}

static void end_keys(const char *primary_hashes, bool is_restore)
{
	/* A restore or a recovery has no other copy to turn to, and would skip the transaction. */
	if (rows.keys != NULL && primary_hashes != NULL)
		index_keys_compare(rows.keys, primary_hashes,
						   is_restore || pg_atomic_read_u64(&logical_board->recovery_slot) != 0 ? WARNING
																								: ERROR);
	rows.keys = NULL;
	MemoryContextReset(rows.key_memory);
}

/*
 * M50: returns the settings for the table's index functions, or NULL if it has none of a user's.  Copies, and the steps of version 0.5.0, name
 * no settings and bring no hashes.
 */
static const char *begin_keys(Oid id, const char *suffix)
{
	MemoryContext context = MemoryContextSwitchTo(rows.key_memory);
	Relation table = table_open(id, NoLock);
	const char *settings = suffix[0] == '\n' ? pstrdup(suffix + 1) : NULL;
	IndexCheck *keys = index_keys_begin(table);

	if (settings != NULL)
		rows.keys = keys;
	else if (keys != NULL)
		settings = replay_default_settings();
	table_close(table, NoLock);
	MemoryContextSwitchTo(context);
	return settings;
}

void replay_select_table(const List *fields, bool is_restore)
{
	const char *schema;
	const char *name;
	const char *settings;
	char *suffix;
	uint64 checksum;
	Target *target;
	TableOwner owner;
	Oid id;

	replay_leave_table();
	decoding_flush();
	if (list_length(fields) < TABLE_FIRST_KEY || list_member_ptr(fields, NULL))
		step_refuse_malformed();
	checksum = strtou64(list_nth(fields, TABLE_CHECKSUM), &suffix, 10);
	end_keys(suffix[0] == ' ' ? suffix : NULL, is_restore);
	if (suffix[0] == ' ')
		return;
	if (list_length(rows.targets) == OPEN_TABLES_MAX)
		replay_close_tables();
	schema = list_nth(fields, TABLE_SCHEMA);
	name = list_nth(fields, TABLE_NAME);
	target = find_open_target(schema, name);
	id = target != NULL ? RelationGetRelid(target->table->relation)
						: replay_find_relation(schema, name, RowExclusiveLock);
	owner = target != NULL ? target->owner : replay_find_owner(id);
	if (rows.expects_simple && target == NULL)
		check_has_no_code(id, owner);
	rows.identity = replay_become_found(owner);
	settings = owner.needs_search_path ? begin_keys(id, suffix) : NULL;
	if (target == NULL)
		target = open_target(id, schema, settings);
	target->owner = owner;
	target->writer.settings = settings;
	if (target->checksum != checksum)
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED),
						errmsg("table \"%s\" has different columns than on the primary", get_rel_name(id))));
	use_key(target, fields);
	rows.selected = target;
}

/* ---------------------------------------------------------------- finding old rows */

typedef struct OldRow
{
	const char *key;
	uint32 key_length;
} OldRow;

pg_noreturn static void refuse_missing_row(const Target *target)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED),
					errmsg("a row of table \"%s\" that the primary has changed is missing or different here",
						   RelationGetRelationName(target->table->relation))));
}

/* An index's equality may be looser than identity, as with a case-insensitive collation, so the key's text is compared too. */
static bool is_wanted_row(Target *target, const OldRow *wanted)
{
	StringInfoData key;
	bool is_same;

	initStringInfo(&key);
	replicated_append_key(&key, target->table, target->writer.old);
	is_same =
		(uint32) key.len == wanted->key_length && memcmp(key.data, wanted->key, wanted->key_length) == 0;
	pfree(key.data);
	return is_same;
}

static bool find_by_index(Target *target, const OldRow *wanted)
{
	Datum values[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];
	IndexScanDesc scan;
	bool found = false;

	replicated_read_key(target->table, wanted->key, values, nulls);
	scan = replay_scan_equal(target->table->relation, target->index, values, nulls);
	while (!found && index_getnext_slot(scan, ForwardScanDirection, target->writer.old))
		found = is_wanted_row(target, wanted);
	index_endscan(scan);
	return found;
}

/*
 * The versions that a batch leaves of a hot row cannot be pruned before it commits, and the index would lead through all of them.
 * The place is only a guess, so the key is compared.
 */
static bool find_at(Target *target, const OldRow *wanted, ItemPointer place)
{
	return ItemPointerIsValid(place) &&
		   table_tuple_fetch_row_version(target->table->relation, place, SnapshotSelf, target->writer.old) &&
		   is_wanted_row(target, wanted);
}

static int compare_places(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(uint32));
}

static void list_places(Target *target)
{
	TableScanDesc scan = table_beginscan(target->table->relation, SnapshotSelf, 0, NULL);
	MemoryContext memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	TupleTableSlot *row = target->writer.old;
	Size room = 64;

	if (target->places != NULL)
		pfree(target->places);
	target->places = MemoryContextAlloc(rows.memory, room * sizeof(RowPlace));
	target->n_places = 0;
	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		MemoryContext context = MemoryContextSwitchTo(memory);
		StringInfo key = makeStringInfo();

		if (target->n_places == room)
			target->places = repalloc_huge(target->places, (room *= 2) * sizeof(RowPlace));
		replicated_append_key(key, target->table, row);
		target->places[target->n_places++] =
			(RowPlace){hash_bytes((const unsigned char *) key->data, key->len), row->tts_tid};
		MemoryContextSwitchTo(context);
		MemoryContextReset(memory);
	}
	table_endscan(scan);
	MemoryContextDelete(memory);
	qsort(target->places, target->n_places, sizeof(RowPlace), compare_places);
}

static bool find_in_places(Target *target, const OldRow *wanted)
{
	uint32 hash = hash_bytes((const unsigned char *) wanted->key, (int) wanted->key_length);
	RowPlace *place = target->n_places > 0
						  ? bsearch(&hash, target->places, target->n_places, sizeof(RowPlace), compare_places)
						  : NULL;

	if (place == NULL)
		return false;
	while (place > target->places && place[-1].key_hash == hash)
		place--;
	for (; place < target->places + target->n_places && place->key_hash == hash; place++)
		if (find_at(target, wanted, &place->tid))
			return true;
	return false;
}

/* For a transaction that was open while its key's index was dropped.  It may be large, so one scan has to serve many rows. */
static bool find_by_scan(Target *target, const OldRow *wanted)
{
	if (find_in_places(target, wanted))
		return true;
	list_places(target);
	return find_in_places(target, wanted);
}

/*
 * A large statement mostly changes adjacent rows, so the next one in the page is tried before the index.  Our lock keeps the page from
 * being truncated away, and a heap accepts any offset in it.
 */
static void find_old_row(Target *target, const OldRow *wanted)
{
	ItemPointerData next = target->last_found;

	if (!row_is_whole(wanted->key, wanted->key_length))
		step_refuse_malformed();
	next.ip_posid++;
	if (!(target->is_sequential && find_at(target, wanted, &next)) &&
		!(target->index != NULL ? find_by_index(target, wanted) : find_by_scan(target, wanted)))
		refuse_missing_row(target);
	target->last_found = target->writer.old->tts_tid;
	target->is_sequential = target->table->relation->rd_rel->relam == HEAP_TABLE_AM_OID &&
							ItemPointerEquals(&target->last_found, &next);
}

/* ---------------------------------------------------------------- steps */

static void delete_doomed(Target *target)
{
	HashedRows *doomed = rows.doomed;

	rows.doomed = NULL;
	if (doomed != NULL && !hashed_rows_finish(doomed))
		refuse_missing_row(target);
}

static void replay_delete(Target *target, const char *payload, uint32 length)
{
	OldRow wanted = {.key = payload, .key_length = length};

	if (!target->has_unique_key)
	{
		if (rows.doomed == NULL)
			rows.doomed = hashed_rows_begin(&target->writer, rows.memory);
		hashed_rows_add(rows.doomed, payload, length);
		return;
	}
	find_old_row(target, &wanted);
	simple_table_tuple_delete(target->table->relation, &target->writer.old->tts_tid, GetActiveSnapshot());
}

/* M46: a short step can keep a huge value, and an index may ignore the timer while it extracts that value's keys again. */
static void check_is_small(TupleTableSlot *row)
{
	Size bytes = 0;

	slot_getallattrs(row);
	for (int i = 0; i < row->tts_nvalid; i++)
		if (!row->tts_isnull[i] && TupleDescAttr(row->tts_tupleDescriptor, i)->attlen == -1)
			bytes += toast_raw_datum_size(row->tts_values[i]);
	if (bytes > SIMPLE_ROW_BYTES_MAX)
		elog(ERROR, "a row of %zu bytes could take long to index", bytes);
}

/* Inserted rows may get their entries later, but they come last, and all affect the same indexes. */
static void expect_keys(Target *target, const char *row)
{
	target->writer.visit_entry =
		index_keys_expect(rows.keys, target->table, row) ? index_keys_add_entry : NULL;
	target->writer.visitor = rows.keys;
}

static void replay_update(Target *target, const char *payload, uint32 length)
{
	OldRow wanted = {.key = payload + 4, .key_length = length >= 4 ? get_u32((const uint8 *) payload) : 0};
	CompatUpdateIndexes which;
	RowPlace *place;
	uint32 hash;

	if (!target->has_unique_key || length < 4 || wanted.key_length > length - 4 ||
		!row_is_whole(wanted.key + wanted.key_length, length - 4 - wanted.key_length))
		step_refuse_malformed();
	hash = hash_bytes((const unsigned char *) wanted.key, (int) wanted.key_length);
	place = &target->updated[hash % UPDATED_ROWS];
	if (place->key_hash != hash || !find_at(target, &wanted, &place->tid))
		find_old_row(target, &wanted);
	if (rows.expects_simple)
		check_is_small(target->writer.old);
	which = row_writer_update(&target->writer, wanted.key + wanted.key_length);
	*place = (RowPlace){hash, target->writer.new->tts_tid};
	expect_keys(target, wanted.key + wanted.key_length);
	/* The primary takes a value for changed if only its compression has.  Without new entries, we cannot compare this table's keys. */
	if (target->writer.visit_entry != NULL && !compat_update_all_indexes(which))
		rows.keys = NULL;
	row_writer_index_new(&target->writer, which);
}

/* Rebuilding any other index could fail where inserting does not: it runs users' functions, or the index is invalid for a reason. */
static bool has_only_plain_indexes(const Target *target)
{
	const ResultRelInfo *result = target->writer.result;

	for (int i = 0; i < result->ri_NumIndices; i++)
	{
		const IndexInfo *info = result->ri_IndexRelationInfo[i];

		if (info->ii_Expressions != NIL || info->ii_Predicate != NIL || info->ii_ExclusionOps != NULL ||
			!result->ri_IndexRelationDescs[i]->rd_index->indisvalid)
			return false;
	}
	return result->ri_NumIndices > 0;
}

void replay_row(enum step_kind kind, const char *payload, uint32 length)
{
	Target *target = rows.selected;

	if (target == NULL || (kind == STEP_INSERT ? !row_is_whole(payload, length) : rows.is_copy))
		step_refuse_malformed();
	if (rows.expects_simple && kind != STEP_INSERT && (!target->has_unique_key || target->index == NULL))
		elog(ERROR, "table \"%s\" has no unique index", RelationGetRelationName(target->table->relation));
	if (rows.is_copy && ++target->n_copied == REBUILD_INDEXES_ROWS)
		target->writer.skips_indexes = has_only_plain_indexes(target);
	target->writer.is_bulk_update = kind == STEP_UPDATE && ++target->n_updated > BULK_UPDATE_ROWS;
	if (kind != STEP_DELETE)
		delete_doomed(target);
	if (kind != STEP_INSERT)
		row_writer_flush(&target->writer);
	if (kind == STEP_DELETE)
		replay_delete(target, payload, length);
	else if (kind == STEP_UPDATE)
		replay_update(target, payload, length);
	else
	{
		expect_keys(target, payload);
		row_writer_append(&target->writer, payload);
	}
	/* The slots point into memory that is reset after each step. */
	ExecClearTuple(target->writer.new);
	ExecClearTuple(target->writer.old);
}

void replay_leave_table(void)
{
	if (rows.selected == NULL)
		return;
	delete_doomed(rows.selected);
	row_writer_flush(&rows.selected->writer);
	rows.selected = NULL;
	replay_restore(rows.identity);
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

/* Constraints are not checked, just as they are not for single rows. */
void replay_rebuild_indexes(void)
{
	for (; rows.unindexed != NIL; rows.unindexed = list_delete_first(rows.unindexed))
	{
		Identity identity;

		LockRelationOid(linitial_oid(rows.unindexed), ShareLock);
		identity = replay_become_owner(linitial_oid(rows.unindexed));
		compat_reindex_table(linitial_oid(rows.unindexed));
		replay_restore(identity);
		CommandCounterIncrement();
		UpdateActiveSnapshotCommandId();
	}
}

static void note_unindexed(Oid table)
{
	MemoryContext context = MemoryContextSwitchTo(MemoryContextGetParent(rows.memory));

	rows.unindexed = lappend_oid(rows.unindexed, table);
	MemoryContextSwitchTo(context);
}

void replay_close_tables(void)
{
	ListCell *cell;

	replay_leave_table();
	foreach (cell, rows.targets)
	{
		Target *target = lfirst(cell);
		Oid id = RelationGetRelid(target->table->relation);

		row_writer_close(&target->writer);
		replicated_close(target->table);
		if (target->writer.skips_indexes)
			note_unindexed(id);
	}
	replay_forget_tables();
}

void replay_forget_tables(void)
{
	rows.selected = NULL;
	rows.doomed = NULL;
	rows.keys = NULL;
	MemoryContextReset(rows.memory);
	rows.targets = NIL;
}
