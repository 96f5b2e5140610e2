/*
 * fuzz_backup.c - paxosctl's reader of backups and archived log files.
 *
 * The first byte selects whether the rest is a whole file, or chunks as {1 kind, 1 table, 2 length, payload}.  Those are written by
 * the real writer, so that they get past the checksums and reach the code that parses them.
 */
#include <unistd.h>

#include "bin/paxosctl/backup/archive_directory.h"
#include "bin/paxosctl/backup/backup_contents.h"
#include "bin/paxosctl/say.h"

#include "fuzz.h"

/* wait.c shares this flag with PostgreSQL's table printer, which is not linked here. */
volatile int CancelRequested;

static void write_raw(const char *path, const struct input *in)
{
	FILE *file = fopen(path, "wb");

	MUST(file != NULL && fwrite(in->bytes, 1, in->left, file) == in->left && fclose(file) == 0);
}

/* Returns the number of chunks. */
static uint64_t write_chunks(const char *path, enum file_kind kind, struct input *in)
{
	struct file_writer *writer = writer_open(path, kind, NULL);
	uint64_t count = 0;

	MUST(writer != NULL);
	for (; !input_ended(in); count++)
	{
		uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES];
		uint8_t chunk_kind = take_u8(in);
		uint8_t table = take_u8(in);
		size_t length = take_u16(in);

		length = length < in->left ? length : in->left;
		snapshot_put_chunk(header, (SnapshotChunkKind) chunk_kind, table, in->bytes, length);
		MUST(writer_add(writer, header, sizeof header) && writer_add(writer, in->bytes, length));
		in->bytes += length;
		in->left -= length;
	}
	MUST(writer_finish(writer, path));
	return count;
}

static enum visit check_order(void *context, uint64_t revision, const struct paxos_entry *entry)
{
	uint64_t *next = context;

	MUST(revision == (*next)++);
	return VISIT_CONTINUE;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct input in = {data, size};
	uint8_t mode = take_u8(&in);
	enum file_kind kind = (mode & 1) != 0 ? FILE_LOG : FILE_BACKUP;
	char path[64];
	struct archive_file file = {.path = path, .first = 1, .last = (mode & 4) != 0 ? LAST_UNKNOWN : 2};
	struct archive archive = {.logs = {&file, 1}};
	struct contents contents = {0};
	uint64_t written = 0;
	uint64_t next = 1;

	set_silent(true);
	snprintf(path, sizeof path, "/dev/shm/paxoskv-fuzz-backup.%d", (int) getpid());
	if ((mode & 2) != 0)
		written = write_chunks(path, kind, &in);
	else
		write_raw(path, &in);
	if (kind == FILE_LOG)
		(void) archive_walk(&archive, NULL, 1, check_order, &next);
	else if (contents_verify(&contents, path))
		MUST(contents.is_complete && (written == 0 || contents.chunks == written));
	contents_free(&contents);
	unlink(path);
	return 0;
}
