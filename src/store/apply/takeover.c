/*
 * takeover.c - replaces what belongs to the old cluster in a restored state: leases, locks and membership (Z2).
 */
#include "postgres.h"

#include "executor/spi.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "base/physical_files.h"
#include "store/apply/worker.h"
#include "store/catalog/kv_lookup.h"
#include "store/catalog/policy_rows.h"
#include "libs/command/shards.h"
#include "store/shards/state/state.h"
#include "store/shared/backup_board.h"
#include "store/shared/settings.h"
#include "store/shared/clock.h"

typedef struct Key
{
	char *name;
	char *value;
	uint64 revision;
} Key;

static List *keys_of(const char *partition)
{
	MemoryContext context = CurrentMemoryContext;
	const char *sql = psprintf(
		"SELECT key, coalesce(value, ''), revision FROM paxoskv.kv WHERE partition OPERATOR(pg_catalog.=) %s",
		quote_literal_cstr(partition));
	List *keys = NIL;

	SPI_connect();
	if (SPI_execute(sql, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read partition \"%s\"", partition);
	MemoryContextSwitchTo(context);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		HeapTuple row = SPI_tuptable->vals[i];
		Key *key = palloc(sizeof(*key));

		*key = (Key){SPI_getvalue(row, SPI_tuptable->tupdesc, 1), SPI_getvalue(row, SPI_tuptable->tupdesc, 2),
					 strtou64(SPI_getvalue(row, SPI_tuptable->tupdesc, 3), NULL, 10)};
		keys = lappend(keys, key);
	}
	SPI_finish();
	return keys;
}

/* ---------------------------------------------------------------- this cluster's own keys */

/* The file has the name and the value of each key, each with its terminating zero byte. */
void takeover_create_marker(const List *own_keys)
{
	FILE *file = AllocateFile(RESTORE_MARKER_FILE ".tmp", PG_BINARY_W);
	ListCell *cell;

	foreach (cell, file != NULL ? own_keys : NIL)
	{
		const Key *key = lfirst(cell);

		(void) fwrite(key->name, 1, strlen(key->name) + 1, file);
		(void) fwrite(key->value, 1, strlen(key->value) + 1, file);
	}
	if (file == NULL || ferror(file) || FreeFile(file) != 0)
		ereport(ERROR, (errcode_for_file_access(),
						errmsg("could not write file \"%s\": %m", RESTORE_MARKER_FILE ".tmp")));
	(void) durable_rename(RESTORE_MARKER_FILE ".tmp", RESTORE_MARKER_FILE, ERROR);
}

static char *read_string(FILE *file)
{
	StringInfo text = makeStringInfo();
	int byte;

	while ((byte = getc(file)) > 0)
		appendStringInfoChar(text, (char) byte);
	return byte == 0 ? text->data : NULL;
}

static List *keys_in_marker(void)
{
	FILE *file = AllocateFile(RESTORE_MARKER_FILE, PG_BINARY_R);
	List *keys = NIL;
	Key key = {0};

	while (file != NULL && (key.name = read_string(file)) != NULL && (key.value = read_string(file)) != NULL)
		keys = lappend(keys, memcpy(palloc(sizeof(key)), &key, sizeof(key)));
	if (file == NULL || ferror(file))
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not read file \"%s\": %m", RESTORE_MARKER_FILE)));
	FreeFile(file);
	return keys;
}

/*
 * Their values begin with the cluster's ID (command/members.h), except for the cluster version.  After an interrupted restore, the
 * table has the backup's keys.
 */
List *takeover_save_own_keys(const struct paxos_config *config)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	char *id = shard_cluster_id_text(&config->cluster_id);
	List *own = NIL;
	ListCell *cell;

	foreach (cell, access(RESTORE_MARKER_FILE, F_OK) == 0 ? keys_in_marker() : keys_of(MEMBERS_PARTITION))
		if (strncmp(((Key *) lfirst(cell))->value, id, strlen(id)) == 0 ||
			strncmp(((Key *) lfirst(cell))->name, VERSION_PREFIX, strlen(VERSION_PREFIX)) == 0)
			own = lappend(own, lfirst(cell));
	MemoryContextSwitchTo(context);
	return own;
}

