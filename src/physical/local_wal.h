/*
 * local_wal.h - what a stopped server's own WAL says about its data files (U2, U33).
 */
#ifndef PAXOSKV_PHYSICAL_LOCAL_WAL_H
#define PAXOSKV_PHYSICAL_LOCAL_WAL_H

#include "postgres.h"

#include "access/xlogreader.h"
#include "catalog/pg_control.h"
#include "nodes/pg_list.h"

#include "physical/rules/control.h"

/* Returns a reader of the files in pg_wal that belong to this timeline history. */
extern XLogReaderState *local_wal_begin_reading(List *history, XLogRecPtr start);
/* The server's own copy of pg_control, in shared memory. */
extern ControlFileData *local_wal_control_file(void);
/* On a standby; see is_rewind_unfinished in struct steward_facts. */
extern bool local_wal_is_rewind_unfinished(void);
/* Whenever shared memory is created: gives a former primary the minimum recovery point that a standby would have. */
extern void local_wal_set_recovery_point(void);
/*
 * Returns whether pg_rewind might leave hint bits of a lost transaction behind.  The WAL ends at "end", and its last checkpoint is at
 * "checkpoint".  "source_history" has the lines of the primary's timeline history file.
 */
extern bool local_wal_may_leave_hints(uint64 checkpoint, struct wal_position end, List *source_history);

#endif /* PAXOSKV_PHYSICAL_LOCAL_WAL_H */
