/*
 * release.h - ends the multi-writer mode of schema "replicated", so that a primary can take it over (M25).
 *
 * The release is a DDL command with the statement below.  It replaces the whole DDL history, so a snapshot tells a joining node
 * about it, and every command on these tables that follows it has no effect.
 */
#ifndef PAXOSKV_MULTIWRITER_RELEASE_H
#define PAXOSKV_MULTIWRITER_RELEASE_H

#include "postgres.h"

#include "base/state_hash.h"

#define RELEASE_SQL "ALTER EXTENSION paxoskv DROP SCHEMA replicated"

/* Leaves the objects as ordinary ones, and takes them out of the state hash.  Called by ddl_execute(). */
extern void release_schema(struct state_hash *hash);

/* Returns the slot of the release, or 0 if this node has not applied one. */
extern uint64 release_slot(void);
/* Raises 55000 after a release.  "instead" is the hint. */
extern void release_refuse(const char *function, const char *instead);

#endif /* PAXOSKV_MULTIWRITER_RELEASE_H */
