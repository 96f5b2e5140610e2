/*
 * snapshot_format.h - a snapshot as bytes (T5), versions 1 to 3.  Pure.  All integers are little-endian.
 *
 * The receiver says once what it wants:
 *
 *	 8 "pxsnapsh", 4 version, 4 flags, 8 the oldest slot that will do
 *
 * and gets chunks, each {1 kind, 1 table, 2 zero, 4 CRC-32C of the rest, 8 length, payload}:
 *
 *	 'H' once, first: 4 version, 8 slot, 16 state hash, 8 rows of paxoskv.kv, 8 request ids, 8 slot of the newest id that
 *		 was dropped, 8 bytes on the sender's disk, 4 length and bytes of the configuration (formation.h), 4 length and
 *		 bytes of the sessions (catalog/store_tables.c)
 *	 'R' any number: rows of the table with that number (catalog/snapshot_rows.c has them in their order), one after the other
 *		 in the order of the keys; a chunk ends with the row that makes it larger than 48 kB.  A text or bytea is 4 length
 *		 (2^32 - 1: null) and
 *		 its bytes; a number, a boolean or a time is 8.
 *	 'D' in version 2, any number: a definition in schema "replicated": 8 slot, its text; in their order
 *	 'T' in version 2, any number: a replicated table: 8 rows, 8 slot of its last change, 16 hash, its name.  Its rows follow
 *		 as 'R' with the number SNAPSHOT_REPLICATED: each 4 length, its bytes (command/row.h).  The 'T' has the table number
 *		 1 if the hash is of another text than the rows have here (W12)
 *	 'd' in version 3, among the 'D': a definition of table format 2: 8 slot, 4 length and bytes of its inputs
 *		 (command/ddl_inputs.h), its text
 *	 'A' in version 3, right after a 'T' whose table has them: the values that its last columns were added with (W23)
 *	 'S' in version 3, after the tables: a sequence: 8 the next number of the sender's copy, its name
 *	 'W' in version 3, after those: recent writes (multiwriter/recent_writes.h)
 *	 'P' in any version, once primary mode is in use: a piece of the steps that rebuild its schemas (command/steps.h)
 *	 'Q' after those: a row of the replay queue: 8 slot, 8 term, 8 slot of the previous part, 1 is last, the steps;
 *		 a negative slot marks a receipt (M45)
 *	 'E' once, last: 8 number of rows of each table
 *	 'X' instead of any of them: a text that says why there is no more
 *
 * Backups and archives consist of the same chunks, and have two more kinds, 'M' and 'L' (docs/internals/backup-format.md).
 *
 * Version 2 is sent where there are replicated tables: then all nodes know it (X7).  Version 3 is sent once they are of
 * table format 2 (W22).
 *
 * What is sent is read in one snapshot of the database, at exactly that slot; the receiver believes the state hash only
 * when it has found it in its own table.
 */
#ifndef PAXOSKV_COMMAND_SNAPSHOT_FORMAT_H
#define PAXOSKV_COMMAND_SNAPSHOT_FORMAT_H

#include "base/state_hash.h"
#include "paxos/formation.h"

#define SNAPSHOT_VERSION 1
#define SNAPSHOT_VERSION_WITH_TABLES 2
#define SNAPSHOT_VERSION_WITH_FORMAT_2 3
/* The table's number in chunks of replicated rows. */
#define SNAPSHOT_REPLICATED 255
#define SNAPSHOT_REQUEST_BYTES 24
#define SNAPSHOT_CHUNK_HEADER_BYTES 16
/* Rows are gathered up to about this. */
#define SNAPSHOT_CHUNK_BYTES (48u << 10)
/* The largest row, its value an entry's, with some room for the rest. */
#define SNAPSHOT_CHUNK_MAX (PAXOS_MAX_ENTRY_BYTES + (1u << 20))
#define SNAPSHOT_SESSIONS_MAX 8192

typedef enum SnapshotChunkKind
{
	CHUNK_HEADER = 'H',
	CHUNK_ROWS = 'R',
	CHUNK_DEFINITION = 'D',
	CHUNK_DEFINITION_2 = 'd',
	CHUNK_TABLE = 'T',
	CHUNK_ADDED = 'A',
	CHUNK_SEQUENCE = 'S',
	CHUNK_WRITES = 'W',
	CHUNK_STEPS = 'P',
	CHUNK_QUEUED = 'Q',
	CHUNK_END = 'E',
	CHUNK_ERROR = 'X',
	CHUNK_MANIFEST = 'M',
	CHUNK_LOG = 'L'
} SnapshotChunkKind;

