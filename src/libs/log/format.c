/*
 * format.c - structs to bytes and back.  docs/internals/disk-format.md has the tables; the static asserts keep the
 * two together.
 */
#include "libs/log/format.h"
#include "base/crc32c.h"

#include <string.h>

#define SEGMENT_MAGIC "PXKVSEG\n"
#define METADATA_MAGIC "PXKVMETA"
#define MARKER_MAGIC 0x4d4b5650u /* "PVKM" */
#define RECORD_VERSION 1
#define MARKER_VERSION 1
#define METADATA_HEADER 80

_Static_assert(PLOG_MARKERS_PER_PAIR == 64, "two blocks of 32 markers");
_Static_assert(METADATA_HEADER + PLOG_CONFIG_MAX <= PLOG_BLOCK, "the metadata fit one block");

int plog_position_compare(struct plog_position a, struct plog_position b)
{
	if (a.segment != b.segment)
		return a.segment < b.segment ? -1 : 1;
	if (a.offset != b.offset)
		return a.offset < b.offset ? -1 : 1;
	return 0;
}

/* ---------------------------------------------------------------- geometry */

uint64_t format_data_offset(uint64_t size)
{
	uint64_t pair = 2 * PLOG_BLOCK;
	uint64_t markers = size / 8 / pair * pair;

	return PLOG_MARKERS_OFFSET + (markers < pair ? pair : markers);
}

uint64_t format_segment_size(uint64_t wanted, uint64_t need)
{
	uint64_t pair = 2 * PLOG_BLOCK;
	uint64_t size = wanted < PLOG_SEGMENT_MIN ? PLOG_SEGMENT_MIN : wanted;

	size = (size + pair - 1) / pair * pair;
	if (size - format_data_offset(size) < need)
		size = ((need + need / 7 + PLOG_SEGMENT_MIN) / pair + 1) * pair;
	return size;
}

uint32_t format_marker_capacity(uint64_t data_offset)
{
	return (uint32_t) ((data_offset - PLOG_MARKERS_OFFSET) / PLOG_MARKER_BYTES);
}

uint64_t format_marker_offset(uint32_t number)
{
	uint64_t pair = number / PLOG_MARKERS_PER_PAIR;
	uint64_t within = number % PLOG_MARKERS_PER_PAIR;

	return PLOG_MARKERS_OFFSET + pair * 2 * PLOG_BLOCK + (within % 2) * PLOG_BLOCK +
		   within / 2 * PLOG_MARKER_BYTES;
}

uint64_t format_padded(uint32_t length)
{
	return ((uint64_t) length + 7) / 8 * 8;
}

/* ---------------------------------------------------------------- segment header */

void format_put_header(uint8_t block[PLOG_BLOCK], const struct plog_segment_header *header)
{
	memset(block, 0, PLOG_BLOCK);
	memcpy(block, SEGMENT_MAGIC, 8);
	put_u32(block + 12, PLOG_FORMAT_VERSION);
	memcpy(block + 16, header->identity.store_id.bytes, 16);
	put_u64(block + 32, header->identity.segment);
	put_u64(block + 40, header->identity.run);
	put_u64(block + 48, header->size);
	put_u64(block + 56, header->data_offset);
	put_u64(block + 64, header->previous.segment);
	put_u64(block + 72, header->previous.offset);
	put_u64(block + 80, header->begin.first_slot);
	put_u64(block + 88, header->begin.end);
	put_ballot(block + 96, header->begin.accepted);
	put_u64(block + 112, header->begin.epoch);
	put_u32(block + 120, header->recycled ? 1 : 0);
	put_u32(block + 8, crc32c(0, block + 12, PLOG_BLOCK - 12));
}

