/*
 * tablespaces.c - keeps this node's links in pg_tblspc in line with the cluster's tablespaces.
 *
 * A tablespace can have another directory on each node.  PostgreSQL also leaves links behind that belong to no tablespace, which a
 * clone would copy.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/timeline.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_tablespace.h"
#include "commands/tablespace.h"
#include "common/controldata_utils.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "postmaster/startup.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "utils/syscache.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/data_files.h"
#include "physical/local_wal.h"
#include "physical/tablespaces.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

#define DIRECTORY_POLL_MS 200

/* Returns how many links lead to that directory, under whatever name. */
static int count_links_to(const char *path)
{
	struct stat directory;
	int n = 0;
	ListCell *cell;

	foreach (cell, stat(path, &directory) == 0 ? file_names_in(TABLESPACES) : NIL)
	{
		struct stat other;

		n += stat(file_join(TABLESPACES, lfirst(cell)), &other) == 0 && other.st_dev == directory.st_dev &&
			 other.st_ino == directory.st_ino;
	}
	return n;
}

/* Whether another server keeps a tablespace in that directory, as when several nodes share a machine. */
static bool is_taken(const char *location)
{
	return count_links_to(location) == 0 && file_exists(file_join(location, TABLESPACE_VERSION_DIRECTORY));
}

char *tablespace_locate(Oid tablespace, const char *path)
{
	char *location = file_link_target(psprintf(TABLESPACES "/%u", tablespace));

	return location != NULL ? location : is_taken(path) ? NULL : pstrdup(path);
}

/* ---------------------------------------------------------------- before recovery */

/* Whether recovery will meet a record that creates or drops the tablespace.  Both kinds begin with its OID. */
static bool is_in_flux(Oid tablespace)
{
	bool is_intact;
	const CheckPoint *checkpoint = &get_controlfile(DataDir, &is_intact)->checkPointCopy;
	XLogReaderState *reader = local_wal_begin_reading(
		readTimeLineHistory(findNewestTimeLine(checkpoint->ThisTimeLineID)), checkpoint->redo);
	bool is_found = false;
	char *error;

	while (!is_found && XLogReadRecord(reader, &error) != NULL)
		is_found =
			XLogRecGetRmid(reader) == RM_TBLSPC_ID && *(const Oid *) XLogRecGetData(reader) == tablespace;
	XLogReaderFree(reader);
	return is_found;
}

char *tablespaces_find_missing(void)
{
	ListCell *cell;

	foreach (cell, file_names_in(TABLESPACES))
	{
		char *path = psprintf(TABLESPACES "/%s/" TABLESPACE_VERSION_DIRECTORY, (char *) lfirst(cell));

		if (data_files_is_relation(lfirst(cell)) && access(path, F_OK) != 0 &&
			!is_in_flux(atooid(lfirst(cell))))
			return path;
	}
	return NULL;
}

/* ---------------------------------------------------------------- on the primary */

/*
 * Files in its directory mean that the catalog is damaged, unless they belong to another link, as after a second attempt to create the
 * tablespace.  The record makes the standbys drop their links too.
 */
