/*
 * wal_writer.h - writes WAL that does not pass through PostgreSQL's own receiver into segment files.  All errors are fatal.
 */
#ifndef PAXOSKV_PHYSICAL_WAL_WRITER_H
#define PAXOSKV_PHYSICAL_WAL_WRITER_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

#include "physical/rules/control.h"

typedef struct WalWriter
{
	const char *directory;
	const char *history_text; /* of the timeline on which the source's WAL ends */
	List *history;
	TimeLineID known; /* the directory needs no history file up to this timeline */
	XLogRecPtr lsn;   /* of the next byte */
	int file;         /* or -1 */
	char path[MAXPGPATH];
	bool is_new; /* it still has a temporary name */
} WalWriter;

/* Prepares to write the source's WAL from "start" on, or from the start of that segment unless the directory has its file up to there. */
extern WalWriter wal_writer_begin(const char *directory, struct wal_position own_end, XLogRecPtr start,
								  const char *history_text, TimeLineID timeline);
/* The timeline whose file gets the next byte. */
extern TimeLineID wal_writer_timeline(const WalWriter *writer);
/* The bytes must fit into the current segment, which is flushed when it is complete. */
extern void wal_writer_write(WalWriter *writer, const char *bytes, size_t length);
extern void wal_writer_flush(WalWriter *writer);

#endif /* PAXOSKV_PHYSICAL_WAL_WRITER_H */
