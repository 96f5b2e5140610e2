/*
 * fetch.h - appends another member's WAL to that of this node's data, before an election (U50).
 */
#ifndef PAXOSKV_PHYSICAL_FETCH_H
#define PAXOSKV_PHYSICAL_FETCH_H

#include "postgres.h"

#include "pg_compat.h"
#include "physical/board.h"

/* For the WAL receiver; see ACTION_FETCH.  The process exits, which makes the startup process read pg_wal again. */
pg_noreturn extern void fetch_wal(Permit permit);

#endif /* PAXOSKV_PHYSICAL_FETCH_H */
