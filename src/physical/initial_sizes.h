/*
 * initial_sizes.h - the sizes that the relations' files had before recovery, kept until the node has compared its data (U46).
 */
#ifndef PAXOSKV_PHYSICAL_INITIAL_SIZES_H
#define PAXOSKV_PHYSICAL_INITIAL_SIZES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* In the postmaster.  The sizes from an earlier start are kept, if there are any. */
extern void initial_sizes_save(void);
/* Whether the data has not been compared since they were saved. */
extern bool initial_sizes_exist(void);
/* Returns 0 for a file that was missing, or PG_INT64_MAX if its size has been forgotten. */
extern int64 initial_sizes_find(const char *path);
/* Forgets the sizes of all other files.  Returns whether any is left. */
extern bool initial_sizes_keep(const List *paths);
extern void initial_sizes_forget(void);

#endif /* PAXOSKV_PHYSICAL_INITIAL_SIZES_H */
