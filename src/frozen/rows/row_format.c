/*
 * row_format.c - converts rows of replicated tables to the bytes that commands and snapshots carry (command/row.h), and back.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/tableam.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "tsearch/ts_type.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/catalog/store_tables.h"
#include "libs/command/row.h"
#include "paxos/paxos.h"
#include "frozen/rows/nested_names.h"
#include "frozen/rows/table.h"

/* ---------------------------------------------------------------- lossless text for xml and tsquery */

/* An xml value is stored as the text that it was read from. */
static char *xml_text(Datum value)
{
	return TextDatumGetCString(value);
}

static void append_lexeme(StringInfo to, const QueryOperand *operand, const char *lexemes)
{
	appendStringInfoChar(to, '\'');
	for (const char *at = lexemes + operand->distance; *at != '\0'; at++)
	{
		if (*at == '\'' || *at == '\\')
			appendStringInfoChar(to, *at);
		appendStringInfoChar(to, *at);
	}
	appendStringInfoChar(to, '\'');
	if (operand->weight != 0 || operand->prefix)
		appendStringInfoString(to, operand->prefix ? ":*" : ":");
	for (int i = 0; i < 4; i++)
		if ((operand->weight & (8 >> i)) != 0)
			appendStringInfoChar(to, (char) ('A' + i));
}

static void append_item(StringInfo to, const QueryItem *item, const char *lexemes);

/* Operators associate to the left, so a left operand with the same operator needs no parentheses: long lists stay flat. */
static void append_operand(StringInfo to, const QueryItem *item, const char *lexemes, int flat_operator)
{
	bool grouped = item->type == QI_OPR && item->qoperator.oper != flat_operator;

	appendStringInfoString(to, grouped ? "(" : "");
	append_item(to, item, lexemes);
	appendStringInfoString(to, grouped ? ")" : "");
}

static void append_item(StringInfo to, const QueryItem *item, const char *lexemes)
{
	const QueryOperator *node = &item->qoperator;

	check_stack_depth();
	if (item->type == QI_VAL)
	{
		append_lexeme(to, &item->qoperand, lexemes);
		return;
	}
	if (node->oper == OP_NOT)
		appendStringInfoChar(to, '!');
	else
	{
		append_operand(to, item + node->left, lexemes, node->oper);
		if (node->oper == OP_PHRASE)
			appendStringInfo(to, " <%d> ", node->distance);
		else
			appendStringInfoString(to, node->oper == OP_AND ? " & " : " | ");
	}
	append_operand(to, item + 1, lexemes, 0);
}

static char *tsquery_text(Datum value)
{
	TSQuery query = (TSQuery) PG_DETOAST_DATUM(value);
	StringInfoData text;

	initStringInfo(&text);
	if (query->size > 0)
		append_item(&text, GETQUERY(query), GETOPERAND(query));
	return text.data;
}

/* An array is written as the text[] of its elements' texts.  Both element types are stored as text is. */
static char *array_text(Datum value)
{
	ArrayType *array = DatumGetArrayTypeP(value);
	ExactOutput output = exact_output_of(ARR_ELEMTYPE(array));
	Datum *elements;
	bool *nulls;
	int n;

	deconstruct_array(array, ARR_ELEMTYPE(array), -1, false, TYPALIGN_INT, &elements, &nulls, &n);
	for (int i = 0; i < n; i++)
		if (!nulls[i])
			elements[i] = CStringGetTextDatum(output(elements[i]));
	array = construct_md_array(elements, nulls, ARR_NDIM(array), ARR_DIMS(array), ARR_LBOUND(array), TEXTOID,
							   -1, false, TYPALIGN_INT);
	return OidOutputFunctionCall(F_ARRAY_OUT, PointerGetDatum(array));
}

ExactOutput exact_output_of(Oid type)
{
	switch (type)
	{
		case XMLOID:
			return xml_text;
		case TSQUERYOID:
			return tsquery_text;
		case XMLARRAYOID:
		case TSQUERYARRAYOID:
			return array_text;
		default:
			return NULL;
	}
}

