/*
 * files.c - exchanges the files of a database for those of a copy, in steps that can be repeated after a crash.
 *
 * Only PostgreSQL's own data moves.  Everything else in the data directory belongs to the node and is never touched: the paxoskv
 * log, configuration files, certificates and server logs.  The donor's files of those kinds are dropped.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clone.h"
#include "libs/command/clone.h"
#include "say.h"

#define OLD_FILES WORK_DIRECTORY "/old"
#define EXTERNAL_LINK WORK_DIRECTORY "/external"
#define SAVED_DATABASE "pgsql_tmp_before_clone"
#define OPEN_DIRECTORIES 16

/* No server starts without PG_VERSION, so that file is the first to leave and the last to arrive. */
static const char *const database_files[] = {
	"PG_VERSION",     "backup_label",    "backup_label.old", "base",           "global",
	"pg_commit_ts",   "pg_dynshmem",     "pg_logical",       "pg_multixact",   "pg_notify",
	"pg_replslot",    "pg_serial",       "pg_snapshots",     "pg_stat",        "pg_stat_tmp",
	"pg_subtrans",    "pg_tblspc",       "pg_twophase",      "pg_wal",         "pg_xact",
	"postmaster.pid", "recovery.signal", "standby.signal",   "tablespace_map", "paxoskv_restoring",
	CLONE_SIGNAL_FILE};
#define N_DATABASE_FILES ((int) (sizeof database_files / sizeof database_files[0]))

/* ---------------------------------------------------------------- single files */

const char *clone_keep(struct clone *clone, char *text)
{
	if (text != NULL)
		texts_add(&clone->strings, text);
	return text;
}

static const char *join(struct clone *clone, const char *directory, const char *name)
{
	return clone_format(clone, "%s/%s", directory, name);
}

const char *clone_path(struct clone *clone, const char *name)
{
	return join(clone, clone->data_directory, name);
}

bool files_check(bool succeeded, const char *action, const char *path)
{
	if (!succeeded)
		complain("could not %s \"%s\": %s", action, path, strerror(errno));
	return succeeded;
}

bool files_exist(struct clone *clone, const char *name)
{
	struct stat status;

	return lstat(clone_path(clone, name), &status) == 0 || errno != ENOENT;
}

const char *files_read(struct clone *clone, const char *path)
{
	FILE *file = fopen(path, "re");
	const char *text = file != NULL ? clone_keep(clone, read_whole_file(file)) : NULL;

	if (file != NULL)
		fclose(file);
	return text != NULL ? text : "";
}

static bool flush(struct clone *clone, const char *name, int flags)
{
	const char *path = clone_path(clone, name);
	int file = open(path, O_RDONLY | O_CLOEXEC | flags, 0600);
	bool flushed = files_check(file >= 0 && fsync(file) == 0, "flush", path);

	if (file >= 0)
		close(file);
	return flushed;
}

static bool move_if_present(struct clone *clone, const char *from, const char *to)
{
	const char *path = clone_path(clone, from);

	return !files_exist(clone, from) || files_check(rename(path, clone_path(clone, to)) == 0, "move", path);
}

bool files_rename(struct clone *clone, const char *from, const char *to)
{
	return move_if_present(clone, from, to) && flush(clone, WORK_DIRECTORY, 0) && flush(clone, ".", 0);
}

static const char *numbered(struct clone *clone, const char *prefix, int number)
{
	return clone_format(clone, "%s.%d", prefix, number);
}

static const char *unused_name(struct clone *clone, const char *prefix)
{
	struct stat status;
	int number = 1;

	while (lstat(clone_path(clone, numbered(clone, prefix, number)), &status) == 0)
		number++;
	return numbered(clone, prefix, number);
}

/* A mount point, or a directory in one that we cannot write to, can only be emptied. */
static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *position)
{
	return remove(path) == 0 || (type == FTW_DP && position->level == 0) ? 0 : -1;
}

/* Symbolic links are not followed. */
static bool remove_tree(const char *path)
{
	return files_check(nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS) == 0 ||
						   errno == ENOENT,
					   "remove", path);
}

/* ---------------------------------------------------------------- an incomplete copy */

bool files_add_external(struct clone *clone, const char *path)
{
	const char *link = clone_path(clone, unused_name(clone, EXTERNAL_LINK));

	return files_check(mkdir(path, 0700) == 0, "create directory", path) &&
		   files_check(symlink(path, link) == 0, "create link", link);
}

bool files_abandon_copy(struct clone *clone)
{
	/* At any other stage, the external directories are in use. */
	for (int i = 1; access(clone_path(clone, STAGE_COPYING), F_OK) == 0; i++)
	{
		const char *link = numbered(clone, EXTERNAL_LINK, i);
		const char *target = clone_keep(clone, realpath(clone_path(clone, link), NULL));

		if (!files_exist(clone, link))
			break;
		if (target != NULL && !remove_tree(target))
			return false;
	}
	return files_finish(clone);
}

bool files_finish(struct clone *clone)
{
	return remove_tree(clone_path(clone, WORK_DIRECTORY));
}

/* ---------------------------------------------------------------- the old database */

/* A mount point cannot be renamed, and the data behind a link would end up on another disk. */
bool files_check_movable(struct clone *clone)
{
	struct stat parent, status;

	if (!files_check(stat(clone->data_directory, &parent) == 0, "open directory", clone->data_directory))
		return false;
	for (int i = 0; i < N_DATABASE_FILES; i++)
	{
		const char *path = clone_path(clone, database_files[i]);
		bool is_wal = strcmp(database_files[i], "pg_wal") == 0;

		if (lstat(path, &status) != 0)
			continue;
		if ((S_ISLNK(status.st_mode) && !is_wal) ||
			(S_ISDIR(status.st_mode) && status.st_dev != parent.st_dev))
		{
			complain("cannot replace \"%s\", which is a %s\nHINT:  Stop the server, %s.", path,
					 S_ISLNK(status.st_mode) ? "symbolic link" : "mount point",
					 is_wal ? "mount that disk elsewhere, and make pg_wal a symbolic link to it"
							: "and put an ordinary copy of its contents in its place");
			return false;
		}
	}
	return true;
}

