/*
 * backup_file.c - see backup_file.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zstd.h>

#include "base/bytes.h"
#include "base/crc32c.h"

#include "backup_file.h"
#include "memory.h"
#include "say.h"
#include "wait.h"

#define AT_KIND 8
#define AT_VERSION 16
#define AT_CLUSTER_ID 20
#define AT_CRC 52
#define KIND_BYTES 8
#define STREAM_NUMBER_BYTES 4

#define BUFFER_BYTES (128 << 10)
#define COMPRESSION_LEVEL 1
/* Bounds the memory that a damaged file can make the reader allocate. */
#define WINDOW_LOG_MAX 24

static const char *const kind_tags[] = {
	[FILE_BACKUP] = "pxbackup", [FILE_LOG] = "pxarclog", [FILE_SHARDS] = "pxshards"};
static const char *const kind_names[] = {[FILE_BACKUP] = "backup", [FILE_LOG] = "archived log file"};

/* ---------------------------------------------------------------- writing */

struct file_writer
{
	char *path; /* NULL for standard output */
	int fd;
	ZSTD_CCtx *context; /* NULL for a plain file */
	size_t buffered;    /* bytes of a plain file that are waiting in the buffer */
	uint8_t buffer[BUFFER_BYTES];
};

static bool write_failed(const struct file_writer *writer)
{
	if (writer->path != NULL)
		complain("could not write to file \"%s\": %s", writer->path, strerror(errno));
	else
		complain("could not write to standard output: %s", strerror(errno));
	return false;
}

static bool write_all(const struct file_writer *writer, const uint8_t *bytes, size_t length)
{
	while (length > 0)
	{
		ssize_t written = write(writer->fd, bytes, length);

		/* The reader of a pipe may have made it nonblocking. */
		if (written < 0 && errno == EAGAIN && wait_until(writer->fd, POLLOUT, NEVER) == WAKE_READY)
			continue;
		if (written < 0)
			return write_failed(writer);
		bytes += written;
		length -= (size_t) written;
	}
	return true;
}

static bool compress(struct file_writer *writer, const void *bytes, size_t length,
					 ZSTD_EndDirective directive)
{
	ZSTD_inBuffer in = {bytes, length, 0};
	size_t unflushed;

	do
	{
		ZSTD_outBuffer out = {writer->buffer, sizeof writer->buffer, 0};

		unflushed = ZSTD_compressStream2(writer->context, &out, &in, directive);
		if (ZSTD_isError(unflushed))
		{
			complain("could not compress data: %s", ZSTD_getErrorName(unflushed));
			return false;
		}
		if (!write_all(writer, writer->buffer, out.pos))
			return false;
	} while (directive == ZSTD_e_continue ? in.pos < in.size : unflushed > 0);
	return true;
}

static bool sync_directory_of(const char *path)
{
	char *copy = copy_text(path);
	const char *directory = dirname(copy);
	int fd = open(directory, O_RDONLY | O_CLOEXEC);
	/* Some file systems, such as mounted buckets, cannot sync a directory. */
	bool synced = fd >= 0 && (fsync(fd) == 0 || errno == EINVAL || errno == EBADF);

	if (!synced)
		complain("could not fsync directory \"%s\": %s", directory, strerror(errno));
	if (fd >= 0)
		close(fd);
	free(copy);
	return synced;
}

struct file_writer *writer_create(const char *path)
{
	bool is_stdout = strcmp(path, "-") == 0;
	int fd = is_stdout ? STDOUT_FILENO : open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	struct file_writer *writer;

	if (fd < 0)
	{
		complain("could not create file \"%s\": %s", path, strerror(errno));
		return NULL;
	}
	/* A file size limit then fails a write as a full disk does, and the file can be removed. */
	(void) signal(SIGXFSZ, SIG_IGN);
	writer = resize(NULL, sizeof *writer);
	writer->path = is_stdout ? NULL : copy_text(path);
	writer->fd = fd;
	writer->context = NULL;
	writer->buffered = 0;
	return writer;
}

bool writer_add_header(struct file_writer *writer, enum file_kind kind, const char *cluster_id)
{
	uint8_t header[BACKUP_HEADER_BYTES] = {0};

	writer->context = require_memory(ZSTD_createCCtx());
	ZSTD_CCtx_setParameter(writer->context, ZSTD_c_compressionLevel, COMPRESSION_LEVEL);
	ZSTD_CCtx_setParameter(writer->context, ZSTD_c_checksumFlag, 1);
	put_u32(header, ZSTD_MAGIC_SKIPPABLE_START);
	put_u32(header + 4, BACKUP_HEADER_BYTES - AT_KIND);
	memcpy(header + AT_KIND, kind_tags[kind], KIND_BYTES);
	put_u32(header + AT_VERSION, BACKUP_FILE_VERSION);
	if (cluster_id != NULL)
		memcpy(header + AT_CLUSTER_ID, cluster_id, strnlen(cluster_id, CLUSTER_ID_DIGITS));
	put_u32(header + AT_CRC, crc32c(0, header, AT_CRC));
	return write_all(writer, header, sizeof header);
}