/* ---------------------------------------------------------------- rows to bytes */

/* Returns where the bytes go.  This runs for every value, and the functions of StringInfo cost more than copying a short one. */
static inline char *make_room(StringInfo to, int length)
{
	if (length >= to->maxlen - to->len)
		enlargeStringInfo(to, length);
	to->len += length;
	to->data[to->len] = '\0';
	return to->data + to->len - length;
}

static void append_column(StringInfo to, enum row_format format, const char *bytes, uint32 length)
{
	char *head = make_room(to, ROW_COLUMN_BYTES + (int) length);

	Assert(length == 0 || bytes != NULL);

	row_put_column((uint8 *) head, format, length);
	if (length > 0)
		memcpy(head + ROW_COLUMN_BYTES, bytes, length);
}

static inline bool is_integer(const ReplicatedColumn *column)
{
	return column->output.fn_oid == F_INT4OUT || column->output.fn_oid == F_INT8OUT;
}

/* This moves a dropped object's OID far away from those that the receiver is using. */
#define DISTANT_OID_BIT 0x80000000u

static bool mask_nested_oids(const ReplicatedColumn *column, Datum *value, Oid bits)
{
	return OidIsValid(column->nesting_type) && mask_dangling_oids(column->nesting_type, value, bits);
}

static char *value_text(ReplicatedColumn *column, Datum value)
{
	(void) mask_nested_oids(column, &value, DISTANT_OID_BIT);
	return column->exact_output != NULL ? column->exact_output(value)
										: OutputFunctionCall(&column->output, value);
}

/* A dropped object is written as its OID, which differs between nodes.  Removes those, and returns whether there were any. */
static bool remove_oids(char *text)
{
	const char *from = text;
	char *to = text;

	for (bool starts_name = true;; starts_name = to[-1] == '{' || to[-1] == ',')
	{
		from += starts_name ? strspn(from, "0123456789") : 0;
		if ((*to++ = *from++) == '\0')
			return from != to;
	}
}

bool replicated_key_has_oids(const ReplicatedTable *table, TupleTableSlot *slot)
{
	for (int i = 0; i < table->n_keys; i++)
	{
		ReplicatedColumn *column = &table->columns[table->keys[i]];
		bool is_null;
		Datum value = slot_getattr(slot, column->number, &is_null);

		if (column->has_names && !is_null && remove_oids(value_text(column, value)))
			return true;
		if (!is_null && mask_nested_oids(column, &value, 0))
			return true;
	}
	return false;
}