enum format_verdict format_get_header(const uint8_t block[PLOG_BLOCK], struct plog_segment_header *header)
{
	if (memcmp(block, SEGMENT_MAGIC, 8) != 0 || get_u32(block + 8) != crc32c(0, block + 12, PLOG_BLOCK - 12))
		return FORMAT_BAD;
	if (get_u32(block + 12) != PLOG_FORMAT_VERSION)
		return FORMAT_UNKNOWN;
	memcpy(header->identity.store_id.bytes, block + 16, 16);
	header->identity.segment = get_u64(block + 32);
	header->identity.run = get_u64(block + 40);
	header->size = get_u64(block + 48);
	header->data_offset = get_u64(block + 56);
	header->previous.segment = get_u64(block + 64);
	header->previous.offset = get_u64(block + 72);
	header->begin.first_slot = get_u64(block + 80);
	header->begin.end = get_u64(block + 88);
	header->begin.accepted = get_ballot(block + 96);
	header->begin.epoch = get_u64(block + 112);
	header->recycled = get_u32(block + 120) != 0;
	if (header->data_offset < PLOG_MARKERS_OFFSET + 2 * PLOG_BLOCK || header->data_offset > header->size ||
		header->data_offset % (2 * PLOG_BLOCK) != 0)
		return FORMAT_BAD;
	return FORMAT_GOOD;
}

/* ---------------------------------------------------------------- records */

static uint32_t identity_crc(const struct plog_identity *identity, uint64_t offset)
{
	uint8_t bytes[40];

	memcpy(bytes, identity->store_id.bytes, 16);
	put_u64(bytes + 16, identity->segment);
	put_u64(bytes + 24, identity->run);
	put_u64(bytes + 32, offset);
	return crc32c(0, bytes, sizeof bytes);
}

void format_put_record(uint8_t *bytes, const struct plog_record *record, const struct plog_identity *identity,
					   uint64_t offset)
{
	put_u32(bytes + 4, record->length);
	put_u16(bytes + 8, record->type);
	put_u16(bytes + 10, RECORD_VERSION);
	put_u32(bytes + 12, record->flags);
	put_u64(bytes + 16, record->epoch);
	put_ballot(bytes + 24, record->ballot);
	put_u64(bytes + 40, record->slot);
	put_u64(bytes + 48, record->base);
	put_u64(bytes + 56, record->end);
	put_u32(bytes, crc32c(identity_crc(identity, offset), bytes + 4, record->length - 4));
}

void format_get_record(const uint8_t *bytes, struct plog_record *record)
{
	record->length = get_u32(bytes + 4);
	record->type = get_u16(bytes + 8);
	record->version = get_u16(bytes + 10);
	record->flags = get_u32(bytes + 12);
	record->epoch = get_u64(bytes + 16);
	record->ballot = get_ballot(bytes + 24);
	record->slot = get_u64(bytes + 40);
	record->base = get_u64(bytes + 48);
	record->end = get_u64(bytes + 56);
}

bool format_length_possible(uint32_t length, uint64_t room)
{
	return length >= PLOG_RECORD_HEADER && length <= PLOG_RECORD_MAX && format_padded(length) <= room;
}

bool format_record_good(const uint8_t *bytes, uint32_t length, const struct plog_identity *identity,
						uint64_t offset)
{
	return get_u32(bytes) == crc32c(identity_crc(identity, offset), bytes + 4, length - 4);
}

void format_put_place(uint8_t bytes[FORMAT_PLACE_BYTES], struct plog_position place)
{
	put_u64(bytes, place.segment);
	put_u64(bytes + 8, place.offset);
}

struct plog_position format_get_place(const uint8_t bytes[FORMAT_PLACE_BYTES])
{
	return (struct plog_position){get_u64(bytes), get_u64(bytes + 8)};
}

/* ---------------------------------------------------------------- markers */

void format_put_marker(uint8_t bytes[PLOG_MARKER_BYTES], const struct plog_marker *marker,
					   const struct plog_identity *identity, uint64_t offset)
{
	memset(bytes, 0, PLOG_MARKER_BYTES);
	put_u32(bytes + 4, MARKER_MAGIC);
	put_u16(bytes + 8, MARKER_VERSION);
	put_u64(bytes + 16, identity->segment);
	put_u64(bytes + 24, marker->run);
	put_u64(bytes + 32, marker->sync);
	put_u64(bytes + 40, marker->from);
	put_u64(bytes + 48, marker->to);
	put_u64(bytes + 56, marker->lowest);
	put_u64(bytes + 64, marker->highest);
	put_ballot(bytes + 72, marker->accepted);
	put_u64(bytes + 88, marker->end);
	put_u64(bytes + 96, marker->completed.segment);
	put_u64(bytes + 104, marker->completed.offset);
	put_u32(bytes + 112, marker->kinds);
	put_u64(bytes + 116, marker->epoch);
	put_u32(bytes, crc32c(identity_crc(identity, offset), bytes + 4, PLOG_MARKER_BYTES - 4));
}

