/*
 * old_files.c - keeps the relation files of discarded data for pgBackRest's delta restore.
 *
 * Nothing depends on their contents, because pgBackRest compares each file's checksum with the backup's, and removes those that the backup
 * lacks.  They wait in a directory of their own on each file system, while the node runs on an empty database.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/relpath.h"
#include "storage/copydir.h"
#include "storage/fd.h"

#include "physical/data_files.h"
#include "physical/old_files.h"
#include "physical/tablespaces.h"

#define OLD_FILES "pgsql_tmp_old"
#define WORTHWHILE_BYTES ((uint64) 1024 * 1024 * 1024)

/* Returns the size of the relation files in the databases' directories, and moves them unless "to" is NULL. */
static uint64 visit_databases(const char *from, const char *to)
{
	uint64 bytes = 0;
	ListCell *database;
	ListCell *cell;

	foreach (database, file_names_in(from))
	{
		char *directory = file_join(from, lfirst(database));
		char *target = to != NULL ? file_join(to, lfirst(database)) : NULL;
		struct stat status;

		if (!data_files_is_relation(lfirst(database)) || stat(directory, &status) != 0 ||
			!S_ISDIR(status.st_mode))
			continue;
		if (to != NULL)
			file_make_directory(target);
		foreach (cell, file_names_in(directory))
		{
			char *path = file_join(directory, lfirst(cell));

			if (!data_files_is_relation(lfirst(cell)) || lstat(path, &status) != 0 ||
				!S_ISREG(status.st_mode))
				continue;
			bytes += (uint64) status.st_size;
			/* pgBackRest flushes only the files that it writes. */
			if (to != NULL && fsync_fname_ext(path, false, false, LOG) == 0)
				file_move(path, file_join(target, lfirst(cell)));
		}
	}
	return bytes;
}

static uint64 visit_all(bool moves)
{
	uint64 bytes = visit_databases("base", moves ? "base/" OLD_FILES : NULL);
	ListCell *cell;

	foreach (cell, file_names_in(TABLESPACES))
	{
		char *location = file_join(TABLESPACES, lfirst(cell));

		bytes += visit_databases(file_join(location, TABLESPACE_VERSION_DIRECTORY),
								 moves ? file_join(location, OLD_FILES) : NULL);
	}
	return bytes;
}

bool old_files_are_worth_keeping(void)
{
	return visit_all(false) >= WORTHWHILE_BYTES;
}

void old_files_set_aside(void)
{
	(void) visit_all(true);
}

bool old_files_stage(void)
{
	ListCell *cell;

	foreach (cell, file_names_in(TABLESPACES))
	{
		char *old = psprintf(TABLESPACES "/%s/" OLD_FILES, (char *) lfirst(cell));
		char *stage = file_link_target(file_join(CLONE_LINKS, lfirst(cell)));

		if (!file_exists(old))
			continue;
		if (stage == NULL || !file_try_make_directory(stage) ||
			rename(old, file_join(stage, TABLESPACE_VERSION_DIRECTORY)) != 0)
			file_remove_tree(old);
	}
	if (!file_exists("base/" OLD_FILES))
		return false;
	file_make_directory(STAGE);
	file_move("base/" OLD_FILES, STAGE "/base");
	/* pgBackRest changes a directory only if that looks like a server's. */
	copy_file("PG_VERSION", STAGE "/PG_VERSION");
	return true;
}
