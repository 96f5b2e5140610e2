/*
 * all_tables.c - keeps paxoskv's tables out of publications FOR ALL TABLES.
 *
 * A subscriber either lacks those tables or protects them, so it would stop at the first change.  PostgreSQL has no way to exempt a table, so
 * this filters both the list that a subscriber fetches and the stream of pgoutput.  A publication that names such a table or its schema still has it.
 */
#include "postgres.h"

#include "access/xlog_internal.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_publication.h"
#include "executor/executor.h"
#include "replication/decode.h"
#include "replication/logical.h"
#include "replication/pgoutput.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "store/catalog/store_tables.h"
#include "store/protect/protect.h"

static bool is_own_table(Oid table, Oid schema)
{
	return schema == get_namespace_oid(PAXOSKV_SCHEMA, true) &&
		   OidIsValid(getExtensionOfObject(RelationRelationId, table));
}

static bool is_named_by(Oid publication, Oid table)
{
	return list_member_oid(GetRelationPublications(table), publication) ||
		   list_member_oid(GetSchemaPublications(get_rel_namespace(table)), publication);
}

/* ---------------------------------------------------------------- the list */

/* In PostgreSQL 15, the function takes a single publication, and its rows do not have that. */
static bool is_row_omitted(FunctionCallInfo fcinfo, HeapTupleHeader row)
{
	bool is_null;
	Oid table = DatumGetObjectId(GetAttributeByName(row, "relid", &is_null));

	return is_own_table(table, get_rel_namespace(table)) &&
		   !is_named_by(HeapTupleHeaderGetNatts(row) > 3
							? DatumGetObjectId(GetAttributeByName(row, "pubid", &is_null))
							: get_publication_oid(text_to_cstring(PG_GETARG_TEXT_PP(0)), true),
						table);
}

Datum protect_list_published(PG_FUNCTION_ARGS)
{
	Datum row;

	do
		row = pg_get_publication_tables(fcinfo);
	while (!fcinfo->isnull && is_row_omitted(fcinfo, DatumGetHeapTupleHeader(row)));
	return row;
}

/* ---------------------------------------------------------------- the stream */

static OutputPluginCallbacks pgoutput;
static void (*next_decode[RM_N_BUILTIN_IDS])(LogicalDecodingContext *context, XLogRecordBuffer *record);

static bool is_change_omitted(const LogicalDecodingContext *context, Relation table)
{
	ListCell *cell;

	if (!is_own_table(RelationGetRelid(table), RelationGetNamespace(table)))
		return false;
	foreach (cell, ((const PGOutputData *) context->output_plugin_private)->publication_names)
		if (is_named_by(get_publication_oid(lfirst(cell), true), RelationGetRelid(table)))
			return false;
	return true;
}

static void send_change(LogicalDecodingContext *context, ReorderBufferTXN *transaction, Relation table,
						ReorderBufferChange *change)
{
	if (!is_change_omitted(context, table))
		pgoutput.change_cb(context, transaction, table, change);
}

static void send_truncate(LogicalDecodingContext *context, ReorderBufferTXN *transaction, int n_tables,
						  Relation tables[], ReorderBufferChange *change)
{
	Relation *kept = palloc(n_tables * sizeof(Relation));
	int n_kept = 0;

	for (int i = 0; i < n_tables; i++)
		if (!is_change_omitted(context, tables[i]))
			kept[n_kept++] = tables[i];
	pgoutput.truncate_cb(context, transaction, n_kept, kept, change);
}

/* pgoutput uses the same functions for a transaction that is still in progress. */
static void decode(LogicalDecodingContext *context, XLogRecordBuffer *record)
{
	if (context->callbacks.change_cb != send_change && !context->fast_forward &&
		strcmp(NameStr(context->slot->data.plugin), "pgoutput") == 0)
	{
		pgoutput = context->callbacks;
		context->callbacks.change_cb = context->callbacks.stream_change_cb = send_change;
		context->callbacks.truncate_cb = context->callbacks.stream_truncate_cb = send_truncate;
	}
	next_decode[XLogRecGetRmid(context->reader)](context, record);
}

/* Decoding gets its first snapshot at a list of running transactions or at a checkpoint, and so passes one of those before any change. */
void protect_filter_pgoutput(void)
{
	static const RmgrId managers[] = {RM_STANDBY_ID, RM_XLOG_ID};

	for (size_t i = 0; i < lengthof(managers); i++)
	{
		next_decode[managers[i]] = RmgrTable[managers[i]].rm_decode;
		RmgrTable[managers[i]].rm_decode = decode;
	}
}
