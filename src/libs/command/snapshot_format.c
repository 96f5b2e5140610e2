/*
 * snapshot_format.c - encodes and decodes a snapshot's request, chunks and header.
 */
#include "libs/command/snapshot_format.h"

#include <string.h>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "paxos/entry.h"

static const char magic[8] = {'p', 'x', 's', 'n', 'a', 'p', 's', 'h'};

void snapshot_put_request(uint8_t bytes[SNAPSHOT_REQUEST_BYTES], uint64_t slot)
{
	memcpy(bytes, magic, sizeof(magic));
	put_u32(bytes + 8, SNAPSHOT_VERSION);
	put_u32(bytes + 12, 0);
	put_u64(bytes + 16, slot);
}

bool snapshot_get_request(const uint8_t *bytes, uint64_t length, uint64_t *slot)
{
	if (length != SNAPSHOT_REQUEST_BYTES || memcmp(bytes, magic, sizeof(magic)) != 0 ||
		get_u32(bytes + 8) != SNAPSHOT_VERSION)
		return false;
	*slot = get_u64(bytes + 16);
	return true;
}

/* ---------------------------------------------------------------- chunks */

/* Of all but the CRC itself. */
static uint32_t chunk_crc(SnapshotChunkKind kind, uint8_t table, const void *payload, uint64_t length)
{
	uint8_t head[12] = {(uint8_t) kind, table};
	uint32_t crc;

	put_u64(head + 4, length);
	crc = crc32c(0, head, sizeof(head));
	return crc32c(crc, payload, length);
}

void snapshot_put_chunk(uint8_t bytes[SNAPSHOT_CHUNK_HEADER_BYTES], SnapshotChunkKind kind, uint8_t table,
						const void *payload, uint64_t length)
{
	memset(bytes, 0, SNAPSHOT_CHUNK_HEADER_BYTES);
	bytes[0] = (uint8_t) kind;
	bytes[1] = table;
	put_u32(bytes + 4, chunk_crc(kind, table, payload, length));
	put_u64(bytes + 8, length);
}

bool snapshot_get_chunk(const uint8_t bytes[SNAPSHOT_CHUNK_HEADER_BYTES], SnapshotChunk *chunk)
{
	chunk->kind = (SnapshotChunkKind) bytes[0];
	chunk->table = bytes[1];
	chunk->crc = get_u32(bytes + 4);
	chunk->length = get_u64(bytes + 8);
	return bytes[2] == 0 && bytes[3] == 0 && chunk->length <= SNAPSHOT_CHUNK_MAX && chunk->kind != 0 &&
		   strchr("HRDdTASWPQEXML", (int) chunk->kind) != NULL;
}

bool snapshot_chunk_is_whole(const SnapshotChunk *chunk, const uint8_t *payload)
{
	return chunk->crc == chunk_crc(chunk->kind, chunk->table, payload, chunk->length);
}

/* ---------------------------------------------------------------- the header */

#define FIXED_BYTES 60

static uint8_t *put_bytes(uint8_t *p, const uint8_t *bytes, uint32_t length)
{
	put_u32(p, length);
	memcpy(p + 4, bytes, length);
	return p + 4 + length;
}

uint32_t snapshot_put_header(uint8_t bytes[SNAPSHOT_HEADER_MAX], const SnapshotHeader *header)
{
	uint8_t *p = bytes + FIXED_BYTES;

	put_u32(bytes, header->version);
	put_u64(bytes + 4, header->slot);
	state_hash_to_bytes(header->hash, bytes + 12);
	put_u64(bytes + 28, header->rows);
	put_u64(bytes + 36, header->request_count);
	put_u64(bytes + 44, header->newest_dropped);
	put_u64(bytes + 52, header->disk_bytes);
	p = put_bytes(p, header->config, header->config_length);
	p = put_bytes(p, header->sessions, header->sessions_length);
	return (uint32_t) (p - bytes);
}

static bool get_bytes(const uint8_t **p, const uint8_t *end, uint32_t max, const uint8_t **bytes,
					  uint32_t *length)
{
	if (end - *p < 4)
		return false;
	*length = get_u32(*p);
	*bytes = *p + 4;
	if (*length > max || (uint64_t) (end - *bytes) < *length)
		return false;
	*p = *bytes + *length;
	return true;
}

