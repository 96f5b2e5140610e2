/*
 * manifest.c - writes the manifest of a backup, and checks one before a restore changes anything.
 *
 * A manifest is a row (command/row.h) of alternating names and values.  A name can occur more than once, and unknown ones are ignored.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "store/backup/backup.h"
#include "libs/command/row.h"
#include "store/catalog/store_tables.h"
#include "store/catalog/text_row.h"
#include "store/legacy/table_engines.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- writing */

static List *add(List *fields, const char *name, const char *value)
{
	return lappend(lappend(fields, pstrdup(name)), pstrdup(value));
}

List *manifest_describe(void)
{
	List *fields = NIL;

	fields = add(fields, "cluster_name", paxoskv_cluster_name);
	fields = add(fields, "node_id", psprintf("%d", paxoskv_node_id));
	fields = add(fields, "time", psprintf(INT64_FORMAT, GetCurrentTimestamp() + UNIX_EPOCH_US));
	return add(fields, "postgres", PG_MAJORVERSION);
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

void backup_refuse_tables(void)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("the backup has tables that only paxoskv 0.7.0 can restore"),
					errhint("Convert it with paxoskv-convert, as described under " LEAVING_THE_ENGINES ".")));
}

static void check_field(const char *name, const char *value)
{
	if (strcmp(name, "postgres") == 0)
		check_version(value);
	else if (strcmp(name, "disk_bytes") == 0)
		disk_check_capacity(strtou64(value, NULL, 10));
	else if (strcmp(name, "schema") == 0)
		backup_refuse_tables();
}

void manifest_check(const char *payload, uint32 length)
{
	List *fields;

	if (!row_is_whole(payload, length) || list_member_ptr(fields = text_row_read(payload), NULL))
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("the backup's manifest is malformed")));
	for (int i = 0; i + 1 < list_length(fields); i += 2)
		check_field(list_nth(fields, i), list_nth(fields, i + 1));
}
