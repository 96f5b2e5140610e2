/*
 * shard_host.c - what the tests of src/store/shards/rules share.
 */
#include "shard_host.h"

#include <stdlib.h>

struct piece
{
	struct piece *next;
	void *bytes;
};

static struct piece *pieces;

void *shard_alloc(size_t size)
{
	struct piece *piece = malloc(sizeof(*piece));

	if (piece == NULL || (piece->bytes = calloc(size > 0 ? size : 1, 1)) == NULL)
		abort();
	piece->next = pieces;
	pieces = piece;
	return piece->bytes;
}

void shard_free_all(void)
{
	while (pieces != NULL)
	{
		struct piece *next = pieces->next;

		free(pieces->bytes);
		free(pieces);
		pieces = next;
	}
}

uint32_t random_below(uint32_t n)
{
	static uint64_t state = 1;

	state = state * 6364136223846793005u + 1442695040888963407u;
	return (uint32_t) ((state >> 32) * n >> 32);
}

struct shard_span range_of(const char *partition, const char *start, const char *end)
{
	return (struct shard_span){.partition = shard_text_of(partition),
							   .start = shard_text_of(start),
							   .end = end != NULL ? shard_text_of(end) : (struct shard_text){0}};
}

struct shard_span key_of(const char *partition, const char *key)
{
	return shard_span_of_key(shard_text_of(partition), shard_text_of(key));
}

struct shard_directory *directory_of(uint32_t n_shards)
{
	static const char *const names[] = {"a", "b", "c", "d", "e", "f"};
	struct shard_directory *directory = shard_alloc(sizeof(*directory));

	for (uint32_t i = 0; i < n_shards; i++)
		directory->members[i] = (struct shard_member){names[i], "db1,db2:5433", "0123abcd", false};
	directory->version = 1;
	directory->n_members = n_shards;
	directory->map.first_shard = names[0];
	return directory;
}

static void append(struct shard_writer *writer, const char *separator, struct shard_text text)
{
	shard_write_bytes(writer, separator, strlen(separator));
	shard_write_bytes(writer, text.data, text.length);
}

const char *describe_map(const struct shard_map *map)
{
	struct shard_writer writer = {0};

	for (uint32_t i = 0; i < map->n; i++)
	{
		const struct shard_range *range = &map->ranges[i];

		append(&writer, i > 0 ? " " : "", range->span.partition);
		append(&writer, ":", range->span.start);
		append(&writer, "=", shard_text_of(range->owner));
		if (strcmp(range->owner, range->target) != 0)
			append(&writer, ">", shard_text_of(range->target));
	}
	return shard_written(&writer).data;
}
