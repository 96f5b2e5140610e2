/*
 * stored_wal.h - the WAL that a voter keeps and acknowledges without replaying it (U48, U49).  Only the WAL receiver calls these.
 */
#ifndef PAXOSKV_PHYSICAL_STORED_WAL_H
#define PAXOSKV_PHYSICAL_STORED_WAL_H

#include "postgres.h"

#include "pg_compat.h"
#include "physical/board.h"

/* Before the receiver parks for the first time: publishes the end of the stored WAL. */
extern void stored_wal_find_end(void);
/* U52: removes the stored WAL if the node's data has as much, being durable up to that position. */
extern void stored_wal_drop_behind(struct wal_position position);
/* See ACTION_STORE.  The process exits when the stream ends. */
pg_noreturn extern void stored_wal_receive(Permit permit);

#endif /* PAXOSKV_PHYSICAL_STORED_WAL_H */
