/*
 * data_files.c - moves and removes the files that PostgreSQL has made, and no others.
 *
 * Administrators keep dumps beside a tablespace, and a file of ballast in pg_wal.  So a clone replaces only the files that have
 * PostgreSQL's own names.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/transam.h"
#include "access/xlog_internal.h"
#include "catalog/storage_xlog.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "storage/smgr.h"

#include "pg_compat.h"
#include "physical/data_files.h"
#include "physical/local_wal.h"
#include "physical/node_file.h"

#define DIGITS "0123456789"
#define PREPARED_DIRECTORY "pg_twophase"

/* ---------------------------------------------------------------- any file */

bool file_exists(const char *path)
{
	struct stat status;

	if (lstat(path, &status) == 0)
		return true;
	if (errno != ENOENT)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not stat file \"%s\": %m", path)));
	return false;
}

char *file_join(const char *directory, const char *name)
{
	return psprintf("%s/%s", directory, name);
}

List *file_names_in(const char *path)
{
	DIR *directory = file_exists(path) ? AllocateDir(path) : NULL;
	List *names = NIL;

	if (directory == NULL && errno == ENOENT)
		return NIL;
	for (struct dirent *entry; (entry = ReadDir(directory, path)) != NULL;)
		if (entry->d_name[0] != '.' && strcmp(entry->d_name, "lost+found") != 0)
			names = lappend(names, pstrdup(entry->d_name));
	(void) FreeDir(directory);
	return names;
}

char *file_link_target(const char *path)
{
	char target[MAXPGPATH];
	ssize_t length = readlink(path, target, sizeof(target));

	return length > 0 ? pnstrdup(target, length) : NULL;
}

void file_remove_tree(const char *path)
{
	if (unlink(path) != 0 && errno != ENOENT && !rmtree(path, true))
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not remove directory \"%s\"", path)));
}

void file_move(const char *from, const char *to)
{
	if (file_exists(from) && rename(from, to) != 0)
		ereport(FATAL,
				(errcode_for_file_access(), errmsg("could not rename file \"%s\" to \"%s\": %m", from, to)));
}

void file_make_link(const char *target, const char *path)
{
	const char *temporary = NODE_DIRECTORY "/link";

	(void) unlink(temporary);
	if (symlink(target, temporary) != 0)
		ereport(FATAL,
				(errcode_for_file_access(), errmsg("could not create symbolic link \"%s\": %m", path)));
	file_move(temporary, path);
}

/* A link or a file that is made durable afterwards must not outlast its directory in a power loss. */
bool file_try_make_directory(const char *path)
{
	char *parent = pstrdup(path);

	if (access(path, F_OK) == 0)
		return true;
	get_parent_directory(parent);
	if ((parent[0] != '\0' && strcmp(parent, path) != 0 && !file_try_make_directory(parent)) ||
		(MakePGDirectory(path) != 0 && errno != EEXIST))
		return false;
	return fsync_fname_ext(parent[0] != '\0' ? parent : ".", true, true, LOG) == 0;
}

void file_make_directory(const char *path)
{
	if (!file_try_make_directory(path))
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not create directory \"%s\": %m", path)));
}

/* ---------------------------------------------------------------- PostgreSQL's files */

static bool is_number(const char *name)
{
	return name[0] != '\0' && name[strspn(name, DIGITS)] == '\0';
}

bool data_files_is_relation(const char *name)
{
	size_t n = name[0] == 't' ? strspn(name + 1, DIGITS) : 0;

	if (n > 0 && name[n + 1] == '_')
		name += n + 2;
	if ((n = strspn(name, DIGITS)) == 0)
		return false;
	name += n;
	if (name[0] == '_' && (n = (size_t) forkname_chars(name + 1, NULL)) > 0)
		name += n + 1;
	return name[0] == '\0' || (name[0] == '.' && is_number(name + 1));
}

