/*
 * copy_detection.c - D1: a log knows its own files, so that a copy of them is no log: it may lack what the node acknowledged since.
 *
 * "metadata.birth" says when it was made itself, as its file system has it.  A file that is renamed keeps its time of
 * birth, and a copy gets one of its own, whatever copied it.  Device and inode would say no more: the number of a device
 * changes with a restart of the machine, those of inodes on some file systems, too.  What copies the whole disk copies the
 * time, and is left to F6.
 *
 * Each start writes the file anew, with its run: what restores a backup leaves files alone that are the same there, and
 * this one would stay, with its time of birth, beside an old log.
 *
 * The file is never synced: a log that has none, or half of it, gets a new one.  Versions that don't know it leave it alone.
 */
#include "libs/log/internal.h"

#include <string.h>

#include "base/crc32c.h"

#define NAME "metadata.birth"
#define MAGIC "PXKVBORN"
#define VERSION 1

/* When the file was made, and what it says of that; false: one of both is not known. */
static bool read_births(const struct plog *log, int handle, uint64_t *own, uint64_t *noted)
{
	uint8_t block[PLOG_BLOCK];

	if (log->ops->birth(log->ops->context, handle, own) < 0 ||
		log->ops->pread(log->ops->context, handle, block, PLOG_BLOCK, 0) != PLOG_BLOCK ||
		memcmp(block, MAGIC, 8) != 0 || get_u32(block + 8) != crc32c(0, block + 12, PLOG_BLOCK - 12) ||
		get_u32(block + 12) != VERSION || memcmp(block + 24, log->metadata.store_id.bytes, 16) != 0)
		return false;
	*noted = get_u64(block + 16);
	return true;
}

bool log_is_copy(const struct plog *log)
{
	char path[PLOG_PATH_MAX + PLOG_NAME_MAX];
	uint64_t own;
	uint64_t noted;
	bool copied;
	int handle;

	log_path(log, NAME, path);
	if (log->ops->birth == NULL || (handle = log->ops->open(log->ops->context, path, false, true)) < 0)
		return false;
	copied = read_births(log, handle, &own, &noted) && own != noted;
	log->ops->close(log->ops->context, handle);
	return copied;
}

void log_note_birth(struct plog *log)
{
	char path[PLOG_PATH_MAX + PLOG_NAME_MAX];
	uint8_t block[PLOG_BLOCK] = {0};
	uint64_t own;
	int handle;

	log_path(log, NAME, path);
	if (log->ops->birth == NULL || (handle = log->ops->open(log->ops->context, path, true, false)) < 0)
		return;
	if (log->ops->birth(log->ops->context, handle, &own) >= 0)
	{
		memcpy(block, MAGIC, 8);
		put_u32(block + 12, VERSION);
		put_u64(block + 16, own);
		memcpy(block + 24, log->metadata.store_id.bytes, 16);
		put_u64(block + 40, log->metadata.run);
		put_u32(block + 8, crc32c(0, block + 12, PLOG_BLOCK - 12));
		/* Half a block is none. */
		(void) log->ops->pwrite(log->ops->context, handle, block, PLOG_BLOCK, 0);
	}
	log->ops->close(log->ops->context, handle);
}
