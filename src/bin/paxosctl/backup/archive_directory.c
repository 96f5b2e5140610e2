/*
 * archive_directory.c - see archive_directory.h.
 */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "archive_directory.h"
#include "memory.h"
#include "say.h"

bool is_directory(const char *path)
{
	struct stat status;

	return strcmp(path, "-") != 0 && stat(path, &status) == 0 && S_ISDIR(status.st_mode);
}

bool is_regular_file(const char *path)
{
	struct stat status;

	return strcmp(path, "-") != 0 && stat(path, &status) == 0 && S_ISREG(status.st_mode);
}

/* ---------------------------------------------------------------- names */

char *archive_base_path(const char *directory, uint64_t revision, int64_t time_us)
{
	return format_text("%s/base-%020" PRIu64 "-%" PRId64 ".pxb", directory, revision, time_us);
}

char *archive_log_path(const char *directory, uint64_t first, uint64_t last)
{
	if (last == LAST_UNKNOWN)
		return format_text("%s/log-%020" PRIu64 ".partial", directory, first);
	return format_text("%s/log-%020" PRIu64 "-%020" PRIu64 ".pxl", directory, first, last);
}

static void add_if_recognized(struct archive *archive, const char *directory, const char *name)
{
	bool is_base = strncmp(name, "base-", strlen("base-")) == 0;
	struct archive_files *files = is_base ? &archive->bases : &archive->logs;
	const char *dash = strchr(name, '-');
	struct archive_file file;
	uint64_t second;
	char *end;

	if (dash == NULL)
		return;
	file.first = strtoull(dash + 1, &end, 10);
	second = *end == '-' ? strtoull(end + 1, NULL, 10) : LAST_UNKNOWN;
	file.last = is_base ? file.first : second;
	file.time_us = is_base ? (int64_t) second : 0;
	file.path = is_base ? archive_base_path(directory, file.first, file.time_us)
						: archive_log_path(directory, file.first, file.last);
	if (strcmp(strrchr(file.path, '/') + 1, name) != 0 || file.last < file.first)
	{
		free(file.path);
		return;
	}
	files->item = resize(files->item, (size_t) (files->count + 1) * sizeof file);
	files->item[files->count++] = file;
}

static int compare_files(const void *left, const void *right)
{
	const struct archive_file *a = left;
	const struct archive_file *b = right;

	if (a->first != b->first)
		return a->first < b->first ? -1 : 1;
	if (a->last != b->last)
		return a->last < b->last ? -1 : 1;
	return (a->time_us > b->time_us) - (a->time_us < b->time_us);
}

static void sort_files(struct archive_files *files)
{
	if (files->count > 0)
		qsort(files->item, (size_t) files->count, sizeof files->item[0], compare_files);
}

bool archive_scan(struct archive *archive, const char *directory)
{
	DIR *stream = opendir(directory);
	struct dirent *entry;
	int error = errno;

	archive_free(archive);
	if (stream != NULL)
	{
		for (errno = 0; (entry = readdir(stream)) != NULL; errno = 0)
			add_if_recognized(archive, directory, entry->d_name);
		error = errno;
		closedir(stream);
	}
	if (error != 0)
	{
		complain("could not read directory \"%s\": %s", directory, strerror(error));
		return false;
	}
	sort_files(&archive->bases);
	sort_files(&archive->logs);
	return true;
}

bool archive_scan_existing(struct archive *archive, const char *directory)
{
	if (!archive_scan(archive, directory))
		return false;
	if (archive->bases.count == 0)
		complain("directory \"%s\" has no base backup\n"
				 "HINT:  Name a directory that \"paxosctl archive\" has written.",
				 directory);
	return archive->bases.count > 0;
}

static void free_files(struct archive_files *files)
{
	for (int i = 0; i < files->count; i++)
		free(files->item[i].path);
	free(files->item);
	*files = (struct archive_files){0};
}

void archive_free(struct archive *archive)
{
	free_files(&archive->bases);
	free_files(&archive->logs);
}

