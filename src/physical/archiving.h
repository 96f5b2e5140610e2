/*
 * archiving.h - keeps the WAL archive complete across changes of the primary (U26).
 */
#ifndef PAXOSKV_PHYSICAL_ARCHIVING_H
#define PAXOSKV_PHYSICAL_ARCHIVING_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

#include "physical/rules/steward.h"

/* In the postmaster. */
extern void archiving_install(void);
/* For the steward, between writing the fillers and promoting: queues what earlier primaries may not have archived. */
extern void archiving_take_over(const struct control *control);
/* For the WAL keeper: publishes how far the primary's archiver has come. */
extern void archiving_follow(void);
/* Before an immediate shutdown of a primary.  The first call ends the current segment.  Returns whether that has been archived. */
extern bool archiving_finish(void);
/* Whether the archive lacks segments from before this term.  The primary may then need another node's copy of them. */
extern bool archiving_has_earlier_wal(const struct control *control);

/* Writes a node's copy of a segment to the file.  Returns JOB_FAILED if that node has none, and JOB_PENDING if it has not told. */
extern enum job_state archiving_download(const struct control *control, uint32 node_id, XLogSegNo segment,
										 const char *name, int file);
/* Just before a clone replaces WAL that ends there: keeps the segments that the archive or a shared slot may still need. */
extern void archiving_keep_segments(const struct control *control, struct wal_position end);
/* Moves or copies such a segment to the path.  Returns false if there is none. */
extern bool archiving_take_kept_segment(const struct control *control, const char *name, const char *path);

#endif /* PAXOSKV_PHYSICAL_ARCHIVING_H */
