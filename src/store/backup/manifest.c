/*
 * manifest.c - writes the manifest of a backup, and checks one before a restore changes anything.
 *
 * A manifest is a row (command/row.h) of alternating names and values.  A name can occur more than once, and unknown ones are ignored.
 */
#include "postgres.h"

#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "store/backup/backup.h"
#include "libs/command/row.h"
#include "store/catalog/store_tables.h"
#include "store/catalog/system_catalogs.h"
#include "store/catalog/text_row.h"
#include "store/engine/engine.h"
#include "store/shared/settings.h"

/* A row has at most 65535 fields.  Schemas and extensions beyond this number are only checked when they are loaded. */
#define NAMES_MAX 10000

/* ---------------------------------------------------------------- writing */

static List *add(List *fields, const char *name, const char *value)
{
	return lappend(lappend(fields, pstrdup(name)), pstrdup(value));
}

List *manifest_add_all(List *fields, const char *name, const List *values)
{
	for (int i = 0; i < Min(list_length(values), NAMES_MAX); i++)
		fields = add(fields, name, list_nth(values, i));
	return fields;
}

static char *own_schema(void)
{
	return get_namespace_name(extension_schema(get_extension_oid(PAXOSKV_EXTENSION, false)));
}

/* Returns no element if the column is null. */
static List *database_column(const char *name)
{
	return catalog_query(
		psprintf("SELECT %s FROM pg_database WHERE datname = current_database() AND %s IS NOT NULL", name,
				 name),
		NULL);
}

List *manifest_describe(void)
{
	List *fields = NIL;

	fields = add(fields, "cluster_name", paxoskv_cluster_name);
	fields = add(fields, "node_id", psprintf("%d", paxoskv_node_id));
	fields = add(fields, "time", psprintf(INT64_FORMAT, GetCurrentTimestamp() + UNIX_EPOCH_US));
	fields = add(fields, "postgres", PG_MAJORVERSION);
	fields = manifest_add_all(fields, "locale", database_column("datcollate"));
	fields = manifest_add_all(fields, "ctype", database_column("datctype"));
	fields = manifest_add_all(fields, "locale_provider", database_column("datlocprovider"));
	fields = manifest_add_all(fields, "provider_locale",
							  database_column(PG_MAJORVERSION_NUM >= 17 ? "datlocale" : "daticulocale"));
	fields = add(fields, "collation", catalog_locale());
	return add(fields, "functions_in", own_schema());
}

StringInfo manifest_make(List *fields, TableSize size)
{
	StringInfo row = makeStringInfo();

	fields = add(fields, "table_bytes", psprintf(UINT64_FORMAT, size.rows));
	fields = add(fields, "disk_bytes", psprintf(UINT64_FORMAT, size.rows + size.indexes));
	text_row_append(row, fields);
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

/* Grants, views and defaults name paxoskv's functions with their schema. */
static void check_own_schema(const char *name)
{
	if (strcmp(name, own_schema()) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("the backup needs extension \"%s\" in schema \"%s\"", PAXOSKV_EXTENSION, name),
						errdetail("This node has it in schema \"%s\".", own_schema()),
						errhint("Set up the new cluster with CREATE EXTENSION %s SCHEMA %s.",
								PAXOSKV_EXTENSION, quote_identifier(name))));
}

void manifest_refuse_role(const char *name)
{
	ereport(ERROR, (errcode(ERRCODE_OBJECT_IN_USE), errmsg("cannot restore the backup as role \"%s\"", name),
					errdetail("The backup has a role of that name, which is not a superuser."),
					errhint("Connect as another superuser.")));
}

/* Rows are loaded into their partitions, and past their constraints, without being checked again. */
static void check_collation(const char *collation)
{
	if (strcmp(collation, catalog_locale()) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("the backup is of a database with a different locale"),
						errdetail("The backup has \"%s\", and this database has \"%s\".", collation,
								  catalog_locale()),
						errhint("Create the new cluster's databases with the locale settings that \"paxosctl "
								"backup --list\" shows.")));
}

static void check_field(const char *name, const char *value, bool has_schemas)
{
	if (strcmp(name, "postgres") == 0)
		check_version(value);
	else if (strcmp(name, "disk_bytes") == 0)
		disk_check_capacity(strtou64(value, NULL, 10));
	else if (strcmp(name, "functions_in") == 0 && has_schemas)
		check_own_schema(value);
	else if (strcmp(name, "collation") == 0 && has_schemas)
		check_collation(value);
	foreach_engine (engine, check_manifest)
		engine->check_manifest(name, value);
}

void manifest_check(const char *payload, uint32 length)
{
	bool has_schemas = false;
	List *fields;

	if (!row_is_whole(payload, length) || list_member_ptr(fields = text_row_read(payload), NULL))
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("the backup's manifest is malformed")));
	for (int i = 0; i < list_length(fields); i += 2)
		has_schemas |= strcmp(list_nth(fields, i), "schema") == 0;
	for (int i = 0; i + 1 < list_length(fields); i += 2)
		check_field(list_nth(fields, i), list_nth(fields, i + 1), has_schemas);
}
