/*
 * scan.h - a start reads the markers and records of segments, any of which may be bad.  recovery.c judges what it finds.
 */
#ifndef PAXOSKV_LOG_SCAN_H
#define PAXOSKV_LOG_SCAN_H

#include "libs/log/internal.h"

struct scan
{
	struct plog *log;
	struct plog_error *error;

	/* A window on the segment that is scanned.  Who goes on to another segment sets length to 0. */
	uint8_t *buffer;
	size_t capacity;
	size_t length;
	uint64_t start;

	uint64_t total;  /* bytes of all segments, for the host to know how far replay is */
	uint64_t before; /* of those before the one that is replayed */
	uint64_t done;   /* read so far */
};

/* What markers tell about the bytes [from, to) of one segment. */
struct testimony
{
	uint64_t from;
	uint64_t to;
	uint64_t covered; /* from .. covered lies under good markers */
	bool progress;
	bool any; /* some marker covers a part */
	uint64_t highest_to;
	uint64_t lowest;
	struct log_named named;
};

/* False: no memory.  scan_end() frees the window. */
bool scan_begin(struct scan *scan, struct plog *log, struct plog_error *error);
void scan_end(struct scan *scan);

/* Calls each() for every good marker of a segment.  The window is gone then. */
enum plog_code scan_markers(struct scan *scan, struct log_segment *segment,
							void (*each)(void *argument, const struct plog_marker *marker), void *argument);
/* Fills in all of *t but "from" and "to". */
enum plog_code scan_testimony(struct scan *scan, struct log_segment *segment, struct testimony *t);

/* "length" bytes at offset of the segment, in the window; or NULL: not there, or *code says why. */
const uint8_t *scan_bytes(struct scan *scan, struct log_segment *segment, uint64_t offset, size_t length,
						  enum plog_code *code);
/* The good record at offset, in the window; or NULL: none, or *code. */
const uint8_t *scan_record(struct scan *scan, struct log_segment *segment, uint64_t offset, uint64_t limit,
						   struct plog_record *record, enum plog_code *code);

#endif /* PAXOSKV_LOG_SCAN_H */
