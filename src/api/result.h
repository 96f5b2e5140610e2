/*
 * result.h - builds the rows that SQL functions return.
 */
#ifndef PAXOSKV_API_RESULT_H
#define PAXOSKV_API_RESULT_H

#include "postgres.h"

#include "access/attnum.h"
#include "access/tupdesc.h"
#include "catalog/pg_type.h"

#include "client/client.h"

/* A row being filled, column by column. */
typedef struct RowBuilder
{
	Datum *values;
	bool *nulls;
	int n; /* columns filled */
} RowBuilder;

extern void row_add_null(RowBuilder *row);
extern void row_add_bool(RowBuilder *row, bool value);
extern void row_add_int32(RowBuilder *row, uint32 value);
extern void row_add_int64(RowBuilder *row, uint64 value);
/* NULL where the value is 0: none. */
extern void row_add_int32_or_null(RowBuilder *row, uint32 value);
extern void row_add_int64_or_null(RowBuilder *row, uint64 value);
/* NULL where the text is empty. */
extern void row_add_text_or_null(RowBuilder *row, const char *value);
extern void row_add_bytes_as_text(RowBuilder *row, const char *bytes, uint32 length);
/* 'round.priority.node', which sorts by eye; NULL for none. */
extern void row_add_ballot(RowBuilder *row, struct paxos_ballot ballot);
/* 32 hexadecimal digits; NULL where all bytes are zero. */
extern void row_add_id(RowBuilder *row, struct paxos_id id);
extern char *show_hex(const uint8 *bytes, int n); /* palloc'd */
extern void row_add_hex(RowBuilder *row, const uint8 *bytes, int n);

/* ---------------------------------------------------------------- type paxoskv.key_value */

/*
 * The composite type paxoskv.key_value, which reads give.
 */

#define KEY_VALUE_COLUMNS 6

/* What column of paxoskv.kv each column shows, and its type. */
extern const AttrNumber key_value_columns[KEY_VALUE_COLUMNS];
extern const Oid key_value_types[KEY_VALUE_COLUMNS];

/*
 * Somebody may have altered the type: columns of his own behind ours are harmless, and null.  Ours must not be
 * misread: sql_is_key_value() is false then, sql_check_key_value() raises 42804.
 */
extern bool sql_is_key_value(TupleDesc descriptor);
extern void sql_check_key_value(TupleDesc descriptor);

#endif /* PAXOSKV_API_RESULT_H */
