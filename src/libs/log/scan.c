/*
 * scan.c - see scan.h.
 */
#include "libs/log/scan.h"

#include <inttypes.h>

#define SCAN_BYTES (256u << 10)

bool scan_begin(struct scan *scan, struct plog *log, struct plog_error *error)
{
	*scan = (struct scan){.log = log, .error = error, .capacity = SCAN_BYTES};
	scan->buffer = plog_allocate(SCAN_BYTES);
	return scan->buffer != NULL;
}

void scan_end(struct scan *scan)
{
	plog_free(scan->buffer);
}

/* To the host, which may have been asked to end.  What is read once more doesn't count. */
static void say_how_far(struct scan *scan, uint64_t offset)
{
	uint64_t done = scan->before + offset;

	if (done > scan->done)
		scan->done = done < scan->total ? done : scan->total;
	log_at_work(scan->log, scan->done, scan->total);
}

/* ---------------------------------------------------------------- markers */

enum plog_code scan_markers(struct scan *scan, struct log_segment *segment,
							void (*each)(void *argument, const struct plog_marker *marker), void *argument)
{
	uint64_t end = segment->header.data_offset;
	enum plog_code code = log_segment_ready(scan->log, segment, scan->error);

	if (code != PLOG_OK)
		return code;
	scan->length = 0;
	for (uint64_t at = PLOG_MARKERS_OFFSET; at < end; at += SCAN_BYTES)
	{
		size_t length = end - at < SCAN_BYTES ? (size_t) (end - at) : SCAN_BYTES;
		int64_t got;

		say_how_far(scan, 0);
		got = log_read_tolerant(scan->log, segment->handle, scan->buffer, length, at);
		if (got < 0)
			return log_fail_io(scan->log, scan->error, got, "read", segment->name);
		for (int64_t i = 0; i + PLOG_MARKER_BYTES <= got; i += PLOG_MARKER_BYTES)
		{
			struct plog_marker marker;

			if (format_get_marker(scan->buffer + i, &marker, &segment->header.identity, at + (uint64_t) i,
								  segment->bad))
				each(argument, &marker);
		}
	}
	return PLOG_OK;
}

static void testify(void *argument, const struct plog_marker *marker)
{
	struct testimony *t = argument;

	if (marker->from >= t->to)
		return;
	/* Markers behind the place name too, those that cover no bytes as well. */
	if (marker->to >= t->from)
		log_name_higher(&t->named, marker->epoch, marker->accepted, marker->end);
	if (marker->to <= t->from)
		return;
	t->any = true;
	if (marker->lowest < t->lowest)
		t->lowest = marker->lowest;
	if (marker->to > t->highest_to)
		t->highest_to = marker->to;
	if (marker->from <= t->covered && marker->to > t->covered)
	{
		t->covered = marker->to;
		t->progress = true;
	}
}

/* Markers lie in two interleaved rows, so what they cover may need several passes to join. */
enum plog_code scan_testimony(struct scan *scan, struct log_segment *segment, struct testimony *t)
{
	enum plog_code code;

	t->covered = t->from;
	t->lowest = UINT64_MAX;
	do
	{
		t->progress = false;
		code = scan_markers(scan, segment, testify, t);
	} while (code == PLOG_OK && t->progress);
	return code;
}

/* ---------------------------------------------------------------- records */

const uint8_t *scan_bytes(struct scan *scan, struct log_segment *segment, uint64_t offset, size_t length,
						  enum plog_code *code)
{
	int64_t got;

	if (offset >= scan->start && offset + length <= scan->start + scan->length)
		return scan->buffer + (offset - scan->start);
	if (length > scan->capacity)
	{
		size_t capacity = length + SCAN_BYTES;
		uint8_t *buffer = plog_reallocate(scan->buffer, capacity);

		if (buffer == NULL)
		{
			*code = log_fail_memory(scan->error);
			return NULL;
		}
		scan->buffer = buffer;
		scan->capacity = capacity;
	}
	scan->start = offset;
	scan->length = 0;
	say_how_far(scan, offset);
	*code = log_segment_ready(scan->log, segment, scan->error);
	if (*code != PLOG_OK)
		return NULL;
	got = log_read_tolerant(scan->log, segment->handle, scan->buffer,
							length > SCAN_BYTES ? length : SCAN_BYTES, offset);
	if (got < 0)
	{
		*code = log_fail_io(scan->log, scan->error, got, "read", segment->name);
		return NULL;
	}
	scan->length = (size_t) got;
	return (size_t) got >= length ? scan->buffer : NULL;
}

const uint8_t *scan_record(struct scan *scan, struct log_segment *segment, uint64_t offset, uint64_t limit,
						   struct plog_record *record, enum plog_code *code)
{
	const uint8_t *bytes;

	if (limit - offset < PLOG_RECORD_HEADER)
		return NULL;
	bytes = scan_bytes(scan, segment, offset, PLOG_RECORD_HEADER, code);
	if (bytes == NULL)
		return NULL;
	format_get_record(bytes, record);
	if (!format_length_possible(record->length, limit - offset))
		return NULL;
	bytes = scan_bytes(scan, segment, offset, record->length, code);
	if (bytes == NULL || !format_record_good(bytes, record->length, &segment->header.identity, offset))
		return NULL;
	if (record->type == 0 || record->type >= PLOG_RECORD_TYPES || record->version != 1)
	{
		*code =
			log_fail(scan->error, PLOG_UNKNOWN, 0,
					 "a record in file \"%s/%s\", offset %" PRIu64 ", has unsupported type %u, version %u",
					 scan->log->directory, segment->name, offset, record->type, record->version);
		return NULL;
	}
	return bytes;
}
