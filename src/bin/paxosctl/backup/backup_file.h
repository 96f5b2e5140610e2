/*
 * backup_file.h - reads and writes backups and archived log files (docs/internals/backup-format.md).
 *
 * A file is a zstd skippable frame with the header, followed by one zstd frame with a checksum.  That frame holds the chunks of
 * command/snapshot_format.h.  All integers are little-endian.
 *
 *	 offset  size
 *		  0     4  0x184D2A50, which makes zstd skip the header
 *		  4     4  48, the length of the rest of the header
 *		  8     8  "pxbackup", "pxshards" or "pxarclog"
 *		 16     4  version (1)
 *		 20    32  the cluster's ID in hexadecimal, or zeros outside of an archive
 *		 52     4  CRC-32C of the bytes before it
 *
 * A backup has the chunks 'M', 'H', ..., 'E'.  A log file has only 'L' chunks.  The backup of a sharded store interleaves
 * several streams of chunks, and has a 4-byte stream number before each chunk.  Every failure is reported on standard error.
 */
#ifndef BACKUP_FILE_H
#define BACKUP_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "libs/command/snapshot_format.h"

#define BACKUP_FILE_VERSION 1
#define BACKUP_HEADER_BYTES 56
#define CLUSTER_ID_DIGITS 32

enum file_kind
{
	FILE_BACKUP,
	FILE_LOG,
	FILE_SHARDS
};

/* ---------------------------------------------------------------- writing */

struct file_writer;

/* Creates a file that only its owner can read.  "-" is standard output.  cluster_id may be NULL.  Returns NULL on failure. */
struct file_writer *writer_open(const char *path, enum file_kind kind, const char *cluster_id);
/*
 * The two steps of writer_open(), for a caller that finds out the kind of file only after it has created it.  Without
 * the second step, the file is plain: it has no header, and is not compressed.
 */
struct file_writer *writer_create(const char *path);
bool writer_add_header(struct file_writer *writer, enum file_kind kind, const char *cluster_id);
bool writer_add(struct file_writer *writer, const void *bytes, size_t length);
bool writer_add_chunk(struct file_writer *writer, SnapshotChunkKind kind, const void *payload, size_t length);
/* In a FILE_SHARDS, this precedes each chunk. */
bool writer_add_stream_number(struct file_writer *writer, uint32_t stream);
/* Makes everything that has been added durable and readable. */
bool writer_sync(struct file_writer *writer);
/* Completes the file, durably renames it, and frees the writer.  After a failure, the file keeps its temporary name. */
bool writer_finish(struct file_writer *writer, const char *final_path);
/* Frees the writer, and leaves the file incomplete. */
void writer_abandon(struct file_writer *writer);

/* ---------------------------------------------------------------- reading */

struct file_reader
{
	char *name; /* for messages */
	char cluster_id[CLUSTER_ID_DIGITS + 1];
	uint64_t position; /* bytes of the file consumed so far */
	uint64_t size;     /* 0 if it is not a regular file */
	bool is_partial;   /* set by the caller: an incomplete or damaged tail counts as the end */
	bool is_sharded;   /* it is a FILE_SHARDS */
	uint32_t stream;   /* of the current chunk; 0 in other files */
	SnapshotChunk chunk;
	uint8_t *bytes;         /* the current chunk, with its header */
	const uint8_t *payload; /* within bytes */
	struct decompressor *decompressor;
};

enum read_result
{
	READ_CHUNK,
	READ_END, /* the file's checksum is correct, and nothing follows */
	READ_FAILED
};

/* "-" is standard input.  FILE_BACKUP also accepts a FILE_SHARDS.  Returns NULL on failure. */
struct file_reader *reader_open(const char *path, enum file_kind kind);
enum read_result reader_next(struct file_reader *reader);
/* Reports that the file is damaged, and returns false. */
bool reader_reject(const struct file_reader *reader, const char *detail);
void reader_close(struct file_reader *reader);

#endif /* BACKUP_FILE_H */