bool files_check_log_stays(struct clone *clone)
{
	const char *real = clone_keep(clone, realpath(clone->log_directory, NULL));

	for (int i = 0; real != NULL && i < N_DATABASE_FILES; i++)
	{
		const char *prefix = clone_path(clone, join(clone, database_files[i], ""));

		if (strncmp(real, prefix, strlen(prefix)) != 0 &&
			strncmp(clone->log_directory, prefix, strlen(prefix)) != 0)
			continue;
		complain("the paxoskv log is inside \"%s\", which a clone replaces\n"
				 "HINT:  Stop the server, move the log, and update paxoskv.log_directory.",
				 prefix);
		return false;
	}
	return true;
}

static void list_entries(struct texts *paths, const char *path, const char *prefix)
{
	DIR *directory = opendir(path);
	struct dirent *entry;

	if (directory == NULL)
		return;
	while ((entry = readdir(directory)) != NULL)
		if (entry->d_name[0] != '.' && strncmp(entry->d_name, prefix, strlen(prefix)) == 0)
			texts_add(paths, format_text("%s/%s", path, entry->d_name));
	closedir(directory);
}

/* Of pg_wal, only the segments are listed, so that a link to another disk is still there when the command is repeated. */
static struct texts list_old(struct clone *clone)
{
	struct texts tablespaces = {0};
	struct texts paths = {0};

	texts_add(&paths, copy_text(clone_path(clone, database_files[0])));
	list_entries(&paths, clone_path(clone, "pg_wal"), "0");
	list_entries(&tablespaces, clone_path(clone, "pg_tblspc"), "");
	for (int i = 0; i < tablespaces.count; i++)
		list_entries(&paths, tablespaces.item[i], clone_format(clone, "PG_%d_", clone->major));
	texts_free(&tablespaces);
	for (int i = 1; i < N_DATABASE_FILES; i++)
		if (strcmp(database_files[i], "pg_wal") != 0)
			texts_add(&paths, copy_text(clone_path(clone, database_files[i])));
	return paths;
}

/* nftw() passes no context. */
static uint64_t counted_device, counted_bytes;

static int count_entry(const char *path, const struct stat *status, int type, struct FTW *position)
{
	if (type == FTW_F && status->st_dev == counted_device && status->st_nlink == 1)
		counted_bytes += (uint64_t) status->st_blocks * S_BLKSIZE;
	return 0;
}

uint64_t files_old_bytes(struct clone *clone, uint64_t device)
{
	struct texts paths = list_old(clone);

	counted_device = device;
	counted_bytes = 0;
	for (int i = 0; i < paths.count; i++)
		(void) nftw(paths.item[i], count_entry, OPEN_DIRECTORIES, FTW_PHYS);
	texts_free(&paths);
	return counted_bytes;
}

bool files_discard_old(struct clone *clone)
{
	struct texts paths = list_old(clone);
	bool removed = true;

	remark("deleting the old database");
	for (int i = 0; removed && i < paths.count; i++)
		removed = remove_tree(paths.item[i]);
	texts_free(&paths);
	return removed;
}

/* ---------------------------------------------------------------- the exchange */

static bool move_old_out(struct clone *clone)
{
	const char *old = clone_path(clone, OLD_FILES);

	if (!files_check(mkdir(old, 0700) == 0 || errno == EEXIST, "create directory", old))
		return false;
	for (int i = 0; i < N_DATABASE_FILES; i++)
		if (!move_if_present(clone, database_files[i], join(clone, OLD_FILES, database_files[i])))
			return false;
	return flush(clone, OLD_FILES, 0) && flush(clone, ".", 0) &&
		   files_rename(clone, STAGE_COPIED, STAGE_INSTALLING);
}

/* With --discard-old, nothing of value is left there, and the directory goes with the others at the end. */
static bool save_old(struct clone *clone)
{
	const char *name = unused_name(clone, SAVED_DATABASE);

	if (!files_exist(clone, OLD_FILES) || clone->arguments->option[OPTION_DISCARD_OLD] != NULL)
		return true;
	remark("keeping the old database in \"%s\"; delete it when you no longer need it\n"
		   "DETAIL:  Any old WAL and tablespace files outside the data directory stay where its links pg_wal "
		   "and pg_tblspc/* point.",
		   clone_path(clone, name));
	return files_rename(clone, OLD_FILES, name);
}

static bool move_new_in(struct clone *clone)
{
	if (!flush(clone, CLONE_SIGNAL_FILE, O_CREAT))
		return false;
	for (int i = N_DATABASE_FILES - 1; i > 0; i--)
		if (!move_if_present(clone, join(clone, STAGE_INSTALLING, database_files[i]), database_files[i]))
			return false;
	return flush(clone, ".", 0) && files_rename(clone, STAGE_INSTALLING "/PG_VERSION", "PG_VERSION") &&
		   flush(clone, STAGE_INSTALLING, 0) && files_rename(clone, STAGE_INSTALLING, STAGE_INSTALLED);
}

bool files_install(struct clone *clone)
{
	return (!files_exist(clone, STAGE_COPIED) || move_old_out(clone)) && save_old(clone) &&
		   move_new_in(clone);
}
