/*
 * skipped.c - sets aside what cannot be run during paxos_recover() (M32) or a restore (Z7).
 *
 * A transaction is skipped as a whole.  Its steps are saved as JSON in paxoskv.displaced_rows by the transaction that takes them from the
 * queue, so no crash can lose them.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/namespace.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "libs/command/row.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/replay/parts.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/replay/skipped.h"
#include "store/shared/workers.h"

typedef struct Skipping
{
	uint64 slot;
	uint64 n_steps;
	MemoryContext step_memory;
	StringInfoData table; /* of the row steps */
	bool has_unique_key;
} Skipping;

/* ---------------------------------------------------------------- the table */

/* No user's code runs here, so the worker can have the loader's exemptions (M16). */
static void run(const char *sql)
{
	Assert(worker_kind == WORKER_SCHEMA_REPLAY);
	worker_kind = WORKER_SNAPSHOT_LOADER;
	PG_TRY();
	{
		SPI_connect();
		if (SPI_execute(sql, false, 0) < 0)
			elog(ERROR, "could not write to paxoskv.displaced_rows");
		SPI_finish();
	}
	PG_FINALLY();
	{
		worker_kind = WORKER_SCHEMA_REPLAY;
	}
	PG_END_TRY();
}

static void save(Skipping *skipping, const char *relation, const char *members)
{
	char *data = psprintf("{\"step\": " UINT64_FORMAT ", %s}", skipping->n_steps++, members);

	if (!OidIsValid(get_relname_relid("displaced_rows", get_namespace_oid(PAXOSKV_SCHEMA, false))))
		run(CREATE_DISPLACED_ROWS);
	run(psprintf("INSERT INTO paxoskv.displaced_rows VALUES (now(), " UINT64_FORMAT ", %s, %s)",
				 skipping->slot, relation != NULL ? quote_literal_cstr(relation) : "NULL",
				 quote_literal_cstr(data)));
}

static const char *json_of_text(const char *text)
{
	StringInfo json = makeStringInfo();

	if (text == NULL)
		return "null";
	escape_json(json, text);
	return json->data;
}

/* An empty object stands for a value that an update has not changed. */
static const char *json_of_row(const char *row, uint32 length)
{
	List *fields = step_fields(row, length, 0);
	struct row_reader reader = row_open(row);
	StringInfo json = makeStringInfo();
	ListCell *cell;

	foreach (cell, fields)
		appendStringInfo(json, "%s%s", json->len > 0 ? ", " : "",
						 row_next(&reader).format == ROW_UNCHANGED ? "{}" : json_of_text(lfirst(cell)));
	return psprintf("[%s]", json->data);
}

static void save_reason(Skipping *skipping, uint64 recovery, const char *reason)
{
	Assert(skipping->n_steps == 0);
	save(skipping, NULL,
		 psprintf("\"recovery\": " UINT64_FORMAT ", \"error\": %s", recovery, json_of_text(reason)));
	ereport(recovery != 0 ? LOG : WARNING,
			(errmsg("paxoskv is skipping a transaction of the primary: %s", reason),
			 errhint("Its changes are in table paxoskv.displaced_rows, under slot " UINT64_FORMAT ".",
					 skipping->slot)));
}

/* ---------------------------------------------------------------- steps */

static void save_ddl(Skipping *skipping, const List *fields)
{
	save(skipping, NULL,
		 psprintf("\"sql\": %s, \"role\": %s", json_of_text(list_nth(fields, DDL_SQL)),
				  json_of_text(list_nth(fields, DDL_ROLE))));
}

static const char *describe_row(const Skipping *skipping, enum step_kind kind, const char *payload,
								uint32 length)
{
	uint32 start = kind == STEP_UPDATE ? 4 : skipping->has_unique_key ? 0 : STEP_HASH_BYTES;
	uint32 key_length;

	if (kind == STEP_INSERT)
		return psprintf("\"insert\": %s", json_of_row(payload, length));
	if (length < start)
		step_refuse_malformed();
	if (kind == STEP_DELETE)
		return psprintf("\"delete\": %s",
						length > start ? json_of_row(payload + start, length - start) : "[]");
	if ((key_length = get_u32((const uint8 *) payload)) > length - start)
		step_refuse_malformed();
	return psprintf("\"update\": %s, \"to\": %s", json_of_row(payload + start, key_length),
					json_of_row(payload + start + key_length, length - start - key_length));
}

static const char *table_name(const List *fields)
{
	if (list_member_ptr(fields, NULL))
		step_refuse_malformed();
	return quote_qualified_identifier(linitial(fields), lsecond(fields));
}

static void save_step(void *argument, enum step_kind kind, const char *payload, uint32 length)
{
	Skipping *skipping = argument;
	MemoryContext context = MemoryContextSwitchTo(skipping->step_memory);

	if (kind == STEP_TABLE)
	{
		List *fields = step_fields(payload, length, 4);

		resetStringInfo(&skipping->table);
		appendStringInfoString(&skipping->table, table_name(fields));
		skipping->has_unique_key = strcmp(lfourth(fields), "unique") == 0;
	}
	else if (kind == STEP_INSERT || kind == STEP_UPDATE || kind == STEP_DELETE)
		save(skipping, skipping->table.data, describe_row(skipping, kind, payload, length));
	else if (kind == STEP_DDL)
		save_ddl(skipping, step_fields(payload, length, DDL_FIELDS));
	else if (kind == STEP_EMPTY)
		save(skipping, table_name(list_truncate(step_fields(payload, length, 2), 2)), "\"truncate\": true");
	else if (kind != STEP_SEQUENCE ||
			 !sequence_salvage_position(step_fields(payload, length, SEQUENCE_MODE + 1)))
		save(skipping, NULL,
			 psprintf("\"kind\": %s, \"fields\": %s", json_of_text(psprintf("%c", kind)),
					  row_is_whole(payload, length) ? json_of_row(payload, length)
													: json_of_text(step_hex(payload, length))));
	MemoryContextSwitchTo(context);
	MemoryContextReset(skipping->step_memory);
}

void skip_statement(const char *sql, const ErrorData *error)
{
	save(&(Skipping){0}, NULL,
		 psprintf("\"error\": %s, \"sql\": %s", json_of_text(error->message), json_of_text(sql)));
}

void skip_row(const char *relation, const char *row, uint32 length, const ErrorData *error)
{
	save(&(Skipping){0}, relation,
		 psprintf("\"error\": %s, \"insert\": %s", json_of_text(error->message), json_of_row(row, length)));
}

/* ---------------------------------------------------------------- transactions */

void skip_transaction(uint64 slot, uint64 recovery, const char *reason)
{
	Relation queue = replay_queue_open(RowExclusiveLock);
	Skipping skipping = {.slot = slot};
	StringInfo pending = makeStringInfo();

	Assert(slot < recovery || recovery == 0);
	skipping.step_memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv step", ALLOCSET_DEFAULT_SIZES);
	initStringInfo(&skipping.table);
	save_reason(&skipping, recovery, reason);
	parts_cut_through(queue, 0, slot, pending, save_step, &skipping);
	replay_queue_remove(queue, slot);
	table_close(queue, NoLock);
}

/* Its step has left the queue, and is the last one of the history (M26). */
void skip_pending_index(uint64 recovery, const char *reason)
{
	Skipping skipping = {.slot = recovery};
	List *fields = history_last_ddl();

	if (fields == NIL)
		return;
	save_reason(&skipping, recovery, reason);
	save_ddl(&skipping, fields);
	history_clear();
}