/* ---------------------------------------------------------------- log files */

bool archive_partial_is_empty(const struct archive_file *file)
{
	struct stat status;

	return file->last == LAST_UNKNOWN && stat(file->path, &status) == 0 &&
		   status.st_size <= BACKUP_HEADER_BYTES;
}

/* Opens the file that a running archiver has meanwhile made of a partial one. */
static struct file_reader *open_successor(const struct archive_file *partial)
{
	char *directory = copy_bytes(partial->path, (size_t) (strrchr(partial->path, '/') - partial->path));
	const char *path = partial->path;
	struct archive now = {0};
	struct file_reader *reader = NULL;

	if (archive_scan(&now, directory))
	{
		for (int i = 0; i < now.logs.count; i++)
		{
			if (now.logs.item[i].first == partial->first)
				path = now.logs.item[i].path;
		}
		reader = reader_open(path, FILE_LOG);
	}
	archive_free(&now);
	free(directory);
	return reader;
}

struct file_reader *archive_open_log(const struct archive_file *file)
{
	bool is_partial = file->last == LAST_UNKNOWN;
	struct file_reader *reader =
		is_partial && !is_regular_file(file->path) ? open_successor(file) : reader_open(file->path, FILE_LOG);

	if (reader != NULL)
		reader->is_partial = is_partial;
	return reader;
}

enum read_result archive_read_log(struct file_reader *reader, const struct archive_file *file, uint64_t *next,
								  LogChunkReader *entries)
{
	enum read_result result = reader_next(reader);

	if (result == READ_FAILED || (result == READ_END && (reader->is_partial || *next == file->last + 1)))
		return result;
	if (result == READ_END || reader->chunk.kind != CHUNK_LOG ||
		!log_chunk_open(entries, reader->payload, reader->chunk.length) || entries->slot != *next)
	{
		reader_reject(reader, "It does not hold the revisions that its name says.");
		return READ_FAILED;
	}
	*next = entries->end_slot;
	return READ_CHUNK;
}

static enum visit walk_file(const struct archive_file *file, const char *cluster_id, uint64_t *wanted,
							entry_visitor visitor, void *context)
{
	struct file_reader *reader = archive_open_log(file);
	enum visit visit = reader != NULL ? VISIT_CONTINUE : VISIT_FAILED;
	enum read_result result = READ_CHUNK;
	uint64_t next = file->first;
	struct paxos_entry entry;
	LogChunkReader entries;
	uint64_t slot;

	if (reader != NULL && cluster_id != NULL && strcmp(reader->cluster_id, cluster_id) != 0)
	{
		complain("%s belongs to another cluster than the base backup", reader->name);
		visit = VISIT_FAILED;
	}
	while (visit == VISIT_CONTINUE &&
		   (result = archive_read_log(reader, file, &next, &entries)) == READ_CHUNK)
	{
		while (visit == VISIT_CONTINUE && log_chunk_next(&entries, &slot, &entry))
		{
			if (slot == *wanted)
				visit = visitor(context, (*wanted)++, &entry);
		}
	}
	if (reader != NULL)
		reader_close(reader);
	return result == READ_FAILED ? VISIT_FAILED : visit;
}

enum visit archive_walk(const struct archive *archive, const char *cluster_id, uint64_t first,
						entry_visitor visitor, void *context)
{
	enum visit visit = VISIT_CONTINUE;
	uint64_t wanted = first;

	/* Files can overlap: a copy of the directory may have a partial file beside the finished one that it became. */
	for (int i = 0; i < archive->logs.count && visit == VISIT_CONTINUE; i++)
	{
		const struct archive_file *file = &archive->logs.item[i];

		if (file->first > wanted && first != 0)
			break;
		if (file->first > wanted)
			wanted = file->first;
		if (file->last >= wanted && !archive_partial_is_empty(file))
			visit = walk_file(file, cluster_id, &wanted, visitor, context);
	}
	return visit;
}