bool snapshot_get_header(const uint8_t *bytes, uint64_t length, SnapshotHeader *header)
{
	const uint8_t *p = bytes + FIXED_BYTES;
	const uint8_t *end = bytes + length;

	if (length < FIXED_BYTES || length > SNAPSHOT_HEADER_MAX)
		return false;
	header->version = get_u32(bytes);
	if (header->version < SNAPSHOT_VERSION || header->version > SNAPSHOT_VERSION_WITH_FORMAT_2)
		return false;
	header->slot = get_u64(bytes + 4);
	header->hash = state_hash_from_bytes(bytes + 12);
	header->rows = get_u64(bytes + 28);
	header->request_count = get_u64(bytes + 36);
	header->newest_dropped = get_u64(bytes + 44);
	header->disk_bytes = get_u64(bytes + 52);
	return get_bytes(&p, end, FORMATION_BLOB_MAX, &header->config, &header->config_length) &&
		   get_bytes(&p, end, SNAPSHOT_SESSIONS_MAX, &header->sessions, &header->sessions_length) && p == end;
}

/* ---------------------------------------------------------------- log entries */

bool log_chunk_open(LogChunkReader *reader, const uint8_t *payload, uint64_t length)
{
	const uint8_t *at;

	if (length <= LOG_CHUNK_HEAD_BYTES)
		return false;
	at = payload + LOG_CHUNK_HEAD_BYTES;
	*reader = (LogChunkReader){.slot = get_u64(payload), .next = at, .end = payload + length};
	for (reader->end_slot = reader->slot; at < reader->end; reader->end_slot++)
	{
		struct paxos_entry entry;
		struct entry_header header;

		if (!get_bytes(&at, reader->end, PAXOS_MAX_ENTRY_BYTES, &entry.bytes, &entry.length) ||
			!entry_decode_header(&entry, &header))
			return false;
	}
	return reader->slot > 0 && reader->slot <= PAXOS_BASE_SLOT_MAX;
}

bool log_chunk_next(LogChunkReader *reader, uint64_t *slot, struct paxos_entry *entry)
{
	if (!get_bytes(&reader->next, reader->end, PAXOS_MAX_ENTRY_BYTES, &entry->bytes, &entry->length))
		return false;
	*slot = reader->slot++;
	return true;
}

/* ---------------------------------------------------------------- the table engines of 0.7.0 */

#define QUEUED_IS_LAST_AT 24

bool snapshot_get_definition(const SnapshotChunk *chunk, const uint8_t *payload,
							 SnapshotDefinition *definition)
{
	uint64_t used = chunk->kind == CHUNK_DEFINITION_2 ? 12 : 8;

	if ((chunk->kind != CHUNK_DEFINITION && chunk->kind != CHUNK_DEFINITION_2) || chunk->length < used)
		return false;
	*definition = (SnapshotDefinition){.slot = get_u64(payload)};
	if (chunk->kind == CHUNK_DEFINITION_2)
	{
		definition->inputs = payload + used;
		definition->inputs_length = get_u32(payload + 8);
		if (definition->inputs_length > chunk->length - used)
			return false;
		used += definition->inputs_length;
	}
	definition->sql = (const char *) payload + used;
	definition->sql_length = chunk->length - used;
	return true;
}

/* An empty statement had no effect. */
static bool defines_object(const SnapshotDefinition *definition)
{
	return definition->sql_length > 0 &&
		   (definition->sql_length != strlen(SNAPSHOT_RELEASE_SQL) ||
			memcmp(definition->sql, SNAPSHOT_RELEASE_SQL, definition->sql_length) != 0);
}

/* Recent writes and the parts of unfinished transactions outlast their engine, and mean nothing without it. */
bool snapshot_chunk_needs_engine(const SnapshotChunk *chunk, const uint8_t *payload)
{
	SnapshotDefinition definition;

	if (snapshot_get_definition(chunk, payload, &definition))
		return defines_object(&definition);
	if (chunk->kind == CHUNK_QUEUED)
		return chunk->length <= QUEUED_IS_LAST_AT || payload[QUEUED_IS_LAST_AT] != 0;
	return chunk->kind == CHUNK_TABLE || chunk->kind == CHUNK_ADDED || chunk->kind == CHUNK_SEQUENCE ||
		   chunk->kind == CHUNK_STEPS || (chunk->kind == CHUNK_ROWS && chunk->table == SNAPSHOT_REPLICATED);
}
