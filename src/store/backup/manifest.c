/*
 * manifest.c - writes the manifest of a backup, and checks one before a restore changes anything.
 *
 * A manifest is a row (command/row.h) of alternating names and values.  A name can occur more than once, and unknown ones are ignored.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "store/backup/backup.h"
#include "libs/command/row.h"
#include "engines/logical/objects.h"
#include "engines/logical/spool.h"
#include "serving/term/term.h"
#include "engines/rows/table.h"
#include "store/shared/settings.h"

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

static List *ordinary_roles(void)
{
	List *names = NIL;
	ListCell *cell;

	foreach (cell, objects_names(LISTED_ROLE))
		if (!superuser_arg(get_role_oid(lfirst(cell), true)))
			names = lappend(names, lfirst(cell));
	return names;
}

List *manifest_describe(void)
{
	List *fields = NIL;

	fields = add(fields, "cluster_name", paxoskv_cluster_name);
	fields = add(fields, "node_id", psprintf("%d", paxoskv_node_id));
	fields = add(fields, "time", psprintf(INT64_FORMAT, GetCurrentTimestamp() + UNIX_EPOCH_US));
	fields = add(fields, "postgres", PG_MAJORVERSION);
	fields = add_all(fields, "locale", database_column("datcollate"));
	fields = add_all(fields, "ctype", database_column("datctype"));
	fields = add_all(fields, "locale_provider", database_column("datlocprovider"));
	fields = add_all(fields, "provider_locale",
					 database_column(PG_MAJORVERSION_NUM >= 17 ? "datlocale" : "daticulocale"));
	fields = add(fields, "collation", term_own_locale());
	fields = add(fields, "functions_in", own_schema());
	fields = add_all(fields, "role", ordinary_roles());
	fields = add_all(fields, "schema", objects_names(LISTED_SCHEMA));
	return add_all(fields, "extension", objects_names(LISTED_EXTENSION));
}

StringInfo manifest_make(List *fields, TableSize size)
{
	StringInfo row;

	fields = add(fields, "table_bytes", psprintf(UINT64_FORMAT, size.rows));
	fields = add(fields, "disk_bytes", psprintf(UINT64_FORMAT, size.rows + size.indexes));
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

static void check_is_available(const char *name)
{
	if (catalog_query("SELECT name FROM pg_available_extensions WHERE name = $1", name) == NIL)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("the backup needs extension \"%s\", which is not available", name),
						errhint("Install its package on every node.")));
}

static void check_extension(const char *name)
{
	check_is_available(name);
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
	if (strcmp(collation, term_own_locale()) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("the backup is of a database with a different locale"),
						errdetail("The backup has \"%s\", and this database has \"%s\".", collation,
								  term_own_locale()),
						errhint("Create the new cluster's databases with the locale settings that \"paxosctl "
								"backup --list\" shows.")));
}

static void check_field(const char *name, const char *value, bool has_schemas)
{
	if (strcmp(name, "postgres") == 0)
		check_version(value);
	else if (strcmp(name, "disk_bytes") == 0)
		disk_check_capacity(strtou64(value, NULL, 10));
	else if (strcmp(name, "extension") == 0)
		check_extension(value);
	else if (strcmp(name, "past_extension") == 0)
		check_is_available(value);
	else if (strcmp(name, "schema") == 0)
		check_schema(value);
	else if (strcmp(name, "role") == 0 && get_role_oid(value, true) == GetUserId())
		manifest_refuse_role(value);
	else if (strcmp(name, "functions_in") == 0 && has_schemas)
		check_own_schema(value);
	else if (strcmp(name, "collation") == 0 && has_schemas)
		check_collation(value);
}

void manifest_check(const char *payload, uint32 length)
{
	bool has_schemas = false;
	List *fields;

	if (!row_is_whole(payload, length) || list_member_ptr(fields = step_fields(payload, length, 0), NULL))
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("the backup's manifest is malformed")));
	for (int i = 0; i < list_length(fields); i += 2)
		has_schemas |= strcmp(list_nth(fields, i), "schema") == 0;
	for (int i = 0; i + 1 < list_length(fields); i += 2)
		check_field(list_nth(fields, i), list_nth(fields, i + 1), has_schemas);
}
