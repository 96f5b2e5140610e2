/*
 * rebuilds.h - has the other nodes rebuild the indexes whose keys REINDEX, VACUUM FULL or CLUSTER may have changed (M50).
 */
#ifndef PAXOSKV_ENGINES_LOGICAL_CAPTURE_REBUILDS_H
#define PAXOSKV_ENGINES_LOGICAL_CAPTURE_REBUILDS_H

#include "postgres.h"

/* Call this before such a statement.  Pass the result to the next function after it, even if it has committed on its way. */
extern char *rebuilds_begin(void);
extern void rebuilds_send(char *before);

#endif /* PAXOSKV_ENGINES_LOGICAL_CAPTURE_REBUILDS_H */