bool format_get_marker(const uint8_t bytes[PLOG_MARKER_BYTES], struct plog_marker *marker,
					   const struct plog_identity *identity, uint64_t offset, bool any_run)
{
	struct plog_identity used = *identity;

	if (get_u32(bytes + 4) != MARKER_MAGIC || get_u16(bytes + 8) != MARKER_VERSION ||
		get_u64(bytes + 16) != identity->segment)
		return false;
	if (any_run)
		used.run = get_u64(bytes + 24);
	if (get_u32(bytes) != crc32c(identity_crc(&used, offset), bytes + 4, PLOG_MARKER_BYTES - 4))
		return false;
	if (get_u64(bytes + 56) == 0) /* there is no slot 0 */
		return false;
	marker->run = get_u64(bytes + 24);
	marker->sync = get_u64(bytes + 32);
	marker->from = get_u64(bytes + 40);
	marker->to = get_u64(bytes + 48);
	marker->lowest = get_u64(bytes + 56);
	marker->highest = get_u64(bytes + 64);
	marker->accepted = get_ballot(bytes + 72);
	marker->end = get_u64(bytes + 88);
	marker->completed.segment = get_u64(bytes + 96);
	marker->completed.offset = get_u64(bytes + 104);
	marker->kinds = get_u32(bytes + 112);
	marker->epoch = get_u64(bytes + 116);
	return true;
}

/* ---------------------------------------------------------------- metadata */

/* The core makes sequences of a run's upper half (paxos.c). */
#define METADATA_RUN_MAX (UINT32_MAX / 2)

void format_put_metadata(uint8_t block[PLOG_BLOCK], const struct plog_metadata *metadata)
{
	memset(block, 0, PLOG_BLOCK);
	memcpy(block, METADATA_MAGIC, 8);
	put_u32(block + 12, PLOG_FORMAT_VERSION);
	put_u64(block + 16, metadata->sequence);
	memcpy(block + 24, metadata->store_id.bytes, 16);
	put_u64(block + 40, metadata->run);
	put_ballot(block + 48, metadata->promise);
	put_u64(block + 64, metadata->promise_epoch);
	put_u32(block + 72, metadata->config_length);
	put_u32(block + 76, metadata->longest_grant_ms);
	memcpy(block + METADATA_HEADER, metadata->config, metadata->config_length);
	put_u32(block + 8, crc32c(0, block + 12, PLOG_BLOCK - 12));
}

enum format_verdict format_get_metadata(const uint8_t block[PLOG_BLOCK], struct plog_metadata *metadata)
{
	if (memcmp(block, METADATA_MAGIC, 8) != 0 || get_u32(block + 8) != crc32c(0, block + 12, PLOG_BLOCK - 12))
		return FORMAT_BAD;
	if (get_u32(block + 12) != PLOG_FORMAT_VERSION)
		return FORMAT_UNKNOWN;
	metadata->sequence = get_u64(block + 16);
	memcpy(metadata->store_id.bytes, block + 24, 16);
	metadata->run = get_u64(block + 40);
	metadata->promise = get_ballot(block + 48);
	metadata->promise_epoch = get_u64(block + 64);
	metadata->config_length = get_u32(block + 72);
	metadata->longest_grant_ms = get_u32(block + 76);
	/* A run that no number of starts can reach would wrap. */
	if (metadata->config_length > PLOG_CONFIG_MAX || metadata->run > METADATA_RUN_MAX)
		return FORMAT_BAD;
	memset(metadata->config, 0, PLOG_CONFIG_MAX);
	memcpy(metadata->config, block + METADATA_HEADER, metadata->config_length);
	return FORMAT_GOOD;
}
