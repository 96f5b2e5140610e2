/*
 * result.h - builds the rows that SQL functions return.
 */
#ifndef PAXOSKV_API_RESULT_H
#define PAXOSKV_API_RESULT_H

#include "postgres.h"

#include "access/attnum.h"
#include "access/tupdesc.h"
#include "catalog/pg_type.h"
#include "fmgr.h"

#include "store/client/client.h"
#include "store/client/deferred_writes.h"
#include "store/shards/route.h"

/* A row that is filled in one column at a time. */
typedef struct RowBuilder
{
	Datum *values;
	bool *nulls;
	int n; /* number of columns filled so far */
} RowBuilder;

/* Returns the blessed descriptor of the composite type that the called function returns. */
extern TupleDesc sql_result_type(FunctionCallInfo fcinfo);

/* A function that returns a single row allocates it, adds every column, and returns row_as_result(). */
extern RowBuilder row_begin(int n_columns);
extern Datum row_as_result(const RowBuilder *row, FunctionCallInfo fcinfo);
/* A function that has called InitMaterializedSRF() adds each row with this. */
extern void row_put(FunctionCallInfo fcinfo, const RowBuilder *row);

extern void row_add(RowBuilder *row, Datum value);
extern void row_add_null(RowBuilder *row);
extern void row_add_bool(RowBuilder *row, bool value);
extern void row_add_int32(RowBuilder *row, uint32 value);
extern void row_add_int64(RowBuilder *row, uint64 value);
/* These add NULL if the value is 0. */
extern void row_add_int32_or_null(RowBuilder *row, uint32 value);
extern void row_add_int64_or_null(RowBuilder *row, uint64 value);
/* Adds NULL if the string is empty. */
extern void row_add_text_or_null(RowBuilder *row, const char *value);
extern void row_add_bytes_as_text(RowBuilder *row, const char *bytes, uint32 length);
/* Adds 'round.priority.node', with the most significant field first, or NULL for the zero ballot. */
extern void row_add_ballot(RowBuilder *row, struct paxos_ballot ballot);
/* Adds 32 hexadecimal digits, or NULL if all bytes are zero. */
extern void row_add_id(RowBuilder *row, struct paxos_id id);
extern char *show_hex(const uint8 *bytes, int n); /* the result is palloc'd */
extern void row_add_hex(RowBuilder *row, const uint8 *bytes, int n);

/* ---------------------------------------------------------------- type paxoskv.key_value */

/* The read functions return rows of this composite type. */
#define KEY_VALUE_COLUMNS 6

/* For each attribute, the column of paxoskv.kv that it comes from, and its type. */
extern const AttrNumber key_value_columns[KEY_VALUE_COLUMNS];
extern const Oid key_value_types[KEY_VALUE_COLUMNS];

/* Fills in those columns of paxoskv.kv, palloc'd, from a row that another shard has sent. */
extern void sql_columns_of_shard_row(Datum *columns, TextArgument partition, const ShardKeyValue *row);
/* The same from a deferred write of this transaction.  Whatever only COMMIT decides is null. */
extern void sql_columns_of_own_write(Datum *columns, bool *nulls, TextArgument partition,
									 const OwnWrite *write);

/*
 * The type may have been changed with ALTER TYPE.  Attributes added after ours are harmless, and are returned as NULL.
 * If one of ours has changed, sql_is_key_value() returns false and sql_check_key_value() raises 42804.
 */
extern bool sql_is_key_value(TupleDesc descriptor);
extern void sql_check_key_value(TupleDesc descriptor);

#endif /* PAXOSKV_API_RESULT_H */
