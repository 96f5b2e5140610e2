/*
 * old_files.h - keeps the relation files of discarded data, so that a restore has to replace only those that differ (U45).
 */
#ifndef PAXOSKV_PHYSICAL_OLD_FILES_H
#define PAXOSKV_PHYSICAL_OLD_FILES_H

#include "postgres.h"

/* Whether this node's relations are so large that a discard and a delta restore beat a whole copy. */
extern bool old_files_are_worth_keeping(void);
/* Just before the data is removed.  It can be repeated after a crash. */
extern void old_files_set_aside(void);
/* Moves them into the empty stages of a clone, or removes those that have none.  Returns whether there were any. */
extern bool old_files_stage(void);

#endif /* PAXOSKV_PHYSICAL_OLD_FILES_H */
