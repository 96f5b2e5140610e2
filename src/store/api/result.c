/*
 * result.c - builds the rows that SQL functions return.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "funcapi.h"
#include "utils/builtins.h"

#include "store/api/result.h"
#include "store/catalog/store_tables.h"

TupleDesc sql_result_type(FunctionCallInfo fcinfo)
{
	TupleDesc descriptor;

	if (get_call_result_type(fcinfo, NULL, &descriptor) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	return BlessTupleDesc(descriptor);
}

RowBuilder row_begin(int n_columns)
{
	return (RowBuilder){palloc(n_columns * sizeof(Datum)), palloc(n_columns * sizeof(bool)), 0};
}

Datum row_as_result(const RowBuilder *row, FunctionCallInfo fcinfo)
{
	TupleDesc descriptor = sql_result_type(fcinfo);

	Assert(row->n == descriptor->natts);
	return HeapTupleGetDatum(heap_form_tuple(descriptor, row->values, row->nulls));
}

void row_add(RowBuilder *row, Datum value)
{
	row->values[row->n] = value;
	row->nulls[row->n++] = false;
}

void row_put(FunctionCallInfo fcinfo, const RowBuilder *row)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;

	tuplestore_putvalues(result->setResult, result->setDesc, row->values, row->nulls);
}

void row_add_null(RowBuilder *row)
{
	row->values[row->n] = (Datum) 0;
	row->nulls[row->n++] = true;
}

void row_add_bool(RowBuilder *row, bool value)
{
	row_add(row, BoolGetDatum(value));
}

void row_add_int32(RowBuilder *row, uint32 value)
{
	row_add(row, Int32GetDatum((int32) value));
}

void row_add_int64(RowBuilder *row, uint64 value)
{
	row_add(row, Int64GetDatum((int64) value));
}

void row_add_int32_or_null(RowBuilder *row, uint32 value)
{
	if (value == 0)
		row_add_null(row);
	else
		row_add_int32(row, value);
}

void row_add_int64_or_null(RowBuilder *row, uint64 value)
{
	if (value == 0)
		row_add_null(row);
	else
		row_add_int64(row, value);
}

void row_add_text_or_null(RowBuilder *row, const char *value)
{
	if (value[0] == '\0')
		row_add_null(row);
	else
		row_add(row, CStringGetTextDatum(value));
}

void row_add_bytes_as_text(RowBuilder *row, const char *bytes, uint32 length)
{
	row_add(row, PointerGetDatum(cstring_to_text_with_len(bytes, (int) length)));
}

void row_add_ballot(RowBuilder *row, struct paxos_ballot ballot)
{
	char text[64];

	if (ballot.round == 0 && ballot.priority == 0 && ballot.node_id == 0)
	{
		row_add_null(row);
		return;
	}
	snprintf(text, sizeof(text), UINT64_FORMAT ".%u.%u", (uint64) ballot.round, ballot.priority,
			 ballot.node_id);
	row_add_text_or_null(row, text);
}

char *show_hex(const uint8 *bytes, int n)
{
	char *text = palloc(2 * n + 1);

	for (int i = 0; i < n; i++)
		snprintf(text + 2 * i, 3, "%02x", bytes[i]);
	return text;
}

void row_add_hex(RowBuilder *row, const uint8 *bytes, int n)
{
	char *text = show_hex(bytes, n);

	row_add_bytes_as_text(row, text, 2 * n);
	pfree(text);
}

void row_add_id(RowBuilder *row, struct paxos_id id)
{
	if (paxos_id_is_none(&id))
		row_add_null(row);
	else
		row_add_hex(row, id.bytes, sizeof(id.bytes));
}

/* ---------------------------------------------------------------- type paxoskv.key_value */

const AttrNumber key_value_columns[KEY_VALUE_COLUMNS] = {
	KV_PARTITION, KV_KEY, KV_VALUE, KV_REVISION, KV_CREATE_REVISION, KV_WRITTEN_AT};

const Oid key_value_types[KEY_VALUE_COLUMNS] = {TEXTOID, TEXTOID, TEXTOID, INT8OID, INT8OID, TIMESTAMPTZOID};

void sql_columns_of_shard_row(Datum *columns, TextArgument partition, const ShardKeyValue *row)
{
	columns[KV_PARTITION - 1] =
		PointerGetDatum(cstring_to_text_with_len(partition.data, (int) partition.length));
	columns[KV_KEY - 1] = PointerGetDatum(cstring_to_text_with_len(row->key.data, (int) row->key.length));
	columns[KV_VALUE - 1] =
		PointerGetDatum(cstring_to_text_with_len(row->value.data, (int) row->value.length));
	columns[KV_REVISION - 1] = UInt64GetDatum(row->revision);
	columns[KV_CREATE_REVISION - 1] = UInt64GetDatum(row->create_revision);
	columns[KV_WRITTEN_AT - 1] = TimestampTzGetDatum(row->written_at);
}

bool sql_is_key_value(TupleDesc descriptor)
{
	if (descriptor->natts < KEY_VALUE_COLUMNS)
		return false;
	for (int i = 0; i < KEY_VALUE_COLUMNS; i++)
		if (TupleDescAttr(descriptor, i)->atttypid != key_value_types[i])
			return false;
	return true;
}

void sql_check_key_value(TupleDesc descriptor)
{
	if (!sql_is_key_value(descriptor))
		ereport(ERROR, (errcode(ERRCODE_DATATYPE_MISMATCH),
						errmsg("type \"%s.key_value\" has been altered", PAXOSKV_SCHEMA),
						errhint("Revert the changes made with ALTER TYPE.")));
}

void sql_columns_of_own_write(Datum *columns, bool *nulls, TextArgument partition, const OwnWrite *write)
{
	sql_columns_of_shard_row(columns, partition,
							 &(ShardKeyValue){.key = {write->key.data, write->key.length},
											  .value = {write->state.value, write->state.value_length},
											  .create_revision = write->state.create_revision});
	memset(nulls, false, KV_COLUMNS * sizeof(*nulls));
	nulls[KV_REVISION - 1] = nulls[KV_WRITTEN_AT - 1] = true;
	nulls[KV_CREATE_REVISION - 1] = write->state.create_revision == 0;
}
