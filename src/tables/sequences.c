/*
 * sequences.c - W13: each node's own part of the numbers that a sequence gives.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "shared/settings.h"
#include "tables/replicated.h"
#include "tables/sequences.h"

/*
 * A sequence is set further than need be, by so many steps: sessions of this server take numbers from it just now, and none
 * of them may come twice.  What is less ahead than that, and not in this node's part, is left alone.
 */
#define MARGIN_STEPS 1024

/* ---------------------------------------------------------------- which ones */

/* The column that owns it; false: none does, or its values are not the numbers, as in 'B-17'. */
static bool find_column(Oid sequence, SequenceColumn *column)
{
	int32 number;
	Oid type;

	if (!sequenceIsOwned(sequence, DEPENDENCY_AUTO, &column->table, &number) &&
		!sequenceIsOwned(sequence, DEPENDENCY_INTERNAL, &column->table, &number))
		return false;
	column->sequence = sequence;
	column->column = (AttrNumber) number;
	type = getBaseType(get_atttype(column->table, column->column));
	return type == INT2OID || type == INT4OID || type == INT8OID;
}

List *sequences_of_table(Oid table)
{
	List *columns = NIL;
	ListCell *cell;

	foreach (cell, getOwnedSequences(table))
	{
		SequenceColumn *column = palloc(sizeof(*column));

		if (find_column(lfirst_oid(cell), column))
			columns = lappend(columns, column);
	}
	return columns;
}

static FormData_pg_sequence properties_of(Oid sequence)
{
	HeapTuple tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
	FormData_pg_sequence properties;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", sequence);
	properties = *(Form_pg_sequence) GETSTRUCT(tuple);
	ReleaseSysCache(tuple);
	return properties;
}

Oid sequences_type(Oid sequence)
{
	return properties_of(sequence).seqtypid;
}

/* ---------------------------------------------------------------- parts */

static int64 own_part(void)
{
	return paxoskv_node_id % SEQUENCE_STEP == 0 ? SEQUENCE_STEP : paxoskv_node_id % SEQUENCE_STEP;
}

/* The next number that it would give. */
static int64 next_number(const char *sequence)
{
	bool is_null;

	SPI_execute(psprintf("SELECT CASE WHEN is_called THEN LEAST(last_value, " INT64_FORMAT ") "
						 "OPERATOR(pg_catalog.+) %d ELSE last_value END FROM %s",
						 PG_INT64_MAX - SEQUENCE_STEP, SEQUENCE_STEP, sequence),
				true, 1);
	return DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &is_null));
}

static void set_numbers(Oid sequence, int64 start, int64 next)
{
	if (Max(start, next) <= properties_of(sequence).seqmax)
		SPI_execute(psprintf("ALTER SEQUENCE %s INCREMENT BY %d START WITH " INT64_FORMAT
							 " RESTART WITH " INT64_FORMAT,
							 quote_qualified_identifier(REPLICATED_SCHEMA, get_rel_name(sequence)),
							 SEQUENCE_STEP, start, next),
					false, 0);
}

/* A definition that has it go on elsewhere says the same number to all nodes. */
static void divide_again(Oid sequence, int64 start)
{
	int64 next = next_number(quote_qualified_identifier(REPLICATED_SCHEMA, get_rel_name(sequence)));
	int64 beside = (next - start) % SEQUENCE_STEP;

	if (beside != 0 && next <= PG_INT64_MAX - SEQUENCE_STEP)
		set_numbers(sequence, start, next + (beside > 0 ? SEQUENCE_STEP - beside : -beside));
}

void sequences_divide(const List *known)
{
	ListCell *cell;

	foreach (cell, replicated_relations(RELKIND_SEQUENCE))
	{
		bool is_known = list_member_oid(known, lfirst_oid(cell));
		FormData_pg_sequence properties = properties_of(lfirst_oid(cell));
		int64 start = properties.seqstart - 1 + own_part();

		if (!is_known && properties.seqincrement == 1)
			set_numbers(lfirst_oid(cell), start, start);
		else if (is_known && properties.seqincrement == SEQUENCE_STEP)
			divide_again(lfirst_oid(cell), properties.seqstart);
	}
}

/* ---------------------------------------------------------------- lifting */

/* The last number that it gave; 0: none yet, or its numbers are not divided. */
static int64 last_number(Oid sequence)
{
	LOCAL_FCINFO(fcinfo, 1);
	Datum last;

	InitFunctionCallInfoData(*fcinfo, NULL, 1, InvalidOid, NULL, NULL);
	fcinfo->args[0].value = ObjectIdGetDatum(sequence);
	fcinfo->args[0].isnull = false;
	last = pg_sequence_last_value(fcinfo);
	return fcinfo->isnull ? 0 : DatumGetInt64(last);
}

/* Above that number, and in this node's part. */
static void lift(Oid sequence, int64 number)
{
	FormData_pg_sequence properties = properties_of(sequence);
	int64 first = properties.seqstart;
	int64 steps;

	if (properties.seqincrement != SEQUENCE_STEP || number < first)
		return;
	steps = (number - first) / SEQUENCE_STEP + 1;
	if (steps < (properties.seqmax - first) / SEQUENCE_STEP - MARGIN_STEPS)
		steps += MARGIN_STEPS;
	if (steps <= (properties.seqmax - first) / SEQUENCE_STEP)
		DirectFunctionCall2(setval_oid, ObjectIdGetDatum(sequence),
							Int64GetDatum(first + steps * SEQUENCE_STEP));
}

/* setval(), as a dump has it, may take a sequence out of its node's part. */
void sequences_note(const SequenceColumn *column, int64 number)
{
	int64 last = last_number(column->sequence);
	int64 start = properties_of(column->sequence).seqstart;
	int64 ahead = number - last;

	if (ahead > MARGIN_STEPS * SEQUENCE_STEP || (ahead > 0 && (number - start) % SEQUENCE_STEP == 0) ||
		(last != 0 && (last - start) % SEQUENCE_STEP != 0))
		lift(column->sequence, Max(number, last));
}

/* The largest number in its column; false: there is none, or no index that knows it. */
static bool find_largest(const SequenceColumn *column, int64 *largest)
{
	char *table = quote_qualified_identifier(REPLICATED_SCHEMA, get_rel_name(column->table));
	const char *name = quote_identifier(get_attname(column->table, column->column, false));
	bool is_null = true;

	SPI_execute(psprintf("SELECT FROM pg_catalog.pg_index WHERE indrelid OPERATOR(pg_catalog.=) %u "
						 "AND indkey[0] OPERATOR(pg_catalog.=) %d",
						 column->table, column->column),
				true, 1);
	if (SPI_processed == 0)
		return false;
	SPI_execute(psprintf("SELECT pg_catalog.max(%s)::pg_catalog.int8 FROM %s", name, table), true, 1);
	*largest = DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &is_null));
	return !is_null;
}

void sequences_lift_all(void)
{
	ListCell *cell;

	SPI_connect();
	foreach (cell, replicated_relations(RELKIND_SEQUENCE))
	{
		SequenceColumn column;
		int64 largest;

		if (find_column(lfirst_oid(cell), &column) && find_largest(&column, &largest) &&
			largest > last_number(column.sequence))
			lift(column.sequence, largest);
	}
	SPI_finish();
}