/* A hash is always of the type's own text, even where that is not exact: version 0.3.0 computes it so. */
static void append_datum(StringInfo to, ReplicatedColumn *column, Datum value, bool is_null, bool for_hash)
{
	char *text;

	if (is_null)
		append_column(to, ROW_NULL, NULL, 0);
	else if (is_integer(column))
	{
		char digits[MAXINT8LEN + 1];
		int length = column->output.fn_oid == F_INT4OUT ? pg_ltoa(DatumGetInt32(value), digits)
														: pg_lltoa(DatumGetInt64(value), digits);

		append_column(to, ROW_TEXT, digits, (uint32) length);
	}
	else if (column->is_text || column->output.fn_oid == F_BPCHAROUT)
	{
		struct varlena *bytes = PG_DETOAST_DATUM_PACKED(value);
		Size length = VARSIZE_ANY_EXHDR(bytes);

		/* The result of bpcharout() would end at a zero byte. */
		append_column(to, ROW_TEXT, VARDATA_ANY(bytes),
					  (uint32) (column->is_text ? length : strnlen(VARDATA_ANY(bytes), length)));
		if ((Pointer) bytes != DatumGetPointer(value))
			pfree(bytes);
	}
	else
	{
		/* Replay may have set a search_path for the table's index functions, under which names would lose their schemas. */
		int settings =
			column->has_names || OidIsValid(column->nesting_type) ? replicated_repin_settings() : 0;

		if (for_hash)
			(void) mask_nested_oids(column, &value, PG_UINT32_MAX);
		text = for_hash ? OutputFunctionCall(&column->output, value) : value_text(column, value);
		if (settings != 0)
			replicated_unpin_settings(settings);
		if (for_hash && column->has_names)
			(void) remove_oids(text);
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
	put_u16((uint8 *) make_room(to, ROW_HEADER_BYTES), (uint16) n);
}

/* Returns whether the value is stored out of line under the same TOAST pointer as in the old row. */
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

/* Compares the stored bytes, so a value that has been compressed differently counts as changed. */
bool replicated_value_is_same(const ReplicatedColumn *column, TupleTableSlot *slot, TupleTableSlot *old)
{
	Form_pg_attribute attribute = TupleDescAttr(slot->tts_tupleDescriptor, column->number - 1);
	bool is_null;
	bool was_null;
	Datum value = slot_getattr(slot, column->number, &is_null);
	Datum before = slot_getattr(old, column->number, &was_null);

	return is_null == was_null &&
		   (is_null || datumIsEqual(value, before, attribute->attbyval, attribute->attlen));
}

void replicated_append_changes(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot,
							   TupleTableSlot *old)
{
	append_count(to, table->n_columns);
	for (int i = 0; i < table->n_columns; i++)
		if (old != NULL && replicated_value_is_same(&table->columns[i], slot, old))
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
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("replicated row is too large"),
				 errdetail("A row of table \"%s\" would have %d bytes as text, but the limit is %u.",
						   RelationGetRelationName(table->relation), bytes, (uint32) PAXOS_MAX_ENTRY_BYTES),
				 errhint("Split large values across several rows." PHYSICAL_MODE_HINT)));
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

	Assert(first >= 0);
	Assert(first <= table->n_columns);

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

	Assert(ActiveSnapshotSet());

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

/* Whether all bytes are between 1 and 127.  Subtracting 1 from a zero byte sets its high bit. */
static bool is_ascii(struct row_column from)
{
	uint64 bits = 0;
	uint32 i = 0;

	for (uint64 word; i + sizeof(word) <= from.length; i += sizeof(word))
	{
		memcpy(&word, from.bytes + i, sizeof(word));
		bits |= word | (word - UINT64CONST(0x0101010101010101));
	}
	for (; i < from.length; i++)
		bits |= (uint8) (from.bytes[i] | (from.bytes[i] - 1));
	return (bits & UINT64CONST(0x8080808080808080)) == 0;
}

/* Reads an integer that has too few digits to overflow.  Anything else is left to the input function. */
static bool read_digits(const ReplicatedColumn *column, struct row_column from, Datum *value)
{
	bool is_wide = column->output.fn_oid == F_INT8OUT;
	int64 number = 0;

	if (from.length == 0 || from.length > (is_wide ? 18 : 9))
		return false;
	for (uint32 i = 0; i < from.length; i++)
	{
		if (from.bytes[i] < '0' || from.bytes[i] > '9')
			return false;
		number = 10 * number + (from.bytes[i] - '0');
	}
	*value = is_wide ? Int64GetDatum(number) : Int32GetDatum((int32) number);
	return true;
}

/* Whether the type is a string whose input function would store these bytes as they are, which it is slow to find out. */
static bool is_stored_as_is(const ReplicatedColumn *column, struct row_column from)
{
	int64 room = column->modifier < VARHDRSZ ? PG_INT32_MAX : column->modifier - VARHDRSZ;

	if (column->is_text)
		return from.length <= room;
	return column->output.fn_oid == F_BPCHAROUT && from.length == room && is_ascii(from);
}

