/*
 * replicated.c - tables in schema "replicated": their columns, and rows as bytes and back.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/bytes.h"
#include "paxos/paxos.h"
#include "pg_compat.h"
#include "shared/settings.h"
#include "command/row.h"
#include "tables/replicated.h"
#include "tables/tables.h"

/* ---------------------------------------------------------------- which tables */

/* It is asked for each statement of the server that changes rows. */
static struct
{
	bool known;
	bool watched;
	uint64 changes; /* of schemas */
	Oid schema;
} home;

static void forget_schema(Datum argument, int cache, uint32 hash)
{
	home.known = false;
	home.changes++;
}

static bool is_store_database(void)
{
	const char *current = get_database_name(MyDatabaseId);

	return current != NULL && strcmp(current, paxoskv_database) == 0;
}

static Oid find_schema(void)
{
	Oid schema = is_store_database() ? get_namespace_oid(REPLICATED_SCHEMA, true) : InvalidOid;
	Oid extension = OidIsValid(schema) ? getExtensionOfObject(NamespaceRelationId, schema) : InvalidOid;

	return OidIsValid(extension) && extension == get_extension_oid(PAXOSKV_EXTENSION, true) ? schema
																							: InvalidOid;
}

Oid replicated_schema(void)
{
	if (!home.watched)
		CacheRegisterSyscacheCallback(NAMESPACEOID, forget_schema, (Datum) 0);
	home.watched = true;
	if (!home.known)
	{
		uint64 changes = home.changes;

		home.schema = find_schema();
		home.known = home.changes == changes; /* the look-up may find out that it has changed, or fail */
	}
	return home.schema;
}

bool replicated_is_table(Oid relation)
{
	Oid schema = replicated_schema();

	return OidIsValid(schema) && get_rel_namespace(relation) == schema &&
		   get_rel_relkind(relation) == RELKIND_RELATION;
}

static int compare_names(const ListCell *a, const ListCell *b)
{
	const char *first = get_rel_name(lfirst_oid(a));
	const char *second = get_rel_name(lfirst_oid(b));

	/* They are not locked: one may have been dropped just now. */
	return strcmp(first != NULL ? first : "", second != NULL ? second : "");
}

List *replicated_relations(char kind)
{
	return relations_of_schema(replicated_schema(), kind);
}

List *replicated_tables(void)
{
	List *tables = replicated_relations(RELKIND_RELATION);

	list_sort(tables, compare_names);
	return tables;
}

/* ---------------------------------------------------------------- opening */

/* Whether settings change the text of its values; of a type that is not known here they may. */
static bool needs_settings(Oid type)
{
	switch (type)
	{
		case BOOLOID:
		case INT2OID:
		case INT4OID:
		case INT8OID:
		case NUMERICOID:
		case TEXTOID:
		case VARCHAROID:
		case BPCHAROID:
		case UUIDOID:
			return false;
		default:
			return true;
	}
}

/* Of a domain what it is made of: its conditions were met where the row was written, and may not be at another time. */
static void fill_column(ReplicatedColumn *column, Form_pg_attribute attribute)
{
	Oid type;
	Oid output;
	Oid input;
	bool is_varlena;

	column->number = attribute->attnum;
	column->modifier = attribute->atttypmod;
	type = getBaseTypeAndTypmod(attribute->atttypid, &column->modifier);
	column->is_text = type == TEXTOID || type == VARCHAROID;
	column->is_plain = !needs_settings(type) && column->modifier < 0;
	column->exact_output = exact_output_of(type);
	getTypeOutputInfo(type, &output, &is_varlena);
	getTypeInputInfo(type, &input, &column->input_type);
	fmgr_info(output, &column->output);
	fmgr_info(input, &column->input);
}

static void fill_keys(ReplicatedTable *table)
{
	Relation index = index_open(table->primary_key, AccessShareLock);

	table->n_keys = IndexRelationGetNumberOfKeyAttributes(index);
	table->keys = palloc((Size) table->n_keys * sizeof(int));
	for (int i = 0; i < table->n_keys; i++)
		for (int j = 0; j < table->n_columns; j++)
			if (table->columns[j].number == index->rd_index->indkey.values[i])
			{
				table->keys[i] = j;
				table->columns[j].is_key = true;
			}
	index_close(index, AccessShareLock);
}

