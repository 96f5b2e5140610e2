/*
 * initial_sizes.c - notes the sizes of the relations' files before recovery begins.
 *
 * Replay creates a missing file and extends a short one, so a busy table soon has its full size again, with zeros in place of the lost pages.
 * These sizes tell the comparison where to look for those.  A wrong or missing one causes no false alarm, so the file need not be durable.
 */
#include "postgres.h"

#include <glob.h>
#include <sys/stat.h>

#include "common/relpath.h"
#include "storage/fd.h"
#include "utils/hsearch.h"

#include "physical/data_files.h"
#include "physical/initial_sizes.h"
#include "physical/tablespaces.h"

#define SIZES_FILE NODE_DIRECTORY "/sizes"
#define RELATION_FILES "{global,base/*," TABLESPACES "/*/" TABLESPACE_VERSION_DIRECTORY "/*}/[0-9]*"

typedef struct InitialSize
{
	char path[80];
	int64 size;
} InitialSize;

static HTAB *sizes = NULL;
/* Whether all files that the table lacks have been compared.  Otherwise they were missing. */
static bool is_narrowed = false;

bool initial_sizes_exist(void)
{
	return file_exists(SIZES_FILE);
}

void initial_sizes_save(void)
{
	FILE *file = AllocateFile(SIZES_FILE, "wx");
	struct stat status;
	glob_t paths;

	if (file == NULL)
		return;
	(void) glob(RELATION_FILES, GLOB_BRACE | GLOB_NOSORT, NULL, &paths);
	for (size_t i = 0; i < paths.gl_pathc; i++)
		if (stat(paths.gl_pathv[i], &status) == 0)
			(void) fprintf(file, "%lld %s\n", (long long) status.st_size, paths.gl_pathv[i]);
	globfree(&paths);
	(void) FreeFile(file);
}

static HTAB *make_table(void)
{
	HASHCTL options = {.keysize = sizeof(((InitialSize *) NULL)->path), .entrysize = sizeof(InitialSize)};

	return hash_create("paxoskv initial sizes", 1024, &options, HASH_ELEM | HASH_STRINGS);
}

static void load(void)
{
	FILE *file = AllocateFile(SIZES_FILE, "r");
	InitialSize line;
	long long size;

	sizes = make_table();
	while (file != NULL && fscanf(file, "%lld %79s%*[^\n]", &size, line.path) == 2)
		((InitialSize *) hash_search(sizes, line.path, HASH_ENTER, NULL))->size = size;
	if (file != NULL)
		(void) FreeFile(file);
}

int64 initial_sizes_find(const char *path)
{
	static bool is_loaded = false;
	const InitialSize *entry;

	if (!is_loaded && initial_sizes_exist())
		load();
	is_loaded = true;
	if (sizes == NULL)
		return PG_INT64_MAX;
	entry = hash_search(sizes, path, HASH_FIND, NULL);
	return entry != NULL ? entry->size : is_narrowed ? PG_INT64_MAX : 0;
}

bool initial_sizes_keep(const List *paths)
{
	HTAB *kept = make_table();
	ListCell *cell;

	foreach (cell, paths)
		if (initial_sizes_find(lfirst(cell)) != PG_INT64_MAX)
			((InitialSize *) hash_search(kept, lfirst(cell), HASH_ENTER, NULL))->size =
				initial_sizes_find(lfirst(cell));
	hash_destroy(sizes);
	sizes = kept;
	is_narrowed = true;
	if (hash_get_num_entries(kept) == 0)
		initial_sizes_forget();
	return sizes != NULL;
}

void initial_sizes_forget(void)
{
	file_remove_tree(SIZES_FILE);
	hash_destroy(sizes);
	sizes = NULL;
}
