/*
 * archive_directory.h - the files of an archive (docs/internals/backup-format.md).  Revisions in names have 20 digits.
 *
 *	 base-REVISION-TIME.pxb		a base backup; TIME is in microseconds since 1970
 *	 log-FIRST-LAST.pxl			the log entries from FIRST through LAST
 *	 log-FIRST.partial			the log file being written, which is readable up to its last sync
 *	 *.tmp						a file being written that is of no use until it is complete
 *
 * Files of the first two kinds never change.  Files with other names are ignored.
 */
#ifndef ARCHIVE_DIRECTORY_H
#define ARCHIVE_DIRECTORY_H

#include "backup_file.h"

/* The "last" of a partial log file, which is only known once that has been read. */
#define LAST_UNKNOWN UINT64_MAX

struct archive_file
{
	char *path;
	uint64_t first; /* both are a base backup's revision */
	uint64_t last;
	int64_t time_us; /* of a base backup */
};

struct archive_files
{
	struct archive_file *item; /* ordered by revision */
	int count;
};

struct archive
{
	struct archive_files bases;
	struct archive_files logs;
};

bool is_directory(const char *path);
bool is_regular_file(const char *path);

/* Replaces the lists, which must be valid or zero.  Returns false if it has reported an error. */
bool archive_scan(struct archive *archive, const char *directory);
/* Likewise, but it is an error if the directory has no base backup. */
bool archive_scan_existing(struct archive *archive, const char *directory);
void archive_free(struct archive *archive);

/* The caller frees these. */
char *archive_base_path(const char *directory, uint64_t revision, int64_t time_us);
char *archive_log_path(const char *directory, uint64_t first, uint64_t last);

/* Whether it is a partial log file whose writer was stopped before it had written any entry. */
bool archive_partial_is_empty(const struct archive_file *file);

/* Opens a log file.  Returns NULL if it has reported an error. */
struct file_reader *archive_open_log(const struct archive_file *file);

/*
 * Reads the next chunk of a log file, and checks it against the file's name.  *next is the revision that the chunk must begin
 * with, initially file->first, and is advanced past it.
 */
enum read_result archive_read_log(struct file_reader *reader, const struct archive_file *file, uint64_t *next,
								  LogChunkReader *entries);

enum visit
{
	VISIT_CONTINUE,
	VISIT_STOP,
	VISIT_FAILED /* and has reported why */
};

typedef enum visit (*entry_visitor)(void *context, uint64_t revision, const struct paxos_entry *entry);

/*
 * Visits the entries in order, from revision "first" up to the next gap.  If "first" is 0, it visits every entry and skips gaps.  Unless
 * cluster_id is NULL, a file of another cluster is an error.
 */
enum visit archive_walk(const struct archive *archive, const char *cluster_id, uint64_t first,
						entry_visitor visitor, void *context);

#endif /* ARCHIVE_DIRECTORY_H */