ReplicatedTable *replicated_open_id(Oid relation, LOCKMODE lock)
{
	ReplicatedTable *table = palloc0(sizeof(*table));
	TupleDesc columns;

	table->relation = table_open(relation, lock);
	table->primary_key = compat_primary_key(table->relation);
	if (!OidIsValid(table->primary_key))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("replicated tables cannot have table \"%s\" without a primary key",
							   RelationGetRelationName(table->relation)),
						errdetail("Other nodes find a row by it."),
						errhint("Add PRIMARY KEY to a column, or an id bigserial PRIMARY KEY. To change a "
								"key, drop it and add the new one in one ALTER TABLE.")));
	columns = RelationGetDescr(table->relation);
	table->columns = palloc0((Size) columns->natts * sizeof(ReplicatedColumn));
	for (int i = 0; i < columns->natts; i++)
		if (!TupleDescAttr(columns, i)->attisdropped)
		{
			fill_column(&table->columns[table->n_columns++], TupleDescAttr(columns, i));
			table->needs_settings |= needs_settings(TupleDescAttr(columns, i)->atttypid);
		}
	fill_keys(table);
	return table;
}

ReplicatedTable *replicated_open(const char *name, uint32 length, LOCKMODE lock)
{
	char *copy = pnstrdup(name, length);
	Oid schema = replicated_schema();
	Oid relation = OidIsValid(schema) ? get_relname_relid(copy, schema) : InvalidOid;

	if (!OidIsValid(relation))
		ereport(ERROR, (errcode(ERRCODE_UNDEFINED_TABLE),
						errmsg("relation \"replicated.%s\" does not exist", copy)));
	pfree(copy);
	return replicated_open_id(relation, lock);
}

/* The lock stays until the transaction's end. */
void replicated_close(ReplicatedTable *table)
{
	table_close(table->relation, NoLock);
}

/* ---------------------------------------------------------------- settings */

/* All that changes what output functions write and input functions read, of the types that columns may have. */
static const char *const pinned_settings[][2] = {
	{"array_nulls", "on"},       {"bytea_output", "hex"},       {"datestyle", "ISO, YMD"},
	{"extra_float_digits", "1"}, {"intervalstyle", "postgres"}, {"search_path", "pg_catalog"},
	{"timezone", "UTC"},         {"xmloption", "content"},
};

/* What a row's text may need to be read at the origin, and what a worker has where the system allows it. */
#define ORIGIN_STACK_KB 2048
#define WORKER_STACK_KB 6144

void replicated_deepen_stack(void)
{
	int64 allowed = ((int64) get_stack_depth_rlimit() - STACK_DEPTH_SLOP) / 1024;
	int wanted = (int) Min(allowed, WORKER_STACK_KB);

	/* also where it has that much now: the setting may be lowered */
	if (wanted > 0)
		SetConfigOption("max_stack_depth", psprintf("%d", Max(wanted, max_stack_depth)), PGC_SUSET,
						PGC_S_OVERRIDE);
}