/* PostgreSQL removes temporary files at each start, and their directory may be a mount point. */
static bool is_made_by_postgresql(const char *name)
{
	static const char *const names[] = {"PG_VERSION",     "pg_filenode.map", "pg_internal.init",
										"archive_status", "summaries",       "xlogtemp",
										"RECOVERYXLOG",   "RECOVERYHISTORY"};

	/* Some are first written under a temporary name. */
	for (size_t i = 0; i < lengthof(names); i++)
	{
		const char *rest = strncmp(name, names[i], strlen(names[i])) == 0 ? name + strlen(names[i]) : "-";

		if (rest[0] == '\0' || strcmp(rest, ".tmp") == 0 || (rest[0] == '.' && is_number(rest + 1)))
			return true;
	}
	return data_files_is_relation(name) || IsXLogFileName(name) || IsPartialXLogFileName(name) ||
		   IsTLHistoryFileName(name) || IsBackupHistoryFileName(name);
}

static void move_directory(const char *from, const char *to, bool takes_all)
{
	ListCell *cell;

	if (access(from, F_OK) != 0 && errno == ENOENT)
		return;
	if (to != NULL)
		file_make_directory(to);
	foreach (cell, file_names_in(from))
	{
		const char *name = lfirst(cell);
		char *path = file_join(from, name);
		char *target = to != NULL ? file_join(to, name) : NULL;
		struct stat status;

		if (!takes_all && !is_made_by_postgresql(name))
			continue;
		if (lstat(path, &status) == 0 && S_ISDIR(status.st_mode))
		{
			move_directory(path, target, takes_all || to != NULL || !is_number(name));
			/* It stays if it has other files, or is a mount point. */
			(void) rmdir(path);
		}
		else if (target != NULL)
			file_move(path, target);
		else
			file_remove_tree(path);
	}
	if (to != NULL)
		fsync_fname(to, true);
	fsync_fname(from, true);
}

void data_files_remove(const char *directory)
{
	move_directory(directory, NULL, false);
}

void data_files_unstage(const char *from, const char *to)
{
	move_directory(from, to, false);
}

/* ---------------------------------------------------------------- replay */

/*
 * U33: a primary creates and fills a relation's files before it flushes their WAL.  After a crash, the next primary can give the same number
 * to another relation, and replay would adopt those files with their rows.  The first record of a relation creates its main fork, or the
 * initialization fork if it is unlogged, and later records supply all of its contents.  So it is safe to start afresh even if this server
 * has replayed them before.
 */
void data_files_redo(XLogReaderState *record, RedoFunction next)
{
	const xl_smgr_create *create = (const xl_smgr_create *) XLogRecGetData(record);

	if ((XLogRecGetInfo(record) & ~XLR_INFO_MASK) == XLOG_SMGR_CREATE &&
		(create->forkNum == MAIN_FORKNUM || create->forkNum == INIT_FORKNUM))
	{
		SMgrRelation relation = compat_open_created_relation(create);
		bool has_files = false;

		for (ForkNumber fork = 0; fork <= MAX_FORKNUM; fork++)
			has_files |= smgrexists(relation, fork);
		if (has_files)
			smgrdounlinkall(&relation, 1, true);
	}
	next(record);
}

static void (*next_startup)(void);

/*
 * U33: a backup or an unfinished restartpoint can have the file of a transaction that began after the checkpoint at which recovery starts.
 * PostgreSQL ignores such a file, and means to remove it, but versions 17 and 18 look for it in the wrong epoch.  Replay then finds the file,
 * and skips the PREPARE record, so the transaction is lost.
 */
static void remove_future_prepared(void)
{
	TransactionId next = XidFromFullTransactionId(local_wal_control_file()->checkPointCopy.nextXid);
	ListCell *cell;

	foreach (cell, file_names_in(PREPARED_DIRECTORY))
	{
		char *end;
		TransactionId xid = (TransactionId) strtou64(lfirst(cell), &end, 16);

		if (*end == '\0' && TransactionIdFollowsOrEquals(xid, next))
			(void) durable_unlink(file_join(PREPARED_DIRECTORY, lfirst(cell)), FATAL);
	}
	if (next_startup != NULL)
		next_startup();
}

void data_files_guard_prepared(void)
{
	next_startup = RmgrTable[RM_SMGR_ID].rm_startup;
	RmgrTable[RM_SMGR_ID].rm_startup = remove_future_prepared;
}
