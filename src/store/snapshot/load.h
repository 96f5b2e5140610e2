/*
 * load.h - replaces this node's tables with those of a snapshot.  A process loads only one.
 */
#ifndef PAXOSKV_SNAPSHOT_LOAD_H
#define PAXOSKV_SNAPSHOT_LOAD_H

#include "postgres.h"

#include "libs/command/session.h"
#include "libs/command/snapshot_format.h"

typedef struct SnapshotSource
{
	/* Waits for exactly that many bytes. */
	void (*read)(void *bytes, uint64 length);
	/* Called, unless NULL, when a chunk of that length has been processed.  "keys" is the number of keys so far. */
	void (*after_chunk)(uint64 length, uint64 keys);
	uint64 oldest_slot; /* an older snapshot is rejected */
	bool replace; /* the existing rows must not be read; the caller then needs snapshot_rewrite_finish() */
	/* Raises the error for a snapshot with tables that only 0.7.0 can load. */
	void (*refuse_tables)(void);
} SnapshotSource;

/* Reads the header.  It and the source stay valid for the life of the process. */
extern const SnapshotHeader *load_begin(const SnapshotSource *source);

/* The next three need a transaction and an active MVCC snapshot.  The caller verifies the result, with recount_tables(). */
extern void load_decode_header(struct session_table *sessions, struct paxos_config *config);
/* Reads through the end marker, but leaves paxoskv.state alone. */
extern void load_tables(void);
extern void load_write_state(const SnapshotHeader *header, const struct paxos_id *store_id);

/* Reads a chunk that follows the snapshot.  The payload is valid until the next call. */
extern const SnapshotChunk *load_next_chunk(const uint8 **payload);

/* After an error: whether it was raised while the input was being read or parsed, and so says nothing about this node's tables. */
extern bool load_is_reading_source(void);

#endif /* PAXOSKV_SNAPSHOT_LOAD_H */
