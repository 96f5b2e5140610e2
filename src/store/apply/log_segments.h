/*
 * log_segments.h - keeps preallocated segment files ready for the log, so that the consensus worker never waits for one.
 */
#ifndef PAXOSKV_STORE_APPLY_LOG_SEGMENTS_H
#define PAXOSKV_STORE_APPLY_LOG_SEGMENTS_H

#include "postgres.h"

/* Writes one piece of a file, and returns whether there is more to do.  Only one worker of a server may call this. */
extern bool log_segments_prepare(void);
extern bool log_segments_are_ready(void);

#endif /* PAXOSKV_STORE_APPLY_LOG_SEGMENTS_H */