void replicated_limit_stack(void)
{
	if (max_stack_depth > ORIGIN_STACK_KB)
		(void) set_config_option("max_stack_depth", CppAsString2(ORIGIN_STACK_KB), PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
}

void replicated_pin_settings_for_life(void)
{
	replicated_deepen_stack();
	for (int i = 0; i < (int) lengthof(pinned_settings); i++)
		SetConfigOption(pinned_settings[i][0], pinned_settings[i][1], PGC_SUSET, PGC_S_OVERRIDE);
}

int replicated_pin_settings(void)
{
	int level = NewGUCNestLevel();

	for (int i = 0; i < (int) lengthof(pinned_settings); i++)
		(void) set_config_option(pinned_settings[i][0], pinned_settings[i][1], PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	return level;
}

void replicated_unpin_settings(int level)
{
	AtEOXact_GUC(true, level);
}

/* ---------------------------------------------------------------- rows to bytes */

static void append_column(StringInfo to, enum row_format format, const char *bytes, uint32 length)
{
	uint8 head[ROW_COLUMN_BYTES];

	row_put_column(head, format, length);
	appendBinaryStringInfo(to, (char *) head, sizeof(head));
	if (length > 0)
		appendBinaryStringInfo(to, bytes, (int) length);
}

static char *value_text(ReplicatedColumn *column, Datum value)
{
	return column->exact_output != NULL ? column->exact_output(value)
										: OutputFunctionCall(&column->output, value);
}

/* A hash is always of the type's own text, even where that is not exact: version 0.3.0 computes it so. */
static void append_datum(StringInfo to, ReplicatedColumn *column, Datum value, bool is_null, bool for_hash)
{
	char *text;

	if (is_null)
		append_column(to, ROW_NULL, NULL, 0);
	else if (column->is_text)
	{
		struct varlena *bytes = PG_DETOAST_DATUM_PACKED(value);

		append_column(to, ROW_TEXT, VARDATA_ANY(bytes), (uint32) VARSIZE_ANY_EXHDR(bytes));
		if ((Pointer) bytes != DatumGetPointer(value))
			pfree(bytes);
	}
	else
	{
		text = for_hash ? OutputFunctionCall(&column->output, value) : value_text(column, value);
		append_column(to, ROW_TEXT, text, (uint32) strlen(text));
		pfree(text);
	}
}

static void append_value(StringInfo to, ReplicatedColumn *column, TupleTableSlot *slot, bool for_hash)
{
	bool is_null;
	Datum value = slot_getattr(slot, column->number, &is_null);

	append_datum(to, column, value, is_null, for_hash);
}

static void append_count(StringInfo to, int n)
{
	uint8 count[ROW_HEADER_BYTES];

	put_u16(count, (uint16) n);
	appendBinaryStringInfo(to, (char *) count, sizeof(count));
}

/* Whether a large value lies outside of its row, in the place where the old row has it. */
static bool is_unchanged(const ReplicatedColumn *column, TupleTableSlot *slot, TupleTableSlot *old)
{
	Form_pg_attribute attribute = TupleDescAttr(slot->tts_tupleDescriptor, column->number - 1);
	bool is_null;
	bool was_null;
	Datum value;
	Datum before;

	if (old == NULL || attribute->attlen != -1)
		return false;
	value = slot_getattr(slot, column->number, &is_null);
	before = slot_getattr(old, column->number, &was_null);
	return !is_null && !was_null && VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(value)) &&
		   datumIsEqual(value, before, false, -1);
}

void replicated_append_row(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot,
						   TupleTableSlot *unchanged_from)
{
	append_count(to, table->n_columns);
	for (int i = 0; i < table->n_columns; i++)
		if (is_unchanged(&table->columns[i], slot, unchanged_from))
			append_column(to, ROW_UNCHANGED, NULL, 0);
		else
			append_value(to, &table->columns[i], slot, false);
}

void replicated_append_key(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot)
{
	append_count(to, table->n_keys);
	for (int i = 0; i < table->n_keys; i++)
		append_value(to, &table->columns[table->keys[i]], slot, false);
}

void replicated_append_listed_row(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot)
{
	int begin = to->len;

	appendStringInfoSpaces(to, 4);
	replicated_append_row(to, table, slot, NULL);
	put_u32((uint8 *) to->data + begin, (uint32) (to->len - begin - 4));
}

void replicated_check_size(const ReplicatedTable *table, int bytes)
{
	if ((uint32) bytes > PAXOS_MAX_ENTRY_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("a replicated row is too large"),
				 errdetail("A row of table \"%s\" would have %d bytes as text, but the limit is %u.",
						   RelationGetRelationName(table->relation), bytes, (uint32) PAXOS_MAX_ENTRY_BYTES),
				 errhint("Put large values into rows of their own.")));
}

/* ---------------------------------------------------------------- hashes */

RowHashes replicated_row_hashes(const ReplicatedTable *table, TupleTableSlot *slot, const bytea *added)
{
	const char *name = RelationGetRelationName(table->relation);
	uint32 name_length = (uint32) strlen(name);
	StringInfoData bytes;
	RowHashes hashes;

	initStringInfo(&bytes);
	append_count(&bytes, table->n_columns);
	for (int i = 0; i < table->n_columns; i++)
		append_value(&bytes, &table->columns[i], slot, true);
	hashes.bytes = bytes.len;
	hashes.whole = hashes.counted = row_hash(name, name_length, bytes.data, (uint32) bytes.len);
	if (added != NULL)
		hashes.counted = row_hash(name, name_length, bytes.data, row_trim_added(bytes.data, VARDATA(added)));
	pfree(bytes.data);
	return hashes;
}

bytea *replicated_extend_added(const ReplicatedTable *table, const bytea *added, int first)
{
	StringInfoData bytes;

	initStringInfo(&bytes);
	append_count(&bytes, (added != NULL ? row_open(VARDATA(added)).n_columns : 0) + table->n_columns - first);
	if (added != NULL)
		appendBinaryStringInfo(&bytes, VARDATA(added) + ROW_HEADER_BYTES,
							   (int) (VARSIZE(added) - VARHDRSZ - ROW_HEADER_BYTES));
	for (int i = first; i < table->n_columns; i++)
	{
		bool is_null;
		Datum value = getmissingattr(RelationGetDescr(table->relation), table->columns[i].number, &is_null);

		append_datum(&bytes, &table->columns[i], value, is_null, true);
	}
	return (bytea *) DatumGetPointer(store_bytes_datum(bytes.data, (Size) bytes.len));
}