struct file_writer *writer_open(const char *path, enum file_kind kind, const char *cluster_id)
{
	struct file_writer *writer = writer_create(path);

	if (writer == NULL)
		return NULL;
	/* A log file is read under its temporary name after a crash, so that name must be durable too. */
	if (writer_add_header(writer, kind, cluster_id) &&
		(kind != FILE_LOG || ((fsync(writer->fd) == 0 || write_failed(writer)) && sync_directory_of(path))))
		return writer;
	writer_abandon(writer);
	return NULL;
}

static bool flush_plain(struct file_writer *writer)
{
	size_t length = writer->buffered;

	writer->buffered = 0;
	return write_all(writer, writer->buffer, length);
}

bool writer_add(struct file_writer *writer, const void *bytes, size_t length)
{
	if (writer->context != NULL)
		return compress(writer, bytes, length, ZSTD_e_continue);
	if (writer->buffered + length > BUFFER_BYTES)
		return flush_plain(writer) && write_all(writer, bytes, length);
	memcpy(writer->buffer + writer->buffered, bytes, length);
	writer->buffered += length;
	return true;
}

bool writer_add_chunk(struct file_writer *writer, SnapshotChunkKind kind, const void *payload, size_t length)
{
	uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES];

	snapshot_put_chunk(header, kind, 0, payload, length);
	return writer_add(writer, header, sizeof header) && writer_add(writer, payload, length);
}

bool writer_add_stream_number(struct file_writer *writer, uint32_t stream)
{
	uint8_t number[STREAM_NUMBER_BYTES];

	put_u32(number, stream);
	return writer_add(writer, number, sizeof number);
}

bool writer_sync(struct file_writer *writer)
{
	return compress(writer, NULL, 0, ZSTD_e_flush) && (fsync(writer->fd) == 0 || write_failed(writer));
}

static bool publish(const struct file_writer *writer, const char *final_path)
{
	if (fsync(writer->fd) != 0)
		return write_failed(writer);
	if (rename(writer->path, final_path) == 0)
		return sync_directory_of(final_path);
	complain("could not rename file \"%s\" to \"%s\": %s", writer->path, final_path, strerror(errno));
	return false;
}

bool writer_finish(struct file_writer *writer, const char *final_path)
{
	bool finished = (writer->context != NULL ? compress(writer, NULL, 0, ZSTD_e_end) : flush_plain(writer)) &&
					(writer->path == NULL || publish(writer, final_path));

	writer_abandon(writer);
	return finished;
}

void writer_abandon(struct file_writer *writer)
{
	if (writer->path != NULL)
		close(writer->fd);
	ZSTD_freeCCtx(writer->context);
	free(writer->path);
	free(writer);
}

/* ---------------------------------------------------------------- reading */

struct decompressor
{
	FILE *file;
	ZSTD_DCtx *context;
	ZSTD_inBuffer in;
	bool frame_ended;
	int read_error;     /* errno */
	const char *damage; /* why no more can be read, or NULL */
	size_t capacity;    /* of the reader's bytes */
	uint8_t buffer[BUFFER_BYTES];
};

bool reader_reject(const struct file_reader *reader, const char *detail)
{
	complain("%s is damaged\nDETAIL:  %s", reader->name, detail);
	return false;
}

static bool check_header(struct file_reader *reader, enum file_kind kind)
{
	uint8_t header[BACKUP_HEADER_BYTES] = {0};
	size_t length = fread(header, 1, sizeof header, reader->decompressor->file);

	reader->is_sharded =
		kind == FILE_BACKUP && memcmp(header + AT_KIND, kind_tags[FILE_SHARDS], KIND_BYTES) == 0;
	if (ferror(reader->decompressor->file))
		complain("could not read %s: %s", reader->name, strerror(errno));
	else if (length == 0)
		complain("%s is empty", reader->name);
	else if (get_u32(header) != ZSTD_MAGIC_SKIPPABLE_START ||
			 (!reader->is_sharded && memcmp(header + AT_KIND, kind_tags[kind], KIND_BYTES) != 0))
		complain("%s is not a paxoskv %s%s", reader->name, kind_names[kind],
				 memcmp(header, "PGDMP", 5) == 0 ? "\nHINT:  It was written by pg_dump. Use pg_restore."
												 : "");
	else if (length < sizeof header)
		reader_reject(reader, "The file is truncated.");
	else if (get_u32(header + AT_CRC) != crc32c(0, header, AT_CRC))
		reader_reject(reader, "The checksum of its header is incorrect.");
	else if (get_u32(header + AT_VERSION) != BACKUP_FILE_VERSION)
		complain("%s has unsupported format version %u\nHINT:  Use a newer version of paxosctl.",
				 reader->name, get_u32(header + AT_VERSION));
	else
	{
		memcpy(reader->cluster_id, header + AT_CLUSTER_ID, CLUSTER_ID_DIGITS);
		return true;
	}
	return false;
}

