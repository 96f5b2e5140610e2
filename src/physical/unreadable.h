/*
 * unreadable.h - files in the data directory that the server cannot read, such as a file system's lost+found.
 */
#ifndef PAXOSKV_PHYSICAL_UNREADABLE_H
#define PAXOSKV_PHYSICAL_UNREADABLE_H

#include "postgres.h"

/* For the WAL keeper: whether a clone of this node would fail on a file.  This looks only now and then, and logs what it finds. */
extern bool unreadable_prevents_clones(void);

#endif /* PAXOSKV_PHYSICAL_UNREADABLE_H */