/* The OID of an object that the sender has dropped may be that of another object here.  It is then replaced by one that is far away. */
static char *keep_oids_dangling(const ReplicatedColumn *column, char *text)
{
	StringInfo result = makeStringInfo();
	bool is_quoted = false;
	bool is_varlena;
	Oid output;

	getTypeOutputInfo(column->input_type, &output, &is_varlena);
	for (char *at = text; *at != '\0';)
		if (!is_quoted && isdigit((unsigned char) *at) && (at == text || at[-1] == '{' || at[-1] == ','))
		{
			Oid oid = (Oid) strtoul(at, &at, 10);
			bool is_dangling =
				oid == InvalidOid ||
				isdigit((unsigned char) OidOutputFunctionCall(output, ObjectIdGetDatum(oid))[0]);

			appendStringInfo(result, "%u", is_dangling ? oid : ~oid);
		}
		else
		{
			if (text[0] == '{' && at[0] == '\\' && at[1] != '\0')
				appendStringInfoChar(result, *at++);
			else if (*at == '"')
				is_quoted = !is_quoted;
			appendStringInfoChar(result, *at++);
		}
	return result->data;
}

/* The table's owner need not have access to the schemas that a writer has named.  These input functions run no user's code. */
static Datum look_up_names(ReplicatedColumn *column, char *text)
{
	int security;
	Oid user;
	Datum value;

	if (column->has_names)
		text = keep_oids_dangling(column, text);
	GetUserIdAndSecContext(&user, &security);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, security | SECURITY_LOCAL_USERID_CHANGE);
	value = InputFunctionCall(&column->input, text, column->input_type, column->modifier);
	SetUserIdAndSecContext(user, security);
	return value;
}

static Datum value_of(ReplicatedColumn *column, struct row_column from)
{
	char *text;
	Datum value;

	if (is_integer(column) && read_digits(column, from, &value))
		return value;
	if (is_stored_as_is(column, from) && memchr(from.bytes, '\0', from.length) == NULL)
		return store_bytes_datum(from.bytes, from.length);
	text = pnstrdup(from.bytes, from.length);
	value = (column->contents & (CONTAINS_NAME | CONTAINS_DOMAIN | CONTAINS_CODE)) == CONTAINS_NAME
				? look_up_names(column, text)
				: InputFunctionCall(&column->input, text, column->input_type, column->modifier);
	pfree(text);
	return value;
}

pg_noreturn static void refuse_columns(const ReplicatedTable *table)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED),
					errmsg("replicated row does not match the columns of table \"%s\"",
						   RelationGetRelationName(table->relation))));
}

void replicated_read_row(const ReplicatedTable *table, const char *bytes, TupleTableSlot *old,
						 TupleTableSlot *slot)
{
	struct row_reader reader = row_open(bytes);

	Assert(slot != old);
	Assert(slot->tts_tupleDescriptor->natts >= table->n_columns);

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

/* Checks that the text is valid UTF8, and that parsing and printing it again gives the same text (W12). */
static void check_value(const ReplicatedTable *table, ReplicatedColumn *column, struct row_column written)
{
	char *text;

	if (written.format != ROW_TEXT || is_integer(column))
		return;
	if (!is_ascii(written))
		(void) pg_verify_mbstr(PG_UTF8, written.bytes, (int) written.length, false);
	if (column->is_plain || is_stored_as_is(column, written))
		return;
	text = value_text(column, value_of(column, written));
	if (strlen(text) != written.length || memcmp(text, written.bytes, written.length) != 0)
		ereport(
			ERROR,
			(errcode(ERRCODE_DATA_EXCEPTION),
			 errmsg("value of column \"%s\" of table \"%s\" cannot be replicated",
					get_attname(RelationGetRelid(table->relation), column->number, false),
					RelationGetRelationName(table->relation)),
			 errdetail("Values are replicated as text, and this one changes when it is converted to text and"
					   " back."),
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

void replicated_read_key(const ReplicatedTable *table, const char *bytes, Datum *values, bool *nulls)
{
	struct row_reader reader = row_open(bytes);

	if (reader.n_columns != table->n_keys)
		refuse_columns(table);
	for (int i = 0; i < table->n_keys; i++)
	{
		struct row_column from = row_next(&reader);

		if (from.format != ROW_TEXT && (from.format != ROW_NULL || nulls == NULL))
			refuse_columns(table);
		if (nulls != NULL)
			nulls[i] = from.format == ROW_NULL;
		values[i] = from.format == ROW_TEXT ? value_of(&table->columns[table->keys[i]], from) : (Datum) 0;
	}
}