struct file_reader *reader_open(const char *path, enum file_kind kind)
{
	bool is_stdin = strcmp(path, "-") == 0;
	FILE *file = is_stdin ? stdin : fopen(path, "rbe");
	struct file_reader *reader;
	struct stat status;

	if (file == NULL)
	{
		complain("could not open file \"%s\": %s", path, strerror(errno));
		return NULL;
	}
	reader = require_memory(calloc(1, sizeof *reader));
	reader->name = is_stdin ? copy_text("standard input") : format_text("file \"%s\"", path);
	if (fstat(fileno(file), &status) == 0 && S_ISREG(status.st_mode))
		reader->size = (uint64_t) status.st_size;
	reader->decompressor = require_memory(calloc(1, sizeof *reader->decompressor));
	reader->decompressor->file = file;
	reader->decompressor->context = require_memory(ZSTD_createDCtx());
	ZSTD_DCtx_setParameter(reader->decompressor->context, ZSTD_d_windowLogMax, WINDOW_LOG_MAX);
	if (check_header(reader, kind))
		return reader;
	reader_close(reader);
	return NULL;
}

/* Returns false at the end of the file. */
static bool refill(struct file_reader *reader)
{
	struct decompressor *from = reader->decompressor;

	from->in = (ZSTD_inBuffer){from->buffer, fread(from->buffer, 1, sizeof from->buffer, from->file), 0};
	reader->position += from->in.size;
	if (ferror(from->file))
		from->read_error = errno;
	return from->in.size > 0;
}

/* Returns the number of bytes read, which is smaller only at the end of the frame or of the readable data. */
static size_t decompress(struct file_reader *reader, void *bytes, size_t length)
{
	struct decompressor *from = reader->decompressor;
	ZSTD_outBuffer out = {bytes, length, 0};

	while (out.pos < length && !from->frame_ended && from->damage == NULL)
	{
		size_t result = ZSTD_decompressStream(from->context, &out, &from->in);

		if (ZSTD_isError(result))
			from->damage = "Its compressed data is corrupt, or does not match its checksum.";
		else if (result == 0)
			from->frame_ended = true;
		else if (out.pos < length && from->in.pos == from->in.size && !refill(reader))
			from->damage = "The file is truncated.";
	}
	return out.pos;
}

static enum read_result stop_reading(const struct file_reader *reader, const char *detail)
{
	const struct decompressor *from = reader->decompressor;

	if (from->read_error != 0)
		complain("could not read %s: %s", reader->name, strerror(from->read_error));
	else if (reader->is_partial)
	{
		/* It normally ends in the middle of its frame, but nothing follows there. */
		if (from->in.pos < from->in.size || !feof(from->file))
			remark("%s is damaged; ignoring the rest of it", reader->name);
		return READ_END;
	}
	else
		reader_reject(reader, from->damage != NULL ? from->damage : detail);
	return READ_FAILED;
}

enum read_result reader_next(struct file_reader *reader)
{
	struct decompressor *from = reader->decompressor;
	uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES];
	uint8_t number[STREAM_NUMBER_BYTES] = {0};
	size_t number_length = reader->is_sharded ? decompress(reader, number, sizeof number) : 0;
	size_t length = decompress(reader, header, sizeof header);

	reader->stream = get_u32(number);
	if (number_length + length == 0 && from->frame_ended)
		return from->in.pos == from->in.size && !refill(reader) && from->read_error == 0
				   ? READ_END
				   : stop_reading(reader, "Other data follows its end.");
	if (length < sizeof header || !snapshot_get_chunk(header, &reader->chunk))
		return stop_reading(reader, "A chunk has an invalid header.");
	if (from->capacity < sizeof header + reader->chunk.length)
	{
		from->capacity = sizeof header + reader->chunk.length;
		reader->bytes = resize(reader->bytes, from->capacity);
	}
	memcpy(reader->bytes, header, sizeof header);
	reader->payload = reader->bytes + sizeof header;
	if (decompress(reader, reader->bytes + sizeof header, reader->chunk.length) < reader->chunk.length ||
		!snapshot_chunk_is_whole(&reader->chunk, reader->payload))
		return stop_reading(reader, "The checksum of a chunk is incorrect.");
	return READ_CHUNK;
}

void reader_close(struct file_reader *reader)
{
	if (reader->decompressor->file != stdin)
		fclose(reader->decompressor->file);
	ZSTD_freeDCtx(reader->decompressor->context);
	free(reader->decompressor);
	free(reader->bytes);
	free(reader->name);
	free(reader);
}