/* ---------------------------------------------------------------- the changes */

static void add(StringInfo operations, struct operation operation)
{
	appendBinaryStringInfo(operations, (char *) &operation, sizeof(operation));
}

static void add_delete(StringInfo operations, const char *partition, const char *key)
{
	add(operations, (struct operation){.kind = OPERATION_DELETE,
									   .partition = partition,
									   .partition_length = (uint16) strlen(partition),
									   .key = key,
									   .key_length = (uint32) strlen(key)});
}

/* K5: the key goes with its lease, unless it has since been written without it.  command/leases.h describes the row. */
static void delete_attached_key(StringInfo operations, const Key *attachment)
{
	char *rest;
	unsigned long length = strtoul(attachment->value, &rest, 10);
	uint64 revision;
	char *partition;

	if (*rest++ != ':' || length > strlen(rest))
		elog(ERROR, "key \"%s\" of a lease is malformed", attachment->name);
	partition = pnstrdup(rest, length);
	(void) lookup_text(partition, rest + length, &revision);
	if (revision == attachment->revision)
		add_delete(operations, partition, rest + length);
}

static void end_leases(StringInfo operations)
{
	ListCell *cell;

	foreach (cell, keys_of(LEASES_PARTITION))
	{
		const Key *key = lfirst(cell);

		/* K12: keys with a TTL keep their age. */
		if (strcmp(key->name, LEASES_CLOCK) == 0 || strncmp(key->name, "mark/", strlen("mark/")) == 0)
			continue;
		if (strncmp(key->name, "key/", strlen("key/")) == 0)
			delete_attached_key(operations, key);
		add_delete(operations, LEASES_PARTITION, key->name);
	}
}

static void forget_commits(StringInfo operations)
{
	ListCell *cell;

	foreach (cell, keys_of(COMMITS_PARTITION))
		add_delete(operations, COMMITS_PARTITION, ((Key *) lfirst(cell))->name);
}

static void replace_cluster_keys(StringInfo operations, const List *own_keys)
{
	ListCell *cell;

	foreach (cell, keys_of(MEMBERS_PARTITION))
	{
		const Key *key = lfirst(cell);

		/*
		 * The policy, the version and the age of request IDs belong to the data.  So do a shard's ranges, although it
		 * is detached now (N14).
		 */
		if (strncmp(key->name, POLICY_PREFIX, strlen(POLICY_PREFIX)) == 0 ||
			strncmp(key->name, VERSION_PREFIX, strlen(VERSION_PREFIX)) == 0 ||
			strcmp(key->name, OLD_REQUESTS_KEY) == 0 ||
			strncmp(key->name, SHARD_PREFIX, strlen(SHARD_PREFIX)) == 0)
			continue;
		add_delete(operations, MEMBERS_PARTITION, key->name);
	}
	foreach (cell, own_keys)
		add(operations,
			policy_operation(OPERATION_PUT, ((Key *) lfirst(cell))->name, ((Key *) lfirst(cell))->value));
}

void takeover_state(ApplyState *state, const struct paxos_config *config, const List *own_keys)
{
	StringInfoData operations;

	initStringInfo(&operations);
	/* Unlike a backup, an upgraded server has the old cluster's final state, so what that has promised to clients still holds. */
	if (access(UPGRADED_FILE, F_OK) != 0)
	{
		end_leases(&operations);
		forget_commits(&operations);
	}
	replace_cluster_keys(&operations, own_keys);
	state->applied = config->base.slot;
	state->config = *config;
	state->sessions.n = 0;
	apply_own(state, (struct operation *) operations.data, operations.len / (int) sizeof(struct operation),
			  GetCurrentTimestamp() + UNIX_EPOCH_US);
}
