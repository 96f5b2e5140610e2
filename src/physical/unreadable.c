/*
 * unreadable.c - files in the data directory that the server cannot read, such as a file system's lost+found.
 *
 * A base backup fails on them, and has no hook, so health has to report them before a node needs a clone.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "common/file_utils.h"
#include "common/relpath.h"
#include "storage/fd.h"
#include "utils/timestamp.h"

#include "physical/data_files.h"
#include "physical/tablespaces.h"
#include "physical/unreadable.h"
#include "store/shared/clock.h"

#define SEARCH_MS 60000
#define RECHECK_MS 1000

static bool is_denied(const char *path, int mode)
{
	return access(path, mode) != 0 && errno == EACCES;
}

/* A base backup skips these too, except for the files of relations, which are too many to test, and which the server has made itself. */
static bool is_skipped(const struct dirent *entry)
{
	const char *name = entry->d_name;

	return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, XLOGDIR) == 0 ||
		   strncmp(name, PG_TEMP_FILE_PREFIX, strlen(PG_TEMP_FILE_PREFIX)) == 0 ||
		   (entry->d_type != DT_DIR && data_files_is_relation(name));
}

/* Returns the first file that cannot be read, or NULL.  Files can vanish at any time. */
static char *search(const char *path)
{
	DIR *directory = opendir(path);
	char *found = NULL;

	if (directory == NULL)
		return errno == EACCES ? pstrdup(path) : NULL;
	for (struct dirent *entry; found == NULL && (entry = readdir(directory)) != NULL;)
	{
		bool is_tablespace = strcmp(path, TABLESPACES) == 0 && entry->d_name[0] != '.';
		struct stat status;
		char *child;

		if (!is_tablespace && is_skipped(entry))
			continue;
		child = strcmp(path, ".") == 0 ? pstrdup(entry->d_name) : file_join(path, entry->d_name);
		if (is_tablespace)
			found = search(file_join(child, TABLESPACE_VERSION_DIRECTORY));
		else if (lstat(child, &status) != 0)
			found = errno == EACCES ? child : NULL;
		else if (S_ISDIR(status.st_mode))
			found = search(child);
		else if (S_ISREG(status.st_mode) && is_denied(child, R_OK))
			found = child;
	}
	(void) closedir(directory);
	return found;
}

bool unreadable_prevents_clones(void)
{
	static char known[MAXPGPATH] = "";
	static TimestampTz reloaded_at = 0;
	static uint64 due_ms = 0;
	const char *found;

	if (clock_ms() < due_ms && reloaded_at == PgReloadTime)
		return known[0] != '\0';
	found = search(".");
	if (found != NULL && strcmp(found, known) != 0)
		ereport(LOG, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					  errmsg("paxoskv cannot read \"%s\" in the data directory", found),
					  errdetail("While this node is the primary, no other node can clone it."),
					  errhint("Remove that file, or let the server's user read it.")));
	strlcpy(known, found != NULL ? found : "", sizeof(known));
	reloaded_at = PgReloadTime;
	due_ms = clock_ms() + (found != NULL ? RECHECK_MS : SEARCH_MS);
	return found != NULL;
}
