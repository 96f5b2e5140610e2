/*
 * manifest.c - writes the manifest of a backup, and checks one before a restore changes anything.
 *
 * A manifest is a row (command/row.h) of alternating names and values.  A name can occur more than once, and unknown ones are ignored.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/namespace.h"
#include "commands/extension.h"
#include "storage/bufmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "backup/backup.h"
#include "command/row.h"
#include "replicated/primary/objects.h"
#include "replicated/primary/spool.h"
#include "replicated/table.h"
#include "shared/settings.h"

/* A row has at most 65535 fields.  Schemas and extensions beyond this number are only checked when they are loaded. */
#define NAMES_MAX 10000

/* ---------------------------------------------------------------- writing */

static List *add(List *fields, const char *name, const char *value)
{
	return lappend(lappend(fields, pstrdup(name)), pstrdup(value));
}

static List *add_all(List *fields, const char *name, const List *values)
{
	for (int i = 0; i < Min(list_length(values), NAMES_MAX); i++)
		fields = add(fields, name, list_nth(values, i));
	return fields;
}

static uint64 size_of(Oid id)
{
	Relation relation = table_open(id, AccessShareLock);
	uint64 bytes = (uint64) RelationGetNumberOfBlocks(relation) * BLCKSZ;

	if (OidIsValid(relation->rd_rel->reltoastrelid))
		bytes += size_of(relation->rd_rel->reltoastrelid);
	table_close(relation, AccessShareLock);
	return bytes;
}

StringInfo manifest_make(const List *relations)
{
	uint64 bytes = size_of(store_relation_id("kv"));
	List *fields = NIL;
	StringInfo row;
	ListCell *cell;

	foreach (cell, relations)
		bytes += size_of(lfirst_oid(cell));
	fields = add(fields, "cluster_name", paxoskv_cluster_name);
	fields = add(fields, "node_id", psprintf("%d", paxoskv_node_id));
	fields = add(fields, "time", psprintf(INT64_FORMAT, GetCurrentTimestamp() + UNIX_EPOCH_US));
	fields = add(fields, "postgres", PG_MAJORVERSION);
	fields = add(fields, "table_bytes", psprintf(UINT64_FORMAT, bytes));
	fields =
		add_all(fields, "locale",
				catalog_query("SELECT datcollate FROM pg_database WHERE datname = current_database()", NULL));
	fields = add_all(fields, "schema", objects_names(LISTED_SCHEMA));
	fields = add_all(fields, "extension", objects_names(LISTED_EXTENSION));
	row = step_of_fields(STEP_OBJECT, fields);
	row->data += STEP_HEADER_BYTES;
	row->len -= STEP_HEADER_BYTES;
	return row;
}

/* ---------------------------------------------------------------- checking */

static void check_version(const char *major)
{
	if (atoi(major) > PG_MAJORVERSION_NUM)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot restore a backup of PostgreSQL %d on PostgreSQL %s", atoi(major),
							   PG_MAJORVERSION),
						errhint("Restore it into a cluster that runs version %d or later.", atoi(major))));
}

static void check_extension(const char *name)
{
	if (catalog_query("SELECT name FROM pg_available_extensions WHERE name = $1", name) == NIL)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("the backup needs extension \"%s\", which is not available", name),
						errhint("Install its package on every node.")));
	if (OidIsValid(get_extension_oid(name, true)) && !objects_contain(LISTED_EXTENSION, name))
		ereport(ERROR, (errcode(ERRCODE_DUPLICATE_OBJECT),
						errmsg("the backup has extension \"%s\", which already exists on this node", name),
						errhint("Drop it on every node. The restore creates it again.")));
}

static void check_schema(const char *name)
{
	Oid schema = get_namespace_oid(name, true);
	List *objects;

	/* A replicated schema is either empty, or holds part of an interrupted restore. */
	if (!OidIsValid(schema) || objects_contain(LISTED_SCHEMA, name) || schema == replicated_schema())
		return;
	objects = objects_in_schema(schema);
	if (objects != NIL)
		ereport(ERROR, (errcode(ERRCODE_DUPLICATE_SCHEMA),
						errmsg("the backup has schema \"%s\", but this node has its own objects in it", name),
						errdetail("One of them is %s.", getObjectDescription(linitial(objects), false)),
						errhint("Drop them, or move them to another schema, on every node.")));
}

void manifest_check(const char *payload, uint32 length)
{
	List *fields;

	if (!row_is_whole(payload, length) || list_member_ptr(fields = step_fields(payload, length, 0), NULL))
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("the backup's manifest is malformed")));
	for (int i = 0; i + 1 < list_length(fields); i += 2)
	{
		const char *name = list_nth(fields, i);
		const char *value = list_nth(fields, i + 1);

		if (strcmp(name, "postgres") == 0)
			check_version(value);
		else if (strcmp(name, "extension") == 0)
			check_extension(value);
		else if (strcmp(name, "schema") == 0)
			check_schema(value);
	}
}