/* The numbers of the store's tables in CHUNK_ROWS. */
typedef enum SnapshotTableNumber
{
	SNAPSHOT_KV,
	SNAPSHOT_REQUESTS,
	SNAPSHOT_VOID_NUMBERS,
	SNAPSHOT_CLOSED_SESSIONS,
	SNAPSHOT_TABLES
} SnapshotTableNumber;

typedef struct SnapshotChunk
{
	SnapshotChunkKind kind;
	uint8_t table;
	uint32_t crc;
	uint64_t length;
} SnapshotChunk;

typedef struct SnapshotHeader
{
	uint32_t version;
	uint64_t slot;
	struct state_hash hash;
	uint64_t rows;
	uint64_t request_count;
	uint64_t newest_dropped;
	uint64_t disk_bytes;
	const uint8_t *config;
	uint32_t config_length;
	const uint8_t *sessions;
	uint32_t sessions_length;
} SnapshotHeader;

#define SNAPSHOT_HEADER_MAX (72 + FORMATION_BLOB_MAX + SNAPSHOT_SESSIONS_MAX)

extern void snapshot_put_request(uint8_t bytes[SNAPSHOT_REQUEST_BYTES], uint64_t slot);
/* False: it is none, or of another version. */
extern bool snapshot_get_request(const uint8_t *bytes, uint64_t length, uint64_t *slot);

/* The chunk's header before its payload. */
extern void snapshot_put_chunk(uint8_t bytes[SNAPSHOT_CHUNK_HEADER_BYTES], SnapshotChunkKind kind,
							   uint8_t table, const void *payload, uint64_t length);
/* False: it can be no chunk.  Its length is at most SNAPSHOT_CHUNK_MAX. */
extern bool snapshot_get_chunk(const uint8_t bytes[SNAPSHOT_CHUNK_HEADER_BYTES], SnapshotChunk *chunk);
/* Whether the payload is the one that was sent. */
extern bool snapshot_chunk_is_whole(const SnapshotChunk *chunk, const uint8_t *payload);

/* Returns the length.  The configuration and the sessions must be within their limits. */
extern uint32_t snapshot_put_header(uint8_t bytes[SNAPSHOT_HEADER_MAX], const SnapshotHeader *header);
/* Points into the bytes.  False: it is none, or of another version. */
extern bool snapshot_get_header(const uint8_t *bytes, uint64_t length, SnapshotHeader *header);

/* The statement with which a cluster of 0.7.0 has left the multi-writer tables.  It replaced the whole DDL history. */
#define SNAPSHOT_RELEASE_SQL "ALTER EXTENSION paxoskv DROP SCHEMA replicated"

typedef struct SnapshotDefinition
{
	uint64_t slot;
	const uint8_t *inputs; /* NULL in a CHUNK_DEFINITION */
	uint32_t inputs_length;
	const char *sql;
	uint64_t sql_length;
} SnapshotDefinition;

/* Points into the payload.  Returns false unless it is a valid CHUNK_DEFINITION or CHUNK_DEFINITION_2. */
extern bool snapshot_get_definition(const SnapshotChunk *chunk, const uint8_t *payload,
									SnapshotDefinition *definition);
/* Whether the chunk has data that only the table engines of 0.7.0 can load.  The entries of a CHUNK_LOG are not examined. */
extern bool snapshot_chunk_needs_engine(const SnapshotChunk *chunk, const uint8_t *payload);

/* Walks a CHUNK_LOG: 8 slot of the first entry, and then 4 length and the bytes of each. */
typedef struct LogChunkReader
{
	uint64_t slot; /* of the next entry */
	const uint8_t *next;
	const uint8_t *end;
	uint64_t end_slot; /* the one after the last entry */
} LogChunkReader;

#define LOG_CHUNK_HEAD_BYTES 8

/* Returns false unless the payload consists of one or more whole entries. */
extern bool log_chunk_open(LogChunkReader *reader, const uint8_t *payload, uint64_t length);
/* Returns false at the end. */
extern bool log_chunk_next(LogChunkReader *reader, uint64_t *slot, struct paxos_entry *entry);

#endif /* PAXOSKV_COMMAND_SNAPSHOT_FORMAT_H */