static void drop_if_empty(xl_tblspc_drop_rec drop, const char *link)
{
	if (count_links_to(link) <= 1 && rmdir(file_join(link, TABLESPACE_VERSION_DIRECTORY)) != 0 &&
		errno != ENOENT)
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

/* Only the operator can help.  Meanwhile the node goes on acknowledging WAL, so commits do not wait for that. */
static void await_directory(const char *location)
{
	const char *reported = NULL;

	while (!file_try_make_directory(location) || access(location, W_OK | X_OK) != 0)
	{
		if (reported == NULL)
		{
			reported = psprintf("Replay needs the directory \"%s\" for a tablespace: %m. Create it, with the "
								"server's user as its owner.",
								location);
			ereport(LOG, (errcode_for_file_access(), errmsg("paxoskv is waiting for a directory"),
						  errdetail_internal("%s", reported)));
		}
		primary_set_trouble(reported);
		(void) WaitLatch(NULL, WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, DIRECTORY_POLL_MS, PG_WAIT_EXTENSION);
		compat_handle_startup_interrupts();
	}
	if (reported != NULL)
		primary_set_trouble("");
}

/*
 * PostgreSQL would stop every standby that lacks the directory, and with them all commits.  It would also share a directory that another
 * server uses, or another tablespace of this one, as when the primary has moved that elsewhere.  Only a second replay has to share, because
 * it can meet the link of a tablespace that the primary has created there later.
 */
static void redo_create_tablespace(const xl_tblspc_create_rec *create)
{
	char *link = psprintf(TABLESPACES "/%u", create->ts_id);
	char *location = tablespace_locate(create->ts_id, create->ts_path);

	if (location == NULL ||
		(reachedConsistency && file_link_target(link) == NULL && count_links_to(location) > 0))
	{
		location = psprintf("%s.node%d", create->ts_path, paxoskv_node_id);
		if (reachedConsistency && count_links_to(location) > 0)
			location = psprintf("%s.%u", location, create->ts_id);
		ereport(LOG,
				(errmsg("paxoskv is creating a tablespace in \"%s\", because its own directory is in use",
						location)));
	}
	await_directory(location);
	/* The link comes first, or after a crash the directory would seem to be another server's. */
	file_make_link(location, link);
	fsync_fname(TABLESPACES, true);
	file_make_directory(file_join(location, TABLESPACE_VERSION_DIRECTORY));
}

/*
 * PostgreSQL keeps the link and the directory if files remain there, such as those that a crash has left on a former primary.  As the
 * primary, this node could then never use the directory again.  The files are only set aside, because they may be the last copy of tables
 * that the primary has overlooked, as it does if their volume is not mounted.
 */
static void redo_drop_tablespace(XLogReaderState *record, RedoFunction next)
{
	char *link = psprintf(TABLESPACES "/%u", ((xl_tblspc_drop_rec *) XLogRecGetData(record))->ts_id);
	const char *location = file_link_target(link);
	const char *files = file_join(link, TABLESPACE_VERSION_DIRECTORY);
	const char *suffix = psprintf(".dropped-%X-%X", LSN_FORMAT_ARGS(record->ReadRecPtr));
	bool is_shared = location != NULL && count_links_to(link) > 1;

	if (!is_shared)
		next(record);
	if (location == NULL)
		return;
	if (!is_shared && rename(files, psprintf("%s%s", files, suffix)) == 0)
		ereport(LOG, (errmsg("paxoskv has moved the remaining files of a dropped tablespace to \"%s/%s%s\"",
							 location, TABLESPACE_VERSION_DIRECTORY, suffix),
					  errhint("Delete them unless a table is missing.")));
	file_remove_tree(link);
}

void tablespaces_redo(XLogReaderState *record, RedoFunction next)
{
	const xl_tblspc_create_rec *create = (const xl_tblspc_create_rec *) XLogRecGetData(record);
	uint8 kind = XLogRecGetInfo(record) & ~XLR_INFO_MASK;

	if (kind == XLOG_TBLSPC_DROP)
		redo_drop_tablespace(record, next);
	else if (kind == XLOG_TBLSPC_CREATE && create->ts_path[0] == '/')
		redo_create_tablespace(create);
	else
		next(record);
}

/*
 * A second replay can meet a table whose tablespace has been dropped since.  PostgreSQL then creates a temporary directory, except if it
 * first opens the table's visibility map, and fails on every start.
 */
void tablespaces_redo_heap(XLogReaderState *record, RedoFunction next)
{
	if (!reachedConsistency && XLogRecHasBlockRef(record, 0) &&
		compat_block_tablespace(XLogRecGetBlock(record, 0)) >= FirstNormalObjectId)
		TablespaceCreateDbspace(compat_block_tablespace(XLogRecGetBlock(record, 0)),
								compat_block_database(XLogRecGetBlock(record, 0)), true);
	next(record);
}