/* ---------------------------------------------------------------- scanning */

void replicated_scan(ReplicatedTable *table, RowVisitor visit, void *argument)
{
	TupleTableSlot *slot = table_slot_create(table->relation, NULL);
	TableScanDesc scan = table_beginscan(table->relation, GetActiveSnapshot(), 0, NULL);
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext row_context = AllocSetContextCreate(outer, "paxoskv row", ALLOCSET_DEFAULT_SIZES);

	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		CHECK_FOR_INTERRUPTS();
		MemoryContextSwitchTo(row_context);
		visit(table, slot, argument);
		MemoryContextSwitchTo(outer);
		MemoryContextReset(row_context);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
}

/* ---------------------------------------------------------------- bytes to rows */

static Datum value_of(ReplicatedColumn *column, struct row_column from)
{
	char *text = pnstrdup(from.bytes, from.length);
	Datum value = InputFunctionCall(&column->input, text, column->input_type, column->modifier);

	pfree(text);
	return value;
}

pg_noreturn static void refuse_columns(const ReplicatedTable *table)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("a row of replicated.%s has other columns",
															RelationGetRelationName(table->relation))));
}

void replicated_read_row(const ReplicatedTable *table, const char *bytes, TupleTableSlot *old,
						 TupleTableSlot *slot)
{
	struct row_reader reader = row_open(bytes);

	if (reader.n_columns != table->n_columns)
		refuse_columns(table);
	ExecClearTuple(slot);
	memset(slot->tts_isnull, true, (Size) slot->tts_tupleDescriptor->natts * sizeof(bool));
	memset(slot->tts_values, 0, (Size) slot->tts_tupleDescriptor->natts * sizeof(Datum));
	for (int i = 0; i < table->n_columns; i++)
	{
		struct row_column from = row_next(&reader);
		int at = table->columns[i].number - 1;

		if (from.format == ROW_UNCHANGED && old == NULL)
			refuse_columns(table);
		if (from.format == ROW_UNCHANGED)
			slot->tts_values[at] = slot_getattr(old, at + 1, &slot->tts_isnull[at]);
		else if (from.format == ROW_TEXT)
		{
			slot->tts_values[at] = value_of(&table->columns[i], from);
			slot->tts_isnull[at] = false;
		}
	}
	ExecStoreVirtualTuple(slot);
}

static void check_value(const ReplicatedTable *table, ReplicatedColumn *column, struct row_column written)
{
	char *text;

	(void) pg_verify_mbstr(PG_UTF8, written.bytes, (int) written.length, false);
	if (written.format != ROW_TEXT || column->is_plain)
		return;
	text = value_text(column, value_of(column, written));
	if (strlen(text) != written.length || memcmp(text, written.bytes, written.length) != 0)
		ereport(ERROR, (errcode(ERRCODE_DATA_EXCEPTION),
						errmsg("value of column \"%s\" of table \"%s\" cannot be replicated",
							   get_attname(RelationGetRelid(table->relation), column->number, false),
							   RelationGetRelationName(table->relation)),
						errdetail("Values travel as text, and this one changes when its text is read back."),
						errhint("Cast the value to text and then to the type of the column.")));
	pfree(text);
}

void replicated_check_row(const ReplicatedTable *table, const char *bytes)
{
	struct row_reader reader = row_open(bytes);

	for (int i = 0; i < table->n_columns; i++)
		check_value(table, &table->columns[i], row_next(&reader));
}

char *replicated_checked_text(const ReplicatedTable *table, ReplicatedColumn *column, Datum value)
{
	char *text = value_text(column, value);

	check_value(table, column, (struct row_column){ROW_TEXT, (uint32) strlen(text), text});
	return text;
}

void replicated_read_key(const ReplicatedTable *table, const char *bytes, Datum *values)
{
	struct row_reader reader = row_open(bytes);

	if (reader.n_columns != table->n_keys)
		refuse_columns(table);
	for (int i = 0; i < table->n_keys; i++)
	{
		struct row_column from = row_next(&reader);

		if (from.format != ROW_TEXT)
			refuse_columns(table);
		values[i] = value_of(&table->columns[table->keys[i]], from);
	}
}
