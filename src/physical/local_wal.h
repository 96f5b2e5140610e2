/*
 * local_wal.h - what a stopped server's own WAL says about its data files (U2).
 */
#ifndef PAXOSKV_PHYSICAL_LOCAL_WAL_H
#define PAXOSKV_PHYSICAL_LOCAL_WAL_H

#include "postgres.h"

#include "access/xlogreader.h"
#include "catalog/pg_control.h"
#include "nodes/pg_list.h"

/* Returns a reader of the files in pg_wal that belong to this timeline history. */
extern XLogReaderState *local_wal_begin_reading(List *history, XLogRecPtr start);
/* Returns the end of the WAL in that directory, which is durable then, or 0 if no record begins in that segment. */
extern XLogRecPtr local_wal_find_end(const char *directory, List *history, XLogSegNo segment);
/* The server's own copy of pg_control, in shared memory. */
extern ControlFileData *local_wal_control_file(void);
/* Whenever shared memory is created: gives a former primary the minimum recovery point that a standby would have. */
extern void local_wal_set_recovery_point(void);

#endif /* PAXOSKV_PHYSICAL_LOCAL_WAL_H */
