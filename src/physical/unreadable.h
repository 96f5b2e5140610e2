/*
 * unreadable.h - files in the data directory that the server cannot read, such as a file system's lost+found.
 */
#ifndef PAXOSKV_PHYSICAL_UNREADABLE_H
#define PAXOSKV_PHYSICAL_UNREADABLE_H

#include "postgres.h"

/* Whether the server cannot read that file, which is certainly none of PostgreSQL's.  The path is relative to the data directory. */
extern bool unreadable_is_foreign(const char *path);
/* For the WAL keeper: whether a clone of this node would fail on a file.  This looks only now and then, and logs what it finds. */
extern bool unreadable_prevents_clones(void);

#endif /* PAXOSKV_PHYSICAL_UNREADABLE_H */
