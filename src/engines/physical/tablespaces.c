/*
 * tablespaces.c - keeps this node's links in pg_tblspc in line with the cluster's tablespaces.
 *
 * A tablespace can have another directory on each node.  PostgreSQL also leaves links behind that belong to no tablespace, which would keep
 * pg_rewind from working.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "catalog/pg_tablespace.h"
#include "commands/tablespace.h"
#include "common/relpath.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/syscache.h"

#include "engines/physical/data_files.h"
#include "engines/physical/tablespaces.h"
#include "store/shared/settings.h"

/* Returns the paths of the links that lead to that directory. */
static List *links_to(const char *location)
{
	List *links = NIL;
	ListCell *cell;

	foreach (cell, file_names_in(TABLESPACES))
	{
		char *link = file_join(TABLESPACES, lfirst(cell));
		const char *target = file_link_target(link);

		if (target != NULL && strcmp(target, location) == 0)
			links = lappend(links, link);
	}
	return links;
}

/* Whether another server keeps a tablespace in that directory, as when several nodes share a machine. */
static bool is_taken(const char *location)
{
	return links_to(location) == NIL && file_exists(file_join(location, TABLESPACE_VERSION_DIRECTORY));
}

char *tablespace_locate(Oid tablespace, const char *path)
{
	char *location = file_link_target(psprintf(TABLESPACES "/%u", tablespace));

	return location != NULL ? location : is_taken(path) ? NULL : pstrdup(path);
}

bool tablespaces_share_directory(void)
{
	ListCell *cell;

	foreach (cell, file_names_in(TABLESPACES))
	{
		char *location = file_link_target(file_join(TABLESPACES, lfirst(cell)));

		if (location != NULL && list_length(links_to(location)) > 1)
			return true;
	}
	return false;
}

/* ---------------------------------------------------------------- on the primary */

/* Only an empty one is dropped, because files would mean that the catalog is damaged.  The record makes the standbys drop theirs. */
static void drop_if_empty(xl_tblspc_drop_rec drop, const char *link)
{
	if (rmdir(file_join(link, TABLESPACE_VERSION_DIRECTORY)) != 0 && errno != ENOENT)
		return;
	XLogBeginInsert();
	XLogRegisterData((char *) &drop, sizeof(drop));
	XLogFlush(XLogInsert(RM_TBLSPC_ID, XLOG_TBLSPC_DROP));
	file_remove_tree(link);
	ereport(LOG, (errmsg("paxoskv has removed \"%s\", which belongs to no tablespace", link)));
}

void tablespaces_drop_aborted(void)
{
	ListCell *cell;

	/* CREATE TABLESPACE holds a conflicting lock until it has committed. */
	if (!ConditionalLockRelationOid(TableSpaceRelationId, ShareLock))
		return;
	foreach (cell, file_names_in(TABLESPACES))
	{
		Oid tablespace = atooid(lfirst(cell));
		const char *link = psprintf(TABLESPACES "/%u", tablespace);

		if (file_link_target(link) != NULL &&
			!SearchSysCacheExists1(TABLESPACEOID, ObjectIdGetDatum(tablespace)))
			drop_if_empty((xl_tblspc_drop_rec){tablespace}, link);
	}
}

/* ---------------------------------------------------------------- replay */

static void (*next_redo)(XLogReaderState *record);

/*
 * PostgreSQL would stop every standby that lacks the directory, and with them all commits.  It would also share a directory that another
 * server uses.
 */
static void redo_create_tablespace(const xl_tblspc_create_rec *create)
{
	char *link = psprintf(TABLESPACES "/%u", create->ts_id);
	char *location = tablespace_locate(create->ts_id, create->ts_path);
	ListCell *cell;

	if (location == NULL)
	{
		location = psprintf("%s.node%d", create->ts_path, paxoskv_node_id);
		ereport(
			LOG,
			(errmsg("paxoskv is creating a tablespace in \"%s\", because another server uses its directory",
					location)));
	}
	/* The link comes first, or after a crash the directory would seem to be another server's. */
	file_make_directory(location);
	file_make_link(location, link);
	/* Another link to it belongs to an aborted tablespace or, if this is a second replay, to a later one. */
	foreach (cell, links_to(location))
		if (strcmp(lfirst(cell), link) != 0)
			file_remove_tree(lfirst(cell));
	file_make_directory(file_join(location, TABLESPACE_VERSION_DIRECTORY));
	fsync_fname(location, true);
	fsync_fname(TABLESPACES, true);
}

/*
 * PostgreSQL keeps the link and the directory if files remain there, such as those that a crash has left on a former primary.  As the
 * primary, this node could then never use the directory again.  If this is a second replay, the files may be those of a later tablespace,
 * but the WAL that follows creates all of them again.
 */
static void redo_drop_tablespace(XLogReaderState *record)
{
	char *link = psprintf(TABLESPACES "/%u", ((xl_tblspc_drop_rec *) XLogRecGetData(record))->ts_id);
	const char *location = file_link_target(link);

	if (location == NULL || list_length(links_to(location)) == 1)
		data_files_move(file_join(link, TABLESPACE_VERSION_DIRECTORY), NULL);
	next_redo(record);
	if (location != NULL)
		file_remove_tree(link);
}

static void redo_tablespace(XLogReaderState *record)
{
	const xl_tblspc_create_rec *create = (const xl_tblspc_create_rec *) XLogRecGetData(record);
	uint8 kind = XLogRecGetInfo(record) & ~XLR_INFO_MASK;

	if (kind == XLOG_TBLSPC_DROP)
		redo_drop_tablespace(record);
	else if (kind == XLOG_TBLSPC_CREATE && create->ts_path[0] == '/')
		redo_create_tablespace(create);
	else
		next_redo(record);
}

void tablespaces_wrap_redo(void)
{
	next_redo = RmgrTable[RM_TBLSPC_ID].rm_redo;
	RmgrTable[RM_TBLSPC_ID].rm_redo = redo_tablespace;
}
