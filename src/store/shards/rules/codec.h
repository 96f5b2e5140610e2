/*
 * codec.h - the encoding of the shards' rows and calls.  Pure.
 *
 * A number is its decimal digits and a space.  A string is its length, a colon, its bytes and a space.  So a row that holds only
 * text is text itself, and can be read in psql.
 */
#ifndef PAXOSKV_SHARDS_RULES_CODEC_H
#define PAXOSKV_SHARDS_RULES_CODEC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* The host defines this.  It returns zeroed memory and does not fail.  Nothing in this folder frees memory. */
extern void *shard_alloc(size_t size);

/* Bytes that need not be terminated. */
struct shard_text
{
	const char *data;
	uint32_t length;
};

static inline struct shard_text shard_text_of(const char *string)
{
	return (struct shard_text){string, (uint32_t) strlen(string)};
}

int shard_text_compare(struct shard_text a, struct shard_text b);
/* Returns a terminated copy. */
char *shard_text_copy(struct shard_text text);

/* Starts out zeroed.  Once something has been written, the bytes are terminated. */
struct shard_writer
{
	char *data;
	size_t length;
	size_t capacity;
};

void shard_write_bytes(struct shard_writer *writer, const void *bytes, size_t length);
void shard_write_number(struct shard_writer *writer, uint64_t number);
void shard_write_text(struct shard_writer *writer, struct shard_text text);
void shard_write_string(struct shard_writer *writer, const char *string);

static inline struct shard_text shard_written(const struct shard_writer *writer)
{
	return (struct shard_text){writer->data != NULL ? writer->data : "", (uint32_t) writer->length};
}

/* After the first malformed field, "failed" is set, and all fields read as zero or empty. */
struct shard_reader
{
	struct shard_text rest;
	bool failed;
};

static inline struct shard_reader shard_reader_of(struct shard_text text)
{
	return (struct shard_reader){text, false};
}

static inline bool shard_reader_has_more(const struct shard_reader *reader)
{
	return !reader->failed && reader->rest.length > 0;
}

uint64_t shard_read_number(struct shard_reader *reader);
/* The same, but fails if the number exceeds the limit. */
uint32_t shard_read_small(struct shard_reader *reader, uint32_t limit);
/* The result points into the reader's bytes. */
struct shard_text shard_read_text(struct shard_reader *reader);
char *shard_read_string(struct shard_reader *reader);

#endif /* PAXOSKV_SHARDS_RULES_CODEC_H */
